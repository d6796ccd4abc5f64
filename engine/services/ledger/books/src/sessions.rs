//! Client sessions, which deduplicate retried requests.

use crate::{operation::REGISTER, request::Request};
use bytes::Bytes;
use holdfast_planted::planted;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum number of sessions. A new one evicts the least recently active.
const MAX_SESSIONS: usize = 256;

/// The reason that a client is evicted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[repr(u8)]
pub enum Eviction {
    /// The client has not registered, or its session was displaced.
    NoSession = 1,
    /// The client's version is too old.
    ReleaseTooLow = 2,
    /// The client's version is too new.
    ReleaseTooHigh = 3,
    /// There is no such operation.
    InvalidOperation = 4,
    /// The request body is malformed.
    InvalidBody = 5,
    /// The request body has the wrong size.
    InvalidBodySize = 6,
    /// The client has since registered a newer session.
    SessionTooLow = 7,
    /// The client's version has changed since it registered.
    ReleaseMismatch = 8,
}

/// All sessions, by client.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Sessions(BTreeMap<u128, Session>);

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Session {
    number: u64,
    release: u32,
    last: Last,
}

impl Session {
    /// Records the client's next request, or a retry of its last one.
    fn advance(&mut self, last: Last) {
        assert!(
            matches!(last.request.checked_sub(self.last.request), Some(0 | 1)),
            "a client's requests are executed in order, without a gap: {} after {}",
            last.request,
            self.last.request
        );
        self.last = last;
    }
}

/// The last request of a client, and its reply.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Last {
    pub request: u32,
    pub checksum: u128,
    pub commit: u64,
    pub timestamp: u64,
    /// The reply body. Empty for a read-only request, which can simply be executed again.
    pub body: Bytes,
}

/// The decision about a request.
pub(crate) enum Verdict<'a> {
    /// Execute the request.
    Run,
    /// Repeat the previous reply.
    Again(&'a Last),
    Evict(Eviction),
    Ignore,
}

impl Sessions {
    pub fn classify(&self, request: &Request<'_>) -> Verdict<'_> {
        let Some(session) = self.0.get(&request.client) else {
            return match request.operation {
                REGISTER => Verdict::Run,
                _ => Verdict::Evict(Eviction::NoSession),
            };
        };
        let last = &session.last;
        let is_repeated = request.number == last.request && request.checksum == last.checksum;
        if request.operation != REGISTER {
            if request.session < session.number {
                return Verdict::Evict(Eviction::SessionTooLow);
            }
            if request.session > session.number {
                return Verdict::Ignore;
            }
            if request.release != session.release {
                return Verdict::Evict(Eviction::ReleaseMismatch);
            }
            let is_next = last.request.checked_add(1) == Some(request.number)
                || planted!("request-gap-accepted") && request.number > last.request;
            // A reply's context is the checksum of its request.
            if is_next && request.parent == last.checksum {
                return Verdict::Run;
            }
        }
        // Only the last reply is stored, so an older duplicate gets none, nor does a request that is out of sequence.
        if is_repeated {
            Verdict::Again(last)
        } else {
            Verdict::Ignore
        }
    }

    /// Records an executed request.
    pub fn note(&mut self, request: &Request<'_>, last: Last) {
        if let Some(session) = self.0.get_mut(&request.client) {
            return session.advance(last);
        }
        if self.0.len() >= MAX_SESSIONS {
            // The log index is the same on all replicas and unique, so they all evict the same session.
            let oldest = self.0.iter().min_by_key(|(_, session)| session.last.commit);
            let oldest = *oldest.expect("there are some").0;
            self.0.remove(&oldest);
        }
        let session = Session {
            number: last.commit,
            release: request.release,
            last,
        };
        self.0.insert(request.client, session);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_table_keeps_its_format() {
        let body = Vec::from_iter(0..=u8::MAX);
        let last = (4_u32, 5_u128, 6_u64, 7_u64, &body);
        let stored = BTreeMap::from([(1_u128, (2_u64, 3_u32, last))]);
        let stored = postcard::to_vec(&stored).unwrap();

        let sessions: Sessions = postcard::from_bytes(&stored).unwrap();
        assert_eq!(sessions.0[&1].last.body, body);
        assert_eq!(postcard::to_vec(&sessions).unwrap(), stored);
    }

    #[test]
    #[should_panic(expected = "executed in order, without a gap: 6 after 7")]
    fn executing_an_earlier_request_panics() {
        let last = |request| Last {
            request,
            checksum: 0,
            commit: 1,
            timestamp: 1,
            body: Bytes::new(),
        };
        let mut session = Session {
            number: 1,
            release: 1,
            last: last(7),
        };
        session.advance(last(6));
    }
}
