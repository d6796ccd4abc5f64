//! A replica's store, and the tools that work on a stopped replica's directory.

use super::{
    directory,
    disk::with_each_error,
    ensure,
    fixture::{MEMBERS, StoreFixture, TERM, entry, open, options, state_at},
    transfer,
};
use crate::drills::{expect, violation};
use holdfast_harness::expect::Checked;
use holdfast_host::Disk;
use holdfast_kv::Kv;
use holdfast_replica::{
    Mark, StoreCommand, StoreDone, StoreError, StoreOptions, check_files, force_new_cluster,
    mark_unusable, reach, reach_of_groups, state_directory, verify_replica,
};
use holdfast_sim::{disk::SimDisk, draw::SeededRng, plan::DiskProfile};
use std::path::Path;

pub(super) fn run(rng: &mut SeededRng) -> Checked {
    let mut disk = SimDisk::new(rng.bits(), 0, &DiskProfile::default());
    for path in [state_directory(directory()), "/groups/second".into()] {
        disk.create_dir(&path).expect("the disk is healthy");
    }
    let (mut fixture, _) = StoreFixture::open(disk, 0)?;
    fixture.append((1..=6).map(|index| entry(index, 400)).collect())?;
    fixture.commit = 4;
    fixture.append((5..=8).map(|index| entry(index, 300)).collect())?;
    fixture.commit = 8;
    check_recovery_tools(fixture.clone().close()?, &[2, 3], 8)?;

    // The snapshot is from a later term, so it replaces these entries even if they reach beyond it.
    let mut diverged = fixture.clone();
    diverged.append(
        (9..rng.range(12, 17))
            .map(|index| entry(index, 10))
            .collect(),
    )?;
    let mut received = transfer::run(&diverged, rng)?;
    let mut killed = received.disk.clone();
    killed.kill();
    let (mut reopened, recovered) = StoreFixture::open(killed, received.commit)?;
    expect(
        "the entries after a received snapshot",
        0,
        recovered.entries.len(),
    )?;
    reopened.append(vec![entry(reopened.commit + 1, 10)])?;
    let install = StoreCommand::Persist {
        id: 1,
        hard_state: None,
        install: recovered.snapshot.map(|file| file.meta),
        entries: Vec::new(),
    };
    received.execute("installing a snapshot", &install)?;
    check_corruption(&received.close()?, rng)?;

    // These exceed the buffers of the log and of the snapshot writer.
    let value_bytes = *rng.pick(&[100, 100, 40 << 10]);
    fixture.append(vec![entry(9, 14 * value_bytes)])?;
    compact(&mut fixture, 7, value_bytes)?;
    compact(&mut fixture, 8, 100)?;
    check_recovery_tools(fixture.close()?, &MEMBERS, 9)
}

fn compact(fixture: &mut StoreFixture, index: u64, value_bytes: u64) -> Checked {
    let state = Box::new(state_at(index, value_bytes));
    let command = StoreCommand::TakeSnapshot {
        meta: state.meta(),
        state,
    };
    let Some(StoreDone::SnapshotTaken(file)) = fixture.execute("a snapshot", &command)? else {
        return Err(violation("a snapshot was not reported".into()));
    };
    expect(
        "unsynced files after a snapshot",
        None,
        fixture.disk.unsynced(directory()),
    )?;

    let command = StoreCommand::Compact {
        before: index + 1,
        snapshots_before: index,
    };
    fixture.execute("a compaction", &command)?;
    expect(
        "the number of snapshots",
        1,
        fixture.files("snapshot-").len(),
    )?;

    let offset = file.bytes - 4;
    let checksum = file.checksum.to_le_bytes();
    let done = fixture.execute(
        "reading a chunk",
        &StoreCommand::ReadChunk {
            to: 2,
            file,
            offset,
        },
    )?;
    let is_checksum = matches!(&done, Some(StoreDone::Chunk { bytes, .. }) if **bytes == checksum);
    ensure!(
        is_checksum,
        "expected a snapshot to end with its checksum, got {done:?}"
    );
    Ok(())
}

/// Runs a tool, which must close its files and make its changes durable.
pub(super) fn run_tool<T>(
    disk: &mut SimDisk,
    name: &str,
    tool: impl Fn(&mut dyn Disk) -> Result<T, StoreError>,
) -> Checked<T> {
    let output = with_each_error(disk, name, tool, |_| Ok(()))?;
    let left = (disk.open_count(), disk.unsynced(directory()));
    expect(
        &format!("open and unsynced files after {name}"),
        (0, None),
        left,
    )?;
    Ok(output)
}

fn verify(disk: &mut dyn Disk) -> Result<(), StoreError> {
    let options = StoreOptions {
        group: 0,
        ..options()
    };
    let problems = verify_replica(disk, directory(), options, &Kv::new());
    problems.into_iter().next().map_or(Ok(()), Err)
}

