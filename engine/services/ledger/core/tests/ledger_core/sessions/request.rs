//! Every request that a ledger answers, as one type.

use holdfast_ledger::{
    Account, AccountBalance, AccountFilter, AccountStatus, ChangeEvent, ChangeEventsFilter,
    CreateResult, History, Ledger, QueryFilter, Transfer, TransferStatus,
};

/// A request.
#[derive(Clone, Debug)]
pub enum Request {
    CreateAccounts(Vec<Account>),
    CreateTransfers(Vec<Transfer>),
    LookupAccounts(Vec<u128>),
    LookupTransfers(Vec<u128>),
    GetAccountTransfers(AccountFilter),
    GetAccountBalances(AccountFilter),
    QueryAccounts(QueryFilter),
    QueryTransfers(QueryFilter),
    GetChangeEvents(ChangeEventsFilter),
}

/// The answer to a request.
#[derive(Clone, Debug, PartialEq)]
pub enum Answer {
    CreatedAccounts(Vec<CreateResult<AccountStatus>>),
    CreatedTransfers(Vec<CreateResult<TransferStatus>>),
    Accounts(Vec<Account>),
    Transfers(Vec<Transfer>),
    Balances(Vec<AccountBalance>),
    Changes(Vec<ChangeEvent>),
}

/// Asks a ledger when the clock shows `clock`.
pub fn answer<H: History>(ledger: &mut Ledger<H>, clock: u64, request: &Request) -> Answer {
    match request {
        Request::CreateAccounts(accounts) => {
            let time = ledger.request_time(clock, accounts.len());
            Answer::CreatedAccounts(ledger.create_accounts(time, accounts))
        }
        Request::CreateTransfers(transfers) => {
            let time = ledger.request_time(clock, transfers.len());
            Answer::CreatedTransfers(ledger.create_transfers(time, transfers))
        }
        Request::LookupAccounts(ids) => Answer::Accounts(ledger.lookup_accounts(ids)),
        Request::LookupTransfers(ids) => Answer::Transfers(ledger.lookup_transfers(ids)),
        Request::GetAccountTransfers(filter) => {
            Answer::Transfers(ledger.get_account_transfers(filter))
        }
        Request::GetAccountBalances(filter) => {
            Answer::Balances(ledger.get_account_balances(filter))
        }
        Request::QueryAccounts(filter) => Answer::Accounts(ledger.query_accounts(filter)),
        Request::QueryTransfers(filter) => Answer::Transfers(ledger.query_transfers(filter)),
        Request::GetChangeEvents(filter) => Answer::Changes(ledger.get_change_events(filter)),
    }
}
