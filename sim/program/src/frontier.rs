//! The Pareto frontier of cost, median age and late photos: the results that no other result beats. Also says what it
//! costs to finish photos sooner.

use rebound_console::output::{Align, Table};
use rebound_sim::report::{Chart, Line as Drawn, Part};
use serde::Serialize;

use super::compare::Line;

/// A result worth choosing: no other one is at least as good in cost, median age and late photos. The present settings
/// are listed even if another result beats them.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Choice {
    /// What was changed, or [`AS_IS`].
    pub name: String,
    /// True for the results of the present settings.
    pub present: bool,
    /// True if no other result beats this one. It can be false only for the present settings, which are always listed.
    pub unbeaten: bool,
    pub cost_usd: f64,
    pub p50_age_s: f64,
    pub late_percent: f64,
    /// Extra cost over the present settings, in USD for each minute by which the median age is lower. Negative if this
    /// choice saves money; `None` if the median age is not lower.
    pub usd_a_minute_sooner: Option<f64>,
}

/// Name of the results of the present settings.
pub const AS_IS: &str = "as it is";

/// A result, rounded for comparisons: cost in thousandths of the present cost, median age in hundredths of the present
/// median age, and late photos in hundredths of a percent. Smaller differences count as noise.
type Figures = [i64; 3];

fn figures(cost_usd: f64, p50_age_s: f64, late_percent: f64, (now_usd, now_s): (f64, f64)) -> Figures {
    let cost = cost_usd * 1_000.0 / now_usd.max(f64::MIN_POSITIVE);
    let age = p50_age_s * 100.0 / now_s.max(f64::MIN_POSITIVE);
    [cost, age, late_percent * 100.0].map(|value| value.round() as i64)
}

fn is_as_good(one: &Figures, other: &Figures) -> bool {
    one.iter().zip(other).all(|(one, other)| one <= other)
}

/// The results that no other result beats, and that of the present settings; cheapest first. Of equal results only the
/// first is kept, and the present settings count as the first.
pub fn choices<'a>(present: &'a Line, others: impl IntoIterator<Item = (String, &'a Line)>) -> Vec<Choice> {
    let mut all = vec![(AS_IS.to_owned(), present, true)];
    all.extend(others.into_iter().map(|(name, line)| (name, line, false)));
    let now = (present.cost_usd, present.p50_age_s);
    let of_line = |line: &Line| figures(line.cost_usd, line.p50_age_s, line.late_percent, now);
    // After this stable sort, a result comes after all those that beat it.
    all.sort_by_key(|(_, line, _)| of_line(line));
    let mut best: Vec<Figures> = Vec::new();
    let mut chosen = Vec::new();
    for (name, line, is_present) in all {
        let own = of_line(line);
        let unbeaten = !best.iter().any(|one| is_as_good(one, &own));
        if unbeaten {
            best.push(own);
        }
        if unbeaten || is_present {
            let sooner = (present.p50_age_s - line.p50_age_s).round() / 60.0;
            chosen.push(Choice {
                name,
                present: is_present,
                unbeaten,
                cost_usd: line.cost_usd,
                p50_age_s: line.p50_age_s,
                late_percent: line.late_percent,
                usd_a_minute_sooner: (sooner > 0.0).then(|| (line.cost_usd - present.cost_usd) / sooner),
            });
        }
    }
    chosen
}

impl Choice {
    fn figures(&self, now: &Choice) -> Figures {
        figures(
            self.cost_usd,
            self.p50_age_s,
            self.late_percent,
            (now.cost_usd, now.p50_age_s),
        )
    }

    fn describe(&self) -> String {
        format!(
            "{} USD, half of the photos done within {:.0} s, {:.2} % late",
            money(self.cost_usd),
            self.p50_age_s,
            self.late_percent
        )
    }
}

