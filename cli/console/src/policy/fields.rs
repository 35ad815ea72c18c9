//! A policy's fields for people, with the names and units of policy files: `caps.hour_usd` is `20`.

use rebound_core::policy::{
    Breaker, BuyingPolicy, Caps, Commitment, EnvRule, LaunchBrakes, Schedule, Spares, Terms, Threshold,
};
use rebound_core::types::MicroUsd;

use crate::output::exact_duration;

/// The names of fields, and their values as text.
#[derive(Default)]
struct Fields(Vec<(String, String)>);

impl Fields {
    fn add(&mut self, name: &str, value: impl ToString) {
        let value = value.to_string();
        let value = if value.is_empty() { "-".to_owned() } else { value };
        self.0.push((name.to_owned(), value));
    }

    fn time(&mut self, name: &str, us: u64) {
        self.add(name, exact_duration(us));
    }

    /// Adds a share, converted from thousandths to percent.
    fn percent(&mut self, name: &str, thousandths: u32) {
        self.add(name, f64::from(thousandths) / 10.0);
    }

    fn amount(&mut self, name: &str, micro: u64) {
        self.add(name, MicroUsd(micro).dollars());
    }

    fn list<T: ToString>(&mut self, name: &str, all: impl IntoIterator<Item = T>) {
        let all: Vec<String> = all.into_iter().map(|one| one.to_string()).collect();
        self.add(
            name,
            if all.is_empty() {
                "-".to_owned()
            } else {
                all.join(", ")
            },
        );
    }
}

/// All fields of a policy with their values, in the units of policy files. Schedules, environments and commitments have
/// their name or number in brackets: `schedule[shops open].cron`.
pub fn fields(policy: &BuyingPolicy) -> Vec<(String, String)> {
    // List all fields by name: if the policy gets a new one, this no longer compiles until the field is added here.
    let BuyingPolicy {
        mode,
        template,
        spot,
        on_demand,
        within,
        late_within,
        ready,
        spare,
        share,
        grown,
        again,
        threshold,
        probe_first,
        probe_max,
        keep,
        stale_after,
        caps,
        brakes,
        breaker,
        schedules,
        foresight,
        week_zone,
        photo_kb,
        away_saving,
        escape,
        commitments,
        environments,
        spares,
        billing,
        minute,
        allow_types,
        visit_wait,
        try_share,
        download_mb,
        uploads_may_leave,
    } = policy;
    let mut all = Fields::default();
    all.add("mode", format!("{mode:?}").to_lowercase());
    all.add("template", template);
    all.add("spot", spot);
    all.add("on_demand", on_demand);
    all.time("within", *within);
    all.time("late_within", *late_within);
    all.time("ready", *ready);
    all.percent("spare_percent", *spare);
    all.percent("share_percent", *share);
    all.percent("grown_percent", *grown);
    all.time("again", *again);
    all.time("probe_first", *probe_first);
    all.time("probe_max", *probe_max);
    all.percent("keep_percent", *keep);
    all.time("stale_after", *stale_after);
    all.add("foresight", format!("{foresight:?}").to_lowercase());
    all.add("week_zone", week_zone);
    all.add("photo_kb", photo_kb);
    all.percent("away_saving_percent", *away_saving);
    all.list("allow_types", allow_types.iter());
    all.list("minute_usd", minute.map(MicroUsd::dollars));
    all.list("visit_wait", visit_wait.map(exact_duration));
    all.list("try_percent", try_share.map(|share| f64::from(share) / 10.0));
    all.list("download_mb", *download_mb);
    all.add("uploads_may_leave", uploads_may_leave);
    all.list(
        "escape",
        escape.iter().map(|one| format!("{one:?}").to_lowercase()),
    );
    threshold.iter().for_each(|one| of_threshold(&mut all, one));
    for (at, one) in commitments.iter().enumerate() {
        of_commitment(&mut all, at + 1, one);
    }
    spares.iter().for_each(|one| of_spares(&mut all, one));
    environments.iter().for_each(|one| of_environment(&mut all, one));
    schedules.iter().for_each(|one| of_schedule(&mut all, one));
    of_caps(&mut all, caps);
    of_billing(&mut all, billing);
    of_brakes(&mut all, brakes);
    of_breaker(&mut all, breaker);
    all.0
}

fn of_threshold(all: &mut Fields, one: &Threshold) {
    all.percent("threshold.high_percent", one.high);
    all.time("threshold.high_for", one.high_for);
    all.percent("threshold.low_percent", one.low);
    all.time("threshold.low_for", one.low_for);
    all.time("threshold.hold", one.hold);
}

