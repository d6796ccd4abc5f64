//! The whole state: its digest, and its bytes, also when they are corrupt.

use holdfast_ledger::{
    Account, AccountStatus, Ledger, Memory, ReadError, Transfer, TransferStatus,
};
use proptest::{collection::vec, prelude::*, sample::Index, test_runner::RngSeed};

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
