//! A command that panics halts its machine, stays in the log, and is applied by a later program.

use crate::handle::config;
use bytes::Bytes;
use holdfast_host::{Disk, Host, Owner, Supervisor, UnixTime, tokio_host};
use holdfast_replica::{
    Command, Consistency, CorruptSnapshot, DiskCommand, DiskMachine, DiskMachineError, Extras,
    FIRST_MACHINE, GroupConfig, ReplicaHandle, RequestError, StateMachine,
};
use std::{
    io::{self, Read, Write},
    path::Path,
    time::Duration,
};

/// Concatenates its commands, in memory or as a disk machine that never persists. With the bug, "!" panics.
#[derive(Clone, Default)]
struct Text {
    text: Vec<u8>,
    has_bug: bool,
}

impl Text {
    fn with_bug() -> Text {
        Text {
            text: Vec::new(),
            has_bug: true,
        }
    }

    fn push(&mut self, payload: &[u8]) -> Bytes {
        self.text.extend(payload);
        assert!(!self.has_bug || payload != b"!", "bad command");
        self.text.clone().into()
    }
}

impl StateMachine for Text {
    fn apply(&mut self, command: Command<'_>) -> Bytes {
        self.push(command.payload)
    }

    fn digest(&self) -> u64 {
        0
    }

    fn write_snapshot(&self, sink: &mut dyn Write) -> io::Result<()> {
        sink.write_all(&self.text)
    }

    fn read_snapshot(&self, source: &mut dyn Read) -> Result<Self, CorruptSnapshot> {
        let mut state = self.clone();
        source.read_to_end(&mut state.text).expect("readable");
        Ok(state)
    }
}

impl DiskMachine for Text {
    fn applied(&self) -> u64 {
        0
    }

    fn apply(
        &mut self,
        _: &mut dyn Disk,
        _: UnixTime,
        commands: &[DiskCommand],
    ) -> Result<Vec<Bytes>, DiskMachineError> {
        Ok(commands
            .iter()
            .map(|command| self.push(&command.payload))
            .collect())
    }

    fn replace(&mut self, _: &mut dyn Disk, _: UnixTime, _: &Path) -> Result<(), DiskMachineError> {
        unreachable!("there is one replica")
    }

    fn content_hash(&mut self, _: &mut dyn Disk, _: UnixTime) -> Result<u64, DiskMachineError> {
        Ok(0)
    }

    fn close(self: Box<Self>, _: &mut dyn Disk, _: UnixTime) -> Result<(), DiskMachineError> {
        Ok(())
    }
}

fn run(test: impl AsyncFnOnce(Host)) {
    let directory = tempfile::tempdir().expect("a directory");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let host = tokio_host::host(directory.path().to_owned(), runtime.handle().clone());
    runtime.block_on(test(host));
}

fn on_disk<S>(machine: Text) -> Extras<S> {
    Extras {
        disk_machine: Some(Box::new(machine)),
        ..Extras::default()
    }
}

async fn until_leader<S: StateMachine>(replica: &ReplicaHandle<S>) {
    let mut standing = replica.disk().standing();
    standing.wait_for(|now| now.leads).await.expect("it runs");
}

/// Starts the first group as a newly started node would. It takes a snapshot after every other entry.
async fn start(host: &Host, machine: Text) -> (ReplicaHandle<Text>, Host) {
    let host = Supervisor::attach(host, |_| Owner::Process);
    let mut config = config("data".as_ref());
    config.settings.snapshot_entries = 2;
    config.settings.keep_entries = 1;
    config.settings.request_timeout = 500_000_000;
    let extras = on_disk(Text::default());
    let replica = ReplicaHandle::start_with(host.clone(), config, machine, extras).await;
    let replica = replica.expect("it starts");
    until_leader(&replica).await;
    (replica, host)
}

#[test]
fn a_halted_state_machine_loses_no_command_and_the_group_continues() {
    run(async |host| {
        let (replica, node) = start(&host, Text::with_bug()).await;
        for payload in ["!", "a", "b", "c"] {
            assert!(replica.propose(None, payload.into()).await.is_err());
        }
        assert!(node.is_stopped(FIRST_MACHINE));
        let read = replica.read(Consistency::Stale).await;
        assert_eq!(read.err(), Some(RequestError::Stopped));
        let captured = replica.capture(Consistency::Stale, "spare".into()).await;
        assert_eq!(captured.err(), Some(RequestError::Stopped));
        let pending = replica.capture_at(Consistency::Stale, None, "spare".into());
        assert!(
            pending.await.is_ok(),
            "a capture is dropped without a result"
        );
        while replica.confirm_current().await.is_err() {
            host.sleep(Duration::from_millis(10)).await;
        }
        let written = replica.disk().propose("disk".into()).await;
        assert_eq!(written.map(drop), Ok(()));
        replica.shutdown().await;

        let (replica, node) = start(&host, Text::with_bug()).await;
        assert!(node.is_stopped(FIRST_MACHINE));
        replica.shutdown().await;

        let (replica, node) = start(&host, Text::default()).await;
        let state = replica.read(Consistency::Stale).await.expect("it runs");
        assert_eq!(state.text, b"!abc");
        assert!(!node.is_stopped(FIRST_MACHINE));
    });
}

#[test]
fn disk_machine_panic_stops_only_its_group() {
    run(async |host| {
        let (first, node) = start(&host, Text::default()).await;
        let config = GroupConfig {
            name: "text".to_owned(),
            directory: "text".into(),
            segment_bytes: 1 << 20,
            snapshot_chunk_bytes: 1 << 16,
            settings: config("text".as_ref()).settings,
            rest_after: Duration::from_secs(60),
        };
        let group = first.start_group(config, (), on_disk(Text::with_bug()));
        let group = group.await.expect("it starts");
        until_leader(&group).await;

        let outcome = group.disk().propose("!".into()).await;
        assert_eq!(outcome, Err(RequestError::Stopped));
        let reason = group.failed().borrow().clone().expect("it has failed");
        assert!(reason.contains("bad command"), "{reason}");
        assert!(node.is_stopped("text"));
        assert_eq!(*first.failed().borrow(), None);
    });
}
