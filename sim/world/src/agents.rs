//! Simulated agents: each has the state machine of a real agent, a recogniser that takes time and sometimes dies, and a
//! spool.

use std::collections::BTreeMap;

use rebound_agent::machine::{Config, Failure, Machine, Now, SavedSession, Spooled, TaskKey};
use rebound_core::types::{MILLISECOND, Resources, SECOND};
use rebound_proto::v1;
use rebound_sim::rng::Rng;
use xxhash_rust::xxh3::xxh3_64;

/// A stream between an agent and a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stream {
    /// The stream's number, unique in a simulation.
    pub number: u64,
    /// The server at the stream's end.
    pub server: u64,
    /// The incarnation of the server to which the stream belongs. The number changes whenever the server starts, stops
    /// or crashes, which ends its streams.
    pub epoch: u64,
    /// The server that relays the stream, and its incarnation number (see `epoch`); `None` if the stream is direct.
    pub via: Option<(u64, u64)>,
}

/// One simulated agent.
pub struct Agent {
    /// The agent's number among all nodes.
    pub node: u64,
    /// The state machine of a real agent; `None` while the agent is down.
    pub machine: Option<Machine>,
    /// The agent's incarnation number. It rises whenever the agent starts, stops or crashes, so that events for an
    /// earlier incarnation can be ignored.
    pub epoch: u64,
    /// Results on the agent's disk: they survive the agent's process.
    pub spool: BTreeMap<TaskKey, Spooled>,
    /// While the agent is down: the session that it saved on its disk, and may resume when it starts again.
    pub saved_session: Option<SavedSession>,
    /// The agent's stream to a server, if it has one.
    pub stream: Option<Stream>,
    /// The server that the agent tries next.
    pub next_server: u64,
    /// A server that the agent could not reach. If it leads, other servers relay the agent's stream to it.
    pub unreached: Option<u64>,
    /// When the agent's timer fires next, in µs; `u64::MAX`: it is not set.
    pub wake_at: u64,
    /// The agent's process is paused until this time, in µs.
    pub paused_until: u64,
    /// The agent's machine has ended or was stopped, so this agent never starts again. A machine that is started again
    /// gets a new agent.
    pub gone: bool,
    /// Until faults stop, a photo takes this many times as long as on a normal agent.
    pub slower: u64,
    /// The name under which the agent joins the cluster.
    pub name: String,
    /// The one recogniser that the agent offers.
    pub recogniser: &'static str,
    /// The memory that the agent offers, in MiB.
    pub memory_mib: u32,
    rng: Rng,
    slots: u32,
    spool_max: u64,
}

/// How long a hanging photo takes until its recogniser is killed, in µs.
const HANGS_FOR: u64 = 5 * SECOND;
/// Bad photos are of this many kinds, which are equally common. One kind hangs.
const BAD_KINDS: u64 = 4;

/// The µs for which `photos` are expected to hang in one attempt each, if `poison_ppm` of a million are bad.
pub fn time_hanging(photos: u64, poison_ppm: u64) -> u64 {
    photos * poison_ppm / 1_000_000 / BAD_KINDS * HANGS_FOR
}

impl Agent {
    /// Creates an agent that is down.
    pub fn new(node: u64, slots: u32, spool_max: u64, slower: u64, rng: Rng) -> Agent {
        Agent {
            node,
            machine: None,
            epoch: 0,
            spool: BTreeMap::new(),
            saved_session: None,
            stream: None,
            next_server: 1,
            unreached: None,
            wake_at: u64::MAX,
            paused_until: 0,
            gone: false,
            name: format!("agent-{node}"),
            recogniser: rebound_agent::machine::NOOP,
            memory_mib: 1_024 * slots,
            slower,
            rng,
            slots,
            spool_max,
        }
    }

    /// The same agent with another name: the id of the machine on which it runs.
    pub fn named(self, name: &str) -> Agent {
        Agent {
            name: name.into(),
            ..self
        }
    }

    /// What the agent's clocks show at a simulated time, in µs.
    pub fn now(at: u64) -> Now {
        Now {
            mono_us: at,
            wall_us: at,
        }
    }

    /// Starts the agent's process, with the results in its spool.
    pub fn start(&mut self) {
        assert!(self.machine.is_none());
        self.epoch += 1;
        let resources = Resources {
            milli_cpu: 1_000 * self.slots,
            memory_mib: self.memory_mib,
            gpus: 0,
        };
        let config = Config {
            name: self.name.clone(),
            boot_nonce: self.rng.any(),
            slots: self.slots,
            resources: rebound_core::codec::resources_out(&resources),
            pool: None,
            recognisers: vec![v1::RecogniserRef {
                name: self.recogniser.into(),
                digest: Default::default(),
                concurrency: 0,
                resources: None,
                inputs: None,
            }],
            version: "sim".into(),
            spool_max_results: self.spool_max as usize,
            spool_max_bytes: 16 << 20,
            notice_margin_us: rebound_agent::machine::limits::NOTICE_MARGIN_US,
            up_us: 0,
            identity: None,
            platform: Some(v1::Platform {
                arch: v1::Arch::X8664.into(),
                disk_mib: 18_000,
                sandbox: true,
                bulk: true,
            }),
        };
        let spooled = self.spool.values().cloned().collect();
        let machine = Machine::new(config, spooled);
        self.machine = Some(match self.saved_session.take() {
            Some(kept) => machine.resume(kept),
            None => machine,
        });
        self.stream = None;
        self.wake_at = u64::MAX;
    }

    /// Ends the agent's process. Returns false if it was not running. The spool and the session stay on disk.
    pub fn end(&mut self) -> bool {
        let Some(machine) = self.machine.take() else {
            return false;
        };
        self.saved_session = machine.saved_session();
        self.epoch += 1;
        true
    }

    /// Draws how long one photo takes, in µs, and its outcome. Of a million photos, `poison_ppm` are bad. Three
    /// quarters of the bad photos always fail in the same way; the rest fail in half of their attempts. The duration is
    /// multiplied by `times`, unless the recogniser hangs.
    pub fn recognise(&mut self, uri: &str, poison_ppm: u64, times: u64) -> (u64, Result<Vec<u8>, Failure>) {
        let took = self.rng.within(5 * MILLISECOND, 120 * MILLISECOND) * times;
        let nature = xxh3_64(uri.as_bytes());
        if nature % 1_000_000 >= poison_ppm {
            return (took, Ok(answer(uri)));
        }
        let failed = |cause, why| Err(Failure::new(cause, why));
        match nature / 1_000_000 % BAD_KINDS {
            0 => (took, failed(v1::Cause::Input, "not an image")),
            1 => (took, failed(v1::Cause::Crashed, "the recogniser died")),
            2 => (HANGS_FOR, failed(v1::Cause::Timeout, "no answer in time")),
            _ if self.rng.chance(500_000) => {
                let causes = [
                    v1::Cause::Recogniser,
                    v1::Cause::Memory,
                    v1::Cause::Setup,
                    v1::Cause::Source,
                ];
                (
                    took,
                    failed(causes[(nature >> 40) as usize % causes.len()], "bad luck"),
                )
            }
            _ => (took, Ok(answer(uri))),
        }
    }

    /// How long the fetch of a photo takes, in µs.
    pub fn fetch(&mut self) -> u64 {
        self.rng.within(MILLISECOND, 20 * MILLISECOND)
    }
}

/// The answer of the simulated recogniser for a photo.
pub fn answer(uri: &str) -> Vec<u8> {
    format!("{:016x}", xxh3_64(uri.as_bytes())).into_bytes()
}
