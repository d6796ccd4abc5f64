//! Booking and reversing transactions, and closing periods.

use super::{
    RestClient,
    books::{Class, Description, Transaction},
    feed::{FeedUpdate, number},
    http::{Request, Response, without_nulls},
    reports::earnings,
    time::{DISTANT_DAY, date, parse_time, time},
};
use crate::client::Checked;
use holdfast_api::ProblemKind::{self, BadRequest, WrongStatus};
use holdfast_ledger::{Account, Transfer};
use holdfast_ledger_fast_lane::generate::pick_stable;
use holdfast_ledger_service::api::is_of_closed_period;
use holdfast_sim::draw::SeededRng;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The debits minus the credits of each account.
type Postings = BTreeMap<u128, i128>;

/// A request to book a transaction that was sent before, with its outcome.
#[derive(Clone)]
pub(super) struct Booking {
    step: u32,
    id: String,
    request: Request,
    status: Result<(), ProblemKind>,
}

impl RestClient {
    pub(super) async fn book(&mut self, rng: &mut SeededRng) -> Checked {
        let earlier = pick_stable(rng, &self.sent_bookings, |booking| booking.step.into());
        if let Some(booking) = earlier.filter(|_| rng.chance(0.25)) {
            return self.book_again(rng, booking.clone()).await;
        }

        let description = self.description(rng);
        let postings = self.postings(rng);
        let code = *rng.pick(&[1, 1, 4]);
        let mut body = json!({
            "debit": {},
            "credit": {},
            "description": description.text,
            "date": description.day.map(date),
            "notes": description.notes,
            "code": (code != 1).then_some(code),
        });
        for (id, amount) in &postings {
            let side = if *amount > 0 { "debit" } else { "credit" };
            body[side][self.refer_to(rng, *id)] = amount.abs().to_string().into();
        }

        let is_closed = description.day.is_some() && description.day <= self.books.closed_until;
        let status = if is_closed {
            Err(WrongStatus)
        } else {
            self.predict_limits(&postings)
        };
        let id = description.id.clone();
        let request = Request::put(&["transactions", &id], body);
        let response = self.http.send(&request).await?;
        response.expect_status(status)?;
        let problem = response.problem();
        if problem.as_ref().is_some_and(is_of_closed_period) != is_closed {
            return response.violation(&format!(
                "expected a closed period to be the reason: {is_closed}, got {problem:?}"
            ));
        }
        self.sent_bookings.push(Booking {
            step: self.step,
            id: id.clone(),
            request,
            status,
        });
        self.switch_node(rng);
        if status.is_err() {
            self.world.mark("transaction-rejected");
            return self.catch_up().await.map(drop);
        }

        self.world.mark("transaction-booked");
        let update = self.read_update().await?;
        self.record(&response, &update, description, &postings, code)?;
        response.expect(&Ok(json!(self.books.transaction_json(&id))))
    }

    /// Repeats a request, which must have the same outcome, or alters it, which must be rejected.
    async fn book_again(&mut self, rng: &mut SeededRng, booking: Booking) -> Checked {
        let Booking {
            id,
            mut request,
            mut status,
            ..
        } = booking;
        if let Some(booked) = self.books.transaction(&id).filter(|_| rng.chance(0.5)) {
            let fields = &mut request.fields;
            match rng.range(0, 5) {
                0 => fields["description"] = "something else".into(),
                1 => fields["notes"]["other"] = "note".into(),
                2 => fields["date"] = date(booked.day() + 3).into(),
                3 => fields["code"] = 9.into(),
                _ => {
                    let debit = fields["debit"].take();
                    fields["debit"] = std::mem::replace(&mut fields["credit"], debit);
                }
            }
            status = Err(WrongStatus);
        }
        let expected = status.map(|()| json!(self.books.transaction_json(&id)));
        self.http.send(&request).await?.expect(&expected)?;
        self.catch_up().await.map(drop)
    }

