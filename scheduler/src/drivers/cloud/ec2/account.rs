//! The helper's calls about the whole account: its resources, and Savings Plans.

use rebound_ec2::driver::{PROGRAM, ReplyBody, RequestBody};
use rebound_ec2::inventory::{Images, Listing};
use rebound_ec2::plans::{Purchase, Quote, Receipt, Size};

use super::{CallError, Ec2, LONG_TIMEOUT};

impl Ec2 {
    pub(super) async fn listing(&self, images: Images) -> Result<Listing, String> {
        match self.request(RequestBody::Inventory(images), LONG_TIMEOUT).await {
            Ok(ReplyBody::Inventory(listing)) => Ok(listing),
            other => Err(why(other)),
        }
    }

    /// The Savings Plans that the account of this process's credentials owns and can buy for these sizes.
    ///
    /// # Errors
    ///
    /// Why AWS or the helper did not answer.
    pub async fn quote(&self, sizes: Vec<Size>) -> Result<Quote, String> {
        match self.request(RequestBody::Quote(sizes), LONG_TIMEOUT).await {
            Ok(ReplyBody::Quote(quote)) => *quote,
            other => Err(why(other)),
        }
    }

    /// Buys a Savings Plan with this process's credentials.
    pub async fn purchase(&self, purchase: Purchase) -> Receipt {
        match self.request(RequestBody::Purchase(purchase), LONG_TIMEOUT).await {
            Ok(ReplyBody::Receipt(receipt)) => receipt,
            Err(CallError::Unsent(why)) => Receipt::Refused(why),
            other => Receipt::Unknown(why(other)),
        }
    }
}

pub(super) fn why(unwanted: Result<ReplyBody, CallError>) -> String {
    match unwanted {
        Ok(_) => format!("{PROGRAM} answered something else"),
        Err(CallError::Unsent(why) | CallError::Unknown(why)) => why,
    }
}
