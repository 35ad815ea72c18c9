//! Says why the agent has no stream to a leader: see [`Trouble`].

use std::collections::BTreeMap;
use std::time::Duration;

use rebound_alarms::Alarms;
use rebound_proto::v1;
use rebound_tls::{Certificate, REPLACED, is_distrust, root_cause};
use tokio::sync::watch;
use tonic::{Code, Status};
use tracing::debug;

use super::{MAX_SERVERS, refusal};
use crate::address::Address;

/// A search for the leader that takes less than this is normal: an election takes a second or two.
const SEARCH_GRACE: Duration = Duration::from_secs(5);

const UNREACHED: &str = "no leader";
const DENIED: &str = "agent denied";

/// A server does not accept the machine's certificate, or the machine does not accept the server's.
#[derive(Clone, Debug)]
pub struct Refused {
    /// The certificate that the machine had at that time.
    pub certificate: Option<Certificate>,
    /// The reason, for the log.
    pub why: String,
    /// True if the certificate worked in this process, and a later one was since given to the same name.
    pub is_taken_over: bool,
}

/// Collects why tries to reach a leader fail, for warnings and for the keeper of the certificate.
pub(super) struct Trouble {
    alarms: Alarms,
    refused: watch::Sender<Option<Refused>>,
    /// The last failure at each server, since a leader has last spoken.
    causes: BTreeMap<String, String>,
    has_worked: bool,
}

impl Trouble {
    pub fn new(alarms: Alarms, refused: watch::Sender<Option<Refused>>) -> Trouble {
        Trouble {
            alarms,
            refused,
            causes: BTreeMap::new(),
            has_worked: false,
        }
    }

    /// A leader speaks.
    pub fn ended(&mut self) {
        self.causes.clear();
        self.has_worked = true;
        self.refused.send_replace(None);
        self.alarms.clear(UNREACHED);
        self.alarms.clear(DENIED);
    }

    /// No connection to `server` could be made.
    pub fn unconnected(
        &mut self,
        server: &Address,
        error: &tonic::transport::Error,
        own: Option<Certificate>,
    ) {
        // rustls puts these words before our own reasons.
        let why = root_cause(error).replace("other error: ", "");
        if is_distrust(error) {
            self.refuse(own, format!("the certificate of {server} is not accepted: {why}"));
        }
        self.failed(server, &why);
    }

    /// A stream to `server` has ended with this status. `own` is the certificate that its connection showed.
    pub fn closed(&mut self, server: &Address, status: Option<&Status>, own: Option<Certificate>) {
        let Some(status) = status else {
            return self.failed(server, "it ended the stream, or was silent");
        };
        if refusal(status).kind() == v1::refusal::Kind::NotLeader {
            return self.failed(server, "it does not lead");
        }
        // Servers add advice for people who log in, which is of no use here.
        let why = status
            .message()
            .split("; ")
            .filter(|part| !part.contains("rebound login"));
        let why = why.collect::<Vec<_>>().join("; ");
        if matches!(status.code(), Code::PermissionDenied | Code::Unauthenticated) {
            let cause = format!("{server}: {why}");
            self.alarms
                .raise(DENIED, "the server refuses agents from this machine", &cause);
        }
        if status.code() == Code::Unauthenticated {
            self.refuse(own, why.clone());
        }
        self.failed(server, &why);
    }

    /// The agent knows no server.
    pub fn no_address(&self) {
        self.alarms
            .raise(UNREACHED, "the agent knows no server", &"name some with --server");
    }

    fn refuse(&self, certificate: Option<Certificate>, why: String) {
        self.refused.send_replace(Some(Refused {
            is_taken_over: self.has_worked && why.contains(REPLACED),
            certificate,
            why,
        }));
    }

    fn failed(&mut self, server: &Address, why: &str) {
        debug!(%server, why, "no stream to a leader");
        if self.causes.len() > MAX_SERVERS {
            self.causes.clear();
        }
        self.causes.insert(server.to_string(), format!("{server}: {why}"));
        let all: Vec<&str> = self.causes.values().map(String::as_str).collect();
        let message = "the agent reaches no leader, and gets no work";
        self.alarms
            .raise_after(SEARCH_GRACE, UNREACHED, message, &all.join("; "));
    }
}
