//! Records whose lengths lie around the sizes in which the log reads and writes.

use crate::{append, directory, disk::CrashDisk, options};
use holdfast_log::{Log, Options};

/// The sizes of sectors, of distances between marks, of what is read and copied at once, and of what buffers keep; and
/// what a record and the padding before it add to a payload, at most.
const BOUNDARIES: [usize; 4] = [512, 64 << 10, 256 << 10, 1 << 20];
const AROUND: usize = 512 + 32;

fn large() -> Options {
    Options {
        max_record_bytes: 2 << 20,
        ..options(64 << 20)
    }
}

/// Whether a record of `length` bytes between two short ones, each synced by itself, comes back whole: at a start, from
/// its position on, and after a recovery that copied it.
fn assert_round_trip(length: usize, options: Options) {
    let mut disk = CrashDisk::default();
    let open = |disk: &mut CrashDisk| {
        let mut records = Vec::new();
        let (log, _) = Log::open(disk, directory(), options, 1, 0, &mut |record| {
            records.push((record.position, record.kind, record.payload.to_vec()));
        })
        .unwrap();
        (log, records)
    };
    let (mut log, _) = open(&mut disk);
    let mut appended = Vec::new();
    for length in [9, length, 9] {
        append(&mut log, &mut appended, length);
        log.sync(&mut disk).unwrap();
    }
    disk.kill();
    // The first start copies what is not known to be durable; the second reads the copy.
    for _ in 0..2 {
        let (log, records) = open(&mut disk);
        assert!(records == appended, "a start after {length} bytes");
        for position in 1..=3 {
            let mut read = Vec::new();
            let next = log.read_from(&mut disk, position, u64::MAX, &mut |record| {
                read.push((record.position, record.kind, record.payload.to_vec()));
            });
            assert_eq!(next.unwrap(), 4);
            assert!(read == appended[position as usize - 1..], "{length} bytes");
        }
        disk.kill();
    }
}

#[test]
fn records_round_trip_at_lengths_near_every_boundary() {
    for boundary in BOUNDARIES {
        // Lengths are rounded up to eight: each remainder once on either side, and a few that end farther off.
        let near = (boundary - 9..boundary + 10)
            .chain((boundary.saturating_sub(AROUND)..boundary + 64).step_by(149));
        for length in near.filter(|length| *length >= 8) {
            assert_round_trip(length, large());
        }
    }
}

#[test]
fn small_segments_are_read_in_small_chunks() {
    for length in (8..2_200).step_by(7) {
        assert_round_trip(
            length,
            Options {
                max_record_bytes: 4096,
                ..options(8 << 10)
            },
        );
    }
}

#[test]
#[should_panic(expected = "range end index")]
fn padding_read_last_mutant_is_detected() {
    let _bug = holdfast_planted::select(Some("padding-read-last"));
    assert_round_trip(300 << 10, large());
}
