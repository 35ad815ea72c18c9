//! Whom a name means, and the calls that rename and forget a person.

use jiff::civil::Date;
use rebound_core::query::{GetSigningKey, ListVisits};
use rebound_core::reply::CommandError;
use rebound_core::state::access::{Holder, PersonChange, Role, Subject};
use rebound_core::version::PEOPLE;
use rebound_core::write::Person;
use rebound_proto::v1;

use super::holders::holder_info;
use super::people::user_set;
use crate::backend::{FIRST_ADMIN, People};
use crate::context::CallContext;
use crate::error::ApiError;
use crate::service::Service;

impl Service {
    /// Like [`Service::people`], with all changes that were committed before this call.
    pub(super) async fn current_people(
        &self,
        call: &CallContext,
        timeout_us: u64,
        environment: &str,
    ) -> Result<std::sync::Arc<People>, ApiError> {
        self.read(call, timeout_us, GetSigningKey).await?;
        Ok(self.people(environment))
    }

    pub(super) fn must_know_people(&self) -> Result<(), ApiError> {
        if self.users.version() < PEOPLE {
            return Err(ApiError::invalid(
                "version",
                format!("this needs cluster version {PEOPLE}; finalize the upgrade"),
            ));
        }
        Ok(())
    }

    /// Returns the handle of the user with this name or id. For a new user, it returns a handle that no user has.
    ///
    /// A leaver comes back only by her id. But the name of a program, or of the holder of a certificate, is its identity.
    pub(super) async fn handle_to_set(
        &self,
        environment: &str,
        people: &People,
        name: &str,
        role: Role,
        is_link: bool,
    ) -> Result<String, ApiError> {
        let is_person = (is_link || role == Role::Rep) && self.users.version() >= PEOPLE;
        match people.find(name) {
            Some((handle, holder)) if !is_person || !holder.gives_way() || holder.id() == name => {
                Ok(handle.clone())
            }
            None if Holder::looks_like_id(name) => Err(ApiError::invalid("name", "nobody has this id")),
            _ => {
                let named = people.unused_handle(name);
                // The visits in which an app has named her must become hers.
                if !is_person
                    || (name, environment) == FIRST_ADMIN
                    || self.last_visit(environment, &named).await?.is_some()
                {
                    return Ok(named);
                }
                Ok(People::random_handle())
            }
        }
    }

    /// The day of the last visit that records have for this handle.
    pub(super) async fn last_visit(&self, environment: &str, handle: &str) -> Result<Option<Date>, ApiError> {
        let hers = ListVisits {
            rep: Some(handle.to_owned()),
            limit: 1,
            ..ListVisits::default()
        };
        let page = self.documents.read(environment, hers).await?;
        Ok(page.visits.first().map(|visit| visit.record.date))
    }

    /// Gives the user with a handle from [`Self::handle_to_set`] a role.
    pub(super) async fn set_role(
        &self,
        call: &CallContext,
        timeout_us: u64,
        environment: &str,
        handle: &str,
        name: &str,
        role: Role,
    ) -> Result<(), ApiError> {
        let (user, people) = (Subject::user(environment, handle), self.people(environment));
        let change = match people.holders().get(handle) {
            None if handle != name || people.find(name).is_some() => PersonChange::Add {
                name: name.to_owned(),
                role,
                account: None,
            },
            holder => {
                self.write_access(call, timeout_us, user_set(environment, handle, role))
                    .await?;
                if !holder.is_some_and(Holder::is_refused) {
                    return Ok(());
                }
                // She may come back with another account.
                PersonChange::Account {
                    after: None,
                    role,
                    account: None,
                }
            }
        };
        self.change_person(call, timeout_us, user, change).await
    }

    pub(super) async fn change_person(
        &self,
        call: &CallContext,
        timeout_us: u64,
        user: Subject,
        change: PersonChange,
    ) -> Result<(), ApiError> {
        let change = Box::new(change);
        self.write_access(call, timeout_us, Person { user, change }).await
    }

