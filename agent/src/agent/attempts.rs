//! Starts the fetches and attempts that the state machine asks for. Each reports back as a [`Completion`].

use std::sync::Arc;

use futures_util::FutureExt as _;
use rebound_proto::{input, v1};
use tokio::sync::oneshot;

use super::attempt_end::AttemptReporter;
use super::{Agent, Completion};
use crate::fetch::Photo;
use crate::galleries::SelectedGallery;
use crate::machine::{AttemptNotes, Failure, Input, NOOP, TaskKey, Uri};
use crate::runner::{Executed, Execution, Version};

/// All that an attempt needs.
pub(super) struct Fetched {
    photo: Photo,
    gallery: SelectedGallery,
    version: Arc<Version>,
}

impl Agent {
    pub(super) fn fetch(&mut self, task: TaskKey, uri: &Uri) {
        let (done, fetcher, uri) = (
            self.done.clone(),
            self.fetcher.clone(),
            input::split(uri).0.to_owned(),
        );
        let (galleries, versions) = (self.galleries.clone(), self.versions.clone());
        let (spec, phases) = (
            self.machine.spec_of(task).unwrap_or_default(),
            self.phases.clone(),
        );
        // A photo that waits for its version must not keep disk space from others.
        let is_pushed = !spec.version.is_empty();
        let room = (!is_pushed).then(|| fetcher.request_space(&uri));
        let fetching = tokio::spawn(async move {
            // Sending fails only if the agent's loop has ended; then nothing matters.
            let tell = |news| done.send(news).map(drop);
            let fetch = async {
                let remote = galleries.remote(task);
                let awaits = |awaited, percent| tell(Completion::Awaits(task, awaited, percent));
                let version = versions
                    .get(&spec, &remote, |percent| awaits(v1::Awaited::Version, percent))
                    .await?;
                if is_pushed {
                    phases.end(|times| &mut times.version_us);
                    tell(Completion::Loading(task, false)).await;
                }
                let (photo, gallery) = if spec.trial {
                    let missing = || Failure::new(v1::Cause::Recogniser, "the version has no sample");
                    let sample = version.manifest.self_test_photo().ok_or_else(missing)?;
                    (Photo::Here(sample), SelectedGallery::default())
                } else {
                    let larger = fetcher.larger(version.manifest.limits.max_photo_bytes);
                    let (room, fetcher) = (room.filter(|_| larger.is_none()), larger.unwrap_or(&fetcher));
                    let room = room.unwrap_or_else(|| fetcher.request_space(&uri));
                    let photo = async {
                        let photo = fetcher
                            .fetch(&uri, room, &remote, tell(Completion::Delayed(task)))
                            .await?;
                        if version.manifest.uses_pictures() {
                            awaits(v1::Awaited::Gallery, 0).await;
                        }
                        Ok(photo)
                    };
                    tokio::try_join!(photo, galleries.of(task, &version))?
                };
                if gallery.is_some() {
                    phases.end(|times| &mut times.gallery_us);
                }
                Ok(Fetched {
                    photo,
                    gallery,
                    version,
                })
            };
            tell(Completion::Fetched(task, fetch.await)).await;
        });
        self.fetches.insert(task, fetching.abort_handle());
    }

    pub(super) fn start(&mut self, slot: u32, task: TaskKey, spec: Arc<v1::Spec>, uri: &Uri, alone: bool) {
        if spec.version.is_empty() && spec.recogniser.split('@').next() == Some(NOOP) {
            return self.start_noop(task, uri);
        }
        let Some(Fetched {
            photo,
            gallery,
            version,
        }) = self.photos.remove(&task)
        else {
            let why = "the photo was not fetched before its task started";
            let (outcome, notes) = (Err(Failure::new(v1::Cause::Fetch, why)), AttemptNotes::default());
            return self.inputs.push_back(Input::Finished { task, outcome, notes });
        };
        let (report, stopped) = self.register_attempt(task);
        let done = self.done.clone();
        let execution = Execution {
            row: if spec.trial {
                version.manifest.sample_row()
            } else {
                input::split(uri).1.to_owned()
            },
            // Lines that find the loop busy are left out. The attempt's log still has its last ones.
            listener: Some(Arc::new(move |text| {
                drop(done.try_send(Completion::Printed(task, text)))
            })),
            version,
            slot: (spec.concurrency > 1).then_some(slot),
            spec,
            alone,
            photo,
            action: gallery.action(),
            max_result_bytes: self.machine.result_bytes_max(),
            task: Some(task),
            label: format!("{task} trace {}", hex::encode(self.machine.trace_of(task))),
        };
        let (runner, done, phases) = (self.runner.clone(), self.done.clone(), self.phases.clone());
        tokio::spawn(async move {
            let loading = |waits: bool| {
                if !waits {
                    phases.end(|times| &mut times.model_us);
                }
                done.send(Completion::Loading(task, waits)).map(drop)
            };
            let executed = runner.execute(execution, stopped.map(drop), loading).await;
            drop(gallery);
            report.finished(executed).await;
        });
    }

    /// Registers an attempt. Returns the [`AttemptReporter`] that tells the agent's loop when the attempt has ended,
    /// and a future that completes when the attempt must stop.
    fn register_attempt(&mut self, task: TaskKey) -> (AttemptReporter, oneshot::Receiver<()>) {
        let (stop, stopped) = oneshot::channel();
        let (stop_keeping, unwanted) = oneshot::channel();
        self.stops.insert(task, [stop, stop_keeping]);
        let cluster = self.machine.session().map(|(cluster, _)| cluster.to_owned());
        let report = AttemptReporter {
            task,
            galleries: self.galleries.clone(),
            results: self.results.clone().zip(cluster),
            max_result_bytes: self.machine.result_bytes_max(),
            unwanted,
            done: self.done.clone(),
        };
        (report, stopped)
    }

    fn start_noop(&mut self, task: TaskKey, uri: &Uri) {
        let (outcome, notes) = (Ok(self.noop.answer(uri)), AttemptNotes::default());
        if self.noop_us == 0 && self.results.is_none() {
            return self.inputs.push_back(Input::Finished { task, outcome, notes });
        }
        let (report, stopped) = self.register_attempt(task);
        let takes = rebound_proto::agent::noop_takes(self.noop_us, rand::random);
        tokio::spawn(async move {
            // The wait ends early if the task is stopped; its result is then ignored anyway.
            let _ = tokio::time::timeout(takes, stopped).await;
            report
                .finished(Executed {
                    outcome,
                    file: None,
                    notes,
                })
                .await;
        });
    }
}
