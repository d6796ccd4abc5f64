//! The replicated state, and the log entries that change it.
//!
//! [`State`] holds the service's state machine, the [`sessions`] and the members. Each command is wrapped in an
//! [`envelope`], which names its target.

pub(crate) mod control;
pub(crate) mod envelope;
mod sessions;

pub use envelope::{ENVELOPE_BYTES, Envelope, RequestId, Session, Target};
pub use sessions::{MAX_CACHED_OUTCOME, MAX_SESSION_BYTES, MAX_SESSIONS, Sessions, Verdict};

use crate::{
    Command, CorruptSnapshot, DiskCommand, GroupRecord, Members, MembershipError, ReadError,
    SnapshotSource, StateFiles, StateMachine, membership::SOLE_MEMBER,
};
use bytes::Bytes;
use holdfast_host::contained;
use holdfast_planted::planted;
use holdfast_raft::{
    Configuration, Entry, GroupChange, Index, Membership, NodeId, SnapshotMeta, Term,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    io::{self, Read, Write},
    path::Path,
    sync::Arc,
};

/// Maximum encoded size of the session table in a snapshot. A larger length means that the snapshot is corrupt.
const MAX_PRELUDE_BYTES: u32 = 2 << 30;

/// The result returned to a proposer once its command is committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The command was applied, with this result from the state machine.
    Applied(Bytes),
    /// The command was already applied under the same session and sequence number, with this result.
    Duplicate(Bytes),
    /// The command was already applied, but its result was too large to cache.
    NotRetained,
    /// Rejected: the session has advanced to a later sequence number.
    StaleSequence,
    /// Rejected: the session already used this sequence number for a different command.
    SequenceReused,
    /// Rejected: the session was evicted, or started with a sequence number other than 1.
    UnknownSession,
}

/// The result of applying an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Applied {
    /// A leader's no-op, or an entry that this version does not recognize.
    Nothing,
    /// An applied command, with its request id and outcome.
    Here(RequestId, Outcome),
    /// A command for the disk state machine, with its request id.
    OnDisk(RequestId, DiskCommand),
}

/// The replicated state: the state machine, client sessions, desired membership and applied index. They are stored in
/// one snapshot, so they are always consistent with each other.
#[derive(Clone, Debug)]
pub struct State<S> {
    machine: S,
    sessions: Sessions,
    members: Members,
    /// The configuration as of the last applied entry.
    group: Arc<Configuration>,
    applied: Index,
    applied_term: Term,
    last_time: u64,
    panics: Panics,
}

/// The effect of a panic in the state machine.
#[derive(Clone, Debug, Default)]
enum Panics {
    /// The panic propagates to the caller.
    #[default]
    Propagate,
    /// The panic halts the state machine.
    Halt,
    /// A panic has halted the state machine, with this reason. The state may be partially modified, so it is neither
    /// read nor snapshotted. The log therefore retains its commands, and they are applied again at the next start.
    Halted(Arc<str>),
}

/// The first part of a serialized state. It is followed by the [`Members`], unless they are empty.
#[derive(Serialize, Deserialize)]
struct Prelude {
    applied: Index,
    applied_term: Term,
    last_time: u64,
    sessions: Sessions,
}

impl<S: StateMachine> State<S> {
    /// Creates the initial state, before the first entry.
    pub fn new(machine: S) -> Self {
        State {
            machine,
            sessions: Sessions::default(),
            members: Members::default(),
            group: Arc::default(),
            applied: 0,
            applied_term: 0,
            last_time: 0,
            panics: Panics::Propagate,
        }
    }

    /// Makes future panics halt only the state machine. Membership changes and the disk state machine continue to be
    /// applied.
    pub(crate) fn contain_panics(&mut self) {
        self.panics = Panics::Halt;
    }

    /// Returns the reason if a panic has halted the state machine.
    pub(crate) fn halted(&self) -> Option<&str> {
        match &self.panics {
            Panics::Halted(reason) => Some(reason),
            Panics::Propagate | Panics::Halt => None,
        }
    }

