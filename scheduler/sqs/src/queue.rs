//! A client for one SQS queue.

use std::time::Duration;

use aws_sdk_sqs::Client;
use aws_sdk_sqs::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_sqs::types::{
    ChangeMessageVisibilityBatchRequestEntry, DeleteMessageBatchRequestEntry, MessageAttributeValue,
    QueueAttributeName,
};
use rebound_aws::{Access, chain};
use rebound_core::types::SECOND;
use rebound_intake::machine::{HIDDEN, Message};

/// Maximum number of messages in one call of SQS, which sets this limit.
pub const BATCH_MAX: usize = 10;
/// How long one call waits for messages; the longest time that SQS allows.
const WAIT: Duration = Duration::from_secs(20);
/// How long SQS hides a received message: [`HIDDEN`] in seconds.
const HIDDEN_S: i32 = (HIDDEN / SECOND) as i32;
/// Maximum length, in characters, of the reason that is attached to a message in the dead-letter queue.
const WHY_MAX: usize = 1_000;
/// The key that AWS manages for SQS. Whoever may use a queue may use this key.
const AWS_KEY: &str = "alias/aws/sqs";

/// One SQS queue, and its dead-letter queue, if there is one.
pub struct Queue {
    client: Client,
    url: String,
    /// URL of the dead-letter queue, for messages that cannot be understood.
    dead: Option<String>,
}

impl Queue {
    /// Connects to the queue at `url`. `dead` is the URL of the dead-letter queue, for messages that cannot be
    /// understood.
    pub async fn new(url: &str, dead: Option<&str>, region: &str, access: &Access) -> Queue {
        let config = aws_sdk_sqs::config::Builder::from(&access.load(region).await);
        Queue {
            client: Client::from_conf(config.build()),
            url: url.to_owned(),
            dead: dead.map(str::to_owned),
        }
    }

    /// Receives up to [`BATCH_MAX`] messages. Returns an empty list if none arrives within 20 s.
    ///
    /// # Errors
    ///
    /// SQS's error, for people; the same holds for all calls here.
    pub async fn receive(&self) -> Result<Vec<Message>, String> {
        let call = self.client.receive_message().queue_url(&self.url);
        let call = call
            .max_number_of_messages(BATCH_MAX as i32)
            .wait_time_seconds(WAIT.as_secs() as i32)
            .visibility_timeout(HIDDEN_S);
        let taken = call
            .send()
            .await
            .map_err(|error| describe_error(&self.url, &error))?;
        let messages = taken.messages.unwrap_or_default().into_iter();
        let whole = messages.filter_map(|message| {
            Some(Message {
                receipt: message.receipt_handle?,
                body: message.body.unwrap_or_default(),
            })
        });
        Ok(whole.collect())
    }

    /// Deletes up to [`BATCH_MAX`] messages from the queue. Those that are not deleted will be delivered again.
    pub async fn delete(&self, receipts: &[String]) -> Result<(), String> {
        let entry = |(at, receipt): (usize, &String)| {
            let entry = DeleteMessageBatchRequestEntry::builder().id(at.to_string());
            entry.receipt_handle(receipt).build().ok()
        };
        let entries: Vec<_> = receipts.iter().enumerate().filter_map(entry).collect();
        let call = self.client.delete_message_batch().queue_url(&self.url);
        let done = call.set_entries(Some(entries)).send().await;
        failed(done.map_err(|error| describe_error(&self.url, &error))?.failed)
    }

    /// Hides up to [`BATCH_MAX`] messages from other readers for another [`HIDDEN`].
    pub async fn hide(&self, receipts: &[String]) -> Result<(), String> {
        let entry = |(at, receipt): (usize, &String)| {
            let entry = ChangeMessageVisibilityBatchRequestEntry::builder().id(at.to_string());
            let entry = entry.receipt_handle(receipt);
            entry.visibility_timeout(HIDDEN_S).build().ok()
        };
        let entries: Vec<_> = receipts.iter().enumerate().filter_map(entry).collect();
        let call = self.client.change_message_visibility_batch().queue_url(&self.url);
        let done = call.set_entries(Some(entries)).send().await;
        failed(done.map_err(|error| describe_error(&self.url, &error))?.failed)
    }

