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
pub enum Response {
    CreatedAccounts(Vec<CreateResult<AccountStatus>>),
    CreatedTransfers(Vec<CreateResult<TransferStatus>>),
    Accounts(Vec<Account>),
    Transfers(Vec<Transfer>),
    Balances(Vec<AccountBalance>),
    Changes(Vec<ChangeEvent>),
}

/// Asks a ledger when the clock shows `clock`.
pub fn execute<H: History>(ledger: &mut Ledger<H>, clock: u64, request: &Request) -> Response {
    match request {
        Request::CreateAccounts(accounts) => {
            let time = ledger.request_time(clock, accounts.len());
            Response::CreatedAccounts(ledger.create_accounts(time, accounts))
        }
        Request::CreateTransfers(transfers) => {
            let time = ledger.request_time(clock, transfers.len());
            Response::CreatedTransfers(ledger.create_transfers(time, transfers))
        }
        Request::LookupAccounts(ids) => Response::Accounts(ledger.lookup_accounts(ids)),
        Request::LookupTransfers(ids) => Response::Transfers(ledger.lookup_transfers(ids)),
        Request::GetAccountTransfers(filter) => {
            Response::Transfers(ledger.get_account_transfers(filter))
        }
        Request::GetAccountBalances(filter) => {
            Response::Balances(ledger.get_account_balances(filter))
        }
        Request::QueryAccounts(filter) => Response::Accounts(ledger.query_accounts(filter)),
        Request::QueryTransfers(filter) => Response::Transfers(ledger.query_transfers(filter)),
        Request::GetChangeEvents(filter) => Response::Changes(ledger.get_change_events(filter)),
    }
}
