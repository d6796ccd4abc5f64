//! Reads, lists and reports.

use super::{
    CURRENCY, POINTS, RestClient,
    books::Books,
    http::Request,
    time::{DAY, DISTANT_DAY, date, time},
};
use crate::client::Checked;
use holdfast_api::ProblemKind::{BadRequest, NotFound};
use holdfast_ledger::Account;
use holdfast_ledger_fast_lane::{generate::pick_stable, model::Event};
use holdfast_sim::draw::SeededRng;
use serde_json::{Value, json};

/// The number of pages after which a step stops reading a list.
const PAGES: usize = 3;
const ALL_PAGES: usize = 1_000;

/// Formats a time, as a date if it is midnight.
fn moment(nanos: u64) -> String {
    if nanos.is_multiple_of(DAY) {
        date(nanos / DAY)
    } else {
        time(nanos)
    }
}

/// Whether a time is at or after `from`, and before `until`.
fn is_between(time: u64, from: Option<u64>, until: Option<u64>) -> bool {
    (from.unwrap_or(0)..until.unwrap_or(u64::MAX)).contains(&time)
}

impl RestClient {
    pub(super) async fn read(&mut self, rng: &mut SeededRng) -> Checked {
        let account = self.pick_account(rng, None);
        let label = self.refer_to(rng, account.id);
        let from = self.moment(rng);
        let until = self.moment(rng).filter(|until| Some(*until) >= from);
        let limit = *rng.pick(&[0, 1, 2, 5, 20]);
        match rng.range(0, 11) {
            0 | 1 => {
                let request = Request::get(&["accounts", &label], json!({"at": from.map(moment)}));
                self.check(&request, |books| {
                    Ok(books.account_json(&books.account_at(account.id, from)))
                })
                .await
            }
            2 => {
                let transfers = self.books.model.transfers().keys();
                let id = pick_stable(rng, transfers, |id| **id).copied().unwrap_or(1);
                let request = Request::get(&["transfers", &id.to_string()], json!({}));
                self.check(&request, |books| {
                    books.transfer_with_state_json(id).ok_or(NotFound)
                })
                .await
            }
            3 | 4 => self.check_transaction(rng).await,
            5 => {
                let ledger = rng.chance(0.7).then_some(account.ledger);
                let code = rng.chance(0.4).then_some(account.code);
                self.check_accounts(ledger, code, limit, PAGES).await
            }
            6 | 7 => {
                let query =
                    json!({"from": from.map(moment), "until": until.map(moment), "limit": limit});
                let request = Request::get(&["accounts", &label, "statement"], query);
                self.check_list(&request, "entries", PAGES, |books| {
                    let events = books
                        .events_of(account.id)
                        .filter(|event| is_between(event.timestamp, from, until));
                    events
                        .map(|event| books.statement_json(event, account.id))
                        .collect()
                })
                .await
            }
            8 => self.check_reservations(limit, PAGES).await,
            9 => self.check_changes(from, limit, PAGES).await,
            _ => self.check_journal(from, until, limit, PAGES).await,
        }
    }

    /// Picks a time at or next to that of an event, or a date.
    fn moment(&self, rng: &mut SeededRng) -> Option<u64> {
        match rng.range(0, 12) {
            0 => Some(*rng.pick(&[0, DISTANT_DAY * DAY])),
            1 => Some((self.today().0 + rng.range(0, 2)) * DAY),
            2..8 => {
                let event = pick_stable(rng, self.books.model.events(), |event| event.transfer.id)?;
                Some(event.timestamp + rng.range(0, 3) - 1)
            }
            _ => None,
        }
    }

    /// Reads a transaction, or a transfer that may not be one.
    async fn check_transaction(&mut self, rng: &mut SeededRng) -> Checked {
        let transactions = &self.books.transactions;
        let transaction = match rng.range(0, 5) {
            0 => None,
            1 => transactions.last(),
            _ => pick_stable(rng, transactions, |entry| entry.events[0].transfer.id),
        };
        let transfer = pick_stable(rng, self.books.model.transfers().keys(), |id| **id);
        let id = transaction.map_or(transfer.unwrap_or(&1).to_string(), |entry| {
            entry.description.id.clone()
        });
        let request = Request::get(&["transactions", &id], json!({}));
        self.check(&request, |books| {
            books.transaction_json(&id).ok_or(NotFound)
        })
        .await
    }

