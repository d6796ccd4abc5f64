//! Power cuts in an unsynced batch.

use crate::{
    OwnedRecord, append, directory,
    disk::{CrashDisk, Cut, Rng, SECTOR},
    open, options,
};
use holdfast_log::LogError;
use std::assert_matches;
use std::path::PathBuf;

/// How the bytes behind a tear look.
#[derive(Clone, Copy, Debug)]
enum Rest {
    Missing,
    Zeros,
    Garbage,
    /// One sector is lost, all others are there.
    Whole,
}

/// Two synced batches and one that is written and not synced.
fn torn_log(segment_bytes: u64) -> (CrashDisk, Vec<OwnedRecord>, usize) {
    let mut disk = CrashDisk::default();
    let (mut log, ..) = open(&mut disk, options(segment_bytes)).unwrap();
    let mut appended = Vec::new();
    for batch in [3, 2] {
        for record in 0..batch {
            append(&mut log, &mut appended, 40 + record * 60);
        }
        log.sync(&mut disk).unwrap();
    }
    let acknowledged = appended.len();
    for record in 0..6 {
        append(&mut log, &mut appended, 90 * record + 9);
    }
    log.flush(&mut disk).unwrap();
    disk.kill();
    (disk, appended, acknowledged)
}

fn newest_segment(disk: &CrashDisk) -> (PathBuf, usize) {
    let files = disk.files();
    let segment = files
        .into_iter()
        .rfind(|(path, _)| path.extension().is_some_and(|e| e == "log"));
    segment.unwrap()
}

/// The property: what comes back is a prefix of what was appended and has all that was acknowledged, and the log goes
/// on: what is appended then comes back too.
fn check_recovery(
    mut disk: CrashDisk,
    appended: &[OwnedRecord],
    acknowledged: usize,
) -> Result<(), String> {
    let options = options(1 << 20);
    let (mut log, _, mut records) = open(&mut disk, options).map_err(|e| e.to_string())?;
    if records.len() < acknowledged {
        return Err(format!("{} of {acknowledged} records", records.len()));
    }
    if records != appended[..records.len()] {
        return Err("not a prefix".into());
    }
    append(&mut log, &mut records, 33);
    log.sync(&mut disk).map_err(|e| e.to_string())?;
    disk.power_cut(Cut::LoseAll, &mut Rng(0));
    let (_, recovery, again) = open(&mut disk, options).map_err(|e| e.to_string())?;
    if again != records {
        return Err(format!("lost after recovery: {:?}", recovery.torn));
    }
    Ok(())
}

fn check_every_tear() -> Result<u32, String> {
    let (disk, appended, acknowledged) = torn_log(1 << 20);
    let (path, len) = newest_segment(&disk);
    let start = {
        let mut synced = disk.clone();
        synced.power_cut(Cut::LoseAll, &mut Rng(0));
        synced.bytes(&path).len()
    };
    assert!(start % SECTOR == 0 && len > start + 3 * SECTOR);
    let mut cases = 0;
    for tear in start..=len {
        for rest in [Rest::Missing, Rest::Zeros, Rest::Garbage, Rest::Whole] {
            let mut disk = disk.clone();
            disk.edit(&path, |bytes| match rest {
                Rest::Missing => bytes.truncate(tear),
                Rest::Zeros => bytes[tear..].fill(0),
                Rest::Garbage => {
                    let mut rng = Rng(tear as u64);
                    bytes[tear..].fill_with(|| rng.next() as u8);
                }
                Rest::Whole => {
                    let end = (tear / SECTOR + 1) * SECTOR;
                    bytes[tear..end.min(len)].fill(0);
                }
            });
            check_recovery(disk, &appended, acknowledged)
                .map_err(|error| format!("torn at {tear}, {rest:?}: {error}"))?;
            cases += 1;
        }
    }
    Ok(cases)
}

#[test]
fn write_torn_at_any_byte_recovers_a_prefix_with_all_acknowledged_records() {
    let cases = check_every_tear().unwrap();
    assert!(cases > 8000, "{cases}");
}

#[test]
fn bug_d3_keeping_the_torn_tail_is_found() {
    let _bug = holdfast_planted::select(Some("keep-torn-tail"));
    let found = check_every_tear().unwrap_err();
    assert!(found.contains("lost after recovery"), "{found}");
}

#[test]
fn bug_d1_rejecting_a_torn_tail_is_found() {
    let _bug = holdfast_planted::select(Some("torn-tail-is-fatal"));
    let found = check_every_tear().unwrap_err();
    assert!(found.contains("torn tail"), "{found}");
}

#[test]
fn bug_d4_taking_zeros_for_a_record_is_found() {
    let _bug = holdfast_planted::select(Some("zero-record-valid"));
    let found = check_every_tear().unwrap_err();
    assert!(found.contains("not a prefix"), "{found}");
}

#[test]
fn torn_tail_spanning_several_segments_is_truncated() {
    let (disk, appended, acknowledged) = torn_log(700);
    assert!(disk.files().len() > 4);
    for seed in 0..3000 {
        let mut disk = disk.clone();
        disk.power_cut(Cut::Random, &mut Rng(seed));
        check_recovery(disk, &appended, acknowledged)
            .unwrap_or_else(|error| panic!("seed {seed}: {error}"));
    }
}

