//! Puts imported lists into a catalogue, and checks the references between the lists. Start with [`Catalogue::with`].

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

use super::checks::{Warning, check, warning};
use super::words::Kind;
use super::{Import, pictures};
use crate::catalogue::{Catalogue, DisplayRule, MustStock, Planogram, PriceRule, Scope};

impl Catalogue {
    /// Returns this catalogue with the imported lists in place of its own. Lists that were not imported stay, but take
    /// the new lists' spelling of names and numbers. Imported planograms are added to the existing ones. Stores keep
    /// their planograms, unless a file says which stores use which. Products keep their pictures.
    ///
    /// The warnings name probable mistakes in the new catalogue, mostly references to things that it lacks.
    #[must_use]
    pub fn with(&self, import: Import) -> (Catalogue, Vec<Warning>) {
        let mut new = self.clone();
        let mut lists = import.lists;
        let mut renewed = BTreeSet::new();
        for kind in &import.kinds {
            match kind {
                Kind::Products => {
                    new.products = take(&mut lists.products);
                    pictures::keep(&mut new.products, self);
                }
                Kind::Stores => new.stores = take(&mut lists.stores),
                Kind::MustStock => new.must_stock = take(&mut lists.must_stock),
                Kind::Prices => new.prices = take(&mut lists.prices),
                Kind::Planograms => renewed = new.add_planograms(take(&mut lists.planograms)),
                Kind::Targets => new.targets = take(&mut lists.targets),
                Kind::Displays => new.displays = take(&mut lists.displays),
            }
        }
        let mut users: Vec<(Scope, String)> = import.users.into_iter().collect();
        new.spell_alike(&mut users);
        new.link_products(&import.numbers);
        new.link_stores(&mut users);
        new.must_stock.sort();
        new.must_stock.dedup();
        new.prices.sort();
        new.prices.dedup();
        new.targets.sort();
        new.targets.dedup();
        new.displays.sort();
        new.displays.dedup();
        let is_new_list = import.kinds.contains(&Kind::Stores);
        let mut warnings = new.assign_planograms(self, users, &renewed, is_new_list);
        warnings.extend(check(&new));
        (new, warnings)
    }

    /// Writes each brand, category, chain and so on in one way, so that `ACME` and `Acme` are the same.
    fn spell_alike(&mut self, users: &mut [(Scope, String)]) {
        let brands = Spelling::of(self.products.iter().map(|product| &product.brand));
        let makers = Spelling::of(self.products.iter().map(|product| &product.manufacturer));
        let categories = Spelling::of(self.products.iter().map(|product| &product.category));
        for product in &mut self.products {
            brands.correct(&mut product.brand);
            makers.correct(&mut product.manufacturer);
            categories.correct(&mut product.category);
        }
        for target in &mut self.targets {
            brands.correct(&mut target.brand);
            categories.correct(&mut target.category);
        }
        for rule in &mut self.displays {
            brands.correct(&mut rule.brand);
        }
        let chains = Spelling::of(self.stores.iter().map(|store| &store.chain));
        let channels = Spelling::of(self.stores.iter().map(|store| &store.channel));
        for store in &mut self.stores {
            chains.correct(&mut store.chain);
            channels.correct(&mut store.channel);
        }
        let planograms = Spelling::of(self.planograms.iter().map(|planogram| &planogram.name));
        users
            .iter_mut()
            .for_each(|(_, planogram)| planograms.correct(planogram));
        for scope in scopes(&mut self.must_stock, &mut self.prices, &mut self.displays, users) {
            match scope {
                Scope::Chain(chain) => chains.correct(chain),
                Scope::Channel(channel) => channels.correct(channel),
                Scope::AllStores | Scope::Store(_) => {}
            }
        }
    }

