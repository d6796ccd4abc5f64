//! Short event labels for the timeline.

use super::cluster::EnvelopeBody;
use holdfast_observer::describe_message;

/// Returns the label of a message.
pub(super) fn message<C, A>(body: &EnvelopeBody<C, A>) -> String {
    match body {
        EnvelopeBody::Peer(message) => describe_message(message),
        EnvelopeBody::Request { .. } => "request".into(),
        EnvelopeBody::Reply { .. } => "reply".into(),
    }
}

/// Formats a group's voters and learners.
pub(super) fn members(group: &holdfast_raft::Configuration) -> String {
    let [voters, before] = group.halves();
    let mut learners = group.members();
    learners.retain(|id| !group.is_voter(*id));
    let parts = [
        ("voters", voters),
        ("jointly with", before),
        ("learners", &learners[..]),
    ];
    let parts = parts.iter().filter(|(_, ids)| !ids.is_empty());
    Vec::from_iter(parts.map(|(label, ids)| format!("{label} {ids:?}"))).join(", ")
}
