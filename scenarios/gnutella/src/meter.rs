//! Counts of messages. They are right only where links are not compressed.

use holdfast_gnutella::{
    Guid,
    wire::{self, HEADER_BYTES, kind},
};
use std::collections::BTreeMap;

/// The messages of one question.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cost {
    pub queries: u32,
    /// Hits, and reports of progress.
    pub replies: u32,
}

#[derive(Debug, Default)]
pub(crate) struct Meter {
    pub messages: u64,
    pub bytes: u64,
    /// The messages that carry routing tables.
    pub tables: u64,
    /// The cost of each question that is followed.
    pub costs: Vec<Cost>,
    /// The question of each node that asks one, and of each of its queries.
    requesters: BTreeMap<u32, usize>,
    queries: BTreeMap<Guid, usize>,
}

impl Meter {
    /// Counts the messages of the searches that this node makes from now on as those of one question. Returns its number.
    pub fn follow(&mut self, requester: u32) -> usize {
        self.requesters.insert(requester, self.costs.len());
        self.costs.push(Cost::default());
        self.costs.len() - 1
    }

    /// Stops counting the new searches of this node.
    pub fn unfollow(&mut self, requester: u32) {
        self.requesters.remove(&requester);
    }

    #[inline]
    pub fn wrote(&mut self, node: u32, mut bytes: &[u8]) {
        self.bytes += bytes.len() as u64;
        // The text of a handshake reads as a message that is too long.
        while let Ok(Some((header, payload))) = wire::split(bytes) {
            bytes = &bytes[HEADER_BYTES + payload.len()..];
            self.messages += 1;
            self.tables += u64::from(header.kind == kind::TABLE);
            if header.kind == kind::QUERY
                && header.hops == 0
                && let Some(question) = self.requesters.get(&node)
            {
                self.queries.insert(header.id, *question);
            }
            let cost = match header.kind {
                kind::QUERY | kind::HIT | kind::VENDOR => self
                    .queries
                    .get(&header.id)
                    .map(|question| &mut self.costs[*question]),
                _ => None,
            };
            match cost {
                Some(cost) if header.kind == kind::QUERY => cost.queries += 1,
                Some(cost) => cost.replies += 1,
                None => {}
            }
        }
    }
}
