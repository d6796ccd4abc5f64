//! Yjs awareness: the names and cursors of connected clients. This state is not persisted.

use bytes::Bytes;
use holdfast_crdt::{Malformed, Reader, put_buffer, put_number};
use holdfast_host::Moment;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, time::Duration};

/// The inactivity timeout after which a client is considered offline.
const GONE_AFTER: Duration = Duration::from_secs(30);
/// The maximum number of clients tracked at once.
const MAX_PEOPLE: usize = 10_000;
const NOBODY: &str = "null";

/// The connection ID used for clients of other nodes.
pub const ELSEWHERE: u64 = u64::MAX;
/// The name that identifies this service in gossip messages.
const SERVICE: &str = "documents";

/// A gossip message with the awareness states of a document's clients.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Told {
    /// The document.
    pub document: String,
    /// An awareness update for the sending node's clients. `None` requests the states of all other nodes' clients.
    pub people: Option<Vec<u8>>,
}

impl Told {
    /// Decodes a gossip message. Returns `None` if it is for another service.
    pub fn read(gossip: &[u8]) -> Option<Told> {
        let (service, told) = postcard::from_bytes::<(String, Told)>(gossip).ok()?;
        (service == SERVICE).then_some(told)
    }

    /// Encodes the message for gossip.
    pub fn write(&self) -> Bytes {
        let written = postcard::to_stdvec(&(SERVICE, self));
        written.expect("it encodes").into()
    }
}

/// The ephemeral states that clients share, such as names and cursors.
#[derive(Default)]
pub struct Awareness(BTreeMap<u64, Person>);

struct Person {
    clock: u64,
    /// JSON; `null` once the client is offline.
    state: String,
    heard: Moment,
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
            let (client, clock) = (reader.number()?, reader.number()?);
            let state = reader.text()?;
            let is_new = match self.0.get(&client) {
                None => self.0.len() < MAX_PEOPLE,
                Some(known) => {
                    let has_gone = state == NOBODY && known.state != NOBODY;
                    clock > known.clock || clock == known.clock && has_gone
                }
            };
            if is_new {
                let person = Person {
                    clock,
                    state: state.to_owned(),
                    heard: now,
                    connection,
                };
                self.0.insert(client, person);
                new.push(client);
            }
        }
        reader.end()?;
        Ok(self.tell(new))
    }

    /// Encodes the states of all online clients.
    pub fn all(&self) -> Option<Vec<u8>> {
        let here = self.0.iter().filter(|(_, person)| person.state != NOBODY);
        self.tell(here.map(|(client, _)| *client).collect())
    }

    /// Encodes the states of this node's online clients.
    pub fn near(&self) -> Option<Vec<u8>> {
        let near = self
            .0
            .iter()
            .filter(|(_, person)| person.state != NOBODY && person.connection != ELSEWHERE);
        self.tell(near.map(|(client, _)| *client).collect())
    }

    /// Marks the clients of `connection`, and those that timed out, as offline. Returns the update to broadcast.
    pub fn leave(&mut self, now: Moment, connection: Option<u64>) -> Option<Vec<u8>> {
        let mut gone = Vec::new();
        for (client, person) in &mut self.0 {
            let is_over =
                now.since(person.heard) > GONE_AFTER || Some(person.connection) == connection;
            if is_over && person.state != NOBODY {
                person.state = NOBODY.to_owned();
                person.heard = now;
                gone.push(*client);
            }
        }
        let message = self.tell(gone);
        // Keep their clocks for a while, so that a stale update cannot bring them back.
        self.0.retain(|_, person| {
            person.state != NOBODY || now.since(person.heard) <= GONE_AFTER * 2
        });
        message
    }

    fn tell(&self, clients: Vec<u64>) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        put_number(&mut out, clients.len() as u64);
        for client in &clients {
            let person = &self.0[client];
            put_number(&mut out, *client);
            put_number(&mut out, person.clock);
            put_buffer(&mut out, person.state.as_bytes());
        }
        (!clients.is_empty()).then_some(out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn says(client: u64, clock: u64, state: &str) -> Vec<u8> {
        let mut out = vec![1];
        put_number(&mut out, client);
        put_number(&mut out, clock);
        put_buffer(&mut out, state.as_bytes());
        out
    }

    #[test]
    fn only_news_are_told() {
        let at = |seconds: u64| Moment::from_nanos(seconds * 1_000_000_000);
        let mut all = Awareness::default();
        let here = says(7, 1, "{}");
        assert_eq!(all.take_in(&here, at(0), 1), Ok(Some(here.clone())));
        assert_eq!(all.take_in(&here, at(1), 2), Ok(None), "the same again");
        assert_eq!(all.all(), Some(here.clone()));
        assert_eq!(all.leave(at(20), None), None);
        assert_eq!(
            all.leave(at(31), None),
            Some(says(7, 1, "null")),
            "not heard of"
        );
        assert_eq!(all.take_in(&here, at(32), 1), Ok(None), "old news");
        let again = says(7, 2, "{}");
        assert_eq!(all.take_in(&again, at(33), 3), Ok(Some(again)));
        assert_eq!(
            all.leave(at(34), Some(3)),
            Some(says(7, 2, "null")),
            "its connection"
        );
        assert_eq!(all.all(), None);
    }

    #[test]
    fn a_node_tells_others_only_of_its_own_people() {
        let now = Moment::from_nanos(0);
        let mut all = Awareness::default();
        let (near, far) = (says(7, 1, "{}"), says(8, 1, "{}"));
        assert_eq!(all.take_in(&far, now, ELSEWHERE), Ok(Some(far)));
        assert_eq!(all.near(), None);
        assert_eq!(all.take_in(&near, now, 1), Ok(Some(near.clone())));
        let told = Told {
            document: "notes".to_owned(),
            people: all.near(),
        };
        assert_eq!(told.people, Some(near));
        assert_eq!(Told::read(&told.write()), Some(told));
        assert_eq!(Told::read(b"\x05other"), None);
    }
}
