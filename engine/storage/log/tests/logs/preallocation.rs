//! The zeros that small writes put ahead of the log's end.

use crate::{
    OwnedRecord, append, directory,
    disk::{CrashDisk, Cut, Rng},
    open, options,
};
use holdfast_log::{Log, Verifier};

const SEGMENT_BYTES: u64 = 256 << 10;

fn segment_lengths(disk: &CrashDisk) -> Vec<usize> {
    let files = disk.files().into_iter();
    let segments =
        files.filter(|(path, _)| path.extension().is_some_and(|extension| extension == "log"));
    segments.map(|(_, length)| length).collect()
}

/// Syncs this many records of one sector each. Also returns the number of syncs that changed a file's length.
fn synced_log(records: usize) -> (CrashDisk, Log, Vec<OwnedRecord>, usize) {
    let mut disk = CrashDisk::default();
    let (mut log, ..) = open(&mut disk, options(SEGMENT_BYTES)).unwrap();
    let mut appended = Vec::new();
    let mut extensions = 0;
    for _ in 0..records {
        let before = segment_lengths(&disk);
        append(&mut log, &mut appended, 100);
        log.sync(&mut disk).unwrap();
        extensions += usize::from(segment_lengths(&disk) != before);
    }
    (disk, log, appended, extensions)
}

#[test]
fn few_syncs_extend_a_segment_and_none_beyond_its_limit() {
    let (disk, _, _, extensions) = synced_log(512);
    assert!(extensions < 50, "{extensions}");
    assert_eq!(segment_lengths(&disk)[0] as u64, SEGMENT_BYTES);
}

#[test]
fn close_truncates_preallocated_space() {
    let (mut disk, mut log, ..) = synced_log(110);
    assert!(segment_lengths(&disk)[0] > 111 * 512);
    log.close(&mut disk).unwrap();
    assert_eq!(segment_lengths(&disk), [111 * 512]);
}

#[test]
fn preallocated_space_is_neither_a_torn_tail_nor_corruption() {
    let options = options(SEGMENT_BYTES);
    let (mut disk, _, appended, _) = synced_log(110);
    disk.kill();
    assert!(segment_lengths(&disk)[0] > 111 * 512);

    let mut verifier = Verifier::new(&mut disk, directory(), options, 110).unwrap();
    while verifier.step(&mut disk).unwrap().is_some() {}
    let (_, recovery, records) = open(&mut disk, options).unwrap();
    assert_eq!((recovery.torn, records), (None, appended));
}

#[test]
fn power_loss_with_preallocation_loses_only_unsynced_records() {
    let options = options(SEGMENT_BYTES);
    for seed in 0..100 {
        let (mut disk, mut log, mut appended, _) = synced_log(40 + seed);
        let synced = appended.len();
        for _ in 0..8 {
            append(&mut log, &mut appended, 700);
        }
        log.flush(&mut disk).unwrap();
        disk.power_cut(Cut::Random, &mut Rng(seed as u64));

        let (mut log, _, mut records) = open(&mut disk, options).unwrap();
        assert!(
            records.len() >= synced && appended.starts_with(&records),
            "seed {seed}"
        );
        append(&mut log, &mut records, 33);
        log.sync(&mut disk).unwrap();
        disk.power_cut(Cut::LoseAll, &mut Rng(0));
        assert_eq!(open(&mut disk, options).unwrap().2, records, "seed {seed}");
    }
}
