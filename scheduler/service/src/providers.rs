//! Each environment's provider of OpenID Connect, and what the leader has heard from it. Start with [`Providers::get`].

mod settings;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rebound_core::types::Time;
use rebound_oidc::{Claims, Provider, Transport};
use rebound_proto::v1;
use serde::{Deserialize, Serialize};
pub(crate) use settings::{NoRole, Settings};

use crate::backend::NodeError;
use crate::documents::DocumentStore;

/// The document with the [`Saved`] settings, or else `null`.
pub(crate) const DOCUMENT: &str = "provider";
/// How many refused sign-ins an environment's operators can look at.
const REFUSALS_MAX: usize = 10;

/// The settings as they are stored.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Saved {
    #[serde(flatten)]
    pub settings: Settings,
    /// When they were saved, by the wall clock. Whoever was checked before is checked again.
    #[serde(default)]
    pub at: Time,
    /// Those before them, without the secret, if they had the same client.
    #[serde(default)]
    pub previous: Option<Settings>,
}

/// What the leader has heard from an environment's provider. It is in memory only, because it has personal data.
#[derive(Default)]
pub(crate) struct Heard {
    /// What is wrong with the checks of its people; empty: nothing.
    pub error: String,
    /// The last claims of each person, by her handle.
    pub claims: BTreeMap<String, Claims>,
    /// The newest first.
    pub refusals: VecDeque<v1::RefusedSignIn>,
}

impl Heard {
    pub fn refuse(&mut self, refusal: v1::RefusedSignIn) {
        // One person's tries, or those of strangers, must not push the others out.
        self.refusals.retain(|earlier| earlier.name != refusal.name);
        self.refusals.push_front(refusal);
        self.refusals.truncate(REFUSALS_MAX);
    }
}

pub(crate) struct Providers {
    pub transport: Arc<dyn Transport>,
    documents: DocumentStore,
    known: Mutex<BTreeMap<String, (Arc<Provider>, Heard)>>,
}

impl Providers {
    pub fn new(documents: DocumentStore, transport: Arc<dyn Transport>) -> Providers {
        Providers {
            transport,
            documents,
            known: Mutex::default(),
        }
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<String, (Arc<Provider>, Heard)>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A provider with these settings, which nobody else uses.
    pub fn unsaved(&self, settings: &Settings) -> Provider {
        Provider::new(settings.registration.clone(), self.transport.clone())
    }

    pub async fn get(&self, environment: &str) -> Result<Option<(Saved, Arc<Provider>)>, NodeError> {
        let (_, saved) = self
            .documents
            .json::<Option<Saved>>(environment, DOCUMENT, 0)
            .await?;
        let mut all = self.known();
        let old = all.remove(environment);
        Ok(saved.map(|saved| {
            let (provider, heard) = match old {
                Some(old) if old.0.registration == saved.settings.registration => old,
                old => (
                    Arc::new(self.unsaved(&saved.settings)),
                    old.map(|(_, heard)| heard).unwrap_or_default(),
                ),
            };
            all.insert(environment.to_owned(), (provider.clone(), heard));
            (saved, provider)
        }))
    }

    /// Reads or changes what was heard. Before [`Self::get`] has found a provider, that is nothing.
    pub fn heard<T>(&self, environment: &str, look: impl FnOnce(&mut Heard) -> T) -> T {
        match self.known().get_mut(environment) {
            Some((_, heard)) => look(heard),
            None => look(&mut Heard::default()),
        }
    }
}
