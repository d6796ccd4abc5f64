//! Re-dating a ledger that a wrong clock has moved into the future.

use crate::files::{ACCOUNTS, transfer};
use holdfast_host::{Disk, UnixTime, read_file, tokio_host, write_durably};
use holdfast_ledger::{Account, BalanceLimits, Event, Found, History, MAX_TIMESTAMP, Transfer};
use holdfast_ledger_books::{Books, BooksOptions, Change};
use holdfast_replica::{DiskCommand, DiskMachine, PinnedPart, SegmentMachine};
use std::{error::Error, path::Path};

const SECOND: u64 = 1_000_000_000;
const NOW: u64 = 1_000 * SECOND;
const FUTURE: u64 = NOW + 400 * 86_400 * SECOND;
const BATCH: u128 = 100;
const BATCHES: u128 = 30;

fn options(directory: &str) -> BooksOptions {
    BooksOptions {
        part: 250,
        ..BooksOptions::new(directory.into(), 1)
    }
}

fn apply(books: &mut Books, disk: &mut dyn Disk, time: u64, change: Change<'_>) {
    let command = DiskCommand {
        index: books.last_applied() + 1,
        time,
        payload: change.encode(),
    };
    let now = UnixTime::from_nanos(time);
    books.apply_batch(disk, now, &[command]).unwrap();
}

fn account(id: u128) -> Account {
    Account {
        id,
        ledger: 1,
        code: 1,
        ..Account::default()
    }
}

/// Returns a ledger with several parts, whose clock jumps to [`FUTURE`] after a third of the transfers.
fn future_ledger(disk: &mut dyn Disk) -> Books {
    let mut books = Books::open(disk, options("books")).unwrap();
    let accounts = Vec::from_iter((1..=ACCOUNTS).map(account));
    apply(&mut books, disk, SECOND, Change::Accounts(&accounts));
    let limits = BalanceLimits {
        floor: -1,
        ..BalanceLimits::none(1)
    };
    apply(&mut books, disk, SECOND, Change::Limits(limits));

    for batch in 0..BATCHES {
        let offset = if batch < BATCHES / 3 { 0 } else { FUTURE };
        let time = offset + (2 + batch as u64) * SECOND;
        let transfers = Vec::from_iter((batch * BATCH..(batch + 1) * BATCH).map(transfer));
        apply(&mut books, disk, time, Change::Transfers(&transfers));
        apply(&mut books, disk, time, Change::Expiry);
        let late = [account(1_000 + batch)];
        apply(&mut books, disk, time, Change::Accounts(&late));
    }
    books
}

/// Backs a ledger up, and restores it with a new time. Also returns the numbers of re-dated accounts and events.
fn reset(
    books: &mut Books,
    disk: &mut dyn Disk,
    time: u64,
) -> Result<(Books, (usize, usize)), Box<dyn Error>> {
    let file = Path::new("backup/ledger");
    let time = UnixTime::from_nanos(time);
    let mut bytes = Vec::new();
    for part in books.hold(disk, time, file)?.parts() {
        match part {
            PinnedPart::Bytes(part) => bytes.extend(part),
            PinnedPart::File(path) => bytes.extend(read_file(disk, path, u64::MAX)?),
        }
    }
    disk.create_dir("backup".as_ref())?;
    write_durably(disk, "backup".as_ref(), "ledger", &bytes)?;

    let counts = Books::reset_time(disk, &options("temporary"), file, time)?;
    let mut restored = Books::open(disk, options("restored"))?;
    restored.install(disk, file)?;
    Ok((restored, counts))
}

fn content(books: &mut Books, disk: &mut dyn Disk) -> (Vec<Account>, Vec<Event>) {
    let ids = Vec::from_iter(1..2_000);
    let read = books.read(disk, |ledger| {
        let mut events = Vec::new();
        let mut add = |event: &Event| events.push(*event);
        ledger.history().events(1..=MAX_TIMESTAMP, 10_000, &mut add);
        (ledger.lookup_accounts(&ids), events)
    });
    read.unwrap()
}