    /// Names each product by the customer's number, also where a file names it by its barcode or without leading zeros.
    fn link_products(&mut self, others: &BTreeMap<String, String>) {
        let numbers = Numbers::of(&self.products, |product| &product.sku, |product| &product.gtin);
        let link = |sku: &mut String| {
            if !numbers.correct(sku)
                && let Some(other) = others.get(sku)
            {
                let mut other = other.clone();
                if numbers.correct(&mut other) {
                    *sku = other;
                }
            }
        };
        self.must_stock.iter_mut().for_each(|rule| link(&mut rule.sku));
        self.prices.iter_mut().for_each(|rule| link(&mut rule.sku));
        for planogram in &mut self.planograms {
            planogram.places.iter_mut().for_each(|place| link(&mut place.sku));
            planogram.places.sort();
        }
    }

    /// Replaces each reference to a store, in the rules and in `users`, with the store's number from the list of
    /// stores. A file may omit the number's leading zeros or give the store's name. Unknown or ambiguous references
    /// stay unchanged.
    fn link_stores(&mut self, users: &mut [(Scope, String)]) {
        let numbers = Numbers::of(&self.stores, |store| &store.store, |store| &store.name);
        for scope in scopes(&mut self.must_stock, &mut self.prices, &mut self.displays, users) {
            if let Scope::Store(store) = scope {
                numbers.correct(store);
            }
        }
    }

    /// Adds planograms, and returns their names. Each replaces only the existing planogram of the same name, because
    /// customers may send only some of their planograms.
    fn add_planograms(&mut self, planograms: Vec<Planogram>) -> BTreeSet<String> {
        let names: BTreeSet<String> = planograms
            .iter()
            .map(|planogram| planogram.name.clone())
            .collect();
        self.planograms
            .retain(|planogram| !names.contains(&planogram.name));
        self.planograms.extend(planograms);
        self.planograms.sort_by(|a, b| a.name.cmp(&b.name));
        names
    }

    /// Gives each store its planograms. `users` says which stores use which planograms. If `users` is empty, a store
    /// without planograms gets the ones that it had in the catalogue `old`. Otherwise each store gets the planograms
    /// that `users` gives it. It also keeps its existing planograms, except those in `renewed`, which were just
    /// imported. If `users` came with a new list of stores (`is_new_list`), a store keeps none of its existing
    /// planograms.
    fn assign_planograms(
        &mut self,
        old: &Catalogue,
        users: Vec<(Scope, String)>,
        renewed: &BTreeSet<String>,
        is_new_list: bool,
    ) -> Vec<Warning> {
        if users.is_empty() {
            for store in self.stores.iter_mut().filter(|store| store.planograms.is_empty()) {
                let old = old.store(&store.store);
                store.planograms = old.map(|old| old.planograms.clone()).unwrap_or_default();
            }
            return Vec::new();
        }
        let mut used: BTreeMap<Scope, BTreeSet<String>> = BTreeMap::new();
        for (scope, planogram) in users {
            used.entry(scope).or_default().insert(planogram);
        }
        let mut size = 0;
        let mut without = Vec::new();
        for store in &mut self.stores {
            let scopes = [
                Scope::AllStores,
                Scope::Channel(store.channel.clone()),
                Scope::Chain(store.chain.clone()),
                Scope::Store(store.store.clone()),
            ];
            let kept = store
                .planograms
                .iter()
                .filter(|name| !is_new_list && !renewed.contains(*name));
            let new = scopes.iter().filter_map(|scope| used.get(scope)).flatten();
            let planograms: BTreeSet<&String> = kept.chain(new).collect();
            size += planograms.iter().map(|name| name.len()).sum::<usize>();
            store.planograms = planograms.into_iter().cloned().collect();
            if size > PLANOGRAM_NAMES_MAX {
                store.planograms.clear();
                without.push(store.store.as_str());
            }
        }
        let too_many = "stores have no planograms, because all stores together use too many";
        let too_many = warning(too_many, without.into_iter());
        let unknown = used.keys().filter_map(|scope| match scope {
            Scope::Store(store) if self.store(store).is_none() => Some(store.as_str()),
            _ => None,
        });
        let unknown = warning("stores use planograms and are not in the list of stores", unknown);
        too_many.into_iter().chain(unknown).collect()
    }
}

