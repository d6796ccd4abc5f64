//! What happens, in the few words that a timeline has room for.

use super::cluster::ParcelBody;
use holdfast_raft::{Body, Event as RaftEvent};
use holdfast_replica::{Event, Message};

/// A message.
pub(super) fn message<C, A>(body: &ParcelBody<C, A>) -> String {
    match body {
        ParcelBody::Peer(Message::Raft(message)) => {
            let what = match &message.body {
                Body::Vote { pre: true, .. } => "pre-vote?".into(),
                Body::Vote { .. } => "vote?".into(),
                Body::VoteReply { granted, .. } => format!("vote: {granted}"),
                Body::Append {
                    prev_index,
                    entries,
                    ..
                } => format!("append {} @{prev_index}", entries.len()),
                Body::Appended { matched } => format!("appended @{matched}"),
                Body::AppendRejected { hint_index, .. } => format!("rejected, try @{hint_index}"),
                Body::Heartbeat { commit, .. } => format!("heartbeat, commit {commit}"),
                Body::HeartbeatReply { .. } => "heartbeat reply".into(),
                Body::Snapshot { meta } => format!("snapshot @{}", meta.index),
                Body::Propose { payloads, .. } => format!("propose {}", payloads.len()),
                Body::ReadIndex { .. } => "read index?".into(),
                Body::ReadIndexReply { index, .. } => format!("read index {index}"),
                Body::TransferLeader { to } => format!("transfer to {to}"),
                Body::TimeoutNow => "campaign now".into(),
                Body::ProposalRefused { .. } => "proposal refused".into(),
                Body::ReadRefused { .. } => "read refused".into(),
                Body::Ask { .. } => "has no log: who has one?".into(),
                Body::Answer { has_log: true, .. } => "has a log".into(),
                Body::Answer { .. } => "has no log either".into(),
                Body::Admit { .. } => "may take part".into(),
                Body::Rest { last, .. } => format!("rest, everything up to {last} is there"),
            };
            format!("{what} (term {})", message.term)
        }
        ParcelBody::Peer(Message::SnapshotChunk { meta, offset, .. }) => {
            format!("snapshot @{} from byte {offset}", meta.index)
        }
        ParcelBody::Peer(Message::SnapshotReceived { received, .. }) => {
            format!("snapshot: {received} bytes there")
        }
        ParcelBody::Request { .. } => "request".into(),
        ParcelBody::Reply { .. } => "reply".into(),
    }
}

/// Something that a replica tells; `None` for what the timeline shows in another way, or too often to say anything.
pub fn event(event: &Event) -> Option<String> {
    Some(match event {
        Event::Raft(event) => return raft_event(event),
        Event::Applied { .. } => return None,
        Event::SnapshotTaken { index } => format!("took a snapshot @{index}"),
        Event::SnapshotInstalled { index } => format!("installed a snapshot @{index}"),
        Event::SnapshotResumed { offset } => {
            format!("a snapshot's transfer goes on from byte {offset}")
        }
        Event::DuplicateSuppressed { index } => {
            format!("entry {index} was there already: not applied")
        }
    })
}

fn raft_event(event: &RaftEvent) -> Option<String> {
    Some(match event {
        RaftEvent::Role { .. } | RaftEvent::LeaseRead => return None,
        RaftEvent::Leader {
            leader: Some(leader),
            term,
        } => format!("node {leader} leads term {term}"),
        RaftEvent::Leader { leader: None, .. } => "knows no leader".into(),
        RaftEvent::Commit { index } => format!("committed up to {index}"),
        RaftEvent::Conflict { index } => format!("entries from {index} on conflict: replaced"),
        RaftEvent::SnapshotNeeded { to, index } => format!("node {to} needs a snapshot @{index}"),
        RaftEvent::QuorumRead { reads } => format!("a quorum confirmed {reads} reads"),
        RaftEvent::ReadForwarded => "passed a read on to the leader".into(),
        RaftEvent::Transfer { to } => format!("hands leadership to node {to}"),
        RaftEvent::CampaignOrdered => "was told to campaign".into(),
        RaftEvent::LostQuorum => "heard from no quorum: stepped down".into(),
        RaftEvent::Silent { node } => format!("node {node} does not answer"),
        RaftEvent::Answers { node } => format!("node {node} answers again"),
        RaftEvent::Contradiction { index } => format!("has another entry {index} than the leader"),
        RaftEvent::Dismissed => "was removed, and hears of it".into(),
        RaftEvent::GroupChanged => "the group changed".into(),
        RaftEvent::SnapshotWanted => "needs a snapshot for a new member".into(),
        RaftEvent::Newcomer { node } => format!("node {node} has lost everything, or is new"),
        RaftEvent::Rests => "rests".into(),
        RaftEvent::Woke => "wakes".into(),
        RaftEvent::Forgot { node, had, has } => {
            format!("node {node} had the log up to {had} and has it up to {has}")
        }
    })
}

/// The name of a role.
pub(super) fn role(role: holdfast_raft::Role) -> &'static str {
    use holdfast_raft::Role;
    match role {
        Role::Follower => "follower",
        Role::PreCandidate => "pre-candidate",
        Role::Candidate => "candidate",
        Role::Leader => "leader",
    }
}

/// The voters of a group, and its other members.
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
    Vec::from_iter(parts.map(|(what, ids)| format!("{what} {ids:?}"))).join(", ")
}
