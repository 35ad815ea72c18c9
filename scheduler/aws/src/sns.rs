//! Publishes to topics of Amazon SNS, which mails the message to the topic's subscribers.

use aws_sdk_sns::Client;

use crate::{Access, AwsError};

/// SNS takes subjects of fewer than 100 characters.
const SUBJECT_MAX: usize = 99;

/// The region of a standard topic; `None` if this is not the ARN of one.
pub fn region_of(topic: &str) -> Option<&str> {
    let ["arn", _, "sns", region, account, name] = topic.split(':').collect::<Vec<_>>()[..] else {
        return None;
    };
    let is_name = |text: &str| {
        !text.is_empty()
            && text
                .bytes()
                .all(|one| one.is_ascii_alphanumeric() || b"-_".contains(&one))
    };
    [region, account, name].into_iter().all(is_name).then_some(region)
}

/// Publishes one message.
///
/// # Errors
///
/// Why SNS does not have it.
pub async fn publish(access: &Access, topic: &str, subject: &str, message: &str) -> Result<(), AwsError> {
    let region =
        region_of(topic).ok_or_else(|| AwsError::Refused(format!("{topic} is not the ARN of a topic")))?;
    let printable = |one: char| if one.is_ascii_graphic() { one } else { ' ' };
    let subject: String = subject.chars().map(printable).take(SUBJECT_MAX).collect();
    let client = Client::new(&access.load(region).await);
    let request = client
        .publish()
        .topic_arn(topic)
        .subject(subject)
        .message(message);
    request.send().await.map(drop).map_err(AwsError::from)
}
