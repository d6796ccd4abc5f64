//! The messages that journals exchange by gossip.

use holdfast_tables::merge::Fragment;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Serialize, Deserialize)]
pub(crate) struct Envelope {
    /// `journal/` and the service's name. All gossip messages begin with such a topic.
    pub topic: String,
    pub from: u64,
    pub message: Message,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Message {
    /// Announces the sender's writes.
    Status(Status),
    /// The same, and requests the recipient's status under this id.
    Query(u64, Status),
    /// Requests an actor's writes after a sequence number. `partial` is the sequence number and length of an incomplete one.
    Pull {
        actor: u64,
        after: u64,
        partial: (u64, usize),
    },
    /// The next fragments of one actor. The writes that they skip are committed.
    Fragments {
        after: u64,
        fragments: Vec<Fragment>,
    },
}

/// The writes that a node has stored.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Status {
    /// The query that this status responds to, or 0.
    pub reply_to: u64,
    /// The number of writes that the node's tables have merged. It is set only in a response.
    pub merged: u64,
    /// The last write of each actor that is pending, is the node's own, or was named in the query.
    pub stored: BTreeMap<u64, u64>,
}
