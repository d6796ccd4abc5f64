//! The states of a TCP socket.

use super::{Common, Receive};
use crate::kernel::{Direction, Result, WOULD_BLOCK, errno, error_number, poll_once, unsupported};
use holdfast_host::{BoxFuture, Listener, Stream};
use libc::{EPOLLERR, EPOLLHUP, EPOLLIN, EPOLLOUT, EPOLLRDHUP, c_int};
use std::{
    io,
    mem::{self, MaybeUninit},
    net::SocketAddr,
    pin::Pin,
    task::{Context, Poll},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The maximum number of bytes that become readable at once.
const CHUNK_BYTES: usize = 16 << 10;

#[derive(Default)]
pub(super) struct Tcp {
    state: State,
    /// The error that the next call reports, or 0.
    error: c_int,
}

#[derive(Default)]
enum State {
    /// It is new, or its connection attempt has failed.
    #[default]
    Closed,
    /// The simulator reserves a port only by listening on it.
    Bound {
        listener: Listener,
        is_port_chosen: bool,
    },
    Listening {
        listener: Listener,
        next: Option<Stream>,
    },
    Connecting(BoxFuture<'static, io::Result<Stream>>),
    Connected(Connection),
}

struct Connection {
    stream: Stream,
    /// The bytes that the program can read now. The simulator delivers them in parts of random length.
    inbox: Vec<u8>,
    is_read_closed: bool,
    is_write_closed: bool,
    /// Whether it has been reset or has timed out.
    has_failed: bool,
    /// The notifier's number of changes when a write last found the window full.
    full_at: Option<u64>,
}

impl Connection {
    /// Moves the next part of the received bytes to the inbox. Returns false if there is none, and no news of the end.
    fn fill(&mut self, common: &Common, error: &mut c_int) -> bool {
        if self.is_read_closed {
            return false;
        }
        let mut chunk = [MaybeUninit::uninit(); CHUNK_BYTES];
        let mut chunk = ReadBuf::uninit(&mut chunk);
        match Pin::new(&mut self.stream)
            .poll_read(&mut Context::from_waker(&common.waker), &mut chunk)
        {
            Poll::Pending => return false,
            Poll::Ready(Ok(())) if chunk.filled().is_empty() => self.is_read_closed = true,
            Poll::Ready(Ok(())) => self.inbox.extend(chunk.filled()),
            Poll::Ready(Err(cause)) => {
                self.is_read_closed = true;
                self.fail(&cause, error);
            }
        }
        true
    }

    /// Records the end of the connection. Only the first call to notice it reports the cause.
    fn fail(&mut self, cause: &io::Error, error: &mut c_int) {
        self.is_write_closed = true;
        if !mem::replace(&mut self.has_failed, true) {
            *error = error_number(cause);
        }
    }
}

impl Tcp {
    pub fn connected(common: &Common, stream: Stream) -> Tcp {
        let connection = Connection {
            stream,
            inbox: Vec::new(),
            is_read_closed: false,
            is_write_closed: false,
            has_failed: false,
            full_at: None,
        };
        let tcp = Tcp {
            state: State::Connected(connection),
            error: 0,
        };
        if common.options.keepalive().is_some() {
            tcp.update_keepalive(common);
        }
        tcp
    }

    /// Takes over what has happened in the simulator, which then notifies the socket of what happens next.
    fn advance(&mut self, common: &Common) {
        match &mut self.state {
            State::Listening {
                listener,
                next: next @ None,
            } => {
                if let Poll::Ready(Ok((stream, _))) = poll_once(listener.accept(), &common.waker) {
                    *next = Some(stream);
                }
            }
            State::Connecting(attempt) => match poll_once(attempt, &common.waker) {
                Poll::Pending => {}
                Poll::Ready(Ok(stream)) => {
                    *self = Tcp::connected(common, stream);
                    self.advance(common);
                }
                Poll::Ready(Err(cause)) => {
                    self.state = State::Closed;
                    self.error = error_number(&cause);
                }
            },
            State::Connected(connection) if connection.inbox.is_empty() => {
                connection.fill(common, &mut self.error);
            }
            _ => {}
        }
    }

    pub fn bind(&mut self, common: &Common, address: SocketAddr) -> Result<()> {
        let State::Closed = self.state else {
            return errno(libc::EINVAL);
        };
        let request = common.process.machine.host.network.listen(address);
        let Poll::Ready(listener) = poll_once(request, &common.waker) else {
            unreachable!("a running process binds at once");
        };
        self.state = State::Bound {
            listener: listener?,
            is_port_chosen: address.port() != 0,
        };
        Ok(())
    }

    pub fn listen(&mut self, common: &Common) -> Result<()> {
        if let State::Closed = self.state {
            self.bind(common, common.wildcard())?;
        }
        self.state = match mem::take(&mut self.state) {
            State::Bound { listener, .. } => State::Listening {
                listener,
                next: None,
            },
            other => other,
        };
        common.notifier.notify();
        match self.state {
            State::Listening { .. } => Ok(()),
            _ => errno(libc::EINVAL),
        }
    }

    pub fn accept(&mut self, common: &Common) -> Result<Stream> {
        self.advance(common);
        let State::Listening { next, .. } = &mut self.state else {
            return errno(libc::EINVAL);
        };
        let stream = next.take().ok_or(WOULD_BLOCK)?;
        // The simulator no longer has the waker, so whoever watches the socket must poll it again.
        common.notifier.notify();
        Ok(stream)
    }

    pub fn connect(&mut self, common: &Common, address: SocketAddr) -> Result<()> {
        self.advance(common);
        match self.state {
            State::Bound {
                is_port_chosen: true,
                ..
            } => {
                return unsupported("connecting from a chosen port is not simulated");
            }
            State::Closed | State::Bound { .. } => self.check_error()?,
            State::Connecting(_) => return errno(libc::EALREADY),
            State::Listening { .. } | State::Connected(_) => return errno(libc::EISCONN),
        }

        self.state = State::Connecting(common.process.machine.host.network.connect(address));
        self.advance(common);
        errno(libc::EINPROGRESS)
    }

    pub fn finish_connect(&mut self, common: &Common) -> Result<()> {
        self.advance(common);
        match self.state {
            State::Connecting(_) => Err(WOULD_BLOCK),
            State::Connected(_) => Ok(()),
            _ => self.check_error(),
        }
    }

    pub fn local_address(&mut self, common: &Common) -> Option<SocketAddr> {
        self.advance(common);
        match &self.state {
            State::Bound { listener, .. } | State::Listening { listener, .. } => {
                Some(listener.local_addr())
            }
            State::Connected(connection) => Some(connection.stream.local_addr()),
            State::Closed | State::Connecting(_) => None,
        }
    }

    pub fn peer_address(&mut self, common: &Common) -> Option<SocketAddr> {
        self.advance(common);
        match &self.state {
            State::Connected(connection) if !connection.has_failed => {
                Some(connection.stream.peer_addr())
            }
            _ => None,
        }
    }

    /// Returns the pending error number or 0, and clears it.
    pub fn take_error(&mut self, common: &Common) -> c_int {
        self.advance(common);
        mem::take(&mut self.error)
    }

    fn check_error(&mut self) -> Result<()> {
        match mem::take(&mut self.error) {
            0 => Ok(()),
            error => errno(error),
        }
    }

    pub fn receive(&mut self, common: &Common, buffer: &mut [u8], mode: Receive) -> Result<usize> {
        self.advance(common);
        let connection = match &mut self.state {
            State::Connected(connection) => connection,
            State::Connecting(_) => return Err(WOULD_BLOCK),
            _ => return self.check_error().and(errno(libc::ENOTCONN)),
        };
        if connection.inbox.is_empty() && !buffer.is_empty() {
            if !connection.is_read_closed {
                return Err(WOULD_BLOCK);
            }
            return self.check_error().map(|()| 0);
        }

        // A program may peek until enough bytes have arrived.
        while mode == Receive::Peek
            && connection.inbox.len() < buffer.len()
            && connection.fill(common, &mut self.error)
        {}
        let count = buffer.len().min(connection.inbox.len());
        buffer[..count].copy_from_slice(&connection.inbox[..count]);
        if mode == Receive::Peek {
            return Ok(count);
        }

        connection.inbox.drain(..count);
        // After a short read, tokio waits for an event. The next part counts as having just arrived.
        if connection.inbox.is_empty() && connection.fill(common, &mut self.error) {
            common.notifier.notify();
        }
        Ok(count)
    }

    pub fn send(&mut self, common: &Common, bytes: &[u8]) -> Result<usize> {
        self.advance(common);
        self.check_error()?;
        let connection = match &mut self.state {
            State::Connected(connection) if !connection.is_write_closed => connection,
            State::Connecting(_) => return Err(WOULD_BLOCK),
            _ => return errno(libc::EPIPE),
        };

        // After a short write, tokio waits for an event. So only a full window may shorten it.
        let mut context = Context::from_waker(&common.waker);
        let mut written = 0;
        while written < bytes.len() {
            match Pin::new(&mut connection.stream).poll_write(&mut context, &bytes[written..]) {
                Poll::Ready(Ok(count)) => written += count,
                Poll::Pending => {
                    connection.full_at = Some(common.notifier.changes());
                    return if written > 0 {
                        Ok(written)
                    } else {
                        Err(WOULD_BLOCK)
                    };
                }
                Poll::Ready(Err(_)) if connection.is_read_closed => {
                    connection.fail(&io::ErrorKind::BrokenPipe.into(), &mut self.error);
                    break;
                }
                Poll::Ready(Err(cause)) => {
                    connection.fail(&cause, &mut self.error);
                    break;
                }
            }
        }
        self.check_error().map(|()| written)
    }

    pub fn shutdown(&mut self, common: &Common, direction: Direction) -> Result<()> {
        self.advance(common);
        let State::Connected(
            connection @ Connection {
                has_failed: false, ..
            },
        ) = &mut self.state
        else {
            return errno(libc::ENOTCONN);
        };
        common.notifier.notify();
        if direction == Direction::Read {
            connection.is_read_closed = true;
            return Ok(());
        }

        connection.is_write_closed = true;
        match Pin::new(&mut connection.stream)
            .poll_shutdown(&mut Context::from_waker(&common.waker))
        {
            Poll::Ready(Ok(())) => Ok(()),
            _ => errno(libc::ENOTCONN),
        }
    }

    pub fn events(&mut self, common: &Common) -> c_int {
        self.advance(common);
        let only_if = |condition: bool, events: c_int| if condition { events } else { 0 };
        let events = match &self.state {
            State::Closed | State::Bound { .. } => EPOLLOUT | EPOLLHUP,
            State::Listening { next, .. } => only_if(next.is_some(), EPOLLIN),
            State::Connecting(_) => 0,
            State::Connected(connection) => {
                only_if(!connection.inbox.is_empty(), EPOLLIN)
                    | only_if(
                        connection.full_at != Some(common.notifier.changes()),
                        EPOLLOUT,
                    )
                    | only_if(connection.is_read_closed, EPOLLIN | EPOLLRDHUP)
                    | only_if(
                        connection.is_read_closed && connection.is_write_closed,
                        EPOLLHUP,
                    )
            }
        };
        events | only_if(self.error != 0, EPOLLERR)
    }

    pub fn update_keepalive(&self, common: &Common) {
        if let State::Connected(Connection { stream, .. }) = &self.state {
            let context = &common.process.context;
            context.set_keepalive(
                stream.local_addr(),
                stream.peer_addr(),
                common.options.keepalive(),
            );
        }
    }

    /// Resets the connection if closing it must not look like a normal end.
    pub fn prepare_close(&self, common: &Common) {
        let stream = match &self.state {
            State::Listening {
                next: Some(stream), ..
            } => stream,
            State::Connected(connection)
                if !connection.inbox.is_empty() || common.options.resets_on_close() =>
            {
                &connection.stream
            }
            _ => return,
        };
        let context = &common.process.context;
        if context.is_alive() {
            context.reset(stream.local_addr(), stream.peer_addr());
        }
    }
}
