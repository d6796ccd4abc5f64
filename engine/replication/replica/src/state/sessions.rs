//! Client sessions, which make retries idempotent.

use crate::Session;
use bytes::Bytes;
use imbl::OrdMap;
use serde::{Deserialize, Serialize};

/// Maximum number of client sessions. Beyond this limit, the least recently used session is evicted.
pub const MAX_SESSIONS: usize = 65_536;

/// Approximate maximum total size of the sessions, in bytes. Beyond this limit, the least recently used session is
/// evicted.
pub const MAX_SESSION_BYTES: u64 = 64 << 20;

/// Maximum size of an outcome that is cached for retries. A command with a larger outcome is still applied only once,
/// but a retry gets [`Verdict::OutcomeNotRetained`].
pub const MAX_CACHED_OUTCOME: usize = 16 * 1024;

/// Approximate size of a session in bytes, excluding its outcome.
const SESSION_BYTES: u64 = 128;

/// The session table, which makes retries idempotent. It is part of the replicated state and is changed only by applied
/// commands.
///
/// The table is bounded, and an evicted session must not be mistaken for a new one. Each session id therefore contains
/// a start index that precedes all of the session's commands. An unknown session is accepted as new only if its start
/// index is at or after the last use of every evicted session. Any other may have been evicted, and is rejected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sessions {
    clients: OrdMap<u128, Remembered>,
    /// Session ids by the log index of their last use, which is the eviction order.
    by_use: OrdMap<u64, u128>,
    /// The approximate total size of all sessions, in bytes.
    bytes: u64,
    /// The highest last-use index of any evicted session, or 0 if none was evicted.
    forgotten: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Remembered {
    sequence: u64,
    used_at: u64,
    command: Fingerprint,
    outcome: Option<Bytes>,
}

/// A command's length and checksum. It distinguishes a retry from a different command that reuses the sequence number
/// by mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Fingerprint(u32, u32);

impl Fingerprint {
    fn of(command: &[u8]) -> Self {
        Fingerprint(command.len() as u32, crc32c::crc32c(command))
    }
}

/// The result of checking a command against the session table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The command is new. Apply it and [`record`](Sessions::record) the outcome.
    New,
    /// The command was already applied, with this outcome.
    Duplicate(Bytes),
    /// The command was already applied, but its outcome was too large to cache.
    OutcomeNotRetained,
    /// The session has already advanced to a later sequence number.
    Stale,
    /// The sequence number was already used for a different command.
    Reused,
    /// The session may have been evicted, or was never started (a session starts with sequence number 1).
    Unknown,
}

impl Sessions {
    /// Checks the command at log index `index` before it is applied.
    pub fn check(&self, session: Session, command: &[u8], index: u64) -> Verdict {
        let Some(known) = self.clients.get(&session.client) else {
            let may_begin = session.sequence == 1 && self.starts_after_evicted(session, index);
            return if may_begin {
                Verdict::New
            } else {
                Verdict::Unknown
            };
        };
        if session.sequence > known.sequence {
            Verdict::New
        } else if session.sequence < known.sequence {
            Verdict::Stale
        } else if known.command != Fingerprint::of(command) {
            Verdict::Reused
        } else {
            match &known.outcome {
                Some(outcome) => Verdict::Duplicate(outcome.clone()),
                None => Verdict::OutcomeNotRetained,
            }
        }
    }

    /// Returns whether the session starts late enough that it cannot be an evicted session.
    fn starts_after_evicted(&self, session: Session, index: u64) -> bool {
        // A client cannot have observed an index that the log has not reached. Treat such an id as having no start
        // index.
        let opens_at = match session.opens_at() {
            known if known < index => known,
            _ => 0,
        };
        opens_at >= self.forgotten
    }

    /// Records the outcome of the command at log index `index`.
    pub fn record(&mut self, session: Session, command: &[u8], index: u64, outcome: &Bytes) {
        let cached = (outcome.len() <= MAX_CACHED_OUTCOME).then(|| outcome.clone());
        let remembered = Remembered {
            sequence: session.sequence,
            used_at: index,
            command: Fingerprint::of(command),
            outcome: cached,
        };
        self.bytes += remembered.bytes();
        if let Some(previous) = self.clients.insert(session.client, remembered) {
            assert!(
                previous.used_at < index,
                "a log index is applied once: {index}"
            );
            self.by_use.remove(&previous.used_at);
            self.bytes -= previous.bytes();
        }
        self.by_use.insert(index, session.client);
        while self.clients.len() > MAX_SESSIONS || self.bytes > MAX_SESSION_BYTES {
            self.forget_oldest();
        }
        assert_eq!(self.clients.len(), self.by_use.len());
    }

    fn forget_oldest(&mut self) {
        let oldest = self.by_use.get_min().map(|(at, client)| (*at, *client));
        let (used_at, client) = oldest.expect("`by_use` has one entry per client");
        assert!(
            used_at > self.forgotten,
            "sessions must be evicted in order of last use"
        );
        self.forgotten = used_at;
        self.by_use.remove(&used_at);
        let remembered = self.clients.remove(&client);
        self.bytes -= remembered
            .expect("every entry in `by_use` has a client")
            .bytes();
    }

