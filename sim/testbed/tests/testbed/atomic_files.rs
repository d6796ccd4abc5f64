//! Programs that replace a file, under power cuts.

use holdfast_testing::{Recipe, Sim, faults_ended};
use std::{
    fs,
    io::Write,
    sync::atomic::{AtomicU64, Ordering::SeqCst},
    time::Duration,
};

const CRASHES: [Recipe; 2] = [Recipe::PowerCut, Recipe::Kill];
const PATH: &str = "number";

/// Saves increasing numbers, and checks after each crash that the file has the last one, or the next.
fn save_numbers(sim: &mut Sim, save: fn(&[u8])) {
    static SAVED: AtomicU64 = AtomicU64::new(0);
    sim.machine("writer", move || async move {
        let saved = SAVED.load(SeqCst);
        let found = fs::read_to_string(PATH)
            .ok()
            .and_then(|text| text.parse().ok());
        assert!(
            saved == 0 || found >= Some(saved),
            "the file is lost: expected {saved}, got {found:?}"
        );

        for number in saved + 1..u64::MAX {
            save(number.to_string().as_bytes());
            SAVED.store(number, SeqCst);
            tokio::time::sleep(Duration::from_millis(40)).await;
        }
    });
    sim.client("test", faults_ended());
}

#[holdfast_testing::test(faults = CRASHES, shrink_seconds = 5)]
#[should_panic(expected = "the file is lost")]
fn a_rename_without_a_sync_loses_the_file(sim: &mut Sim) {
    save_numbers(sim, |bytes| {
        fs::write("new", bytes).unwrap();
        fs::rename("new", PATH).unwrap();
    });
}

#[holdfast_testing::test(faults = CRASHES)]
fn atomicwrites_keeps_the_file(sim: &mut Sim) {
    use atomicwrites::{AllowOverwrite, AtomicFile};
    save_numbers(sim, |bytes| {
        AtomicFile::new(PATH, AllowOverwrite)
            .write(|file| file.write_all(bytes))
            .unwrap()
    });
}

/// It syncs the directory, but not the file. atomicwrites 0.2.5 has fixed that.
#[holdfast_testing::test(faults = CRASHES, shrink_seconds = 5)]
#[should_panic(expected = "the file is lost")]
fn atomicwrites_0_2_4_loses_the_file(sim: &mut Sim) {
    use atomicwrites_old::{AllowOverwrite, AtomicFile};
    save_numbers(sim, |bytes| {
        AtomicFile::new(PATH, AllowOverwrite)
            .write(|file| file.write_all(bytes))
            .unwrap()
    });
}
