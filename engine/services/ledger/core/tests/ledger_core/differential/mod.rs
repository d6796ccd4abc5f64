//! Random histories, played to the ledger and to a simple model of its rules: both must say the same.

mod model;
mod random;

use holdfast_ledger::{
    Account, AccountBalance, AccountFilter, ChangeEvent, ChangeEventsFilter, ChangedAccount,
    Ledger, Memory,
};
use model::Model;
use random::{Import, MAX_ID, Random};
use std::collections::BTreeMap;

const HISTORIES: u64 = 400;
const BATCHES: usize = 25;

/// A ledger beside its model.
struct Pair {
    ledger: Ledger<Memory>,
    model: Model,
    clock: u64,
    /// Every change that was ever seen, by time.
    seen: BTreeMap<u64, ChangeEvent>,
    /// The number of times that each status came.
    statuses: BTreeMap<&'static str, usize>,
}

impl Pair {
    fn new() -> Self {
        Pair {
            ledger: Ledger::new(Memory::default()),
            model: Model::default(),
            clock: 1_000,
            seen: BTreeMap::new(),
            statuses: BTreeMap::new(),
        }
    }

    fn step(&mut self, random: &mut Random) {
        let last = self.model.last;
        // Reservations run out after whole seconds.
        self.clock += if random.once_in(4) {
            random.below(3_000_000_000)
        } else {
            random.below(500)
        };
        if random.once_in(3) {
            self.model.expire(self.clock);
            self.ledger.expire(self.clock);
        }
        let imports = if last > 0 && random.once_in(5) {
            Import::After(last)
        } else {
            Import::No
        };
        if matches!(imports, Import::After(_)) {
            self.clock = self.clock.max(last) + 400;
        }
        if last > 0 && random.once_in(6) {
            let limits = random.limits();
            let is_known = self.model.account(limits.account_id).is_some();
            assert_eq!(self.ledger.limit(limits), is_known);
            if is_known {
                let own = (limits.floor, limits.ceiling);
                self.model.limits.insert(limits.account_id, own);
            }
        }
        let (got, want) = if last == 0 || random.once_in(5) {
            let accounts = match last {
                0 => random.first_accounts(),
                _ => random.accounts(&imports),
            };
            let time = self.ledger.request_time(self.clock, accounts.len());
            let got = self.ledger.create_accounts(time, &accounts);
            let got: Vec<_> = got
                .iter()
                .map(|result| (result.status.name(), result.timestamp))
                .collect();
            (got, self.model.run(time, &accounts))
        } else {
            let transfers = random.transfers(&imports);
            let time = self.ledger.request_time(self.clock, transfers.len());
            let got = self.ledger.create_transfers(time, &transfers);
            let got: Vec<_> = got
                .iter()
                .map(|result| (result.status.name(), result.timestamp))
                .collect();
            (got, self.model.run(time, &transfers))
        };
        assert_eq!(got, want);
        for (status, _) in got {
            *self.statuses.entry(status).or_default() += 1;
        }
    }

    /// Compares all accounts and transfers, and the sums of both sides.
    fn compare_records(&self) {
        let ids: Vec<u128> = (0..=MAX_ID).collect();
        let accounts = self.ledger.lookup_accounts(&ids);
        let same: Vec<_> = ids
            .iter()
            .filter_map(|id| self.model.account(*id))
            .collect();
        assert_eq!(accounts, same);
        let sum =
            |side: fn(&Account) -> u128| accounts.iter().map(side).fold(0, u128::wrapping_add);
        assert_eq!(
            sum(|account| account.debits_posted),
            sum(|account| account.credits_posted)
        );
        assert_eq!(
            sum(|account| account.debits_pending),
            sum(|account| account.credits_pending)
        );

        let transfers = self.ledger.lookup_transfers(&ids);
        let same: Vec<_> = ids
            .iter()
            .filter_map(|id| self.model.transfer(*id))
            .collect();
        assert_eq!(transfers, same);
    }

    /// Compares the changes. Those that were seen before must not have changed.
    fn compare_changes(&mut self) {
        let filter = ChangeEventsFilter {
            limit: 2_000,
            ..ChangeEventsFilter::default()
        };
        let changes = self.ledger.get_change_events(&filter);
        let mut same = self.model.changes.clone();
        same.sort_by_key(|change| change.timestamp);
        assert_eq!(changes, same);
        for change in changes {
            let before = self.seen.insert(change.timestamp, change);
            assert!(
                before.is_none_or(|before| before == change),
                "a change is final"
            );
        }
    }

    fn compare_queries(&self, random: &mut Random) {
        let times: Vec<u64> = self.seen.keys().copied().collect();
        for _ in 0..4 {
            let filter = random.query_filter(&times);
            assert_eq!(
                self.ledger.query_accounts(&filter),
                self.model.query_accounts(&filter)
            );
            assert_eq!(
                self.ledger.query_transfers(&filter),
                self.model.query_transfers(&filter)
            );
            let filter = random.account_filter(&times);
            assert_eq!(
                self.ledger.get_account_transfers(&filter),
                self.model.account_transfers(&filter)
            );
            assert_eq!(
                self.ledger.get_account_balances(&filter),
                self.balances(&filter)
            );
        }
    }

    /// The balances that an account must have had after its transfers.
    fn balances(&self, filter: &AccountFilter) -> Vec<AccountBalance> {
        let account = self.model.account(filter.account_id);
        if account.is_none_or(|account| !account.has(Account::HISTORY)) {
            return Vec::new();
        }
        let transfers = self.model.account_transfers(filter);
        let balances = transfers.iter().map(|transfer| {
            let change = &self.seen[&transfer.timestamp];
            let sides: [&ChangedAccount; 2] = [&change.debit_account, &change.credit_account];
            let side = sides
                .into_iter()
                .find(|side| side.id == filter.account_id)
                .expect("it takes part");
            AccountBalance {
                debits_pending: side.debits_pending,
                debits_posted: side.debits_posted,
                credits_pending: side.credits_pending,
                credits_posted: side.credits_posted,
                timestamp: transfer.timestamp,
                reserved: [0; 56],
            }
        });
        balances.collect()
    }

    /// Writes the ledger and goes on with what is read.
    fn restart(&mut self) {
        let mut bytes = Vec::new();
        self.ledger
            .history()
            .write(&mut bytes)
            .expect("a vector takes everything");
        self.ledger
            .write(&mut bytes)
            .expect("a vector takes everything");
        let mut source = &bytes[..];
        let history = Memory::read(&mut source).expect("what was written");
        let ledger = Ledger::read(&mut source, history).expect("what was written");
        assert!(source.is_empty(), "everything is read");
        assert_eq!(ledger.digest(), self.ledger.digest());
        self.ledger = ledger;
    }
}

#[test]
fn ledger_matches_the_reference_model() {
    let mut statuses: BTreeMap<&str, usize> = BTreeMap::new();
    for seed in 0..HISTORIES {
        println!("seed {seed}");
        let mut random = Random::new(seed);
        let mut pair = Pair::new();
        for _ in 0..BATCHES {
            pair.step(&mut random);
            pair.compare_records();
            pair.compare_changes();
            pair.compare_queries(&mut random);
            if random.once_in(10) {
                pair.restart();
            }
        }
        for (status, count) in pair.statuses {
            *statuses.entry(status).or_default() += count;
        }
    }
    println!("{statuses:#?}");
    assert!(
        statuses["created"] > 10_000,
        "most histories must get somewhere"
    );
    assert!(statuses.len() > 60, "only {} statuses came", statuses.len());
}