/// The stores that the rules and planograms are for.
fn scopes<'a>(
    must_stock: &'a mut [MustStock],
    prices: &'a mut [PriceRule],
    displays: &'a mut [DisplayRule],
    users: &'a mut [(Scope, String)],
) -> impl Iterator<Item = &'a mut Scope> {
    let must_stock = must_stock.iter_mut().map(|rule| &mut rule.scope);
    let prices = prices.iter_mut().map(|rule| &mut rule.scope);
    let displays = displays.iter_mut().map(|rule| &mut rule.scope);
    let users = users.iter_mut().map(|(scope, _)| scope);
    must_stock.chain(prices).chain(displays).chain(users)
}

/// Maximum total length of the planogram names that all stores list, in bytes.
const PLANOGRAM_NAMES_MAX: usize = 128 << 20;

/// One way to write each name.
struct Spelling(BTreeMap<String, String>);

impl Spelling {
    /// Picks the most frequent spelling of each name; on a tie, the first in the alphabet.
    fn of<'a>(names: impl Iterator<Item = &'a String>) -> Spelling {
        let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
        names.for_each(|name| *counts.entry(name).or_default() += 1);
        let mut best: BTreeMap<String, (u32, &str)> = BTreeMap::new();
        for (name, count) in counts {
            let entry = best.entry(name.to_lowercase()).or_default();
            if count > entry.0 {
                *entry = (count, name);
            }
        }
        Spelling(
            best.into_iter()
                .map(|(key, (_, name))| (key, name.to_owned()))
                .collect(),
        )
    }

    fn correct(&self, name: &mut String) {
        if let Some(best) = self.0.get(&name.to_lowercase()) {
            name.clone_from(best);
        }
    }
}

/// Finds the customer's number of a product or store from another spelling of the number, a barcode or a name.
pub(super) struct Numbers<'a> {
    numbers: BTreeSet<&'a str>,
    /// `None`: it may be several things.
    others: BTreeMap<String, Option<&'a str>>,
}

impl<'a> Numbers<'a> {
    /// Indexes a list. `number` returns an item's number. `name` returns its barcode or name, which is used only if no
    /// number matches.
    pub fn of<T>(list: &'a [T], number: fn(&T) -> &str, name: fn(&T) -> &str) -> Numbers<'a> {
        let mut others = BTreeMap::new();
        for key in [number, name] {
            let mut found: BTreeMap<String, Option<&str>> = BTreeMap::new();
            for item in list {
                let number = Some(number(item));
                let entry = found.entry(loose(key(item)));
                entry
                    .and_modify(|other| *other = other.filter(|_| *other == number))
                    .or_insert(number);
            }
            found.remove("");
            found.into_iter().for_each(|(key, number)| {
                others.entry(key).or_insert(number);
            });
        }
        Numbers {
            numbers: list.iter().map(number).collect(),
            others,
        }
    }

    /// The customer's number that `text` stands for. `None` if `text` is unknown or ambiguous.
    pub fn find(&self, text: &str) -> Option<&'a str> {
        let exact = self.numbers.get(text).copied();
        exact.or_else(|| *self.others.get(&loose(text))?)
    }

    /// Replaces `text` by the customer's number that it stands for. False if `text` is unknown or ambiguous.
    fn correct(&self, text: &mut String) -> bool {
        self.find(text).map(|number| number.clone_into(text)).is_some()
    }
}

/// Normalises an identifier for matching: strips leading zeros and lowers the case. Spreadsheets and people change
/// both.
fn loose(number: &str) -> String {
    number.trim_start_matches('0').to_lowercase()
}
