//! Reps upload, repeat, replace and delete photos. All environments use the same few ids for visits and photos.
//! [`crate::check::uploads`] checks what the cluster makes of that.

use rebound_core::command::{Inherit, Open};
use rebound_core::limits::UPLOAD_ADD_WITHIN;
use rebound_core::state::uploads::{NewPhoto, UploadCommand, UploadId, UploadedFile};
use rebound_core::state::visits::{ID_LABEL, OpenVisit, VISIT_LABEL, VisitCommand};
use rebound_core::types::{SECOND, Time};
use rebound_core::write::Write;
use rebound_sim::rng::Rng;

use super::{Requester, World};

/// Reps begin a new visit at this interval, in µs.
const VISIT_EVERY: u64 = 60 * SECOND;
/// The length of each file.
const BYTES: u32 = 1_000;
/// The chance of each unusual thing in a request, such as an old visit or a used receipt, in ppm.
const ODD_PPM: u64 = 120_000;

fn photo_id(rng: &mut Rng) -> String {
    format!("photo {}", rng.within(1, 5))
}

impl World {
    /// A rep sends one request.
    pub(super) fn upload(&mut self, rng: &mut Rng) {
        let state = self.newest_state().filter(|_| self.faults.features.uploads);
        let (Some(state), Some(leader)) = (state, self.leader()) else {
            return;
        };
        let environment = rng.pick(&self.faults.load.tenants).expect("not empty").name;
        let newest = self.now / VISIT_EVERY;
        let oldest = if rng.chance(ODD_PPM) { 0 } else { newest };
        let visit = format!("round {}", rng.within(oldest, newest));
        let (env, now) = (state.environments.find(environment), state.now());
        let store = env.and_then(|env| Some(state.visit(env, &visit)?.store.clone()));
        let request = match rng.within(0, 9) {
            _ if store.is_none() => {
                let open = OpenVisit {
                    id: visit.clone(),
                    name: visit,
                    idle: 20 * SECOND,
                    ..OpenVisit::default()
                };
                VisitCommand::Open(open).into_request()
            }
            0 => UploadCommand::Configure {
                quota_bytes: rng.chance(500_000).then(|| rng.within(2, 12) * u64::from(BYTES)),
                retention: rng.chance(500_000).then(|| rng.within(5, 120) * SECOND),
            }
            .into_request(),
            1 | 2 => {
                let photo = (!rng.chance(ODD_PPM)).then(|| photo_id(rng));
                UploadCommand::Delete { visit, photo }.into_request()
            }
            3 if rng.chance(ODD_PPM) => VisitCommand::Move {
                id: visit,
                from: store.unwrap_or_default(),
                to: format!("store {}", rng.within(0, 2)),
            }
            .into_request(),
            4 if rng.chance(ODD_PPM) => VisitCommand::Delete {
                id: visit,
                send: false,
            }
            .into_request(),
            _ => self.photo_job(rng, visit, now).into_request(),
        };
        self.send_request(leader, Requester::Rep(environment), 0, SECOND, request);
    }

    /// The job that adds a photo to a visit. Its file is new, too old, or that of the last request.
    fn photo_job(&mut self, rng: &mut Rng, visit: String, now: Time) -> Open {
        if self.files.is_empty() || !rng.chance(ODD_PPM) {
            // A visit is archived only when its receipts are too old, so most are nearly that old.
            let left = if rng.chance(ODD_PPM) {
                0
            } else {
                rng.scaled(SECOND, UPLOAD_ADD_WITHIN)
            };
            let age = UPLOAD_ADD_WITHIN - left;
            let id = UploadId {
                at: Time(now.0.saturating_sub(age)),
                nonce: self.files.len() as u32,
                bytes: BYTES,
            };
            self.files.push(UploadedFile { id, digest: [0; 32] });
        }
        let photo = NewPhoto {
            id: photo_id(rng),
            replaces: if rng.chance(ODD_PPM) {
                photo_id(rng)
            } else {
                String::new()
            },
            fingerprint: [u8::from(rng.chance(ODD_PPM)); 16],
            file: self.files.last().copied(),
        };
        Open {
            labels: vec![
                (VISIT_LABEL.to_owned(), visit.clone()),
                (ID_LABEL.to_owned(), visit),
            ],
            spec: self.clients[0].open().spec,
            photos: std::iter::once(format!("file:///sim/uploads/{}.jpg", self.files.len())).collect(),
            close: true,
            photo: Some(Box::new(photo)),
            inherit: Inherit {
                priority: true,
                deadline: true,
            },
            ..Open::default()
        }
    }
}
