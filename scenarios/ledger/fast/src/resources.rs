//! Tests of the files, handles and disk operations that a growing ledger uses. Only the simulated disk counts them.

use crate::{
    BOOKS,
    request::{Batch, execute},
};
use holdfast_host::{Disk, UnixTime};
use holdfast_ledger::{Account, AccountFilter, QueryFilter, Transfer};
use holdfast_ledger_books::{Books, BooksOptions, Change};
use holdfast_replica::{DiskCommand, DiskMachine, SegmentMachine};
use holdfast_sim::{disk::SimDisk, plan::DiskProfile};
use std::{collections::BTreeSet, path::Path};

/// The number of indexes that one merge combines.
const FAN_IN: u64 = 8;
const NOW: UnixTime = UnixTime::from_nanos(0);
/// An id that lies between those of any two consecutive transfers.
const UNUSED_ID: u128 = 1_000;

#[test]
fn a_growing_ledger_keeps_its_files_and_reads_bounded() {
    for (part, transfers) in [(2, 17), (3, 100), (2, 159), (3, 239)] {
        let options = BooksOptions {
            part: part as usize,
            ..BooksOptions::new(BOOKS.into(), 1)
        };
        let disk = &mut SimDisk::new(transfers, 0, &DiskProfile::default());
        let mut books = Books::open(disk, options.clone()).unwrap();
        let accounts = [1, 2, 3].map(|id| Account {
            id,
            ledger: 1,
            code: 1,
            ..Account::default()
        });
        apply(&mut books, disk, Change::Accounts(&accounts));

        // With one transfer per command, all parts of the history have the same size.
        for number in 1..=transfers {
            let transfer = Transfer {
                id: u128::from(number) + u128::from(number % 2) * UNUSED_ID,
                debit_account_id: 1,
                credit_account_id: 2,
                amount: 1,
                ledger: 1,
                code: 1,
                ..Transfer::default()
            };
            apply(&mut books, disk, Change::Transfers(&[transfer]));
            if number == transfers || number % 13 == 0 {
                books.persist(disk, NOW).unwrap();
                assert_few_indexes(&mut books, number / part);
                assert_no_leaks(&mut books, disk);
            }
        }

        let writes = disk.counts().writes;
        Box::new(books).close(disk, NOW).unwrap();
        assert_eq!(disk.counts().writes, writes, "everything is saved");
        assert!(disk.open_files().is_empty());

        let mut books = Books::open(disk, options).unwrap();
        assert_no_leaks(&mut books, disk);
        assert_cheap_searches(&mut books, disk, transfers / part);
    }
}

fn apply(books: &mut Books, disk: &mut SimDisk, change: Change<'_>) {
    let command = DiskCommand {
        index: books.applied() + 1,
        time: 1,
        payload: change.encode(),
    };
    books.apply(disk, NOW, &[command]).unwrap();
}

/// Returns the number of segments besides the state and the parts of the history.
fn indexes(books: &mut Books, parts: u64) -> u64 {
    books.segments().0.current().segments.len() as u64 - 1 - parts
}

/// A merge finishes before the next one of its size is due, so the number of indexes is logarithmic.
fn assert_few_indexes(books: &mut Books, parts: u64) {
    let levels = parts.checked_ilog(FAN_IN).map_or(0, |level| level + 1);
    let expected = parts.min(1)..=parts.min((2 * FAN_IN - 1) * u64::from(levels));
    let indexes = indexes(books, parts);
    assert!(expected.contains(&indexes), "{indexes} for {parts} parts");
}

/// After a checkpoint, there are only its segments, and the open outputs of the merges in progress.
fn assert_no_leaks(books: &mut Books, disk: &mut SimDisk) {
    let version = books.segments().0.current();
    let mut expected =
        BTreeSet::from_iter(version.segments.iter().map(|segment| segment.file_name()));
    for path in disk.open_files() {
        assert!(path.ends_with(".tmp"), "{path} is open");
        expected.extend(path.rsplit('/').next().map(str::to_owned));
    }

    let names = disk.list(Path::new(BOOKS)).unwrap().into_iter();
    let actual = BTreeSet::from_iter(names.filter(|name| !name.starts_with("state-")));
    assert_eq!(actual, expected);
}

/// A search for records that do not exist reads no part of the history. A lookup by id also skips the indexes, apart from
/// the rare false positives of their filters.
fn assert_cheap_searches(books: &mut Books, disk: &mut SimDisk, parts: u64) {
    let indexes = indexes(books, parts);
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
        books.read(disk, |ledger| execute(ledger, &search)).unwrap();
        let reads = disk.counts().reads - before;
        assert!(reads <= max_reads, "{reads} reads for {search}");
    }
}