/// An amount in USD for people: with cents, or with hundredths of a cent if it is less than a dollar.
fn money(usd: f64) -> String {
    if usd.abs() < 1.0 {
        format!("{usd:.4}")
    } else {
        format!("{usd:.2}")
    }
}

/// Tells people what the choices offer compared with the present settings: the same for less money, photos that are
/// done sooner, and fewer late photos. `photos`: how many were played.
pub fn describe(all: &[Choice], photos: f64) -> Vec<String> {
    let Some(now) = all.iter().find(|one| one.present) else {
        return Vec::new();
    };
    let best = as_good(all, now);
    let mut words = vec![if best.present {
        format!(
            "Nothing that was tried beats the settings as they are: {}.",
            now.describe()
        )
    } else {
        format!(
            "{} beats the current settings: {}; now {}.",
            best.name,
            best.describe(),
            now.describe()
        )
    }];
    words.extend(sooner(all, photos));
    let fewest = all.iter().min_by_key(|one| {
        let [cost, age, late] = one.figures(now);
        (late, cost, age)
    });
    let is_fewer = |one: &&Choice| one.figures(now)[2] < best.figures(now)[2];
    words.extend(fewest.filter(is_fewer).map(|one| {
        format!(
            "The fewest photos are late with {}: {:.2} % in place of {:.2} %, for {} USD in place of {}.",
            one.name,
            one.late_percent,
            now.late_percent,
            money(one.cost_usd),
            money(now.cost_usd)
        )
    }));
    words
}

/// The cheapest choice that is at least as good as the present settings (`now`) in all figures; perhaps these settings
/// themselves.
fn as_good<'a>(all: &'a [Choice], now: &'a Choice) -> &'a Choice {
    let own = now.figures(now);
    let good = all.iter().find(|one| is_as_good(&one.figures(now), &own));
    good.unwrap_or(now)
}

/// Says what it costs to finish photos a minute sooner, without more late photos. The comparison is with the cheapest
/// choice that is at least as good as the present settings, which may be these settings themselves.
pub fn sooner(all: &[Choice], photos: f64) -> Option<String> {
    let now = all.iter().find(|one| one.present)?;
    let from = as_good(all, now);
    let late = from.figures(now)[2];
    let price = |one: &Choice| {
        let minutes = (from.p50_age_s - one.p50_age_s) / 60.0;
        let is_sooner = one.figures(now)[1] < from.figures(now)[1] && one.figures(now)[2] <= late;
        is_sooner.then(|| (one.cost_usd - from.cost_usd) / minutes)
    };
    let priced = all.iter().filter_map(|one| Some((price(one)?, one)));
    Some(match priced.min_by(|(a, _), (b, _)| a.total_cmp(b)) {
        Some((usd, one)) => format!(
            "A minute sooner costs {} USD, or {:.4} USD for a thousand photos: with {}, half are done within {:.0} s for {} USD.",
            money(usd),
            usd * 1_000.0 / photos.max(1.0),
            one.name,
            one.p50_age_s,
            money(one.cost_usd)
        ),
        None => "Nothing that was tried gets photos done sooner.".to_owned(),
    })
}

fn cells(one: &Choice) -> [String; 4] {
    [
        money(one.cost_usd),
        format!("{:.0}", one.p50_age_s),
        format!("{:.2}", one.late_percent),
        one.usd_a_minute_sooner.map_or_else(|| "-".to_owned(), money),
    ]
}

/// The choices as a table for a terminal. A mark shows the present settings.
pub fn table(all: &[Choice]) -> Table {
    let mut table = Table::new(&[
        ("", Align::Left),
        ("USD", Align::Right),
        ("P50 AGE S", Align::Right),
        ("LATE %", Align::Right),
        ("USD A MINUTE SOONER", Align::Right),
        ("SETTINGS", Align::Left),
    ]);
    for one in all {
        let [usd, age, late, sooner] = cells(one);
        let mark = if one.present { "now" } else { "" };
        table.row([mark.to_owned(), usd, age, late, sooner, one.name.clone()]);
    }
    table
}

