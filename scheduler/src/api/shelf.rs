//! The `Shelf` service: catalogues, reports, the rep's answers, learnt pictures and webhooks. [`crate::reports`] does the work.

use std::collections::BTreeMap;

use rebound_core::command::{Command, Finish, Part, Sent};
use rebound_core::limits::LIST_MAX;
use rebound_core::replica::{Answer, Read, Request as Asked};
use rebound_core::reply::{Refused, Rejected, Reply};
use rebound_core::state::Document;
use rebound_core::state::visits::{CATALOGUE, REPORT};
use rebound_proto::v1;
use rebound_proto::v1::shelf_server::Shelf;
use rebound_shelf::catalogue::Catalogue;
use rebound_shelf::visit::Verdict;
use tonic::{Request, Response, Status};

use super::{Api, From, draw_trace, unexpected};
use crate::node::Answered;
use crate::reports::answers::Said;
use crate::reports::delivery::Hook;
use crate::reports::learnt::Learnt;
use crate::reports::{Made, Reports};
use crate::store::photos::Fetched;

type Answers<A> = Result<Response<A>, Status>;

/// Length of the keys that this server makes for signing calls to webhooks, in characters.
const KEY_CHARACTERS: usize = 32;
/// Longest key that a client may choose for signing calls to its webhook, in bytes.
const KEY_BYTES_MAX: usize = 256;
/// Longest remark of a rep, in bytes.
const NOTE_BYTES_MAX: usize = 1_000;
/// Largest crop that comes with an answer, in bytes.
const CROP_BYTES_MAX: usize = 1 << 20;

fn invalid(field: &'static str, why: impl Into<String>) -> Rejected {
    Rejected::Invalid {
        field,
        why: why.into(),
    }
}

fn revision(number: u64, one: &Document) -> v1::Revision {
    v1::Revision {
        revision: number,
        at_us: one.at.0,
        by: one.by.clone(),
        bytes: one.bytes,
        note: one.note.clone(),
    }
}

impl Api {
    fn reports(&self) -> Result<&Reports, Status> {
        let missing = || Status::unimplemented("this server makes no reports");
        self.reports.as_ref().ok_or_else(missing)
    }

    /// Checks a whole catalogue when its last part arrives, so that a damaged catalogue never replaces a good one. The
    /// earlier parts are already on disk.
    async fn check_catalogue(
        &self,
        from: &From,
        part: &v1::WriteCatalogueRequest,
    ) -> Result<Catalogue, Status> {
        let mut content = match part.part {
            0 => Vec::new(),
            _ => {
                let read = Read::Upload {
                    name: CATALOGUE.to_owned(),
                    upload: part.upload,
                };
                match self
                    .ask(from, draw_trace(), part.timeout_us, Asked::Read(read))
                    .await?
                {
                    Answered::Fetched(Fetched::Document { content, .. }) => content,
                    other => return Err(unexpected(&other)),
                }
            }
        };
        content.extend_from_slice(&part.content);
        let checked = tokio::task::spawn_blocking(move || rebound_shelf::pack::unpack(&content));
        match checked.await {
            Ok(Ok(catalogue)) => Ok(catalogue),
            Ok(Err(why)) => Err(self.rejected(invalid("content", format!("is not a catalogue: {why}")))),
            Err(_) => Err(self.status(&Refused::Unknown)),
        }
    }

    /// A program that knows no pictures writes a catalogue without them, and its note does not count them. Writes such a
    /// catalogue with the pack shots of the revision before, and returns the new revision. `None`: there is none to keep.
    async fn keep_pack_shots(
        &self,
        from: &From,
        last: &v1::WriteCatalogueRequest,
        new: Catalogue,
    ) -> Result<Option<u64>, Refused> {
        let note: serde_json::Value = serde_json::from_str(&last.note).unwrap_or_default();
        let knows_pictures = new.picture_count() > 0 || note.get("pictures").is_some();
        let Some(reports) = self
            .reports
            .as_ref()
            .filter(|_| !knows_pictures && last.after > 0)
        else {
            return Ok(None);
        };
        let (environment, actor) = (&from.caller.environment, &from.caller.actor);
        let Some(content) = reports.with_pack_shots(environment, last.after, new).await? else {
            return Ok(None);
        };
        let finish = Finish {
            note: last.note.clone(),
            ..Finish::default()
        };
        let written = reports.put(environment, actor, CATALOGUE, last.after, content, finish);
        let revision = written.await?;
        reports.expect_catalogue(environment, revision);
        Ok(Some(revision))
    }
}