fn of_commitment(all: &mut Fields, number: usize, one: &Commitment) {
    let name = |field: &str| format!("commitment[{number}].{field}");
    all.add(&name("region"), &one.region);
    if !one.zone_id.is_empty() {
        all.add(&name("zone_id"), &one.zone_id);
    }
    all.add(&name("type"), &one.instance_type);
    all.add(&name("machines"), one.machines);
}

fn of_spares(all: &mut Fields, one: &Spares) {
    all.add("spares.recogniser", &one.recogniser);
    all.add("spares.photos", one.photos);
    all.time("spares.within", one.within);
    all.time("spares.start", one.start);
}

fn of_environment(all: &mut Fields, one: &EnvRule) {
    let name = |field: &str| format!("environment[{}].{field}", one.name);
    all.list(&name("regions"), &one.regions);
    all.amount(&name("day_usd"), one.day);
    all.list(&name("minute_usd"), one.minute.map(MicroUsd::dollars));
    if let Some(hours) = &one.hours {
        all.add(&name("wake"), &hours.wake);
        all.add(&name("sleep"), &hours.sleep);
        all.add(&name("time_zone"), &hours.time_zone);
        all.add(&name("asleep"), if one.waits { "wait" } else { "wake" });
    }
}

fn of_schedule(all: &mut Fields, one: &Schedule) {
    let name = |field: &str| format!("schedule[{}].{field}", one.name);
    all.add(&name("cron"), &one.cron);
    all.add(&name("time_zone"), &one.time_zone);
    all.time(&name("lasts"), one.lasts);
    all.add(&name("recogniser"), &one.recogniser);
    all.add(&name("at_least"), one.at_least);
    all.list(&name("at_most"), one.at_most);
    all.list(&name("types"), &one.types);
}

fn of_caps(all: &mut Fields, one: &Caps) {
    all.add("caps.instances", one.instances);
    all.add("caps.vcpus", one.vcpus);
    all.amount("caps.hour_usd", one.hour);
    all.amount("caps.day_usd", one.day);
    all.time("caps.committed", one.committed);
}

fn of_billing(all: &mut Fields, one: &Terms) {
    let Terms {
        first_hour_free,
        hourly,
        volume: MicroUsd(volume),
        address: MicroUsd(address),
    } = one;
    all.amount("billing.volume_usd", *volume);
    all.amount("billing.address_usd", *address);
    all.add("billing.first_hour_free", first_hour_free);
    all.add("billing.hourly", hourly);
}

fn of_brakes(all: &mut Fields, one: &LaunchBrakes) {
    all.add("brakes.canary", one.canary);
    all.add("brakes.never_joined", one.never_joined);
    all.time("brakes.join_within", one.join_within);
    all.add("brakes.launches", one.launches);
    all.add("brakes.photo_cost", one.photo_cost);
    all.percent("brakes.bill_apart_percent", one.bill_apart);
}

fn of_breaker(all: &mut Fields, one: &Breaker) {
    all.add("breaker.taken", one.taken);
    all.percent("breaker.share_percent", one.share);
    all.time("breaker.within", one.within);
    all.time("breaker.rest", one.rest);
}

#[cfg(test)]
mod tests {
    use rebound_core::policy::Mode;

    use super::*;
    use crate::policy::{load, parse};

    #[test]
    fn the_values_are_those_of_the_file() {
        let text = "within = \"90s\"\nspare_percent = 2.5\nescape = [\"zone\", \"size\"]\n\
                    [caps]\nhour_usd = 12.5\nday_usd = 80\n\
                    [[schedule]]\nname = \"shops open\"\ncron = \"45 8 * * 1-5\"\ntime_zone = \"Europe/Berlin\"\n\
                    lasts = \"1h30m\"\nat_most = 20\n";
        let all = fields(&parse(text, "p").expect("a policy").or(Mode::Act));
        let value = |name: &str| {
            all.iter()
                .find(|(known, _)| known == name)
                .map(|(_, value)| &**value)
        };
        for (name, wanted) in [
            ("mode", "act"),
            ("within", "90s"),
            ("spare_percent", "2.5"),
            ("escape", "zone, size"),
            ("caps.hour_usd", "12.5"),
            ("billing.volume_usd", "0.002192"),
            ("schedule[shops open].cron", "45 8 * * 1-5"),
            ("schedule[shops open].lasts", "90m"),
            ("schedule[shops open].at_most", "20"),
        ] {
            assert_eq!(value(name), Some(wanted), "{name}");
        }
    }

    #[test]
    fn plain_fields_can_be_written_as_changes_of_a_policy() {
        let own = load("threshold").expect("it ships").or(Mode::Act);
        let plain = fields(&own).into_iter().filter(|(_, value)| value != "-");
        let changes: Vec<String> = plain.map(|(name, value)| format!(":{name}={value}")).collect();
        let again = load(&format!("default{}", changes.concat()));
        assert_eq!(again.expect("the same fields").or(Mode::Off), own);
    }
}
