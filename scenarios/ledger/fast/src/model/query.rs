//! The queries, as scans over all records. An invalid filter matches nothing.

use super::{Event, MAX_BATCH, MAX_TIMESTAMP, Model};
use holdfast_ledger::{
    Account, AccountBalance, AccountFilter, ChangeEvent, ChangeEventsFilter, ChangedAccount,
    QueryFilter, Transfer,
};

const MAX_CHANGE_EVENTS: usize = 2_730;

/// The part of a filter that all queries share.
struct Window {
    is_valid: bool,
    min: u64,
    max: u64,
    limit: usize,
    is_reversed: bool,
}

impl Window {
    fn select<T>(&self, records: impl Iterator<Item = T>, timestamp: fn(&T) -> u64) -> Vec<T> {
        if !self.is_valid || self.max > MAX_TIMESTAMP {
            return Vec::new();
        }
        let is_inside = |time| time >= self.min && (self.max == 0 || time <= self.max);
        let mut found: Vec<T> = records
            .filter(|record| is_inside(timestamp(record)))
            .collect();
        found.sort_by_key(timestamp);
        if self.is_reversed {
            found.reverse();
        }
        found.truncate(self.limit.min(MAX_BATCH));
        found
    }

    fn of_query(filter: &QueryFilter) -> Window {
        Window {
            is_valid: filter.flags <= 1 && filter.reserved == [0; 6],
            min: filter.timestamp_min,
            max: filter.timestamp_max,
            limit: filter.limit as usize,
            is_reversed: filter.flags == QueryFilter::REVERSED,
        }
    }
}

/// Whether a record has the value of each listed field of a filter that is not 0.
macro_rules! has_fields {
    ($record:expr, $filter:expr, $($field:ident),*) => {
        $(($filter.$field == 0 || $filter.$field == $record.$field))&&*
    };
}

impl Model {
    pub(crate) fn query_accounts(&self, filter: &QueryFilter) -> Vec<&Account> {
        let matching = self.accounts.values().filter(|account| {
            has_fields!(account, filter, user_data_128, user_data_64, user_data_32)
                && has_fields!(account, filter, ledger, code)
        });
        Window::of_query(filter).select(matching, |account| account.timestamp)
    }

    pub(crate) fn query_transfers(&self, filter: &QueryFilter) -> Vec<&Transfer> {
        let matching = self.transfers.values().filter(|transfer| {
            has_fields!(transfer, filter, user_data_128, user_data_64, user_data_32)
                && has_fields!(transfer, filter, ledger, code)
        });
        Window::of_query(filter).select(matching, |transfer| transfer.timestamp)
    }

    pub(crate) fn account_events(&self, filter: &AccountFilter) -> Vec<&Event> {
        let wants = |side, account| filter.flags & side != 0 && account == filter.account_id;
        let matching = self.events.iter().filter(|event| {
            let transfer = &event.transfer;
            !event.is_expiry
                && (wants(AccountFilter::DEBITS, transfer.debit_account_id)
                    || wants(AccountFilter::CREDITS, transfer.credit_account_id))
                && has_fields!(
                    transfer,
                    filter,
                    user_data_128,
                    user_data_64,
                    user_data_32,
                    code
                )
        });
        let window = Window {
            is_valid: filter.flags < 8 && filter.reserved == [0; 58],
            min: filter.timestamp_min,
            max: filter.timestamp_max,
            limit: filter.limit as usize,
            is_reversed: filter.flags & AccountFilter::REVERSED != 0,
        };
        window.select(matching, |event| event.timestamp)
    }

    pub(crate) fn account_balances(&self, filter: &AccountFilter) -> Vec<AccountBalance> {
        let events = self.account_events(filter).into_iter();
        let balances = events.filter_map(|event| {
            let account = event.account(filter.account_id);
            (account.flags & Account::HISTORY != 0).then_some(AccountBalance {
                debits_pending: account.debits_pending,
                debits_posted: account.debits_posted,
                credits_pending: account.credits_pending,
                credits_posted: account.credits_posted,
                timestamp: event.timestamp,
                reserved: [0; 56],
            })
        });
        balances.collect()
    }

    pub(crate) fn change_events(&self, filter: &ChangeEventsFilter) -> Vec<ChangeEvent> {
        let window = Window {
            is_valid: filter.reserved == [0; 44],
            min: filter.timestamp_min,
            max: filter.timestamp_max,
            limit: MAX_CHANGE_EVENTS.min(filter.limit as usize),
            is_reversed: false,
        };
        let events = window.select(self.events.iter(), |event| event.timestamp);
        events
            .into_iter()
            .copied()
            .map(Event::to_change_event)
            .collect()
    }
}

impl Event {
    /// Returns the one of the event's two accounts that has this id.
    pub fn account(&self, id: u128) -> &Account {
        if self.debit.id == id {
            &self.debit
        } else {
            &self.credit
        }
    }

    fn to_change_event(self) -> ChangeEvent {
        let transfer = &self.transfer;
        let kinds = [
            (self.is_expiry, 4),
            (transfer.flags & Transfer::VOID_PENDING_TRANSFER != 0, 3),
            (transfer.flags & Transfer::POST_PENDING_TRANSFER != 0, 2),
            (transfer.flags & Transfer::PENDING != 0, 1),
        ];
        let kind = kinds.into_iter().find(|(is_true, _)| *is_true);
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
            kind: kind.map_or(0, |(_, kind)| kind),
            reserved: [0; 39],
            debit_account: changed_account(&self.debit),
            credit_account: changed_account(&self.credit),
            timestamp: self.timestamp,
            transfer_timestamp: transfer.timestamp,
            debit_account_timestamp: self.debit.timestamp,
            credit_account_timestamp: self.credit.timestamp,
        }
    }
}

fn changed_account(account: &Account) -> ChangedAccount {
    ChangedAccount {
        id: account.id,
        debits_pending: account.debits_pending,
        debits_posted: account.debits_posted,
        credits_pending: account.credits_pending,
        credits_posted: account.credits_posted,
        user_data_128: account.user_data_128,
        user_data_64: account.user_data_64,
        user_data_32: account.user_data_32,
        code: account.code,
        flags: account.flags,
    }
}
