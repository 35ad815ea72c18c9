//! Wires a server: the product's services and duties on the simulated backend.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use rebound_core::replica::{Config, Election, Replica};
use rebound_core::state::Member;
use rebound_core::types::{ClusterId, ReplicaId};
use rebound_ec2::inventory::Images;
use rebound_proto::v1;
use rebound_scheduler::drivers::files::{Files, Holder, Verified};
use rebound_scheduler::drivers::store::photos::Reader;
use rebound_scheduler::server::run_duties;
use rebound_scheduler::tasks::backups::{Health, Sources};
use rebound_service::Service;
use rebound_service::application::Application as _;
use rebound_service::backend::{Account, ApiError, Backend, BackupHealth, Host, Survey, Users, oidc};
use rebound_service::files::FileService;
use rebound_shelf_service::ShelfService;
use rebound_tls::Authority;
use tokio::sync::mpsc;

use crate::backups::Vault;
use crate::cluster::{Cluster, Machine};
use crate::files::{Fixed, Own, Peer};
use crate::node::{Driver, Node, clocks};
use crate::process::Process;
use crate::receivers::Outlets;
use crate::world::draw;

#[derive(Clone)]
pub struct Server {
    pub id: ReplicaId,
    pub process: Arc<Process>,
    pub node: Arc<Node>,
    /// Its folder, or the bucket.
    pub holder: Arc<dyn Holder>,
    pub shelf: Arc<ShelfService>,
    pub file_service: Arc<FileService>,
}

/// Most calls are the shelf's.
impl Deref for Server {
    type Target = ShelfService;

    fn deref(&self) -> &ShelfService {
        &self.shelf
    }
}

impl Server {
    pub fn start(cluster: &Cluster, machine: &Machine) -> Server {
        let (config, process) = (machine.config.clone(), Arc::<Process>::default());
        let (id, mut store) = (config.id(), machine.store.lock().unwrap());
        let own = Config {
            election: Election::Seeded(draw(0..u64::MAX)),
            log_keep: cluster.setup.log_keep,
            has_archive: cluster.setup.has_archive,
            ..Config::new(id, config.founders(), ClusterId(store.identity().cluster.clone()))
        };
        let ((events, inbox), (reports, ordered)) = (mpsc::unbounded_channel(), mpsc::unbounded_channel());
        let node = Arc::new(Node {
            process: process.clone(),
            events,
            reader: Reader::new(store.disk().clone(), 1),
            queue: Default::default(),
            status: Default::default(),
            leader: Default::default(),
            desired: Default::default(),
        });
        let driver = Driver {
            users: Users::default(),
            node: node.clone(),
            replica: Replica::recover(own, store.recover().unwrap(), clocks(&process)).unwrap(),
            store: machine.store.clone(),
            machines: cluster.machines.clone(),
            reports,
            waiters: BTreeMap::new(),
        };
        let holders = holders(cluster, machine, &process);
        let (holder, files) = (holders.all[0].clone(), Files::new(holders));
        let host = Arc::new(ThisServer {
            id,
            process: process.clone(),
            health: Health::new(cluster.setup.has_backups),
        });
        let backend = Backend {
            node: node.clone(),
            host: host.clone(),
            rolling: None,
            files: Arc::new(files.clone()),
            account: host.clone(),
            receivers: Arc::new(Outlets {
                process: process.clone(),
                webhooks: cluster.webhooks.clone(),
                bucket: cluster.report_bucket.clone(),
            }),
            providers: host.clone(),
            users: driver.users.clone(),
        };
        let service = Arc::new(Service::new(backend, None));
        let shelf = Arc::new(ShelfService::new(service.clone(), config.reports.facts_days()));
        let file_service = Arc::new(FileService::new(service.clone(), shelf.clone()));
        let sources = Sources {
            config,
            node: node.clone(),
            health: host.health.clone(),
            host,
            upkeep: Arc::new(shelf.documents.clone()),
            disk: Arc::downgrade(store.disk()),
            files,
            usage: file_service.clone(),
            places: Arc::new(Vault {
                device: cluster.backups.clone(),
                process: Some(process.clone()),
            }),
        };
        process.spawn(driver.run(inbox));
        process.spawn(shelf.clone().carry_out(ordered));
        // Tokio wakes the receivers of one watch in a random order, so this must stay the only one.
        process.spawn(run_duties(
            service,
            shelf.clone(),
            sources,
            node.leader.subscribe(),
        ));
        Server {
            id,
            process,
            node,
            holder,
            shelf,
            file_service,
        }
    }
}

