//! Snapshot files: corruption, interrupted writes, and transfer between nodes.

use crate::durable::{
    Journal, Opened, compact, directory,
    disk::{CrashDisk, Cut, Rng},
    entries, meta, open, options, persist, state_after, store, take_snapshot,
    tools::{check, verify},
    with_each_error,
};
use bytes::Bytes;
use holdfast_host::Disk;
use holdfast_replica::{
    KnownParts, SharedFiles, SnapshotFile, State, Store, StoreCommand, StoreDone, StoreError,
    StoreOptions,
};
use std::{ops::Range, path::PathBuf, sync::Arc};

/// A store with a snapshot of 20 entries.
fn with_snapshot(disk: &mut CrashDisk) -> (Store<Journal>, SnapshotFile, State<Journal>) {
    let (mut a, _) = open(disk).unwrap();
    let all = entries(1, 1..=20);
    store(&mut a, disk, persist(all.clone())).unwrap();
    let state = state_after(&all);
    let done = store(&mut a, disk, take_snapshot(&state)).unwrap();
    let [StoreDone::SnapshotTaken(file)] = &done[..] else {
        panic!("{done:?}");
    };
    assert_eq!(file.meta, meta(&state));
    (a, file.clone(), state)
}

fn snapshot_path(disk: &CrashDisk) -> PathBuf {
    let mut files = disk.files().into_iter().map(|(path, _)| path);
    let found = files.find(|path| path.to_string_lossy().contains("snapshot-"));
    found.expect("there is a snapshot")
}

#[test]
fn corrupt_snapshot_error_includes_the_file_name() {
    let mut disk = CrashDisk::default();
    let (_, file, _) = with_snapshot(&mut disk);
    disk.kill();
    let path = snapshot_path(&disk);
    let name = path.file_name().unwrap().to_str().unwrap();
    let check = |mut disk: CrashDisk, label: String| match open(&mut disk).unwrap_err() {
        StoreError::Snapshot { file, .. } => assert_eq!(file, name, "{label}"),
        error => panic!("{label}: {error}"),
    };
    for at in (0..file.bytes as usize).step_by(3) {
        let mut disk = disk.clone();
        disk.edit(&path, |bytes| bytes[at] ^= 1 << (at % 8));
        check(disk, format!("byte {at}"));
    }
    for len in [0, 7, 23, 24, 100, file.bytes as usize - 1] {
        let mut disk = disk.clone();
        disk.edit(&path, |bytes| bytes.truncate(len));
        check(disk, format!("{len} bytes"));
    }
}

#[test]
fn snapshot_with_a_mismatched_file_name_is_rejected() {
    let mut disk = CrashDisk::default();
    with_snapshot(&mut disk);
    disk.kill();
    let bytes = disk.bytes(&snapshot_path(&disk));
    let other = directory().join(format!("snapshot-{:016x}-{:016x}", 99, 1));
    disk.put_file(&other, bytes);
    let error = open(&mut disk).unwrap_err();
    assert!(error.to_string().contains("name"), "{error}");
}

#[test]
fn temporary_and_obsolete_partial_snapshots_are_removed() {
    let mut disk = CrashDisk::default();
    let (_, file, _) = with_snapshot(&mut disk);
    disk.kill();
    let received = format!("snapshot-{:016x}-{:016x}-10-ab.part", 19, 1);
    for name in ["snapshot-00-00.tmp", &received] {
        disk.put_file(&directory().join(name), b"half".to_vec());
    }
    let (mut a, _) = open(&mut disk).unwrap();
    let left = disk.list(directory()).unwrap();
    assert!(!left.iter().any(|name| name.ends_with(".tmp")), "{left:?}");
    assert!(left.contains(&received), "it may go on");
    store(&mut a, &mut disk, compact(20, file.meta.index)).unwrap();
    let left = disk.list(directory()).unwrap();
    assert!(!left.contains(&received), "what is there is newer");
}

