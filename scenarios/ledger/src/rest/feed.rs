//! Follows the change feed. It supplies what the model cannot predict: timestamps, the times of expiries, and how a
//! transaction is divided into transfers.

use super::{
    CURRENCY, POINTS, RestClient,
    http::{Outcome, Request, Response},
    time::{parse_time, time},
};
use crate::client::Checked;
use serde_json::{Value, json};

/// Returns whether an account, a transfer, a change or a transaction is in one of the client's ledgers.
pub(super) fn is_own(item: &Value) -> bool {
    let ledgers = [
        &item["ledger"],
        &item["transfer"]["ledger"],
        &item["postings"][0]["ledger"],
    ];
    ledgers
        .iter()
        .any(|ledger| **ledger == CURRENCY || **ledger == POINTS)
}

/// Parses a number that is sent as a string. Returns 0 if it is absent.
pub(super) fn number(value: &Value) -> u128 {
    value
        .as_str()
        .and_then(|text| text.parse().ok())
        .unwrap_or(0)
}

/// The client's changes since the model last followed the feed.
pub(super) struct FeedUpdate {
    /// Has the array of the changes as its body.
    response: Response,
    /// The number of events that the model had before.
    known: usize,
}

impl FeedUpdate {
    fn changes(&self) -> &[Value] {
        self.response.body().as_array().map_or(&[], Vec::as_slice)
    }

    /// Returns the new transfers.
    pub(super) fn transfers(&self) -> Vec<&Value> {
        let created = self
            .changes()
            .iter()
            .filter(|change| change["ran_out"].is_null());
        created.map(|change| &change["transfer"]).collect()
    }
}

impl RestClient {
    /// Reads up to `max_pages` pages of a list. The body of the result is the array of the client's items.
    ///
    /// Also returns the last item, which may be another client's, and whether the list ended.
    pub(super) async fn list(
        &mut self,
        request: &Request,
        field: &str,
        max_pages: usize,
    ) -> Checked<(Response, Option<Value>, bool)> {
        let limit = request.fields["limit"]
            .as_u64()
            .filter(|limit| *limit > 0)
            .unwrap_or(1_000);
        let mut request = request.clone();
        let mut items = Vec::new();
        let mut pages = 0;
        loop {
            let mut response = self.http.send(&request).await?;
            let Ok(body) = &mut response.outcome else {
                return Ok((response, None, true));
            };
            let next = body["next"].take();
            let page = body[field]
                .as_array_mut()
                .map(std::mem::take)
                .unwrap_or_default();
            if page.len() as u64 > limit {
                return response.violation(&format!(
                    "expected at most {limit} items, got {}",
                    page.len()
                ));
            }
            items.extend(page);
            pages += 1;

            if next.is_null() || pages == max_pages {
                let last = items.last().cloned();
                items.retain(|item| field == "entries" || is_own(item));
                response.outcome = Ok(items.into());
                return Ok((response, last, next.is_null()));
            }
            request.fields["cursor"] = next;
        }
    }

    /// Reads the new changes, and gives the model the expiries that precede the first new transfer.
    pub(super) async fn read_update(&mut self) -> Checked<FeedUpdate> {
        let request = Request::get(&["transfers"], json!({"after": time(self.feed_position)}));
        let (response, last, _) = self.list(&request, "changes", 100).await?;
        response.expect_status(Ok(()))?;
        self.feed_position = last.map_or(self.feed_position, |last| parse_time(&last["at"]));

        let known = self.books.model.events().len();
        let update = FeedUpdate { response, known };
        let expiries = update
            .changes()
            .iter()
            .take_while(|change| change["ran_out"] == true);
        expiries.for_each(|change| self.expire(change));
        Ok(update)
    }

    /// Checks that the changes are exactly the model's, once it has executed the request that caused them.
    pub(super) fn check_update(&mut self, update: &FeedUpdate) -> Checked {
        let rest = update
            .changes()
            .iter()
            .skip_while(|change| change["ran_out"] == true);
        rest.filter(|change| change["ran_out"] == true)
            .for_each(|change| self.expire(change));

        let events = &self.books.model.events()[update.known..];
        let expected = events.iter().map(|event| self.books.change_json(event));
        update.response.expect(&Ok(expected.collect()))
    }

    /// Gives the model an expiry. It ignores one that is not due, so that the feed then differs from it.
    fn expire(&mut self, change: &Value) {
        if self
            .books
            .model
            .expire(number(&change["transfer"]["id"]), parse_time(&change["at"]))
        {
            self.world.mark("reservation-ran-out");
        }
    }

    /// Checks that the only new changes are expiries. Returns whether there are any.
    pub(super) async fn catch_up(&mut self) -> Checked<bool> {
        let update = self.read_update().await?;
        self.check_update(&update)?;
        Ok(!update.changes().is_empty())
    }

    /// Checks the response to an idempotent request. It is sent again if an expiry may explain a difference.
    pub(super) async fn check(
        &mut self,
        request: &Request,
        expected: impl Fn(&super::Books) -> Outcome,
    ) -> Checked {
        loop {
            let response = self.http.send(request).await?;
            let checked = response.expect(&expected(&self.books));
            if checked.is_ok() || !self.catch_up().await? {
                return checked;
            }
        }
    }
}