    /// Replaces this state with that of a snapshot.
    pub(crate) fn install(&mut self, mut snapshot: Self) {
        assert!(
            snapshot.applied > self.applied,
            "a snapshot only advances the applied index: {} -> {}",
            self.applied,
            snapshot.applied
        );

        if !matches!(self.panics, Panics::Propagate) {
            snapshot.contain_panics();
        }
        *self = snapshot;
    }

    /// Applies a command to the state machine. Returns `None` if a panic halts it.
    fn apply_to_machine(&mut self, command: Command<'_>) -> Option<Bytes> {
        if matches!(self.panics, Panics::Propagate) {
            return Some(self.machine.apply(command));
        }

        let index = command.index;
        let outcome = contained(|| self.machine.apply(command));
        if let Err(panic) = &outcome {
            self.panics = Panics::Halted(format!("entry {index} panicked: {panic}").into());
        }
        outcome.ok()
    }

    /// Creates the initial state of a group with a known membership.
    pub fn of_group(machine: S, membership: &Membership) -> Self {
        State {
            group: Arc::new(Configuration::from(membership)),
            ..State::new(machine)
        }
    }

    /// Creates the state of a group that has `node` as its only member, from restored data. It has no sessions.
    pub(crate) fn restored(restored: Restored<S>, node: NodeId) -> Self {
        let sole_member = Membership {
            voters: vec![node],
            learners: Vec::new(),
        };
        State {
            members: Members::restored(restored.data_id, restored.groups, restored.index),
            applied: restored.index,
            applied_term: restored.term,
            last_time: restored.time,
            ..State::of_group(restored.machine, &sole_member)
        }
    }

    /// Returns the state machine.
    pub fn machine(&self) -> &S {
        &self.machine
    }

    /// Returns the state machine's files, if part of its state is in files.
    pub(crate) fn files(&self) -> Option<&dyn StateFiles> {
        self.machine.files().filter(|files| files.has_files())
    }

    /// Prepares the state machine for a snapshot of this state.
    pub(crate) fn seal(&mut self) {
        if let Some(files) = self.machine.files_mut() {
            files.seal(self.applied);
        }
    }

    pub(crate) fn refresh_files(&mut self) {
        if let Some(files) = self.machine.files_mut() {
            files.refresh();
        }
    }

    /// Returns the desired members and their addresses.
    pub fn members(&self) -> &Members {
        &self.members
    }

    /// Returns whether `group` differs from the desired membership, apart from learners that must stay learners.
    pub(crate) fn is_changing(&self, group: &Configuration) -> bool {
        let may_promote = |node| self.machine.may_promote(node);
        group.is_joint() || self.members.next_step(group, 0, may_promote).is_some()
    }

    /// Returns the voters and learners.
    pub fn group(&self) -> &Arc<Configuration> {
        &self.group
    }

    pub(crate) fn set_group(&mut self, group: Arc<Configuration>) {
        self.group = group;
    }

    /// Returns the metadata for a snapshot of this state.
    pub fn meta(&self) -> SnapshotMeta {
        let (membership, joint) = self.group.split();
        SnapshotMeta {
            index: self.applied,
            term: self.applied_term,
            membership,
            joint,
        }
    }

    /// Returns the last applied index.
    pub fn applied(&self) -> Index {
        self.applied
    }

    /// Returns the term of the last applied entry.
    pub fn applied_term(&self) -> Term {
        self.applied_term
    }

    /// Returns the latest command timestamp, in nanoseconds since the epoch. It is a lower bound for the next command's
    /// timestamp.
    pub fn last_time(&self) -> u64 {
        self.last_time
    }

    /// Returns the number of client sessions.
    pub fn sessions(&self) -> usize {
        self.sessions.len()
    }

