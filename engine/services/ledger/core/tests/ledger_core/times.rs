//! Moments at which something changes, to the nanosecond.

use holdfast_ledger::{Account, ChangeEventsFilter, Ledger, Memory, Transfer, TransferStatus};

const SECOND: u64 = 1_000_000_000;

/// A ledger with a reservation of one second that was made at a time.
fn ledger(reserved_at: u64) -> Ledger<Memory> {
    let mut ledger = Ledger::new(Memory::default());
    let accounts = [1, 2].map(|id| Account {
        id,
        ledger: 1,
        code: 1,
        ..Account::default()
    });
    ledger.create_accounts(2, &accounts);
    let reservation = Transfer {
        timeout: 1,
        flags: Transfer::PENDING,
        ..transfer(1)
    };
    assert_eq!(
        create(&mut ledger, reserved_at, reservation),
        TransferStatus::Created
    );
    ledger
}

fn transfer(id: u128) -> Transfer {
    Transfer {
        id,
        debit_account_id: 1,
        credit_account_id: 2,
        amount: 5,
        ledger: 1,
        code: 1,
        ..Transfer::default()
    }
}

fn create(ledger: &mut Ledger<Memory>, time: u64, transfer: Transfer) -> TransferStatus {
    ledger.create_transfers(time, &[transfer])[0].status
}

#[test]
fn pending_transfer_can_be_posted_until_it_expires() {
    let post = Transfer {
        id: 2,
        pending_id: 1,
        flags: Transfer::POST_PENDING_TRANSFER,
        ..Transfer::default()
    };
    let late = create(&mut ledger(100), 100 + SECOND, post);
    assert_eq!(late, TransferStatus::PendingTransferExpired);
    let just_in_time = create(&mut ledger(100), 99 + SECOND, post);
    assert_eq!(just_in_time, TransferStatus::Created);
}

#[test]
fn pending_transfer_expires_exactly_at_next_expiry() {
    let mut ledger = ledger(100);
    assert_eq!(ledger.next_expiry(), Some(100 + SECOND));
    assert_eq!(ledger.expire(99 + SECOND), 0);
    assert_eq!(ledger.lookup_accounts(&[1])[0].debits_pending, 5);
    assert_eq!(ledger.expire(100 + SECOND), 1);
    assert_eq!(ledger.lookup_accounts(&[1])[0].debits_pending, 0);
    assert_eq!(ledger.next_expiry(), None);
}

#[test]
fn imported_timestamp_may_precede_but_not_equal_an_expiry_event() {
    let mut ledger = ledger(100);
    ledger.expire(100 + SECOND);
    let import = |id, timestamp| Transfer {
        flags: Transfer::IMPORTED,
        timestamp,
        ..transfer(id)
    };
    let all = ChangeEventsFilter {
        limit: 9,
        ..ChangeEventsFilter::default()
    };
    let expired_at = ledger.get_change_events(&all)[1].timestamp;
    let older = create(&mut ledger, 2 * SECOND, import(2, expired_at - 1));
    assert_eq!(older, TransferStatus::Created);
    let same = create(&mut ledger, 3 * SECOND, import(3, expired_at));
    assert_eq!(same, TransferStatus::ImportedEventTimestampMustNotRegress);
    let times = ledger
        .get_change_events(&all)
        .into_iter()
        .map(|change| (change.kind, change.timestamp));
    assert_eq!(
        times.collect::<Vec<_>>(),
        [(1, 100), (0, expired_at - 1), (4, expired_at)]
    );
}

#[test]
#[should_panic(expected = "time goes on")]
fn reusing_a_timestamp_panics() {
    let mut ledger = ledger(100);
    create(&mut ledger, 100, transfer(2));
}