fn find(books: &mut Books, disk: &mut dyn Disk, id: u128) -> Found {
    let found = books.read(disk, |ledger| ledger.history().find(id));
    found.unwrap()
}

fn on_disk(test: fn(&mut dyn Disk)) {
    let directory = tempfile::tempdir().unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let host = tokio_host::host(directory.path().to_owned(), runtime.handle().clone());
    runtime.block_on(host.blocking(test));
}

#[test]
fn only_future_timestamps_change_and_they_keep_their_order() {
    on_disk(|disk| {
        let mut books = future_ledger(disk);
        let (mut accounts, mut events) = content(&mut books, disk);
        let (mut restored, counts) = reset(&mut books, disk, NOW).unwrap();

        let mut future = Vec::from_iter(accounts.iter().map(|account| account.timestamp));
        future.extend(events.iter().map(|event| event.timestamp));
        future.retain(|time| *time > NOW);
        future.sort_unstable();
        assert_eq!(counts, (20, future.len() - 20));
        let redate = |time: &mut u64| {
            if let Ok(index) = future.binary_search(time) {
                *time = NOW - (future.len() - 1 - index) as u64;
            }
        };
        for account in &mut accounts {
            redate(&mut account.timestamp);
        }
        for event in &mut events {
            redate(&mut event.timestamp);
            redate(&mut event.transfer.timestamp);
        }
        assert!(content(&mut restored, disk) == (accounts, events));
        assert_eq!(restored.last_applied(), books.last_applied());

        let mut burnt = 0;
        for id in (0..BATCHES * BATCH).map(|number| transfer(number).id) {
            let mut expected = find(&mut books, disk, id);
            if let Found::Transfer(transfer) = &mut expected {
                redate(&mut transfer.timestamp);
            }
            burnt += usize::from(expected == Found::Burnt);
            assert_eq!(find(&mut restored, disk, id), expected);
        }
        assert!(burnt > 0);
    });
}

#[test]
fn new_transfers_get_the_current_time_and_reservations_expire() {
    on_disk(|disk| {
        let (mut books, _) = reset(&mut future_ledger(disk), disk, NOW).unwrap();
        let reserved = |books: &mut Books, disk: &mut dyn Disk| {
            let (accounts, _) = content(books, disk);
            accounts.iter().any(|account| account.debits_pending > 0)
        };

        let new = Transfer {
            id: u128::MAX - 1,
            debit_account_id: 2,
            credit_account_id: 3,
            amount: 1,
            ledger: 1,
            code: 1,
            ..Transfer::default()
        };
        apply(&mut books, disk, NOW + SECOND, Change::Transfers(&[new]));
        let timestamp = NOW + SECOND + 1;
        let expected = Found::Transfer(Transfer { timestamp, ..new });
        assert_eq!(find(&mut books, disk, new.id), expected);

        apply(&mut books, disk, NOW + 2 * SECOND, Change::Expiry);
        assert!(reserved(&mut books, disk));
        apply(&mut books, disk, NOW + 3 * SECOND, Change::Expiry);
        assert!(!reserved(&mut books, disk));
    });
}

#[test]
fn ledger_without_future_timestamps_is_unchanged() {
    on_disk(|disk| {
        let mut books = future_ledger(disk);
        let (mut restored, counts) = reset(&mut books, disk, 2 * FUTURE).unwrap();
        assert_eq!(counts, (0, 0));
        assert_eq!(restored.digest(disk).unwrap(), books.digest(disk).unwrap());
    });
}

#[test]
fn timestamps_that_are_in_use_are_not_assigned() {
    on_disk(|disk| {
        let within_a_batch = 3 * SECOND + 50;
        let reset = reset(&mut future_ledger(disk), disk, within_a_batch);
        assert!(reset.is_err_and(|error| error.to_string().contains("in use")));
    });
}
