//! A virtual network of Linux namespaces joined by a bridge. Each server, each agent and this process has its own
//! namespace and IP address, like a separate host. Packets are dropped by iptables rules in the receiver's namespace.
//! The network disappears when this process ends.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use rebound_console::exit::Failure;
use serde::Serialize;

use super::process::Host;
use super::root::run;

/// The programs that the network of namespaces needs.
pub const TOOLS: [&str; 2] = ["ip", "mount"];
/// All programs that the network needs if it must also drop packets.
pub const TOOLS_TO_CUT: [&str; 3] = ["ip", "iptables", "mount"];
/// Where `ip netns` keeps the names of namespaces.
const NAMES: &str = "/run/netns";
/// The name of the bridge, which is in the namespace of this process.
const BRIDGE: &str = "bridge0";
/// The last byte of this process's IP address. The address is outside [`OTHERS`], so packet rules that match all
/// servers and agents do not match this process.
const OWN: u8 = 254;
/// The host number (last byte of an IP address) that stands for all agents in [`Network::cut`]. Individual agents have
/// the numbers after it.
pub const AGENTS: u8 = 96;
/// Addresses of all agents.
const AGENTS_AT: &str = "10.77.0.96/27";
/// Maximum number of agents: [`AGENTS_AT`] has no addresses for more.
pub const AGENTS_MAX: u64 = 30;
/// Addresses of all servers and agents, but not of this process.
const OTHERS: &str = "10.77.0.0/25";
/// The iptables chain in which a receiver drops packets. It has this name in each namespace.
const CHAIN: &str = "INPUT";

/// The packet counters of an iptables rule. The kernel may merge several packets before the rule sees them; these count
/// as one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Rule {
    /// The sender's host number (last byte of its IP address). [`AGENTS`] means any agent, and none means any server or
    /// agent.
    pub from: Option<u8>,
    /// The receiver's host number (last byte of its IP address). [`AGENTS`] means one of the agents.
    pub to: u8,
    /// How many packets reached the rule.
    pub came: u64,
    /// How many packets the rule dropped.
    pub dropped: u64,
}

/// The namespaces and their bridge. They end with this process.
pub struct Network {
    servers: u8,
    agents: u8,
}

fn on_bridge(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 77, 0, number)
}

/// The iptables source address for the host with this number. For `AGENTS`, it is the subnet of all agents.
fn source(number: u8) -> String {
    match number {
        AGENTS => AGENTS_AT.to_owned(),
        _ => on_bridge(number).to_string(),
    }
}

fn name(number: u8) -> String {
    format!("n{number}")
}

/// Runs a command in the namespace with this number. `OWN` means the namespace of this process.
fn within(number: u8, line: &str) -> Result<(), Failure> {
    output_within(number, line).map(|_| ())
}

/// Runs a command in a namespace and returns its output.
fn output_within(number: u8, line: &str) -> Result<String, Failure> {
    let name = name(number);
    let inside = ["ip", "netns", "exec", &name];
    let line = line.split_whitespace();
    let line: Vec<&str> = match number {
        OWN => line.collect(),
        _ => inside.into_iter().chain(line).collect(),
    };
    run(&line)
}

impl Network {
    /// The address of this process on the bridge.
    pub const OWN: Ipv4Addr = Ipv4Addr::new(10, 77, 0, OWN);

    /// Creates the network, with these numbers of servers and agents. At most [`AGENTS_MAX`] agents.
    pub fn make(servers: u8, agents: u8) -> Result<Network, Failure> {
        std::fs::create_dir_all(NAMES).map_err(|error| Failure::failed(format!("{NAMES}: {error}")))?;
        within(OWN, &format!("mount -t tmpfs none {NAMES}"))?;
        within(OWN, "ip link set lo up")?;
        within(OWN, &format!("ip link add {BRIDGE} type bridge"))?;
        within(OWN, &format!("ip addr add {}/24 dev {BRIDGE}", on_bridge(OWN)))?;
        within(OWN, &format!("ip link set {BRIDGE} up"))?;
        let network = Network { servers, agents };
        for number in network.numbers() {
            let (name, address) = (name(number), on_bridge(number));
            within(OWN, &format!("ip netns add {name}"))?;
            within(
                OWN,
                &format!("ip link add v{number} type veth peer name eth0 netns {name}"),
            )?;
            within(OWN, &format!("ip link set v{number} master {BRIDGE} up"))?;
            within(number, "ip link set lo up")?;
            within(number, &format!("ip addr add {address}/24 dev eth0"))?;
            within(number, "ip link set eth0 up")?;
        }
        Ok(network)
    }

    fn numbers(&self) -> impl Iterator<Item = u8> + use<> {
        (1..=self.servers).chain(AGENTS + 1..=AGENTS + self.agents)
    }