/// A snapshot of more than two strides of chunks.
fn large() -> (CrashDisk, SnapshotFile, State<Journal>) {
    let mut disk = CrashDisk::default();
    let (mut a, _) = open(&mut disk).unwrap();
    let all = entries(1, 1..=120);
    store(&mut a, &mut disk, persist(all.clone())).unwrap();
    let state = state_after(&all);
    let done = store(&mut a, &mut disk, take_snapshot(&state)).unwrap();
    let [StoreDone::SnapshotTaken(file)] = &done[..] else {
        panic!("{done:?}");
    };
    (disk, file.clone(), state)
}

/// Reads a snapshot in chunks, as a leader does.
fn read_chunks(
    a: &mut Store<Journal>,
    disk: &mut CrashDisk,
    file: &SnapshotFile,
) -> Vec<(u64, Bytes)> {
    let mut chunks = Vec::new();
    let mut next = 0;
    while next < file.bytes {
        let command = StoreCommand::ReadChunk {
            to: 2,
            file: file.clone(),
            offset: next,
        };
        let done = store(a, disk, command).unwrap();
        let [StoreDone::Chunk { offset, bytes, .. }] = &done[..] else {
            panic!("{done:?}");
        };
        assert!(!bytes.is_empty() && bytes.len() <= 64);
        next = offset + bytes.len() as u64;
        chunks.push((*offset, bytes.clone()));
    }
    chunks
}

/// Delivers a chunk. Returns the number of bytes received, and the state once it is complete.
fn receive(
    b: &mut Store<Journal>,
    disk: &mut CrashDisk,
    file: &SnapshotFile,
    (offset, bytes): (u64, Bytes),
) -> (u64, Option<State<Journal>>) {
    let command = StoreCommand::ReceiveChunk {
        from: 1,
        file: file.clone(),
        offset,
        bytes,
    };
    let mut done = store(b, disk, command).unwrap();
    match done.pop() {
        Some(StoreDone::Received {
            received, complete, ..
        }) => (received, complete.map(|state| *state)),
        other => panic!("{other:?}"),
    }
}

#[test]
fn snapshot_is_transferred_in_chunks() {
    let mut disk_a = CrashDisk::default();
    let mut disk_b = CrashDisk::default();
    let (mut a, file, state) = with_snapshot(&mut disk_a);
    let chunks = read_chunks(&mut a, &mut disk_a, &file);
    assert!(chunks.len() > 5);
    let (mut b, _): Opened = open(&mut disk_b).unwrap();
    // Early chunks are buffered, duplicates are ignored, and the response has the next expected offset.
    let end = |chunk: &(u64, Bytes)| chunk.0 + chunk.1.len() as u64;
    for _ in 0..2 {
        assert_eq!(receive(&mut b, &mut disk_b, &file, chunks[2].clone()).0, 0);
    }
    let first = receive(&mut b, &mut disk_b, &file, chunks[0].clone()).0;
    assert_eq!(first, end(&chunks[0]));
    let second = receive(&mut b, &mut disk_b, &file, chunks[1].clone()).0;
    assert_eq!(second, end(&chunks[2]), "the third is there already");
    let mut complete = None;
    for chunk in &chunks[3..] {
        let end = end(chunk);
        let (received, state) = receive(&mut b, &mut disk_b, &file, chunk.clone());
        assert_eq!(received, end);
        complete = state;
        if complete.is_none() {
            let again = receive(&mut b, &mut disk_b, &file, chunk.clone());
            assert_eq!(again.0, end);
        }
    }
    assert_eq!(complete.map(|state| state.digest()), Some(state.digest()));
    // It is durable before anybody acts on it; the log does not know of it yet.
    disk_b.power_cut(Cut::LoseAll, &mut Rng(1));
    let (_, recovered) = open(&mut disk_b).unwrap();
    assert_eq!(recovered.state.digest(), state.digest());
    assert_eq!(recovered.snapshot, Some(file));
}

