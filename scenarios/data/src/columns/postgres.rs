//! A client of PostgreSQL's simple query protocol.

use holdfast_host::{Host, Stream};
use holdfast_node::config::EngineConfig;
use holdfast_sim::full::World;
use std::{io, net::SocketAddr, time::Duration};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const PORT: u16 = 5432;
const TIMEOUT: Duration = Duration::from_secs(4);
/// Protocol 3.0, and a user.
const STARTUP: &[u8] = b"\0\x03\0\0user\0test\0\0";

/// The rows of a statement, which consist of numbers, or its SQLSTATE.
pub(super) type Response = Result<Vec<Vec<u64>>, String>;

/// Opens a node's PostgreSQL port.
pub(super) fn listen(config: &mut EngineConfig) {
    config.columns.postgres_listen = Some(SocketAddr::new(config.node.listen.ip(), PORT));
}

/// A session. It is unusable once a method has returned `None`.
pub(super) struct Connection {
    host: Host,
    stream: Stream,
}

impl Connection {
    pub async fn open(host: &Host, node: u32) -> Option<Connection> {
        let connect = host.network.connect(SocketAddr::new(World::ip(node), PORT));
        let stream = host.timeout(TIMEOUT, connect).await.ok()?.ok()?;
        let host = host.clone();
        let mut connection = Connection { host, stream };
        connection.exchange(b"", STARTUP).await?.ok()?;
        Some(connection)
    }

    pub async fn query(&mut self, sql: &str) -> Option<Response> {
        self.exchange(b"Q", format!("{sql}\0").as_bytes()).await
    }

    async fn exchange(&mut self, kind: &[u8], body: &[u8]) -> Option<Response> {
        let message = [kind, &(body.len() as u32 + 4).to_be_bytes(), body].concat();
        let exchange = async {
            self.stream.write_all(&message).await?;
            read_response(&mut self.stream).await
        };
        self.host.timeout(TIMEOUT, exchange).await.ok()?.ok()
    }
}

/// Reads up to `ReadyForQuery`, or to an error.
async fn read_response(stream: &mut Stream) -> io::Result<Response> {
    let mut rows = Vec::new();
    loop {
        let kind = stream.read_u8().await?;
        let mut body = vec![0; stream.read_u32().await? as usize - 4];
        stream.read_exact(&mut body).await?;
        match kind {
            b'D' => rows.push(parse_row(&body)),
            b'E' => {
                let fields = String::from_utf8_lossy(&body);
                let code = fields.split('\0').find_map(|field| field.strip_prefix('C'));
                return Ok(Err(code.expect("an error has a code").to_owned()));
            }
            b'Z' => return Ok(Ok(rows)),
            _ => {}
        }
    }
}

fn parse_row(body: &[u8]) -> Vec<u64> {
    let mut row = Vec::new();
    let mut remaining = &body[2..];
    while let Some((length, rest)) = remaining.split_first_chunk() {
        let (text, rest) = rest.split_at(u32::from_be_bytes(*length) as usize);
        row.push(String::from_utf8_lossy(text).parse().expect("a number"));
        remaining = rest;
    }
    row
}
