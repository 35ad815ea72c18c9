//! An environment that takes all it can leaves the others their share.

use rebound_core::command::SetQuota;
use rebound_core::replica::Request;
use rebound_core::state::Setting;
use rebound_core::version::SUPERVISION;

use crate::limits::{ask, ask_as, job};
use crate::places::stage_at;

/// How many jobs each of these environments gets, one environment after the other.
fn taken(limit: (Setting, u64), names: &[&str]) -> Vec<usize> {
    let mut stage = stage_at(SUPERVISION);
    ask(&mut stage, Request::Settings(vec![limit])).unwrap();
    for name in names {
        let change = SetQuota {
            name: (*name).to_owned(),
            weight: Some(1),
            ..SetQuota::default()
        };
        ask(&mut stage, Request::Environment(Box::new(change))).unwrap();
    }
    let fill = |name: &&str| {
        (0..100)
            .take_while(|_| ask_as(&mut stage, name, job(|_| {})).is_ok())
            .count()
    };
    names.iter().map(fill).collect()
}

#[test]
fn a_latecomer_gets_jobs_photos_and_bytes() {
    for setting in [Setting::JobsMax, Setting::PhotosWaitingMax] {
        assert_eq!(taken((setting, 40), &["acme"]), [40]);
        assert_eq!(taken((setting, 40), &["acme", "bolt"]), [38, 2]);
    }
    assert_eq!(taken((Setting::OpenBytesMax, 16 * 1024), &["acme", "bolt"])[1], 1);
}