/// Like `verify`, but no problem counts as corruption: if the group cannot be read, all files appear to be foreign.
fn verify_intact(disk: &mut dyn Disk) -> Result<(), StoreError> {
    Ok(verify(disk).map_err(std::io::Error::other)?)
}

fn check(disk: &mut dyn Disk) -> Result<bool, StoreError> {
    check_files(disk, directory(), &options())
}

/// Checks that the loss or corruption of each kind of file is reported.
fn check_corruption(intact: &SimDisk, rng: &mut SeededRng) -> Checked {
    run_tool(&mut intact.clone(), "verify_replica", verify_intact)?;
    expect(
        "whether files are missing",
        false,
        run_tool(&mut intact.clone(), "check_files", check)?,
    )?;

    for kind in ["hard-state", "log/", "snapshot-", "machine-"] {
        let files = intact
            .files()
            .into_iter()
            .filter(|(path, _)| path.contains(kind));
        let mut erased = intact.clone();
        for (path, bytes) in files {
            let path = Path::new("/").join(path);
            erased.erase(&path).expect("the file exists");
            if kind.ends_with('-') {
                let mut corrupt = intact.clone();
                corrupt
                    .rot(&path, rng.magnitude(1, bytes) - 1, 1)
                    .expect("the byte exists");
                let result = verify(&mut corrupt);
                let is_found = result.as_ref().is_err_and(StoreError::is_corruption);
                ensure!(
                    is_found,
                    "the verification of a corrupt {path:?} returned {result:?}"
                );
            }
        }

        let is_fatal = kind != "machine-";
        let found = (check(&mut erased).ok(), open(&mut erased).is_err());
        let expected = ((!is_fatal).then_some(true), is_fatal);
        expect(
            &format!("the check and the start without {kind}"),
            expected,
            found,
        )?;
    }
    Ok(())
}

/// Marks the data as unusable in every way, and recovers it as the only member.
fn check_recovery_tools(mut disk: SimDisk, members: &[u64], last: u64) -> Checked {
    let disk = &mut disk;
    let groups = |disk: &mut dyn Disk| {
        let groups = reach_of_groups(
            disk,
            directory(),
            options(),
            Kv::new(),
            members,
            "/groups".as_ref(),
        )?;
        // A group whose directory cannot be listed is reported as having no data.
        let last = groups
            .into_iter()
            .map(|(_, reach)| Ok(reach.map_err(std::io::Error::other)?.last_index));
        last.collect::<Result<Vec<u64>, _>>()
    };
    expect(
        "the logs of the other groups",
        vec![0],
        run_tool(disk, "reach_of_groups", groups)?,
    )?;

    for reason in ["an earlier reason", "a reason"] {
        run_tool(disk, "refuse", |disk| {
            Ok(mark_unusable(disk, directory(), reason)?)
        })?;
        let result = check(disk);
        let is_rejected = matches!(&result, Err(StoreError::Refused(found)) if found == reason);
        ensure!(
            is_rejected,
            "expected a rejection with {reason}, got {result:?}"
        );
    }
    let find = |disk: &mut dyn Disk| Ok(Mark::find(disk, directory())?);
    for mark in [Mark::Corrupt, Mark::Unusable, Mark::RolledBack] {
        run_tool(disk, "Mark::set", |disk| {
            Ok(mark.set(disk, directory(), "a finding")?)
        })?;
        expect(
            "the most severe mark",
            Some((mark, "a finding".into())),
            run_tool(disk, "Mark::find", find)?,
        )?;
        let problem = verify(disk).map_err(|error| error.to_string());
        expect(
            "the first problem of marked data",
            Err("a finding".into()),
            problem,
        )?;
    }

    let recover = |disk: &mut dyn Disk, may_be_removed| {
        force_new_cluster(
            disk,
            directory(),
            options(),
            Kv::new(),
            members,
            may_be_removed,
        )
    };
    let is_removed = !members.contains(&1);
    expect(
        "whether a recovery is rejected",
        is_removed,
        recover(&mut disk.clone(), false).is_err(),
    )?;
    let recovered = run_tool(disk, "force_new_cluster", |disk| recover(disk, is_removed))?;
    expect(
        "the recovery's entry and the former members",
        (last + 1, members.to_vec()),
        recovered,
    )?;

    disk.power_cut();
    run_tool(disk, "verify_replica", verify_intact)?;
    let reach = run_tool(disk, "reach", |disk| {
        reach(disk, directory(), options(), Kv::new(), members)
    })?;
    let found = (
        reach.last_term,
        reach.last_index,
        reach.written,
        reach.members,
    );
    expect(
        "the recovered log",
        (TERM + 1, last + 1, (TERM, last), vec![1]),
        found,
    )
}
