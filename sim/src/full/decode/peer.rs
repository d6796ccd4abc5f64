//! Decodes the frames that a replica sends to a peer.

use super::Parsed;
use crate::fast::peer_message;
use holdfast_replica::{
    Message,
    wire::{self, HEADER_BYTES, Hello, MAX_BODY_BYTES},
};

#[derive(Default)]
pub(super) struct Parser {
    hello: Option<Hello>,
}

impl Parser {
    pub(super) fn parse(&mut self, bytes: &[u8]) -> Parsed {
        let Some((header, rest)) = bytes.split_first_chunk::<HEADER_BYTES>() else {
            return Parsed::Incomplete;
        };
        let Ok(length) = wire::body_len(header, MAX_BODY_BYTES) else {
            return Parsed::Invalid;
        };
        let Some(body) = rest.get(..length) else {
            return Parsed::Incomplete;
        };

        let label = if let Some(hello) = &self.hello {
            match wire::decode::<Message>(header, body) {
                Ok(message) if message.from() == hello.from => {
                    peer_message(&message) + &group(hello)
                }
                // Gossip, file transfers and status queries use the same frames.
                _ => "peer message".to_owned(),
            }
        } else {
            let Ok(hello) = Hello::decode(header, body) else {
                return Parsed::Invalid;
            };
            self.hello = Some(hello);
            format!("peer handshake from node {}{}", hello.from, group(&hello))
        };
        Parsed::Consumed(HEADER_BYTES + length, Some(label))
    }
}

fn group(hello: &Hello) -> String {
    match hello.group {
        0 => String::new(),
        group => format!(" in group {group}"),
    }
}
