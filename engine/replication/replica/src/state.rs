use crate::{
    Command, CorruptSnapshot, DiskCommand, Envelope, GroupRefusal, Members, Mutant, ReadError,
    RequestId, Restored, SnapshotSource, StateFiles, StateMachine, Target,
    recovery::ALONE,
    sessions::{MAX_KEPT_OUTCOME, Sessions, Verdict},
};
use bytes::Bytes;
use holdfast_host::contained;
use holdfast_planted::planted;
use holdfast_raft::{
    Configuration, Entry, GroupChange, Index, Membership, NodeId, SnapshotMeta, Term,
};
use serde::{Deserialize, Serialize};
use std::{
    io::{self, Read, Write},
    path::Path,
    sync::Arc,
};

/// Largest encoded session table that a snapshot may claim; above it the snapshot is corrupt.
const MAX_PRELUDE_BYTES: u32 = 2 << 30;

/// What a proposer is told once its command is committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Applied now, with this result of the state machine.
    Applied(Bytes),
    /// Applied by an earlier proposal of the same session and sequence, with this result.
    Duplicate(Bytes),
    /// Applied by an earlier proposal; its result was too large to keep.
    NotKept,
    /// Refused: the session has gone on to a later sequence.
    StaleSequence,
    /// Refused: the session used the sequence for another command.
    SequenceReused,
    /// Refused: the session was forgotten, or began with a sequence other than 1.
    UnknownSession,
}

/// What an entry was.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Applied {
    /// A leader's no-op, or nothing that this program knows.
    Nothing,
    /// A command that is applied: who asked for it, and what to tell.
    Here(RequestId, Outcome),
    /// A command for the machine on the disk, and who asked for it.
    OnDisk(RequestId, DiskCommand),
}

/// The replicated state: a state machine, the sessions of its clients, who is to belong to the group, and how far the log
/// is applied. All travel in one snapshot, so that none can be ahead of another.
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
    mutant: Option<Mutant>,
    panics: Panics,
}

/// The effect of a panic in the state machine.
#[derive(Clone, Debug, Default)]
enum Panics {
    /// It continues in the caller.
    #[default]
    Propagate,
    /// It halts the machine.
    Halt,
    /// One has halted the machine, for this reason. The machine may be half changed, so it is neither read nor written to a
    /// snapshot. The log therefore keeps its commands, and the next start applies them again.
    Halted(Arc<str>),
}

/// Behind it, unless they say nothing, stand the [`Members`]: programs that do not know these read as far as they do.
#[derive(Serialize, Deserialize)]
struct Prelude {
    applied: Index,
    applied_term: Term,
    last_time: u64,
    sessions: Sessions,
}

impl<S: StateMachine> State<S> {
    /// The state before the first entry.
    pub fn new(machine: S) -> Self {
        State {
            machine,
            sessions: Sessions::default(),
            members: Members::default(),
            group: Arc::default(),
            applied: 0,
            applied_term: 0,
            last_time: 0,
            mutant: None,
            panics: Panics::Propagate,
        }
    }

    /// From now on a panic halts the state machine, while members and the disk machine continue.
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

    /// Applies a command to the state machine. Returns `None` if that halts it.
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

    /// Plants a bug.
    pub(crate) fn plant(&mut self, mutant: Option<Mutant>) {
        self.mutant = mutant;
    }

    /// The same of a group that is known.
    pub fn of_group(machine: S, membership: &Membership) -> Self {
        State {
            group: Arc::new(Configuration::from(membership)),
            ..State::new(machine)
        }
    }

    /// The state of a group of `node` alone that begins with restored data. It knows no sessions.
    pub(crate) fn restored(restored: Restored<S>, node: NodeId) -> Self {
        let alone = Membership {
            voters: vec![node],
            learners: Vec::new(),
        };
        State {
            members: Members::restored(restored.birth, restored.groups, restored.index),
            applied: restored.index,
            applied_term: restored.term,
            last_time: restored.time,
            ..State::of_group(restored.machine, &alone)
        }
    }

    /// The state machine.
    pub fn machine(&self) -> &S {
        &self.machine
    }

    /// The machine's files, if a part of it is in files.
    pub(crate) fn files(&self) -> Option<&dyn StateFiles> {
        self.machine.files().filter(|files| files.has_files())
    }

    /// Prepares the machine for a snapshot of this state.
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

    /// The wanted members and their addresses.
    pub fn members(&self) -> &Members {
        &self.members
    }

    /// The voters and learners.
    pub fn group(&self) -> &Arc<Configuration> {
        &self.group
    }

    pub(crate) fn set_group(&mut self, group: Arc<Configuration>) {
        self.group = group;
    }

    /// Describes a snapshot of this state.
    pub fn meta(&self) -> SnapshotMeta {
        let (membership, joint) = self.group.split();
        SnapshotMeta {
            index: self.applied,
            term: self.applied_term,
            membership,
            joint,
        }
    }

    /// The last applied index.
    pub fn applied(&self) -> Index {
        self.applied
    }

    /// The term of the last applied entry.
    pub fn applied_term(&self) -> Term {
        self.applied_term
    }

    /// The latest time of a command, nanoseconds since the epoch: what the next one is not before.
    pub fn last_time(&self) -> u64 {
        self.last_time
    }

