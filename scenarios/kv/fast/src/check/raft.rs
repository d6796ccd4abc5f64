//! Checks Raft's safety properties (Ongaro and Ousterhout 2014, figure 3) online, as events occur.

use bytes::Bytes;
use holdfast_raft::{Entry, GroupChange, HardState, Index, NodeId, Term};
use holdfast_sim::check::Violation;
use std::collections::{BTreeMap, BTreeSet};

/// Observes the replicas of a group, keeping the minimum state needed to detect a violation.
#[derive(Clone, Debug, Default)]
pub struct RaftChecker {
    /// Election safety: the leader of each term.
    leaders: BTreeMap<Term, NodeId>,
    /// Log matching: every entry ever seen at each index (position 0 is index 1); usually just one.
    entries: Vec<Vec<Seen>>,
    /// State-machine safety: the entry applied at each index; position 0 is index 1.
    applied: Vec<Applied>,
    /// Monotonic commit: each node's highest commit index and term since its last start.
    progress: Vec<Option<(Index, Term)>>,
}

/// An entry seen in some node's log.
#[derive(Clone, Debug)]
struct Seen {
    term: Term,
    payload: Bytes,
    /// The term of the preceding entry, if known.
    before: Option<Term>,
}

#[derive(Clone, Debug)]
struct Applied {
    term: Term,
    payload: Bytes,
    /// The current term of the first node that applied the entry: an upper bound on the term in which it was committed.
    committed_in: Term,
}

impl RaftChecker {
    /// Clears the state that is valid for only one incarnation of the node.
    pub fn restarted(&mut self, node: NodeId) {
        if let Some(progress) = self.progress.get_mut(node as usize) {
            *progress = None;
        }
    }

    /// Returns the highest index that any replica has applied.
    pub fn applied(&self) -> Index {
        self.applied.len() as Index
    }

    /// Returns the number of terms that had a leader.
    pub fn terms_led(&self) -> usize {
        self.leaders.len()
    }

    /// Checks election safety and leader completeness. `term_at` reads the new leader's log.
    pub fn leader(
        &mut self,
        node: NodeId,
        term: Term,
        mut term_at: impl FnMut(Index) -> Option<Term>,
    ) -> Result<(), Violation> {
        if let Some(other) = self.leaders.insert(term, node)
            && other != node
        {
            return Err(Violation::new(
                "election-safety",
                format!("nodes {other} and {node} are both leaders in term {term}"),
            )
            .at(node as u32 - 1));
        }
        // A candidate may learn late that it won, and need not have entries committed in later terms meanwhile. By log
        // matching, checking the last entry covers all earlier ones.
        let last = self.applied.iter().rposition(|a| a.committed_in < term);
        if let Some(at) = last {
            let index = at as Index + 1;
            let expected = self.applied[at].term;
            let found = term_at(index);
            if found != Some(expected) {
                let found = found.map_or("none".into(), |term| format!("an entry of term {term}"));
                return Err(Violation::new(
                    "leader-completeness",
                    format!(
                        "node {node} is leader in term {term} but lacks committed entry {index} of term {expected}; it \
                         has {found} at that index"
                    ),
                )
                .at(node as u32 - 1));
            }
        }
        Ok(())
    }

    /// Checks log matching for `entries` about to be appended to `node`'s log after an entry of term `before` (`None`
    /// if that entry is no longer in the log).
    pub fn appended(
        &mut self,
        node: NodeId,
        before: Option<Term>,
        entries: &[Entry],
    ) -> Result<(), Violation> {
        let mut previous = before;
        for entry in entries {
            let at = entry.index as usize - 1;
            if at >= self.entries.len() {
                self.entries.resize_with(at + 1, Vec::new);
            }
            let at_index = &mut self.entries[at];
            let Some(seen) = at_index.iter_mut().find(|seen| seen.term == entry.term) else {
                at_index.push(Seen {
                    term: entry.term,
                    payload: entry.payload.clone(),
                    before: previous,
                });
                previous = Some(entry.term);
                continue;
            };
            if seen.before.is_none() {
                seen.before = previous;
            }
            let same_before = previous.is_none() || seen.before == previous;
            if !is_same(&seen.payload, &entry.payload) || !same_before {
                return Err(Violation::new(
                    "log-matching",
                    format!(
                        "entry {} of term {} on node {node} differs from the copy seen earlier",
                        entry.index, entry.term
                    ),
                )
                .at(node as u32 - 1));
            }
            previous = Some(entry.term);
        }
        Ok(())
    }