#[test]
fn snapshot_corrupted_in_transit_is_received_again() {
    let mut disk_a = CrashDisk::default();
    let mut disk_b = CrashDisk::default();
    let (mut a, file, state) = with_snapshot(&mut disk_a);
    let chunks = read_chunks(&mut a, &mut disk_a, &file);
    let (mut b, _) = open(&mut disk_b).unwrap();
    for (number, (offset, bytes)) in chunks.iter().enumerate() {
        let mut bytes = bytes.to_vec();
        if number == 3 {
            bytes[5] ^= 1;
        }
        let (received, complete) = receive(&mut b, &mut disk_b, &file, (*offset, bytes.into()));
        assert!(complete.is_none());
        assert_eq!(received == 0, number + 1 == chunks.len());
    }
    let states = chunks
        .into_iter()
        .map(|chunk| receive(&mut b, &mut disk_b, &file, chunk).1);
    let last = states.last().flatten().expect("whole this time");
    assert_eq!(last.digest(), state.digest());
}

/// Puts a file of the disk machine into a snapshot, as a leader does that sends it, and cuts it into chunks.
fn with_machine(
    own: &[u8],
    file: &SnapshotFile,
    machine: &[u8],
) -> (SnapshotFile, Vec<(u64, Bytes)>) {
    let meta = u32::from_le_bytes(own[16..20].try_into().unwrap()) as usize;
    let state = 20 + meta + 16;
    let mut combined = own[..20 + meta].to_vec();
    combined.extend(file.meta.index.to_le_bytes());
    combined.extend((machine.len() as u64).to_le_bytes());
    combined.extend(machine);
    combined.extend(&own[state..own.len() - 4]);
    let checksum = crc32c::crc32c(&combined);
    combined.extend(checksum.to_le_bytes());
    let file = SnapshotFile {
        bytes: combined.len() as u64,
        checksum,
        ..file.clone()
    };
    let chunks = combined.chunks(64).zip(0..);
    let chunks = chunks.map(|(chunk, number)| (number * 64, Bytes::copy_from_slice(chunk)));
    (file, chunks.collect())
}

/// The receiver dies after every chunk in turn; what it then has is synced, or is not taken for more than it is.
#[test]
fn snapshot_transfer_resumes_after_a_receiver_crash() {
    let (mut disk_a, file, state) = large();
    let mut a = open(&mut disk_a).unwrap().0;
    let plain = read_chunks(&mut a, &mut disk_a, &file);
    let own = disk_a.bytes(&snapshot_path(&disk_a));
    let machine: Vec<u8> = (0..5_000_u32).flat_map(u32::to_le_bytes).collect();
    let (full_file, chunks) = with_machine(&own, &file, &machine);
    for (file, chunks, machine) in [(file, plain, None), (full_file, chunks, Some(machine))] {
        assert!(chunks.len() > 70, "{}", chunks.len());
        let mut resumed = 0;
        for died_after in 0..chunks.len() - 1 {
            let mut disk = CrashDisk::default();
            let (mut b, _) = open(&mut disk).unwrap();
            for chunk in &chunks[..=died_after] {
                receive(&mut b, &mut disk, &file, chunk.clone());
            }
            disk.power_cut(Cut::Random, &mut Rng(died_after as u64));
            let (mut b, _) = open(&mut disk).unwrap();
            let (received, _) = receive(&mut b, &mut disk, &file, chunks[0].clone());
            resumed += u32::from(received > 64);
            let left = chunks.iter();
            let left = left.filter(|(offset, bytes)| offset + bytes.len() as u64 > received);
            let last = left.map(|chunk| receive(&mut b, &mut disk, &file, chunk.clone()).1);
            let complete = last.last().flatten().expect("all of it is there");
            assert_eq!(complete.digest(), state.digest(), "died after {died_after}");
            let names = disk.list(directory()).unwrap();
            assert!(
                !names.iter().any(|name| name.ends_with(".part")),
                "{names:?}"
            );
            disk.power_cut(Cut::LoseAll, &mut Rng(1));
            let stored = names.iter().find(|name| name.starts_with("machine-"));
            let stored = stored.map(|name| disk.bytes(&directory().join(name)));
            assert!(stored == machine, "died after {died_after}");
            let recovered = open(&mut disk).unwrap().1;
            assert_eq!(recovered.state.digest(), state.digest());
            let is_whole = recovered.snapshot.expect("it was received").is_whole;
            assert_eq!(is_whole, machine.is_none(), "the file is kept beside it");
        }
        assert!(resumed > 20, "{resumed}");
    }
}

