//! The calls about an environment's webhook.

use rebound_core::command::Sent;
use rebound_core::limits::LIST_MAX;
use rebound_core::query::ListDocuments;
use rebound_core::reply::CommandError;
use rebound_core::state::Document;
use rebound_core::state::visits::REPORT;
use rebound_proto::v1;
use rebound_service::authz::{OPERATE, allow};
use rebound_service::documents::unless_damaged;
use rebound_service::webhooks::Webhook;
use rebound_service::{ApiError, CallContext};

use super::invalid;
use crate::deliveries::lanes::{LastError, Receiver};
use crate::service::ShelfService;

/// Longest key that a client may choose for signing calls to its webhook, in bytes.
const KEY_BYTES_MAX: usize = 256;
/// Longest address of a webhook. Web servers commonly refuse a longer one.
const URL_BYTES_MAX: usize = 8 * 1024;

pub(super) async fn webhook(
    service: &ShelfService,
    call: &CallContext,
    request: v1::WebhookRequest,
) -> Result<v1::WebhookReply, ApiError> {
    let (webhooks, environment) = (&service.webhooks, call.environment());
    let webhook = webhooks.get(environment).await?;
    let query = ListDocuments {
        prefix: REPORT.to_owned(),
        after: request.after,
        limit: LIST_MAX,
        unsent: true,
    };
    let unsent = service.view(call, request.timeout_us, query).await?;
    let lanes = &service.deliveries.lanes;
    let errors = [Receiver::Webhook, Receiver::Bucket].map(|to| lanes.get(environment, to).last_error());
    let last = unsent.get(LIST_MAX as usize - 1);
    Ok(v1::WebhookReply {
        next: last.map(|(name, ..)| name.clone()).unwrap_or_default(),
        deliveries: unsent.into_iter().map(delivery).collect(),
        ..shown(call, webhook, errors)
    })
}

/// What the caller may see of a webhook, and of the last errors of webhook and bucket. A URL often is a password, and a
/// receiver's answer may quote it. So only those who may set the URL see all of either.
fn shown(call: &CallContext, webhook: Option<Webhook>, errors: [Option<LastError>; 2]) -> v1::WebhookReply {
    let sees_all = allow(OPERATE, call).is_ok();
    let error = |last: LastError| v1::DeliveryError {
        message: if sees_all {
            last.error.to_string()
        } else {
            last.error.why
        },
        at_us: last.at_us,
        recovered: last.recovered,
    };
    let [webhook_error, copy_error] = errors.map(|last| last.map(error));
    let url = |webhook: Webhook| {
        if sees_all {
            webhook.url
        } else {
            format!("{}/…", webhook.origin())
        }
    };
    v1::WebhookReply {
        disabled: webhook.as_ref().is_some_and(|webhook| webhook.disabled),
        url: webhook.map(url).unwrap_or_default(),
        deliveries: Vec::new(),
        next: String::new(),
        webhook_error,
        copy_error,
    }
}

pub(super) async fn set_webhook(
    service: &ShelfService,
    call: &CallContext,
    request: v1::SetWebhookRequest,
) -> Result<v1::SetWebhookReply, ApiError> {
    let v1::SetWebhookRequest { url, key, .. } = request;
    let (webhooks, environment) = (&service.webhooks, call.environment());
    for (field, text, max) in [("key", &key, KEY_BYTES_MAX), ("url", &url, URL_BYTES_MAX)] {
        if text.len() > max {
            return Err(ApiError::invalid(field, format!("must have at most {max} bytes")));
        }
    }
    let mut hook = None;
    if !url.is_empty() {
        service.receivers.check(&url).map_err(|why| invalid("url", why))?;
        let before = unless_damaged(webhooks.get(environment).await)?;
        hook = Some(Webhook::new(url, key, before, service.host.wall_us()));
    }
    webhooks.set(&call.caller(), hook.as_ref()).await?;
    // Reports that wait are tried again at once.
    let lanes = &service.deliveries.lanes;
    lanes.get(environment, Receiver::Webhook).reset();
    let key = hook.map(|hook| hook.key).unwrap_or_default();
    Ok(v1::SetWebhookReply { key })
}

pub(super) async fn test_webhook(
    service: &ShelfService,
    call: &CallContext,
    _: v1::TestWebhookRequest,
) -> Result<v1::TestWebhookReply, ApiError> {
    let (webhooks, environment) = (&service.webhooks, call.environment());
    let what = "webhook".to_owned();
    let hook = webhooks
        .get(environment)
        .await?
        .ok_or(CommandError::Missing { what })?;
    let (ok, answer) = match webhooks.test(environment, &hook).await {
        Ok(answer) if hook.disabled => (
            false,
            format!("{answer}, but the webhook is disabled until it is set again"),
        ),
        Ok(answer) => (true, answer),
        Err(why) => (false, why.to_string()),
    };
    Ok(v1::TestWebhookReply { ok, answer })
}

fn delivery((name, revision, one): (String, u64, Document)) -> v1::Delivery {
    let state = match one.sent {
        Some(Sent::GivenUp) => "given-up",
        _ => "waiting",
    };
    v1::Delivery {
        visit: name.strip_prefix(REPORT).unwrap_or(&name).to_owned(),
        revision,
        at_us: one.at.0,
        state: state.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use rebound_service::backend::SendError;
    use rebound_tls::Role;

    use super::*;
    use crate::tests::ada;

    #[test]
    fn only_those_who_may_set_the_url_see_its_secrets() {
        let url = "https://a.example/T0/secret?code=secret";
        let last = LastError {
            error: SendError {
                detail: "Cannot POST /T0/secret".into(),
                ..SendError::from("404 Not Found".to_owned())
            },
            at_us: 1,
            recovered: false,
        };
        let seen_by = |role| {
            let webhook = Webhook::new(url.into(), String::new(), None, 0);
            let reply = shown(&ada(role), Some(webhook), [Some(last.clone()), None]);
            [reply.url, reply.webhook_error.unwrap().message]
        };
        assert_eq!(
            seen_by(Role::Operator),
            [url, "404 Not Found: Cannot POST /T0/secret"]
        );
        for role in [Role::Reader, Role::Submitter] {
            assert_eq!(seen_by(role), ["https://a.example/…", "404 Not Found"]);
        }
    }
}
