//! Jobs of visits, through simulated servers.

use rebound_core::reply::Reply;
use rebound_core::state::visits::{TODAY_LABEL, VISIT_LABEL};
use rebound_core::version::VISITS;

use crate::limits::{ask, job, taken};
use crate::places::stage_at;

#[test]
fn a_submit_can_be_repeated_whatever_the_clients_clock_shows() {
    for version in [VISITS - 1, VISITS] {
        let mut stage = stage_at(version);
        let repeated = [None, Some("2027-01-15"), Some("2027-01-16")].map(|today| {
            let request = job(|open| {
                open.key = b"key".to_vec();
                open.labels = vec![(VISIT_LABEL.to_owned(), "monday".to_owned())];
                if let Some(today) = today {
                    open.labels.push((TODAY_LABEL.to_owned(), today.to_owned()));
                }
            });
            let reply = taken(ask(&mut stage, request));
            matches!(reply, Reply::Opened { repeated: true, .. })
        });
        assert_eq!(repeated, [false, true, true], "version {version}");
    }
}
