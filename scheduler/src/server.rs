//! A whole server: it opens the data directory, starts its parts, and stops them in order. Start with [`main`] (the
//! process) or [`Server::start`] (a server inside another program, such as a test).

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use rebound_aws::Access;
use rebound_core::replica::{Input, RecoverError};
use rebound_core::types::Time;
use rebound_core::version::Build;
use rebound_pricer::experience::Experience;
use rebound_service::application::Application;
use rebound_service::backend::{Backend, PlayedClock, Users};
use rebound_service::files::FileService;
use rebound_service::{Calls, Service};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use crate::config::Config;
use crate::doors::authn::Authenticator;
use crate::doors::conn_limits::{open_files_max, raise_open_files};
use crate::doors::grpc::peers::PeerService;
use crate::doors::grpc::relay::Relays;
use crate::doors::grpc::{AgentStreams, Guard};
use crate::doors::web::WebDoor;
use crate::doors::{self, http};
use crate::drivers::cloud::Cloud;
use crate::drivers::credentials::ServerCredentials;
use crate::drivers::files::{ConfiguredHolders, Files};
use crate::drivers::peers::Peers;
use crate::drivers::peers::roster::Roster;
use crate::drivers::providers::ProviderCalls;
use crate::drivers::receivers::ReportReceivers;
use crate::drivers::recording::Recorder;
use crate::drivers::samples::Samples;
use crate::drivers::store::StoreError;
use crate::drivers::store::photos::Reader;
use crate::drivers::store::thread::{Durable, start};
use crate::node::{Clock, Control, Drivers, Handle, Node, queues};
use crate::tasks::outlets::Outlets;
use crate::tasks::{alarm_mail, alarms, backups, cloudwatch, notices, roll};
use crate::telemetry;

mod account;
mod billed;
mod boot;
mod buying;
mod duties;
mod error;
mod host;
mod init;
mod join;
mod listen;
mod plugin;
mod recover;
mod systemd;
mod verdict;

use account::ThisAccount;
use buying::{certificates, cloud, watch_market};
pub use duties::run_duties;
pub use error::StartError;
use host::ThisServer;
use join::join;
use listen::{bind, serve_clients, serve_peers};
pub use plugin::Plugin;
use recover::{recover, roster};

/// How long a removed server keeps answering the other servers before it stops, because they may still need its vote.
const DISMISSED_LINGERS: Duration = Duration::from_secs(3);
/// How long a shutdown waits for the listeners to finish their calls, and again for the tokio runtime to end.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a shutdown waits for the replica's tokio task to finish, and again for the database to close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Creates data directories and starts servers.
pub struct Server;

/// Controls a running server.
pub struct RunningServer {
    handle: Handle,
    control: mpsc::UnboundedSender<Control>,
    roster: Arc<Roster>,
    sources: backups::Sources,
    /// Tells load balancers that the server is about to stop, and how long they need to notice.
    drain: (watch::Sender<bool>, Duration),
    stop: watch::Sender<bool>,
    node: JoinHandle<()>,
    listeners: Vec<JoinHandle<()>>,
    writer: std::thread::JoinHandle<()>,
    closed: Pin<Box<dyn Future<Output = ()> + Send>>,
}

impl Server {
    /// Creates the data directory for a founding server of a new cluster. With TLS, the first founder also gets its
    /// credentials; the other founders must already have theirs.
    pub fn init(config: &Config) -> Result<(), StartError> {
        init::create(config)
    }

    /// Starts a server of the given build on its existing data directory. Must be called within a tokio runtime.
    pub async fn start(config: Config, build: Build, plugin: Plugin) -> Result<RunningServer, StartError> {
        Server::start_with(config, build, &Start::Again, plugin).await
    }

