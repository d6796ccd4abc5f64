//! Byzantine nodes.

use std::{net::SocketAddrV4, ops::Range};

/// A single adversary that controls all Byzantine nodes of an overlay.
pub trait Adversary: Clone {
    /// Handles a datagram received by the adversary's node `own`.
    fn receive(&mut self, now: u64, own: u32, from: SocketAddrV4, datagram: &[u8], post: &mut Post);

    /// Handles a wake-up requested with [`Post::wake`].
    fn wake(&mut self, now: u64, own: u32, post: &mut Post) {
        let _ = (now, own, post);
    }
}

/// The adversary of an overlay without Byzantine nodes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Honest;

impl Adversary for Honest {
    fn receive(&mut self, _: u64, _: u32, _: SocketAddrV4, _: &[u8], _: &mut Post) {}
}

/// The actions that an adversary requests.
#[derive(Clone, Debug, Default)]
pub struct Post {
    pub(super) bytes: Vec<u8>,
    pub(super) datagrams: Vec<(u32, SocketAddrV4, Range<usize>)>,
    pub(super) wakes: Vec<(u64, u32)>,
}

impl Post {
    /// Sends the bytes that `write` appends to `to`, with node `from` as the source. This may be any node, since
    /// sources can be spoofed.
    pub fn send(&mut self, from: u32, to: SocketAddrV4, write: impl FnOnce(&mut Vec<u8>)) {
        let start = self.bytes.len();
        write(&mut self.bytes);
        self.datagrams.push((from, to, start..self.bytes.len()));
    }

    /// Returns the queued datagrams: claimed source, destination and payload.
    pub fn sent(&self) -> impl Iterator<Item = (u32, SocketAddrV4, &[u8])> {
        let datagrams = self.datagrams.iter();
        datagrams.map(|(from, to, range)| (*from, *to, &self.bytes[range.clone()]))
    }

    /// Requests a wake-up of the adversary's node `own` at `at`.
    pub fn wake(&mut self, at: u64, own: u32) {
        self.wakes.push((at, own));
    }
}
