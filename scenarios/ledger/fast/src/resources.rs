//! The files, handles and disk operations that a growing ledger uses on a healthy disk.

use crate::{
    BOOKS,
    expected::{Checked, violation},
    generate::{plain_account, plain_transfer},
    request::{Batch, execute},
};
use holdfast_host::{Disk, UnixTime};
use holdfast_ledger::{AccountFilter, QueryFilter};
use holdfast_ledger_books::{Books, BooksOptions, Change};
use holdfast_replica::{DiskCommand, DiskMachine, SegmentMachine};
use holdfast_sim::{check::Violation, disk::SimDisk, draw::SeededRng, plan::DiskProfile};
use std::{collections::BTreeSet, fmt::Display, path::Path};

/// The number of indexes that one merge combines.
const FAN_IN: u64 = 8;
const NOW: UnixTime = UnixTime::from_nanos(0);
/// An id that lies between those of any two consecutive transfers.
const UNUSED_ID: u128 = 1_000;

/// Creates one transfer per command, so that all parts of the history have the same size.
pub(crate) fn check(options: &BooksOptions, rng: &mut SeededRng) -> Checked {
    let part = rng.range(2, 4);
    let options = BooksOptions {
        part: part as usize,
        ..options.clone()
    };
    let disk = &mut SimDisk::new(rng.bits(), 3, &DiskProfile::default());
    let mut books = Books::open(disk, options.clone()).map_err(failed)?;
    apply(
        &mut books,
        disk,
        Change::Accounts(&[1, 2, 3].map(plain_account)),
    )?;

    let transfers = rng.range(FAN_IN, 80) * part + rng.range(0, part);
    for number in 1..=transfers {
        let id = u128::from(number) + u128::from(number % 2) * UNUSED_ID;
        apply(
            &mut books,
            disk,
            Change::Transfers(&[plain_transfer(id, 1, 2)]),
        )?;
        if number == transfers || rng.chance(0.02) {
            books.persist(disk, NOW).map_err(failed)?;
            check_segments(&mut books, number / part)?;
            check_files(&mut books, disk)?;
        }
    }

    let writes = disk.counts().writes;
    Box::new(books).close(disk, NOW).map_err(failed)?;
    let writes = disk.counts().writes - writes;
    let handles = disk.open_files();
    if writes > 0 || !handles.is_empty() {
        let message = format!(
            "expected a saved ledger to close without writes or open files, got {writes} and {handles:?}"
        );
        return violation("storage", message);
    }

    let mut books = Books::open(disk, options).map_err(failed)?;
    check_files(&mut books, disk)?;
    check_searches(&mut books, disk, transfers / part)
}

fn failed(error: impl Display) -> Violation {
    let message = format!("expected no error on a healthy disk, got: {error}");
    Violation::new("recovery", message)
}

fn apply(books: &mut Books, disk: &mut SimDisk, change: Change<'_>) -> Checked {
    let command = DiskCommand {
        index: books.applied() + 1,
        time: 1,
        payload: change.encode(),
    };
    books.apply(disk, NOW, &[command]).map(drop).map_err(failed)
}

/// A merge finishes before the next one of its size is due, so the number of indexes is logarithmic.
fn check_segments(books: &mut Books, parts: u64) -> Checked {
    let levels = parts.checked_ilog(FAN_IN).map_or(0, |level| level + 1);
    let indexes = parts.min(1)..=parts.min((2 * FAN_IN - 1) * u64::from(levels));
    let segments = books.segments().0.current().segments.len() as u64;
    if indexes.contains(&segments.wrapping_sub(1 + parts)) {
        return Ok(());
    }
    let message =
        format!("expected the state, {parts} parts and {indexes:?} indexes, got {segments} files");
    violation("storage", message)
}

/// After a checkpoint, there are only its segments, and the open outputs of the merges in progress.
fn check_files(books: &mut Books, disk: &mut SimDisk) -> Checked {
    let version = books.segments().0.current();
    let open = disk.open_files();
    let open = open.iter().filter_map(|path| path.rsplit('/').next());
    let (outputs, leaked): (Vec<_>, Vec<_>) = open.partition(|name| name.ends_with(".tmp"));
    let mut expected =
        BTreeSet::from_iter(version.segments.iter().map(|segment| segment.file_name()));
    expected.extend(outputs.into_iter().map(str::to_owned));

    let names = disk.list(Path::new(BOOKS)).map_err(failed)?.into_iter();
    let actual = BTreeSet::from_iter(names.filter(|name| !name.starts_with("state-")));
    if actual == expected && leaked.is_empty() {
        return Ok(());
    }
    let files = Vec::from_iter(actual.symmetric_difference(&expected));
    let message = format!("expected no leaks, got the files {files:?} and the handles {leaked:?}");
    violation("storage", message)
}

/// A search for records that do not exist reads no part of the history. A lookup by id also skips the indexes, apart from
/// the rare false positives of their filters.
fn check_searches(books: &mut Books, disk: &mut SimDisk, parts: u64) -> Checked {
    let indexes = books.segments().0.current().segments.len() as u64 - 1 - parts;
    let by_account = Batch::GetAccountTransfers(AccountFilter {
        account_id: 3,
        limit: 1,
        flags: AccountFilter::DEBITS | AccountFilter::CREDITS,
        ..AccountFilter::default()
    });
    let by_code = Batch::QueryTransfers(QueryFilter {
        code: 2,
        limit: 1,
        ..QueryFilter::default()
    });
    let by_id = Batch::LookupTransfers(vec![UNUSED_ID]);
    for (search, max_reads) in [(by_id, 3), (by_account, indexes), (by_code, indexes)] {
        let before = disk.counts().reads;
        let found = books.read(disk, |ledger| execute(ledger, &search));
        found.map_err(failed)?;
        let reads = disk.counts().reads - before;
        if reads > max_reads {
            let message = format!("expected at most {max_reads} reads, got {reads} for {search}");
            return violation("storage", message);
        }
    }
    Ok(())
}
