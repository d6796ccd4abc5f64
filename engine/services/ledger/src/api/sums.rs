//! The current or historical totals of all accounts.

use super::{accounts::as_of, read};
use holdfast_api::{Consistency, Problem, ProblemKind as P, RequestContext};
use holdfast_ledger::{Account, QueryFilter};

/// Maximum number of accounts in a report.
const MAX_ACCOUNTS: usize = 100_000;
/// The number of accounts whose history is looked up per read.
const BATCH_SIZE: usize = 256;

/// Accounts with their totals as of a given time.
pub(super) struct Sums {
    /// The accounts, in the order in which they were opened.
    pub accounts: Vec<Account>,
    /// The timestamp of the last transfer that the totals can include.
    pub at: u64,
    /// The timestamp of the ledger's last transfer.
    pub newest: u64,
}

/// Reads the accounts of `ledger` (0 for all ledgers), with their posted totals as of `at`.
///
/// # Errors
/// Fails if there are too many accounts.
pub(super) async fn sums(
    context: &RequestContext<'_>,
    ledger: u32,
    at: Option<u64>,
) -> Result<Sums, Problem> {
    let found = read(context, Consistency::Linearizable, move |books| {
        let newest = books.query_transfers(&QueryFilter {
            limit: 1,
            flags: QueryFilter::REVERSED,
            ..QueryFilter::default()
        });
        let mut accounts = Vec::new();
        let mut from = 0;
        while accounts.len() <= MAX_ACCOUNTS {
            let some = books.query_accounts(&QueryFilter {
                ledger,
                timestamp_min: from,
                limit: u32::MAX,
                ..QueryFilter::default()
            });
            let Some(last) = some.last() else { break };
            from = last.timestamp + 1;
            accounts.extend(some);
        }
        (
            accounts,
            newest.first().map_or(0, |newest| newest.timestamp),
        )
    });
    let (mut accounts, newest) = found.await?;
    if accounts.len() > MAX_ACCOUNTS {
        let reason = format!("reports and exports support at most {MAX_ACCOUNTS} accounts");
        return Err(Problem::new(P::TooLarge, reason));
    }
    let Some(at) = at.filter(|at| *at < newest) else {
        return Ok(Sums {
            accounts,
            at: newest,
            newest,
        });
    };
    // Read in chunks, because each read blocks all other use of the ledger.
    for some in accounts.chunks_mut(BATCH_SIZE) {
        let present = some.to_vec();
        let past = read(context, Consistency::Stale, move |books| {
            let past = present.iter().map(|account| as_of(books, account, at));
            past.collect::<Vec<_>>()
        });
        some.copy_from_slice(&past.await?);
    }
    Ok(Sums {
        accounts,
        at,
        newest,
    })
}