    async fn start_with(
        config: Config,
        build: Build,
        how: &Start,
        plugin: Plugin,
    ) -> Result<RunningServer, StartError> {
        let config = Arc::new(config);
        let credentials = ServerCredentials::open(&config)?;
        let sockets = bind(&config).await?;
        let web = WebDoor::open(&config, &credentials, open_files_max()).map_err(StartError::Web)?;
        let clock = Clock::start(config.clock);
        let (store, replica, moved) = recover(&config, &build, &clock, how)?;
        let sockets = sockets.listen()?;
        let roster = roster(&config, store.identity(), &replica).moved_to(moved, replica.state());
        let roster = Arc::new(roster.of_build(build).calling(credentials.security()));
        let cloud = cloud(&config, roster.cluster())?;
        let market = watch_market(&config, &cloud, clock)?;
        let disk = store.disk().clone();
        let reader = Arc::new(Reader::new(disk.clone(), config.limits.photo_lists as usize));

        let (senders, inbox) = queues();
        let peers = Arc::new(Peers::start(roster.clone(), config.limits.peer_queue_bytes));
        let durable = durable(peers.clone(), senders.control.clone());
        let (jobs, writer) = start(store, reader, durable).map_err(StartError::Thread)?;
        let (handle, control) = (senders.handle.clone(), senders.control.clone());
        let users = Users::new(config.clock.map(|clock| PlayedClock {
            rate: clock.rate,
            at: Time(clock.at_us),
            shows: Time(clock.shows_us),
        }));
        users.update(replica.state());
        let holders = ConfiguredHolders::open(&config, roster.clone()).map_err(StartError::Files)?;
        let acme = web.as_ref().and_then(|web| web.acme.clone());
        let monitor = alarms::Monitor::start(
            config.clone(),
            roster.clone(),
            holders.folder.clone(),
            acme,
            &handle,
        );
        let outlets = Outlets {
            config: config.clone(),
            roster: roster.clone(),
            folder: holders.folder.clone(),
            cloud: cloud.clone(),
            node: handle.clone(),
        };
        tokio::spawn(outlets.watch(control.clone()));
        let (own_copies, files) = (holders.own.clone(), Files::new(holders));
        let host = ThisServer {
            billed: billed::setup(&config),
            monitor,
            config: config.clone(),
            roster: roster.clone(),
            credentials: credentials.clone(),
            backups: backups::Health::new(config.backups.is_on()),
        };
        let backups = host.backups.clone();
        let Wired {
            agents,
            application,
            usage,
        } = wire_service(host, &handle, files.clone(), users.clone(), cloud.clone(), plugin)?;
        let Guard { service, authn, .. } = agents.guard.clone();
        let peer_service = PeerService::new(
            &config,
            roster.clone(),
            peers.clone(),
            &senders,
            Arc::downgrade(&disk),
            own_copies,
            agents.clone(),
        );
        let (experience_tell, experience) = watch::channel(Experience::default());
        if let Some(market) = market {
            tokio::spawn(market.run(experience, control.clone()));
        }
        let policy = rebound_core::plan::PlacementLimits {
            run_tasks_max: config.limits.run_photos,
            ..Default::default()
        };
        let (orders, ordered) = mpsc::unbounded_channel();
        let sources = backups::Sources {
            config: config.clone(),
            node: service.node.clone(),
            host: service.host.clone(),
            upkeep: Arc::new(service.documents.clone()),
            disk: Arc::downgrade(&disk),
            files,
            usage,
            places: Arc::new(backups::ConfiguredPlaces(config.clone())),
            health: backups.clone(),
        };
        tokio::spawn(run_duties(
            service.clone(),
            application.clone(),
            sources.clone(),
            handle.watch_leader(),
        ));
        tokio::spawn(application.carry_out(ordered));
        tokio::spawn(crate::tasks::erasing::run(
            config.clone(),
            users.clone(),
            Arc::downgrade(&disk),
            control.clone(),
        ));
        let samples = Samples::new(&config.data_dir, &peers, roster.clone());
        tokio::spawn(service.sample_map(samples, handle.watch_leader()));
        let drivers = Drivers {
            jobs,
            cloud,
            reports: orders,
            experience: experience_tell,
            peers,
            users,
            recorder: Recorder::start(&config.data_dir, config.limits.flight_mib)
                .map_err(StartError::Thread)?,
        };
        let node = Node::new(replica, policy, clock, drivers, senders, inbox);
        let node = tokio::spawn(node.run());

        tokio::spawn(verdict::publish(
            Arc::downgrade(&service),
            handle.clone(),
            roster.clone(),
        ));
        let auditing = service.clone();
        tokio::spawn(async move { auditing.write_audit_queue().await });
        for queue in &config.queue {
            tokio::spawn(doors::queues::read(
                queue.clone(),
                roster.cluster().to_owned(),
                service.clone(),
                handle.clone(),
            ));
        }
        let regions: Vec<String> = config.cloud.region.iter().map(|one| one.name.clone()).collect();
        if !regions.is_empty() {
            tokio::spawn(notices::list_regions(regions, handle.clone(), control.clone()));
        }
        let watched = config.cloud.region.iter().filter(|one| !one.notices.is_empty());
        for region in watched {
            let access = Access::or_local(config.cloud.socket());
            tokio::spawn(notices::read(
                region.clone(),
                access,
                handle.clone(),
                control.clone(),
            ));
        }
        if let Some(to) = &config.cloudwatch {
            // Alarms need a name that is known before the cluster begins, and that outlasts a restore.
            let cluster = config.cloud.cluster_tag(roster.cluster());
            if let Some(topic) = to.alarm_topic.clone() {
                let (access, node) = (Access::or_local(to.address), handle.clone());
                tokio::spawn(alarm_mail::send(
                    topic,
                    access,
                    cluster.clone(),
                    node,
                    roster.clone(),
                ));
            }
            tokio::spawn(cloudwatch::export(
                to.clone(),
                cluster,
                handle.clone(),
                roster.clone(),
                backups,
            ));
        }

        let ((stop, stopped), (drain, is_draining)) = (watch::channel(false), watch::channel(false));
        let web = web.map(|web| {
            let sockets = [sockets.web, sockets.acme];
            tokio::spawn(web.serve(sockets, plugin.site, agents.clone(), is_draining, stopped.clone()))
        });
        let mut listeners = vec![
            tokio::spawn(serve_clients(
                sockets.client,
                agents,
                credentials.live().cloned(),
                stopped.clone(),
            )),
            tokio::spawn(serve_peers(
                sockets.peer,
                peer_service,
                credentials.live().cloned(),
                stopped.clone(),
            )),
            tokio::spawn(http::serve(
                sockets.http,
                http::Pages {
                    handle: handle.clone(),
                    disk: Arc::downgrade(&disk),
                    authn,
                    credentials,
                },
                stopped,
            )),
        ];
        listeners.extend(web);
        tracing::info!(
            cluster = roster.cluster(), server = config.server, client = %config.listen.client, peer = %config.listen.peer,
            http = %config.listen.http, web = config.listen.web.as_deref(), data_dir = %config.data_dir.display(), "server started"
        );
        Ok(RunningServer {
            handle,
            control,
            roster,
            sources,
            drain: (drain, Duration::from_secs(config.web.drain_s.into())),
            stop,
            node,
            listeners,
            writer,
            closed: Box::pin(disk.closed()),
        })
    }
}