/// The choices as a table for an HTML page.
pub fn part(all: &[Choice]) -> Part {
    let row = |one: &Choice| std::iter::once(one.name.clone()).chain(cells(one)).collect();
    Part::Table {
        head: ["settings", "USD", "p50 s", "late %", "USD a minute sooner"]
            .map(str::to_owned)
            .to_vec(),
        rows: all.iter().map(row).collect(),
    }
}

/// A chart of cost in USD against median age in minutes.
pub fn chart(lines: Vec<Drawn>) -> Chart {
    Chart {
        title: "Cost and age: the nearer to the corner, the better".into(),
        unit: "minutes until half of the photos were done".into(),
        across: "USD".into(),
        lines,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(cost_usd: f64, p50_age_s: f64, late_percent: f64) -> Line {
        Line {
            cost_usd,
            p50_age_s,
            late_percent,
            ..Line::default()
        }
    }

    fn frontier(present: &Line, others: &[(&str, Line)]) -> Vec<Choice> {
        choices(
            present,
            others.iter().map(|(name, line)| (name.to_string(), line)),
        )
    }

    fn names(all: &[Choice]) -> Vec<(&str, bool)> {
        all.iter().map(|one| (one.name.as_str(), one.unbeaten)).collect()
    }

    #[test]
    fn only_results_that_no_other_beats_are_choices() {
        let all = frontier(
            &line(10.0, 300.0, 0.0),
            &[
                ("same", line(10.001, 300.2, 0.0)),
                ("dear", line(13.0, 240.0, 0.0)),
                ("soon", line(12.0, 240.0, 0.0)),
                ("cheap", line(7.0, 400.0, 2.0)),
                ("waste", line(7.5, 500.0, 2.0)),
            ],
        );
        assert_eq!(names(&all), [("cheap", true), (AS_IS, true), ("soon", true)]);
        assert_eq!(all[2].usd_a_minute_sooner, Some(2.0));
        assert_eq!(all[0].usd_a_minute_sooner, None);
        let words = describe(&all, 10_000.0);
        assert!(words[0].starts_with("Nothing that was tried beats"), "{words:?}");
        assert!(
            words[1].starts_with(
                "A minute sooner costs 2.00 USD, or 0.2000 USD for a thousand photos: with soon"
            ),
            "{words:?}"
        );
        assert_eq!(words.len(), 2, "no photo is late: {words:?}");
    }

    #[test]
    fn nothing_is_recommended_that_costs_more_and_gives_nothing() {
        // A difference of a few late photos is noise, and no reason to pay more.
        let now = line(17.0, 186.0, 0.001);
        let all = frontier(&now, &[("spare_percent=20", line(19.0, 186.0, 0.0))]);
        assert_eq!(names(&all), [(AS_IS, true)]);
        assert_eq!(describe(&all, 1e6).len(), 2);
        let better = frontier(
            &now,
            &[
                ("keep_percent=0", line(16.0, 180.0, 0.0)),
                ("spare_percent=99", line(16.5, 120.0, 0.0)),
            ],
        );
        let expected = [
            ("keep_percent=0", true),
            ("spare_percent=99", true),
            (AS_IS, false),
        ];
        assert_eq!(names(&better), expected);
        let words = describe(&better, 1e6);
        assert!(
            words[0].starts_with("keep_percent=0 beats the current settings"),
            "{words:?}"
        );
        assert!(
            words[1].starts_with("A minute sooner costs 0.5000 USD"),
            "{words:?}"
        );
    }

    #[test]
    fn fewer_late_photos_have_their_price() {
        let all = frontier(&line(5.0, 100.0, 9.7), &[("more", line(6.0, 100.0, 0.0))]);
        let words = describe(&all, 1e6);
        assert!(
            words[2].ends_with("with more: 0.00 % in place of 9.70 %, for 6.00 USD in place of 5.00."),
            "{words:?}"
        );
    }
}