/// A byte of the disk machine's file that changed on its way is noticed, too.
#[test]
fn a_corrupt_file_of_the_disk_machine_is_received_again() {
    let (disk_a, file, state) = large();
    let own = disk_a.bytes(&snapshot_path(&disk_a));
    let (file, mut chunks) = with_machine(&own, &file, &[7; 1_000]);
    let mut disk = CrashDisk::default();
    let (mut b, _) = open(&mut disk).unwrap();
    let good = chunks[5].1.clone();
    chunks[5].1 = vec![9; 64].into();
    let all = chunks.clone().into_iter();
    let last = all.map(|chunk| receive(&mut b, &mut disk, &file, chunk));
    let last = last.last().unwrap();
    assert!(last.0 == 0 && last.1.is_none(), "it begins anew");
    chunks[5].1 = good;
    let all = chunks.into_iter();
    let states = all.map(|chunk| receive(&mut b, &mut disk, &file, chunk).1);
    let complete = states.last().flatten().expect("whole this time");
    assert_eq!(complete.digest(), state.digest());
}

/// A file of the disk machine that is a part of the one that is sent.
#[derive(Debug)]
struct OwnFile(Range<u64>);

impl SharedFiles for OwnFile {
    fn path(&self, _: &str) -> Option<PathBuf> {
        None
    }

    fn parts_of(&self, begin: &[u8]) -> KnownParts {
        match begin.len() {
            0..16 => KnownParts::Needs(16),
            _ => KnownParts::Found(vec![(self.0.clone(), directory().join("own"))]),
        }
    }
}

#[test]
fn snapshot_transfer_skips_ranges_the_receiver_already_has() {
    let (disk_a, file, state) = large();
    let machine: Vec<u8> = (0..5_000_u32).flat_map(u32::to_le_bytes).collect();
    let (file, chunks) = with_machine(&disk_a.bytes(&snapshot_path(&disk_a)), &file, &machine);
    for (is_corrupt, is_short) in [(false, false), (true, false), (false, true)] {
        let mut disk = CrashDisk::default();
        let known = 1_000..19_000;
        let mut own = machine[known.clone()].to_vec();
        own[9_000] ^= u8::from(is_corrupt);
        own.truncate(own.len() - usize::from(is_short));
        disk.put_file(&directory().join("own"), own);
        let known = known.start as u64..known.end as u64;
        let mut b = open(&mut disk)
            .unwrap()
            .0
            .sharing(Some(Arc::new(OwnFile(known))));
        let mut sent = 0;
        let mut received = 0;
        let complete = loop {
            let is_next = |(offset, bytes): &&(u64, Bytes)| offset + bytes.len() as u64 > received;
            let chunk = chunks.iter().find(is_next).expect("it is not complete");
            sent += chunk.1.len() as u64;
            let state;
            (received, state) = receive(&mut b, &mut disk, &file, chunk.clone());
            if let Some(state) = state {
                break state;
            }
        };
        assert_eq!(complete.digest(), state.digest());
        if is_corrupt {
            assert!(sent > file.bytes, "all of it is sent after that")
        } else if is_short {
            assert_eq!(sent, file.bytes)
        } else {
            assert!(sent < file.bytes - 17_000, "{sent}")
        }
    }
}

#[test]
fn snapshot_of_another_group_or_term_is_rejected() {
    let mut source = CrashDisk::default();
    let (_, file, _) = with_snapshot(&mut source);
    let bytes = Bytes::from(source.bytes(&snapshot_path(&source)));
    for (group, term) in [(8, 1), (7, 2)] {
        let mut disk = CrashDisk::default();
        let options = StoreOptions { group, ..options() };
        let opened = Store::open(&mut disk, directory(), options, Journal::default());
        let mut file = file.clone();
        file.meta.term = term;
        let chunk = (0, bytes.clone());
        let (received, state) = receive(&mut opened.unwrap().0, &mut disk, &file, chunk);
        assert!(received == 0 && state.is_none(), "group {group}");
    }
}