    /// Returns a hash of the state machine and sessions, equal on replicas that applied the same entries.
    pub fn digest(&self) -> u64 {
        let prelude = postcard::to_vec(&self.sessions).expect("sessions encode");
        self.machine
            .digest()
            .wrapping_mul(0x9e37_79b9_7f4a_7c15)
            .wrapping_add(u64::from(crc32c::crc32c(&prelude)) ^ self.applied)
    }

    /// Applies the next entry, or returns its command if it is for the disk state machine.
    ///
    /// # Panics
    /// Panics if `entry` does not directly follow the last applied entry, which indicates a gap or duplicate in the
    /// committed log.
    pub fn apply(&mut self, entry: &Entry) -> Applied {
        assert_eq!(
            entry.index,
            self.applied + 1,
            "entries are applied in order, each once"
        );
        assert!(
            entry.term >= self.applied_term,
            "terms must not decrease along the log"
        );
        self.applied = entry.index;
        self.applied_term = entry.term;
        if entry.payload.is_empty() {
            return Applied::Nothing;
        }
        if let Some(change) = GroupChange::of(entry) {
            self.group = Arc::new(change.configuration);
            if change.context[..] == *SOLE_MEMBER {
                self.members.reset_to_sole_member();
            }
            self.members.note(&self.group);
            self.members.change_at(entry.index);
            return Applied::Nothing;
        }
        // All proposals are envelopes. One from a later version is ignored in the same way on every replica.
        let Some(envelope) = Envelope::decode(&entry.payload) else {
            return Applied::Nothing;
        };
        // Before `AllAble`, a membership command has no effect, not even on the timestamp.
        if envelope.target != Target::Group || self.members.is_able() {
            // A new leader's wall clock may be behind the old one's.
            self.last_time = self.last_time.max(envelope.time);
        }
        let session = match envelope.target {
            Target::Memory(_) if self.halted().is_some() => return Applied::Nothing,
            Target::Memory(session) => session,
            Target::Disk => {
                let command = DiskCommand {
                    index: entry.index,
                    time: self.last_time,
                    payload: envelope.payload,
                };
                return Applied::OnDisk(envelope.request, command);
            }
            Target::Group => {
                let outcome = match postcard::from_bytes(&envelope.payload) {
                    Ok(command) => self.members.apply(command, &self.group, entry.index),
                    Err(_) => Err(MembershipError::Invalid),
                };
                if outcome.is_ok() {
                    self.members.change_at(entry.index);
                }
                let outcome = postcard::to_vec(&outcome).expect("an outcome encodes");
                return Applied::Here(envelope.request, Outcome::Applied(outcome.into()));
            }
        };
        let verdict = session.map_or(Verdict::New, |session| {
            self.sessions.check(session, &envelope.payload, entry.index)
        });
        let outcome = match verdict {
            Verdict::New => {
                let command = Command {
                    index: entry.index,
                    time: self.last_time,
                    payload: &envelope.payload,
                };
                let Some(outcome) = self.apply_to_machine(command) else {
                    return Applied::Nothing;
                };
                let is_forgotten =
                    planted!("large-outcome-forgotten") && outcome.len() > MAX_CACHED_OUTCOME;
                if let Some(session) = session.filter(|_| !is_forgotten) {
                    self.sessions
                        .record(session, &envelope.payload, entry.index, &outcome);
                }
                Outcome::Applied(outcome)
            }
            Verdict::Duplicate(outcome) => Outcome::Duplicate(outcome),
            Verdict::OutcomeNotRetained => Outcome::NotRetained,
            Verdict::Stale => Outcome::StaleSequence,
            Verdict::Reused => Outcome::SequenceReused,
            Verdict::Unknown => Outcome::UnknownSession,
        };
        Applied::Here(envelope.request, outcome)
    }

    /// Writes the sessions, the applied index and the state machine.
    pub fn write(&self, sink: &mut dyn Write) -> io::Result<()> {
        self.write_prelude(sink)?;
        self.machine.write_snapshot(sink)
    }

