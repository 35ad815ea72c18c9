//! Translates between the names that callers use and the handles that records have. Start with [`People`].

use std::collections::BTreeMap;

use rebound_core::state::access::{Holder, alias, with_ending};

use super::FIRST_ADMIN;

/// Begins a random handle.
const RANDOM: &str = "person-";

/// The users of one environment. Reps whom only an app has named are not among them: their handle is their name.
#[derive(Default)]
pub struct People {
    holders: BTreeMap<String, Holder>,
    /// Handles by name and by id.
    handles: BTreeMap<String, String>,
    /// Handles by the [`alias`] of anything that a person is or was called.
    aliases: BTreeMap<u64, String>,
    /// Changes whenever a user may have.
    pub version: u64,
}

impl People {
    pub(super) fn new(holders: BTreeMap<String, Holder>, version: u64) -> People {
        let (mut handles, mut aliases) = (BTreeMap::new(), BTreeMap::new());
        // Later entries win: those with access over leavers, present names over earlier ones, and ids over names.
        let mut all = Vec::from_iter(&holders);
        all.sort_by_key(|(_, holder)| (!holder.has_left(), holder.made));
        for (handle, holder) in &all {
            let names = holder
                .person
                .account
                .iter()
                .map(|account| &account.name)
                .chain([*handle]);
            let known = names
                .map(|name| alias(&name.to_lowercase()))
                .chain(holder.person.aliases.iter().copied());
            aliases.extend(known.map(|alias| (alias, (*handle).clone())));
        }
        for (handle, holder) in &all {
            aliases.insert(alias(&holder.name(handle).to_lowercase()), (*handle).clone());
            handles.insert(holder.name(handle).to_owned(), (*handle).clone());
        }
        handles.extend(
            all.iter()
                .map(|(handle, holder)| (holder.id(), (*handle).clone())),
        );
        People {
            holders,
            handles,
            aliases,
            version,
        }
    }

    /// True for a name that neither a renaming nor a provider may give, because it would not lead to its bearer.
    pub fn is_reserved(environment: &str, name: &str) -> bool {
        // A path cannot have the first two.
        [".", ".."].contains(&name)
            || Holder::looks_like_id(name)
            || name.starts_with("(forgotten ")
            || (name, environment) == FIRST_ADMIN
    }

    /// A handle for a new person. It keeps her name out of the audit log, of log lines and of all records.
    pub fn random_handle() -> String {
        format!("{RANDOM}{}", hex::encode(rand::random::<[u8; 8]>()))
    }

    /// True if a handle has the form of [`Self::random_handle`].
    pub fn is_random(handle: &str) -> bool {
        handle
            .strip_prefix(RANDOM)
            .is_some_and(|digits| digits.len() == 16 && hex::decode(digits).is_ok())
    }

    /// All of them by their handles, with leavers and the forgotten.
    pub fn holders(&self) -> &BTreeMap<String, Holder> {
        &self.holders
    }

    /// The user with this id or present name, and her handle.
    pub fn find(&self, name: &str) -> Option<(&String, &Holder)> {
        self.holders.get_key_value(self.handles.get(name)?)
    }

    /// The name that answers have in the place of a handle.
    pub fn name<'a>(&'a self, handle: &'a str) -> &'a str {
        self.holders
            .get(handle)
            .map_or(handle, |holder| holder.name(handle))
    }

    /// Turns a handle into its name.
    pub fn show(&self, handle: &mut String) {
        if self.name(handle) != handle {
            *handle = self.name(handle).to_owned();
        }
    }

    /// The handle that records have for an id or a name, also an earlier one. A forgotten person's name means somebody else.
    pub fn handle(&self, name: &str) -> String {
        let first = self.holders.get_key_value(name);
        let earlier = self
            .listed(name)
            .filter(|(_, holder)| holder.person.aliases.contains(&alias(name)));
        let known = earlier
            .into_iter()
            .chain(first)
            .find(|(_, holder)| !holder.person.is_forgotten);
        self.find(name)
            .or(known)
            .map_or_else(|| self.unused_handle(name), |(handle, _)| handle.clone())
    }

    /// The name itself, or else the first of `NAME~2`, `NAME~3`, … that no user has.
    pub fn unused_handle(&self, name: &str) -> String {
        let mut handles = [name.to_owned()]
            .into_iter()
            .chain((2..).map(|number: u64| with_ending(name, &format!("~{number}"))));
        handles
            .find(|handle| !self.holders.contains_key(handle))
            .unwrap_or_default()
    }

    pub fn is_forgotten(&self, handle: &str) -> bool {
        self.holders
            .get(handle)
            .is_some_and(|holder| holder.person.is_forgotten)
    }

    /// The user whom a list of stores means. Case does not count, and earlier names and her provider's name for her do.
    pub fn listed(&self, text: &str) -> Option<(&String, &Holder)> {
        let by_alias = |text: &str| self.holders.get_key_value(self.aliases.get(&alias(text))?);
        self.find(text)
            .or_else(|| by_alias(&text.to_lowercase()))
            .or_else(|| by_alias(text))
    }

    /// The name of each handle that differs from it.
    pub fn renamed(&self) -> BTreeMap<String, String> {
        let renamed = self.holders.keys().filter(|handle| self.name(handle) != *handle);
        renamed
            .map(|handle| (handle.clone(), self.name(handle).to_owned()))
            .collect()
    }

    /// Those of [`Self::renamed`] who are forgotten.
    pub fn pseudonyms(&self) -> BTreeMap<String, String> {
        self.renamed()
            .into_iter()
            .filter(|(handle, _)| self.is_forgotten(handle))
            .collect()
    }
}
