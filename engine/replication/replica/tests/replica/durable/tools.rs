//! The tools that work on the directory of a stopped replica.

use crate::durable::{
    Journal, directory,
    disk::{CrashDisk, Cut, Rng},
    entries, open, options, persist, state_after, store, take_snapshot, with_each_error,
};
use holdfast_host::Disk;
use holdfast_replica::{
    Envelope, GroupCommand, Mark, RequestId, Restored, StoreError, StoreOptions, Target,
    check_files, force_new_cluster, mark_unusable, reach, reach_of_groups, verify_replica,
};
use std::{io, path::Path};

/// Runs a tool, which must return each disk error and close its files. A power cut then undoes what it has not synced.
fn run<T>(disk: &mut CrashDisk, tool: impl Fn(&mut dyn Disk) -> Result<T, StoreError>) -> T {
    let output = with_each_error(disk, tool, drop);
    assert_eq!(disk.open_files(), 0);
    disk.power_cut(Cut::LoseAll, &mut Rng(1));
    output
}

/// Returns the first problem that a verification finds without knowing the group's identity.
pub(super) fn verify(disk: &mut dyn Disk) -> Result<(), StoreError> {
    let options = StoreOptions {
        group: 0,
        ..options()
    };
    let problems = verify_replica(disk, directory(), options, &Journal::default());
    problems.into_iter().next().map_or(Ok(()), Err)
}

pub(super) fn check(disk: &mut dyn Disk) -> Result<bool, StoreError> {
    check_files(disk, directory(), &options())
}

/// Returns the disk of a replica with eight entries of term 2, and optionally a snapshot whose members are 1 to 3.
fn stopped_replica(has_snapshot: bool) -> CrashDisk {
    let found = GroupCommand::Found {
        name: "second".into(),
        initial_members: vec![2],
    };
    let envelope = Envelope {
        time: 7,
        request: RequestId {
            origin: 1,
            number: 7,
        },
        target: Target::Group,
        payload: postcard::to_vec(&found).unwrap().into(),
    };
    let mut all = entries(2, 1..=8);
    all[6].payload = envelope.encode();

    let mut disk = CrashDisk::default();
    let (mut opened, _) = open(&mut disk).unwrap();
    store(&mut opened, &mut disk, persist(all.clone())).unwrap();
    if has_snapshot {
        let snapshot = take_snapshot(&state_after(&all[..5]));
        store(&mut opened, &mut disk, snapshot).unwrap();
    }
    opened.close(&mut disk, 8).unwrap();
    disk
}

#[test]
fn the_logs_of_the_other_groups_are_found_through_the_first() {
    for has_snapshot in [false, true] {
        let mut disk = stopped_replica(has_snapshot);
        // This disk lists no directories, so a file has the group's name.
        disk.put_file(Path::new("groups/second"), Vec::new());
        let reaches = run(&mut disk, |disk| {
            let machine = Journal::default();
            let groups = Path::new("groups");
            let found = reach_of_groups(disk, directory(), options(), machine, &[1, 2], groups)?;
            // A group whose directory cannot be listed is reported as having no data, which counts as corruption.
            let found = found
                .into_iter()
                .map(|(name, reach)| Ok((name, reach.map_err(io::Error::other)?.last_index)));
            found.collect::<Result<Vec<_>, _>>()
        });
        assert_eq!(reaches, [("second".to_owned(), 0)]);
    }
}

#[test]
fn unusable_data_is_rejected_with_the_latest_reason() {
    let mut disk = stopped_replica(true);
    for reason in ["an earlier reason", "a reason"] {
        run(&mut disk, |disk| {
            Ok(mark_unusable(disk, directory(), reason)?)
        });
        let error = check(&mut disk).unwrap_err();
        assert!(
            matches!(&error, StoreError::Rejected(found) if found == reason),
            "{error}"
        );
    }
}

#[test]
fn a_mark_hides_less_severe_ones() {
    let mut disk = stopped_replica(true);
    for mark in [Mark::Corrupt, Mark::Unusable, Mark::RolledBack] {
        let reason = mark.file_name();
        run(&mut disk, |disk| Ok(mark.set(disk, directory(), reason)?));
        let found = run(&mut disk, |disk| Ok(Mark::find(disk, directory())?));
        assert_eq!(found, Some((mark, reason.to_owned())));
        assert_eq!(verify(&mut disk).unwrap_err().to_string(), reason);
    }
}

#[test]
fn a_recovery_clears_all_marks_and_makes_the_replica_the_only_member() {
    for (has_snapshot, members) in [(true, vec![1, 2, 3]), (false, vec![2, 3])] {
        let mut disk = stopped_replica(has_snapshot);
        for mark in Mark::ALL {
            mark.set(&mut disk, directory(), "a finding").unwrap();
        }
        let recover = |disk: &mut dyn Disk, may_be_removed| {
            let machine = Journal::default();
            force_new_cluster(
                disk,
                directory(),
                options(),
                machine,
                &members,
                may_be_removed,
            )
        };
        let is_removed = !members.contains(&1);
        assert_eq!(recover(&mut disk.clone(), false).is_err(), is_removed);
        let recovered = run(&mut disk, |disk| recover(disk, is_removed));
        assert_eq!(recovered, (9, members.clone()));

        // If the group's identity cannot be read, all files appear to be foreign, which counts as corruption.
        run(
            &mut disk,
            |disk| Ok(verify(disk).map_err(io::Error::other)?),
        );
        let log = run(&mut disk, |disk| {
            reach(disk, directory(), options(), Journal::default(), &members)
        });
        assert_eq!((log.last_term, log.last_index), (3, 9));
        assert_eq!((log.written, log.members), ((2, 8), vec![1]));
    }
}

#[test]
fn restored_data_is_durable() {
    let mut disk = CrashDisk::default();
    let source = directory().join("source");
    disk.put_file(&source, b"tables".to_vec());
    run(&mut disk, |disk| {
        let restored = Restored {
            machine: Journal(vec!["command".into()]),
            index: 7,
            term: 2,
            time: 0,
            on_disk: 5,
            data_id: 1,
            groups: [].into(),
        };
        restored.write(disk, directory(), options(), &source)
    });
    verify(&mut disk).expect("it is intact");
    assert_eq!(open(&mut disk).unwrap().1.state.applied(), 7);
}
