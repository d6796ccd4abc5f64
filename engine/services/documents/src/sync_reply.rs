//! The replies to clients' first sync steps. They can be as large as the document, and all clients want the same one when a
//! room opens, so they are shared and count against the node's memory budget.

use crate::{
    SERVICE_NAME,
    protocol::{Close, Parts, STEP_2, SYNC, UPDATE, message},
};
use bytes::Bytes;
use holdfast_api::budget::Reservation;
use holdfast_crdt::{Document, StateVector};
use holdfast_host::Host;
use std::sync::{Arc, Weak};

/// A smaller reply is cheaper to encode again than to share.
const MIN_SHARED_BYTES: usize = 64 << 10;

/// The large replies of one room that some client is still receiving.
#[derive(Default)]
pub(crate) struct SyncReplies(Vec<Weak<Reply>>);

struct Reply {
    /// The units that it omits.
    known: StateVector,
    /// The document's units and edit counts when it was encoded.
    covers: StateVector,
    edits: (u64, u64),
    update: Vec<u8>,
    _memory: Reservation,
}

/// Lends a reply's update to a socket.
struct Shared(Arc<Reply>);

impl AsRef<[u8]> for Shared {
    fn as_ref(&self) -> &[u8] {
        &self.0.update
    }
}

impl SyncReplies {
    /// Returns the messages that bring a client with the units `known` up to date. The last one is the second sync step.
    pub fn messages(
        &mut self,
        host: &Host,
        document: &Document,
        known: &StateVector,
    ) -> Result<Vec<Parts>, Close> {
        // The units that only the client has make no difference to the reply.
        let covers = document.state_vector();
        let common =
            (covers.0.iter()).map(|(client, clock)| (*client, known.get(*client).min(*clock)));
        let known = StateVector(common.filter(|(_, clock)| *clock > 0).collect());

        self.0.retain(|reply| reply.strong_count() > 0);
        let mut replies = self.0.iter().filter_map(Weak::upgrade);
        if let Some(reply) = replies.rfind(|reply| reply.known == known) {
            if reply.edits == document.edits() {
                return Ok(vec![lend(STEP_2, reply)]);
            }
            let rest = charged(
                host,
                message(&[SYNC, STEP_2], &document.encode(&reply.covers)),
            )?;
            return Ok(vec![lend(UPDATE, reply), rest.into()]);
        }

        let update = document.encode(&known);
        if update.len() < MIN_SHARED_BYTES {
            return Ok(vec![message(&[SYNC, STEP_2], &update).into()]);
        }
        let reply = Arc::new(Reply {
            known,
            covers,
            edits: document.edits(),
            _memory: reserve(host, update.capacity())?,
            update,
        });
        self.0.push(Arc::downgrade(&reply));
        Ok(vec![lend(STEP_2, reply)])
    }
}

fn lend(step: u64, reply: Arc<Reply>) -> Parts {
    let mut head = Vec::new();
    for number in [SYNC, step, reply.update.len() as u64] {
        holdfast_crdt::put_number(&mut head, number);
    }
    Parts {
        head: head.into(),
        body: Bytes::from_owner(Shared(reply)),
    }
}

fn reserve(host: &Host, bytes: usize) -> Result<Reservation, Close> {
    let memory = Reservation::new(host, SERVICE_NAME);
    let reserved = memory.try_set_response(bytes as u64);
    reserved.map(|()| memory).map_err(|_| Close::OVERLOADED)
}

fn charged(host: &Host, message: Bytes) -> Result<Bytes, Close> {
    Ok(reserve(host, message.len())?.attach(message))
}

/// Counts a broadcast against the budget until the last client has received it. It must be delivered, so it may exceed that.
pub(crate) fn broadcast(host: &Host, update: &[u8]) -> Bytes {
    let message = message(&[SYNC, UPDATE], update);
    if message.len() < MIN_SHARED_BYTES {
        return message;
    }
    let memory = Reservation::new(host, SERVICE_NAME);
    memory.force(message.len() as u64);
    memory.attach(message)
}