    async fn check_accounts(
        &mut self,
        ledger: Option<u32>,
        code: Option<u16>,
        limit: u64,
        pages: usize,
    ) -> Checked {
        let request = Request::get(
            &["accounts"],
            json!({"ledger": ledger, "code": code, "limit": limit}),
        );
        self.check_list(&request, "accounts", pages, |books| {
            let mut accounts: Vec<&Account> = books.model.accounts().values().collect();
            accounts.retain(|account| ledger.is_none_or(|ledger| account.ledger == ledger));
            accounts.retain(|account| code.is_none_or(|code| account.code == code));
            accounts.sort_by_key(|account| account.timestamp);
            accounts
                .into_iter()
                .map(|account| books.account_json(account))
                .collect()
        })
        .await
    }

    async fn check_reservations(&mut self, limit: u64, pages: usize) -> Checked {
        let request = Request::get(&["reservations"], json!({"limit": limit}));
        self.check_list(&request, "reservations", pages, |books| {
            let events = books
                .model
                .open_reservations()
                .filter_map(|open| books.event(open.id));
            events.map(|event| books.transfer_json(event)).collect()
        })
        .await
    }

    async fn check_changes(&mut self, after: Option<u64>, limit: u64, pages: usize) -> Checked {
        let request = Request::get(
            &["transfers"],
            json!({"after": after.map(moment), "limit": limit}),
        );
        self.check_list(&request, "changes", pages, |books| {
            let events = books
                .model
                .events()
                .iter()
                .filter(|event| Some(event.timestamp) > after);
            events.map(|event| books.change_json(event)).collect()
        })
        .await
    }

    async fn check_journal(
        &mut self,
        from: Option<u64>,
        until: Option<u64>,
        limit: u64,
        pages: usize,
    ) -> Checked {
        let query = json!({"from": from.map(moment), "until": until.map(moment), "limit": limit});
        self.check_list(
            &Request::get(&["journal"], query),
            "transactions",
            pages,
            |books| {
                let booked = books
                    .transactions
                    .iter()
                    .filter(|transaction| is_between(transaction.booked_at(), from, until));
                booked
                    .map(|transaction| books.journal_json(transaction))
                    .collect()
            },
        )
        .await
    }

    /// Checks the client's items on the first pages of a list. It is read again if an expiry may explain a difference.
    async fn check_list(
        &mut self,
        request: &Request,
        field: &str,
        pages: usize,
        expected: impl Fn(&Books) -> Vec<Value>,
    ) -> Checked {
        loop {
            let (response, _, has_ended) = self.list(request, field, pages).await?;
            let mut expected = expected(&self.books);
            if !has_ended {
                expected.truncate(response.body().as_array().map_or(0, Vec::len));
            }
            let checked = response.expect(&Ok(expected.into()));
            if checked.is_ok() || !self.catch_up().await? {
                return checked;
            }
        }
    }