#[tonic::async_trait]
impl Shelf for Api {
    async fn write_catalogue(
        &self,
        request: Request<v1::WriteCatalogueRequest>,
    ) -> Answers<v1::WriteCatalogueReply> {
        let from = From::of(&request);
        let wire = request.into_inner();
        let is_last = wire.last;
        if is_last {
            let catalogue = self.check_catalogue(&from, &wire).await?;
            let kept = self.keep_pack_shots(&from, &wire, catalogue).await;
            if let Some(revision) = kept.map_err(|refused| self.status(&refused))? {
                let upload = wire.upload;
                return Ok(Response::new(v1::WriteCatalogueReply { upload, revision }));
            }
        }
        let part = Part {
            name: CATALOGUE.to_owned(),
            after: wire.after,
            upload: wire.upload,
            number: wire.part,
            content: wire.content,
            finish: is_last.then(|| Finish {
                note: wire.note,
                ..Finish::default()
            }),
        };
        let asked = Asked::Document(Box::new(Command::Document(Box::new(part))));
        match self.apply(&from, draw_trace(), wire.timeout_us, asked).await?.0 {
            Reply::Written { upload, revision } => {
                if is_last && let Some(reports) = &self.reports {
                    reports.expect_catalogue(&from.caller.environment, revision);
                }
                Ok(Response::new(v1::WriteCatalogueReply { upload, revision }))
            }
            _ => Err(Status::internal("a write was answered with something else")),
        }
    }

    async fn read_catalogue(
        &self,
        request: Request<v1::ReadCatalogueRequest>,
    ) -> Answers<v1::ReadCatalogueReply> {
        let from = From::of(&request);
        let wire = request.into_inner();
        let read = Read::Document {
            name: CATALOGUE.to_owned(),
            revision: wire.revision,
            part: Some(wire.part),
        };
        let reply = |answered| match answered {
            Answered::Fetched(Fetched::Document {
                revision: number,
                document,
                content,
            }) => Ok(v1::ReadCatalogueReply {
                revision: Some(revision(number, &document)),
                content: content.into(),
                parts: document.parts,
            }),
            other => Err(unexpected(&other)),
        };
        self.look(&from, wire.timeout_us, read, reply).await
    }

    async fn catalogues(&self, request: Request<v1::CataloguesRequest>) -> Answers<v1::CataloguesReply> {
        let from = From::of(&request);
        let read = Read::Revisions {
            name: CATALOGUE.to_owned(),
        };
        let reply = |answered| match answered {
            Answered::Core(Answer::Documents(all)) => Ok(v1::CataloguesReply {
                revisions: all
                    .iter()
                    .map(|(_, number, one)| revision(*number, one))
                    .collect(),
            }),
            other => Err(unexpected(&other)),
        };
        self.look(&from, request.into_inner().timeout_us, read, reply)
            .await
    }

    async fn visits(&self, request: Request<v1::VisitsRequest>) -> Answers<v1::VisitsReply> {
        let from = From::of(&request);
        let v1::VisitsRequest {
            timeout_us,
            after,
            limit,
        } = request.into_inner();
        let reply = |answered| match answered {
            Answered::Core(Answer::Visits(all)) => Ok(v1::VisitsReply {
                visits: all
                    .into_iter()
                    .map(|(visit, live_jobs, report)| v1::Visit {
                        visit,
                        live_jobs,
                        report,
                    })
                    .collect(),
            }),
            other => Err(unexpected(&other)),
        };
        self.look(&from, timeout_us, Read::Visits { after, limit }, reply)
            .await
    }

