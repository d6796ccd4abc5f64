//! A single replica that starts from restored data, and whose disk state machine then slows down and fails.

use super::{
    directory, ensure,
    fixture::options,
    journal::Journal,
    member::{ELECTION_TIMEOUT, Member, REQUEST_TIMEOUT, cannot_start, config, empty_disk},
    store::run_tool,
};
use crate::drills::expect;
use holdfast_harness::expect::Checked;
use holdfast_host::{Disk, Host};
use holdfast_kv::Kv;
use holdfast_replica::{Consistency, Rejection, ReplicaHandle, RequestError, Restored, StartError};
use holdfast_sim::disk::SimDisk;

/// The last entry of the restored journal.
const ON_DISK: u64 = 5;

pub(super) async fn run(host: &Host) -> Checked {
    let disk = restore()?;
    let mut corrupt = disk.clone();
    let file = directory().join(format!("machine-{:016x}-{:016x}", 7, 2));
    corrupt.rot(&file, 2, 1).expect("the byte exists");
    let error = Member::new(host, corrupt)
        .start(config(1, 1), Kv::new())
        .await
        .err();
    let is_found = matches!(&error, Some(StartError::Store { error, .. }) if error.is_corruption());
    ensure!(
        is_found,
        "a start with a corrupt restored file returned {error:?}"
    );

    let mut operation = 0;
    loop {
        let member = Member::new(host, disk.clone());
        member.disk().fails_after = Some(operation);
        let started = member.start(config(1, 1), Kv::new()).await;
        if member.disk().fails_after.take().is_some() {
            let replica = started.map_err(cannot_start)?;
            host.sleep(2 * ELECTION_TIMEOUT).await;
            capture(&member, &replica).await?;
            return slow_down(&member, &replica).await;
        }

        let error = started.err();
        let is_reported =
            matches!(&error, Some(StartError::Store { error, .. }) if !error.is_corruption());
        ensure!(
            is_reported,
            "expected the error of disk operation {operation} of a start, got {error:?}"
        );
        ensure!(
            member.journal.lock().is_closed,
            "a failed start leaves the journal open"
        );
        operation += 1;
    }
}

fn restore() -> Checked<SimDisk> {
    let mut disk = empty_disk();
    let journal = Journal::default();
    let source = directory().join("source");
    journal.lock().applied = ON_DISK;
    journal.lock().commands = vec![0];
    disk.create_dir(directory()).expect("the disk is healthy");
    journal
        .save("restore", &mut disk, &source)
        .expect("the disk is healthy");
    run_tool(&mut disk, "a restore", |disk| {
        let restored = Restored {
            machine: Kv::new(),
            index: 7,
            term: 2,
            time: 0,
            on_disk: ON_DISK,
            birth: 1,
            groups: [].into(),
        };
        restored.write(disk, directory(), options(), &source)
    })?;
    Ok(disk)
}

async fn capture(member: &Member, replica: &ReplicaHandle<Kv>) -> Checked {
    let applied = *replica.applied().borrow();
    for (index, fails, expected) in [
        (applied + 1, "", None),
        (applied, "copy_to", Some(None)),
        (applied, "", Some(Some(ON_DISK))),
    ] {
        member.journal.lock().fails = fails;
        let pending = replica.capture_at(Consistency::Linearizable, Some(index), "/spare".into());
        let found = match pending.await.ok().flatten() {
            Some(pending) => Some(pending.finish().await.ok().and_then(Result::ok)),
            None => None,
        };
        let found = found.map(|captured| captured.map(|captured| captured.on_disk));
        expect(
            &format!("a capture at {index} of {applied} entries"),
            expected,
            found,
        )?;
    }
    Ok(())
}

/// A committed command outlasts the request timeout, but not without limit. An error stops the work queued behind it.
async fn slow_down(member: &Member, replica: &ReplicaHandle<Kv>) -> Checked {
    let disk = replica.disk();
    let timed_out = Err(Rejection::TimedOut.into());
    for (timeouts, expected) in [(5, Ok(())), (30, timed_out)] {
        member.journal.lock().apply_time = timeouts * REQUEST_TIMEOUT;
        disk.propose("slow".into()).await.ok();
        let result = disk.propose("queued".into()).await.map(drop);
        expect(
            &format!("a command that waits for {timeouts} timeouts"),
            expected,
            result,
        )?;
    }

    member.journal.lock().fails = "apply";
    let result = disk.call(Consistency::Stale, |_| ()).await;
    expect(
        "a call after a failed command",
        Err(RequestError::Stopped),
        result,
    )
}