    /// Returns the handle that a name means, and its user if it has one. The caller must be allowed to change her.
    pub(super) async fn person_to_change(
        &self,
        call: &CallContext,
        rpc: &'static str,
        timeout_us: u64,
        environment: &str,
        name: &str,
    ) -> Result<(String, Option<Holder>), ApiError> {
        let handle = self
            .current_people(call, timeout_us, environment)
            .await?
            .handle(name);
        self.must_know_people()?;
        let user = Subject::user(environment, &handle);
        let holder = self.check_manages(call, rpc, timeout_us, &user, None).await?;
        if (&*handle, environment) == FIRST_ADMIN {
            return Err(ApiError::invalid("name", "the first admin keeps her name"));
        }
        Ok((handle, holder))
    }

    pub(super) fn person_info(&self, environment: &str, handle: &str) -> v1::Holder {
        let (user, people) = (Subject::user(environment, handle), self.people(environment));
        let holder = people.holders().get(handle).cloned();
        let mut info = holder
            .map(|holder| holder_info(&(user, holder)))
            .unwrap_or_default();
        people.show(&mut info.by);
        info
    }
}

pub(super) fn no_such_user(environment: &str, name: &str) -> ApiError {
    let user = Subject::user(environment, name);
    CommandError::NoSuchUser { user }.into()
}

pub(super) async fn rename_user(
    service: &Service,
    call: &CallContext,
    request: v1::RenameUserRequest,
) -> Result<v1::Holder, ApiError> {
    let (timeout_us, environment) = (request.timeout_us, &*request.environment);
    let name = rebound_text::visible_name(&request.new_name);
    if People::is_reserved(environment, &name) {
        return Err(ApiError::invalid("name", "is reserved; choose another one"));
    }
    let (handle, holder) = service
        .person_to_change(call, "Access/RenameUser", timeout_us, environment, &request.name)
        .await?;
    holder.ok_or_else(|| no_such_user(environment, &request.name))?;
    let user = Subject::user(environment, &handle);
    service
        .change_person(call, timeout_us, user, PersonChange::Rename(name))
        .await?;
    Ok(service.person_info(environment, &handle))
}

pub(super) async fn forget_user(
    service: &Service,
    call: &CallContext,
    request: v1::ForgetUserRequest,
) -> Result<v1::Holder, ApiError> {
    let (timeout_us, environment) = (request.timeout_us, &*request.environment);
    let (handle, holder) = service
        .person_to_change(call, "Access/ForgetUser", timeout_us, environment, &request.name)
        .await?;
    if (&*handle, environment) == (call.actor(), call.home()) {
        return Err(ApiError::invalid("name", "nobody forgets herself"));
    }
    let mut names = match &holder {
        Some(holder) => {
            let provided = holder.person.account.iter().map(|account| &*account.name);
            Vec::from_iter(provided.chain([holder.name(&handle)]))
        }
        None if request.unlisted && !Holder::looks_like_id(&request.name) => Vec::new(),
        None => return Err(no_such_user(environment, &request.name)),
    };
    let forget = |handle: &str| {
        let user = Subject::user(environment, handle);
        service.change_person(call, timeout_us, user, PersonChange::Forget)
    };
    // An app may have named her in visits before she had this name here.
    names.retain(|name| !service.people(environment).holders().contains_key(*name));
    for name in names {
        if service.last_visit(environment, name).await?.is_some() {
            forget(name).await?;
        }
    }
    forget(&handle).await?;
    service.accounts.providers.heard(environment, |heard| {
        heard.claims.remove(&handle);
        heard.refusals.clear();
    });
    Ok(service.person_info(environment, &handle))
}

pub(super) async fn unmatched(
    service: &Service,
    call: &CallContext,
    mut request: v1::Names,
) -> Result<v1::Names, ApiError> {
    let people = service
        .current_people(call, request.timeout_us, call.environment())
        .await?;
    request
        .names
        .retain(|name| people.listed(name).is_none_or(|(_, holder)| holder.has_left()));
    Ok(v1::Names {
        timeout_us: 0,
        ..request
    })
}