/// The service of a server, and what stands on it.
struct Wired {
    /// The door for agents. Its guard has the service and all calls.
    agents: AgentStreams,
    application: Arc<dyn Application>,
    usage: Arc<FileService>,
}

/// Puts the service on the node and the drivers, and the application on the service.
fn wire_service(
    host: ThisServer,
    handle: &Handle,
    files: Files,
    users: Users,
    cloud: Arc<dyn Cloud>,
    plugin: Plugin,
) -> Result<Wired, StartError> {
    let (config, roster) = (host.config.clone(), host.roster.clone());
    let receivers = ReportReceivers::new(roster.cluster(), &config).map_err(StartError::Reports)?;
    let allowed = config
        .web
        .providers
        .iter()
        .filter_map(|url| url.parse().ok())
        .collect();
    let backend = Backend {
        node: Arc::new(handle.clone()),
        host: Arc::new(host),
        rolling: roll::Roller::start(&config, &cloud, handle, &roster),
        files: Arc::new(files),
        account: Arc::new(ThisAccount::new(config.clone(), cloud, roster.cluster())),
        providers: Arc::new(ProviderCalls {
            client: receivers.client.clone(),
            allowed,
        }),
        receivers: Arc::new(receivers),
        users: users.clone(),
    };
    let service = Arc::new(Service::new(backend, certificates(&config)?));
    let application = (plugin.start)(service.clone(), &config);
    let usage = Arc::new(FileService::new(service.clone(), application.clone()));
    let calls = Arc::new(Calls::new(&service, &usage, application.clone()));
    let authn = Authenticator::new(config.tls.mode, users, service.audit_queue().clone());
    let agents = AgentStreams {
        guard: Guard {
            service,
            calls,
            authn,
        },
        handle: handle.clone(),
        relays: Relays::new(roster, handle.watch_leader()),
        queue_messages: config.limits.agent_queue_messages as usize,
    };
    Ok(Wired {
        agents,
        application,
        usage,
    })
}

