//! Clusters with TLS: a running cluster changes to TLS, people and programs get credentials and lose them, and each
//! process runs on a host of its own.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use rebound_tests::cluster::{TIMEOUT_S, command};
use rebound_tests::process::can_make_hosts;
use rebound_tests::process::{Finished, run};
use rebound_tests::{Cluster, Deadline, tree};
use serde_json::Value;

/// The exit code of `rebound` if the servers refuse the caller.
const DENIED: i32 = 5;

/// A user with a separate settings folder, as if on a separate machine.
struct Person {
    home: PathBuf,
    servers: String,
}

impl Person {
    fn new(cluster: &Cluster, name: &str) -> Person {
        let home = cluster.dir().join(name);
        fs::create_dir(&home).expect("a folder can be made");
        Person {
            home,
            servers: cluster.addresses(),
        }
    }

    fn rebound(&self, args: &[&str]) -> Finished {
        let mut command = command("rebound", &self.home);
        command.env("REBOUND_SERVERS", &self.servers).args(args);
        run(&mut command, Deadline::seconds(2 * TIMEOUT_S))
    }

    /// Checks that the servers refuse a command, with these words.
    #[track_caller]
    fn is_refused(&self, args: &[&str], words: &str) {
        let done = self.rebound(args);
        assert_eq!(done.code, Some(DENIED), "{args:?}: {done:?}");
        assert!(done.stderr.contains(words), "{args:?}: {done:?}");
    }

    #[track_caller]
    fn succeeds(&self, args: &[&str]) -> Finished {
        let done = self.rebound(args);
        assert_eq!(done.code, Some(0), "{args:?}: {done:?}");
        done
    }

    /// The person's name, role, environment and kind of login by `rebound whoami`, and when the login expires.
    #[track_caller]
    fn who(&self, more: &[&str]) -> (String, Option<String>) {
        let done = self.succeeds(&[&["whoami", "-o", "json"], more].concat());
        let who: Value = serde_json::from_str(&done.stdout).expect("JSON");
        let words =
            ["name", "role", "environment", "login"].map(|field| who[field].as_str().expect("a text"));
        (words.join(" "), who["expires_at"].as_str().map(str::to_owned))
    }
}

fn replace_in(path: &Path, from: &str, to: &str) {
    let text = fs::read_to_string(path).expect("it can be read");
    assert!(text.contains(from), "{text}");
    fs::write(path, text.replace(from, to)).expect("it can be written");
}

/// Submits a job of one photo and waits for it, to prove that the cluster works meanwhile.
#[track_caller]
fn works(cluster: &Cluster) {
    let answer = cluster.json(0, &["submit", "file:///a.jpg", "--recogniser", "noop", "--wait"]);
    assert_eq!(answer[0]["succeeded"], 1, "{answer}");
}

/// Creates a user and returns the invitation. The first admin, whose credentials are in the folder `root`, does this.
#[track_caller]
fn invite(cluster: &Cluster, root: &str, name: &str, more: &[&str]) -> String {
    let args = [&["user", "add", name, "--credentials", root], more].concat();
    let invitation = cluster.json(0, &args);
    invitation["invitation"].as_str().expect("a text").to_owned()
}

#[track_caller]
fn rows(cluster: &Cluster, args: &[&str]) -> Vec<Value> {
    let rows = cluster.json(0, args);
    rows.as_array().expect("a list").clone()
}

/// Checks that the audit log has the changes and refusals so far, and that `audit verify` notices a changed export.
#[track_caller]
fn is_in_the_audit_log(cluster: &Cluster) {
    let has = |args: &[&str], what: &str, refused: &str| {
        let text = |one: &Value, field: &str| one[field].as_str().unwrap_or_default().to_owned();
        let fits = |one: &Value| text(one, "what").contains(what) && text(one, "refused").contains(refused);
        rows(cluster, &[&["audit", "list", "--limit", "1000"], args].concat())
            .iter()
            .any(fits)
    };
    // Servers collect refusals for some seconds before they write them to the audit log. So wait.
    cluster.wait_until(
        || has(&["--refused", "--user", "ada"], "Jobs/List", "revoked"),
        "the refusal of a revoked user in the audit log",
    );
    assert!(has(
        &["--refused"],
        "Operator/Members",
        "needs the role monitor or admin"
    ));
    assert!(has(&["--refused"], "Access/Enrol", "used up"));
    assert!(has(&["--user", "grace"], "user shop of environment default", ""));
    assert!(has(&["--environment", "north"], "photos: 1", ""));
    assert!(has(&["--user", "ada"], "user ada of environment north", ""));
    let export = cluster.rebound(&["audit", "export"]).stdout;
    assert!(!export.contains("file://"), "{export}");
    let file = cluster.dir().join("export");
    fs::write(&file, &export).expect("it can be written");
    let file = file.display().to_string();
    let whole = cluster.json(0, &["audit", "verify", &file]);
    assert_eq!(whole["compared"], export.lines().count(), "{whole}");
    replace_in(Path::new(&file), "\"actor\":\"ada\"", "\"actor\":\"eve\"");
    let changed = cluster.rebound(&["audit", "verify", &file]);
    assert!(
        changed.code == Some(1) && changed.stderr.contains("was changed"),
        "{changed:?}"
    );
}

