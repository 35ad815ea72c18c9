//! Applies `deploy/aws` with Terraform to an AWS account that moto imitates. `tests/reference/terraform_apply.py` says
//! what it checks, what it needs and what it leaves out.

use std::path::Path;
use std::process::Command;

use rebound_scheduler::Config;
use rebound_tests::moto::python;
use rebound_tests::{Deadline, run, tree};

/// Where servers 1, 2 and 3 of the cluster listen for each other.
const PEERS: [&str; 3] = ["10.0.1.10:7411", "10.0.2.10:7411", "10.0.3.10:7411"];

/// The id that the servers give their cluster. Terraform must compute the same id.
fn cluster_id() -> String {
    let mut toml = "cluster = \"shelves\"\nserver = 1\ndata_dir = \"data\"\n[tls]\nmode = \"required\"\n\
         [listen]\nclient = \"0.0.0.0:7401\"\npeer = \"0.0.0.0:7411\"\nhttp = \"127.0.0.1:7421\"\n"
        .to_owned();
    for (id, peer) in (1..).zip(PEERS) {
        toml += &format!("[[members]]\nid = {id}\npeer = \"{peer}\"\nclient = \"10.0.{id}.10:7401\"\n");
    }
    let config = Config::parse(&toml, Path::new("server-1.toml")).expect("a configuration");
    config.cluster_id().0
}

/// `make test-long` runs this test.
mod long {
    use super::*;

    #[test]
    #[ignore = "takes a minute or more: make test-long"]
    fn terraform_makes_what_launches_need_and_takes_it_down() {
        let Some(python) = python() else { return };
        let mut apply = Command::new(python);
        apply.arg(tree::root().join("tests/reference/terraform_apply.py"));
        apply.arg(cluster_id()).args(PEERS);
        let done = run(&mut apply, Deadline::seconds(300));
        assert_eq!(done.code, Some(0), "{}{}", done.stdout, done.stderr);
        if let Some(why) = done
            .stdout
            .lines()
            .find_map(|line| line.strip_prefix("skipped: "))
        {
            rebound_needs::Need::TERRAFORM.skip(why);
        }
    }
}
