//! Labels the segments of a stream for the timeline.
//!
//! The decoder sees each segment once, when it is written, so retransmission and reordering do not concern it. A segment
//! is labelled with the messages that it completes. Every label ends with the segment's size.

mod http1;
mod http2;
#[cfg(feature = "engine")]
mod peer;
#[cfg(test)]
mod tests;

use super::connection::End;

/// The number of bytes from which the protocol of a direction is detected.
const DETECTION_BYTES: usize = 5;
/// The maximum number of messages in one label.
const MAX_MESSAGES: usize = 4;

/// Decodes both directions of one connection.
#[derive(Default)]
pub(super) struct Decoder {
    directions: [Direction; 2],
    /// The method and target of the last HTTP/1 request.
    request: String,
}

#[derive(Default)]
struct Direction {
    protocol: Protocol,
    /// The bytes that have not been decoded yet.
    buffer: Vec<u8>,
}

#[derive(Default)]
enum Protocol {
    #[default]
    Undetected,
    Http1(http1::Parser),
    Http2(http2::Parser),
    #[cfg(feature = "engine")]
    Peer(peer::Parser),
    Tls,
    Unknown,
}

/// The result of one step of a parser.
enum Parsed {
    /// More bytes are needed.
    Incomplete,
    /// This number of bytes was consumed. They may have completed a message.
    Consumed(usize, Option<String>),
    /// The bytes do not follow the protocol.
    Invalid,
}

impl Decoder {
    /// Returns the label of the next segment that `from` sends.
    pub(super) fn label(&mut self, from: End, payload: &[u8]) -> String {
        let mut messages = self.messages(from, payload);
        let more = messages.len().saturating_sub(MAX_MESSAGES);
        if more > 0 {
            messages.truncate(MAX_MESSAGES);
            messages.push(format!("{more} more"));
        }

        let size = payload.len();
        if !messages.is_empty() {
            return format!("{}, {size} bytes", messages.join("; "));
        }
        let protocols = self
            .directions
            .each_ref()
            .map(|direction| &direction.protocol);
        let part = match (protocols[from as usize], protocols[0]) {
            (Protocol::Http1(_), _) => "part of an HTTP message",
            (Protocol::Http2(_), _) => "part of an HTTP/2 frame",
            #[cfg(feature = "engine")]
            (Protocol::Peer(_), _) => "part of a peer message",
            #[cfg(feature = "engine")]
            (_, Protocol::Peer(_)) => "peer acknowledgement",
            (Protocol::Tls, _) => "TLS",
            _ => return format!("{size} bytes"),
        };
        format!("{part}, {size} bytes")
    }

    /// Returns the messages that `payload` completes.
    fn messages(&mut self, from: End, payload: &[u8]) -> Vec<String> {
        let Direction { protocol, buffer } = &mut self.directions[from as usize];
        buffer.extend_from_slice(payload);
        if matches!(protocol, Protocol::Undetected) {
            let Some(start) = buffer.first_chunk() else {
                return Vec::new();
            };
            *protocol = Protocol::detect(start);
        }

        let mut messages = Vec::new();
        let mut offset = 0;
        while offset < buffer.len() {
            let rest = &buffer[offset..];
            let parsed = match protocol {
                Protocol::Http1(parser) => parser.parse(rest, &mut self.request),
                Protocol::Http2(parser) => parser.parse(rest),
                #[cfg(feature = "engine")]
                Protocol::Peer(parser) => parser.parse(rest),
                _ => Parsed::Consumed(rest.len(), None),
            };
            match parsed {
                Parsed::Incomplete => break,
                Parsed::Consumed(length, message) => {
                    offset += length;
                    messages.extend(message);
                }
                Parsed::Invalid => *protocol = Protocol::Unknown,
            }
        }
        buffer.drain(..offset);
        messages
    }
}

impl Protocol {
    fn detect(start: &[u8; DETECTION_BYTES]) -> Protocol {
        match start {
            b"PRI *" => Protocol::Http2(http2::Parser::of_client()),
            // A server starts with a SETTINGS frame.
            [0, 0, _, 4, 0] => Protocol::Http2(http2::Parser::default()),
            [0x16, 3, ..] => Protocol::Tls,
            #[cfg(feature = "engine")]
            [holdfast_replica::wire::VERSION, _, 0, 0, 0] => {
                Protocol::Peer(peer::Parser::default())
            }
            _ if start[..3].iter().all(u8::is_ascii_uppercase) => {
                Protocol::Http1(http1::Parser::default())
            }
            _ => Protocol::Unknown,
        }
    }
}
