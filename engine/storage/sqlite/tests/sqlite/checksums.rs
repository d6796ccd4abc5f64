//! Corruption of a database's files never produces a wrong row.
#![allow(clippy::disallowed_methods, reason = "the tests change real files")]

use holdfast_host::{Disk, UnixTime, tokio_host};
use holdfast_sqlite::{Database, Error, Migration, Options, Schema, verify};
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
use std::{fs, path::Path};

const NOW: UnixTime = UnixTime::from_nanos(0);
const PAGE: usize = 4096;
const FILE: &str = "amounts.db";
const ROWS: i64 = 2000;
const TABLE: Migration = Migration {
    number: 1,
    name: "amounts",
    sql: "CREATE TABLE amounts (id INTEGER PRIMARY KEY, amount INTEGER NOT NULL) STRICT;
          WITH RECURSIVE ids (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids WHERE id < 2000)
          INSERT INTO amounts SELECT id, 1000 FROM ids",
};

fn on_disk(test: impl FnOnce(&mut dyn Disk, &Path) + Send + 'static) {
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    let runtime = runtime.expect("a runtime");
    let directory = tempfile::tempdir().expect("a folder");
    let host = tokio_host::host(directory.path().to_owned(), runtime.handle().clone());
    runtime.block_on(host.blocking(move |disk| test(disk, &directory.path().join(FILE))));
}

fn open(disk: &mut dyn Disk) -> Result<Database, Error> {
    let options = Options {
        schemas: vec![Schema {
            name: "amounts",
            migrations: &[TABLE],
        }],
        cache_kib: 1_024,
    };
    let rng = ChaCha8Rng::seed_from_u64(7);
    Database::open(disk, NOW, Path::new(FILE), rng, &options)
}

/// Sets all amounts, and moves the change into the database file.
fn set_amounts(disk: &mut dyn Disk, amount: i64) {
    let mut database = open(disk).expect("it opens");
    let updated = database.transaction(disk, NOW, |transaction| {
        Ok::<_, Error>(transaction.execute("UPDATE amounts SET amount = ?1", [amount])?)
    });
    updated.expect("it is written");
    database.hold(disk, NOW).expect("a checkpoint");
    database.close(disk, NOW).expect("it closes");
}

fn total(disk: &mut dyn Disk) -> Result<i64, Error> {
    let mut database = open(disk)?;
    let total = database.read(disk, NOW, |connection| {
        connection.query_row("SELECT sum(amount) FROM amounts", [], |row| row.get(0))
    });
    database.close(disk, NOW)?;
    total
}

#[test]
fn flipped_zeroed_misdirected_and_lost_writes_are_detected_in_every_page() {
    on_disk(|disk, path| {
        set_amounts(disk, 1111);
        let earlier = fs::read(path).unwrap();
        set_amounts(disk, 2222);
        assert_eq!(total(disk).unwrap(), 2222 * ROWS);
        let intact = fs::read(path).unwrap();

        let pages = intact.len() / PAGE;
        let mut failed_reads = 0;
        for number in 0..pages {
            let page_of = |bytes: &[u8], number: usize| bytes[number * PAGE..][..PAGE].to_vec();
            let mut flipped = page_of(&intact, number);
            flipped[PAGE - 1] ^= 1;
            let misdirected = page_of(&intact, (number + 1) % pages);
            for page in [
                flipped,
                vec![0; PAGE],
                misdirected,
                page_of(&earlier, number),
            ] {
                let mut bytes = intact.clone();
                bytes[number * PAGE..][..PAGE].copy_from_slice(&page);
                fs::write(path, &bytes).unwrap();
                assert_eq!(verify(disk, Path::new(FILE)).is_ok(), bytes == intact);
                match total(disk) {
                    Ok(total) => assert_eq!(total, 2222 * ROWS, "page {number}"),
                    Err(error) => {
                        assert!(error.is_corruption(), "page {number}: {error}");
                        failed_reads += 1;
                    }
                }
            }
        }
        assert!(failed_reads >= 3 * pages, "{failed_reads} of {pages} pages");
    });
}

#[test]
fn a_database_of_an_older_version_gets_checksums_when_it_is_opened() {
    on_disk(|disk, path| {
        set_amounts(disk, 1111);
        fs::remove_file(path.with_extension("db-checksums")).unwrap();
        assert!(!verify(disk, Path::new(FILE)).unwrap());
        assert_eq!(total(disk).unwrap(), 1111 * ROWS);
        assert!(verify(disk, Path::new(FILE)).unwrap());
    });
}

#[test]
fn a_scrub_finds_corruption_that_the_cache_hides() {
    on_disk(|disk, path| {
        set_amounts(disk, 1111);
        let mut database = open(disk).unwrap();
        assert_eq!(database.scrub(disk, 0, 1 << 20).unwrap(), None);

        let mut bytes = fs::read(path).unwrap();
        bytes[3 * PAGE + 100] ^= 1;
        fs::write(path, bytes).unwrap();
        let next = database.scrub(disk, 0, 2 * PAGE as u64).unwrap();
        assert_eq!(next, Some(2 * PAGE as u64));
        assert!(database.scrub(disk, next.unwrap(), 1 << 20).is_err());
        assert!(database.corruption().unwrap().contains("page 4"));
    });
}

