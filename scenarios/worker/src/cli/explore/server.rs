//! Serves a browser on this machine, with one thread and one connection for each request.
//!
//! Every worker links this module. The engine's HTTP server would have to be compiled before the first seed could run.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    time::Duration,
};

const MAX_HEAD_BYTES: u64 = 64 << 10;
const MAX_HEADERS: usize = 100;
const MAX_BODY_BYTES: usize = 8 << 20;
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Request {
    pub method: String,
    /// The target without its query.
    pub path: String,
    pub body: Vec<u8>,
}

#[derive(Debug)]
pub(super) struct Response {
    /// The status code and its reason phrase.
    status: &'static str,
    content_type: &'static str,
    body: String,
}

impl Response {
    pub fn ok(content_type: &'static str, body: impl Into<String>) -> Response {
        Response {
            status: "200 OK",
            content_type,
            body: body.into(),
        }
    }

    pub fn error(status: &'static str, message: impl Into<String>) -> Response {
        Response {
            status,
            content_type: "text/plain",
            body: message.into(),
        }
    }
}

type Handler<'a> = dyn Fn(Request) -> Response + Sync + 'a;

/// Serves requests until the listener fails.
pub(super) fn serve(listener: &TcpListener, handler: &Handler<'_>) -> io::Result<()> {
    std::thread::scope(|scope| {
        loop {
            let (stream, _) = listener.accept()?;
            // An error only means that the browser has closed this connection.
            scope.spawn(move || drop(respond(&stream, handler)));
        }
    })
}

fn respond(mut stream: &TcpStream, handler: &Handler<'_>) -> io::Result<()> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    let mut reader = BufReader::new(stream);
    let response = read_request(&mut reader)?.map_or_else(|rejection| rejection, handler);

    let head = format!(
        "HTTP/1.1 {}\r\ncontent-type: {}\r\ncontent-length: {}\r\nconnection: close\r\ncache-control: no-store\r\n\
         content-security-policy: default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'\r\n\r\n",
        response.status,
        response.content_type,
        response.body.len()
    );
    stream.write_all((head + &response.body).as_bytes())?;

    // Closing a socket with unread input resets the connection, and the browser could lose the response.
    stream.shutdown(Shutdown::Write)?;
    io::copy(&mut reader, &mut io::sink()).map(drop)
}

/// Reads a request, or returns the response that rejects it.
fn read_request(reader: &mut impl BufRead) -> io::Result<Result<Request, Response>> {
    let reject = |status, message: &str| Ok(Err(Response::error(status, message)));

    let mut bytes = Vec::new();
    let mut limited = reader.by_ref().take(MAX_HEAD_BYTES);
    while !bytes.ends_with(b"\r\n\r\n") && limited.read_until(b'\n', &mut bytes)? > 0 {}
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut head = httparse::Request::new(&mut headers);
    if head.parse(&bytes) != Ok(httparse::Status::Complete(bytes.len())) {
        return reject("400 Bad Request", "invalid request");
    }
    let header = |name: &str| {
        let mut headers = head.headers.iter();
        let found = headers.find(|header| header.name.eq_ignore_ascii_case(name))?;
        Some(String::from_utf8_lossy(found.value))
    };

    if !is_local(header("host").as_deref(), header("origin").as_deref()) {
        let message =
            "this page is only served to browsers on this machine, at 127.0.0.1 or localhost";
        return reject("403 Forbidden", message);
    }
    let length = header("content-length").map_or(Some(0), |text| text.parse().ok());
    let Some(length) = length.filter(|_| header("transfer-encoding").is_none()) else {
        return reject("411 Length Required", "a body needs a valid Content-Length");
    };
    if length > MAX_BODY_BYTES {
        return reject("413 Content Too Large", "the plan is too large");
    }

    let mut body = vec![0; length];
    reader.read_exact(&mut body)?;
    let target = head.path.unwrap_or_default();
    Ok(Ok(Request {
        method: head.method.unwrap_or_default().to_owned(),
        path: target.split('?').next().unwrap_or(target).to_owned(),
        body,
    }))
}

/// Checks `Host` and `Origin`, so that other websites cannot send requests through the user's browser.
fn is_local(host: Option<&str>, origin: Option<&str>) -> bool {
    let Some(host) = host else {
        return false;
    };
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
    matches!(name, "127.0.0.1" | "localhost")
        && origin.is_none_or(|origin| origin.strip_prefix("http://") == Some(host))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_is_parsed_into_method_path_and_body() {
        let text = "POST /play?x=1 HTTP/1.1\r\nHost: localhost:1\r\nOrigin: http://localhost:1\r\nContent-Length: 2\r\n\r\n{}more";
        let request = read_request(&mut text.as_bytes()).unwrap().unwrap();
        assert_eq!((&*request.method, &*request.path), ("POST", "/play"));
        assert_eq!(request.body, b"{}");

        for end in 0..text.len() - "more".len() {
            let truncated = read_request(&mut &text.as_bytes()[..end]);
            assert!(!matches!(truncated, Ok(Ok(_))), "{end}");
        }
    }

    #[test]
    fn invalid_and_foreign_requests_are_rejected() {
        let long = format!("host: localhost\r\nx: {}", "a".repeat(70_000));
        for (headers, status) in [
            ("no colon", "400"),
            (&long, "400"),
            ("accept: */*", "403"),
            ("host: localhost.example", "403"),
            ("host: localhost:1\r\norigin: http://localhost:2", "403"),
            ("host: localhost\r\norigin: null", "403"),
            ("host: localhost\r\ncontent-length: -1", "411"),
            ("host: localhost\r\ntransfer-encoding: chunked", "411"),
            ("host: localhost\r\ncontent-length: 9000000", "413"),
        ] {
            let text = format!("POST /play HTTP/1.1\r\n{headers}\r\n\r\n");
            let response = read_request(&mut text.as_bytes()).unwrap().unwrap_err();
            assert!(response.status.starts_with(status), "{headers:.60}");
        }
    }
}