impl RunningServer {
    /// The handle through which other code in this process sends requests to the server.
    pub fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Stops the server in this order: hands leadership to another server, ends the agents' streams, makes all queued
    /// writes durable, closes the listeners, copies the rest to the backups, and releases the data directory.
    pub async fn stop(mut self) -> End {
        let last_round = backups::LastRound::prepare(self.sources).await;
        drop(self.handle);
        // Keep the listeners for peers and clients open until another server leads.
        let _ = self.control.send(Control::Stop);
        if !self.node.is_finished() {
            let _ = tokio::time::timeout(CLOSE_TIMEOUT, self.node).await;
        }
        self.stop.send_replace(true);
        let deadline = tokio::time::Instant::now() + STOP_TIMEOUT;
        for listener in &mut self.listeners {
            if tokio::time::timeout_at(deadline, &mut *listener).await.is_err() {
                listener.abort();
            }
        }
        let _ = tokio::task::spawn_blocking(move || self.writer.join()).await;
        // The digest of a state that differs would spoil the backups.
        let is_saved = match last_round.filter(|_| !self.roster.is_diverged()) {
            Some(round) => round.run().await,
            None => true,
        };
        if tokio::time::timeout(CLOSE_TIMEOUT, self.closed).await.is_err() {
            tracing::warn!("the store is not closed after {CLOSE_TIMEOUT:?}");
        }
        tracing::info!("server stopped");
        if is_saved { End::Stopped } else { End::Failed }
    }
}

/// Whether a server starts on an existing data directory or creates one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Start {
    /// Start on the server's existing data directory.
    Again,
    /// Start as a founder of a new cluster: create the data directory first.
    Init,
    /// Start as a new member of a running cluster: create the data directory first. The text is the client address of
    /// one of that cluster's servers.
    Join(String),
    /// Start on the existing data directory, and take the addresses of all members from the configuration.
    NewAddresses,
    /// Start, found, join or restore: whatever the data directory and the bucket in `[boot]` call for.
    Boot,
}

/// How a server ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// The server was asked to stop.
    Stopped,
    /// The server could not start, could not continue, or could not make its last copy to the backups.
    Failed,
    /// The server was removed from its cluster, lost its disk, has the same id as another running process, or has a
    /// state that differs from that of the others. Do not start it again.
    Dismissed,
    /// This build does not support the version at which the cluster runs. Start another build.
    OtherVersion,
}

/// Runs a server until SIGTERM or SIGINT, or until it must stop for another reason; see [`End`]. Any panic aborts the
/// process: after a panic, the state in memory cannot be trusted.
pub fn main(config: Config, start: &Start, plugin: Plugin) -> End {
    main_as(config, start, plugin, Build::ours())
}