    fn description(&self, rng: &mut SeededRng) -> Description {
        let step = self.step;
        let id = match rng.range(0, 8) {
            0 => format!("2026/{step} (é)"),
            1 => format!("{step}/end/x"),
            _ => format!("sale {step}"),
        };
        let day = match rng.range(0, 20) {
            0 => Some(*rng.pick(&[0, DISTANT_DAY])),
            1..14 => Some(self.day(rng)),
            _ => None,
        };
        let notes = [("customer", "Ann"), ("items", "tea, \"scones\"")];
        let notes = notes.into_iter().filter(|_| rng.chance(0.3));
        Description {
            id,
            day,
            notes: notes
                .map(|(name, note)| (name.to_owned(), note.to_owned()))
                .collect(),
            text: rng.pick(&["", "Tea", "a \"b\"; c\\d\ne"]).to_string(),
            ends_period: false,
        }
    }

    /// Generates postings that balance in each ledger.
    fn postings(&self, rng: &mut SeededRng) -> Postings {
        let mut postings = Postings::new();
        let count = rng.range(1, 5);
        for index in 0.. {
            postings.retain(|_, amount| *amount != 0);
            if index >= count && !postings.is_empty() {
                break;
            }
            let debit = self.pick_account(rng, None);
            let credit = self.pick_account(rng, Some(&debit));
            let amount = self.amount(rng, &debit) as i128;
            *postings.entry(debit.id).or_default() += amount;
            *postings.entry(credit.id).or_default() -= amount;
        }
        postings
    }

    /// Predicts whether postings keep all their accounts within their limits.
    fn predict_limits(&self, postings: &Postings) -> Result<(), ProblemKind> {
        let is_within = |(id, debit): (&u128, &i128)| {
            let account = &self.books.model.accounts()[id];
            let (floor, ceiling) = self.books.model.limits(*id);
            let balance = account.credits_posted as i128 - account.debits_posted as i128 - debit;
            if *debit > 0 {
                let has_rule = account.flags == Account::DEBITS_MUST_NOT_EXCEED_CREDITS;
                balance - account.debits_pending as i128
                    >= if has_rule { floor.max(0) } else { floor }
            } else {
                let has_rule = account.flags == Account::CREDITS_MUST_NOT_EXCEED_DEBITS;
                balance + account.credits_pending as i128
                    <= if has_rule { ceiling.min(0) } else { ceiling }
            }
        };
        if postings.iter().all(is_within) {
            Ok(())
        } else {
            Err(WrongStatus)
        }
    }

    /// Adds a transaction to the model. The new transfers must add up to its postings.
    fn record(
        &mut self,
        response: &Response,
        update: &FeedUpdate,
        description: Description,
        postings: &Postings,
        code: u16,
    ) -> Checked {
        let parts = update.transfers();
        let transfers = parts.iter().map(|part| Transfer {
            id: number(&part["id"]),
            debit_account_id: number(&part["debit_account_id"]),
            credit_account_id: number(&part["credit_account_id"]),
            amount: number(&part["amount"]),
            user_data_128: number(&part["user_data_128"]),
            ledger: part["ledger"].as_u64().unwrap_or(0) as u32,
            code,
            ..Transfer::default()
        });
        let transfers: Vec<Transfer> = transfers.collect();
        let time = parts
            .last()
            .map_or(0, |last| parse_time(&last["created_at"]));
        let known = self.books.model.events().len();
        self.books
            .model
            .create_transfers(time.max(parts.len() as u64), &transfers);

        let transaction = Transaction {
            description,
            is_standalone: false,
            events: self.books.model.events()[known..].to_vec(),
            reversed_by: None,
            has_rejected_reversal: false,
        };
        let actual = Postings::from_iter(transaction.postings());
        if actual != *postings {
            let [expected, actual] = [postings, &actual].map(|postings| {
                Vec::from_iter(
                    postings
                        .iter()
                        .map(|(id, amount)| (self.books.label(*id), *amount)),
                )
            });
            return response.violation(&format!(
                "expected transfers with the sums {expected:?}, got {actual:?}"
            ));
        }
        self.books.transactions.push(transaction);
        self.check_update(update)
    }

