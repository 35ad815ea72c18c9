//! The daily report of an environment or of the cluster, as JSON and as the text of a mail.

use std::collections::BTreeMap;

use rebound_core::query::Balance;
use rebound_core::types::{MicroUsd, SECOND};
use serde::{Deserialize, Serialize};

use crate::bill::{self, Item};
use crate::text::{clean, counted, duration, time, to_the_second};

/// What happened between two times. The servers store it, so a new field needs a default.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct DailyReport {
    pub cluster: String,
    /// `None`: the report is about the whole cluster.
    pub environment: Option<String>,
    /// The day on which the period begins, in `time_zone`.
    pub date: String,
    pub time_zone: String,
    /// The period, in RFC 3339. It begins where that of the report before ends.
    pub from: String,
    pub to: String,
    #[serde(flatten)]
    pub figures: Figures,
    /// What spares and servers would have cost while they slept. `None` for an environment: it pays for neither.
    pub sleep_saved_usd: Option<f64>,
    /// In the cluster's report, the whole bill. All items but the workers are estimates.
    pub bill: Vec<Item>,
    /// In the cluster's report, the figures of each environment to which anything happened.
    pub environments: BTreeMap<String, Figures>,
    /// What needs attention, in sentences.
    pub attention: Vec<String>,
}

/// The figures of a period.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Figures {
    /// Photos that got a result.
    pub photos: u64,
    /// Those of `photos` that got it after their deadline.
    pub late: u64,
    /// Photos that failed for good, or were dropped.
    pub failed: u64,
    /// The share of `photos` and `failed` that got a result in time, 0 to 1; `None` without any.
    pub in_time: Option<f64>,
    /// What machines cost. A refund for an earlier day can make it negative.
    pub usd: f64,
    /// How much more the same machines would have cost on demand.
    pub spot_saved_usd: f64,
    /// Launches on demand, although the policy allows spot.
    pub rebounds: u64,
    /// Spot machines that the cloud took back.
    pub reclaimed: u64,
    /// Seconds for which the environment slept, or for which the cluster's servers were off.
    pub asleep_s: u64,
}

impl Figures {
    /// What happened between two balances.
    pub fn between(before: &Balance, now: &Balance) -> Figures {
        let more = |of: fn(&Balance) -> u64| of(now).saturating_sub(of(before));
        let (in_time, late) = (more(|one| one.totals.in_time), more(|one| one.totals.late));
        let failed = more(|one| one.totals.failed);
        let ended = in_time + late + failed;
        Figures {
            photos: in_time + late,
            late,
            failed,
            in_time: (ended > 0).then(|| in_time as f64 / ended as f64),
            usd: now.cost.saturating_sub(before.cost) as f64 / MicroUsd::PER_DOLLAR as f64,
            spot_saved_usd: MicroUsd(more(|one| one.totals.spot_saved)).dollars(),
            rebounds: more(|one| one.totals.rebounds),
            reclaimed: more(|one| one.totals.reclaimed),
            asleep_s: more(|one| one.slept) / SECOND,
        }
    }

    /// Rounds down, so that 100 % means all.
    fn summary(&self) -> String {
        let ended = self.photos + self.failed;
        let share = ((self.photos - self.late) * 1_000).checked_div(ended);
        let share = share.map(|share| format!(", {}.{} % in time", share / 10, share % 10));
        format!("{}{}", counted(self.photos, "photo"), share.unwrap_or_default())
    }
}

impl DailyReport {
    /// A report with the figures between two balances, and nothing else.
    pub fn between(before: &Balance, now: &Balance) -> DailyReport {
        let nothing = Balance::default();
        let each = now.environments.iter().map(|(name, own)| {
            let before = before.environments.get(name).unwrap_or(&nothing);
            (name.clone(), Figures::between(before, own))
        });
        DailyReport {
            from: time(before.at.0),
            to: time(now.at.0),
            figures: Figures::between(before, now),
            environments: each
                .filter(|(_, figures)| *figures != Figures::default())
                .collect(),
            ..DailyReport::default()
        }
    }