    /// Moves a message that cannot be understood to the dead-letter queue, with the reason. Without a dead-letter queue
    /// the message stays where it is; SQS can be configured to move it after a number of deliveries.
    pub async fn dead_letter(&self, message: &Message, why: &str) -> Result<(), String> {
        if self.copy(message, why).await? {
            self.delete(std::slice::from_ref(&message.receipt)).await
        } else {
            Ok(())
        }
    }

    /// Copies a message to the dead-letter queue, with the reason why it, or a part of it, cannot be understood. False
    /// if there is no such queue.
    pub async fn copy(&self, message: &Message, why: &str) -> Result<bool, String> {
        let Some(dead) = &self.dead else {
            return Ok(false);
        };
        let why: String = why.chars().take(WHY_MAX).filter(|c| !c.is_control()).collect();
        let why = MessageAttributeValue::builder()
            .data_type("String")
            .string_value(why);
        let why = why.build().map_err(|error| chain(&error))?;
        let call = self.client.send_message().queue_url(dead);
        let call = call.message_body(&message.body).message_attributes("why", why);
        call.send().await.map_err(|error| describe_error(dead, &error))?;
        Ok(true)
    }

    /// Says for people about how many messages wait, and which key encrypts them. Whether the key may be used shows only
    /// when a message is received.
    pub async fn describe(&self) -> Result<String, String> {
        let names = [
            QueueAttributeName::ApproximateNumberOfMessages,
            QueueAttributeName::KmsMasterKeyId,
        ];
        let call = self.client.get_queue_attributes().queue_url(&self.url);
        let answer = call.set_attribute_names(Some(names.to_vec())).send().await;
        let all = answer
            .map_err(|error| describe_error(&self.url, &error))?
            .attributes
            .unwrap_or_default();
        let [waiting, key] = names.map(|name| all.get(&name).filter(|value| !value.is_empty()));
        let key = key.filter(|key| *key != AWS_KEY);
        let key = key.map(|key| {
            format!("; not checked: whether this role may use their key {key} (`queue_keys` of deploy/aws)")
        });
        Ok(format!(
            "{} messages wait{}",
            waiting.map_or("0", String::as_str),
            key.unwrap_or_default()
        ))
    }
}

/// Formats an error of SQS for people, with a fix if one is known.
fn describe_error<E, R>(url: &str, error: &SdkError<E, R>) -> String
where
    E: ProvideErrorMetadata + std::error::Error + 'static,
    R: std::fmt::Debug,
{
    let fix = match error.code() {
        Some("AccessDenied" | "AccessDeniedException") => {
            ": let this server's role use it; another account's queue must permit it in its own policy, too"
        }
        Some("QueueDoesNotExist" | "AWS.SimpleQueueService.NonExistentQueue") => {
            ": see whether its URL and its region are right"
        }
        Some(code) if code.to_lowercase().starts_with("kms") => {
            ": see whether the queue's key is enabled, and let this server's role use it (`queue_keys` of deploy/aws)"
        }
        _ => "",
    };
    format!("{url}: {}{fix}", chain(error))
}

/// Returns an error if a part of a batch failed: SQS reports failures separately for each message.
fn failed(parts: Vec<aws_sdk_sqs::types::BatchResultErrorEntry>) -> Result<(), String> {
    match parts.first() {
        None => Ok(()),
        Some(part) => Err(format!(
            "{} of a batch failed, the first with {}: {}",
            parts.len(),
            part.code,
            part.message.as_deref().unwrap_or("no reason")
        )),
    }
}

#[cfg(test)]
mod tests {
    use aws_sdk_sqs::error::ErrorMetadata;
    use aws_sdk_sqs::operation::receive_message::ReceiveMessageError;

    use super::*;

    #[test]
    fn a_queue_that_cannot_be_read_is_named_with_its_remedy() {
        let said = |code: &str| {
            let words = ErrorMetadata::builder().code(code).message("no").build();
            let error = SdkError::service_error(ReceiveMessageError::generic(words), ());
            describe_error("https://sqs.eu-west-1.amazonaws.com/999999999999/photos", &error)
        };
        for (code, fix) in [
            ("AccessDenied", "must permit it in its own policy"),
            ("QueueDoesNotExist", "its URL and its region"),
            ("KmsAccessDenied", "`queue_keys`"),
            ("KMS.AccessDeniedException", "`queue_keys`"),
            ("OverLimit", "no"),
        ] {
            let said = said(code);
            assert!(
                said.contains("999999999999/photos: ") && said.contains(fix),
                "{code}: {said}"
            );
        }
    }
}
