//! TigerBeetle clients as the ledger's log sees them: their log entries, and the responses that their sessions imply.

use crate::{model::Model, request::Request};
use std::collections::BTreeMap;

/// The code of the operation that opens a session.
pub const REGISTER: u8 = 2;
/// The clients' release, 0.17.9.
pub const RELEASE: u32 = 0x1109;
pub(crate) const MAX_SESSIONS: usize = 256;
const MAX_BODY_BYTES: u32 = (1 << 20) - 256;

/// The protocol's reasons for evicting a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants are TigerBeetle's")]
pub enum Eviction {
    NoSession = 1,
    ReleaseTooLow = 2,
    ReleaseTooHigh = 3,
    InvalidOperation = 4,
    InvalidBody = 5,
    InvalidBodySize = 6,
    SessionTooLow = 7,
    ReleaseMismatch = 8,
}

/// The response to a log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Response {
    None,
    /// Holds the code of an [`Eviction`].
    Evicted(u8),
    Reply {
        commit: u64,
        timestamp: u64,
        body: Vec<u8>,
    },
}

impl Response {
    /// Decodes the output of the state machine, which is in postcard.
    pub(crate) fn decode(mut bytes: &[u8]) -> Option<Response> {
        let mut number = || {
            let length = bytes.iter().position(|byte| *byte < 0x80)? + 1;
            let digits = bytes.split_off(..length)?.iter().rev();
            Some(digits.fold(0, |number, digit| number << 7 | u64::from(digit & 0x7f)))
        };
        Some(match number()? {
            0 => Response::None,
            1 => Response::Evicted(number()? as u8 + 1),
            _ => {
                let commit = number()?;
                let timestamp = number()?;
                let length = number()?;
                let body = bytes.get(..length as usize)?.to_vec();
                Response::Reply {
                    commit,
                    timestamp,
                    body,
                }
            }
        })
    }
}

/// The header of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub client: u128,
    pub release: u32,
    pub session: u64,
    pub number: u32,
    pub checksum: u128,
    /// The checksum of the previous request.
    pub parent: u128,
}

/// A message from a client.
#[derive(Clone, Debug)]
pub(crate) struct Message {
    pub header: Header,
    /// `None` for a registration.
    pub request: Option<Request>,
    /// Whether the first byte of the body is missing.
    pub is_truncated: bool,
}

impl Message {
    /// Encodes the log entry, which is in postcard.
    pub(crate) fn to_entry(&self) -> Vec<u8> {
        fn put(entry: &mut Vec<u8>, mut number: u128) {
            while number >= 0x80 {
                entry.push(number as u8 | 0x80);
                number >>= 7;
            }
            entry.push(number as u8);
        }

        let header = self.header;
        let mut entry = vec![0];
        put(&mut entry, header.client);
        put(&mut entry, header.release.into());
        put(&mut entry, header.session.into());
        put(&mut entry, header.number.into());
        put(&mut entry, header.checksum);
        put(&mut entry, header.parent);

        let request = self.request.as_ref();
        entry.push(request.map_or(REGISTER, Request::operation));
        let body = request.map_or(vec![0; 256], Request::body);
        let body = &body[usize::from(self.is_truncated)..];
        put(&mut entry, body.len() as u128);
        entry.extend(body);
        entry
    }
}

struct Session {
    number: u64,
    last: Message,
    commit: u64,
    timestamp: u64,
    body: Vec<u8>,
}

/// The expected sessions, by client.
#[derive(Default)]
pub(crate) struct Sessions(BTreeMap<u128, Session>);

impl Sessions {
    /// Returns the last message of a client that was executed.
    pub(crate) fn last_message(&self, client: u128) -> Option<&Message> {
        Some(&self.0.get(&client)?.last)
    }

    /// Returns the header of a client's next message, which is a registration if it has no session.
    pub(crate) fn next_header(&self, client: u128, checksum: u128) -> Header {
        let session = self.0.get(&client);
        Header {
            client,
            release: RELEASE,
            session: session.map_or(0, |session| session.number),
            number: session.map_or(0, |session| session.last.header.number + 1),
            checksum,
            parent: session.map_or(0, |session| session.last.header.checksum),
        }
    }

    /// Predicts the response to the message at log index `index`, and applies it to the model.
    pub(crate) fn respond(
        &mut self,
        model: &mut Model,
        message: &Message,
        index: u64,
        clock: u64,
    ) -> Response {
        let header = message.header;
        let next = self.next_header(header.client, header.checksum);
        let evicted = |reason: Eviction| Response::Evicted(reason as u8);
        let Some(session) = self.0.get_mut(&header.client) else {
            if message.request.is_some() {
                return evicted(Eviction::NoSession);
            }
            return self.register(message, index, clock);
        };

        let is_retry = header == session.last.header;
        let Some(request) = &message.request else {
            return if is_retry {
                session.reply()
            } else {
                Response::None
            };
        };
        if header.session < session.number {
            return evicted(Eviction::SessionTooLow);
        }
        if header.session == session.number && header.release != RELEASE {
            return evicted(Eviction::ReleaseMismatch);
        }
        if header != next && !is_retry {
            return Response::None;
        }
        if message.is_truncated || request.is_too_large() {
            return evicted(Eviction::InvalidBody);
        }

        let time = model.request_time(clock, request.timestamps());
        // A retried read sees the current state.
        if !is_retry || !request.is_write() {
            session.body = request.execute(model, time);
        }
        if !is_retry {
            session.last = message.clone();
            session.commit = index;
            session.timestamp = time;
        }
        session.reply()
    }

    fn register(&mut self, message: &Message, index: u64, clock: u64) -> Response {
        if self.0.len() == MAX_SESSIONS {
            let oldest = self.0.values().map(|session| session.commit).min();
            self.0.retain(|_, session| Some(session.commit) != oldest);
        }
        let mut body = MAX_BODY_BYTES.to_le_bytes().to_vec();
        body.resize(64, 0);
        let session = Session {
            number: index,
            last: message.clone(),
            commit: index,
            timestamp: clock,
            body,
        };
        self.0
            .entry(message.header.client)
            .or_insert(session)
            .reply()
    }
}

impl Session {
    fn reply(&self) -> Response {
        Response::Reply {
            commit: self.commit,
            timestamp: self.timestamp,
            body: self.body.clone(),
        }
    }
}
