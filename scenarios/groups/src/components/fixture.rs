//! A store on a simulated disk, with sample entries. Each operation is also tried with every disk error.

use super::{CLUSTER, directory, disk::with_each_error, ensure};
use crate::drills::violation;
use holdfast_harness::expect::Checked;
use holdfast_host::Disk;
use holdfast_kv::{Kv, KvCommand, Put};
use holdfast_raft::{Entry, HardState, Membership};
use holdfast_replica::{
    Envelope, GroupCommand, Recovered, RequestId, State, Store, StoreCommand, StoreDone,
    StoreError, StoreOptions, Target,
};
use holdfast_sim::disk::SimDisk;

pub(super) const TERM: u64 = 2;
pub(super) const MEMBERS: [u64; 2] = [1, 2];

pub(super) fn options() -> StoreOptions {
    StoreOptions {
        segment_bytes: 1 << 10,
        max_entry_bytes: 1 << 20,
        group: CLUSTER,
        node: 1,
        snapshot_chunk_bytes: 32,
        mutant: None,
    }
}

pub(super) fn entry(index: u64, value_bytes: u64) -> Entry {
    let put = Put {
        key: format!("key {index}").into(),
        value: vec![index as u8; value_bytes as usize].into(),
        return_previous: false,
    };
    let found = GroupCommand::Found {
        name: "second".into(),
        founders: vec![2],
    };
    let (target, payload) = match index {
        2 => (
            Target::Group,
            postcard::to_stdvec(&found).expect("it encodes").into(),
        ),
        _ => (Target::Memory(None), KvCommand::Put(put).encode()),
    };
    let envelope = Envelope {
        time: index,
        request: RequestId {
            origin: 1,
            number: index,
        },
        target,
        payload,
    };
    Entry {
        term: TERM,
        index,
        payload: envelope.encode(),
    }
}

/// Returns the state after `index` entries.
pub(super) fn state_at(index: u64, value_bytes: u64) -> State<Kv> {
    let membership = Membership {
        voters: MEMBERS.into(),
        learners: Vec::new(),
    };
    let mut state = State::of_group(Kv::new(), &membership);
    for index in 1..=index {
        state.apply(&entry(index, value_bytes));
    }
    state
}

pub(super) fn open(disk: &mut dyn Disk) -> Result<(Store<Kv>, Recovered<Kv>), StoreError> {
    Store::open(disk, directory(), options(), Kv::new())
}

/// Checks that the store opens, with the entries up to `commit`.
fn check_recovery(mut disk: SimDisk, commit: u64) -> Checked {
    let (_, recovered) =
        open(&mut disk).map_err(|error| violation(format!("cannot recover: {error}")))?;
    let last = recovered.state.applied() + recovered.entries.len() as u64;
    ensure!(
        last >= commit,
        "the log ends at {last}, before the committed entry {commit}"
    );
    Ok(())
}

/// An open store with its disk.
#[derive(Clone)]
pub(super) struct StoreFixture {
    pub disk: SimDisk,
    pub store: Store<Kv>,
    /// The last entry that no crash may lose.
    pub commit: u64,
}

impl StoreFixture {
    pub fn open(mut disk: SimDisk, commit: u64) -> Checked<(StoreFixture, Recovered<Kv>)> {
        let check_crash = |disk| check_recovery(disk, commit);
        let (store, recovered) = with_each_error(&mut disk, "opening a store", open, check_crash)?;
        Ok((
            StoreFixture {
                disk,
                store,
                commit,
            },
            recovered,
        ))
    }

    pub fn execute(
        &mut self,
        subject: &str,
        command: &StoreCommand<Kv>,
    ) -> Checked<Option<StoreDone<Kv>>> {
        let action = |disk: &mut dyn Disk| {
            let mut store = self.store.clone();
            store.write(disk, command.clone())?;
            Ok((store.sync(disk)?.pop(), store))
        };
        let check_crash = |disk| check_recovery(disk, self.commit);
        let (done, store) = with_each_error(&mut self.disk, subject, action, check_crash)?;
        self.store = store;
        Ok(done)
    }

    pub fn append(&mut self, entries: Vec<Entry>) -> Checked {
        let hard_state = HardState {
            term: TERM,
            vote: Some(1),
            commit: self.commit,
        };
        let command = StoreCommand::Persist {
            id: 1,
            hard_state: Some(hard_state),
            install: None,
            entries,
        };
        self.execute("an append", &command).map(drop)
    }

    pub fn close(mut self) -> Checked<SimDisk> {
        let close = |disk: &mut dyn Disk| self.store.clone().close(disk, self.commit);
        with_each_error(&mut self.disk, "closing a store", close, |disk| {
            check_recovery(disk, self.commit)
        })?;
        Ok(self.disk)
    }

    /// Returns the files whose names contain `pattern`.
    pub fn files(&self, pattern: &str) -> Vec<String> {
        let paths = self.disk.files().into_iter().map(|(path, _)| path);
        paths.filter(|path| path.contains(pattern)).collect()
    }
}