    /// Returns the number of sessions in the table.
    pub fn len(&self) -> usize {
        self.clients.len()
    }

    /// Returns whether the table is empty.
    pub fn is_empty(&self) -> bool {
        self.clients.is_empty()
    }
}

impl Remembered {
    fn bytes(&self) -> u64 {
        SESSION_BYTES
            + self
                .outcome
                .as_ref()
                .map_or(0, |outcome| outcome.len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn session(client: u128, sequence: u64) -> Session {
        Session { client, sequence }
    }

    /// A session's first command, when it opens at `opens_at`.
    fn opening(opens_at: u64, name: u64) -> Session {
        session(u128::from(opens_at) << 64 | u128::from(name), 1)
    }

    #[test]
    fn a_retry_gets_the_first_outcome() {
        let mut sessions = Sessions::default();
        assert_eq!(sessions.check(session(1, 1), b"a", 10), Verdict::New);
        sessions.record(session(1, 1), b"a", 10, &Bytes::from_static(b"first"));
        assert_eq!(
            sessions.check(session(1, 1), b"a", 11),
            Verdict::Duplicate(Bytes::from_static(b"first"))
        );
        assert_eq!(sessions.check(session(1, 2), b"a", 11), Verdict::New);
        let large = Bytes::from(vec![0; MAX_CACHED_OUTCOME + 1]);
        sessions.record(session(1, 2), b"a", 11, &large);
        assert_eq!(
            sessions.check(session(1, 2), b"a", 12),
            Verdict::OutcomeNotRetained
        );
        assert_eq!(sessions.check(session(1, 1), b"a", 12), Verdict::Stale);
        assert_eq!(sessions.check(session(2, 5), b"a", 12), Verdict::Unknown);
    }

    #[test]
    fn different_command_with_the_same_sequence_number_is_not_a_retry() {
        let mut sessions = Sessions::default();
        sessions.record(session(1, 1), b"put a", 10, &Bytes::new());
        for other in [&b"put b"[..], b"put", b""] {
            assert_eq!(sessions.check(session(1, 1), other, 11), Verdict::Reused);
        }
        assert_eq!(
            sessions.check(session(1, 1), b"put a", 11),
            Verdict::Duplicate(Bytes::new())
        );
    }

    #[test]
    fn the_table_is_bounded_and_forgets_the_least_recently_used() {
        let mut sessions = Sessions::default();
        for client in 0..MAX_SESSIONS as u128 {
            sessions.record(session(client, 1), b"a", client as u64 + 1, &Bytes::new());
        }
        sessions.record(session(0, 2), b"a", 1_000_000, &Bytes::new());
        // Before anything was forgotten, a name without a place may begin.
        let random = session(u128::MAX, 1);
        assert_eq!(sessions.check(random, b"a", 1_000_001), Verdict::New);
        sessions.record(random, b"a", 1_000_001, &Bytes::new());
        assert_eq!(sessions.len(), MAX_SESSIONS);
        assert_eq!(
            sessions.check(session(0, 2), b"a", 1_000_002),
            Verdict::Duplicate(Bytes::new())
        );
    }

    /// Client 1's first command was applied at index 2 and then forgotten.
    #[test]
    fn evicted_session_is_not_treated_as_new() {
        let mut sessions = Sessions::default();
        for client in 0..MAX_SESSIONS as u128 + 2 {
            sessions.record(session(client, 1), b"a", client as u64 + 1, &Bytes::new());
        }
        let now = 1_000_000;
        assert_eq!(sessions.check(session(1, 1), b"a", now), Verdict::Unknown);
        // So may any session have been that opens before index 2, or says nothing of the log.
        for opens_at in [0, 1, now, u64::MAX] {
            let verdict = sessions.check(opening(opens_at, u64::MAX), b"a", now);
            assert_eq!(verdict, Verdict::Unknown, "opens at {opens_at}");
        }
        for opens_at in [2, 3, now - 1] {
            let verdict = sessions.check(opening(opens_at, u64::MAX), b"a", now);
            assert_eq!(verdict, Verdict::New, "opens at {opens_at}");
        }
    }

    #[test]
    fn total_size_of_cached_outcomes_is_bounded() {
        let mut sessions = Sessions::default();
        let outcome = Bytes::from(vec![7; MAX_CACHED_OUTCOME]);
        let fit = MAX_SESSION_BYTES / (MAX_CACHED_OUTCOME as u64 + SESSION_BYTES);
        for client in 0..fit * 2 {
            sessions.record(session(client.into(), 1), b"a", client * 2 + 1, &outcome);
            sessions.record(session(client.into(), 1), b"a", client * 2 + 2, &outcome);
            assert!(sessions.bytes <= MAX_SESSION_BYTES);
        }
        assert_eq!(sessions.len() as u64, fit);
    }
}
