//! Short labels for the timeline.

use holdfast_raft::{Body, Event as RaftEvent, Role};
use holdfast_replica::{Event, Message};
use holdfast_sim::full;

/// Returns the name of a role in the timeline.
pub fn role_name(role: Role) -> &'static str {
    match role {
        Role::Leader => full::LEADER,
        Role::Follower => "follower",
        Role::PreCandidate => "pre-candidate",
        Role::Candidate => "candidate",
    }
}

/// Returns the label of a message between replicas.
pub fn describe_message(message: &Message) -> String {
    match message {
        Message::Raft(message) => {
            let description = match &message.body {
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
                Body::ProposalRejected { .. } => "proposal rejected".into(),
                Body::ReadRejected { .. } => "read rejected".into(),
                Body::Ask { .. } => "has no log, querying peers".into(),
                Body::AskResponse { has_log: true, .. } => "has a log".into(),
                Body::AskResponse { .. } => "has no log either".into(),
                Body::Admit { .. } => "admitted".into(),
                Body::Rest { last, .. } => format!("quiesce, log replicated up to {last}"),
            };
            format!("{description} (term {})", message.term)
        }
        Message::SnapshotChunk { meta, offset, .. } => {
            format!("snapshot @{} from byte {offset}", meta.index)
        }
        Message::SnapshotReceived { received, .. } => {
            format!("snapshot: {received} bytes received")
        }
    }
}

/// Returns the label of a replica event, or `None` if the timeline shows it differently or it is too frequent to be
/// useful.
pub fn describe(event: &Event) -> Option<String> {
    Some(match event {
        Event::Raft(event) => return raft_event(event),
        Event::Applied { .. } => return None,
        Event::SnapshotTaken { index } => format!("took a snapshot @{index}"),
        Event::SnapshotInstalled { index } => format!("installed a snapshot @{index}"),
        Event::SnapshotResumed { offset } => {
            format!("snapshot transfer resumes at byte {offset}")
        }
        Event::DuplicateSuppressed { index } => {
            format!("entry {index} is a duplicate: not applied")
        }
    })
}

fn raft_event(event: &RaftEvent) -> Option<String> {
    Some(match event {
        RaftEvent::Role { .. } | RaftEvent::LeaseRead => return None,
        RaftEvent::Leader {
            leader: Some(leader),
            term,
        } => format!("node {leader} is leader in term {term}"),
        RaftEvent::Leader { leader: None, .. } => "no known leader".into(),
        RaftEvent::Commit { index } => format!("committed up to {index}"),
        RaftEvent::Conflict { index } => format!("replaced conflicting entries from index {index}"),
        RaftEvent::SnapshotNeeded { to, index } => format!("node {to} needs a snapshot @{index}"),
        RaftEvent::QuorumRead { reads } => format!("a quorum confirmed {reads} reads"),
        RaftEvent::ReadForwarded => "forwarded a read to the leader".into(),
        RaftEvent::Transfer { to } => format!("hands leadership to node {to}"),
        RaftEvent::CampaignOrdered => "received a request to campaign".into(),
        RaftEvent::LostQuorum => "lost quorum: stepped down".into(),
        RaftEvent::Silent { node } => format!("node {node} is unresponsive"),
        RaftEvent::Responsive { node } => format!("node {node} is responsive again"),
        RaftEvent::Contradiction { index } => format!("entry {index} differs from the leader's"),
        RaftEvent::Dismissed => "was notified of its removal".into(),
        RaftEvent::GroupChanged => "membership changed".into(),
        RaftEvent::SnapshotRequested => "needs a snapshot for a new member".into(),
        RaftEvent::Joining { node } => format!("node {node} is new or has lost its data"),
        RaftEvent::Rests => "rests".into(),
        RaftEvent::Woke => "wakes".into(),
        RaftEvent::Forgot { node, had, has } => {
            format!("node {node} had the log up to {had}, but now only up to {has}")
        }
    })
}
