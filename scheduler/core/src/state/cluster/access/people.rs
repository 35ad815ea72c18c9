//! A user as a person: her id, her name, and her account at a company's provider. Start with [`Person`].
//!
//! Records, certificates and sessions know a user by her *handle*, the name in her [`Subject`]. A handle never changes and
//! is never used again, so a new name rewrites nothing. The service turns handles into names when it answers.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::commands::invalid;
use super::{Access, Holder, Role, Subject};
use crate::limits::NAME_BYTES_MAX;
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{EntryId, Time};
use crate::validate;
use crate::version::PEOPLE;

/// How many of a person's earlier names still find her.
const ALIASES_MAX: usize = 16;
/// Most bytes of an [`Account`].
const ACCOUNT_BYTES_MAX: usize = 16 * 1024;

/// What outlasts a user's changes of role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Person {
    /// 0 while it equals the holder's `since`.
    id: EntryId,
    /// Empty: her handle.
    pub name: String,
    /// The [`alias`] of each earlier name, the oldest first.
    pub aliases: Vec<u64>,
    /// True if `name` is a pseudonym, and no answer may have her handle.
    pub is_forgotten: bool,
    pub account: Option<Box<Account>>,
}

/// A person's account at her environment's provider. All her access depends on it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// These two identify her. Names and addresses change hands.
    pub issuer: String,
    pub subject: String,
    /// What the provider calls her.
    pub name: String,
    /// Her encrypted refresh token; empty: the provider cannot be asked about her.
    pub sealed: Bytes,
    /// When the provider last said that it knows her, by the wall clock.
    pub confirmed: Time,
    /// When her access ends without another confirmation, by the wall clock. `None`: the provider has refused her.
    pub until: Option<Time>,
    /// The time of the entry that wrote this record.
    pub written: Time,
}

impl Account {
    /// True if the provider still knows her, but she is in none of the groups. Her access has ended at `until`.
    pub fn lacks_group(&self) -> bool {
        self.until.is_some_and(|until| until < self.confirmed)
    }
}

/// A change of one person. Add new variants only at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PersonChange {
    /// Adds her under an unused handle. Here and in `Rename`, a leaver who has the name gets another one.
    Add {
        name: String,
        role: Role,
        account: Option<Box<Account>>,
    },
    Rename(String),
    /// Revokes her for good, and gives her a pseudonym. She need not be a user: apps name reps in their visits.
    Forget,
    /// Replaces her account. With `after`, only the one that was written at that time.
    Account {
        after: Option<Time>,
        role: Role,
        account: Option<Box<Account>>,
    },
}

/// Stands for a name in lists of stores, whatever its case. Only ASCII is folded: Unicode's tables differ between builds.
pub fn alias(name: &str) -> u64 {
    xxh3_64(name.to_ascii_lowercase().as_bytes())
}

/// A name with this ending, cut so that both fit into a name.
pub fn with_ending(name: &str, ending: &str) -> String {
    format!(
        "{}{ending}",
        &name[..name.floor_char_boundary(NAME_BYTES_MAX - ending.len())]
    )
}

impl Holder {
    const ID_PREFIX: &str = "pid_";

    /// True if this has the form of an id, whether or not somebody has it.
    pub fn looks_like_id(text: &str) -> bool {
        text.strip_prefix(Self::ID_PREFIX)
            .is_some_and(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()))
    }

    /// Identifies a user for good.
    pub fn id(&self) -> String {
        format!("{}{:x}", Self::ID_PREFIX, self.first_entry())
    }

    fn first_entry(&self) -> EntryId {
        if self.person.id == 0 {
            self.since
        } else {
            self.person.id
        }
    }

    /// Her present name, given her handle.
    pub fn name<'a>(&'a self, handle: &'a str) -> &'a str {
        if self.person.name.is_empty() {
            handle
        } else {
            &self.person.name
        }
    }

    /// True if she was revoked, or her provider has refused her.
    pub fn has_left(&self) -> bool {
        self.revoked || self.is_refused()
    }

    /// True if her provider has refused her.
    pub fn is_refused(&self) -> bool {
        self.person
            .account
            .as_ref()
            .is_some_and(|account| account.until.is_none())
    }

    /// True if a namesake may take her name.
    pub fn gives_way(&self) -> bool {
        self.has_left() && !self.person.is_forgotten && !self.role.is_some_and(Role::spans_cluster)
    }

    /// False if she has an account that its provider has not confirmed in time. `wall` is the wall clock.
    pub fn is_confirmed(&self, wall: Time) -> bool {
        self.person
            .account
            .as_ref()
            .is_none_or(|account| account.until > Some(wall))
    }
}

