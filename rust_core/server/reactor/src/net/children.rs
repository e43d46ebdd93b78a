//! Recognizes the node's own child processes among the clients of a Unix socket.
//!
//! They connect to a socket in the abstract namespace, which needs no file, and so has no permissions either.

use std::os::fd::{AsRawFd, BorrowedFd};

/// The address of such a client. It needs no password.
pub const CHILD: &str = "child";

/// Whether the peer of a Unix socket is a child of this process, and runs as the same user.
pub(super) fn is_child(socket: BorrowedFd<'_>) -> bool {
    peer_of(socket).is_some_and(|peer| {
        peer.uid == rustix::process::geteuid().as_raw() && is_running_child(peer.pid)
    })
}

fn is_running_child(pid: i32) -> bool {
    use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
    // This fails for any other process. It neither blocks nor reaps.
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    Pid::from_raw(pid).is_some_and(|pid| matches!(waitid(WaitId::Pid(pid), options), Ok(None)))
}

/// A peer in another PID namespace has the process id 0, which the type in `rustix` cannot hold.
#[allow(unsafe_code)]
fn peer_of(socket: BorrowedFd<'_>) -> Option<libc::ucred> {
    let mut peer = libc::ucred { pid: 0, uid: 0, gid: 0 };
    let mut size = size_of::<libc::ucred>() as libc::socklen_t;
    let value = (&raw mut peer).cast();
    // SAFETY: the socket is open, and `value` points to `size` writable bytes.
    let result = unsafe {
        libc::getsockopt(
            socket.as_raw_fd(),
            libc::SOL_SOCKET,
            libc::SO_PEERCRED,
            value,
            &raw mut size,
        )
    };
    (result == 0).then_some(peer)
}
