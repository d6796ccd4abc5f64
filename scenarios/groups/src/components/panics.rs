//! Under a supervisor, a panic halts only the state machine in memory. The disk state machine keeps running.

use super::{
    ensure,
    journal::Journal,
    member::{ELECTION_TIMEOUT, Member, SNAPSHOT_ENTRIES, cannot_start, config, empty_disk},
    test_cluster::start_group,
};
use crate::drills::expect;
use bytes::Bytes;
use holdfast_harness::expect::Checked;
use holdfast_host::{Host, Owner, Supervisor};
use holdfast_replica::{
    Command, Consistency, CorruptSnapshot, FIRST_MACHINE, RequestError, StateMachine,
};
use std::io;

/// A state machine that panics on an empty command.
#[derive(Clone)]
struct PanickingMachine;

impl StateMachine for PanickingMachine {
    fn apply(&mut self, command: Command<'_>) -> Bytes {
        if command.payload.is_empty() {
            // Unlike `panic!`, this prints nothing.
            std::panic::resume_unwind(Box::new("an empty command"));
        }
        Bytes::new()
    }

    fn digest(&self) -> u64 {
        0
    }

    fn write_snapshot(&self, _: &mut dyn io::Write) -> io::Result<()> {
        Ok(())
    }

    fn read_snapshot(&self, _: &mut dyn io::Read) -> Result<Self, CorruptSnapshot> {
        Ok(PanickingMachine)
    }
}

pub(super) async fn run(host: &Host) -> Checked {
    let mut member = Member::new(host, empty_disk());
    member.host = Supervisor::attach(&member.host, |_| Owner::Process);
    let replica = member
        .start(config(1, 1), PanickingMachine)
        .await
        .map_err(cannot_start)?;
    host.sleep(2 * ELECTION_TIMEOUT).await;
    for (payload, is_applied) in [("before", true), ("", false), ("after", false)] {
        let result = replica.propose(None, payload.into()).await;
        expect(
            &format!("whether {payload:?} is applied"),
            is_applied,
            result.is_ok(),
        )?;
    }
    ensure!(
        member.host.is_stopped(FIRST_MACHINE),
        "a panic has not stopped its service"
    );

    let read = replica.read(Consistency::Stale).await;
    let captured = replica.capture(Consistency::Stale, "/spare".into()).await;
    let stopped = Some(RequestError::Stopped);
    expect(
        "a read and a capture after a panic",
        (stopped, stopped),
        (read.err(), captured.err()),
    )?;
    let pending = replica
        .capture_at(Consistency::Stale, None, "/spare".into())
        .await;
    ensure!(pending.is_ok(), "a capture is dropped without a result");
    expect(
        "a quorum check after a panic",
        Ok(()),
        replica.confirm_current().await,
    )?;

    for _ in 0..SNAPSHOT_ENTRIES {
        let result = replica.disk().propose("command".into()).await;
        expect(
            "a write to the disk after a panic",
            Ok(()),
            result.map(drop),
        )?;
    }
    host.sleep(ELECTION_TIMEOUT).await;
    let snapshot = replica.status().await.map(|status| status.snapshot_index);
    expect("the snapshot of a halted state machine", Ok(0), snapshot)?;

    let journal = Journal::default();
    let group = start_group(&replica, 1, journal.clone())
        .await
        .map_err(cannot_start)?;
    host.sleep(2 * ELECTION_TIMEOUT).await;
    journal.lock().panics = true;
    group.disk().propose("command".into()).await.ok();
    host.sleep(ELECTION_TIMEOUT).await;
    let found = (
        member.host.is_stopped("files"),
        group.failed().borrow().is_some(),
    );
    expect(
        "whether a panic stops a second group's service and replica",
        (true, true),
        found,
    )
}