    /// Writes the part that precedes the state machine.
    pub(crate) fn write_prelude(&self, sink: &mut dyn Write) -> io::Result<()> {
        let forget_sessions = planted!("sessions-not-in-snapshot");
        let prelude = Prelude {
            applied: self.applied,
            applied_term: self.applied_term,
            last_time: self.last_time,
            sessions: if forget_sessions {
                Sessions::default()
            } else {
                self.sessions.clone()
            },
        };
        let mut prelude = postcard::to_vec(&prelude).map_err(io::Error::other)?;
        self.members.encode(&mut prelude);
        let len = u32::try_from(prelude.len()).map_err(io::Error::other)?;
        sink.write_all(&len.to_le_bytes())?;
        sink.write_all(&prelude)
    }

    /// Reads a state written by [`write`](State::write). `template` provides the state machine's type and settings.
    pub fn read(template: &S, source: &mut dyn Read) -> Result<Self, CorruptSnapshot> {
        let mut state = State::read_prelude(template, source)?;
        state.machine = template.read_snapshot(source)?;
        Ok(state)
    }

    /// Like `read`, for a state machine that may have files in `directory`.
    pub(crate) fn read_with_files(
        template: &S,
        source: &mut dyn SnapshotSource,
        directory: &Path,
    ) -> Result<Self, ReadError> {
        let mut state = State::read_prelude(template, source)?;
        state.machine = template.read_with_files(source, directory, state.applied)?;
        Ok(state)
    }

    /// Reads the part that precedes the state machine, using `template` as a placeholder for the state machine.
    fn read_prelude(template: &S, source: &mut dyn Read) -> Result<Self, CorruptSnapshot> {
        let corrupt = |error: &dyn std::fmt::Display| CorruptSnapshot(error.to_string());
        let mut len = [0; 4];
        source.read_exact(&mut len).map_err(|e| corrupt(&e))?;
        let len = u32::from_le_bytes(len);
        if len > MAX_PRELUDE_BYTES {
            return Err(CorruptSnapshot(format!(
                "session table is too large: {len} bytes"
            )));
        }
        let mut prelude = Vec::new();
        source
            .take(u64::from(len))
            .read_to_end(&mut prelude)
            .map_err(|e| corrupt(&e))?;
        let (prelude, rest): (Prelude, _) =
            postcard::take_from_bytes(&prelude).map_err(|e| corrupt(&e))?;
        let members = Members::decode(rest).map_err(|e| corrupt(&e))?;
        Ok(State {
            machine: template.clone(),
            sessions: prelude.sessions,
            members,
            group: Arc::default(),
            applied: prelude.applied,
            applied_term: prelude.applied_term,
            last_time: prelude.last_time,
            panics: Panics::Propagate,
        })
    }

    /// For the planted bug `applied-index-behind-state`: sets the applied index one entry back, as if it had been saved separately from the data.
    pub(crate) fn with_applied_index_behind(mut self, applied: Index, term: Term) -> Self {
        self.applied = applied;
        self.applied_term = term;
        self
    }
}

/// The data from which a single-member group is bootstrapped.
#[derive(Debug)]
pub struct Restored<S> {
    /// The state machine in memory.
    pub machine: S,
    /// The index of the last entry included in the data. The log continues after it.
    pub index: Index,
    /// That entry's term.
    pub term: Term,
    /// The timestamp of the last command, in nanoseconds since the epoch.
    pub time: u64,
    /// The index of the last entry for the disk state machine.
    pub on_disk: Index,
    /// A new [data id](crate::Members::data_id), which keeps members of the source cluster from connecting.
    pub data_id: u64,
    /// The additional groups, if this is the first group.
    pub groups: BTreeMap<String, GroupRecord>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "a snapshot only advances the applied index: 1 -> 0")]
    fn installing_an_older_snapshot_panics() {
        let mut state = State::new(());
        state.apply(&Entry {
            term: 1,
            index: 1,
            payload: Bytes::new(),
        });
        state.install(State::new(()));
    }
}
