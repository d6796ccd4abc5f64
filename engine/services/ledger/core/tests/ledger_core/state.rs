//! The whole state: its digest, and its bytes, also when they are corrupt.

use holdfast_ledger::{
    Account, AccountStatus, BalanceLimits, History, Ledger, Memory, ReadError, Transfer,
    TransferStatus,
};
use proptest::{collection::vec, prelude::*, sample::Index, test_runner::RngSeed};
use std::io::{self, ErrorKind, Read, Write};

fn accounts() -> Vec<Account> {
    let account = |id| Account {
        id,
        ledger: 1,
        code: 1,
        ..Account::default()
    };
    (1..=4).map(account).collect()
}

fn transfer(id: u128, flags: u16) -> Transfer {
    let debit_account_id = 1 + id % 4;
    let credit_account_id = 1 + (id + 1) % 4;
    let amount = id * 7;
    let ledger = 1;
    let code = 1;
    let user_data_64 = id as u64 % 3;
    Transfer {
        id,
        debit_account_id,
        credit_account_id,
        amount,
        ledger,
        code,
        flags,
        user_data_64,
        ..Transfer::default()
    }
}

/// A ledger with something of every kind in its state.
fn sample() -> Ledger<Memory> {
    let mut ledger = Ledger::new(Memory::default());
    let time = ledger.request_time(0, 4);
    ledger.create_accounts(time, &accounts());
    let mut transfers: Vec<_> = (1..40)
        .map(|id| transfer(id, (id % 2) as u16 * Transfer::PENDING))
        .collect();
    transfers[2].timeout = 1;
    transfers[4].timeout = 9;
    transfers[6].debit_account_id = 77;
    let post = Transfer {
        pending_id: 9,
        amount: u128::MAX,
        flags: Transfer::POST_PENDING_TRANSFER,
        ..transfers[0]
    };
    transfers.push(Transfer {
        id: 50,
        debit_account_id: 0,
        credit_account_id: 0,
        ..post
    });
    let time = ledger.request_time(0, transfers.len());
    let results = ledger.create_transfers(time, &transfers);
    let rejected = results
        .iter()
        .filter(|result| result.status != TransferStatus::Created);
    assert_eq!(rejected.count(), 1);
    assert_eq!(ledger.expire(2_000_000_000), 1);
    ledger
}

fn write(ledger: &Ledger<Memory>) -> Vec<u8> {
    let mut bytes = Vec::new();
    ledger
        .history()
        .write(&mut bytes)
        .expect("a vector takes everything");
    ledger.write(&mut bytes).expect("a vector takes everything");
    bytes
}

fn read(mut bytes: &[u8]) -> Result<Ledger<Memory>, ReadError> {
    let history = Memory::read(&mut bytes)?;
    Ledger::read(&mut bytes, history)
}

#[test]
fn restored_ledger_behaves_like_the_original() {
    let mut ledger = sample();
    let mut again = read(&write(&ledger)).expect("what was written");
    assert_eq!(again.next_expiry(), ledger.next_expiry());
    for ledger in [&mut ledger, &mut again] {
        assert_eq!(ledger.expire(20_000_000_000), 1);
        let time = ledger.request_time(0, 1);
        ledger.create_transfers(time, &[transfer(60, 0)]);
    }
    assert_eq!(again.digest(), ledger.digest());
    assert_eq!(write(&again), write(&ledger));
}

#[test]
fn failed_linked_chain_is_fully_rolled_back() {
    let run = |transfers: &[Transfer]| {
        let mut ledger = sample();
        let time = ledger.request_time(0, transfers.len());
        let results = ledger.create_transfers(time, transfers);
        assert!(
            results
                .iter()
                .all(|result| result.status != TransferStatus::Created)
        );
        write(&ledger)
    };
    let void = Transfer {
        id: 72,
        pending_id: 11,
        flags: 1 | Transfer::VOID_PENDING_TRANSFER,
        ..Transfer::default()
    };
    let chain = [
        transfer(70, 1),
        transfer(71, 1 | Transfer::PENDING | Transfer::CLOSING_DEBIT),
        void,
        transfer(0, 0),
    ];
    assert!(
        run(&chain) == run(&[transfer(0, 0); 4]),
        "the state is not as it was"
    );
}

#[test]
fn accounts_of_a_failed_chain_can_be_created_later() {
    let mut ledger = Ledger::new(Memory::default());
    let mut chain = accounts();
    chain[..3]
        .iter_mut()
        .for_each(|account| account.flags = Account::LINKED);
    chain[3].code = 0;
    let time = ledger.request_time(0, 4);
    ledger.create_accounts(time, &chain);
    assert!(ledger.lookup_accounts(&[1, 2, 3, 4]).is_empty());
    let time = ledger.request_time(0, 4);
    let results = ledger.create_accounts(time, &accounts());
    assert!(
        results
            .iter()
            .all(|result| result.status == AccountStatus::Created)
    );
}

