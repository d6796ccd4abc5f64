//! A history that is long enough for every part of the indexes.

use holdfast_ledger::{
    Account, AccountFilter, Ledger, Memory, QueryFilter, Transfer, TransferStatus,
};

const TRANSFERS: u128 = 30_000;
const ACCOUNTS: u128 = 100;

fn ledger() -> (Ledger<Memory>, Vec<Transfer>) {
    let mut ledger = Ledger::new(Memory::default());
    let account = |id| Account {
        id,
        ledger: 1,
        code: 1,
        flags: Account::HISTORY,
        ..Account::default()
    };
    let accounts: Vec<_> = (1..=ACCOUNTS).map(account).collect();
    let time = ledger.request_time(0, accounts.len());
    ledger.create_accounts(time, &accounts);
    let transfers = (1..=TRANSFERS).map(|id| Transfer {
        id,
        debit_account_id: 1 + id * id % ACCOUNTS,
        credit_account_id: 1 + (id * id + 1 + id % 7) % ACCOUNTS,
        amount: id,
        user_data_64: id as u64 % 1_000,
        ledger: 1,
        code: 1 + id as u16 % 3,
        ..Transfer::default()
    });
    let mut transfers: Vec<_> = transfers.collect();
    for batch in transfers.chunks_mut(1_000) {
        let time = ledger.request_time(0, batch.len());
        let results = ledger.create_transfers(time, batch);
        for (transfer, result) in batch.iter_mut().zip(results) {
            assert_eq!(result.status, TransferStatus::Created);
            transfer.timestamp = result.timestamp;
        }
    }
    (ledger, transfers)
}

/// Asks for page after page in both directions, and compares with a walk through all transfers.
fn check(
    all: &[Transfer],
    matches: impl Fn(&Transfer) -> bool,
    query: impl Fn(u64, u64, u32) -> Vec<Transfer>,
) {
    let mut expected: Vec<_> = all
        .iter()
        .copied()
        .filter(|transfer| matches(transfer))
        .collect();
    for reversed in [0, 1] {
        let mut found = Vec::new();
        let mut min = 0;
        let mut max = 0;
        loop {
            let page = query(min, max, reversed);
            let Some(last) = page.last() else {
                break;
            };
            match reversed {
                0 => min = last.timestamp + 1,
                _ => max = last.timestamp - 1,
            }
            found.extend(page);
        }
        assert!(
            found == expected,
            "{} transfers instead of {}",
            found.len(),
            expected.len()
        );
        expected.reverse();
    }
}

#[test]
fn paginating_a_long_history_returns_every_matching_transfer() {
    let (ledger, all) = ledger();
    for (account_id, sides) in [(2, 1), (2, 2), (2, 3), (51, 3), (ACCOUNTS, 3)] {
        for (user_data_64, code) in [(0, 0), (4, 0), (0, 2)] {
            let matches = |transfer: &Transfer| {
                (sides & 1 > 0 && transfer.debit_account_id == account_id
                    || sides & 2 > 0 && transfer.credit_account_id == account_id)
                    && [0, transfer.user_data_64].contains(&user_data_64)
                    && [0, transfer.code].contains(&code)
            };
            check(&all, matches, |timestamp_min, timestamp_max, reversed| {
                let limit = 700;
                let flags = sides | (reversed * AccountFilter::REVERSED);
                let filter = AccountFilter {
                    account_id,
                    user_data_64,
                    code,
                    flags,
                    ..AccountFilter::default()
                };
                let filter = AccountFilter {
                    timestamp_min,
                    timestamp_max,
                    limit,
                    ..filter
                };
                let transfers = ledger.get_account_transfers(&filter);
                let balances = ledger.get_account_balances(&filter);
                assert!(
                    balances
                        .iter()
                        .map(|balance| balance.timestamp)
                        .eq(transfers.iter().map(|t| t.timestamp))
                );
                transfers
            });
        }
    }
    check(
        &all,
        |transfer| transfer.code == 2,
        |timestamp_min, timestamp_max, flags| {
            let filter = QueryFilter {
                code: 2,
                timestamp_min,
                timestamp_max,
                flags,
                ..QueryFilter::default()
            };
            ledger.query_transfers(&QueryFilter {
                limit: u32::MAX,
                ..filter
            })
        },
    );
}

#[test]
fn long_history_round_trips_through_serialization() {
    let (ledger, all) = ledger();
    let mut bytes = Vec::new();
    ledger
        .history()
        .write(&mut bytes)
        .expect("a vector takes everything");
    let history = Memory::read(&mut &bytes[..]).expect("what was written");
    let mut again = Vec::new();
    history
        .write(&mut again)
        .expect("a vector takes everything");
    assert!(again == bytes, "it is written otherwise");
    let ids: Vec<_> = all.iter().map(|transfer| transfer.id).collect();
    assert!(
        ledger.lookup_transfers(&ids) == all,
        "a transfer is another one"
    );
}
