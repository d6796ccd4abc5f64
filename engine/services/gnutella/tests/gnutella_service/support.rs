//! Nodes for tests, and sources that misbehave.

use holdfast_gnutella::Sha1;
use holdfast_gnutella_service::{
    DownloadState, DownloadStatus, Found, Gnutella, GnutellaSection, Role, Settings, Share,
};
use holdfast_host::{Host, tokio_host};
use sha1::Digest;
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{SocketAddr, SocketAddrV4, TcpListener, TcpStream},
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::runtime::Runtime;

pub const CHUNK: usize = 16 << 10;
const TIMEOUT: Duration = Duration::from_secs(90);

pub struct World {
    pub host: Host,
    runtime: Runtime,
    directory: tempfile::TempDir,
}

impl World {
    pub fn new() -> World {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .expect("a runtime");
        let directory = tempfile::tempdir().expect("a folder");
        let host = tokio_host::scratch_host(directory.path().to_owned(), runtime.handle().clone());
        World {
            host,
            runtime,
            directory,
        }
    }

    #[track_caller]
    pub fn run<T>(&self, future: impl Future<Output = T>) -> T {
        self.runtime
            .block_on(self.host.timeout(TIMEOUT, future))
            .expect("it ends in time")
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub fn write(&self, name: &str, bytes: &[u8]) {
        let path = self.path(name);
        std::fs::create_dir_all(path.parent().expect("a folder")).expect("made");
        std::fs::write(path, bytes).expect("written");
    }

    pub fn settings(&self, name: &str) -> Settings {
        let section = GnutellaSection {
            listen: "127.0.0.1:0".parse().ok(),
            chunk_bytes: CHUNK as u64,
            ..GnutellaSection::default()
        };
        Settings::new(section, self.path(name))
    }

    pub fn start(&self, name: &str, configure: impl FnOnce(&mut GnutellaSection)) -> Gnutella {
        let mut settings = self.settings(name);
        configure(&mut settings.section);
        let node = self
            .run(Gnutella::start(&self.host, settings))
            .expect("it starts");
        self.run(node.scanned());
        node
    }

    /// Starts a leaf, and waits for its link.
    pub fn leaf(
        &self,
        name: &str,
        hub: &Gnutella,
        configure: impl FnOnce(&mut GnutellaSection),
    ) -> Gnutella {
        let node = self.start(name, |section| {
            section.role = Role::Leaf;
            section.peers = vec![hub.address().to_string()];
            configure(section);
        });
        wait_for("a link", || !node.peers().links.is_empty());
        node
    }

    /// Starts a leaf that shares `quiet river.ogg`.
    pub fn sharer(
        &self,
        name: &str,
        hub: &Gnutella,
        bytes: &[u8],
        configure: impl FnOnce(&mut GnutellaSection),
    ) -> Gnutella {
        self.write(&format!("{name}-files/quiet river.ogg"), bytes);
        self.leaf(name, hub, |section| {
            section.directories = vec![self.path(&format!("{name}-files"))];
            configure(section);
        })
    }

    /// Starts a leaf whose hits for the file lead to a server with scripted responses.
    pub fn front(
        &self,
        name: &str,
        hub: &Gnutella,
        bytes: &[u8],
        respond: impl Fn(usize, usize) -> Vec<u8> + Send + Sync + 'static,
    ) -> Gnutella {
        self.sharer(name, hub, bytes, |section| {
            section.advertise = Some(serve(respond))
        })
    }

    pub fn share(&self, node: &Gnutella, name: &str) {
        self.run(node.share(Share::Path(self.path(name))))
            .expect("shared");
        self.run(node.scanned());
    }

    /// Searches until the file has so many sources.
    pub fn find(&self, node: &Gnutella, sources: usize) -> Found {
        let mut found = None;
        wait_for("sources", || {
            let search = node
                .search("river quiet")
                .and_then(|search| self.run(node.search_ended(&search.id)));
            found = search.ok().and_then(|search| {
                search
                    .results
                    .into_iter()
                    .find(|file| file.sources.len() == sources)
            });
            found.is_some()
        });
        found.expect("it was waited for")
    }

    /// Downloads a file, which must succeed.
    #[track_caller]
    pub fn fetch(&self, node: &Gnutella, bytes: &[u8]) -> DownloadStatus {
        self.run(node.download(hash(bytes), None))
            .expect("it begins");
        let status = self
            .run(node.download_ended(hash(bytes)))
            .expect("it is known");
        assert_eq!(status.state, DownloadState::Done, "{status:?}");
        assert!(std::fs::read(status.path.as_ref().expect("a path")).expect("a file") == bytes);
        status
    }
}

#[track_caller]
pub fn wait_for(description: &str, mut is_so: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_so() {
        assert!(
            began.elapsed() < TIMEOUT,
            "waited in vain for {description}"
        );
        std::thread::sleep(Duration::from_millis(20));
    }
}

pub fn content(length: usize) -> Vec<u8> {
    (0..length).map(|at| (at * 13 + at / 509) as u8).collect()
}

pub fn hash(bytes: &[u8]) -> Sha1 {
    Sha1(sha1::Sha1::digest(bytes).into())
}

/// An answer of HTTP.
pub fn http_response(status: &str, headers: &str, body: &[u8]) -> Vec<u8> {
    [
        format!(
            "HTTP/1.1 {status}\r\n{headers}Content-Length: {}\r\n\r\n",
            body.len()
        )
        .as_bytes(),
        body,
    ]
    .concat()
}

/// The answer that gives a part of a file.
pub fn part(file: &[u8], start: usize, end: usize) -> Vec<u8> {
    let end = end.min(file.len());
    http_response(
        "206 Partial Content",
        &format!(
            "Content-Range: bytes {start}-{}/{}\r\n",
            end - 1,
            file.len()
        ),
        &file[start..end],
    )
}

/// Starts a server that answers each request for a range with what `respond` returns. It closes after a `Connection: close`.
fn serve(respond: impl Fn(usize, usize) -> Vec<u8> + Send + Sync + 'static) -> SocketAddrV4 {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let respond = Arc::new(respond);
    let Ok(SocketAddr::V4(address)) = listener.local_addr() else {
        unreachable!("it listens on IPv4");
    };
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let respond = respond.clone();
            std::thread::spawn(move || {
                for line in BufReader::new(&stream).lines().map_while(Result::ok) {
                    if let Some((first, last)) = line
                        .strip_prefix("Range: bytes=")
                        .and_then(|range| range.split_once('-'))
                    {
                        let bytes = respond(
                            first.parse().expect("a number"),
                            last.parse::<usize>().expect("a number") + 1,
                        );
                        if (&stream).write_all(&bytes).is_err()
                            || bytes.windows(17).any(|text| text == b"Connection: close")
                        {
                            return;
                        }
                    }
                }
            });
        }
    });
    address
}

pub fn connect(node: &Gnutella) -> TcpStream {
    let stream = TcpStream::connect(node.address()).expect("it connects");
    stream.set_read_timeout(Some(TIMEOUT)).expect("set");
    stream
}

/// Sends bytes, and reads until the node closes.
pub fn exchange(node: &Gnutella, request: &[u8]) -> String {
    let mut stream = connect(node);
    let mut response = Vec::new();
    let ended = stream
        .write_all(request)
        .and_then(|()| stream.read_to_end(&mut response));
    assert!(
        !ended.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock),
        "the node does not close"
    );
    String::from_utf8_lossy(&response).into_owned()
}

pub fn get(node: &Gnutella, target: &str, headers: &str) -> String {
    exchange(
        node,
        format!("GET {target} HTTP/1.0\r\n{headers}\r\n").as_bytes(),
    )
}
