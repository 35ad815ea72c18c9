//! An inventory as Ansible expects it from a script.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::{Inventory, Kind};

impl Inventory {
    /// The cluster's servers and workers as hosts. The groups are `servers`, `workers`, `region_NAME` and
    /// `recogniser_NAME`.
    pub fn ansible(&self) -> Value {
        let (mut groups, mut hosts) = (BTreeMap::<String, Vec<String>>::new(), Map::new());
        for item in self.items.iter().filter(|item| item.kind <= Kind::Worker) {
            let host = plain(&item.id);
            let names = item.recognisers.iter().filter_map(|one| one.split('@').next());
            let own = names.map(|name| format!("recogniser_{name}"));
            let own = own.chain(item.region.iter().map(|name| format!("region_{name}")));
            for group in own.chain([format!("{}s", item.kind.name())]) {
                let group = group.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
                groups.entry(group).or_default().push(host.clone());
            }
            let mut vars = Map::new();
            let own = [
                ("region", &item.region),
                ("state", &item.state),
                ("build", &item.build),
            ];
            let own = own
                .into_iter()
                .filter_map(|(name, value)| Some((name, value.as_ref()?)));
            for (name, value) in own.chain(item.settings.iter().map(|(name, value)| (name.as_str(), value))) {
                vars.insert(format!("rebound_{name}"), plain(value).into());
            }
            let recognisers = item.recognisers.iter().map(|one| plain(one));
            vars.insert("rebound_recognisers".to_owned(), recognisers.collect());
            if let Some(address) = item.settings.get("address") {
                vars.insert("ansible_host".to_owned(), plain(address).into());
            }
            hosts.insert(host, vars.into());
        }
        let groups = groups
            .into_iter()
            .map(|(name, hosts)| (name, json!({ "hosts": hosts })));
        groups
            .chain([("_meta".to_owned(), json!({ "hostvars": hosts }))])
            .collect()
    }
}

/// Ansible runs the templates in an inventory's texts, and workers choose some of these. So braces must not pass.
fn plain(text: &str) -> String {
    text.replace(|c: char| !c.is_alphanumeric() && !" .,:@/+-()".contains(c), "_")
}

#[cfg(test)]
mod tests {
    use super::super::Item;
    use super::*;

    #[test]
    fn a_worker_cannot_give_ansible_a_template() {
        let worker = Item {
            kind: Kind::Worker,
            id: "w".to_owned(),
            build: Some("{{ 1 + 1 }}".to_owned()),
            ..Item::default()
        };
        let inventory = Inventory {
            items: vec![worker, Item::default()],
            ..Inventory::default()
        };
        let vars = json!({ "w": { "rebound_build": "__ 1 + 1 __", "rebound_recognisers": [] } });
        let expected = json!({ "workers": { "hosts": ["w"] }, "_meta": { "hostvars": vars } });
        assert_eq!(inventory.ansible(), expected);
    }
}
