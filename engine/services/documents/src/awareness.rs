//! Yjs awareness: the names and cursors of connected clients. This state is not persisted.

use bytes::Bytes;
use holdfast_crdt::{Malformed, Reader, put_buffer, put_number};
use holdfast_host::Moment;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, time::Duration};

/// The inactivity timeout after which a client is considered offline.
const GONE_AFTER: Duration = Duration::from_secs(30);
/// The maximum number of clients tracked at once.
const MAX_CLIENTS: usize = 10_000;
const NOBODY: &str = "null";

/// The connection ID used for clients of other nodes.
pub const ELSEWHERE: u64 = u64::MAX;
/// The name that identifies this service in gossip messages.
const SERVICE: &str = "documents";

/// A gossip message with the awareness states of a document's clients.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AwarenessGossip {
    /// The document.
    pub document: String,
    /// An awareness update for the sending node's clients. `None` requests the states of all other nodes' clients.
    pub states: Option<Vec<u8>>,
}

impl AwarenessGossip {
    /// Decodes a gossip message. Returns `None` if it is for another service.
    pub fn read(gossip: &[u8]) -> Option<AwarenessGossip> {
        let (service, message) = postcard::from_bytes::<(String, AwarenessGossip)>(gossip).ok()?;
        (service == SERVICE).then_some(message)
    }

    /// Encodes the message for gossip.
    pub fn write(&self) -> Bytes {
        let written = postcard::to_vec(&(SERVICE, self));
        written.expect("it encodes").into()
    }
}

/// The ephemeral states that clients share, such as names and cursors.
#[derive(Default)]
pub struct Awareness(BTreeMap<u64, ClientState>);

struct ClientState {
    clock: u64,
    /// JSON; `null` once the client is offline.
    state: String,
    last_seen: Moment,
    /// The connection on which the state arrived.
    connection: u64,
}

impl Awareness {
    /// Applies an awareness update from a connection. Returns the new entries, for broadcast.
    pub fn take_in(
        &mut self,
        message: &[u8],
        now: Moment,
        connection: u64,
    ) -> Result<Option<Vec<u8>>, Malformed> {
        let mut reader = Reader(message);
        let mut new = Vec::new();
        for _ in 0..reader.number()? {
            let client = reader.number()?;
            let clock = reader.number()?;
            let state = reader.text()?;
            let is_new = match self.0.get(&client) {
                None => self.0.len() < MAX_CLIENTS,
                Some(known) => {
                    let has_gone = state == NOBODY && known.state != NOBODY;
                    clock > known.clock || clock == known.clock && has_gone
                }
            };
            if is_new {
                let entry = ClientState {
                    clock,
                    state: state.to_owned(),
                    last_seen: now,
                    connection,
                };
                self.0.insert(client, entry);
                new.push(client);
            }
        }
        reader.end()?;
        Ok(self.encode(new))
    }

    /// Encodes the states of all online clients.
    pub fn all(&self) -> Option<Vec<u8>> {
        let online = self.0.iter().filter(|(_, entry)| entry.state != NOBODY);
        self.encode(online.map(|(client, _)| *client).collect())
    }

    /// Encodes the states of this node's online clients.
    pub fn near(&self) -> Option<Vec<u8>> {
        let near = self
            .0
            .iter()
            .filter(|(_, entry)| entry.state != NOBODY && entry.connection != ELSEWHERE);
        self.encode(near.map(|(client, _)| *client).collect())
    }

    /// Marks the clients of `connection`, and those that timed out, as offline. Returns the update to broadcast.
    pub fn leave(&mut self, now: Moment, connection: Option<u64>) -> Option<Vec<u8>> {
        let mut gone = Vec::new();
        for (client, entry) in &mut self.0 {
            let is_over =
                now.since(entry.last_seen) > GONE_AFTER || Some(entry.connection) == connection;
            if is_over && entry.state != NOBODY {
                entry.state = NOBODY.to_owned();
                entry.last_seen = now;
                gone.push(*client);
            }
        }
        let message = self.encode(gone);
        // Keep their clocks for a while, so that a stale update cannot bring them back.
        self.0.retain(|_, entry| {
            entry.state != NOBODY || now.since(entry.last_seen) <= GONE_AFTER * 2
        });
        message
    }

    fn encode(&self, clients: Vec<u64>) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        put_number(&mut out, clients.len() as u64);
        for client in &clients {
            let entry = &self.0[client];
            put_number(&mut out, *client);
            put_number(&mut out, entry.clock);
            put_buffer(&mut out, entry.state.as_bytes());
        }
        (!clients.is_empty()).then_some(out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode_state(client: u64, clock: u64, state: &str) -> Vec<u8> {
        let mut out = vec![1];
        put_number(&mut out, client);
        put_number(&mut out, clock);
        put_buffer(&mut out, state.as_bytes());
        out
    }

    #[test]
    fn only_changes_are_broadcast() {
        let at = |seconds: u64| Moment::from_nanos(seconds * 1_000_000_000);
        let mut all = Awareness::default();
        let online = encode_state(7, 1, "{}");
        assert_eq!(all.take_in(&online, at(0), 1), Ok(Some(online.clone())));
        assert_eq!(all.take_in(&online, at(1), 2), Ok(None), "the same again");
        assert_eq!(all.all(), Some(online.clone()));
        assert_eq!(all.leave(at(20), None), None);
        assert_eq!(
            all.leave(at(31), None),
            Some(encode_state(7, 1, "null")),
            "not heard of"
        );
        assert_eq!(all.take_in(&online, at(32), 1), Ok(None), "old news");
        let again = encode_state(7, 2, "{}");
        assert_eq!(all.take_in(&again, at(33), 3), Ok(Some(again)));
        assert_eq!(
            all.leave(at(34), Some(3)),
            Some(encode_state(7, 2, "null")),
            "its connection"
        );
        assert_eq!(all.all(), None);
    }

    #[test]
    fn a_node_gossips_only_about_its_own_clients() {
        let now = Moment::from_nanos(0);
        let mut all = Awareness::default();
        let near = encode_state(7, 1, "{}");
        let far = encode_state(8, 1, "{}");
        assert_eq!(all.take_in(&far, now, ELSEWHERE), Ok(Some(far)));
        assert_eq!(all.near(), None);
        assert_eq!(all.take_in(&near, now, 1), Ok(Some(near.clone())));
        let message = AwarenessGossip {
            document: "notes".to_owned(),
            states: all.near(),
        };
        assert_eq!(message.states, Some(near));
        assert_eq!(AwarenessGossip::read(&message.write()), Some(message));
        assert_eq!(AwarenessGossip::read(b"\x05other"), None);
    }
}
