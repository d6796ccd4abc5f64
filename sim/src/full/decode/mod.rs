//! Labels the segments of a stream for the timeline.
//!
//! The decoder sees each segment once, when it is written, so retransmission and reordering do not concern it. A segment
//! is labelled with the messages that it completes. Every label ends with the segment's size.

mod http1;
mod http2;
#[cfg(test)]
mod tests;

/// The number of bytes from which the protocol of a direction is detected.
pub const DETECTION_BYTES: usize = 5;
/// The maximum number of messages in one label.
const MAX_MESSAGES: usize = 4;

/// The two ends of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The end that has connected.
    Client = 0,
    /// The end that has accepted.
    Server = 1,
}

impl End {
    pub(super) const BOTH: [End; 2] = [End::Client, End::Server];

    pub(super) fn other(self) -> End {
        match self {
            End::Client => End::Server,
            End::Server => End::Client,
        }
    }
}

/// Returns a parser if a stream that starts with these bytes belongs to the protocol between the nodes.
pub type DetectPeerProtocol = fn(&[u8; DETECTION_BYTES]) -> Option<Box<dyn PeerParser>>;

/// Names the messages that a node sends to a peer on one stream.
pub trait PeerParser: Send {
    /// Parses the start of `bytes`, which are those that have not been consumed yet.
    fn parse(&mut self, bytes: &[u8]) -> Parsed;
}

/// Decodes both directions of one connection.
#[derive(Default)]
pub struct Decoder {
    peer_protocol: Option<DetectPeerProtocol>,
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
    Peer(Box<dyn PeerParser>),
    Tls,
    Unknown,
}

/// The result of one step of a parser.
pub enum Parsed {
    /// More bytes are needed.
    Incomplete,
    /// This number of bytes was consumed. They may have completed a message.
    Consumed(usize, Option<String>),
    /// The bytes do not follow the protocol.
    Invalid,
}

impl Decoder {
    /// Creates a decoder for HTTP, TLS and an optional protocol between nodes.
    pub fn new(peer_protocol: Option<DetectPeerProtocol>) -> Decoder {
        Decoder {
            peer_protocol,
            ..Decoder::default()
        }
    }

    /// Returns the label of the next segment that `from` sends.
    pub fn label(&mut self, from: End, payload: &[u8]) -> String {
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
            (Protocol::Peer(_), _) => "part of a peer message",
            (_, Protocol::Peer(_)) => "peer acknowledgement",
            (Protocol::Tls, _) => "TLS",
            _ => return format!("{size} bytes"),
        };
        format!("{part}, {size} bytes")
    }

    /// Returns the messages that `payload` completes.
    pub fn messages(&mut self, from: End, payload: &[u8]) -> Vec<String> {
        let Direction { protocol, buffer } = &mut self.directions[from as usize];
        buffer.extend_from_slice(payload);
        if matches!(protocol, Protocol::Undetected) {
            let Some(start) = buffer.first_chunk() else {
                return Vec::new();
            };
            *protocol = Protocol::detect(start, self.peer_protocol);
        }

        let mut messages = Vec::new();
        let mut offset = 0;
        while offset < buffer.len() {
            let rest = &buffer[offset..];
            let parsed = match protocol {
                Protocol::Http1(parser) => parser.parse(rest, &mut self.request),
                Protocol::Http2(parser) => parser.parse(rest),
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
    fn detect(start: &[u8; DETECTION_BYTES], peer: Option<DetectPeerProtocol>) -> Protocol {
        match start {
            b"PRI *" => return Protocol::Http2(http2::Parser::of_client()),
            // A server starts with a SETTINGS frame.
            [0, 0, _, 4, 0] => return Protocol::Http2(http2::Parser::default()),
            [0x16, 3, ..] => return Protocol::Tls,
            _ => {}
        }

        if let Some(parser) = peer.and_then(|detect| detect(start)) {
            Protocol::Peer(parser)
        } else if start[..3].iter().all(u8::is_ascii_uppercase) {
            Protocol::Http1(http1::Parser::default())
        } else {
            Protocol::Unknown
        }
    }
}
