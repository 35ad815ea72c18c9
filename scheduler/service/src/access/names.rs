//! Whom a name means, and the calls that rename and forget a person.

use rebound_core::query::{GetSigningKey, ListVisits};
use rebound_core::reply::CommandError;
use rebound_core::state::access::{PersonChange, Role, Subject};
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

    /// Returns the handle of the user with this name or id. For a new person, it returns a handle that no user has.
    ///
    /// A leaver comes back only by her id. But the name of a program, or of the holder of a certificate, is its identity.
    pub(super) fn handle_to_set(&self, people: &People, name: &str, role: Role, is_link: bool) -> String {
        let is_person = (is_link || role == Role::Rep) && self.users.version() >= PEOPLE;
        match people.find(name) {
            Some((handle, holder)) if !is_person || !holder.gives_way() || holder.id() == name => {
                handle.clone()
            }
            _ => people.unused_handle(name),
        }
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
                if !holder.is_some_and(|holder| {
                    holder
                        .person
                        .account
                        .as_ref()
                        .is_some_and(|account| account.until.is_none())
                }) {
                    return Ok(());
                }
                // The provider has refused her. She may come back with another account.
                PersonChange::Account {
                    after: None,
                    role,
                    account: None,
                }
            }
        };
        self.write_access(
            call,
            timeout_us,
            Person {
                user,
                change: Box::new(change),
            },
        )
        .await
    }
}

pub(super) async fn rename_user(
    service: &Service,
    call: &CallContext,
    request: v1::RenameUserRequest,
) -> Result<v1::Holder, ApiError> {
    let name = rebound_text::plain_name(&request.new_name);
    // A path cannot have the first two.
    if [".", ".."].contains(&name.as_str()) || (name.as_str(), request.environment.as_str()) == FIRST_ADMIN {
        return Err(ApiError::invalid("name", "is reserved; choose another one"));
    }
    change(
        service,
        call,
        request.timeout_us,
        (&request.environment, &request.name),
        false,
        PersonChange::Rename(name),
    )
    .await
}

pub(super) async fn forget_user(
    service: &Service,
    call: &CallContext,
    request: v1::ForgetUserRequest,
) -> Result<v1::Holder, ApiError> {
    change(
        service,
        call,
        request.timeout_us,
        (&request.environment, &request.name),
        request.unlisted,
        PersonChange::Forget,
    )
    .await
}

async fn change(
    service: &Service,
    call: &CallContext,
    timeout_us: u64,
    (environment, name): (&str, &str),
    may_be_unlisted: bool,
    change: PersonChange,
) -> Result<v1::Holder, ApiError> {
    let people = service.current_people(call, timeout_us, environment).await?;
    service.must_know_people()?;
    let (handle, forgets) = (&*people.handle(name), change == PersonChange::Forget);
    let user = Subject::user(environment, handle);
    let known = service
        .check_manages(
            call,
            if forgets {
                "Access/ForgetUser"
            } else {
                "Access/RenameUser"
            },
            timeout_us,
            &user,
            None,
        )
        .await?;
    if (handle, environment) == FIRST_ADMIN || forgets && (handle, environment) == (call.actor(), call.home())
    {
        return Err(ApiError::invalid(
            "name",
            "the first admin keeps her name, and nobody forgets herself",
        ));
    }
    if known.is_none() && !may_be_unlisted {
        return Err(CommandError::NoSuchUser {
            user: Subject::user(environment, name),
        }
        .into());
    }
    // An app may have named her in visits before she had this name here.
    let names = known.iter().flat_map(|holder| {
        holder
            .person
            .account
            .iter()
            .map(|account| &*account.name)
            .chain([holder.name(handle)])
    });
    for name in Vec::from_iter(names.filter(|name| forgets && !people.holders().contains_key(*name))) {
        let hers = ListVisits {
            rep: Some(name.to_owned()),
            limit: 1,
            ..ListVisits::default()
        };
        if !service.documents.read(environment, hers).await?.visits.is_empty() {
            service
                .write_access(
                    call,
                    timeout_us,
                    Person {
                        user: Subject::user(environment, name),
                        change: Box::new(PersonChange::Forget),
                    },
                )
                .await?;
        }
    }
    service
        .write_access(
            call,
            timeout_us,
            Person {
                user: user.clone(),
                change: Box::new(change),
            },
        )
        .await?;
    let people = service.people(environment);
    let mut changed = people
        .holders()
        .get(handle)
        .map(|holder| holder_info(&(user, holder.clone())))
        .unwrap_or_default();
    people.show(&mut changed.by);
    Ok(changed)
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