    /// One line that says what the report is about, and whether anything needs attention.
    pub fn subject(&self) -> String {
        let about = clean(self.environment.as_ref().unwrap_or(&self.cluster));
        let mark = if self.attention.is_empty() {
            ""
        } else {
            ", needs attention"
        };
        format!("Rebound {}{mark}: {about}", self.date)
    }

    /// The report for people.
    pub fn text(&self) -> String {
        let (all, usd) = (&self.figures, |usd: f64| format!("${usd:.4}"));
        let mut lines = vec![
            self.subject(),
            format!(
                "From {} to {}",
                to_the_second(&self.from),
                to_the_second(&self.to)
            ),
            String::new(),
            format!(
                "Work:        {}; {} late, {} failed",
                all.summary(),
                all.late,
                all.failed
            ),
            format!("Machines:    {}", usd(all.usd)),
            format!("Spot saved:  {}", usd(all.spot_saved_usd)),
        ];
        lines.extend(
            self.sleep_saved_usd
                .map(|saved| format!("Sleep saved: {}", usd(saved))),
        );
        if all.asleep_s > 0 {
            let what = if self.environment.is_some() {
                "Asleep:"
            } else {
                "Servers off:"
            };
            lines.push(format!("{what:<13}{}", duration(all.asleep_s * SECOND)));
        }
        lines.push(format!(
            "Rebounds:    {} to on demand; {} taken back",
            all.rebounds,
            counted(all.reclaimed, "spot machine")
        ));
        if self.bill.len() > 1 {
            lines.extend([
                String::new(),
                format!("Whole bill:  about {}", usd(bill::sum(&self.bill))),
            ]);
            let line = |item: &Item| {
                format!(
                    "- {}: {} ({})",
                    clean(&item.name),
                    usd(item.usd),
                    bill::standing(item)
                )
            };
            lines.extend(self.bill.iter().map(line));
        }
        if !self.environments.is_empty() {
            lines.extend([String::new(), "Environments:".to_owned()]);
        }
        for (name, own) in &self.environments {
            let asleep =
                (own.asleep_s > 0).then(|| format!(", asleep for {}", duration(own.asleep_s * SECOND)));
            let (name, asleep) = (clean(name), asleep.unwrap_or_default());
            lines.push(format!("- {name}: {}, {}{asleep}", own.summary(), usd(own.usd)));
        }
        lines.push(String::new());
        if self.attention.is_empty() {
            lines.push("Nothing was found that needs attention.".to_owned());
        } else {
            lines.push("Needs attention:".to_owned());
            lines.extend(self.attention.iter().map(|one| format!("- {}", clean(one))));
        }
        lines.join("\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn balance(in_time: u64, late: u64, cost: i64) -> Balance {
        let mut balance = Balance {
            cost,
            ..Balance::default()
        };
        (balance.totals.in_time, balance.totals.late) = (in_time, late);
        balance
    }

    #[test]
    fn one_late_photo_is_not_rounded_away_and_no_photos_have_no_share() {
        let figures = Figures::between(&balance(10, 5, 700_000), &balance(100_009, 6, 200_000));
        assert_eq!(figures.summary(), "100000 photos, 99.9 % in time");
        assert_eq!((figures.late, figures.usd), (1, -0.5));
        let none = Figures::between(&balance(10, 5, 0), &balance(10, 5, 0));
        assert_eq!((none.summary().as_str(), none.in_time), ("0 photos", None));
    }

    #[test]
    fn a_new_environment_counts_from_nothing_and_an_idle_one_is_left_out() {
        let mut before = balance(3, 0, 0);
        before.environments.insert("idle".into(), balance(3, 0, 0));
        let mut now = before.clone();
        now.environments.insert("new".into(), balance(7, 0, 0));
        let report = DailyReport::between(&before, &now);
        let each = report
            .environments
            .iter()
            .map(|(name, one)| (name.as_str(), one.photos));
        assert_eq!(each.collect::<Vec<_>>(), [("new", 7)]);
    }
}
