//! Calls of the `Shelf` service: catalogues, reports of visits, learnt pictures, and webhooks.

use bytes::Bytes;
use rebound_proto::document_parts;
use rebound_proto::limits::LIST_MAX;
use rebound_proto::v1;
use rebound_proto::v1::shelf_client::ShelfClient;
use tonic::transport::Channel;

use crate::call::{Idempotent, Limits};
use crate::limits::{ANSWER_BYTES_MAX, WEBHOOK_TEST_TIMEOUT};
use crate::{Client, ClientError};

impl Client {
    /// Writes a new revision of the environment's catalogue, and returns its number. `after` is the newest revision
    /// that the caller knows (0: none); the call fails if the cluster has a newer one. `note` is JSON that describes
    /// the new revision, and appears in the list of revisions.
    pub async fn write_catalogue(&self, after: u64, content: Bytes, note: &str) -> Result<u64, ClientError> {
        let mut reply = v1::WriteCatalogueReply::default();
        for (part, content, last) in document_parts(&content) {
            let make = |timeout_us| v1::WriteCatalogueRequest {
                timeout_us,
                after,
                upload: reply.upload,
                part,
                content: content.clone(),
                last,
                note: if last { note.to_owned() } else { String::new() },
            };
            // The catalogue is uploaded in parts. Resending a part is safe: the cluster detects duplicates.
            let sent = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
                shelf(c).write_catalogue(r).await
            });
            reply = sent.await?;
        }
        Ok(reply.revision)
    }

    /// Reads a revision of the catalogue (0: the newest one), with its content.
    pub async fn read_catalogue(&self, revision: u64) -> Result<(v1::Revision, Vec<u8>), ClientError> {
        let (mut content, mut about) = (Vec::new(), v1::Revision::default());
        for part in 0.. {
            let make = |timeout_us| v1::ReadCatalogueRequest {
                timeout_us,
                // The catalogue is read in parts. Ask for all later parts from the revision that the first part came
                // from.
                revision: if part == 0 { revision } else { about.revision },
                part,
            };
            let read = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
                shelf(c).read_catalogue(r).await
            });
            let reply = read.await?;
            content.extend_from_slice(&reply.content);
            about = reply.revision.unwrap_or_default();
            if part + 1 >= reply.parts {
                break;
            }
        }
        Ok((about, content))
    }

    /// The revisions of the catalogue that are kept, oldest first.
    pub async fn catalogues(&self) -> Result<Vec<v1::Revision>, ClientError> {
        let make = |timeout_us| v1::CataloguesRequest { timeout_us };
        let reply = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            shelf(c).catalogues(r).await
        });
        Ok(reply.await?.revisions)
    }

    /// Opens a visit: nothing is missing in its report until it is closed. If the visit exists, returns it unchanged.
    pub async fn open_visit(&self, open: v1::OpenVisitRequest) -> Result<v1::VisitReply, ClientError> {
        let make = |timeout_us| v1::OpenVisitRequest {
            timeout_us,
            ..open.clone()
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            shelf(c).open_visit(r).await
        })
        .await
    }

    /// Adds photos to a visit, as one job. A request without an idempotency key gets a random one.
    pub async fn add_photos(&self, mut add: v1::AddPhotosRequest) -> Result<v1::OpenReply, ClientError> {
        if add.idempotency_key.is_empty() {
            add.idempotency_key = crate::random_key().into();
        }
        let make = |timeout_us| v1::AddPhotosRequest {
            timeout_us,
            ..add.clone()
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            shelf(c).add_photos(r).await
        })
        .await
    }

    /// Says that the visit with this id has all its photos.
    pub async fn close_visit(&self, id: &str) -> Result<v1::VisitReply, ClientError> {
        let make = |timeout_us| v1::CloseVisitRequest {
            timeout_us,
            visit: id.to_owned(),
            by_id: true,
            photos: 0,
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            shelf(c).close_visit(r).await
        })
        .await
    }

    /// Gives the visit with this id another store.
    pub async fn move_visit(&self, id: &str, store: &str) -> Result<v1::VisitReply, ClientError> {
        let make = |timeout_us| v1::MoveVisitRequest {
            timeout_us,
            visit: id.to_owned(),
            store: store.to_owned(),
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            shelf(c).move_visit(r).await
        })
        .await
    }

    /// Deletes the visit with this id, with its photos, reports, answers and facts.
    pub async fn delete_visit(&self, id: &str) -> Result<v1::DeleteVisitReply, ClientError> {
        let make = |timeout_us| v1::DeleteVisitRequest {
            timeout_us,
            visit: id.to_owned(),
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            shelf(c).delete_visit(r).await
        })
        .await
    }

    /// One visit, by its name, its id or one of its jobs.
    pub async fn visit(&self, get: v1::GetVisitRequest) -> Result<v1::VisitReply, ClientError> {
        let make = |timeout_us| v1::GetVisitRequest {
            timeout_us,
            ..get.clone()
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            shelf(c).get_visit(r).await
        })
        .await
    }

    /// Lists visits in the order of their ids, starting after `after`. Returns at most `limit` visits; a limit of 0
    /// means as many as fit into one answer.
    pub async fn visits(&self, after: &str, limit: u32) -> Result<Vec<v1::Visit>, ClientError> {
        let list = v1::VisitsRequest {
            after: after.to_owned(),
            limit,
            ..Default::default()
        };
        Ok(self.visits_with(list).await?.visits)
    }

    /// One page of the visits that match the request's filters.
    pub async fn visits_with(&self, list: v1::VisitsRequest) -> Result<v1::VisitsReply, ClientError> {
        let make = |timeout_us| v1::VisitsRequest {
            timeout_us,
            ..list.clone()
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            shelf(c).visits(r).await
        })
        .await
    }

    /// The report of a visit as JSON. Pass revision 0 to get the current report. That report is preliminary while the
    /// visit is open or its photos are being read.
    pub async fn report(&self, visit: &str, revision: u64) -> Result<v1::ReportReply, ClientError> {
        let read = v1::ReportRequest {
            visit: visit.to_owned(),
            revision,
            ..Default::default()
        };
        self.report_with(read).await
    }

    /// The report of a visit, with all fields of the request, such as `refresh`.
    pub async fn report_with(&self, read: v1::ReportRequest) -> Result<v1::ReportReply, ClientError> {
        let make = |timeout_us| v1::ReportRequest {
            timeout_us,
            ..read.clone()
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            shelf(c).report(r).await
        })
        .await
    }

    /// Records the sales rep's answer to an action of a report. `verdict` is `done`, `not-possible` or `wrong`.
    pub async fn answer(
        &self,
        visit: &str,
        action: &str,
        verdict: &str,
        note: &str,
    ) -> Result<(), ClientError> {
        let answer = v1::AnswerRequest {
            visit: visit.to_owned(),
            action: action.to_owned(),
            verdict: verdict.to_owned(),
            note: note.to_owned(),
            ..Default::default()
        };
        self.answer_with(answer).await.map(drop)
    }

    /// Records an answer with all its fields, such as `yes` to a question with the place that shows the product.
    pub async fn answer_with(&self, answer: v1::AnswerRequest) -> Result<v1::AnswerReply, ClientError> {
        let make = |timeout_us| v1::AnswerRequest {
            timeout_us,
            ..answer.clone()
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            shelf(c).answer(r).await
        })
        .await
    }

    /// Every pack of the visit with this id, and its corrections.
    pub async fn visit_packs(&self, visit: &str) -> Result<v1::VisitPacksReply, ClientError> {
        let make = |timeout_us| v1::VisitPacksRequest {
            timeout_us,
            visit: visit.to_owned(),
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            shelf(c).visit_packs(r).await
        })
        .await
    }

    /// Corrects packs, adds one, or denies that a product is there.
    pub async fn correct(&self, correction: v1::CorrectRequest) -> Result<v1::Correction, ClientError> {
        let make = |timeout_us| v1::CorrectRequest {
            timeout_us,
            ..correction.clone()
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            shelf(c).correct(r).await
        })
        .await
    }

    /// Takes back a correction and what it has taught.
    pub async fn undo_correction(
        &self,
        visit: &str,
        id: &str,
    ) -> Result<v1::UndoCorrectionReply, ClientError> {
        let make = |timeout_us| v1::CorrectionRequest {
            timeout_us,
            visit: visit.to_owned(),
            id: id.to_owned(),
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            shelf(c).undo_correction(r).await
        })
        .await
    }

    /// All pictures that were learnt from answers, and the catalogue's pictures that workers could not use.
    pub async fn pictures(&self) -> Result<v1::PicturesReply, ClientError> {
        let mut all = v1::PicturesReply::default();
        loop {
            let make = |timeout_us| v1::PicturesRequest {
                timeout_us,
                after: all.learnt.last().map(|one| one.id.clone()).unwrap_or_default(),
            };
            let page = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
                shelf(c).pictures(r).await
            });
            let page = page.await?;
            all.unused.extend(page.unused);
            all.more_unused = page.more_unused;
            if page.learnt.is_empty() {
                return Ok(all);
            }
            all.learnt.extend(page.learnt);
        }
    }

    /// Removes learnt pictures. An id that no picture has is skipped.
    pub async fn remove_pictures(&self, ids: &[String]) -> Result<(), ClientError> {
        for ids in ids.chunks(LIST_MAX as usize) {
            let make = |timeout_us| v1::RemovePicturesRequest {
                timeout_us,
                ids: ids.to_vec(),
            };
            let removed = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
                shelf(c).remove_pictures(r).await
            });
            removed.await?;
        }
        Ok(())
    }

    /// The environment's webhook, and the reports that still wait for delivery or whose delivery was given up.
    pub async fn webhook(&self) -> Result<v1::WebhookReply, ClientError> {
        let mut all = v1::WebhookReply::default();
        loop {
            let make = |timeout_us| v1::WebhookRequest {
                timeout_us,
                after: all.next.clone(),
            };
            let page = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
                shelf(c).webhook(r).await
            });
            let mut page = page.await?;
            all.deliveries.append(&mut page.deliveries);
            all = v1::WebhookReply {
                deliveries: all.deliveries,
                ..page
            };
            if all.next.is_empty() {
                return Ok(all);
            }
        }
    }

    /// Sets the URL to which reports are sent; an empty URL turns the webhook off. Returns the key that signs the
    /// webhook's calls. If `key` is empty, the cluster keeps the current key, or creates one if there is none.
    pub async fn set_webhook(&self, url: &str, key: &str) -> Result<String, ClientError> {
        let make = |timeout_us| v1::SetWebhookRequest {
            timeout_us,
            url: url.to_owned(),
            key: key.to_owned(),
        };
        let reply = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            shelf(c).set_webhook(r).await
        });
        Ok(reply.await?.key)
    }

    /// Sends a test call to the webhook. Returns whether the receiver confirmed it, and what it answered.
    pub async fn test_webhook(&self) -> Result<v1::TestWebhookReply, ClientError> {
        let make = |timeout_us| v1::TestWebhookRequest { timeout_us };
        let limits = Limits {
            call: self.timeout.max(WEBHOOK_TEST_TIMEOUT),
            attempt: WEBHOOK_TEST_TIMEOUT,
            ..self.limits()
        };
        self.call(Idempotent::Yes, limits, make, |c, r| async {
            shelf(c).test_webhook(r).await
        })
        .await
    }
}

fn shelf(channel: Channel) -> ShelfClient<Channel> {
    ShelfClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX)
}
