//! Disaster recovery after the permanent loss of a majority of a group.

use super::exclusion;
use crate::{
    Envelope, Recovered, RequestId, StateMachine, Store, StoreCommand, StoreError, StoreOptions,
    Target, membership::SOLE_MEMBER,
};
use bytes::Bytes;
use holdfast_host::Disk;
use holdfast_raft::{Configuration, Entry, GroupChange, HardState, Index, NodeId, Term};
use std::path::Path;

/// The extent of a replica's log, and its last known members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reach {
    /// The index of the last entry, or zero if there is no data.
    pub last_index: Index,
    /// The term of that entry.
    pub last_term: Term,
    /// The term and index of the last entry that was not added by a recovery.
    pub written: (Term, Index),
    /// The last members known to this replica.
    pub members: Vec<NodeId>,
}

/// Inspects the data of a stopped replica. `initial_members` is used as the membership if neither the log nor a snapshot has
/// one.
///
/// # Errors
/// Returns an error if the data is unusable.
pub fn reach<S: StateMachine>(
    disk: &mut dyn Disk,
    directory: &Path,
    options: StoreOptions,
    machine: S,
    initial_members: &[NodeId],
) -> Result<Reach, StoreError> {
    let (mut store, recovered) = Store::open(disk, directory, options, machine)?;
    let reach = reach_of(&recovered, initial_members);
    store.close(disk, recovered.hard_state.commit)?;
    Ok(reach)
}

fn reach_of<S>(recovered: &Recovered<S>, initial_members: &[NodeId]) -> Reach {
    let snapshot = recovered.snapshot.as_ref().map(|file| file.meta.clone());
    let snapshot = snapshot.unwrap_or_default();
    let last = recovered.entries.last();
    let changes = recovered.entries.iter().filter_map(GroupChange::of);
    let members = match changes.last() {
        Some(change) => change.configuration.members(),
        None if snapshot.index > 0 => {
            Configuration::join(&snapshot.membership, snapshot.joint.as_deref()).members()
        }
        None => initial_members.to_vec(),
    };
    // A recovery has a term of its own.
    let is_recovery =
        |entry: &&Entry| GroupChange::of(entry).is_some_and(|change| change.context == SOLE_MEMBER);
    let recoveries = recovered.entries.iter().filter(is_recovery);
    let recovery_terms = Vec::from_iter(recoveries.map(|entry| entry.term));
    let is_written = |entry: &&Entry| !recovery_terms.contains(&entry.term);
    let written = recovered.entries.iter().rev().find(is_written);
    Reach {
        written: written.map_or((snapshot.term, snapshot.index), |e| (e.term, e.index)),
        last_index: last.map_or(snapshot.index, |entry| entry.index),
        last_term: last.map_or(snapshot.term, |entry| entry.term),
        members,
    }
}

/// Makes a stopped replica the only member of its group by appending a membership change to its log. All earlier
/// entries become committed, whether or not they were before. `initial_members` is used as the membership if neither the log
/// nor a snapshot has one. Returns the new entry's index and the previous members.
///
/// # Errors
/// Returns an error, without changing anything, if there is no usable data, or if the replica was removed and
/// `may_be_removed` is false.
pub fn force_new_cluster<S: StateMachine>(
    disk: &mut dyn Disk,
    directory: &Path,
    options: StoreOptions,
    machine: S,
    initial_members: &[NodeId],
    may_be_removed: bool,
) -> Result<(Index, Vec<NodeId>), StoreError> {
    let commands = None;
    recover_with_commands(
        disk,
        directory,
        options,
        machine,
        initial_members,
        may_be_removed,
        commands,
    )
}

/// Returns the commands that follow a recovery, given the state machine at the end of the log.
type RecoveryCommands<S> = fn(&S) -> Vec<Bytes>;

/// Like [`force_new_cluster`], and commits `commands` before any client's. Returns the index of the last one.
pub fn recover_with_commands<S: StateMachine>(
    disk: &mut dyn Disk,
    directory: &Path,
    options: StoreOptions,
    machine: S,
    initial_members: &[NodeId],
    may_be_removed: bool,
    commands: Option<RecoveryCommands<S>>,
) -> Result<(Index, Vec<NodeId>), StoreError> {
    let own = options.node;
    let (mut store, recovered) = Store::open(disk, directory, options, machine)?;
    let Reach {
        last_index: index,
        last_term,
        members: before,
        ..
    } = reach_of(&recovered, initial_members);
    if index == 0 {
        let message = "there is no data to recover from".to_owned();
        return Err(StoreError::Inconsistent(message));
    }
    if !may_be_removed && !before.contains(&own) {
        return Err(StoreError::Inconsistent(format!(
            "this node was removed from the cluster: recover one of the members {before:?} instead. Pass --removed if \
             none of them is left"
        )));
    }
    // Verify the files first, because the other members' copies are about to be abandoned.
    if let Some(Err(error)) = recovered.state.files().map(|files| files.verify()) {
        return Err(StoreError::Inconsistent(format!(
            "{error}. Recover another member, or restore a backup"
        )));
    }
    // Write the entry as if this node had been elected in a new term and had committed the change.
    let term = recovered.hard_state.term.max(last_term) + 1;
    let change = GroupChange {
        changes: Vec::new(),
        configuration: Configuration {
            voters: vec![own],
            ..Configuration::default()
        },
        context: Bytes::from_static(SOLE_MEMBER),
    };
    let mut payloads = vec![change.encode()];
    if let Some(commands) = commands {
        payloads.extend(encode_commands(recovered, commands)?);
    }
    let last_index = index + payloads.len() as u64;
    let entries = (index + 1..).zip(payloads).map(|(index, payload)| Entry {
        term,
        index,
        payload,
    });
    let command = StoreCommand::Persist {
        id: 1,
        hard_state: Some(HardState {
            term,
            vote: Some(own),
            commit: last_index,
        }),
        install: None,
        entries: entries.collect(),
    };
    store.write(disk, command)?;
    store.close(disk, last_index)?;
    exclusion::readmit(disk, directory)?;
    Ok((last_index, before))
}

/// Applies the whole log in memory, and returns the entry payloads of the commands for that state.
fn encode_commands<S: StateMachine>(
    recovered: Recovered<S>,
    commands: RecoveryCommands<S>,
) -> Result<Vec<Bytes>, StoreError> {
    let mut state = recovered.state;
    state.contain_panics();
    for entry in &recovered.entries {
        if entry.index > state.applied() {
            state.apply(entry);
        }
    }
    if let Some(reason) = state.halted() {
        return Err(StoreError::Inconsistent(format!(
            "{reason}. Recover another member, or restore a backup"
        )));
    }

    let encode = |payload| {
        let envelope = Envelope {
            time: state.last_time(),
            // No client waits for the outcome.
            request: RequestId {
                origin: 0,
                number: 0,
            },
            target: Target::Memory(None),
            payload,
        };
        envelope.encode()
    };
    Ok(commands(state.machine()).into_iter().map(encode).collect())
}
