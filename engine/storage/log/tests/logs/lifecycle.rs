//! What the log does when nothing goes wrong, and what it refuses.

use crate::{append, directory, disk::CrashDisk, open, options};
use holdfast_host::Disk;
use holdfast_log::{Log, LogError, WRITE_BUFFER_BYTES};
use std::assert_matches;

#[test]
fn records_are_recovered_across_many_segments() {
    let mut disk = CrashDisk::default();
    let (mut log, recovery, records) = open(&mut disk, options(1500)).unwrap();
    assert_eq!((recovery.torn, records.len()), (None, 0));
    assert_eq!((log.first(), log.next(), log.durable()), (1, 1, 0));
    let mut appended = Vec::new();
    for batch in 0..12 {
        for record in 0..batch {
            append(&mut log, &mut appended, 20 + record * 37);
        }
        assert_eq!(log.sync(&mut disk).unwrap(), log.next() - 1);
    }
    assert!(disk.files().len() > 4, "several segments");
    disk.kill();
    let (mut log, recovery, records) = open(&mut disk, options(1500)).unwrap();
    assert_eq!((recovery.torn, &records), (None, &appended));
    // And again after records were added to what recovery wrote anew.
    append(&mut log, &mut appended, 4096);
    log.close(&mut disk).unwrap();
    assert_eq!(disk.open_files(), 0);
    let (log, _, records) = open(&mut disk, options(1500)).unwrap();
    assert_eq!(records, appended);
    assert_eq!(log.durable(), appended.len() as u64);
}

#[test]
fn a_batch_costs_one_write_and_one_sync() {
    let mut disk = CrashDisk::default();
    let (mut log, ..) = open(&mut disk, options(1 << 20)).unwrap();
    let mut appended = Vec::new();
    append(&mut log, &mut appended, 8);
    log.sync(&mut disk).unwrap();
    let writes = disk.writes;
    let syncs = disk.syncs;
    for _ in 0..1000 {
        append(&mut log, &mut appended, 100);
    }
    log.flush(&mut disk).unwrap();
    assert_eq!((disk.writes, disk.syncs), (writes + 1, syncs));
    assert_eq!(log.durable(), 1);
    log.sync(&mut disk).unwrap();
    assert_eq!((disk.writes, disk.syncs), (writes + 1, syncs + 1));
    log.sync(&mut disk).unwrap();
    assert_eq!(disk.syncs, syncs + 1, "nothing to sync");
}

#[test]
fn a_clean_close_leaves_nothing_to_write_at_the_next_open() {
    let mut disk = CrashDisk::default();
    let (mut log, ..) = open(&mut disk, options(1 << 20)).unwrap();
    append(&mut log, &mut Vec::new(), 100);
    log.close(&mut disk).unwrap();
    assert_matches!(log.append(1, &[]), Err(LogError::Closed));
    let files = disk.files();
    let (log, ..) = open(&mut disk, options(1 << 20)).unwrap();
    assert_eq!(disk.files(), files);
    assert_eq!(log.next(), 2);
}

#[test]
fn log_supports_prefix_and_suffix_truncation_and_reset() {
    let mut disk = CrashDisk::default();
    let (mut log, ..) = open(&mut disk, options(1024)).unwrap();
    let mut appended = Vec::new();
    for _ in 0..40 {
        append(&mut log, &mut appended, 100);
        log.sync(&mut disk).unwrap();
    }
    log.truncate_suffix(&mut disk, 41).unwrap();
    log.truncate_suffix(&mut disk, 26).unwrap();
    appended.truncate(25);
    assert_eq!((log.next(), log.durable()), (26, 25));
    append(&mut log, &mut appended, 7);
    log.truncate_prefix(&mut disk, 20).unwrap();
    let first = log.first();
    assert!((15..=20).contains(&first), "{first}");
    appended.retain(|record| record.0 >= first);
    let outside = log.truncate_suffix(&mut disk, first - 1);
    assert_matches!(outside, Err(LogError::OutOfRange { .. }));
    log.sync(&mut disk).unwrap();
    disk.kill();
    let (mut log, _, records) = open(&mut disk, options(1024)).unwrap();
    assert_eq!(records, appended);
    assert_eq!(log.first(), first);
    // All of it, and not flushed either.
    append(&mut log, &mut appended, 50);
    log.truncate_suffix(&mut disk, first).unwrap();
    assert_eq!((log.first(), log.next()), (first, first));
    let mut appended = Vec::new();
    append(&mut log, &mut appended, 50);
    log.close(&mut disk).unwrap();
    let (mut log, _, records) = open(&mut disk, options(1024)).unwrap();
    assert_eq!(records, appended);
    log.reset(&mut disk, 1000).unwrap();
    assert_eq!((log.first(), log.next(), log.durable()), (1000, 1000, 999));
    // Backwards, and on top of a file of the same name.
    log.reset(&mut disk, first).unwrap();
    let mut appended = Vec::new();
    append(&mut log, &mut appended, 60);
    log.sync(&mut disk).unwrap();
    log.truncate_prefix(&mut disk, u64::MAX).unwrap();
    disk.kill();
    let (_, _, records) = open(&mut disk, options(1024)).unwrap();
    assert_eq!(records, appended);
}