#[test]
fn at_most_64_early_chunks_are_buffered_and_none_past_the_end() {
    let (mut source, file, _) = large();
    let chunks = read_chunks(&mut open(&mut source).unwrap().0, &mut source, &file);
    let mut disk = CrashDisk::default();
    let (mut receiver, _) = open(&mut disk).unwrap();
    let past_the_end = (file.bytes, Bytes::from("x"));
    for chunk in [past_the_end].iter().chain(&chunks[1..70]) {
        assert_eq!(receive(&mut receiver, &mut disk, &file, chunk.clone()).0, 0);
    }
    let (received, _) = receive(&mut receiver, &mut disk, &file, chunks[0].clone());
    assert_eq!(received, chunks[65].0);
}

#[test]
fn each_disk_error_of_writing_and_sending_a_large_snapshot_is_returned() {
    let mut disk = CrashDisk::default();
    let (sender, _) = open(&mut disk).unwrap();
    // This exceeds the writer's buffer.
    let state = state_after(&entries(1, 1..=6_000));
    let run = |disk: &mut dyn Disk| {
        let mut sender = sender.clone();
        let done = store(&mut sender, disk, take_snapshot(&state))?.pop();
        let Some(StoreDone::SnapshotTaken(file)) = done else {
            panic!("{done:?}");
        };
        let command = StoreCommand::ReadChunk {
            to: 2,
            file,
            offset: 0,
        };
        store(&mut sender, disk, command)
    };
    with_each_error(&mut disk, run, drop);
}

/// Returns the disk of a store that has received a snapshot with a disk machine's file. It abandons an older transfer, takes a
/// part from a local file, and restarts halfway. Each disk operation is also tried with an error.
fn receive_with_each_error() -> CrashDisk {
    let (source, file, state) = large();
    let machine = [7; 1_000];
    let (file, chunks) = with_machine(&source.bytes(&snapshot_path(&source)), &file, &machine);
    let mut older = file.clone();
    older.meta.index -= 1;
    let mut disk = CrashDisk::default();
    disk.put_file(&directory().join("own"), machine[200..900].to_vec());

    for (file, count) in [(&older, 2), (&file, 60), (&file, chunks.len())] {
        let run = |disk: &mut dyn Disk| {
            let mut receiver = open(disk)?.0.sharing(Some(Arc::new(OwnFile(200..900))));
            for (offset, bytes) in chunks[..count].iter().cloned() {
                let command = StoreCommand::ReceiveChunk {
                    from: 1,
                    file: file.clone(),
                    offset,
                    bytes,
                };
                store(&mut receiver, disk, command)?;
            }
            if count == chunks.len() {
                let install = StoreCommand::Persist {
                    id: 2,
                    hard_state: None,
                    install: Some(file.meta.clone()),
                    entries: Vec::new(),
                };
                store(&mut receiver, disk, install)?;
                receiver.close(disk, file.meta.index)?;
            }
            Ok(())
        };
        disk.kill();
        with_each_error(&mut disk, run, |mut disk| drop(open(&mut disk).unwrap()));
    }
    let (_, recovered) = open(&mut disk.clone()).unwrap();
    assert_eq!(recovered.state.digest(), state.digest());
    disk
}

#[test]
fn each_disk_error_of_a_transfer_is_returned_and_no_partial_file_is_left() {
    let mut disk = receive_with_each_error();
    let names = disk.list(directory()).unwrap();
    assert!(
        names.iter().all(|name| !name.ends_with(".part")),
        "{names:?}"
    );
    assert_eq!(disk.open_files(), 0);
}