#[test]
fn recovery_reports_the_truncated_tail() {
    let (mut disk, appended, _) = torn_log(1 << 20);
    let (path, len) = newest_segment(&disk);
    disk.edit(&path, |bytes| bytes.truncate(len - 600));
    let (_, recovery, records) = open(&mut disk, options(1 << 20)).unwrap();
    let torn = recovery.torn.unwrap();
    assert_eq!(torn.position, records.len() as u64 + 1);
    assert!(records.len() < appended.len());
    assert_eq!(torn.segment, "0000000000000001.log");
    assert_eq!(torn.offset + torn.bytes_cut, len as u64 - 600);
    // Once cut, it is gone.
    disk.kill();
    let (_, recovery, _) = open(&mut disk, options(1 << 20)).unwrap();
    assert_eq!(recovery.torn, None);
}

#[test]
fn torn_tail_below_the_durability_hint_is_corruption() {
    let (mut disk, _, acknowledged) = torn_log(1 << 20);
    let (path, _) = newest_segment(&disk);
    disk.edit(&path, |bytes| {
        let len = bytes.len();
        bytes[len - 900..].fill(0);
    });
    let promised = acknowledged as u64 + 6;
    let error = crate::open_knowing(&mut disk, options(1 << 20), promised).unwrap_err();
    let LogError::Corrupt { first, last, .. } = error else {
        panic!("{error}");
    };
    assert!(first > acknowledged as u64 && first <= promised);
    assert_eq!(last, promised);
    // Nothing was changed: without the hint it opens.
    let (_, recovery, _) = open(&mut disk, options(1 << 20)).unwrap();
    assert_eq!(recovery.torn.unwrap().position, first);
}

/// A crash at every single change that an open after a torn write makes, and another one in the open after that.
#[test]
fn recovery_survives_a_crash_at_any_step() {
    let (disk, appended, acknowledged) = torn_log(900);
    for seed in 0..60 {
        let mut rng = Rng(seed);
        let mut disk = disk.clone();
        disk.power_cut(Cut::Random, &mut rng);
        let mut step = 1;
        loop {
            let mut disk = disk.clone();
            disk.dies_at = Some(disk.changes + step);
            disk.tear = rng.below(2000) as usize;
            if open(&mut disk, options(900)).is_ok() {
                break;
            }
            disk.power_cut(Cut::Random, &mut rng);
            disk.dies_at = Some(disk.changes + 1 + rng.below(step));
            let second = open(&mut disk, options(900)).is_ok();
            if second && rng.one_in(2) {
                disk.kill();
            } else {
                disk.power_cut(Cut::Random, &mut rng);
            }
            check_recovery(disk, &appended, acknowledged)
                .unwrap_or_else(|error| panic!("seed {seed}, step {step}: {error}"));
            step += 1;
        }
        assert!(step > 5, "an open after a torn write changes the disk");
    }
}

/// fsyncgate: the sync fails, the process starts again, everything reads well from the page cache, syncs succeed, and
/// then the power goes.
#[test]
fn records_recovered_after_a_failed_sync_survive_power_loss() {
    for segment_bytes in [600, 1 << 20] {
        for failing in 0..3 {
            let mut disk = CrashDisk::default();
            let (mut log, ..) = open(&mut disk, options(segment_bytes)).unwrap();
            let mut appended = Vec::new();
            append(&mut log, &mut appended, 100);
            log.sync(&mut disk).unwrap();
            disk.failing_sync = Some(failing);
            let failed = loop {
                append(&mut log, &mut appended, 300);
                append(&mut log, &mut appended, 300);
                match log.sync(&mut disk) {
                    Ok(_) => {}
                    Err(error) => break error,
                }
            };
            assert_matches!(failed, LogError::Io { .. });
            disk.kill();
            let (_, _, shown) = open(&mut disk, options(segment_bytes)).unwrap();
            assert_eq!(shown, appended);
            disk.power_cut(Cut::LoseAll, &mut Rng(1));
            let (_, _, records) = open(&mut disk, options(segment_bytes)).unwrap();
            assert_eq!(records, shown);
        }
    }
}

#[test]
fn log_creation_survives_a_crash_at_any_step() {
    for seed in 0..20 {
        let mut rng = Rng(seed);
        for step in 1.. {
            let mut disk = CrashDisk::default();
            disk.dies_at = Some(step);
            disk.tear = rng.below(20_000) as usize;
            let opened = open(&mut disk, options(900)).is_ok();
            disk.power_cut(Cut::Random, &mut rng);
            let (log, _, records) = open(&mut disk, options(900))
                .unwrap_or_else(|error| panic!("seed {seed}, step {step}: {error}"));
            assert_eq!((log.first(), records.len()), (1, 0));
            let names = disk.files();
            assert!(names.iter().all(|(path, _)| path.starts_with(directory())));
            if opened {
                break;
            }
        }
    }
}
