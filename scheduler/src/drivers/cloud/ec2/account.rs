//! The helper's calls about the account's Savings Plans.

use rebound_ec2::driver::{ReplyBody, RequestBody};
use rebound_ec2::plans::{Purchase, Quote, Receipt, Size};

use super::{CallError, Ec2, LONG_TIMEOUT, unanswered};

impl Ec2 {
    /// The Savings Plans that the account of this process's credentials owns and can buy for these sizes.
    ///
    /// # Errors
    ///
    /// Why AWS or the helper did not answer.
    pub async fn quote(&self, sizes: Vec<Size>) -> Result<Quote, String> {
        match self.request(RequestBody::Quote(sizes), LONG_TIMEOUT).await {
            Ok(ReplyBody::Quote(quote)) => *quote,
            other => Err(unanswered(other)),
        }
    }

    /// Buys a Savings Plan with this process's credentials.
    pub async fn purchase(&self, purchase: Purchase) -> Receipt {
        match self.request(RequestBody::Purchase(purchase), LONG_TIMEOUT).await {
            Ok(ReplyBody::Receipt(receipt)) => receipt,
            Err(CallError::Unsent(why)) => Receipt::Refused(why),
            other => Receipt::Unknown(unanswered(other)),
        }
    }
}