    async fn report(&self, request: Request<v1::ReportRequest>) -> Answers<v1::ReportReply> {
        let from = From::of(&request);
        let v1::ReportRequest { visit, revision, .. } = request.into_inner();
        let (reports, environment) = (self.reports()?, &from.caller.environment);
        let made = match revision {
            0 => reports.newest(environment, &visit).await,
            _ => reports.revision(environment, &visit, revision).await,
        };
        let Made { revision, json } = made.map_err(|refused| self.status(&refused))?;
        Ok(Response::new(v1::ReportReply {
            report: json.into(),
            revision,
        }))
    }

    async fn answer(&self, request: Request<v1::AnswerRequest>) -> Answers<v1::AnswerReply> {
        let from = From::of(&request);
        let wire = request.into_inner();
        let (visit, crop) = (wire.visit.clone(), wire.crop.clone());
        let mut said = said(wire).map_err(|rejected| self.rejected(rejected))?;
        if !crop.is_empty() {
            said.crop = Some(self.files()?.put_bytes(&from.caller.environment, crop).await?);
        }
        let learnt = self.reports()?.answer(&from.caller, &visit, said).await;
        let learnt = learnt.map_err(|refused| self.status(&refused))?;
        Ok(Response::new(v1::AnswerReply {
            learnt: learnt.unwrap_or_default(),
        }))
    }

    async fn pictures(&self, request: Request<v1::PicturesRequest>) -> Answers<v1::PicturesReply> {
        let from = From::of(&request);
        let after = request.into_inner().after;
        let environment = &from.caller.environment;
        let both = tokio::try_join!(
            self.reports()?.learnt(environment),
            self.galleries()?.unusable(environment)
        );
        let (all, unusable) = both.map_err(|refused| self.status(&refused))?;
        let unusable: BTreeMap<String, String> = unusable.into_iter().collect();
        let later = all.into_iter().filter(|(one, _)| one.id > after);
        let learnt = later.map(|(one, problem)| learnt(one, problem, &unusable));
        let learnt = learnt.take(LIST_MAX as usize).collect();
        let unused = unusable.into_iter().filter(|_| after.is_empty());
        let unused = unused.map(|(picture, problem)| v1::UnusedPicture { picture, problem });
        Ok(Response::new(v1::PicturesReply {
            learnt,
            unused: unused.take(LIST_MAX as usize).collect(),
        }))
    }

    async fn remove_pictures(
        &self,
        request: Request<v1::RemovePicturesRequest>,
    ) -> Answers<v1::RemovePicturesReply> {
        let from = From::of(&request);
        let ids = request.into_inner().ids;
        if ids.len() > LIST_MAX as usize {
            return Err(self.rejected(invalid("ids", format!("must be at most {LIST_MAX}"))));
        }
        let removed = self.reports()?.remove_learnt(&from.caller, &ids).await;
        removed.map_err(|refused| self.status(&refused))?;
        Ok(Response::new(v1::RemovePicturesReply {}))
    }

    async fn webhook(&self, request: Request<v1::WebhookRequest>) -> Answers<v1::WebhookReply> {
        let from = From::of(&request);
        let hook = self.reports()?.hook(&from.caller.environment).await;
        let hook = hook.map_err(|refused| self.status(&refused))?;
        let read = Read::Documents {
            prefix: REPORT.to_owned(),
            after: String::new(),
            limit: 0,
            unsent: true,
        };
        let reply = |answered| match answered {
            Answered::Core(Answer::Documents(all)) => Ok(v1::WebhookReply {
                url: hook.map(|hook| hook.url).unwrap_or_default(),
                deliveries: all.into_iter().map(delivery).collect(),
            }),
            other => Err(unexpected(&other)),
        };
        self.look(&from, request.into_inner().timeout_us, read, reply)
            .await
    }