    pub(super) async fn report(&mut self, rng: &mut SeededRng) -> Checked {
        let mut day = || match rng.range(0, 16) {
            0 => Some(*rng.pick(&[0, 1, DISTANT_DAY - 1, DISTANT_DAY])),
            1..12 => Some(self.day(rng)),
            _ => None,
        };
        let mut days = [day(), day()];
        if days[1].is_some() && days[0] > days[1] {
            days.reverse();
        }
        let [from, until] = days;

        let ledger = self.pick_account(rng, None).ledger;
        let has_two_ledgers = self
            .books
            .model
            .accounts()
            .values()
            .any(|account| account.ledger == POINTS);
        let omits_ledger = (has_two_ledgers || self.is_sole_client) && rng.chance(0.15);
        let stated = (!omits_ledger).then_some(ledger);
        let as_of = json!({"ledger": stated, "date": until.map(date)});
        let period = json!({"ledger": stated, "from": from.map(date), "until": until.map(date)});
        let (path, query, expected) = match rng.range(0, 10) {
            0 => return self.check_export().await,
            1..4 => (
                "trial-balance",
                as_of,
                self.books.trial_balance(ledger, until),
            ),
            4..6 => (
                "balance-sheet",
                as_of,
                self.books.balance_sheet(ledger, until),
            ),
            _ => (
                "income-statement",
                period,
                self.books.income_statement(ledger, from, until),
            ),
        };
        let expected = if omits_ledger && has_two_ledgers {
            Err(BadRequest)
        } else {
            Ok(with_currency(expected, ledger))
        };
        self.world.mark("report-checked");
        let response = self.http.send(&Request::get(&[path], query)).await?;
        response.expect(&expected)
    }

    /// Checks each report over all transactions.
    async fn check_final_reports(&mut self) -> Checked {
        let reports = [
            ("trial-balance", self.books.trial_balance(CURRENCY, None)),
            ("balance-sheet", self.books.balance_sheet(CURRENCY, None)),
            (
                "income-statement",
                self.books.income_statement(CURRENCY, None, None),
            ),
        ];
        let mut accounts = self.books.model.accounts().values();
        let is_optional = self.is_sole_client && accounts.all(|account| account.ledger == CURRENCY);
        for (path, expected) in reports {
            let query = json!({"ledger": (!is_optional).then_some(CURRENCY)});
            let request = Request::get(&[path], query);
            let response = self.http.send(&request).await?;
            response.expect(&Ok(with_currency(expected, CURRENCY)))?;
        }
        Ok(())
    }

    /// Checks the current node's accounts, and a report that needs its history and its tables.
    pub(super) async fn check_node(&mut self) -> Checked {
        self.check_accounts(Some(CURRENCY), None, 0, ALL_PAGES)
            .await?;
        let day = self.today().0 - 2;
        let request = Request::get(
            &["trial-balance"],
            json!({"ledger": CURRENCY, "date": date(day)}),
        );
        self.check(&request, |books| {
            Ok(with_currency(
                books.trial_balance(CURRENCY, Some(day)),
                CURRENCY,
            ))
        })
        .await
    }

    /// Checks everything that the client has created.
    pub(super) async fn check_all(&mut self) -> Checked {
        self.catch_up().await?;
        self.check_journal(None, None, 0, ALL_PAGES).await?;
        if let Some(time) = self.books.transactions.last().map(|last| last.booked_at()) {
            self.check_journal(Some(time), Some(time + 1), 0, ALL_PAGES)
                .await?;
        }
        self.check_reservations(0, ALL_PAGES).await?;
        self.check_final_reports().await?;
        self.check_export().await
    }
}

impl Books {
    /// Returns the transfers of an account.
    fn events_of(&self, id: u128) -> impl Iterator<Item = &Event> {
        let events = self.model.events().iter().filter(|event| !event.is_expiry);
        events.filter(move |event| event.debit.id == id || event.credit.id == id)
    }

    /// Returns an account, with only its posted totals as of `at` if that is given.
    fn account_at(&self, id: u128, at: Option<u64>) -> Account {
        let account = self.model.accounts()[&id];
        let Some(at) = at else {
            return account;
        };
        let last = self
            .events_of(id)
            .take_while(|event| event.timestamp <= at)
            .last();
        let past = last.map(|event| *event.account(id)).unwrap_or_default();
        Account {
            debits_posted: past.debits_posted,
            credits_posted: past.credits_posted,
            debits_pending: 0,
            credits_pending: 0,
            ..account
        }
    }
}

/// Adds the currency to a report, if its ledger has one.
fn with_currency(mut report: Value, ledger: u32) -> Value {
    if ledger == CURRENCY {
        report["currency"] = json!("BHD");
        report["decimals"] = json!(3);
    }
    report
}