impl PersonChange {
    pub(crate) fn bytes(&self) -> usize {
        self.account().map_or(0, |account| {
            account.issuer.len() + account.subject.len() + account.name.len() + account.sealed.len()
        })
    }

    fn account(&self) -> Option<&Account> {
        match self {
            PersonChange::Add { account, .. } | PersonChange::Account { account, .. } => account.as_deref(),
            PersonChange::Rename(_) | PersonChange::Forget => None,
        }
    }

    pub(super) fn role(&self) -> Option<Role> {
        match self {
            PersonChange::Add { role, .. } | PersonChange::Account { role, .. } => Some(*role),
            PersonChange::Rename(_) | PersonChange::Forget => None,
        }
    }

    pub(crate) fn check(&self, user: &Subject) -> Result<(), CommandError> {
        validate::subject(user)?;
        if let PersonChange::Add { name, .. } | PersonChange::Rename(name) = self {
            validate::name("name", name, false)?;
        }
        if self.bytes() > ACCOUNT_BYTES_MAX {
            return Err(CommandError::TooMany {
                field: "account",
                limit: ACCOUNT_BYTES_MAX as u64,
                what: "bytes",
            });
        }
        if self.account().is_some() && self.role().is_some_and(Role::spans_cluster) {
            return Err(invalid("role", "admins and monitors depend on no provider"));
        }
        Ok(())
    }
}

impl Access {
    /// The first byte of the keys under which the disk has users.
    pub const TABLE: u8 = crate::state::number::HOLDERS;

    pub(super) fn users_of<'a>(
        &'a self,
        environment: &'a str,
    ) -> impl Iterator<Item = (&'a Subject, &'a Holder)> {
        self.holders
            .range(Subject::user(environment, "")..)
            .take_while(move |(user, _)| user.is_in(environment))
    }

    /// The user who has this name now.
    pub(super) fn called(&self, environment: &str, name: &str) -> Option<Subject> {
        let wanted = Subject::user(environment, name);
        let by_handle = self
            .holder(&wanted)
            .is_some_and(|holder| holder.person.name.is_empty());
        self.renamed.get(&wanted).cloned().or(by_handle.then_some(wanted))
    }

    pub(super) fn by_name(&self) -> std::collections::BTreeMap<Subject, Subject> {
        let named = self.holders().filter_map(|(user, holder)| match user {
            Subject::User { environment, .. } if !holder.person.name.is_empty() => {
                Some((Subject::user(environment, &holder.person.name), user.clone()))
            }
            _ => None,
        });
        named.collect()
    }

    fn person_mut(&mut self, user: &Subject) -> &mut Person {
        &mut self.holders.get_mut(user).expect("a known user").person
    }

    /// Nobody else may have the name.
    fn set_name(&mut self, environment: &str, user: &Subject, name: String) {
        let person = self.person_mut(user);
        let old = std::mem::replace(&mut person.name, name.clone());
        person.add_alias(&old);
        self.renamed.remove(&Subject::user(environment, &old));
        self.renamed
            .insert(Subject::user(environment, &name), user.clone());
    }

    /// Gives a user the first of these names that nobody has.
    fn set_free_name(&mut self, environment: &str, user: &Subject, numbered: impl Fn(u64) -> String) {
        let name = (1..)
            .map(numbered)
            .find(|name| self.called(environment, name).is_none());
        self.set_name(
            environment,
            user,
            name.expect("there are more numbers than users"),
        );
    }

    /// Takes a name from the leaver who has it. It changes nothing if it fails.
    fn vacate(&mut self, environment: &str, name: &str, taker: &Subject) -> Result<(), CommandError> {
        let Some(owner) = self.called(environment, name).filter(|owner| owner != taker) else {
            return Ok(());
        };
        if !self.holder(&owner).is_some_and(Holder::gives_way) {
            return Err(name_in_use());
        }
        self.set_free_name(environment, &owner, |number| {
            with_ending(name, &format!(" (former {number})"))
        });
        Ok(())
    }

    fn set_account(&mut self, context: &Context, user: &Subject, account: Option<&Account>) {
        let person = self.person_mut(user);
        if let Some(old) = person
            .account
            .take()
            .filter(|old| account.is_none_or(|new| new.name != old.name))
        {
            person.add_alias(&old.name);
        }
        person.account = account.map(|account| {
            Box::new(Account {
                written: context.at,
                ..account.clone()
            })
        });
    }
}

