//! What changed between two inventories.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::{Inventory, Item, Kind};

/// What changed between two inventories.
#[derive(Debug, PartialEq, Serialize)]
pub struct Diff {
    pub from: String,
    pub to: String,
    /// Changes of the cluster's settings.
    pub settings: Vec<FieldChange>,
    pub changes: Vec<Change>,
    /// What one of the two could not list. It was not compared.
    pub gaps: Vec<String>,
}

/// An item that was `added`, `removed` or `changed`.
#[derive(Debug, PartialEq, Serialize)]
pub struct Change {
    pub change: &'static str,
    pub kind: Kind,
    pub region: Option<String>,
    pub id: String,
    pub fields: Vec<FieldChange>,
}

/// A field's two values; none where the field is absent.
#[derive(Debug, PartialEq, Serialize)]
pub struct FieldChange {
    pub field: String,
    pub from: Option<String>,
    pub to: Option<String>,
}

type Fields = BTreeMap<String, String>;

impl Inventory {
    /// What changed from this inventory to `later`. Costs are not compared: spot prices change all the time.
    pub fn diff(&self, later: &Inventory) -> Diff {
        let mut pairs = BTreeMap::<_, [Option<&Item>; 2]>::new();
        for (side, inventory) in [self, later].into_iter().enumerate() {
            for item in &inventory.items {
                pairs.entry((item.kind, &item.id)).or_default()[side] = Some(item);
            }
        }
        let mut changes = Vec::new();
        for [from, to] in pairs.into_values() {
            let (change, item) = match (from, to) {
                (Some(_), Some(item)) => ("changed", item),
                (None, Some(item)) => ("added", item),
                (Some(item), None) => ("removed", item),
                (None, None) => continue,
            };
            let region = [to, from]
                .into_iter()
                .flatten()
                .find_map(|one| one.region.as_deref());
            let fields = changed(&fields(from), &fields(to));
            let is_known = self.is_complete(item.kind, region) && later.is_complete(item.kind, region);
            if is_known && (change != "changed" || !fields.is_empty()) {
                changes.push(Change {
                    change,
                    kind: item.kind,
                    region: region.map(str::to_owned),
                    id: item.id.clone(),
                    fields,
                });
            }
        }
        let gaps = self.gaps.iter().chain(&later.gaps).map(|gap| gap.words.clone());
        Diff {
            from: self.at.clone(),
            to: later.at.clone(),
            settings: changed(&self.settings, &later.settings),
            changes,
            gaps: gaps.collect::<BTreeSet<_>>().into_iter().collect(),
        }
    }
}

fn fields(item: Option<&Item>) -> Fields {
    let Some(item) = item else { return Fields::new() };
    let joined = |all: &[String]| (!all.is_empty()).then(|| all.join(", "));
    let own = [
        ("name", item.name.clone()),
        ("state", item.state.clone()),
        ("owner", item.owner.clone()),
        ("build", item.build.clone()),
        ("recognisers", joined(&item.recognisers)),
        ("drift", joined(&item.drift)),
    ];
    let own = own
        .into_iter()
        .filter_map(|(name, value)| Some((name.to_owned(), value?)));
    own.chain(item.settings.clone()).collect()
}

fn changed(from: &Fields, to: &Fields) -> Vec<FieldChange> {
    let names: BTreeSet<&String> = from.keys().chain(to.keys()).collect();
    let change = |name: &String| FieldChange {
        field: name.clone(),
        from: from.get(name).cloned(),
        to: to.get(name).cloned(),
    };
    names
        .into_iter()
        .map(change)
        .filter(|one| one.from != one.to)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::super::Gap;
    use super::*;

    fn volume(region: &str, id: &str, gib: &str) -> Item {
        Item {
            kind: Kind::Volume,
            region: Some(region.to_owned()),
            id: id.to_owned(),
            settings: [("gib".to_owned(), gib.to_owned())].into(),
            ..Item::default()
        }
    }

    #[test]
    fn what_a_silent_region_held_is_not_removed() {
        let from = Inventory {
            items: vec![
                volume("a", "gone", "1"),
                volume("a", "grown", "1"),
                volume("b", "hidden", "1"),
            ],
            ..Inventory::default()
        };
        let silent = Gap {
            region: Some("b".to_owned()),
            ..Gap::default()
        };
        let to = Inventory {
            items: vec![volume("a", "grown", "2"), volume("a", "new", "1")],
            gaps: vec![silent],
            ..Inventory::default()
        };
        let diff = from.diff(&to);
        let changes: Vec<_> = diff.changes.iter().map(|one| (one.change, &*one.id)).collect();
        assert_eq!(
            changes,
            [("removed", "gone"), ("changed", "grown"), ("added", "new")]
        );
        assert_eq!(diff.gaps.len(), 1);
        assert!(from.diff(&from).changes.is_empty());
    }
}
