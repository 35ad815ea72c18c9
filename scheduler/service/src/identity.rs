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

    /// Accepts an agent whose signed document names the same machine as the agent itself.
    pub(crate) fn check(&self, hello: &v1::Hello) -> Result<(), ApiError> {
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
