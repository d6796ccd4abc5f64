//! A minimal blocking HTTP client. Unlike a library, it can send malformed requests and checks the response's framing.

use crate::TIMEOUT;
use serde_json::Value;
use std::{
    collections::BTreeMap,
    io::{BufRead, BufReader, Read, Write},
    net::{Shutdown, SocketAddr, TcpStream},
    time::{Duration, Instant},
};

/// The client address of a node.
#[derive(Clone, Copy, Debug)]
pub struct Endpoint {
    /// The address of the client port.
    pub address: SocketAddr,
}

impl Endpoint {
    /// Opens a connection.
    pub fn connect(&self) -> TcpStream {
        connect(self.address)
    }

    /// Sends bytes, closes the sending side, and reads until the node closes the connection.
    pub fn raw(&self, bytes: &[u8]) -> Vec<u8> {
        raw(self.address, bytes)
    }

    /// Sends a whole request and reads until the node ends the connection. The sending side stays open, because a server
    /// may treat a half-closed connection as a client that has left.
    pub fn exchange(&self, request: &[u8]) -> String {
        let mut stream = self.connect();
        stream.write_all(request).expect("sent");
        let mut response = String::new();
        stream
            .read_to_string(&mut response)
            .expect("a complete response");
        response
    }

    /// Sends a `GET` request.
    pub fn get(&self, target: &str) -> Response {
        self.request("GET", target, &[], b"")
    }

    /// Writes a key of the key-value store.
    pub fn put(&self, key: &str, value: &str) -> Response {
        self.request("PUT", &format!("/v1/kv/keys/{key}"), &[], value.as_bytes())
    }

    /// Sends a `POST` request with a JSON body.
    pub fn post(&self, target: &str, body: &str) -> Response {
        let json = "Content-Type: application/json";
        self.request("POST", target, &[json], body.as_bytes())
    }

    /// Sends a request on a new connection, and reads the response.
    pub fn request(&self, method: &str, target: &str, headers: &[&str], body: &[u8]) -> Response {
        let mut request = format!(
            "{method} {target} HTTP/1.1\r\nHost: node\r\nConnection: close\r\nContent-Length: {}\r\n",
            body.len()
        );
        for header in headers {
            request.push_str(header);
            request.push_str("\r\n");
        }
        request.push_str("\r\n");
        let mut stream = self.connect();
        // The node may reject the request and close the connection before it has read everything.
        let _ = stream.write_all(request.as_bytes());
        let _ = stream.write_all(body);
        Response::read(stream, method)
    }

    /// Returns whether the health check succeeds.
    pub fn is_healthy(&self) -> bool {
        self.get("/healthz").status == 200
    }

    /// Returns the value of a metric.
    pub fn metric(&self, name: &str) -> u64 {
        let text = String::from_utf8(self.get("/metrics").body).expect("text");
        let value = text
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        let value = value.unwrap_or_else(|| panic!("no {name} in\n{text}"));
        value.parse().expect("a number")
    }

    /// Reads a streamed response to its end. Returns its headers and its body.
    pub fn stream(&self, target: &str, headers: &[&str]) -> (BTreeMap<String, String>, String) {
        let response = self.request("GET", target, headers, b"");
        assert_eq!(response.status, 200, "{target}");
        assert_eq!(response.headers["transfer-encoding"], "chunked");
        (
            response.headers,
            String::from_utf8(response.body).expect("UTF-8"),
        )
    }

    /// Waits until the node reports that it is ready.
    pub fn wait_until_ready(&self) {
        wait_for("a node that is ready", || self.get("/readyz").status == 200);
    }
}

/// Polls until a condition holds.
pub fn wait_for(description: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(
            Instant::now() < deadline,
            "waited {TIMEOUT:?} for {description}"
        );
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// Opens a connection with read and write timeouts.
pub fn connect(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).expect("connects");
    stream.set_read_timeout(Some(TIMEOUT)).expect("set");
    stream.set_write_timeout(Some(TIMEOUT)).expect("set");
    stream
}