    pub(super) async fn reverse(&mut self, rng: &mut SeededRng) -> Checked {
        let (today, margin) = self.today();
        let endings_only = rng.chance(0.2);
        let candidates = self
            .books
            .transactions
            .iter()
            .enumerate()
            .filter(|(_, transaction)| {
                let is_ending = transaction.description.ends_period;
                let is_safe = transaction.day().abs_diff(today) >= margin
                    && !(is_ending && self.may_close_again);
                is_safe && transaction.events[0].transfer.amount > 0 && (is_ending || !endings_only)
            });
        let Some((index, original)) = pick_stable(rng, candidates, |(_, transaction)| {
            transaction.events[0].transfer.id
        }) else {
            return Ok(());
        };
        let original = original.clone();
        let id = &original.description.id;
        let request = Request::put(&["transactions", id, "reversal"], Value::Null);
        if original.reversed_by.is_none() {
            let response = self.http.send(&request).await?;
            self.switch_node(rng);
            self.check_reversal(&response, index, today).await?;
        }

        let reversal = self.books.transactions[index].reversed_by.as_ref();
        let reversal = reversal.filter(|_| original.reversed_by.is_some() || rng.chance(0.3));
        let Some(expected) = reversal.and_then(|id| self.books.transaction_json(id)) else {
            return Ok(());
        };
        self.http.send(&request).await?.expect(&Ok(expected))?;
        self.catch_up().await.map(drop)
    }

    /// Checks the response to a request that reverses the transaction at `index` for the first time.
    async fn check_reversal(&mut self, response: &Response, index: usize, today: u64) -> Checked {
        let original = self.books.transactions[index].clone();
        let Description {
            id, ends_period, ..
        } = &original.description;
        let postings = original
            .postings()
            .into_iter()
            .map(|(id, amount)| (id, -amount))
            .collect();
        let status = self.predict_limits(&postings);
        response.expect_status(status)?;
        if status.is_err() {
            self.is_read_only |= response.is_retry;
            self.books.transactions[index].has_rejected_reversal = true;
            return self.catch_up().await.map(drop);
        }

        // The ids of rejected attempts cannot be used again.
        let first_id = format!("{id}/reversal");
        let actual_id = response.body()["id"].as_str().unwrap_or_default();
        let is_numbered =
            original.has_rejected_reversal && actual_id.starts_with(&format!("{first_id}/"));
        let reversal = if is_numbered {
            actual_id.to_owned()
        } else {
            first_id
        };
        let description = Description {
            id: reversal.clone(),
            day: Some(original.day()).filter(|day| *ends_period || *day > today),
            text: format!("Reversal of {id}"),
            notes: BTreeMap::new(),
            ends_period: *ends_period,
        };
        self.world.mark("transaction-reversed");
        let update = self.read_update().await?;
        self.record(
            response,
            &update,
            description,
            &postings,
            original.events[0].transfer.code,
        )?;
        let expected = json!(self.books.transaction_json(&reversal));
        self.books.transactions[index].reversed_by = Some(reversal);
        response.expect(&Ok(expected))
    }