    /// How many client sessions are remembered.
    pub fn sessions(&self) -> usize {
        self.sessions.len()
    }

    /// A hash over machine and sessions; equal on replicas that applied the same entries.
    pub fn digest(&self) -> u64 {
        let prelude = postcard::to_stdvec(&self.sessions).expect("sessions encode");
        self.machine
            .digest()
            .wrapping_mul(0x9e37_79b9_7f4a_7c15)
            .wrapping_add(u64::from(crc32c::crc32c(&prelude)) ^ self.applied)
    }

    /// Applies the next entry, or says that it is for the machine on the disk.
    ///
    /// # Panics
    /// When `entry` is not the one after the last applied: a hole or a repetition in what was committed.
    pub fn apply(&mut self, entry: &Entry) -> Applied {
        assert_eq!(
            entry.index,
            self.applied + 1,
            "entries are applied in order, each once"
        );
        assert!(
            entry.term >= self.applied_term,
            "terms never fall along the log"
        );
        self.applied = entry.index;
        self.applied_term = entry.term;
        if entry.payload.is_empty() {
            return Applied::Nothing;
        }
        if let Some(change) = GroupChange::of(entry) {
            self.group = Arc::new(change.configuration);
            if change.context[..] == *ALONE {
                self.members.go_on_alone();
            }
            self.members.note(&self.group);
            self.members.change_at(entry.index);
            return Applied::Nothing;
        }
        // Only envelopes are proposed; a later version's would be refused alike on every replica.
        let Some(envelope) = Envelope::decode(&entry.payload) else {
            return Applied::Nothing;
        };
        // Version 1 ignores commands that change the group. Until no member runs it they may change nothing, this time
        // included.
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
                    Err(_) => Err(GroupRefusal::Invalid),
                };
                if outcome.is_ok() {
                    self.members.change_at(entry.index);
                }
                let outcome = postcard::to_stdvec(&outcome).expect("an outcome encodes");
                return Applied::Here(envelope.request, Outcome::Applied(outcome.into()));
            }
        };
        let verdict = session.map_or(Verdict::New, |session| {
            self.sessions.judge(session, &envelope.payload, entry.index)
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
                let is_forgotten = planted!(self.mutant, LargeOutcomeForgotten)
                    && outcome.len() > MAX_KEPT_OUTCOME;
                if let Some(session) = session.filter(|_| !is_forgotten) {
                    self.sessions
                        .record(session, &envelope.payload, entry.index, &outcome);
                }
                Outcome::Applied(outcome)
            }
            Verdict::Duplicate(outcome) => Outcome::Duplicate(outcome),
            Verdict::OutcomeNotKept => Outcome::NotKept,
            Verdict::Stale => Outcome::StaleSequence,
            Verdict::Reused => Outcome::SequenceReused,
            Verdict::Unknown => Outcome::UnknownSession,
        };
        Applied::Here(envelope.request, outcome)
    }

    /// Writes sessions, applied index and machine.
    pub fn write(&self, sink: &mut dyn Write, mutant: Option<Mutant>) -> io::Result<()> {
        self.write_prelude(sink, mutant)?;
        self.machine.write_snapshot(sink)
    }

    /// Writes what comes before the machine.
    pub(crate) fn write_prelude(
        &self,
        sink: &mut dyn Write,
        mutant: Option<Mutant>,
    ) -> io::Result<()> {
        let forget_sessions = planted!(mutant, SessionsNotInSnapshot);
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
        let prelude = postcard::to_stdvec(&prelude).map_err(io::Error::other)?;
        let prelude = self.members.encode(prelude).map_err(io::Error::other)?;
        let len = u32::try_from(prelude.len()).map_err(io::Error::other)?;
        sink.write_all(&len.to_le_bytes())?;
        sink.write_all(&prelude)
    }

    /// Reads what [`write`](State::write) wrote; `template` knows the machine's type and settings.
    pub fn read(template: &S, source: &mut dyn Read) -> Result<Self, CorruptSnapshot> {
        let mut state = State::read_prelude(template, source)?;
        state.machine = template.read_snapshot(source)?;
        Ok(state)
    }

    /// The same for a machine that may have files in `folder`.
    pub(crate) fn read_with_files(
        template: &S,
        source: &mut dyn SnapshotSource,
        folder: &Path,
    ) -> Result<Self, ReadError> {
        let mut state = State::read_prelude(template, source)?;
        state.machine = template.read_with_files(source, folder, state.applied)?;
        Ok(state)
    }

    /// Reads what comes before the machine, for which the template stands in.
    fn read_prelude(template: &S, source: &mut dyn Read) -> Result<Self, CorruptSnapshot> {
        let corrupt = |error: &dyn std::fmt::Display| CorruptSnapshot(error.to_string());
        let mut len = [0; 4];
        source.read_exact(&mut len).map_err(|e| corrupt(&e))?;
        let len = u32::from_le_bytes(len);
        if len > MAX_PRELUDE_BYTES {
            return Err(CorruptSnapshot(format!("a session table of {len} bytes")));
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
            mutant: None,
            panics: Panics::Propagate,
        })
    }

    /// R17 planted: the applied index as if it were saved apart from the data, and one entry too early.
    pub(crate) fn with_applied_index_behind(mut self, applied: Index, term: Term) -> Self {
        self.applied = applied;
        self.applied_term = term;
        self
    }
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
