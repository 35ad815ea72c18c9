//! Sends objects on a line of any speed: an upload fails only when it stops moving.

use aws_sdk_s3::config::interceptors::BeforeTransmitInterceptorContextMut;
use aws_sdk_s3::config::timeout::TimeoutConfig;
use aws_sdk_s3::config::{Builder, ConfigBag, Intercept, RuntimeComponents};
use aws_sdk_s3::error::BoxError;
use aws_sdk_s3::primitives::SdkBody;
use rebound_progress::Progress;

use crate::{AwsError, REQUEST_TIMEOUT};

/// One request that sends an object.
#[derive(Clone, Debug, Default)]
pub(super) struct Upload(Progress);

impl Upload {
    /// The settings that the request must have.
    pub fn config(&self) -> Builder {
        let config = Builder::new().timeout_config(TimeoutConfig::disabled());
        config.interceptor(self.clone())
    }

    /// Waits for the request's answer.
    pub async fn watch<A, E>(&self, request: impl Future<Output = Result<A, E>>) -> Result<(), AwsError>
    where
        AwsError: From<E>,
    {
        let answer = self.0.watch(REQUEST_TIMEOUT, request).await;
        answer.map_err(|silence| AwsError::Unreachable(silence.to_string()))??;
        Ok(())
    }
}

impl Intercept for Upload {
    fn name(&self) -> &'static str {
        "Upload"
    }

    // The request is signed by now. An earlier change of its body would change how the SDK encodes it.
    fn modify_before_transmit(
        &self,
        context: &mut BeforeTransmitInterceptorContextMut<'_>,
        _: &RuntimeComponents,
        _: &mut ConfigBag,
    ) -> Result<(), BoxError> {
        let body = context.request_mut().body_mut();
        *body = SdkBody::from_body_1_x(self.0.body(std::mem::replace(body, SdkBody::taken())));
        Ok(())
    }
}
