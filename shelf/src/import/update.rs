//! Puts imported lists into a catalogue, and checks the references between the lists. Start with [`Catalogue::with`].

use std::collections::{BTreeMap, BTreeSet};

use rebound_memory::checkpoint;

use super::checks::{Warning, check, thin_products, warning};
use super::known::{Known, Spelling};
use super::words::{Field, Kind};
use super::{Import, pictures};
use crate::catalogue::{Catalogue, DisplayRule, MustStock, Planogram, PriceRule, Scope};

impl Catalogue {
    /// Returns this catalogue with the imported lists in place of its own. Lists that were not imported stay, but take
    /// the new lists' spelling of names and numbers. Imported planograms are added to the existing ones. Stores keep
    /// their planograms, unless a file says which stores use which. Products and materials keep their pictures.
    ///
    /// The warnings name probable mistakes in the new catalogue, mostly references to things that it lacks.
    #[must_use]
    pub fn with(&self, import: Import) -> (Catalogue, Vec<Warning>) {
        let (lists, is_new) = (import.lists, |kind: Kind| import.kinds.contains(&kind));
        let mut new = Catalogue {
            language: self.language,
            products: new_or_copy(is_new(Kind::Products), lists.products, &self.products),
            stores: new_or_copy(is_new(Kind::Stores), lists.stores, &self.stores),
            must_stock: new_or_copy(is_new(Kind::MustStock), lists.must_stock, &self.must_stock),
            prices: new_or_copy(is_new(Kind::Prices), lists.prices, &self.prices),
            planograms: self.planograms.clone(),
            targets: new_or_copy(is_new(Kind::Targets), lists.targets, &self.targets),
            displays: new_or_copy(is_new(Kind::Displays), lists.displays, &self.displays),
            material_pictures: BTreeMap::new(),
            alike: self.alike.clone(),
        };
        for key in new
            .displays
            .iter()
            .filter(|rule| !rule.material.is_empty())
            .map(DisplayRule::picture_key)
        {
            let pictures = self.material_pictures.get(&key).cloned();
            new.material_pictures.insert(key, pictures.unwrap_or_default());
        }
        if is_new(Kind::Products) {
            pictures::keep(&mut new.products, self);
        }
        let renewed = new.add_planograms(lists.planograms);
        let mut users: Vec<(Scope, String)> = import.users.into_iter().collect();
        new.spell_alike(&mut users);
        new.link(&mut users, &import.numbers);
        new.must_stock.sort_unstable();
        new.must_stock.dedup();
        new.prices.sort_unstable();
        new.prices.dedup();
        new.targets.sort_unstable();
        new.targets.dedup();
        new.displays.sort_unstable();
        new.displays.dedup();
        let is_new_list = import.kinds.contains(&Kind::Stores);
        let mut warnings = import.warnings;
        warnings.extend(new.assign_planograms(self, users, &renewed, is_new_list));
        warnings.extend(check(&new));
        if import.kinds.contains(&Kind::Products) {
            warnings.extend(thin_products(&new, &import.pictures));
        }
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
        let chains = Spelling::of(self.stores.iter().map(|store| &store.chain));
        let channels = Spelling::of(self.stores.iter().map(|store| &store.channel));
        let regions = Spelling::of(self.stores.iter().map(|store| &store.sales_region));
        let groups = Spelling::of(self.stores.iter().map(|store| &store.store_group));
        for store in &mut self.stores {
            chains.correct(&mut store.chain);
            channels.correct(&mut store.channel);
            regions.correct(&mut store.sales_region);
            groups.correct(&mut store.store_group);
        }
        let planograms = Spelling::of(self.planograms.iter().map(|planogram| &planogram.name));
        users
            .iter_mut()
            .for_each(|(_, planogram)| planograms.correct(planogram));
    }

    /// Names products, brands, stores and so on in all rules and in `users` as the lists of products and stores do, which
    /// may be newer than the rules. Unknown or ambiguous names stay. `others` maps barcodes to further numbers.
    fn link(&mut self, users: &mut [(Scope, String)], others: &BTreeMap<String, String>) {
        let known = Known::new(&self.products, &self.stores);
        let link = |sku: &mut String| {
            if let Some(listed) = known.product(sku).or_else(|| known.product(others.get(sku)?)) {
                listed.clone_into(sku);
            }
        };
        self.must_stock.iter_mut().for_each(|rule| link(&mut rule.sku));
        self.prices.iter_mut().for_each(|rule| link(&mut rule.sku));
        for planogram in &mut self.planograms {
            planogram.places.iter_mut().for_each(|place| link(&mut place.sku));
            planogram.places.sort();
        }
        let spell = |field, name: &mut String| {
            if let Some(listed) = known.spelling(field, name) {
                listed.clone_into(name);
            }
        };
        for target in &mut self.targets {
            spell(Field::Brand, &mut target.brand);
            spell(Field::Category, &mut target.category);
        }
        for rule in &mut self.displays {
            spell(Field::Brand, &mut rule.brand);
        }
        for scope in scopes(&mut self.must_stock, &mut self.prices, &mut self.displays, users) {
            if let Some(listed) = scope.field().and_then(|field| known.scope(field, scope.name())) {
                *scope = listed;
            }
        }
    }

    /// Adds planograms, and returns their names. Each replaces only the existing planogram of the same name, because
    /// customers may send only some of their planograms. It keeps the existing one's spelling, which stores refer to.
    fn add_planograms(&mut self, mut planograms: Vec<Planogram>) -> BTreeSet<String> {
        let existing = Spelling::of(self.planograms.iter().map(|planogram| &planogram.name));
        for planogram in planograms
            .iter_mut()
            .filter(|one| self.planogram(&one.name).is_none())
        {
            existing.correct(&mut planogram.name);
        }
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

    /// Empties a list. Stores no longer use planograms that are removed.
    pub fn remove(&mut self, list: Kind) {
        match list {
            Kind::Products => self.products.clear(),
            Kind::Stores => self.stores.clear(),
            Kind::MustStock => self.must_stock.clear(),
            Kind::Prices => self.prices.clear(),
            Kind::Planograms => self.remove_planograms(|_| true),
            Kind::Targets => self.targets.clear(),
            Kind::Displays => (self.displays, self.material_pictures) = Default::default(),
        }
    }

    /// Removes the planograms whose names are chosen, also from the stores that use them.
    pub fn remove_planograms(&mut self, is_chosen: impl Fn(&str) -> bool) {
        self.planograms.retain(|planogram| !is_chosen(&planogram.name));
        for store in &mut self.stores {
            store.planograms.retain(|name| !is_chosen(name));
        }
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
            checkpoint();
            let scopes = store.scopes();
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

fn new_or_copy<T: Clone>(is_new: bool, new: Vec<T>, old: &[T]) -> Vec<T> {
    if is_new {
        new
    } else {
        old.iter().inspect(|_| checkpoint()).cloned().collect()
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
