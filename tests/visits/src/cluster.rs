//! The servers' machines, and all that outlives a server. Start with [`Cluster::start`].

use std::path::Path;
use std::sync::{Arc, Mutex};

use rebound_core::limits::LOG_KEEP_ENTRIES;
use rebound_core::replica::Input;
use rebound_core::types::{ReplicaId, SECOND, Time};
use rebound_core::version::Build;
use rebound_scheduler::Config;
use rebound_scheduler::drivers::backups::Recovery;
use rebound_scheduler::drivers::store::Store;
use rebound_scheduler::drivers::store::identity::Identity;
use rebound_service::backend::Node as _;

use crate::device::{Device, Objects};
use crate::process::Process;
use crate::server::Server;
use crate::world::{new_folder, note, pick, wait};
use crate::{backups, worker};

#[derive(Clone, Copy, Debug)]
pub struct Setup {
    pub servers: u64,
    /// Files are in a bucket, and not in folders.
    pub has_bucket: bool,
    pub has_backups: bool,
    pub log_keep: u64,
    /// Followers get cut entries, as beside a large history, and no snapshots.
    pub has_archive: bool,
    /// TOML that goes on from the section `backups`. By default, backups expire soon.
    pub settings: &'static str,
}

impl Setup {
    pub const THREE: Setup = Setup {
        servers: 3,
        has_bucket: false,
        has_backups: false,
        log_keep: LOG_KEEP_ENTRIES,
        has_archive: false,
        settings: "keep_days = 1\nfull_every_s = 40_000\ntest_every_s = 150_000",
    };
    pub const ONE: Setup = Setup {
        servers: 1,
        ..Setup::THREE
    };

    /// The settings of a server with a new data directory.
    fn config(self, id: u64) -> Config {
        let addresses = |id| format!("client = '127.0.0.{id}:1', peer = '127.0.0.{id}:2'");
        let members = (1..=self.servers).map(|id| format!("{{id = {id}, {}}},", addresses(id)));
        let text = format!(
            "cluster = 'shelves'
            server = {id}
            data_dir = '{}/data'
            listen = {{{}, http = '127.0.0.{id}:3'}}
            members = [{}]
            [backups]
            place = [{{url = 's3://backups/', kms_key = 'alias/backups'}}]
            {}",
            new_folder().display(),
            addresses(id),
            String::from_iter(members),
            self.settings
        );
        Config::parse(&text, Path::new("server.toml")).unwrap()
    }
}

pub struct Machine {
    pub config: Arc<Config>,
    pub store: Arc<Mutex<Store>>,
    /// Its folder, or the bucket.
    pub files: Arc<Device>,
    server: Mutex<Option<Server>>,
}

impl Machine {
    fn open(config: Config, files: Arc<Device>) -> Machine {
        let mut store = Store::open(
            &config.data_dir,
            &config.cluster,
            config.server,
            &config.store,
            false,
        )
        .unwrap();
        store.keep_backlog(true);
        Machine {
            config: Arc::new(config),
            store: Arc::new(Mutex::new(store)),
            files,
            server: Mutex::default(),
        }
    }

    fn running(&self) -> Option<Server> {
        let server = self.server.lock().unwrap().clone();
        server.filter(|server| !server.process.state().is_dead)
    }
}

#[derive(Clone)]
pub struct Machines(pub Arc<[Machine]>);

impl Machines {
    pub fn running(&self) -> impl Iterator<Item = Server> {
        self.0.iter().filter_map(Machine::running)
    }

    /// Any server that takes itself for the leader.
    pub fn leader(&self) -> Option<Server> {
        pick(
            self.running()
                .filter(|server| server.node.leader() == Some(server.id)),
        )
    }

    pub fn reach(&self, from: &Process, to: ReplicaId) -> Option<Server> {
        let server = self.0[to.0 as usize - 1].running()?;
        (from.is_connected() && server.process.is_connected()).then_some(server)
    }
}

pub struct Cluster {
    pub setup: Setup,
    pub machines: Machines,
    pub backups: Arc<Device>,
    pub webhooks: Arc<Device>,
    pub report_bucket: Arc<Device>,
    worker: Process,
}

impl Cluster {
    pub async fn start(setup: Setup) -> Cluster {
        let bucket = setup.has_bucket.then(Arc::<Device>::default);
        let found = |id| {
            let config = setup.config(id);
            let identity = Identity::found(config.cluster_id().0, id, config.founders());
            Store::init(&config.data_dir, &identity, &config.store).unwrap();
            Machine::open(config, bucket.clone().unwrap_or_default())
        };
        Cluster::on(setup, (1..=setup.servers).map(found).collect()).await
    }

    /// A cluster of one server, from a place for backups with these objects.
    pub async fn restore(place: Objects) -> Result<(Cluster, Recovery), String> {
        let config = Setup::ONE.config(1);
        let (recovery, files) = backups::restore(place, &config)?;
        let machine = Machine::open(config, Arc::default());
        *machine.files.objects() = files;
        Ok((Cluster::on(Setup::ONE, [machine].into()).await, recovery))
    }

    async fn on(setup: Setup, machines: Arc<[Machine]>) -> Cluster {
        let cluster = Cluster {
            setup,
            machines: Machines(machines),
            backups: Arc::default(),
            webhooks: Arc::default(),
            report_bucket: Arc::default(),
            worker: Process::default(),
        };
        cluster.worker.spawn(worker::run(cluster.machines.clone()));
        cluster.revive();
        wait(5 * SECOND).await;
        cluster
    }

    /// Starts each server that does not run.
    pub fn revive(&self) {
        for machine in self
            .machines
            .0
            .iter()
            .filter(|machine| machine.running().is_none())
        {
            let new = Server::start(self, machine);
            note("a server starts", new.id);
            for other in self.machines.running() {
                for (from, to) in [(&new, &other), (&other, &new)] {
                    to.node.send(Input::PeerHello {
                        id: from.id,
                        incarnation: from.id.0,
                        build: Build::ours(),
                        wall: Time(from.process.wall_us()),
                    });
                }
            }
            *machine.server.lock().unwrap() = Some(new);
        }
    }

    /// The folders, or the bucket.
    pub fn holders(&self) -> Vec<&Device> {
        let count = if self.setup.has_bucket { 1 } else { usize::MAX };
        self.machines
            .0
            .iter()
            .take(count)
            .map(|machine| &*machine.files)
            .collect()
    }

    /// How many holders have a file with this content.
    pub fn copies(&self, content: &[u8]) -> usize {
        let has = |holder: &&Device| holder.objects().values().any(|file| file == content);
        self.holders().into_iter().filter(has).count()
    }
}

impl Drop for Cluster {
    /// Servers refer to their machines, which would keep the databases open.
    fn drop(&mut self) {
        let servers = self
            .machines
            .0
            .iter()
            .filter_map(|one| one.server.lock().unwrap().take());
        servers.for_each(|server| server.process.kill());
    }
}