fn increment_first_amount(disk: &mut dyn Disk, database: &mut Database) {
    let updated = database.transaction(disk, NOW, |transaction| {
        let sql = "UPDATE amounts SET amount = amount + 1 WHERE id = 1";
        Ok::<_, Error>(transaction.execute(sql, [])?)
    });
    updated.expect("it is written");
}

/// Closes a database, and leaves its files as a crash would have.
fn crash(disk: &mut dyn Disk, database: Database, path: &Path) {
    let files = ["db", "db-wal", "db-checksums"].map(|extension| {
        let path = path.with_extension(extension);
        (fs::read(&path).expect("the file exists"), path)
    });
    // It fails if the log is corrupt.
    let _ = database.close(disk, NOW);
    for (bytes, path) in files {
        fs::write(path, bytes).expect("it is written");
    }
}

#[test]
fn corruption_of_the_write_ahead_log_is_found_by_a_scrub_or_loses_nothing() {
    const FRAME: usize = 24 + PAGE;
    // Each commit writes its frame twice, to fill a sector. Only the last page is still needed.
    let cases = [
        ("the log's header", 20, false),
        ("the first frame's header", 32 + 18, false),
        ("the first page", 32 + 1_000, false),
        ("the last frame's header", 32 + 3 * FRAME + 18, false),
        ("the last page", 32 + 3 * FRAME + 1_000, true),
    ];
    for (name, offset, is_needed) in cases {
        on_disk(move |disk, path| {
            set_amounts(disk, 1111);
            let mut database = open(disk).unwrap();
            increment_first_amount(disk, &mut database);
            increment_first_amount(disk, &mut database);
            let log = path.with_extension("db-wal");
            let mut bytes = fs::read(&log).unwrap();
            assert_eq!(bytes.len(), 32 + 4 * FRAME);
            bytes[offset] ^= 1;
            fs::write(log, bytes).unwrap();

            let scrubbed = database.scrub(disk, 0, 1 << 20);
            assert_eq!(scrubbed.is_err(), is_needed, "{name}");
            assert_eq!(database.corruption().is_some(), is_needed, "{name}");
            crash(disk, database, path);
            if !is_needed {
                assert_eq!(total(disk).unwrap(), 1111 * ROWS + 2, "{name}");
            }
        });
    }
}

#[test]
fn a_scrub_does_not_change_a_frozen_file() {
    on_disk(|disk, path| {
        let mut database = open(disk).unwrap();
        database.hold(disk, NOW).unwrap();
        let frozen = fs::read(path).unwrap();
        increment_first_amount(disk, &mut database);
        assert_eq!(database.scrub(disk, 0, 1 << 20).unwrap(), None);
        assert!(fs::read(path).unwrap() == frozen);

        database.release(disk, NOW).unwrap();
        assert_eq!(database.scrub(disk, 0, 1 << 20).unwrap(), None);
        assert!(fs::read(path).unwrap() != frozen);
    });
}

#[test]
fn a_shrunk_database_verifies_and_grows_again() {
    on_disk(|disk, file| {
        let length = || fs::metadata(file).expect("the file exists").len();
        let mut database = open(disk).expect("it opens");
        for _ in 0..2 {
            let freed = database.transaction(disk, NOW, |transaction| {
                let sql = "CREATE TABLE large AS SELECT randomblob(5000000); DROP TABLE large";
                Ok::<_, Error>(transaction.execute_batch(sql)?)
            });
            freed.expect("it is written");
            assert!(length() > 5_000_000);
            while database.shrink(disk, NOW).expect("it shrinks") {}
            assert!(length() < 100_000);
        }

        database.close(disk, NOW).expect("it closes");
        assert!(verify(disk, Path::new(FILE)).expect("no page is corrupt"));
        assert_eq!(total(disk).expect("it reads"), ROWS * 1000);
    });
}

#[test]
fn transactions_larger_than_the_cache_can_rewrite_their_first_frame() {
    on_disk(|disk, _| {
        let mut database = open(disk).expect("it opens");
        let pad =
            "ALTER TABLE amounts ADD padding BLOB; UPDATE amounts SET padding = zeroblob(1000)";
        // The first update spills its pages to the log, and the second overwrites them there.
        let update_twice = "UPDATE amounts SET amount = amount + 1;".repeat(2);
        for sql in [pad, &update_twice, &update_twice, &update_twice] {
            database.hold(disk, NOW).expect("a checkpoint");
            let updated = database.transaction(disk, NOW, |transaction| {
                Ok::<_, Error>(transaction.execute_batch(sql)?)
            });
            updated.expect("it is written");
        }

        database.close(disk, NOW).expect("it closes");
        assert!(verify(disk, Path::new(FILE)).expect("no page is corrupt"));
        assert_eq!(total(disk).expect("it reads"), ROWS * 1006);
    });
}
