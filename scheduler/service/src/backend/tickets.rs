//! Sessions and shared links. Each is a signed [`Ticket`], which its holder presents as a bearer token.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rebound_core::records::table::{decode, encode};
use rebound_core::state::access::{Bounds, Role, SigningKey};
use rebound_core::types::Time;
use ring::hmac;
use serde::{Deserialize, Serialize};

/// Begins every ticket, and no other token. The number is that of the format.
pub(crate) const PREFIX: &str = "rb1.";

/// What a session or a shared link says. Its holder can read it, but not change it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ticket {
    /// The environment and name of the user who is signed in, or who has shared the link.
    pub environment: String,
    pub name: String,
    /// The ticket ends if that user is changed after this time of the cluster's clock. It also names a session.
    pub since: Time,
    pub bounds: Bounds,
    /// When the ticket expires, by the wall clock.
    pub expires: Time,
    pub grants: Grant,
}

/// What a ticket's holder may do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Grant {
    /// All that the user may, who has this role.
    Session(Role),
    /// Read one visit. It is of another environment than the user if an admin has shared it.
    Visit { environment: String, id: String },
}

impl Ticket {
    /// Makes the ticket expire at `time`, or earlier if its bounds say so.
    pub fn expiring(self, time: Time) -> Ticket {
        let expires = self.bounds.until.map_or(time, |until| until.min(time));
        Ticket { expires, ..self }
    }

    /// The ticket as a token.
    pub fn sign(&self, key: SigningKey) -> String {
        let signed = format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(encode(self)));
        let tag = hmac::sign(&hmac_key(key), signed.as_bytes());
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(tag))
    }

    /// Reads a token that was signed with this key. The ticket may have ended.
    pub fn verify(token: &str, key: SigningKey) -> Option<Ticket> {
        let (signed, tag) = token.rsplit_once('.')?;
        hmac::verify(
            &hmac_key(key),
            signed.as_bytes(),
            &URL_SAFE_NO_PAD.decode(tag).ok()?,
        )
        .ok()?;
        decode(&URL_SAFE_NO_PAD.decode(signed.strip_prefix(PREFIX)?).ok()?).ok()
    }
}

fn hmac_key(key: SigningKey) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, &key.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_ticket_or_another_key_is_refused() {
        let ticket = Ticket {
            environment: "north".into(),
            name: "Zoë".into(),
            since: Time(5),
            bounds: Bounds::default(),
            expires: Time(9),
            grants: Grant::Session(Role::Rep),
        };
        let key = SigningKey([1; 32]);
        let token = ticket.sign(key);
        assert_eq!(Ticket::verify(&token, key), Some(ticket));
        assert_eq!(Ticket::verify(&token, SigningKey([2; 32])), None);
        for at in 0..token.len() {
            let other = if &token[at..=at] == "A" { "B" } else { "A" };
            let changed = format!("{}{other}{}", &token[..at], &token[at + 1..]);
            assert_eq!(Ticket::verify(&changed, key), None, "{changed}");
            assert_eq!(Ticket::verify(&token[..at], key), None);
        }
    }
}
