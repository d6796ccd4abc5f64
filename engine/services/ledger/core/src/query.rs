//! Lookups and queries.

use crate::{
    Account, AccountBalance, AccountFilter, Balances, ChangeEvent, ChangeEventsFilter,
    ChangedAccount, Event, Found, History, Ledger, Query, QueryFilter, Transfer,
};

impl<H: History> Ledger<H> {
    /// Returns the accounts with these ids, in the same order. Unknown ids are skipped.
    pub fn lookup_accounts(&self, ids: &[u128]) -> Vec<Account> {
        let found = ids.iter().filter_map(|id| self.accounts.get(*id));
        found.copied().collect()
    }

    /// Returns the transfers with these ids, in the same order. Unknown ids are skipped.
    pub fn lookup_transfers(&self, ids: &[u128]) -> Vec<Transfer> {
        let found = ids.iter().map(|id| self.history.find(*id));
        let transfers = found.filter_map(|found| match found {
            Found::Transfer(transfer) => Some(transfer),
            Found::Nothing | Found::Burnt => None,
        });
        transfers.collect()
    }

    /// Returns the transfers that involve an account.
    pub fn get_account_transfers(&self, filter: &AccountFilter) -> Vec<Transfer> {
        let account = self.accounts.position(filter.account_id);
        self.transfers(account.and_then(|account| filter.query(account)))
    }

    /// Returns the transfers that involve an account, with the balances after each. Does not require the history flag.
    pub fn get_account_events(&self, filter: &AccountFilter) -> Vec<Event> {
        let account = self.accounts.position(filter.account_id);
        self.select(account.and_then(|account| filter.query(account)), |event| {
            *event
        })
    }

    /// Returns an account's balances after each of its transfers, if it has the [`HISTORY`](Account::HISTORY) flag.
    pub fn get_account_balances(&self, filter: &AccountFilter) -> Vec<AccountBalance> {
        let account = self.accounts.position(filter.account_id);
        let account = account.filter(|position| self.accounts.at(*position).has(Account::HISTORY));
        let query = account.and_then(|account| filter.query(account));
        self.select(query, |event| {
            let balances = event.balances_of(filter.account_id);
            AccountBalance {
                debits_pending: balances.debits_pending,
                debits_posted: balances.debits_posted,
                credits_pending: balances.credits_pending,
                credits_posted: balances.credits_posted,
                timestamp: event.timestamp,
                reserved: [0; 56],
            }
        })
    }

    /// Returns the accounts that match a filter.
    pub fn query_accounts(&self, filter: &QueryFilter) -> Vec<Account> {
        let accounts = filter.query().map(|query| self.accounts.query(&query));
        accounts.unwrap_or_default()
    }

    /// Returns the transfers that match a filter.
    pub fn query_transfers(&self, filter: &QueryFilter) -> Vec<Transfer> {
        self.transfers(filter.query())
    }

    /// Returns transfers and expiries in timestamp order, with the state of both accounts after each.
    pub fn get_change_events(&self, filter: &ChangeEventsFilter) -> Vec<ChangeEvent> {
        let mut changes = Vec::new();
        if let Some((times, limit)) = filter.query() {
            let mut show = |event: &Event| changes.push(self.change_event(event));
            self.history.events(times, limit, &mut show);
        }
        changes
    }

    fn transfers(&self, query: Option<Query>) -> Vec<Transfer> {
        self.select(query, |event| event.transfer)
    }

    /// Maps each event that matches a query with `read`, and collects the results.
    fn select<T>(&self, query: Option<Query>, read: impl Fn(&Event) -> T) -> Vec<T> {
        let mut found = Vec::new();
        if let Some(query) = query {
            self.history
                .transfers(&query, &mut |event| found.push(read(event)));
        }
        found
    }

    fn change_event(&self, event: &Event) -> ChangeEvent {
        let transfer = &event.transfer;
        let account = |id| self.accounts.get(id).expect("accounts never go");
        let debit = account(transfer.debit_account_id);
        let credit = account(transfer.credit_account_id);
        ChangeEvent {
            transfer_id: transfer.id,
            transfer_amount: transfer.amount,
            transfer_pending_id: transfer.pending_id,
            transfer_user_data_128: transfer.user_data_128,
            transfer_user_data_64: transfer.user_data_64,
            transfer_user_data_32: transfer.user_data_32,
            transfer_timeout: transfer.timeout,
            transfer_code: transfer.code,
            transfer_flags: transfer.flags,
            ledger: transfer.ledger,
            kind: kind(event),
            reserved: [0; 39],
            debit_account: changed(debit, &event.debit_account, event.debit_account_flags),
            credit_account: changed(credit, &event.credit_account, event.credit_account_flags),
            timestamp: event.timestamp,
            transfer_timestamp: transfer.timestamp,
            debit_account_timestamp: debit.timestamp,
            credit_account_timestamp: credit.timestamp,
        }
    }
}

/// Returns the protocol code for the event's kind.
fn kind(event: &Event) -> u8 {
    let transfer = &event.transfer;
    match event.is_expiry() {
        true => 4,
        false if transfer.has(Transfer::PENDING) => 1,
        false if transfer.has(Transfer::POST_PENDING_TRANSFER) => 2,
        false if transfer.has(Transfer::VOID_PENDING_TRANSFER) => 3,
        false => 0,
    }
}

/// Returns an account with the given historical balances and flags.
fn changed(account: &Account, balances: &Balances, flags: u16) -> ChangedAccount {
    ChangedAccount {
        id: account.id,
        debits_pending: balances.debits_pending,
        debits_posted: balances.debits_posted,
        credits_pending: balances.credits_pending,
        credits_posted: balances.credits_posted,
        user_data_128: account.user_data_128,
        user_data_64: account.user_data_64,
        user_data_32: account.user_data_32,
        code: account.code,
        flags,
    }
}