    /// Checks state-machine safety when `node`, in term `current`, applies `entries`.
    pub fn apply<'a>(
        &mut self,
        node: NodeId,
        current: Term,
        entries: impl IntoIterator<Item = &'a Entry>,
    ) -> Result<(), Violation> {
        for entry in entries {
            let at = entry.index as usize - 1;
            match self.applied.get(at) {
                None => {
                    if at != self.applied.len() {
                        return Err(Violation::new(
                            "state-machine-safety",
                            format!(
                                "node {node} applied entry {} before any node applied entry {at}",
                                entry.index
                            ),
                        )
                        .at(node as u32 - 1));
                    }
                    self.applied.push(Applied {
                        term: entry.term,
                        payload: entry.payload.clone(),
                        committed_in: current,
                    });
                }
                Some(expected)
                    if expected.term == entry.term
                        && is_same(&expected.payload, &entry.payload) => {}
                Some(expected) => {
                    return Err(Violation::new(
                        "state-machine-safety",
                        format!(
                            "at index {}, node {node} applied an entry of term {}, but another node applied one of term {}",
                            entry.index, entry.term, expected.term
                        ),
                    )
                    .at(node as u32 - 1));
                }
            }
        }
        Ok(())
    }

    /// Checks a leader of `term` that advanced its commit index to an entry of term `committed`: it may commit by
    /// counting replicas only for entries of its own term (section 5.4.2). The resulting data loss needs a rare
    /// sequence of crashes (figure 8), but a violation of the rule is visible at once.
    pub fn committed_by_leader(
        &self,
        node: NodeId,
        term: Term,
        committed: Option<Term>,
    ) -> Result<(), Violation> {
        if committed == Some(term) {
            return Ok(());
        }
        Err(Violation::new(
            "commit-in-own-term",
            format!(
                "node {node} is leader in term {term} but committed up to an entry of term {committed:?}"
            ),
        )
        .at(node as u32 - 1))
    }

    /// Checks that the commit index and the term are monotonic within one incarnation.
    pub fn progress(
        &mut self,
        node: NodeId,
        commit: Index,
        term: Term,
        last_index: Index,
    ) -> Result<(), Violation> {
        let at = node as usize;
        if at >= self.progress.len() {
            self.progress.resize(at + 1, None);
        }
        let seen = self.progress[at].get_or_insert((commit, term));
        if commit < seen.0 || term < seen.1 || commit > last_index {
            return Err(Violation::new(
                "monotonic-commit",
                format!(
                    "node {node} went from commit {} of term {} to commit {commit} of term {term} \
                     with last index {last_index}",
                    seen.0, seen.1
                ),
            )
            .at(node as u32 - 1));
        }
        *seen = (commit, term);
        Ok(())
    }
}

/// Checks that a granted vote or an acknowledged entry is durable before the message is sent. An acknowledgement from
/// an earlier term is not checked: its entries were durable in that term and may have been overwritten since.
pub fn durable_promise(
    message: &holdfast_raft::Message,
    durable: HardState,
    durable_index: Index,
) -> Result<(), Violation> {
    let broken = match message.body {
        holdfast_raft::Body::VoteReply {
            pre: false,
            granted: true,
        } => {
            durable.term < message.term
                || (durable.term == message.term && durable.vote != Some(message.to))
        }
        holdfast_raft::Body::Appended { matched } => {
            durable.term < message.term || (durable.term == message.term && matched > durable_index)
        }
        _ => false,
    };
    if !broken {
        return Ok(());
    }
    Err(Violation::new(
        "durable-promise",
        format!(
            "{:?} of term {} was sent by node {}, whose durable state is only {durable:?} and index {durable_index}",
            message.body, message.term, message.from
        ),
    )
    .at(message.from as u32 - 1))
}

/// Checks that the commit index stored with a vote is not ahead of the durable log. Otherwise a torn tail would look
/// like corruption.
pub fn durable_commit(node: NodeId, commit: Index, durable: Index) -> Result<(), Violation> {
    if commit <= durable {
        return Ok(());
    }
    let message = format!(
        "node {node} persists commit index {commit}, but its log is durable only up to {durable}"
    );
    Err(Violation::new("durable-commit", message).at(node as u32 - 1))
}

/// Checks that term and vote survive a crash atomically: the recovered pair was written, and no durable state was lost.
/// `written` holds every term and vote that the node has tried to persist.
pub fn recovered_vote(
    node: NodeId,
    found: HardState,
    durable: HardState,
    written: &BTreeSet<(Term, Option<NodeId>)>,
) -> Result<(), Violation> {
    let was_written = found.term == 0 || written.contains(&(found.term, found.vote));
    let is_missing = found.term < durable.term
        || (found.term == durable.term && durable.vote.is_some() && found.vote != durable.vote);
    if was_written && !is_missing {
        return Ok(());
    }
    Err(Violation::new(
        "hard-state-atomicity",
        format!("node {node} recovered {found:?}, but its last durable state was {durable:?}"),
    )
    .at(node as u32 - 1))
}

/// Checks that synced entries survive a crash: the log was durable up to `promised`, and recovery found it up to
/// `found`.
pub fn recovered_log(node: NodeId, found: Index, promised: Index) -> Result<(), Violation> {
    if found >= promised {
        return Ok(());
    }
    Err(Violation::new(
        "durable-log",
        format!("node {node} recovered its log up to {found}, but it was durable up to {promised}"),
    )
    .at(node as u32 - 1))
}

/// Checks that an acknowledged prefix matches the leader's log. `own` and `leader` are the terms of the entry at index
/// `matched`, if it is still in memory.
pub fn acknowledged_prefix(
    node: NodeId,
    matched: Index,
    own: Option<Term>,
    leader: Option<Term>,
) -> Result<(), Violation> {
    match (own, leader) {
        (Some(own), Some(leader)) if own != leader => Err(Violation::new(
            "acknowledged-prefix",
            format!(
                "node {node} acknowledges entry {matched}, which has term {own} locally but term {leader} on the leader"
            ),
        )
        .at(node as u32 - 1)),
        _ => Ok(()),
    }
}

/// Checks that a leader proposes the membership change at `index` only when it has applied all earlier ones. Majorities
/// overlap only between consecutive configurations (section 4.1 of the dissertation).
pub(crate) fn single_change<'a>(
    node: NodeId,
    index: Index,
    mut unapplied: impl Iterator<Item = &'a Entry>,
) -> Result<(), Violation> {
    let Some(earlier) = unapplied.find(|entry| GroupChange::of(entry).is_some()) else {
        return Ok(());
    };
    let message = format!(
        "node {node} proposes the membership change {index} before it has applied the change {}",
        earlier.index
    );
    Err(Violation::new("single-change", message).at(node as u32 - 1))
}

/// Compares two payloads. Replicas in one simulation usually share the buffer, so pointer equality is tried first.
fn is_same(left: &Bytes, other: &Bytes) -> bool {
    (left.as_ptr() == other.as_ptr() && left.len() == other.len()) || left == other
}
