//! The format of a log entry's payload: a fixed header followed by the client's payload.
//!
//! ```text
//! byte  0        version (1)
//!       1        flags: 1 = belongs to a session, 2 = for the machine on the disk, 4 = for the group itself; one at most
//!       2..10    time: the leader's wall clock, nanoseconds since the epoch, little endian like everything here
//!      10..18    origin: the incarnation of the replica that took the request
//!      18..26    request: its number there
//!      26..42    session: the client's id (absent without bit 0)
//!      42..50    sequence: the client's number for the command (absent without bit 0)
//!      rest      payload
//! ```

use bytes::{BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};

const VERSION: u8 = 1;
const HAS_SESSION: u8 = 1;
const ON_DISK: u8 = 2;
const OF_GROUP: u8 = 4;
const SHORT: usize = 26;
const LONG: usize = 50;

/// Maximum number of bytes that an envelope adds to a payload.
pub const ENVELOPE_BYTES: usize = LONG;

/// A session id and sequence number for exactly-once semantics (Ongaro's dissertation, §6.3). A command with the same
/// session and sequence number is applied once, however often it is proposed. A client has at most one command in
/// flight per session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Session {
    /// The session id. The high half is the session's start index: a log index that the client observed before its
    /// first proposal in the session, or 0 if it knew none. The low half is random and chosen once.
    pub client: u128,
    /// The command's sequence number within the session: 1, 2, 3, ...
    pub sequence: u64,
}

impl Session {
    /// Returns the session's start index. All of its commands have higher log indexes.
    pub fn opens_at(&self) -> u64 {
        (self.client >> 64) as u64
    }
}

/// A request id that is unique across all replicas and incarnations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId {
    /// The incarnation of the replica that accepted the request: a random id chosen when that replica started.
    pub origin: u64,
    /// The request's number within that incarnation.
    pub number: u64,
}

/// The component of a replica that applies a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Target {
    /// The in-memory [`StateMachine`](crate::StateMachine), with an optional client session.
    Memory(Option<Session>),
    /// The [`DiskMachine`](crate::DiskMachine), which does its own deduplication.
    Disk,
    /// The group itself: the payload is a [`GroupCommand`](crate::GroupCommand).
    Group,
}

impl From<Option<Session>> for Target {
    fn from(session: Option<Session>) -> Self {
        Target::Memory(session)
    }
}

/// A decoded envelope.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The leader's wall-clock time at proposal, in nanoseconds since the epoch.
    pub time: u64,
    /// The request that is waiting for the outcome.
    pub request: RequestId,
    /// The component that applies the command.
    pub target: Target,
    /// The data passed to the state machine.
    pub payload: Bytes,
}

impl Envelope {
    /// Encodes the envelope as a log entry payload.
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(LONG + self.payload.len());
        out.put_u8(VERSION);
        out.put_u8(match self.target {
            Target::Memory(None) => 0,
            Target::Memory(Some(_)) => HAS_SESSION,
            Target::Disk => ON_DISK,
            Target::Group => OF_GROUP,
        });
        out.put_u64_le(self.time);
        out.put_u64_le(self.request.origin);
        out.put_u64_le(self.request.number);
        if let Target::Memory(Some(session)) = self.target {
            out.put_u128_le(session.client);
            out.put_u64_le(session.sequence);
        }
        out.put_slice(&self.payload);
        out.freeze()
    }

    /// Decodes a log entry payload. Returns `None` if it is not a valid envelope of this version.
    pub fn decode(bytes: &Bytes) -> Option<Envelope> {
        if bytes.len() < SHORT || bytes[0] != VERSION {
            return None;
        }
        let word =
            |at: usize| u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"));
        let (target, header) = match bytes[1] {
            0 => (Target::Memory(None), SHORT),
            ON_DISK => (Target::Disk, SHORT),
            OF_GROUP => (Target::Group, SHORT),
            HAS_SESSION if bytes.len() >= LONG => {
                let client = u128::from_le_bytes(bytes[26..42].try_into().expect("sixteen bytes"));
                let sequence = word(42);
                (Target::Memory(Some(Session { client, sequence })), LONG)
            }
            _ => return None,
        };
        Some(Envelope {
            time: word(2),
            request: RequestId {
                origin: word(10),
                number: word(18),
            },
            target,
            payload: bytes.slice(header..),
        })
    }

    /// Returns whether `bytes` is an envelope for the group itself, without decoding it.
    pub(crate) fn is_for_group(bytes: &[u8]) -> bool {
        bytes.starts_with(&[VERSION, OF_GROUP])
    }

    /// Returns `bytes` with the timestamp replaced, or `None` if it is not an envelope. The leader uses this to
    /// timestamp forwarded proposals.
    pub fn stamp(bytes: &Bytes, time: u64) -> Option<Bytes> {
        if bytes.len() < SHORT || bytes[0] != VERSION {
            return None;
        }
        let mut out = BytesMut::from(&bytes[..]);
        out[2..10].copy_from_slice(&time.to_le_bytes());
        Some(out.freeze())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(target: Target) {
        let envelope = Envelope {
            time: 7,
            request: RequestId {
                origin: 1,
                number: 2,
            },
            target,
            payload: Bytes::from_static(b"payload"),
        };
        let bytes = envelope.encode();
        assert_eq!(Envelope::decode(&bytes), Some(envelope.clone()));
        let stamped = Envelope::stamp(&bytes, 99).expect("an envelope");
        assert_eq!(
            Envelope::decode(&stamped),
            Some(Envelope {
                time: 99,
                ..envelope
            })
        );
    }

    #[test]
    fn round_trips() {
        check(Target::Memory(None));
        check(Target::Memory(Some(Session {
            client: u128::MAX - 3,
            sequence: 12,
        })));
        check(Target::Disk);
        check(Target::Group);
    }

    #[test]
    fn malformed_envelopes_are_rejected() {
        for len in 0..60 {
            let zeros = Bytes::from(vec![0; len]);
            assert_eq!(Envelope::decode(&zeros), None);
        }
        let mut cut = vec![0; 30];
        cut[0] = VERSION;
        cut[1] = HAS_SESSION;
        assert_eq!(
            Envelope::decode(&Bytes::from(cut)),
            None,
            "a session header cut short"
        );
    }
}
