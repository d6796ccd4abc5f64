//! Log entries that coordinate the members without changing the replicated state.
//!
//! They are addressed to the group, but do not decode as a [`GroupCommand`](crate::GroupCommand). The replicated
//! state therefore rejects them.

use crate::Envelope;
use bytes::Bytes;
use holdfast_raft::{Entry, Index, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The encoding of an enum variant that `GroupCommand` will never have.
const PREFIX: [u8; 3] = [0xff, 0xff, 0x03];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Control {
    /// Every node delays its proposals, in all groups, for this long. Zero ends the delay.
    Pause { millis: u32 },
    /// Every replica that runs this build hashes its state as of this entry.
    Compare { build: u64 },
    /// A replica's hash for the `Compare` entry at `index`.
    Report {
        index: Index,
        node: NodeId,
        hash: u64,
    },
}

impl Control {
    pub fn encode(self) -> Bytes {
        let mut encoded = PREFIX.to_vec();
        postcard::to_extend(&self, &mut encoded).expect("a control entry encodes");
        encoded.into()
    }

    pub fn of(entry: &Entry) -> Option<Control> {
        if !Envelope::is_for_group(&entry.payload) {
            return None;
        }
        let envelope = Envelope::decode(&entry.payload)?;
        postcard::from_bytes(envelope.payload.strip_prefix(&PREFIX)?).ok()
    }
}

/// The hashes of the members' states at one log index.
#[derive(Debug, Default)]
pub(crate) struct Comparison {
    pub index: Index,
    /// This replica's hash, once it is computed.
    pub own: Option<u64>,
    pub reports: BTreeMap<NodeId, u64>,
}

/// The result of a [`Comparison`] for one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ComparisonResult {
    /// More hashes are needed.
    Pending,
    /// A majority has this replica's hash.
    WithMajority,
    /// A majority has another hash.
    Diverged,
    /// The hashes differ, and none has a majority.
    Split,
}

impl Comparison {
    pub fn agreement(&self, node: NodeId, voters: &[NodeId]) -> ComparisonResult {
        let Some(own) = self.own else {
            return ComparisonResult::Pending;
        };
        let hash_of = |voter: &NodeId| {
            if *voter == node {
                Some(own)
            } else {
                self.reports.get(voter).copied()
            }
        };
        let hashes: Vec<u64> = voters.iter().filter_map(hash_of).collect();
        let has_majority =
            |hash: &&u64| hashes.iter().filter(|other| other == hash).count() * 2 > voters.len();
        match hashes.iter().find(has_majority) {
            Some(hash) if *hash == own => ComparisonResult::WithMajority,
            Some(_) => ComparisonResult::Diverged,
            None if hashes.iter().any(|hash| *hash != own) => ComparisonResult::Split,
            None => ComparisonResult::Pending,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::GroupCommand;

    #[test]
    fn a_control_entry_is_not_a_membership_command() {
        let payload = Control::Pause { millis: 0 }.encode();
        assert!(postcard::from_bytes::<GroupCommand>(&payload).is_err());
    }

    #[test]
    fn only_a_majority_can_outvote_a_replica() {
        let agreement = |reports: &[(NodeId, u64)], voters: &[NodeId]| {
            let comparison = Comparison {
                index: 9,
                own: Some(7),
                reports: reports.iter().copied().collect(),
            };
            comparison.agreement(1, voters)
        };
        assert_eq!(agreement(&[], &[1, 2, 3]), ComparisonResult::Pending);
        assert_eq!(
            agreement(&[(2, 7), (3, 8)], &[1, 2, 3]),
            ComparisonResult::WithMajority
        );
        assert_eq!(
            agreement(&[(2, 8), (3, 8)], &[1, 2, 3]),
            ComparisonResult::Diverged
        );
        assert_eq!(
            agreement(&[(2, 8), (4, 8)], &[1, 2, 3]),
            ComparisonResult::Split
        );
        assert_eq!(agreement(&[(2, 8)], &[1, 2]), ComparisonResult::Split);
    }
}
