//! What the kernel offers for a TCP socket beyond the standard library. Only Linux is asked.

use std::time::Duration;
use tokio::net::TcpStream;

/// The state of the sending side.
pub(super) struct Sending {
    /// Bytes that the peer has acknowledged since the start, in order or not. Short segments
    /// behind a gap count as full ones.
    pub(super) delivered: u64,
    /// Segments that were sent again since the start.
    pub(super) resent: u32,
    pub(super) unsent: u64,
    /// Bytes per second that the kernel's own controller allows.
    pub(super) rate: u64,
    /// Smoothed over about eight acknowledgements.
    pub(super) round_trip: Duration,
    pub(super) round_trip_min: Duration,
}

/// Bounds the unsent bytes, and chooses a controller. A kernel may refuse either.
#[cfg(target_os = "linux")]
pub(super) fn tune(socket: &TcpStream, crosses_internet: bool) {
    /// Enough to keep a gigabit busy until the writer wakes.
    const UNSENT_BYTES_MAX: u32 = 256 << 10;

    let socket = socket2::SockRef::from(socket);
    let mut tuned = socket.set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
    if crosses_internet {
        // Unlike the usual default, BBR keeps its rate when a radio loses packets.
        tuned = tuned.and(socket.set_tcp_congestion(b"bbr"));
    }
    if let Err(error) = tuned {
        tracing::trace!(%error, "a TCP socket keeps a default of the system");
    }
}

/// `None` if the connection has ended, or if the kernel does not tell.
#[cfg(target_os = "linux")]
pub(super) fn sending(socket: &TcpStream) -> Option<Sending> {
    use std::os::fd::AsRawFd;
    const ESTABLISHED: u8 = 1;

    // SAFETY: the struct consists of integers.
    let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
    let mut len = size_of_val(&info) as libc::socklen_t;
    // SAFETY: the socket is open, and the kernel writes at most `len` bytes to `info`.
    let status = unsafe {
        libc::getsockopt(
            socket.as_raw_fd(),
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            (&raw mut info).cast(),
            &raw mut len,
        )
    };
    // Old kernels and emulators leave the later fields at zero.
    let is_valid = status == 0 && info.tcpi_state == ESTABLISHED && info.tcpi_min_rtt != 0;
    let out_of_order = u64::from(info.tcpi_sacked) * u64::from(info.tcpi_snd_mss);
    is_valid.then(|| Sending {
        delivered: info.tcpi_bytes_acked + out_of_order,
        resent: info.tcpi_total_retrans,
        unsent: info.tcpi_notsent_bytes.into(),
        rate: info.tcpi_pacing_rate,
        round_trip: Duration::from_micros(info.tcpi_rtt.into()),
        round_trip_min: Duration::from_micros(info.tcpi_min_rtt.into()),
    })
}

#[cfg(not(target_os = "linux"))]
pub(super) fn tune(_: &TcpStream, _: bool) {}

#[cfg(not(target_os = "linux"))]
pub(super) fn sending(_: &TcpStream) -> Option<Sending> {
    None
}
