//! Pipes and pairs of Unix stream sockets, between the threads of a process.

use super::{Description, Direction, Notifier, Object, Result, WOULD_BLOCK, errno};
use crate::lock;
use libc::{EPOLLERR, EPOLLHUP, EPOLLIN, EPOLLOUT, EPOLLRDHUP, c_int};
use std::{
    collections::VecDeque,
    io::Read,
    sync::{Arc, Mutex},
};

const CAPACITY: usize = 64 << 10;

/// The bytes that travel in one direction.
#[derive(Default)]
struct Channel {
    bytes: VecDeque<u8>,
    /// Whether either end has been closed, so that no more bytes can be written.
    is_closed: bool,
}

type SharedChannel = Arc<Mutex<Channel>>;

/// One end. Both ends share a notifier.
pub(crate) struct Pipe {
    notifier: Arc<Notifier>,
    incoming: Option<SharedChannel>,
    outgoing: Option<SharedChannel>,
}

impl Pipe {
    /// Returns the descriptors for reading and for writing.
    pub fn open(flags: c_int) -> [c_int; 2] {
        let channel = Some(SharedChannel::default());
        Pipe::connect(
            channel,
            None,
            [flags | libc::O_RDONLY, flags | libc::O_WRONLY],
        )
    }

    pub fn open_socket_pair(flags: c_int) -> [c_int; 2] {
        let channel = || Some(SharedChannel::default());
        Pipe::connect(channel(), channel(), [flags | libc::O_RDWR; 2])
    }

    fn connect(
        to_first: Option<SharedChannel>,
        to_second: Option<SharedChannel>,
        flags: [c_int; 2],
    ) -> [c_int; 2] {
        let notifier = Arc::<Notifier>::default();
        let open = |incoming, outgoing, flags| {
            let end = Pipe {
                notifier: notifier.clone(),
                incoming,
                outgoing,
            };
            Description::open(end, notifier.clone(), flags, None)
        };
        [
            open(to_first.clone(), to_second.clone(), flags[0]),
            open(to_second, to_first, flags[1]),
        ]
    }

    fn close(&self, channel: Option<&SharedChannel>) {
        if let Some(channel) = channel {
            lock(channel).is_closed = true;
            self.notifier.notify();
        }
    }
}

impl Object for Pipe {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        let Some(mut channel) = self.incoming.as_deref().map(lock) else {
            return errno(libc::EBADF);
        };
        if channel.bytes.is_empty() && !channel.is_closed && !buffer.is_empty() {
            return Err(WOULD_BLOCK);
        }

        let count = buffer.len().min(channel.bytes.len());
        channel.bytes.read_exact(&mut buffer[..count])?;
        self.notifier.notify();
        Ok(count)
    }

    fn write(&mut self, bytes: &[u8]) -> Result<usize> {
        let Some(mut channel) = self.outgoing.as_deref().map(lock) else {
            return errno(libc::EBADF);
        };
        if channel.is_closed {
            return errno(libc::EPIPE);
        }
        let count = bytes.len().min(CAPACITY - channel.bytes.len());
        // Short messages are never split.
        if count < bytes.len() && (count == 0 || bytes.len() <= libc::PIPE_BUF) {
            return Err(WOULD_BLOCK);
        }

        channel.bytes.extend(&bytes[..count]);
        self.notifier.notify();
        Ok(count)
    }

    fn events(&mut self) -> c_int {
        let incoming = self.incoming.as_deref().map(lock);
        let outgoing = self.outgoing.as_deref().map(lock);
        let mut events = 0;
        if incoming
            .as_ref()
            .is_some_and(|channel| !channel.bytes.is_empty())
        {
            events |= EPOLLIN;
        }
        if outgoing
            .as_ref()
            .is_some_and(|channel| channel.bytes.len() + libc::PIPE_BUF <= CAPACITY)
        {
            events |= EPOLLOUT;
        }

        let closed = [incoming, outgoing].map(|channel| channel.map(|channel| channel.is_closed));
        events
            | match closed {
                [Some(true), None] => EPOLLHUP,
                [None, Some(true)] => EPOLLERR,
                [Some(true), Some(false)] => EPOLLIN | EPOLLRDHUP,
                [Some(true), Some(true)] => EPOLLIN | EPOLLRDHUP | EPOLLHUP,
                _ => 0,
            }
    }

    fn shutdown(&mut self, direction: Direction) -> Result<()> {
        match direction {
            Direction::Read => self.close(self.incoming.as_ref()),
            Direction::Write => self.close(self.outgoing.as_ref()),
        }
        Ok(())
    }
}

impl Drop for Pipe {
    fn drop(&mut self) {
        self.close(self.incoming.as_ref());
        self.close(self.outgoing.as_ref());
    }
}