impl Person {
    fn add_alias(&mut self, name: &str) {
        if !name.is_empty() && !self.aliases.contains(&alias(name)) {
            self.aliases.push(alias(name));
            self.aliases
                .drain(..self.aliases.len().saturating_sub(ALIASES_MAX));
        }
    }
}

impl State {
    /// Gives a user a role, and ends her earlier access. Her id stays.
    pub(super) fn renew_user(&mut self, context: &Context, user: &Subject, role: Role) {
        let id = self.access.holder(user).map(Holder::first_entry);
        self.access.put_holder(context, user, Some(role));
        if let Some(id) = id.filter(|_| self.version() >= PEOPLE) {
            self.access.person_mut(user).id = id;
        }
    }

    pub(crate) fn change_person(
        &mut self,
        context: &mut Context,
        user: &Subject,
        change: &PersonChange,
    ) -> Result<Reply, CommandError> {
        change.check(user)?;
        let Subject::User {
            environment,
            name: handle,
        } = user
        else {
            return Err(CommandError::NoSuchUser { user: user.clone() });
        };
        let is_same = |old: &Account| {
            change
                .account()
                .is_some_and(|new| (&old.issuer, &old.subject) == (&new.issuer, &new.subject))
        };
        if self
            .access
            .users_of(environment)
            .any(|(other, holder)| other != user && holder.person.account.as_deref().is_some_and(is_same))
        {
            return Err(invalid("account", "belongs to another person"));
        }
        self.check_holder_limit(user)?;
        match (change, self.access.holder(user).cloned()) {
            (PersonChange::Add { .. }, Some(_)) => return Err(name_in_use()),
            (PersonChange::Add { name, role, .. }, None) => {
                self.access.vacate(environment, name, user)?;
                self.access.put_holder(context, user, Some(*role));
                self.access.set_name(environment, user, name.clone());
                self.access.set_account(context, user, change.account());
            }
            (PersonChange::Forget, Some(holder)) if holder.person.is_forgotten => {}
            (PersonChange::Forget, holder) => {
                if holder.is_none() {
                    self.access.put_holder(context, user, Some(Role::Rep));
                }
                self.access.revoke(context.index, user);
                self.access.set_account(context, user, None);
                self.access
                    .set_free_name(environment, user, |number| format!("(forgotten {number})"));
                self.access.person_mut(user).is_forgotten = true;
            }
            (PersonChange::Rename(name), Some(holder)) if !holder.person.is_forgotten => {
                self.access.vacate(environment, name, user)?;
                self.access.set_name(environment, user, name.clone());
            }
            (PersonChange::Account { after, role, account }, Some(holder)) if !holder.revoked => {
                let old = holder.person.account.as_deref();
                if after.is_some() && *after != old.map(|old| old.written) {
                    return Err(CommandError::Changed {
                        field: "account",
                        what: "user",
                    });
                }
                if account.is_some() && old.is_some_and(|old| !is_same(old)) {
                    return Err(invalid("account", "this person has another one"));
                }
                if account.as_ref().is_some_and(|account| account.until.is_none()) {
                    // Her sessions and tokens must not come back with her next sign-in.
                    self.renew_user(context, user, *role);
                }
                self.user_set(context, environment, handle, *role)?;
                self.access.set_account(context, user, change.account());
            }
            _ => {
                return Err(CommandError::Missing {
                    what: "such person".to_owned(),
                });
            }
        }
        self.access.changed = context.index;
        Ok(Reply::Done)
    }
}

pub(super) fn name_in_use() -> CommandError {
    invalid("name", "another person has it")
}