/// An admin gives a program a token and a place, and takes the token back.
fn a_tenant_is_confined(cluster: &Cluster) {
    let app = Person::new(cluster, "app");
    let folder = app.home.join("credentials").display().to_string();
    let add = [
        "user",
        "add",
        "app",
        "--in-environment",
        "south",
        "--role",
        "submitter",
    ];
    let added = cluster.json(0, &[&add[..], &["--token", "--save", &folder]].concat());
    assert_eq!(added["environment"], "south");
    let status = || cluster.rebound(&["operator", "status"]).stdout;
    cluster.wait_until(
        || status().contains("environments without photo places"),
        "the warning",
    );

    cluster.json(
        0,
        &["operator", "environment", "set", "south", "--photos", "/south"],
    );
    let submit = |photo| {
        [
            "submit",
            photo,
            "--recogniser",
            "noop",
            "--wait",
            "--credentials",
            &folder,
        ]
    };
    app.succeeds(&submit("file:///south/a.jpg"));
    let refused = app.rebound(&submit("file:///south2/a.jpg"));
    assert!(
        refused.stderr.contains("is in no place of environment south"),
        "{refused:?}"
    );

    cluster.json(
        0,
        &["user", "token", "revoke", added["id"].as_str().expect("an id")],
    );
    app.is_refused(
        &["job", "list", "--credentials", &folder],
        "the token is not valid",
    );

    // A certificate ends with its user's role, and the refusal says so.
    let add = |role| cluster.json(0, &["user", "add", "app", "--role", role]);
    app.succeeds(&["login", add("reader")["invitation"].as_str().expect("a text")]);
    add("submitter");
    app.is_refused(&["job", "list"], "its user has got another role");
}

/// An admin revokes the worker `secure`, and the invitation in this file.
fn a_worker_is_revoked(cluster: &Cluster, invitation: &Path) {
    cluster.json(0, &["worker", "revoke", "secure"]);
    let is_revoked = |one: &Value| one["name"] == "secure";
    assert!(!rows(cluster, &["worker", "list"]).iter().any(is_revoked));
    assert_eq!(rows(cluster, &["worker", "token", "list"]).len(), 1);
    cluster.json(
        0,
        &["worker", "token", "revoke", &invitation.display().to_string()],
    );
    assert!(rows(cluster, &["worker", "token", "list"]).is_empty());
}

