//! URLFrontier's calls and messages.

use holdfast_harness::{
    cluster::{CLIENT_PORT, name},
    protobuf::{field, fields, find, scalar},
    rest::ATTEMPT,
};
use holdfast_host::Host;
use holdfast_http::grpc::{Channel, Status};
use holdfast_sim::full::World;
use std::net::SocketAddr;

const NOT_FOUND: u16 = 5;

macro_rules! method {
    ($name:literal) => {
        concat!("/urlfrontier.URLFrontier/", $name)
    };
}
pub(super) use method;

/// A message under construction.
#[derive(Clone, Default)]
pub(super) struct Message(pub Vec<u8>);

impl Message {
    pub fn bytes(mut self, number: u64, value: impl AsRef<[u8]>) -> Message {
        self.0.extend(field(number, value.as_ref()));
        self
    }

    pub fn integer(mut self, number: u64, value: u64) -> Message {
        self.0.extend(scalar(number, value));
        self
    }
}

impl AsRef<[u8]> for Message {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

pub(super) fn message() -> Message {
    Message::default()
}

pub(super) fn nested(message: &[u8], number: u64) -> &[u8] {
    find(message, number).map_or(&[], |field| field.bytes)
}

pub(super) fn string(message: &[u8], number: u64) -> String {
    String::from_utf8_lossy(nested(message, number)).into_owned()
}

/// Returns the values of a repeated string in field 1.
pub(super) fn strings(message: &[u8]) -> Vec<String> {
    let values = fields(message).filter(|field| field.number == 1);
    values
        .map(|field| String::from_utf8_lossy(field.bytes).into_owned())
        .collect()
}

pub(super) fn integer(message: &[u8], number: u64) -> u64 {
    find(message, number).map_or(0, |field| field.bits)
}

/// A `URLInfo` with one metadata value.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Info {
    pub url: String,
    pub key: String,
    pub tag: String,
    pub crawl: String,
}

impl Info {
    pub fn encode(&self) -> Message {
        let entry = message()
            .bytes(1, "tag")
            .bytes(2, message().bytes(1, &self.tag));
        message()
            .bytes(1, &self.url)
            .bytes(2, &self.key)
            .bytes(3, entry)
            .bytes(4, &self.crawl)
    }

    pub fn decode(message: &[u8]) -> Info {
        Info {
            url: string(message, 1),
            key: string(message, 2),
            tag: string(nested(nested(message, 3), 2), 1),
            crawl: string(message, 4),
        }
    }
}

/// Sends one message to a node, and returns all replies: none for NOT_FOUND, and `None` after any other error.
pub(super) async fn call(
    world: &World,
    host: &Host,
    node: u32,
    method: &'static str,
    request: Message,
) -> Option<Vec<Vec<u8>>> {
    let began = world.now();
    let exchange = async {
        let channel = Channel::connect(host, SocketAddr::new(World::ip(node), CLIENT_PORT)).await?;
        let (mut requests, mut replies) = channel.open(method).await?;
        requests.send(&request.0)?;
        requests.finish()?;
        let mut all = Vec::new();
        while let Some(reply) = replies.message().await? {
            all.push(reply.to_vec());
        }
        Ok::<_, Status>(all)
    };
    let replies = match host.timeout(ATTEMPT, exchange).await {
        Ok(Err(status)) if status.code == NOT_FOUND => Some(Vec::new()),
        result => result.ok().and_then(Result::ok),
    };
    world.log_call(began, || {
        let result = replies.as_ref().map_or("error".to_owned(), |replies| {
            format!("{} replies", replies.len())
        });
        format!(
            "{method} \"{}\" at {}: {result}",
            request.0.escape_ascii(),
            name(node)
        )
    });
    replies
}
