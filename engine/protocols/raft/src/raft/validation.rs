//! Checks that a correct peer could have sent a message.

use crate::{Body, Entry, Index, Message, Term};

pub(super) fn is_well_formed(message: &Message) -> bool {
    // A node's term is zero before its first election.
    let has_term =
        message.term > 0 || matches!(message.body, Body::Ask { .. } | Body::AskResponse { .. });
    if message.from == 0 || !has_term {
        return false;
    }
    match &message.body {
        Body::Append {
            prev_index,
            prev_term,
            entries,
            ..
        } => are_consecutive((*prev_index, *prev_term), entries, message.term),
        Body::Snapshot { meta } => meta.index > 0 && meta.term <= message.term,
        _ => true,
    }
}

/// Returns whether entries can follow the `previous` one in the log of a replica in `term`.
pub(super) fn are_consecutive(mut previous: (Index, Term), entries: &[Entry], term: Term) -> bool {
    entries.iter().all(|entry| {
        let follows = previous.0.checked_add(1) == Some(entry.index)
            && (previous.1..=term).contains(&entry.term);
        previous = (entry.index, entry.term);
        follows
    })
}
