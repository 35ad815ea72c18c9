use super::*;

#[test]
fn what_ships_says_what_is_built_in() {
    let default = load("default").expect("it ships").or(Mode::Off);
    let built_in = BuyingPolicy {
        mode: Mode::Act,
        ..BuyingPolicy::default()
    };
    assert_eq!(default, built_in);
    let threshold = load("threshold")
        .expect("it ships")
        .or(Mode::Off)
        .threshold
        .expect("it has one");
    assert_eq!((threshold.high, threshold.low), (800, 700));
    let empty = parse("", "empty").expect("all is left out");
    assert_eq!(empty.clone().or(Mode::Off), BuyingPolicy::default());
    assert_eq!(
        (empty.mode(), empty.or(Mode::Observe).mode),
        (None, Mode::Observe)
    );
    let says = parse("mode = \"off\"\n", "says").expect("a policy");
    assert_eq!(
        (says.mode(), says.or(Mode::Act).mode),
        (Some(Mode::Off), Mode::Off)
    );
}

#[test]
fn what_cannot_be_is_refused_with_its_line_and_field() {
    let threshold = |high: &str, low: &str| {
        format!(
            "mode = \"act\"\n[threshold]\nhigh_percent = {high}\nhigh_for = \"1m\"\nlow_percent = {low}\nlow_for = \"5m\"\nhold = \"15m\"\n"
        )
    };
    let schedule = |cron: &str, zone: &str| {
        format!(
            "[[schedule]]\nname = \"x\"\ncron = \"{cron}\"\ntime_zone = \"{zone}\"\nlasts = \"1h\"\nat_most = 3\n"
        )
    };
    let table = [
        (
            "mode = \"act\"\nspeed = 3\n".to_owned(),
            "p:2: unknown field `speed`",
        ),
        ("mode = \"fast\"\n".to_owned(), "p:1: unknown variant `fast`"),
        (threshold("101", "70"), "p:3: "),
        (threshold("80", "81"), "p:5: "),
        ("[caps]\nhour_usd = 20\nday_usd = 10\n".to_owned(), "p:2: "),
        (
            "\n[caps]\nhour_usd = -1\n".to_owned(),
            "p:3: caps.hour_usd is -1: write dollars",
        ),
        ("within = \"0s\"\n".to_owned(), "p:1: "),
        (
            schedule("0 8 30 2 *", "UTC"),
            "p:3: schedule.cron of \"x\" is \"0 8 30 2 *\": it never fires",
        ),
        (
            schedule("a 8 * * *", "UTC"),
            "p:3: schedule.cron of \"x\" is \"a 8 * * *\": the minute is \"a\"",
        ),
        (
            schedule("0 8 * * *", "Berlin"),
            "p:4: schedule.time_zone of \"x\" is \"Berlin\"",
        ),
        (
            schedule("0 8 * * *", "UTC") + "types = [\"m4.lage\"]\n",
            "p:7: schedule.types have \"m4.lage\", which is not a known instance type",
        ),
        (
            schedule("0 8 * * *", "UTC") + "types = [\"m4.large\"]\n",
            "p:1: schedule.recogniser of \"x\" is empty: types need",
        ),
        ("foresight = \"much\"\n".to_owned(), "p:1: unknown variant `much`"),
        ("week_zone = \"Mars\"\n".to_owned(), "p:1: week_zone is \"Mars\""),
        (
            "[[environment]]\nname = \"a\"\nregions = [\"EU\"]\n".to_owned(),
            "p:3: environment.regions of \"a\": \"EU\" is no region",
        ),
        (
            "[[environment]]\nname = \"a\"\n[[environment]]\nname = \"a\"\n".to_owned(),
            "p:2: environment.name: \"a\" is given twice",
        ),
        (
            "[[environment]]\nname = \"b\"\n[[environment]]\nname = \"a\"\nday_usd = -1\n".to_owned(),
            "p:5: environment.day_usd is -1: write dollars",
        ),
        (
            "[[environment]]\nname = \"a\"\nday_usd = -5\n".to_owned(),
            "p:3: environment.day_usd is -5: write dollars",
        ),
        (
            "[[commitment]]\nregion = \"eu-central-1\"\ntype = \"c5.large\"\nmachines = 0\n".to_owned(),
            "p:4: commitment.machines is 0",
        ),
        (
            "[spares]\nrecogniser = \"shelf\"\nphotos = 0\nwithin = \"1m\"\nstart = \"30s\"\n".to_owned(),
            "p:3: spares.photos is 0: leave [spares] out",
        ),
        (
            "[spares]\nrecogniser = \"shelf\"\nphotos = 9\nwithin = \"2d\"\nstart = \"30s\"\n".to_owned(),
            "p:4: spares.within is 172800 s: it must be more than 0 and at most a day",
        ),
        (
            "[spares]\nrecogniser = \"shelf\"\nphotos = 9\nwithin = \"1m\"\n".to_owned(),
            "p:1: missing field `start`",
        ),
        (
            "escape = [\"zone\", \"zone\"]\n".to_owned(),
            "p:1: escape names something twice",
        ),
        ("escape = [\"moon\"]\n".to_owned(), "p:1: unknown variant `moon`"),
        (
            "[billing]\nvolume_usd = 0.001\naddress_usd = -0.005\n".to_owned(),
            "p:3: billing.address_usd is -0.005: write dollars",
        ),
        (
            "away_saving_percent = 100\n".to_owned(),
            "p:1: away_saving_percent is 100 %: it must be 0 to 99.9 %",
        ),
        ("within = 15\n".to_owned(), "p:1: "),
        ("within = \"15\"\n".to_owned(), "p:1: within: not a duration"),
        ("probe_first = \"20m\"\n".to_owned(), "p:1: "),
        ("share_percent = nan\n".to_owned(), "p:1: share_percent is NaN"),
        (
            "mode = \"act\"\nspot = false\non_demand = false\n".to_owned(),
            "p:2: ",
        ),
    ];
    for (text, begins) in table {
        let failure = parse(&text, "p").expect_err(&text);
        assert!(failure.message.starts_with(begins), "{text}: {}", failure.message);
    }
}

#[test]
fn a_volume_costs_what_its_size_or_its_price_says() {
    let volume = |text: &str| {
        let own = parse(&format!("[billing]\n{text}\n"), "p").expect("a policy");
        own.or(Mode::Off).billing.volume
    };
    assert_eq!(volume(""), MicroUsd(2_192), "20 GiB, as Terraform makes them");
    assert_eq!(volume("volume_gib = 100"), MicroUsd(10_959));
    assert_eq!(volume("volume_gib = 100\nvolume_usd = 0.02"), MicroUsd(20_000));
}
