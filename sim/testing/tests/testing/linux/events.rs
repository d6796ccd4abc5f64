//! epoll, eventfd and pipes.
#![allow(unsafe_code, reason = "the standard library has no epoll and eventfd")]

use super::{block_on, errno};
use libc::{
    EAGAIN, EEXIST, ENOENT, EPERM, EPIPE, EPOLL_CTL_ADD, EPOLL_CTL_DEL, EPOLL_CTL_MOD, EPOLLET,
    EPOLLHUP, EPOLLIN, EPOLLONESHOT, EPOLLOUT, EPOLLRDHUP, c_int,
};
use std::{
    fs::File,
    io::{self, Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    os::fd::{AsRawFd, FromRawFd},
    path::Path,
    thread,
    time::Duration,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

on_both!(
    level_edge_and_one_shot,
    changing_interests,
    no_descriptor_starves,
    events_of_a_stream,
    counters,
    pipes,
    socket_pairs,
    a_second_runtime,
);

const FOR_EVER: c_int = -1;

fn own(descriptor: c_int) -> File {
    assert!(descriptor >= 0);
    // SAFETY: the descriptor is new.
    unsafe { File::from_raw_fd(descriptor) }
}

fn eventfd(count: u32, flags: c_int) -> File {
    // SAFETY: the call takes no pointers.
    own(unsafe { libc::eventfd(count, flags | libc::EFD_NONBLOCK) })
}

fn add(mut counter: &File, amount: u64) {
    counter.write_all(&amount.to_ne_bytes()).unwrap();
}

fn take(mut counter: &File) -> io::Result<u64> {
    let mut bytes = [0; 8];
    counter
        .read_exact(&mut bytes)
        .map(|()| u64::from_ne_bytes(bytes))
}

struct Epoll(File);

impl Epoll {
    fn new() -> Epoll {
        // SAFETY: the call takes no pointers.
        Epoll(own(unsafe { libc::epoll_create1(0) }))
    }

    fn control(&self, operation: c_int, target: &impl AsRawFd, events: c_int) -> io::Result<()> {
        let mut event = libc::epoll_event {
            events: events as u32,
            u64: target.as_raw_fd() as u64,
        };
        // SAFETY: the pointer is valid.
        match unsafe {
            libc::epoll_ctl(
                self.0.as_raw_fd(),
                operation,
                target.as_raw_fd(),
                &mut event,
            )
        } {
            0 => Ok(()),
            _ => Err(io::Error::last_os_error()),
        }
    }

    /// Returns the next descriptor with its events.
    fn next(&self, timeout_ms: c_int) -> Option<(c_int, c_int)> {
        let mut event = libc::epoll_event { events: 0, u64: 0 };
        // SAFETY: the pointer is valid for one event.
        let count = unsafe { libc::epoll_wait(self.0.as_raw_fd(), &mut event, 1, timeout_ms) };
        assert!(count >= 0);
        (count == 1).then_some((event.u64 as c_int, event.events as c_int))
    }

    fn events(&self, timeout_ms: c_int) -> c_int {
        self.next(timeout_ms).map_or(0, |(_, events)| events)
    }
}

fn level_edge_and_one_shot(_: &Path) {
    for (mode, expected) in [
        (0, [0, 1, 1, 1]),
        (EPOLLET, [0, 1, 0, 1]),
        (EPOLLONESHOT, [0, 1, 0, 0]),
    ] {
        let epoll = Epoll::new();
        let counter = eventfd(0, 0);
        epoll
            .control(EPOLL_CTL_ADD, &counter, EPOLLIN | mode)
            .unwrap();
        let reported = [0, 1, 0, 1].map(|amount| {
            if amount > 0 {
                add(&counter, amount);
            }
            epoll.events(1)
        });
        assert_eq!(reported, expected.map(|count| count * EPOLLIN));

        epoll
            .control(EPOLL_CTL_MOD, &counter, EPOLLIN | mode)
            .unwrap();
        assert_eq!(epoll.events(0), EPOLLIN);
    }
}

fn changing_interests(directory: &Path) {
    let epoll = Epoll::new();
    let counter = eventfd(1, 0);
    let file = File::create(directory.join("file")).unwrap();
    assert_eq!(errno(epoll.control(EPOLL_CTL_ADD, &file, EPOLLIN)), EPERM);
    assert_eq!(
        errno(epoll.control(EPOLL_CTL_MOD, &counter, EPOLLIN)),
        ENOENT
    );

    // A new interest wakes a thread that is already waiting.
    thread::scope(|scope| {
        let waiter = scope.spawn(|| epoll.events(FOR_EVER));
        thread::sleep(Duration::from_millis(5));
        epoll.control(EPOLL_CTL_ADD, &counter, EPOLLIN).unwrap();
        assert_eq!(waiter.join().unwrap(), EPOLLIN);
    });
    assert_eq!(
        errno(epoll.control(EPOLL_CTL_ADD, &counter, EPOLLIN)),
        EEXIST
    );

    let outer = Epoll::new();
    outer.control(EPOLL_CTL_ADD, &epoll.0, EPOLLIN).unwrap();
    assert_eq!(outer.events(0), EPOLLIN);
    epoll.control(EPOLL_CTL_DEL, &counter, 0).unwrap();
    assert_eq!((epoll.events(0), outer.events(0)), (0, 0));
}

fn no_descriptor_starves(_: &Path) {
    let epoll = Epoll::new();
    let counters = [(); 3].map(|()| eventfd(1, 0));
    for counter in &counters {
        epoll.control(EPOLL_CTL_ADD, counter, EPOLLIN).unwrap();
    }
    let mut reported = [(); 3].map(|()| epoll.next(0).unwrap().0);
    let mut expected = counters.each_ref().map(File::as_raw_fd);
    reported.sort_unstable();
    expected.sort_unstable();
    assert_eq!(reported, expected);
}

fn events_of_a_stream(_: &Path) {
    let epoll = Epoll::new();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    epoll
        .control(EPOLL_CTL_ADD, &listener, EPOLLIN | EPOLLOUT)
        .unwrap();
    assert_eq!(epoll.events(0), 0);
    let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    assert_eq!(epoll.events(FOR_EVER), EPOLLIN);

    let (mut server, _) = listener.accept().unwrap();
    epoll
        .control(EPOLL_CTL_ADD, &server, EPOLLIN | EPOLLOUT)
        .unwrap();
    assert_eq!(epoll.events(0), EPOLLOUT);
    epoll
        .control(EPOLL_CTL_MOD, &server, EPOLLIN | EPOLLRDHUP | EPOLLET)
        .unwrap();
    client.write_all(b"x").unwrap();
    assert_eq!(epoll.events(FOR_EVER), EPOLLIN);
    assert_eq!(epoll.events(0), 0);

    server.read_exact(&mut [0]).unwrap();
    client.shutdown(Shutdown::Write).unwrap();
    assert_eq!(epoll.events(FOR_EVER), EPOLLIN | EPOLLRDHUP);
    server.shutdown(Shutdown::Write).unwrap();
    assert_eq!(epoll.events(FOR_EVER), EPOLLIN | EPOLLRDHUP | EPOLLHUP);
}

fn counters(_: &Path) {
    let counter = eventfd(1, 0);
    add(&counter, 2);
    assert_eq!(take(&counter).unwrap(), 3);
    assert_eq!(errno(take(&counter)), EAGAIN);

    let semaphore = eventfd(2, libc::EFD_SEMAPHORE);
    assert_eq!(
        [(); 3].map(|()| take(&semaphore).ok()),
        [Some(1), Some(1), None]
    );
}

fn pipes(_: &Path) {
    let (reader, mut writer) = io::pipe().unwrap();
    let writer = thread::spawn(move || writer.write_all(&[b'x'; 200_000]));
    assert_eq!(io::read_to_string(reader).unwrap().len(), 200_000);
    writer.join().unwrap().unwrap();

    let (reader, mut writer) = io::pipe().unwrap();
    drop(reader);
    assert_eq!(errno(writer.write(b"x")), EPIPE);
}

fn socket_pairs(_: &Path) {
    block_on(async {
        let (mut one, mut other) = tokio::net::UnixStream::pair().unwrap();
        let writer = tokio::spawn(async move {
            one.write_all(&[7; 500_000]).await.unwrap();
            one.shutdown().await.unwrap();
            one.read_u8().await.unwrap()
        });
        assert_eq!(other.read_to_end(&mut Vec::new()).await.unwrap(), 500_000);
        other.write_u8(9).await.unwrap();
        assert_eq!(writer.await.unwrap(), 9);
    });
}

/// This is what `#[tokio::main]` and blocking clients do.
fn a_second_runtime(_: &Path) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let client = thread::spawn(move || {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        runtime.block_on(async {
            tokio::net::TcpStream::connect(address)
                .await?
                .read_u8()
                .await
        })
    });
    listener.accept().unwrap().0.write_all(&[9]).unwrap();
    assert_eq!(client.join().unwrap().unwrap(), 9);
}