/// Like [`main`], but pretends to be the given build: tests of upgrades have only one real build.
pub fn main_as(mut config: Config, start: &Start, plugin: Plugin, build: Build) -> End {
    telemetry::logging(&config.logging, plugin.log_targets);
    abort_on_panic();
    // Only the user that runs this server may access its data, credentials and recordings.
    // SAFETY: `umask` only sets the file mode mask of this process.
    unsafe { libc::umask(0o077) };
    raise_open_files();
    rebound_tls::bypass_proxy();
    telemetry::install();
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return fail(&StartError::Thread(error)),
    };
    let end = runtime.block_on(async {
        let node = watch::Sender::new(None);
        tokio::spawn(systemd::keep_alive(node.subscribe()));
        let created = match start {
            Start::Init => init::init(&config).await,
            Start::Join(address) => join(&config, &build, address).await,
            Start::Boot => boot::prepare(&config, &build).await.map(|own| config = own),
            Start::Again | Start::NewAddresses => Ok(()),
        };
        if let Err(error) = created {
            return fail(&error);
        }
        match Server::start_with(config, build, start, plugin).await {
            Ok(server) => {
                node.send_replace(Some(server.handle.clone()));
                run(server).await
            }
            Err(error) => fail(&error),
        }
    });
    runtime.shutdown_timeout(STOP_TIMEOUT);
    end
}

async fn run(mut server: RunningServer) -> End {
    use tokio::signal::unix::{SignalKind, signal};
    let signals = (signal(SignalKind::terminate()), signal(SignalKind::interrupt()));
    let (Ok(mut terminate), Ok(mut interrupt)) = signals else {
        server.stop().await;
        return fail(&StartError::Thread(std::io::Error::other(
            "the handlers for SIGTERM and SIGINT cannot be set up",
        )));
    };
    let told = server.roster.dismissal();
    tokio::select! {
        _ = terminate.recv() => {
            tracing::info!("SIGTERM: stopping");
            let (drain, lasts) = &server.drain;
            drain.send_replace(true);
            tokio::time::sleep(*lasts).await;
        }
        _ = interrupt.recv() => tracing::info!("SIGINT: stopping"),
        // Nobody has stopped the server, so the task that runs the replica has panicked.
        _ = &mut server.node => return End::Failed,
        why = dismissal(told) => {
            if server.roster.is_outgrown() {
                tracing::error!(%why, "this build does not support the cluster's version: stopping");
                eprintln!("error: {why}");
                server.stop().await;
                return End::OtherVersion;
            }
            tracing::error!(%why, "this server is not a member of its cluster: stopping for good");
            eprintln!("error: {why}");
            if !server.roster.is_diverged() {
                // The other members may not know yet that the removal is committed, and may need this server's vote
                // until then.
                tokio::time::sleep(DISMISSED_LINGERS).await;
            }
            server.stop().await;
            return End::Dismissed;
        }
    }
    server.stop().await
}

/// Resolves, with the reason, when this server must stop: it is no member of its cluster, another process uses its
/// id, its state differs from that of the others, or its build does not support the cluster's version.
async fn dismissal(mut told: watch::Receiver<Option<String>>) -> String {
    let why = told.wait_for(Option::is_some).await.map(|why| (*why).clone());
    match why {
        Ok(Some(why)) => why,
        _ => std::future::pending().await,
    }
}

fn fail(error: &StartError) -> End {
    tracing::error!(%error, "server did not start");
    eprintln!("error: {}", rebound_alarms::with_remedy(error));
    match error {
        StartError::Recover(RecoverError::OtherVersion(_)) | StartError::Store(StoreError::Newer(_)) => {
            End::OtherVersion
        }
        StartError::ClusterExists { .. } => End::Dismissed,
        _ => End::Failed,
    }
}

fn abort_on_panic() {
    let before = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        before(info);
        // Such work shares no state. A parser that panics on a damaged file fails only its request.
        if rebound_memory::is_leased() {
            return;
        }
        tracing::error!(%info, "panic: this server ends");
        std::process::abort();
    }));
}

/// Creates the callback that the store runs after each batch of writes from the replica (after the sync, if the batch
/// needs one). The callback sends the raft messages that waited for the writes, then notifies the replica.
fn durable(peers: Arc<Peers>, control: mpsc::UnboundedSender<Control>) -> Durable {
    Box::new(move |id, sends| {
        peers.send(sends);
        let _ = control.send(Input::Persisted(id).into());
    })
}

#[cfg(test)]
pub(crate) mod testing;
