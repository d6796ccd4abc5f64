//! Suppression of repeated acknowledgements.

use crate::Message;
use holdfast_raft::{Body, Index, Term};

/// A follower acknowledges every append, also one that only carries the commit index. That would wake the leader for
/// nothing, twice per entry.
///
/// An acknowledgement may have been lost. The leader then asks again after a heartbeat, so any other reply resets the filter.
#[derive(Default)]
pub(super) struct AckFilter(Option<(Term, Index)>);

impl AckFilter {
    /// Notes an outgoing message. Returns whether it repeats the last acknowledgement.
    pub(super) fn is_redundant(&mut self, message: &Message) -> bool {
        let Message::Raft(message) = message else {
            self.0 = None;
            return false;
        };
        match message.body {
            Body::Appended { matched } => {
                let ack = (message.term, matched);
                return self.0.replace(ack) == Some(ack);
            }
            Body::Propose { .. } | Body::ReadIndex { .. } => {}
            _ => self.0 = None,
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_acknowledgement_is_repeated_only_after_a_heartbeat_or_in_another_term() {
        let mut filter = AckFilter::default();
        let mut is_sent = |term, body| {
            let from = 2;
            let to = 1;
            !filter.is_redundant(&Message::Raft(holdfast_raft::Message {
                from,
                to,
                term,
                body,
            }))
        };
        let ack = |matched| Body::Appended { matched };

        assert!(is_sent(1, ack(5)));
        assert!(!is_sent(1, ack(5)));
        assert!(is_sent(1, ack(6)));
        assert!(is_sent(1, Body::HeartbeatReply { round: 1 }));
        assert!(is_sent(1, ack(6)));
        assert!(is_sent(2, ack(6)));
    }
}
