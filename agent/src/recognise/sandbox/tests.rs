use std::collections::BTreeMap;
use std::process::Command;

use rebound_needs::Need;

use super::filter;
use super::user::User;

const UNIT: &str = include_str!("../../../../deploy/systemd/rebound-agent.service");

/// Settings of the unit that take nothing from a program in the sandbox. Think about each new one before you add it.
#[rustfmt::skip]
const HARMLESS: &[&str] = &[
    // They concern the agent alone.
    "User", "Environment", "ExecStart", "StateDirectory", "StateDirectoryMode", "Restart", "RestartSec",
    "RestartPreventExitStatus", "KillMode", "TimeoutStopSec", "OOMPolicy", "RemoveIPC", "SystemCallErrorNumber",
    // The sandbox shows none of these files, or has its own.
    "ProtectSystem", "ProtectHome", "ProtectProc", "ProtectControlGroups", "PrivateTmp", "PrivateUsers", "PrivateMounts",
    // The sandbox sets the same itself.
    "CapabilityBoundingSet", "NoNewPrivileges", "LimitCORE", "RestrictRealtime", "SystemCallArchitectures", "UMask",
];

/// What the sandbox's filter answers to a call with this first argument.
fn answer(number: u32, argument: u32) -> u32 {
    let (program, mut at, mut word) = (filter::program(), 0, 0);
    loop {
        let step = &program[at * 8..][..8];
        let value = u32::from_ne_bytes(step[4..].try_into().unwrap());
        let jump = |is_true: bool| usize::from(step[if is_true { 2 } else { 3 }]);
        let code = u32::from(u16::from_ne_bytes([step[0], step[1]]));
        match (code & 7, code & 0xf0, value) {
            (libc::BPF_RET, ..) => return value,
            (libc::BPF_LD, _, filter::AT_NUMBER) => word = number,
            (libc::BPF_LD, _, filter::AT_ARCH) => word = filter::ARCH,
            (libc::BPF_LD, _, filter::AT_ARGUMENT) => word = argument,
            (libc::BPF_JMP, libc::BPF_JEQ, _) => at += jump(word == value),
            (libc::BPF_JMP, libc::BPF_JGE, _) => at += jump(word >= value),
            (libc::BPF_JMP, libc::BPF_JSET, _) => at += jump(word & value != 0),
            other => panic!("{other:?}"),
        }
        at += 1;
    }
}

/// The numbers of this machine's calls and kinds of sockets, by their names in C.
fn numbers() -> BTreeMap<String, u32> {
    let flags = "-E -dM -include sys/syscall.h -include sys/socket.h -x c /dev/null";
    let output = Command::new("cc").args(flags.split(' ')).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let macros = BTreeMap::from_iter(
        text.lines()
            .filter_map(|line| line.strip_prefix("#define ")?.split_once(' ')),
    );
    let number = |name| {
        std::iter::successors(Some(name), |name| macros.get(name).copied())
            .take(9)
            .last()
    };
    let numbered = macros
        .keys()
        .filter_map(|name| Some((name.to_string(), number(name)?.parse().ok()?)));
    numbered.collect()
}

/// The calls that a word of `SystemCallFilter=` stands for.
fn calls(word: &str) -> Option<Vec<String>> {
    if !word.starts_with('@') {
        return Some(vec![word.to_owned()]);
    }
    let listed = Command::new("systemd-analyze")
        .args(["syscall-filter", word])
        .output();
    let text = String::from_utf8(Need::SYSTEMD.found(listed.ok())?.stdout).unwrap();
    let members = text.lines().skip(1).map(str::trim);
    let members = members.filter(|line| !line.is_empty() && !line.starts_with('#'));
    let all = members.map(calls).collect::<Option<Vec<_>>>()?.concat();
    assert!(!all.is_empty(), "{word}");
    Some(all)
}

#[test]
fn the_unit_takes_nothing_that_the_sandbox_leaves() {
    let numbers = numbers();
    let is_allowed = |call: &str, argument| {
        let number = numbers.get(&format!("SYS_{call}"));
        number.is_some_and(|number| answer(*number, argument) == libc::SECCOMP_RET_ALLOW)
    };
    assert!(is_allowed("read", 0) && is_allowed("clone", libc::CLONE_VM as u32));
    let section = UNIT
        .split_once("[Service]")
        .unwrap()
        .1
        .split_once("[Install]")
        .unwrap()
        .0;
    let settings = section.lines().filter(|line| !line.starts_with(['#', ' ']));
    for (name, value) in settings.filter_map(|line| line.split_once('=')) {
        let refused = match name {
            "SystemCallFilter" => value
                .strip_prefix('~')
                .expect("a list of allowed calls ages, and glibc does not"),
            "ProtectClock" => "@clock",
            "ProtectKernelModules" => "@module",
            "PrivateDevices" => "@raw-io",
            "LockPersonality" => "personality",
            "RestrictNamespaces" => {
                assert_eq!(value, "user mnt pid net ipc uts", "the sandbox needs these");
                assert!(!is_allowed("clone", libc::CLONE_NEWUSER as u32));
                "unshare setns clone3"
            }
            "RestrictAddressFamilies" => {
                let kept = Vec::from_iter(value.split(' ').map(|family| numbers[family]));
                for family in 0..64 {
                    assert_eq!(
                        is_allowed("socket", family),
                        kept.contains(&family),
                        "family {family}"
                    );
                }
                ""
            }
            "TasksMax" if value == "infinity" => "",
            _ if HARMLESS.contains(&name) => "",
            _ => panic!("{name}={value} may take something from a pushed program"),
        };
        for word in refused.split_whitespace() {
            let Some(calls) = calls(word) else { return };
            for call in calls {
                assert!(
                    !is_allowed(&call, 0),
                    "the sandbox allows {call}, and {name} does not"
                );
            }
        }
    }
}

#[test]
fn users_are_found_as_docker_finds_them() {
    let passwd = "root:x:0:0:root:/root:/bin/sh\n\napp:x:1000:1001::/home/app:/bin/sh";
    let found = |stated| {
        let user =
            User::find(stated, passwd, "root:x:0:\nstaff:x:50:app").map_err(|error| error.to_string())?;
        assert!(
            user.passwd.contains(&format!("{}:x:{}:", user.name, user.uid)),
            "{user:?}"
        );
        assert!(user.passwd.ends_with(passwd) && user.group.contains(&format!(":x:{}:", user.gid)));
        Ok::<_, String>(format!("{} {} {} {}", user.name, user.uid, user.gid, user.home))
    };
    for (stated, expected) in [
        (None, "nobody 65534 65534 /tmp"),
        (Some(""), "root 0 0 /root"),
        (Some("app"), "app 1000 1001 /home/app"),
        (Some("1000"), "app 1000 1001 /home/app"),
        (Some("app:staff"), "app 1000 50 /home/app"),
        (Some("7:8"), "user 7 8 /"),
        (Some("7"), "user 7 0 /"),
    ] {
        assert_eq!(found(stated).as_deref(), Ok(expected));
    }
    assert!(
        found(Some("ada"))
            .unwrap_err()
            .contains("/etc/passwd has no such name")
    );
    assert!(found(Some("app:guests")).unwrap_err().contains("/etc/group"));
}
