//! The formats of the ledger's files and responses, which members of different versions exchange.

use holdfast_host::{Disk, UnixTime, tokio_host};
use holdfast_ledger::{Account, Transfer};
use holdfast_ledger_books::{Books, BooksOptions, Change};
use holdfast_replica::{DiskCommand, SegmentMachine};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

pub const ACCOUNTS: u128 = 300;
const BATCH: u128 = 100;
/// Enough for two levels of merged indexes.
const BATCHES: u128 = 1_200;
/// Later jobs are left unfinished, so the files include the inputs of the last merge.
const LAST_COMMAND_WITH_JOBS: u64 = 2_340;
const PART: usize = 1_000;
const SECOND: u64 = 1_000_000_000;

/// Returns a pseudo-random number of any magnitude, including 0.
fn random(number: u128, field: u8) -> u128 {
    let hash = xxh3_128(&(number << 8 | u128::from(field)).to_le_bytes());
    hash >> (hash % 127) >> 1
}

/// Returns a transfer, which may be a reservation that expires, the end of one, or invalid.
pub fn transfer(number: u128) -> Transfer {
    let id = |number| 1 + number + (random(number, 0) & !0xf_ffff);
    let single = Transfer {
        id: id(number),
        debit_account_id: 1 + random(number, 1) % ACCOUNTS,
        credit_account_id: 1 + random(number, 2) % (ACCOUNTS + 1),
        amount: random(number, 3) >> 32,
        user_data_128: random(number, 4),
        user_data_64: random(number, 5) as u64,
        user_data_32: number as u32 % 3,
        ledger: 1,
        code: 1 + number as u16 % 2,
        ..Transfer::default()
    };
    match number % 10 {
        0 | 1 => Transfer {
            flags: Transfer::PENDING,
            timeout: 3,
            ..single
        },
        2 => Transfer {
            id: single.id,
            pending_id: id(number - 1),
            flags: Transfer::VOID_PENDING_TRANSFER,
            ..Transfer::default()
        },
        _ => single,
    }
}

fn accounts() -> Vec<Account> {
    let account = |id| Account {
        id,
        ledger: 1,
        code: 1,
        ..Account::default()
    };
    Vec::from_iter((1..=ACCOUNTS).map(account))
}

fn open(disk: &mut dyn Disk) -> Books {
    let options = BooksOptions {
        part: PART,
        ..BooksOptions::new("books".into(), 1)
    };
    Books::open(disk, options).unwrap()
}

/// Applies a change as the log's entry `index`, and returns its response.
fn apply(books: &mut Books, disk: &mut dyn Disk, index: u64, change: Change<'_>) -> Vec<u8> {
    let command = DiskCommand {
        index,
        time: index * SECOND,
        payload: change.encode(),
    };
    let now = UnixTime::from_nanos(command.time);
    books.apply_batch(disk, now, &[command]).unwrap().concat()
}

/// Returns a hash of all responses, and the names of the files, which are hashes of their contents.
fn run(disk: &mut dyn Disk) -> (u64, Vec<String>) {
    let mut books = open(disk);
    let mut jobs = books.background_jobs();
    let mut index = 0;
    let mut responses = Vec::new();
    let mut apply = |change: Change<'_>| {
        index += 1;
        responses.extend(apply(&mut books, disk, index, change));
        while index <= LAST_COMMAND_WITH_JOBS
            && let Ok(job) = jobs.try_recv()
        {
            job.run(disk).deliver();
        }
    };

    apply(Change::Accounts(&accounts()));
    // The last batches repeat the first, whose ids are on disk by then.
    for batch in (0..BATCHES).chain(0..3) {
        let numbers = batch * BATCH..(batch + 1) * BATCH;
        apply(Change::Transfers(&Vec::from_iter(numbers.map(transfer))));
        apply(Change::Expiry);
    }

    books.save(disk).unwrap();
    let mut names = disk.list("books".as_ref()).unwrap();
    names.retain(|name| name.starts_with("segment-"));
    (xxh3_64(&responses), names)
}

#[test]
fn the_same_commands_give_the_same_files_and_responses() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let host = tokio_host::host(directory.path().to_owned(), runtime.handle().clone());

    let (responses, names) = runtime.block_on(host.blocking(run));
    let files = xxh3_64(names.concat().as_bytes());
    assert_eq!(responses, 457_398_341_263_008_582);
    assert_eq!((names.len(), files), (136, 15_466_199_757_624_817_819));
}

#[test]
fn the_memory_estimate_includes_parts_until_they_are_written() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let host = tokio_host::host(directory.path().to_owned(), runtime.handle().clone());

    let (waiting, written) = runtime.block_on(host.blocking(|disk: &mut dyn Disk| {
        let mut books = open(disk);
        let mut jobs = books.background_jobs();
        let transfers = Vec::from_iter((0..2 * PART as u128).map(transfer));
        apply(&mut books, disk, 1, Change::Accounts(&accounts()));
        apply(&mut books, disk, 2, Change::Transfers(&transfers));
        let waiting = books.cached_bytes();

        jobs.try_recv().unwrap().run(disk).deliver();
        apply(&mut books, disk, 3, Change::Expiry);
        (waiting, books.cached_bytes())
    }));
    assert!(waiting > written + 20 * PART, "{waiting}, {written}");
}