#[test]
fn a_running_cluster_moves_to_tls_and_people_get_and_lose_access() {
    let mut cluster = Cluster::start();
    cluster.start_agent("plain", 1, None, &[]);
    works(&cluster);

    // Restart one server after the other with TLS, while the others still work without it.
    for at in 0..3 {
        replace_in(
            cluster.config(at),
            "[store]",
            "[tls]\nmode = \"optional\"\n[store]",
        );
        assert_eq!(cluster.stop_server(at), Some(0));
        let invitation = cluster.data_dir(0).join(format!("tls/invitation-{}", at + 1));
        let invitation = invitation.display().to_string();
        match at {
            0 => cluster.start_server(at, &["--create-authority"]),
            _ => cluster.start_server(at, &["--invitation", &invitation]),
        }
        cluster.converge();
        works(&cluster);
    }

    // The first admin invites a second admin. From here on, `cluster` runs commands as the second admin, unless a
    // command names other credentials.
    let root = cluster.data_dir(0).join("tls/admin").display().to_string();
    let own = cluster.json(
        0,
        &["login", &invite(&cluster, &root, "grace", &["--role", "admin"])],
    );
    assert!(
        own["name"]
            .as_str()
            .is_some_and(|name| name.ends_with("/client/default/admin/grace")),
        "{own}"
    );
    let token = cluster.json(0, &["worker", "token", "create", "--uses", "2"]);
    let invitation = cluster.dir().join("workers");
    fs::write(&invitation, token["invitation"].as_str().expect("a text")).expect("it can be written");
    cluster.start_agent(
        "secure",
        1,
        None,
        &["--invitation", &invitation.display().to_string()],
    );

    // While TLS is optional, a caller without credentials may list jobs. Once it is required, everybody needs them.
    let stranger = Person::new(&cluster, "stranger");
    stranger.succeeds(&["job", "list"]);
    let (who, expires) = stranger.who(&[]);
    assert!(who.ends_with(" admin default none") && expires.is_none(), "{who}");
    for at in 0..3 {
        replace_in(cluster.config(at), "\"optional\"", "\"required\"");
        assert_eq!(cluster.stop_server(at), Some(0));
        cluster.restart_server(at);
        cluster.converge();
    }
    stranger.is_refused(&["job", "list"], "speaks TLS only; run `rebound login`");
    cluster.wait_until(
        || {
            cluster
                .worker("secure")
                .is_some_and(|worker| worker["state"] == "active")
        },
        "the worker with a certificate",
    );
    works(&cluster);

    // Each user may do only what the user's role allows, and only in the user's own environment.
    let ada = Person::new(&cluster, "ada");
    let code = invite(
        &cluster,
        &root,
        "ada",
        &["--role", "reader", "--environment", "north"],
    );
    ada.succeeds(&["login", &code]);
    stranger.is_refused(&["login", &code], "used up");
    let (who, expires) = ada.who(&[]);
    assert!(
        who == "ada reader north certificate" && expires.is_some(),
        "{who}"
    );
    let jobs: Value =
        serde_json::from_str(&ada.succeeds(&["job", "list", "-o", "json"]).stdout).expect("JSON");
    assert_eq!(jobs, Value::Array(Vec::new()), "the jobs of others");
    let submit = ["submit", "s3://north/b.jpg", "--recogniser", "noop", "--wait"];
    // The message ends here: it does not suggest a retry.
    ada.is_refused(&submit, "this needs the role submitter; yours is reader\n");
    ada.is_refused(
        &["operator", "members"],
        "needs the role monitor or admin; yours is reader",
    );
    ada.succeeds(&[
        "login",
        &invite(
            &cluster,
            &root,
            "ada",
            &["--role", "submitter", "--environment", "north"],
        ),
    ]);
    ada.succeeds(&submit);
    // Answers to Ada must hide real log indexes, which would reveal how much other environments write.
    let said = |args: &[&str]| -> Value {
        let done = ada.succeeds(&[args, &["-o", "json"]].concat());
        serde_json::from_str(&done.stdout).expect("JSON")
    };
    let ping = said(&["operator", "ping"]);
    assert_eq!((&ping["count"], &ping["index"]), (&1.into(), &0.into()));
    let job = said(&["job", "list"])[0]["job"].to_string();
    let result = &said(&["job", "results", &job])[0];
    assert_eq!(
        (&result["outcome"], &result["given"]),
        (&"succeeded".into(), &1.into())
    );
    let seen = ada
        .succeeds(&["operator", "environment", "list", "-o", "json"])
        .stdout;
    assert!(seen.contains("north") && !seen.contains("default"), "{seen}");
    let costs = ada
        .succeeds(&["cost", "report", "--by", "environment", "-o", "json"])
        .stdout;
    assert!(!costs.contains("default"), "{costs}");

    // Admins see Ada's jobs only if they name Ada's environment, or ask for all.
    let sees = |more: &[&str]| {
        rows(&cluster, &[&["job", "list"], more].concat())
            .iter()
            .any(|one| one["job"].as_u64() == job.parse().ok())
    };
    assert!(!sees(&[]) && sees(&["--in-environment", "north"]));
    assert!(sees(&["--all-environments"]));
    let table = cluster.rebound(&["job", "list", "--all-environments"]).stdout;
    assert!(
        ["ENVIRONMENT", "north", "default"]
            .iter()
            .all(|word| table.contains(word)),
        "{table}"
    );
    let shown = cluster.rebound(&["job", "show", &job]);
    assert!(
        shown.code == Some(4) && shown.stderr.contains("add --in-environment north"),
        "{shown:?}"
    );
    // Ada learns nothing of other environments.
    ada.is_refused(&["job", "list", "--all-environments"], "needs the role admin");
    let foreign = ada.rebound(&[
        "job",
        "show",
        &rows(&cluster, &["job", "list"])[0]["job"].to_string(),
    ]);
    assert!(
        foreign.code == Some(4) && !foreign.stderr.contains("default"),
        "{foreign:?}"
    );
    let other = ["job", "list", "--in-environment", "default"];
    ada.is_refused(
        &other,
        "you belong to environment \"north\"; only admins may name another one",
    );

    // A program presents a token instead of a certificate.
    let shop = Person::new(&cluster, "shop");
    let token = invite(&cluster, &root, "shop", &["--role", "submitter", "--token"]);
    let folder = shop.home.join("credentials");
    fs::create_dir(&folder).expect("a folder can be made");
    fs::copy(Path::new(&root).join("ca.pem"), folder.join("ca.pem")).expect("it can be copied");
    let secret = token.rsplit('/').next().expect("a secret");
    fs::write(folder.join("token"), secret).expect("it can be written");
    let folder = folder.display().to_string();
    shop.succeeds(&[&submit[..], &["--credentials", &folder]].concat());
    let (who, expires) = shop.who(&["--credentials", &folder]);
    assert_eq!(who, "shop submitter default token");
    let is_its = |one: &Value| one["kind"] == "token" && one["expires"].as_str() == expires.as_deref();
    assert!(
        rows(&cluster, &["user", "list"]).iter().any(is_its),
        "{expires:?}"
    );

    let is_noted = |one: &Value| one["kind"] == "token" && one["at"].is_string();
    cluster.wait_until(
        || rows(&cluster, &["user", "list"]).iter().any(is_noted),
        "the token's last use",
    );

    // Once a user is revoked, all servers refuse the certificate or token.
    cluster.json(0, &["user", "revoke", "ada", "--environment", "north"]);
    cluster.json(0, &["user", "revoke", "shop"]);
    ada.is_refused(&["job", "list"], "revoked");
    shop.is_refused(
        &["job", "list", "--credentials", &folder],
        "the token is not valid",
    );
    is_in_the_audit_log(&cluster);
    let status = cluster.rebound(&["operator", "status"]).stdout;
    assert!(
        status.contains("Certificates of servers are valid until"),
        "{status}"
    );
    for file in fs::read_dir(cluster.data_dir(0))
        .expect("there is data")
        .flatten()
    {
        let mode = file.metadata().expect("it is there").permissions().mode();
        assert_eq!(
            mode & 0o077,
            0,
            "{} is for its owner alone",
            file.path().display()
        );
    }
    stranger.succeeds(&["job", "list", "--credentials", &root]);
    cluster.json(0, &["user", "revoke", "root"]);
    stranger.is_refused(&["job", "list", "--credentials", &root], "revoked");

    // Without any login, a server's own certificate invites a new admin.
    let server = cluster.data_dir(1).join("tls").display().to_string();
    stranger.succeeds(&["login", &invite(&cluster, &server, "hope", &["--role", "admin"])]);
    stranger.succeeds(&["operator", "members"]);

    a_tenant_is_confined(&cluster);
    let backup = cluster.dir().join("backup").display().to_string();
    cluster.json(0, &["operator", "snapshot", "save", &backup]);
    cluster.json(0, &["operator", "transfer-leader"]);
    let is_recorded = |what: &str| {
        let fits = |one: &Value| one["what"].as_str().is_some_and(|text| text.contains(what));
        rows(&cluster, &["audit", "list", "--user", "grace", "--limit", "1000"])
            .iter()
            .any(fits)
    };
    cluster.wait_until(
        || is_recorded("a backup of all data") && is_recorded("the lead goes to"),
        "the backup and the transfer in the audit log",
    );
    works(&cluster);
    a_worker_is_revoked(&cluster, &invitation);
    cluster.close();
}

#[test]
fn a_burst_on_separate_hosts_survives_its_leader() {
    if !can_make_hosts() {
        return;
    }
    let dir = tempfile::tempdir().expect("a folder");
    let recognisers = tree::root().join("agent/recognisers").display().to_string();
    let mut dev = command("rebound", dir.path());
    dev.args(["dev", "--hosts", "--burst", "1000", "--recogniser", "grocery81"]);
    dev.args([
        "--recognisers",
        &recognisers,
        "--kill-leader",
        "40",
        "--kill-worker",
        "60",
        "-o",
        "json",
    ]);
    let done = run(&mut dev, Deadline::seconds(400));
    assert_eq!(done.code, Some(0), "{done:?}");
    let figures: Value = serde_json::from_str(&done.stdout).expect("JSON was asked for");
    assert_eq!(
        (&figures["photos"], &figures["succeeded"]),
        (&1000.into(), &1000.into()),
        "{figures}"
    );
    assert_eq!(figures["recorded_twice"], 0);
    assert_eq!(figures["acknowledged_lost"], 0);
}