#[test]
fn read_from_starts_at_any_position_and_respects_the_byte_limit() {
    let mut disk = CrashDisk::default();
    let options = holdfast_log::Options {
        max_record_bytes: 1 << 20,
        ..options(400_000)
    };
    let (mut log, ..) = open(&mut disk, options).unwrap();
    let mut appended = Vec::new();
    for index in 0..900 {
        append(&mut log, &mut appended, 1000 + index % 7);
        if index == 700 {
            append(&mut log, &mut appended, 500_000);
        }
    }
    let read = |log: &Log, disk: &mut CrashDisk, from, limit| {
        let mut records = Vec::new();
        let next = log.read_from(disk, from, limit, &mut |record| {
            records.push((record.position, record.kind, record.payload.to_vec()));
        });
        next.map(|next| (next, records))
    };
    assert_eq!(
        read(&log, &mut disk, 1, 10).unwrap(),
        (1, Vec::new()),
        "not flushed"
    );
    log.flush(&mut disk).unwrap();
    for from in [1, 2, 65, 333, 701, 702, 703, 900, 901] {
        let at = from as usize - 1;
        assert_eq!(
            read(&log, &mut disk, from, 1).unwrap(),
            (from + 1, appended[at..at + 1].to_vec())
        );
        assert_eq!(
            read(&log, &mut disk, from, u64::MAX).unwrap(),
            (902, appended[at..].to_vec())
        );
    }
    assert_eq!(read(&log, &mut disk, 1, 1001).unwrap().0, 3);
    assert_matches!(
        read(&log, &mut disk, 903, 1),
        Err(LogError::OutOfRange { .. })
    );
    log.sync(&mut disk).unwrap();
    disk.kill();
    let (log, _, records) = open(&mut disk, options).unwrap();
    assert_eq!(records, appended);
    let (next, records) = read(&log, &mut disk, 777, u64::MAX).unwrap();
    assert_eq!((next, records), (902, appended[776..].to_vec()));
}

#[test]
fn exceeding_a_limit_fails_and_leaves_the_log_unchanged() {
    let mut disk = CrashDisk::default();
    let options = holdfast_log::Options {
        max_record_bytes: 1 << 24,
        ..options(1 << 30)
    };
    let (mut log, ..) = open(&mut disk, options).unwrap();
    let big = vec![7; 1 << 24];
    let too_big = log.append(1, &[&big, &[1]]);
    assert_matches!(too_big, Err(LogError::RecordTooLarge { position: 1, .. }));
    let mut appended = 0;
    let full = loop {
        match log.append(1, &[&big]) {
            Ok(_) => appended += 1,
            Err(error) => break error,
        }
    };
    assert_matches!(full, LogError::BufferFull { .. });
    assert_eq!(appended, WRITE_BUFFER_BYTES / big.len() - 1);
    log.flush(&mut disk).unwrap();
    log.append(1, &[&big]).unwrap();
    log.close(&mut disk).unwrap();
    // A record that is longer than a new limit is no corruption.
    let smaller = holdfast_log::Options {
        max_record_bytes: 100,
        ..options
    };
    assert_matches!(
        open(&mut disk, smaller),
        Err(LogError::RecordTooLarge { position: 1, .. })
    );
    assert_eq!(disk.open_files(), 0, "a failed open closes what it opened");
}

#[test]
fn failed_sync_poisons_the_log() {
    let mut disk = CrashDisk::default();
    let (mut log, ..) = open(&mut disk, options(1 << 20)).unwrap();
    append(&mut log, &mut Vec::new(), 100);
    disk.failing_sync = Some(0);
    assert_matches!(log.sync(&mut disk), Err(LogError::Io { .. }));
    assert_eq!(log.durable(), 0);
    assert_matches!(log.append(1, &[]), Err(LogError::Poisoned));
    assert_matches!(log.sync(&mut disk), Err(LogError::Poisoned));
    assert_matches!(log.flush(&mut disk), Err(LogError::Poisoned));
    assert_matches!(log.reset(&mut disk, 5), Err(LogError::Poisoned));
    assert_matches!(log.truncate_suffix(&mut disk, 1), Err(LogError::Poisoned));
    log.abandon(&mut disk);
    assert_eq!(disk.open_files(), 0);
    // Left-overs of other programs are not touched.
    let unrelated_file = directory().join("README");
    disk.put_file(&unrelated_file, vec![1]);
    let (_, _, records) = open(&mut disk, options(1 << 20)).unwrap();
    assert_eq!(records.len(), 1);
    assert!(
        disk.list(directory())
            .unwrap()
            .contains(&"README".to_owned())
    );
}
