//! A single replica that starts from restored data, and whose disk state machine then slows down and fails.

use crate::groups::{
    journal::Journal,
    member::{CLUSTER, ELECTION_TIMEOUT, Member, REQUEST_TIMEOUT, config, directory, empty_disk},
    run,
};
use holdfast_host::{Disk, Host};
use holdfast_kv_core::Kv;
use holdfast_replica::{
    Consistency, Rejection, ReplicaHandle, RequestError, Restored, StartError, StoreOptions,
};
use holdfast_sim::disk::SimDisk;

/// The last entry of the restored journal.
const ON_DISK: u64 = 5;

fn restored_disk() -> SimDisk {
    let mut disk = empty_disk();
    let journal = Journal::default();
    let source = directory().join("source");
    journal.lock().applied = ON_DISK;
    journal.lock().commands = vec![0];
    disk.create_dir(directory()).unwrap();
    journal.save("restore", &mut disk, &source).unwrap();

    let restored = Restored {
        machine: Kv::new(),
        index: 7,
        term: 2,
        time: 0,
        on_disk: ON_DISK,
        data_id: 1,
        groups: [].into(),
    };
    let options = StoreOptions {
        segment_bytes: 1 << 10,
        max_entry_bytes: 1 << 20,
        group: CLUSTER,
        node: 1,
        snapshot_chunk_bytes: 32,
    };
    let written = restored.write(&mut disk, directory(), options, &source);
    written.expect("the disk is healthy");
    disk
}

async fn start(host: &Host) -> (Member, ReplicaHandle<Kv>) {
    let member = Member::new(host, restored_disk());
    let replica = member.start(config(1, 1)).await.expect("it starts");
    host.sleep(2 * ELECTION_TIMEOUT).await;
    (member, replica)
}

#[test]
fn a_corrupt_restored_file_prevents_the_start() {
    run(|_, host| async move {
        let mut disk = restored_disk();
        let file = directory().join(format!("machine-{:016x}-{:016x}", 7, 2));
        disk.rot(&file, 2, 1).expect("the byte exists");
        match Member::new(&host, disk).start(config(1, 1)).await.err() {
            Some(StartError::Store { error, .. }) if error.is_corruption() => {}
            other => panic!("{other:?}"),
        }
    });
}

#[test]
fn each_disk_error_of_a_start_is_reported_and_closes_the_disk_machine() {
    run(|_, host| async move {
        for operation in 0.. {
            let member = Member::new(&host, restored_disk());
            member.disk().fails_after = Some(operation);
            let error = member.start(config(1, 1)).await.err();
            if member.disk().fails_after.is_some() {
                return assert!(error.is_none(), "{error:?}");
            }
            match error {
                Some(StartError::Store { error, .. }) if !error.is_corruption() => {}
                other => panic!("operation {operation}: {other:?}"),
            }
            assert!(member.journal.lock().is_closed, "operation {operation}");
        }
    });
}

#[test]
fn a_capture_needs_the_applied_index_and_a_copy_of_the_disk_machine() {
    run(|_, host| async move {
        let (member, replica) = start(&host).await;
        let applied = *replica.applied().borrow();
        let capture =
            |index| replica.capture_at(Consistency::Linearizable, Some(index), "/spare".into());
        assert!(capture(applied + 1).await.ok().flatten().is_none());

        for (fails, expected) in [("copy_to", None), ("", Some(ON_DISK))] {
            member.journal.lock().fails = fails;
            let pending = capture(applied).await.ok().flatten().expect("it begins");
            let captured = pending.finish().await.ok().and_then(Result::ok);
            assert_eq!(captured.map(|captured| captured.on_disk), expected);
        }
    });
}

#[test]
fn a_committed_command_waits_for_a_slow_disk_machine_but_not_without_limit() {
    run(|_, host| async move {
        let (member, replica) = start(&host).await;
        let disk = replica.disk();
        for (timeouts, expected) in [(5, Ok(())), (30, Err(Rejection::TimedOut.into()))] {
            member.journal.lock().apply_time = timeouts * REQUEST_TIMEOUT;
            disk.propose("slow".into()).await.ok();
            assert_eq!(disk.propose("queued".into()).await.map(drop), expected);
        }

        // An error of the queued command stops the work behind it.
        member.journal.lock().fails = "apply";
        let called = disk.call(Consistency::Stale, |_| ()).await;
        assert_eq!(called, Err(RequestError::Stopped));
    });
}