#[test]
fn offline_checks_report_each_kind_of_lost_or_corrupt_file() {
    let intact = receive_with_each_error();
    assert!(!with_each_error(&mut intact.clone(), check, drop));
    verify(&mut intact.clone()).expect("it is intact");

    for kind in ["hard-state", "log/", "snapshot-", "machine-"] {
        let mut files = intact.files();
        files.retain(|(path, _)| path.to_string_lossy().contains(kind));
        let mut erased = intact.clone();
        for (path, len) in files {
            erased.lose_file(&path);
            for at in (0..len).step_by(97).filter(|_| kind.ends_with('-')) {
                let mut corrupt = intact.clone();
                corrupt.edit(&path, |bytes| bytes[at] ^= 1);
                let error = verify(&mut corrupt).unwrap_err();
                assert!(error.is_corruption(), "{path:?} at {at}: {error}");
            }
        }

        // The disk machine may have the data of its file already.
        let is_tolerated = kind == "machine-";
        assert_eq!(
            check(&mut erased).ok(),
            is_tolerated.then_some(true),
            "{kind}"
        );
        assert_eq!(open(&mut erased).is_ok(), is_tolerated, "{kind}");
    }
}

#[test]
fn snapshot_being_sent_is_retained_after_a_newer_one_is_taken() {
    let mut disk = CrashDisk::default();
    let (mut a, old, _) = with_snapshot(&mut disk);
    let newer = state_after(&entries(1, 1..=30));
    let file = match &store(&mut a, &mut disk, take_snapshot(&newer)).unwrap()[..] {
        [StoreDone::SnapshotTaken(file)] => file.clone(),
        other => panic!("{other:?}"),
    };
    store(&mut a, &mut disk, compact(21, old.meta.index)).unwrap();
    assert!(!read_chunks(&mut a, &mut disk, &old).is_empty());
    store(&mut a, &mut disk, compact(21, file.meta.index)).unwrap();
    let gone = StoreCommand::ReadChunk {
        to: 2,
        file: old,
        offset: 0,
    };
    let done = store(&mut a, &mut disk, gone).unwrap();
    assert!(
        matches!(done[..], [StoreDone::ChunkGone { .. }]),
        "{done:?}"
    );
}

#[test]
fn reading_a_chunk_of_a_missing_snapshot_reports_chunk_gone() {
    let mut disk = CrashDisk::default();
    let (mut a, mut file, _) = with_snapshot(&mut disk);
    file.meta.index += 1;
    let command = StoreCommand::ReadChunk {
        to: 3,
        file,
        offset: 0,
    };
    let done = store(&mut a, &mut disk, command).unwrap();
    assert!(
        matches!(done[..], [StoreDone::ChunkGone { to: 3 }]),
        "{done:?}"
    );
}

/// The snapshot is there, and the power goes before the log that it replaces is dropped, or while it is.
#[test]
fn interrupted_snapshot_install_replaces_the_log_on_restart() {
    for (has_old, step) in [(false, 1), (false, 2), (true, 1), (true, 3), (true, 100)] {
        let mut disk = CrashDisk::default();
        let (_, file, state) = with_snapshot(&mut disk);
        let bytes = disk.bytes(&snapshot_path(&disk));
        let mut disk = CrashDisk::default();
        let (mut b, _) = open(&mut disk).unwrap();
        if has_old {
            // Entries of another term, which lost.
            store(&mut b, &mut disk, persist(entries(0, 1..=30))).unwrap();
        }
        let chunk = (0, Bytes::from(bytes));
        assert!(receive(&mut b, &mut disk, &file, chunk).1.is_some());
        disk.dies_at = Some(disk.changes + step);
        let install = StoreCommand::Persist {
            id: 2,
            hard_state: None,
            install: Some(file.meta.clone()),
            entries: entries(1, 21..=22),
        };
        let is_done = store(&mut b, &mut disk, install).is_ok();
        disk.power_cut(Cut::Random, &mut Rng(step));
        let (_, recovered) = open(&mut disk).unwrap();
        assert_eq!(recovered.state.digest(), state.digest());
        let all = entries(1, 21..=22);
        let retained = recovered.entries.len();
        assert_eq!(recovered.entries, all[..retained], "none of the old ones");
        assert!(retained == 2 || !is_done);
    }
}
