//! Message counters, which are accurate only on uncompressed links.

use holdfast_gnutella::{
    Guid,
    wire::{self, HEADER_BYTES, kind},
};
use std::collections::BTreeMap;

/// The message counts of one search.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cost {
    pub queries: u32,
    /// Hits and progress reports.
    pub replies: u32,
}

#[derive(Debug, Default)]
pub(crate) struct Meter {
    pub messages: u64,
    pub bytes: u64,
    /// The number of messages that carry routing tables.
    pub tables: u64,
    /// The cost of each tracked search.
    pub costs: Vec<Cost>,
    /// The index into `costs` for each tracked requester, and for each of its queries.
    requesters: BTreeMap<u32, usize>,
    queries: BTreeMap<Guid, usize>,
}

impl Meter {
    /// Attributes the messages of this node's future searches to a new cost entry. Returns the entry's index.
    pub fn follow(&mut self, requester: u32) -> usize {
        self.requesters.insert(requester, self.costs.len());
        self.costs.push(Cost::default());
        self.costs.len() - 1
    }

    /// Stops tracking new searches by this node.
    pub fn unfollow(&mut self, requester: u32) {
        self.requesters.remove(&requester);
    }

    #[inline]
    pub fn wrote(&mut self, node: u32, mut bytes: &[u8]) {
        self.bytes += bytes.len() as u64;
        // Handshake text parses as an oversized message, which ends the loop.
        while let Ok(Some((header, payload))) = wire::split(bytes) {
            bytes = &bytes[HEADER_BYTES + payload.len()..];
            self.messages += 1;
            self.tables += u64::from(header.kind == kind::TABLE);
            if header.kind == kind::QUERY
                && header.hops == 0
                && let Some(query) = self.requesters.get(&node)
            {
                self.queries.insert(header.id, *query);
            }
            let cost = match header.kind {
                kind::QUERY | kind::HIT | kind::VENDOR => self
                    .queries
                    .get(&header.id)
                    .map(|query| &mut self.costs[*query]),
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
