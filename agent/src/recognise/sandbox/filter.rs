//! The filter of a program's system calls, as a program for seccomp. Start with [`program`].
//!
//! It refuses all that the agent's unit refuses, and a test holds both against each other. Of two filters the later one
//! chooses the error. So a program cannot tell whether the unit is there.

use libc::*;

/// These fail with `EPERM`. Docker refuses nearly all of them too.
#[rustfmt::skip]
const REFUSED: &[c_long] = &[
    // They concern the whole machine.
    SYS_acct, SYS_adjtimex, SYS_clock_adjtime, SYS_clock_settime, SYS_settimeofday, SYS_delete_module, SYS_finit_module,
    SYS_init_module, SYS_kexec_file_load, SYS_kexec_load, SYS_reboot, SYS_swapoff, SYS_swapon, SYS_syslog, SYS_vhangup,
    SYS_nfsservctl, SYS_quotactl, SYS_quotactl_fd, SYS_open_by_handle_at, SYS_fanotify_init, SYS_fanotify_mark,
    // They change the sandbox.
    SYS_mount, SYS_umount2, SYS_pivot_root, SYS_chroot, SYS_fsconfig, SYS_fsmount, SYS_fsopen, SYS_fspick,
    SYS_mount_setattr, SYS_move_mount, SYS_open_tree, SYS_setns, SYS_unshare, SYS_personality,
    // They reach into other processes, or into the keys of the agent's user.
    SYS_ptrace, SYS_pidfd_getfd, SYS_perf_event_open, SYS_lookup_dcookie, SYS_add_key, SYS_keyctl, SYS_request_key,
    // They expose much of the kernel. io_uring also makes calls that no filter sees.
    SYS_bpf, SYS_userfaultfd, SYS_io_uring_setup, SYS_io_uring_enter, SYS_io_uring_register,
];

/// Calls that only x86-64 has: access to hardware, and obsolete ones.
#[cfg(target_arch = "x86_64")]
#[rustfmt::skip]
const REFUSED_HERE: &[c_long] = &[
    SYS_ioperm, SYS_iopl, SYS_modify_ldt, SYS__sysctl, SYS_afs_syscall, SYS_getpmsg, SYS_putpmsg, SYS_security,
    SYS_sysfs, SYS_tuxcall, SYS_uselib, SYS_ustat, SYS_vserver,
    // create_module, get_kernel_syms and query_module
    174, 177, 178,
];
#[cfg(not(target_arch = "x86_64"))]
const REFUSED_HERE: &[c_long] = &[];

/// These succeed, and do nothing. The sandbox has one user, and servers such as nginx end if they cannot become another.
#[rustfmt::skip]
const IGNORED: &[c_long] = &[
    SYS_setuid, SYS_setgid, SYS_setreuid, SYS_setregid, SYS_setresuid, SYS_setresgid, SYS_setgroups, SYS_fchown,
    SYS_fchownat,
    #[cfg(target_arch = "x86_64")] SYS_chown,
    #[cfg(target_arch = "x86_64")] SYS_lchown,
];

/// The kinds of sockets that a program gets. Some others, such as `AF_VSOCK`, would lead out of its network.
pub const FAMILIES: [c_int; 4] = [AF_UNIX, AF_INET, AF_INET6, AF_NETLINK];

/// The kernel's name for calls of this architecture. A program for 32 bits has other numbers, and is ended.
pub const ARCH: u32 = if cfg!(target_arch = "x86_64") {
    0xc000_003e
} else {
    0xc000_00b7
};

/// From this number on, calls are those of x32.
const OTHER_CALLS: u32 = 0x4000_0000;

/// Places in `seccomp_data`, in bytes. The last is the lower half of the first argument.
pub const AT_NUMBER: u32 = 0;
pub const AT_ARCH: u32 = 4;
pub const AT_ARGUMENT: u32 = 16;

/// The filter, as bubblewrap's `--seccomp` reads it.
pub fn program() -> Vec<u8> {
    let step = |code: u32, if_true: u8, if_false: u8, value: u32| {
        [
            &(code as u16).to_ne_bytes()[..],
            &[if_true, if_false],
            &value.to_ne_bytes(),
        ]
        .concat()
    };
    let load = |at| step(BPF_LD | BPF_W | BPF_ABS, 0, 0, at);
    let end = |result| step(BPF_RET | BPF_K, 0, 0, result);
    let fail = |errno: c_int| end(SECCOMP_RET_ERRNO | errno as u32);
    let allow = || end(SECCOMP_RET_ALLOW);
    // Runs the steps `then`, which must end the filter, if the loaded word passes the test.
    let when = |test: u32, value: u32, then: Vec<u8>| {
        [
            step(
                BPF_JMP | test | BPF_K,
                0,
                (then.len() / size_of::<sock_filter>()) as u8,
                value,
            ),
            then,
        ]
        .concat()
    };
    let on_call = |number: c_long, then| when(BPF_JEQ, number as u32, then);
    let families = FAMILIES
        .map(|family| when(BPF_JEQ, family as u32, allow()))
        .concat();
    let no_new_user = when(BPF_JSET, CLONE_NEWUSER as u32, fail(EPERM));
    let mut steps = vec![
        load(AT_ARCH),
        step(BPF_JMP | BPF_JEQ | BPF_K, 1, 0, ARCH),
        end(SECCOMP_RET_KILL_PROCESS),
        load(AT_NUMBER),
        when(BPF_JGE, OTHER_CALLS, end(SECCOMP_RET_KILL_PROCESS)),
        on_call(
            SYS_socket,
            [load(AT_ARGUMENT), families, fail(EAFNOSUPPORT)].concat(),
        ),
        // All other namespaces need a capability, and only a new user would have one.
        on_call(SYS_clone, [load(AT_ARGUMENT), no_new_user, allow()].concat()),
        // A filter cannot read this call's flags. Libraries then use `clone`.
        on_call(SYS_clone3, fail(ENOSYS)),
    ];
    steps.extend(
        REFUSED
            .iter()
            .chain(REFUSED_HERE)
            .map(|number| on_call(*number, fail(EPERM))),
    );
    steps.extend(IGNORED.iter().map(|number| on_call(*number, fail(0))));
    steps.push(allow());
    steps.concat()
}