/// Sends bytes, closes the sending side, and reads until the node closes the connection.
pub fn raw(address: SocketAddr, bytes: &[u8]) -> Vec<u8> {
    let mut stream = connect(address);
    // The node may reset the connection before everything is sent.
    let _ = stream.write_all(bytes);
    let _ = stream.shutdown(Shutdown::Write);
    let mut response = Vec::new();
    match stream.read_to_end(&mut response) {
        Ok(_) => {}
        Err(error) => assert_ne!(error.kind(), std::io::ErrorKind::WouldBlock, "no end came"),
    }
    response
}

/// An HTTP response.
#[derive(Debug)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The headers, by name.
    pub headers: BTreeMap<String, String>,
    /// The body.
    pub body: Vec<u8>,
}

impl Response {
    fn read(stream: TcpStream, method: &str) -> Response {
        let mut reader = BufReader::new(stream);
        let (status, headers) = read_head(&mut reader);
        let announced = headers.get("content-length");
        let len = announced.map_or(0, |len| len.parse().expect("a length"));
        // A response to HEAD has the length of the omitted body.
        let mut body = vec![0; if method == "HEAD" { 0 } else { len }];
        reader.read_exact(&mut body).expect("the announced body");
        let mut is_chunked = headers
            .get("transfer-encoding")
            .is_some_and(|coding| coding == "chunked");
        while is_chunked {
            let mut line = String::new();
            reader.read_line(&mut line).expect("a chunk");
            let len = usize::from_str_radix(line.trim(), 16).expect("its length");
            let mut chunk = vec![0; len + 2];
            reader.read_exact(&mut chunk).expect("the announced chunk");
            body.extend(&chunk[..len]);
            is_chunked = len > 0;
        }
        assert_eq!(reader.read(&mut [0]).ok(), Some(0), "nothing follows");
        Response {
            status,
            headers,
            body,
        }
    }

    /// Parses the body as JSON.
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    /// Checks that this is an RFC 9457 problem of this kind, and returns the document.
    #[track_caller]
    pub fn expect_problem(&self, status: u16, slug: &str) -> Value {
        assert_eq!(self.status, status, "{self:?}");
        let media_type = self.headers.get("content-type").map(String::as_str);
        assert_eq!(media_type, Some("application/problem+json"), "{self:?}");
        let document = self.json();
        assert_eq!(document["type"], format!("urn:holdfast:problem:{slug}"));
        assert_eq!(document["status"], status);
        assert!(
            document["detail"]
                .as_str()
                .is_some_and(|detail| !detail.is_empty())
        );
        document
    }

    /// Asserts that the status is 200, and parses the body as JSON.
    #[track_caller]
    pub fn expect_json(&self) -> Value {
        assert_eq!(self.status, 200, "{self:?}");
        self.json()
    }
}

/// Reads the status code and the headers of a response.
pub fn read_head(reader: &mut impl BufRead) -> (u16, BTreeMap<String, String>) {
    let mut line = String::new();
    reader.read_line(&mut line).expect("a status line");
    let status = line
        .split(' ')
        .nth(1)
        .and_then(|status| status.parse().ok());
    let status = status.unwrap_or_else(|| panic!("no status line: {line:?}"));
    let mut headers = BTreeMap::new();
    loop {
        line.clear();
        reader.read_line(&mut line).expect("a header");
        let Some((name, value)) = line.split_once(':') else {
            assert_eq!(line, "\r\n", "the end of the head");
            return (status, headers);
        };
        headers.insert(name.to_ascii_lowercase(), value.trim().to_owned());
    }
}

/// Parses server-sent events into their names and JSON data.
pub fn events(body: &str) -> Vec<(String, Value)> {
    let blocks = body.split("\n\n").filter(|block| block.contains("event: "));
    let field = |block: &str, name: &str| {
        let line = block.lines().find_map(|line| line.strip_prefix(name));
        line.unwrap_or_else(|| panic!("no {name} in {block}"))
            .to_owned()
    };
    let read = |block: &str| {
        let data = serde_json::from_str(&field(block, "data: ")).expect("JSON");
        (field(block, "event: "), data)
    };
    blocks.map(read).collect()
}
