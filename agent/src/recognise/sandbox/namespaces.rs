//! What the recogniser's process does to itself, so that its programs inherit it: namespaces and limits.

use std::os::fd::AsRawFd;
use std::{fs, io};

use super::user::NOBODY;
use super::{owned, succeeds};

/// The network of a recogniser's program.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Network {
    /// A new one that has only a loopback interface.
    Own,
    /// That of this machine. Only a first load gets it, never a worker's process.
    Machine,
}

/// Moves this process into namespaces of its own, in which it may mount. The process must have one thread. It loses the
/// special rights that it had, also if it belongs to root.
pub fn enter(network: Network) -> io::Result<()> {
    let own_network = if network == Network::Own {
        libc::CLONE_NEWNET
    } else {
        0
    };
    // SAFETY: the calls touch no memory of this process.
    let (user, group) = unsafe { (libc::geteuid(), libc::getegid()) };
    // SAFETY: as above.
    succeeds(unsafe { libc::unshare(libc::CLONE_NEWUSER | libc::CLONE_NEWNS | own_network) })?;
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("{NOBODY} {user} 1"))?;
    fs::write("/proc/self/gid_map", format!("{NOBODY} {group} 1"))?;
    if network == Network::Machine {
        return Ok(());
    }
    // Docker too opens the ports below 1024. Where /proc/sys is read-only, all other ports still work.
    let _ = fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0");
    // SAFETY: all-zero bytes are a valid request, and the kernel only reads it.
    unsafe {
        let socket = owned(libc::socket(
            libc::AF_INET,
            libc::SOCK_DGRAM | libc::SOCK_CLOEXEC,
            0,
        ))?;
        let mut request: libc::ifreq = std::mem::zeroed();
        request.ifr_name[..2].copy_from_slice(&[b'l' as libc::c_char, b'o' as libc::c_char]);
        request.ifr_ifru.ifru_flags = libc::IFF_UP as libc::c_short;
        succeeds(libc::ioctl(socket.as_raw_fd(), libc::SIOCSIFFLAGS, &request))
    }
}

/// Replaces the limits that a shell or a unit has handed down. A lower hard limit stays, since only root could raise it.
pub fn set_limits() -> io::Result<()> {
    let limits = [
        (libc::RLIMIT_NOFILE, 65_536),
        (libc::RLIMIT_STACK, 8 << 20),
        (libc::RLIMIT_MEMLOCK, 8 << 20),
        (libc::RLIMIT_CORE, 0),
        (libc::RLIMIT_RTPRIO, 0),
        (libc::RLIMIT_NICE, 0),
    ];
    for (resource, wanted) in limits {
        // SAFETY: all-zero bytes are a valid limit, and it outlives both calls.
        unsafe {
            let mut limit: libc::rlimit = std::mem::zeroed();
            succeeds(libc::getrlimit(resource, &mut limit))?;
            limit.rlim_cur = limit.rlim_max.min(wanted);
            // Programs that recurse deeply ask for a larger stack.
            if resource != libc::RLIMIT_STACK {
                limit.rlim_max = limit.rlim_cur;
            }
            succeeds(libc::setrlimit(resource, &limit))?;
        }
    }
    // SAFETY: the call touches no memory of this process.
    unsafe { libc::umask(0o022) };
    Ok(())
}
