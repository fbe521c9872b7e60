//! The messages between the daemon and a cell's `init`, on a socket that no task can reach.
//!
//! `init` begins with [`Report::Made`]. The daemon sends an [`Order`], and gets another report.
//! Then it sends single bytes, or [`NEXT`] with another order. When its end closes, the cell ends. After an upgrade, `init` may be
//! newer than the daemon.

use crate::variables::Variables;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use serde::{Deserialize, Serialize};
use std::{
    io::{self, BufRead, BufReader, IoSlice, IoSliceMut, Write},
    mem::MaybeUninit,
    os::{
        fd::{AsFd, OwnedFd},
        unix::net::UnixStream,
    },
    path::PathBuf,
};

pub const STOP: u8 = b's';
pub const CONTINUE: u8 = b'c';
pub const TERMINATE: u8 = b't';
pub const NEXT: u8 = b'n';

const REPORT_BYTES_MAX: usize = 1024;
const DESCRIPTOR_BYTES: usize = rustix::cmsg_space!(ScmRights(5));
#[cfg(target_os = "linux")]
const CLOSE_ON_EXEC: RecvFlags = RecvFlags::CMSG_CLOEXEC;
#[cfg(not(target_os = "linux"))]
const CLOSE_ON_EXEC: RecvFlags = RecvFlags::empty();

/// A command, and all that it gets.
#[derive(Default, Serialize, Deserialize)]
pub struct Order {
    pub command: Vec<String>,
    /// Only for the command. `LD_PRELOAD` must reach neither bubblewrap nor `init`.
    pub variables: Variables,
    /// Commands without which it must not start.
    pub needs: Vec<String>,
    pub has_proxy: bool,
    /// Whether a folder of the cell may hold a socket of the device.
    pub may_see_sockets: bool,
    /// Whether the cell outlasts the command, which then has streams of its own.
    #[serde(default)]
    pub may_follow: bool,
    /// Where it runs, unless that is the task's own folder.
    #[serde(default)]
    pub folder: Option<PathBuf>,
    /// Where it may write besides the usual places.
    #[serde(default)]
    pub writable: Vec<PathBuf>,
}

impl Order {
    pub fn send(&self, mut channel: &UnixStream) -> io::Result<()> {
        writeln!(channel, "{}", serde_json::to_string(self)?)
    }

    pub fn receive(channel: &UnixStream) -> io::Result<Self> {
        let mut line = String::new();
        BufReader::new(channel).read_line(&mut line)?;
        Ok(serde_json::from_str(&line)?)
    }
}

#[derive(Serialize, Deserialize)]
pub enum Report {
    /// Bubblewrap has mounted everything. Comes with the cell's mount namespace.
    Made,
    /// Comes with the command's standard input, and its other streams if the cell outlasts it. For
    /// the first command, the cell's `/proc` follows, and any listener for the proxy.
    Started,
    /// One of the order's `needs`.
    Lacks(String),
    NotFound,
    NotStarted(String),
}

impl Report {
    pub fn send(&self, channel: &UnixStream, descriptors: Vec<OwnedFd>) -> io::Result<()> {
        let descriptors: Vec<_> = descriptors.iter().map(AsFd::as_fd).collect();
        let mut space = [MaybeUninit::uninit(); DESCRIPTOR_BYTES];
        let mut attached = SendAncillaryBuffer::new(&mut space);
        attached.push(SendAncillaryMessage::ScmRights(&descriptors));
        let text = serde_json::to_vec(self)?;
        sendmsg(
            channel,
            &[IoSlice::new(&text)],
            &mut attached,
            SendFlags::empty(),
        )?;
        Ok(())
    }

    pub fn receive(channel: &UnixStream) -> io::Result<(Self, Vec<OwnedFd>)> {
        let mut space = [MaybeUninit::uninit(); DESCRIPTOR_BYTES];
        let mut attached = RecvAncillaryBuffer::new(&mut space);
        let mut text = [0; REPORT_BYTES_MAX];
        let received = rustix::io::retry_on_intr(|| {
            recvmsg(
                channel,
                &mut [IoSliceMut::new(&mut text)],
                &mut attached,
                CLOSE_ON_EXEC,
            )
        })?;
        let descriptors = match attached.drain().next() {
            Some(RecvAncillaryMessage::ScmRights(descriptors)) => descriptors.collect(),
            _ => Vec::new(),
        };
        Ok((
            serde_json::from_slice(&text[..received.bytes])?,
            descriptors,
        ))
    }
}