    fn host(number: u8) -> Host {
        Host {
            address: Some(on_bridge(number)),
            network: Some(PathBuf::from(NAMES).join(name(number))),
            ..Host::default()
        }
    }

    /// Where each server runs: its address and its namespace.
    pub fn servers_at(&self) -> Vec<Host> {
        (1..=self.servers).map(Network::host).collect()
    }

    /// Where each agent runs: its address and its namespace.
    pub fn agents_at(&self) -> Vec<Host> {
        (AGENTS + 1..=AGENTS + self.agents).map(Network::host).collect()
    }

    /// Drops all packets from `from` to `to`. Each is a server's number, or [`AGENTS`] for all agents.
    pub fn cut(&self, from: u8, to: u8) -> Result<(), Failure> {
        let receivers = self
            .numbers()
            .filter(|number| *number == to || (to == AGENTS && *number > AGENTS));
        let from = source(from);
        receivers
            .into_iter()
            .try_for_each(|to| within(to, &format!("iptables -w -A {CHAIN} -s {from} -j DROP")))
    }

    /// Randomly drops this percentage of the packets among all servers and agents, including packets between two
    /// servers.
    pub fn lose(&self, percent: u8) -> Result<(), Failure> {
        let share = format!("0.{percent:02}");
        for number in self.numbers() {
            // The first rule drops nothing: it only counts packets.
            within(number, &format!("iptables -w -A {CHAIN} -s {OTHERS}"))?;
            let some = format!("-m statistic --mode random --probability {share}");
            within(
                number,
                &format!("iptables -w -A {CHAIN} -s {OTHERS} {some} -j DROP"),
            )?;
        }
        Ok(())
    }

    /// Removes all packet rules, so that everything arrives again. Returns what the rules counted.
    pub fn heal(&self) -> Result<Vec<Rule>, Failure> {
        let mut seen = Vec::new();
        for number in self.numbers() {
            let list = output_within(number, &format!("iptables -w -n -v -x -L {CHAIN}"))?;
            // Report every agent's rules with the receiver [`AGENTS`]: it does not matter which agent received the
            // packets.
            seen.extend(rules(number.min(AGENTS), &list)?);
            within(number, &format!("iptables -w -F {CHAIN}"))?;
        }
        Ok(seen)
    }
}

/// Parses the rules of a namespace, as `iptables -nvxL` lists them.
fn rules(to: u8, list: &str) -> Result<Vec<Rule>, Failure> {
    let unknown = |line: &str| Failure::failed(format!("iptables lists a rule that is none of ours: {line}"));
    let (mut rules, mut came) = (Vec::new(), None);
    // Skip the first two lines of the iptables output: the chain's name and the column headings.
    for line in list.lines().skip(2).filter(|line| !line.trim().is_empty()) {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let packets = fields.first().and_then(|field| field.parse().ok());
        let packets: u64 = packets.ok_or_else(|| unknown(line))?;
        if !fields.contains(&"DROP") {
            came = Some(packets);
            continue;
        }
        let of = |number: &u8| fields.contains(&source(*number).as_str());
        let from = (1..=AGENTS).find(of);
        if from.is_none() && !fields.contains(&OTHERS) {
            return Err(unknown(line));
        }
        rules.push(Rule {
            from,
            to,
            came: came.take().unwrap_or(packets),
            dropped: packets,
        });
    }
    Ok(rules)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_read_as_iptables_lists_them() {
        let list = "Chain INPUT (policy ACCEPT 15 packets, 1260 bytes)\n    pkts      bytes target     prot opt in     out     source               destination\n       3      252 DROP       0    --  *      *       10.77.0.2            0.0.0.0/0           \n       0        0 DROP       all  --  *      *       10.77.0.96/27        0.0.0.0/0           \n";
        let rule = |from, dropped| Rule {
            from: Some(from),
            to: 1,
            came: dropped,
            dropped,
        };
        assert_eq!(rules(1, list).unwrap(), [rule(2, 3), rule(AGENTS, 0)]);
        let list = "Chain INPUT (policy ACCEPT 0 packets, 0 bytes)\n    pkts      bytes target     prot opt in     out     source               destination\n    1000    84000            0    --  *      *       10.77.0.0/25         0.0.0.0/0\n     301    25284 DROP       0    --  *      *       10.77.0.0/25         0.0.0.0/0            statistic mode random probability 0.29999999981\n";
        let share = Rule {
            from: None,
            to: 2,
            came: 1000,
            dropped: 301,
        };
        assert_eq!(rules(2, list).unwrap(), [share]);
        assert_eq!(
            rules(2, "Chain INPUT (policy ACCEPT 0 packets, 0 bytes)\n pkts bytes\n").unwrap(),
            []
        );
        assert!(rules(1, "Chain\npkts\n 1 2 DROP 0 -- * * 192.0.2.1 0.0.0.0/0\n").is_err());
    }
}