    pub(super) async fn close(&mut self, rng: &mut SeededRng) -> Checked {
        let (today, margin) = self.today();
        // The date advances slowly, so that open dates remain for new transactions.
        let next = self.books.closed_until.unwrap_or(today - 5) + rng.range(0, 3) - 1;
        let day = if rng.chance(0.2) { self.day(rng) } else { next };
        // Closing would reject the transactions of other workloads.
        if day.abs_diff(today) < margin || self.world.is_shared_by_workloads() {
            return Ok(());
        }
        let is_equity = |account: &&Account| self.books.class(account.id) == Some(Class::Equity);
        let into = match rng.range(0, 10) {
            0 => Some(self.pick_account(rng, None)),
            1 | 2 => None,
            _ => pick_stable(
                rng,
                self.books.model.accounts().values().filter(is_equity),
                |account| account.id,
            )
            .copied(),
        };

        let is_latest = self.books.closed_until <= Some(day);
        let postings = into
            .filter(|_| is_latest)
            .map(|into| self.closing_postings(day, &into))
            .unwrap_or_default();
        let status = if into.is_some_and(|into| !is_equity(&&into)) {
            Err(BadRequest)
        } else if day >= today {
            Err(WrongStatus)
        } else {
            self.predict_limits(&postings)
        };
        let body = json!({"into": into.map(|into| self.refer_to(rng, into.id))});
        let response = self
            .http
            .send(&Request::put(&["periods", &date(day)], body))
            .await?;
        response.expect_status(status)?;
        self.may_close_again |= response.is_retry;
        if status.is_err() {
            self.is_read_only |= response.is_retry && day < today;
            return self.catch_up().await.map(drop);
        }

        self.books.closed_until = self.books.closed_until.max(Some(day));
        let entry = match into.filter(|_| !postings.is_empty()) {
            Some(into) => Some(
                self.record_closing(&response, day, into.ledger, &postings)
                    .await?,
            ),
            None => self.catch_up().await.map(|_| None)?,
        };
        // An earlier attempt may have booked the entry.
        let entry =
            entry.filter(|_| !response.is_retry || !response.body()["transaction"].is_null());
        // The workload leaves nothing unfinished, but a fault can interrupt the checks for that.
        let warnings = &response.body()["warnings"];
        let is_interrupted = matches!(
            warnings.as_array().map(Vec::as_slice),
            Some([Value::String(warning)]) if warning.starts_with("the checks did not finish")
        );
        let expected = json!({
            "closed_until": self.books.closed_until.map(date),
            "transaction": entry,
            "warnings": is_interrupted.then_some(warnings),
        });
        response.expect(&Ok(without_nulls(expected)))
    }

    /// Returns the postings that move the income and expenses up to `day` to an equity account.
    fn closing_postings(&self, day: u64, into: &Account) -> Postings {
        let mut postings = Postings::new();
        for (name, amount) in earnings(&self.books.balances(into.ledger, Some(day))) {
            postings.insert(self.books.resolve(name).expect("it has postings"), -amount);
            *postings.entry(into.id).or_default() += amount;
        }
        postings.retain(|_, amount| *amount != 0);
        postings
    }

    /// Adds a closing entry to the model, and returns its id.
    async fn record_closing(
        &mut self,
        response: &Response,
        day: u64,
        ledger: u32,
        postings: &Postings,
    ) -> Checked<String> {
        self.world.mark("closing-entry-booked");
        let update = self.read_update().await?;
        let booked_at = update
            .transfers()
            .first()
            .map_or(0, |first| parse_time(&first["created_at"]));
        let journal = Request::get(&["journal"], json!({"from": time(booked_at), "limit": 1}));
        let journal = self.http.send(&journal).await?;

        // A number is appended if an earlier entry has used the id.
        let first_id = format!("{}/{ledger}/end", date(day));
        let actual_id = journal.body()["transactions"][0]["id"]
            .as_str()
            .unwrap_or_default();
        let id = if actual_id.starts_with(&first_id) {
            actual_id.to_owned()
        } else {
            first_id
        };
        let description = Description {
            id: id.clone(),
            day: Some(day),
            text: format!("Income and expenses until {}", date(day)),
            notes: BTreeMap::new(),
            ends_period: true,
        };
        self.record(response, &update, description, postings, 1)?;
        Ok(id)
    }
}