fn holders(cluster: &Cluster, machine: &Machine, process: &Arc<Process>) -> Fixed {
    let is_bucket = cluster.setup.has_bucket;
    let mut all = vec![Verified::of(Own {
        process: process.clone(),
        device: machine.files.clone(),
        is_bucket,
    })];
    let ids = cluster.machines.0.iter().map(|other| other.config.id());
    for id in ids.filter(|id| !is_bucket && *id != machine.config.id()) {
        let (process, machines) = (process.clone(), cluster.machines.clone());
        all.push(Arc::new(Peer {
            process,
            machines,
            id,
        }));
    }
    let changes = Default::default();
    Fixed {
        all,
        is_bucket,
        changes,
    }
}

/// A server without TLS, doors or a cloud.
struct ThisServer {
    id: ReplicaId,
    process: Arc<Process>,
    health: Health,
}

#[async_trait]
impl Account for ThisServer {
    async fn survey(&self, _: Images) -> Survey {
        Survey::default()
    }
}

#[async_trait]
impl Host for ThisServer {
    fn id(&self) -> ReplicaId {
        self.id
    }
    /// They come from the real machine, so a seed would not repeat.
    fn alarms(&self, _: &[rebound_core::state::LimitUse]) -> Vec<v1::Alarm> {
        Vec::new()
    }
    fn backups(&self) -> Option<BackupHealth> {
        self.health.summary()
    }
    fn billed(&self) -> rebound_service::backend::Setup {
        Default::default()
    }
    fn store_region(&self) -> &str {
        ""
    }
    fn wall_us(&self) -> u64 {
        self.process.wall_us()
    }
    fn random(&self) -> u32 {
        draw(0..1 << 32) as u32
    }
    fn processors(&self) -> usize {
        2
    }
    fn compute(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }

    // No visit depends on the rest.
    fn cluster(&self) -> &str {
        "shelves"
    }
    fn certificate_cluster(&self) -> String {
        self.cluster().to_owned()
    }
    fn build_name(&self) -> &str {
        "simulated"
    }
    fn members(&self) -> BTreeMap<ReplicaId, Member> {
        BTreeMap::new()
    }
    fn client_address(&self, id: ReplicaId) -> String {
        id.to_string()
    }
    fn web_url(&self) -> String {
        String::new()
    }
    fn differs_from(&self) -> Vec<ReplicaId> {
        Vec::new()
    }
    fn check_address(&self, _: &str) -> Result<(), String> {
        Ok(())
    }
    fn authority(&self) -> Option<Arc<Authority>> {
        None
    }
    fn trusted_authorities(&self) -> Vec<Bytes> {
        Vec::new()
    }
    fn certificate_until_us(&self) -> u64 {
        0
    }
    fn diagnosis(&self) -> v1::DiagnoseReply {
        v1::DiagnoseReply::default()
    }

    fn has_joined(&self, _: ReplicaId) -> bool {
        true
    }
    fn flights(&self) -> std::io::Result<Vec<PathBuf>> {
        Ok(Vec::new())
    }
    async fn write_at(&self, _: ReplicaId, _: v1::WriteRequest) -> Result<v1::WriteReply, ApiError> {
        Err(ApiError::unavailable("the caller must ask the leader itself"))
    }
}

#[async_trait]
impl oidc::Transport for ThisServer {
    async fn send(&self, _: oidc::HttpRequest, _: &str) -> std::io::Result<oidc::HttpResponse> {
        Err(std::io::ErrorKind::HostUnreachable.into())
    }
}