    async fn set_webhook(&self, request: Request<v1::SetWebhookRequest>) -> Answers<v1::SetWebhookReply> {
        let from = From::of(&request);
        let v1::SetWebhookRequest { url, key, .. } = request.into_inner();
        let reports = self.reports()?;
        if key.len() > KEY_BYTES_MAX {
            return Err(self.rejected(invalid("key", format!("must have at most {KEY_BYTES_MAX} bytes"))));
        }
        let hook = match url.is_empty() {
            true => None,
            false => {
                reports
                    .check_hook(&url)
                    .map_err(|why| self.rejected(invalid("url", why)))?;
                let before = reports.hook(&from.caller.environment).await;
                let before = before.map_err(|refused| self.status(&refused))?;
                let key = match (key.is_empty(), before) {
                    (false, _) => key,
                    (true, Some(before)) => before.key,
                    (true, None) => new_key(),
                };
                Some(Hook { url, key })
            }
        };
        let set = reports.set_hook(&from.caller, hook.as_ref()).await;
        set.map_err(|refused| self.status(&refused))?;
        let key = hook.map(|hook| hook.key).unwrap_or_default();
        Ok(Response::new(v1::SetWebhookReply { key }))
    }

    async fn test_webhook(&self, request: Request<v1::TestWebhookRequest>) -> Answers<v1::TestWebhookReply> {
        let from = From::of(&request);
        let (reports, environment) = (self.reports()?, &from.caller.environment);
        let hook = reports
            .hook(environment)
            .await
            .map_err(|refused| self.status(&refused))?;
        let hook = hook.ok_or_else(|| {
            self.rejected(Rejected::Missing {
                what: "webhook".to_owned(),
            })
        })?;
        let (ok, answer) = match reports.test_hook(environment, &hook).await {
            Ok(answer) => (true, answer),
            Err(why) => (false, why),
        };
        Ok(Response::new(v1::TestWebhookReply { ok, answer }))
    }
}

/// Checks an answer as far as that needs no report.
fn said(wire: v1::AnswerRequest) -> Result<Said, Rejected> {
    let verdict = Verdict::named(&wire.verdict);
    let verdict =
        verdict.ok_or_else(|| invalid("verdict", "must be done, not-possible, wrong, yes or no"))?;
    if wire.note.len() > NOTE_BYTES_MAX {
        return Err(invalid(
            "note",
            format!("must have at most {NOTE_BYTES_MAX} bytes"),
        ));
    }
    if !wire.crop.is_empty() {
        let is_picture = wire.crop.starts_with(b"\xff\xd8\xff") || wire.crop.starts_with(b"\x89PNG");
        if !is_picture || wire.crop.len() > CROP_BYTES_MAX {
            let why = format!("must be a JPEG or PNG of at most {CROP_BYTES_MAX} bytes");
            return Err(invalid("crop", why));
        }
        if wire.place == 0 {
            return Err(invalid("crop", "needs a place"));
        }
    }
    Ok(Said {
        id: wire.action,
        verdict,
        note: wire.note,
        place: (wire.place > 0).then_some(wire.place),
        revision: wire.revision,
        crop: None,
    })
}

/// `unusable` says why workers could not use the files with these digests.
fn learnt(one: Learnt, problem: Option<String>, unusable: &BTreeMap<String, String>) -> v1::LearntPicture {
    let picture = one.crop.digest().unwrap_or_default();
    let problem = problem.or_else(|| unusable.get(&picture).cloned());
    v1::LearntPicture {
        id: one.id,
        sku: one.pack.sku,
        picture,
        visit: one.visit,
        question: one.question,
        by: one.by,
        at_us: one.at_us,
        photo: one.pack.uri,
        problem: problem.unwrap_or_default(),
    }
}

fn delivery((name, revision, one): (String, u64, Document)) -> v1::Delivery {
    let state = match one.sent {
        Some(Sent::GivenUp) => "given-up",
        _ => "waiting",
    };
    v1::Delivery {
        visit: name.trim_start_matches(REPORT).to_owned(),
        revision,
        at_us: one.at.0,
        state: state.to_owned(),
    }
}

/// A new key for signing calls to a webhook.
fn new_key() -> String {
    use rand::Rng as _;
    let letters = rand::rng().sample_iter(rand::distr::Alphanumeric);
    letters.take(KEY_CHARACTERS).map(char::from).collect()
}
