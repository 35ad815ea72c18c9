//! Checks, by a document that EC2 signed, that an agent runs on the machine that it names. Whether the cluster bought
//! that machine is checked by the replica.

use std::sync::{Arc, Mutex, PoisonError};

use rebound_ec2::identity::Certificates;
use rebound_proto::v1;

use crate::error::ApiError;

/// Verifies the instance identity documents of agents.
#[derive(Clone)]
pub(crate) struct Identities {
    certificates: Arc<Certificates>,
    /// The reason why an agent was last refused, so that a repeated refusal is logged only once.
    refused: Arc<Mutex<String>>,
}

impl Identities {
    pub(crate) fn new(certificates: Certificates) -> Identities {
        Identities {
            certificates: Arc::new(certificates),
            refused: Arc::default(),
        }
    }

    /// Accepts an agent whose signed document names the same machine as the agent itself, or that works beside a server.
    pub(crate) fn check(&self, hello: &v1::Hello, certified: &str) -> Result<(), ApiError> {
        if is_beside_a_server(hello, certified) {
            return Ok(());
        }
        self.machine(hello).map_err(|why| {
            let mut refused = self.refused.lock().unwrap_or_else(PoisonError::into_inner);
            if *refused != why {
                tracing::warn!(agent = hello.name, why, "an agent may not join");
                refused.clone_from(&why);
            }
            ApiError::denied(format!("hello: identity: {why}"))
        })
    }

    /// The id of the machine for which EC2 signed this document.
    pub(crate) fn machine_of(&self, identity: &v1::Identity) -> Result<String, String> {
        let machine = self
            .certificates
            .machine(&identity.document, &identity.signature)?;
        Ok(machine.instance_id)
    }

    fn machine(&self, hello: &v1::Hello) -> Result<(), String> {
        let said = hello.identity.clone().unwrap_or_default();
        let machine = self.certificates.machine(&said.document, &said.signature)?;
        let pool = hello.pool.clone().unwrap_or_default();
        let as_said = machine.instance_id == hello.name
            && machine.region == pool.region
            && machine.instance_type == pool.instance_type;
        if !as_said {
            return Err("it describes another machine than the one that the agent named".to_owned());
        }
        Ok(())
    }
}

/// The worker on a server's machine may not ask the metadata service for a document. Its certificate is its proof: a
/// document gives one only for an instance id, so this name took an admin's invitation.
fn is_beside_a_server(hello: &v1::Hello, certified: &str) -> bool {
    certified.starts_with(rebound_core::limits::SERVER_WORKER)
        && hello.name == certified
        && hello.pool.is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_certified_worker_beside_a_server_needs_no_document() {
        let hello = |name: &str, has_pool: bool| v1::Hello {
            name: name.to_owned(),
            pool: has_pool.then(Default::default),
            ..v1::Hello::default()
        };
        assert!(is_beside_a_server(&hello("server-1", false), "server-1"));
        assert!(!is_beside_a_server(&hello("server-1", false), ""));
        assert!(!is_beside_a_server(&hello("server-1", true), "server-1"));
        assert!(!is_beside_a_server(&hello("i-0abc", false), "server-1"));
        assert!(!is_beside_a_server(&hello("i-0abc", false), "i-0abc"));
    }
}