#[test]
fn huge_length_prefix_is_rejected_without_allocating() {
    let bytes = write(&Ledger::new(Memory::default()));
    for offset in 0..bytes.len() - 8 {
        let mut bytes = bytes.clone();
        // 2^56 values of 16 bytes would be more than any machine has.
        bytes[offset + 7] = 1;
        assert!(read(&bytes).is_err(), "byte {offset} counts");
    }
}

/// Returns accounts with scattered ids, which collide in a hash table.
fn many_accounts(numbers: std::ops::Range<u128>, flags: u16) -> Vec<Account> {
    let account = |number: u128| Account {
        id: number.pow(5) << 8,
        flags,
        ..accounts()[0]
    };
    numbers.map(account).collect()
}

#[test]
fn rolling_back_a_long_chain_keeps_the_other_accounts() {
    let mut ledger = Ledger::new(Memory::default());
    let all = [
        many_accounts(1..200, 0),
        many_accounts(200..3_200, Account::LINKED),
    ]
    .concat();
    ledger.create_accounts(ledger.request_time(0, all.len()), &all);

    let ids = Vec::from_iter(all.iter().map(|account| account.id));
    let found = ledger.lookup_accounts(&ids);
    assert!(found.iter().map(|account| &account.id).eq(&ids[..199]));
}

#[test]
fn a_repeated_record_is_rejected() {
    let original = write(&sample());
    for offset in 0..original.len() - 256 {
        let mut bytes = original.clone();
        bytes.copy_within(offset..offset + 128, offset + 128);
        assert!(bytes == original || read(&bytes).is_err(), "byte {offset}");
    }
}

#[test]
fn a_state_is_rejected_with_another_history() {
    let ledger = sample();
    let mut bytes = Vec::new();
    ledger.write(&mut bytes).unwrap();
    let mut history = ledger.history().clone();
    history.burn(1_000);
    assert!(Ledger::read(&mut &bytes[..], history).is_err());
}

/// An empty source, or a sink that discards everything, of which one call fails. Holds the number of calls before that.
struct FailOnce(Option<u32>);

impl FailOnce {
    fn call(&mut self) -> io::Result<()> {
        let fails = self.0 == Some(0);
        self.0 = self.0.and_then(|calls| calls.checked_sub(1));
        if fails {
            Err(ErrorKind::TimedOut.into())
        } else {
            Ok(())
        }
    }
}

impl Read for FailOnce {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        self.call().map(|()| 0)
    }
}

impl Write for FailOnce {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.call().map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.call()
    }
}

#[test]
fn a_read_error_is_not_mistaken_for_corruption() {
    let bytes = write(&sample());
    for offset in 0..bytes.len() {
        let (before, after) = bytes.split_at(offset);
        let mut source = before.chain(FailOnce(Some(0))).chain(after);
        let read = Memory::read(&mut source).and_then(|history| Ledger::read(&mut source, history));
        let is_reported =
            matches!(read, Err(ReadError::Io(error)) if error.kind() == ErrorKind::TimedOut);
        assert!(is_reported, "byte {offset}");
    }
}

#[test]
fn every_write_error_is_returned() {
    // The records of each kind exceed a write buffer.
    let mut ledger = sample();
    let accounts = many_accounts(1..700, 0);
    ledger.create_accounts(ledger.request_time(0, accounts.len()), &accounts);
    for account in &accounts {
        ledger.limit(BalanceLimits {
            floor: -1,
            ..BalanceLimits::none(account.id)
        });
    }
    let reservations = (100..300).map(|id| transfer(id, Transfer::PENDING));
    let rejected = (300..1_000).map(|id| Transfer {
        debit_account_id: 77,
        ..transfer(id, 0)
    });
    let transfers = Vec::from_iter(reservations.chain(rejected));
    ledger.create_transfers(ledger.request_time(0, transfers.len()), &transfers);

    for calls in 0.. {
        let mut sink = FailOnce(Some(calls));
        let written = ledger
            .history()
            .write(&mut sink)
            .and_then(|()| ledger.write(&mut sink));
        if sink.0.is_some() {
            break;
        }
        assert!(written.is_err(), "call {calls}");
    }
}

fn config() -> ProptestConfig {
    ProptestConfig {
        cases: 1_000,
        failure_persistence: None,
        rng_seed: RngSeed::Fixed(1),
        ..ProptestConfig::default()
    }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn random_bytes_are_rejected(bytes in vec(any::<u8>(), 0..300), start in 0..60_usize) {
        prop_assert!(read(&bytes).is_err());
        let mut continued = write(&sample())[..start].to_vec();
        continued.extend(bytes);
        prop_assert!(read(&continued).is_err());
    }

    #[test]
    fn corrupt_bytes_are_rejected(changes in vec((any::<Index>(), 1..=u8::MAX), 1..4), end in any::<Index>()) {
        let original = write(&sample());
        prop_assert!(read(&original[..end.index(original.len())]).is_err());
        let mut bytes = original.clone();
        for (index, change) in changes {
            bytes[index.index(original.len())] ^= change;
        }
        prop_assert!(bytes == original || read(&bytes).is_err());
    }
}
