//! `std::fs` under crashes and disk faults.

use holdfast_testing::{Recipe, Sim, faults, faults_ended};
use std::{
    fs::{self, File},
    io::{self, Write},
    path::Path,
    sync::atomic::{AtomicU64, Ordering::SeqCst},
    time::Duration,
};
use tokio::time::sleep;

const MS: Duration = Duration::from_millis(1);
const LAST_BYTE: u8 = 9;

/// The steps of replacing a file safely.
#[derive(Clone, Copy, PartialEq)]
enum Sync {
    Parent,
    Contents,
    Directory,
}

/// Saves a number again and again without one kind of sync, and checks after each crash that the last one is there.
fn save_numbers(sim: &mut Sim, omitted: Option<Sync>) {
    static SAVED: AtomicU64 = AtomicU64::new(0);
    let sync = move |step, path| match omitted {
        Some(omitted) if omitted == step => Ok(()),
        _ => File::open(path)?.sync_all(),
    };

    sim.machine("store", move || async move {
        let saved = SAVED.load(SeqCst);
        if saved > 0 {
            let bytes = fs::read("state/number").expect("the file is lost");
            let number = String::from_utf8_lossy(&bytes)
                .parse::<u64>()
                .expect("the contents are lost");
            assert!(number >= saved, "the rename is lost");
        }

        let save = |number: u64| -> io::Result<()> {
            fs::create_dir_all("state")?;
            sync(Sync::Parent, ".")?;
            fs::write("state/new", number.to_string())?;
            sync(Sync::Contents, "state/new")?;
            fs::rename("state/new", "state/number")?;
            sync(Sync::Directory, "state")
        };
        for number in saved + 1..u64::MAX {
            save(number).unwrap();
            SAVED.store(number, SeqCst);
            sleep(50 * MS).await;
        }
    });
    sim.client("test", faults_ended());
}

#[holdfast_testing::test(nodes = 0, seeds = 30, faults = [Recipe::PowerCut, Recipe::CrashLoop, Recipe::SlowDisk])]
fn a_file_that_is_replaced_safely_survives(sim: &mut Sim) {
    save_numbers(sim, None);
}

#[holdfast_testing::test(nodes = 0, faults = [Recipe::PowerCut], shrink_seconds = 0)]
#[should_panic(expected = "the contents are lost")]
fn a_rename_without_a_sync_loses_the_contents(sim: &mut Sim) {
    save_numbers(sim, Some(Sync::Contents));
}

#[holdfast_testing::test(nodes = 0, faults = [Recipe::PowerCut], shrink_seconds = 0)]
#[should_panic(expected = " is lost")]
fn a_rename_needs_a_sync_of_its_directory(sim: &mut Sim) {
    save_numbers(sim, Some(Sync::Directory));
}

#[holdfast_testing::test(nodes = 0, faults = [Recipe::PowerCut], shrink_seconds = 0)]
#[should_panic(expected = "the file is lost")]
fn a_new_directory_needs_a_sync_of_its_parent(sim: &mut Sim) {
    save_numbers(sim, Some(Sync::Parent));
}

#[holdfast_testing::test(nodes = 0, seeds = 10, faults = [Recipe::Kill])]
fn a_kill_loses_no_write(sim: &mut Sim) {
    save_numbers(sim, Some(Sync::Contents));
}

#[holdfast_testing::test(nodes = 0, faults = [Recipe::SyncError], shrink_seconds = 0)]
#[should_panic(expected = "Input/output error")]
fn a_sync_can_fail(sim: &mut Sim) {
    save_numbers(sim, None);
}

/// Overwrites a page with one byte after another, and calls `check` with what each crash has left.
fn overwrite_page(sim: &mut Sim, check: fn(&[u8])) {
    sim.machine("store", move || async move {
        check(&fs::read("/pages").unwrap_or_default());

        let mut file = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open("/pages")
            .unwrap();
        File::open("/").unwrap().sync_all().unwrap();
        for byte in (1..=LAST_BYTE).cycle() {
            io::Seek::rewind(&mut file).unwrap();
            file.write_all(&[byte; 4096]).unwrap();
            file.sync_all().unwrap();
            sleep(20 * MS).await;
        }
    });
    sim.client("test", faults_ended());
}

#[holdfast_testing::test(nodes = 0, faults = [Recipe::PowerCut], garbled_writes = false, shrink_seconds = 0)]
#[should_panic(expected = "the write is torn")]
fn a_power_cut_tears_a_write(sim: &mut Sim) {
    overwrite_page(sim, |bytes| {
        assert!(
            bytes.iter().all(|byte| *byte == bytes[0]),
            "the write is torn"
        )
    });
}

fn expect_only_written_bytes(bytes: &[u8]) {
    assert!(
        bytes.iter().all(|byte| *byte <= LAST_BYTE),
        "the write is garbled"
    );
}

#[holdfast_testing::test(nodes = 0, seeds = 40, faults = [Recipe::PowerCut], shrink_seconds = 0)]
#[should_panic(expected = "the write is garbled")]
fn a_power_cut_garbles_a_write(sim: &mut Sim) {
    overwrite_page(sim, expect_only_written_bytes);
}

#[holdfast_testing::test(nodes = 0, seeds = 40, faults = [Recipe::PowerCut], garbled_writes = false)]
fn garbling_can_be_turned_off(sim: &mut Sim) {
    overwrite_page(sim, expect_only_written_bytes);
}

#[holdfast_testing::test(nodes = 0, seeds = 30, faults = [Recipe::PowerCut])]
fn a_power_cut_leaves_a_length_that_was_set(sim: &mut Sim) {
    sim.machine("store", || async {
        let file = File::options()
            .append(true)
            .create(true)
            .open("/sparse")
            .unwrap();
        File::open("/").unwrap().sync_all().unwrap();
        assert_eq!(file.metadata().unwrap().len() % 1_000, 0);
        for len in [9_000, 2_000, 5_000].into_iter().cycle() {
            file.set_len(len).unwrap();
            sleep(100 * MS).await;
        }
    });
    sim.client("test", faults_ended());
}

#[holdfast_testing::test(nodes = 0, seeds = 1, faults = [])]
fn each_machine_has_its_own_files_and_a_crash_releases_its_locks(sim: &mut Sim) {
    static LOCKS: AtomicU64 = AtomicU64::new(0);
    sim.machine("store", || async {
        let lock = File::create("machine.lock").unwrap();
        lock.try_lock().unwrap();
        LOCKS.fetch_add(1, SeqCst);
        std::future::pending().await
    });
    sim.client("test", async {
        sleep(100 * MS).await;
        faults::restart("store");
        sleep(100 * MS).await;
        assert_eq!(LOCKS.load(SeqCst), 2);
        assert!(!Path::new("machine.lock").exists());
    });
}
