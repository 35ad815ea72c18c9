//! The call that makes one person of two: one whom an operator has invited, and one whom the provider has brought.

use rebound_core::state::access::{Account, PersonChange, Subject};
use rebound_core::write::UserRevoke;
use rebound_proto::v1;

use super::names::no_such_user;
use crate::context::CallContext;
use crate::error::ApiError;
use crate::service::Service;

/// Records keep their handles, so only one of the two can go on. That is the one with the later visit. She has the
/// invited one's name, and so her stores, and the other one's account. The other one is revoked.
pub(super) async fn join_users(
    service: &Service,
    call: &CallContext,
    request: v1::JoinUsersRequest,
) -> Result<v1::Holder, ApiError> {
    let (timeout_us, environment) = (request.timeout_us, &*request.environment);
    let find = async |name: &str| {
        let (handle, holder) = service
            .person_to_change(call, "Access/JoinUsers", timeout_us, environment, name)
            .await?;
        let holder = holder.filter(|holder| !holder.person.is_forgotten);
        Ok::<_, ApiError>((handle, holder.ok_or_else(|| no_such_user(environment, name))?))
    };
    let ((invited, by_link), (connected, by_provider)) =
        (find(&request.invited).await?, find(&request.connected).await?);
    if by_link.person.account.is_some() || by_link.role.is_none_or(|role| role.spans_cluster()) {
        return Err(ApiError::invalid(
            "name",
            "must be a person without a company account, and no admin or monitor",
        ));
    }
    let Some((account, role)) = by_provider
        .person
        .account
        .clone()
        .zip(by_provider.role)
        .filter(|_| !by_provider.has_left())
    else {
        return Err(ApiError::invalid(
            "account",
            "must be a person with a company account who has not left",
        ));
    };
    let change = |handle: &str, change| {
        service.change_person(call, timeout_us, Subject::user(environment, handle), change)
    };
    let revoke = |handle: &str| {
        let (environment, name) = (environment.to_owned(), handle.to_owned());
        service.write_access(call, timeout_us, UserRevoke { environment, name })
    };
    // A repeated call may find the invited one revoked already.
    if by_link.revoked
        || service.last_visit(environment, &invited).await?
            <= service.last_visit(environment, &connected).await?
    {
        revoke(&invited).await?;
        change(
            &connected,
            PersonChange::Rename(by_link.name(&invited).to_owned()),
        )
        .await?;
        return Ok(service.person_info(environment, &connected));
    }
    // The first step ends her sessions. Whatever fails after it, no access outlasts the provider's checks.
    let ended = Account {
        until: None,
        ..(*account).clone()
    };
    let (after, ended) = (Some(account.written), Some(Box::new(ended)));
    change(
        &connected,
        PersonChange::Account {
            after,
            role,
            account: ended,
        },
    )
    .await?;
    change(
        &connected,
        PersonChange::Account {
            after: None,
            role,
            account: None,
        },
    )
    .await?;
    revoke(&connected).await?;
    change(
        &invited,
        PersonChange::Account {
            after: None,
            role,
            account: Some(account),
        },
    )
    .await?;
    Ok(service.person_info(environment, &invited))
}
