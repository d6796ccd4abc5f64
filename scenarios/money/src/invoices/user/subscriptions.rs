//! The steps that change subscriptions, and the check of their renewals.

use super::{
    User,
    drafts::lines,
    is_own,
    values::{maybe, offset, one_of},
};
use crate::invoices::{
    api::Backoff,
    check::{Check, agree, compare, ensure},
    model::{calendar::date, items, period_start, text},
};
use holdfast_sim::draw::SeededRng;
use http::Method;
use serde_json::{Value, json};

const MAX_RUNNING: usize = 3;

impl User {
    pub(super) async fn edit_subscription(&mut self, rng: &mut SeededRng) -> Check {
        let all = &self.model.subscriptions;
        let running = Vec::from_iter((0..all.len()).filter(|index| all[*index].status != "ended"));
        if rng.chance(0.3) && running.len() < MAX_RUNNING || running.is_empty() {
            let request = self.subscription(rng);
            return self
                .subscribe(&format!("plan-{}", self.step), &request)
                .await;
        }

        let index = if rng.chance(0.1) {
            rng.range(0, all.len() as u64) as usize
        } else {
            *rng.pick(&running)
        };
        let subscription = &all[index];
        // A subscription that is behind has no period that includes today.
        if self.model.is_renewal_due(index) {
            return Ok(());
        }
        let today = self.model.today;
        let (start, end) = subscription.current.unwrap_or((today, today));
        let from = json!(date(offset(
            rng,
            &[
                start - 1,
                start,
                today,
                today,
                today + 1,
                (start + end) / 2,
                end,
                end + 1,
                end + 2
            ]
        )));

        match rng.range(0, 10) {
            0 => {
                let id = subscription.id.clone();
                let mut request = subscription.request.clone();
                maybe(&mut request, "lines", 0.3, rng, lines);
                self.subscribe(&id, &request).await
            }
            1..7 => {
                let mut request = json!({"lines": subscription.terms["lines"]});
                maybe(&mut request, "lines", 0.9, rng, lines);
                maybe(&mut request, "from", 0.5, rng, |_| from);
                maybe(&mut request, "no_proration", 0.15, rng, |_| json!(true));
                self.change(index, &request).await
            }
            7 => self.cancel(index, &json!({})).await,
            _ => self.cancel(index, &json!({"from": from})).await,
        }
    }

    fn subscription(&self, rng: &mut SeededRng) -> Value {
        let mut request = self.terms(rng);
        maybe(&mut request, "interval", 0.85, rng, |rng| {
            one_of(
                rng,
                &["day", "week", "week", "week", "month", "quarter", "year"],
            )
        });
        maybe(&mut request, "currency", 0.3, rng, |rng| {
            one_of(rng, &["EUR", "CHF", "JPY"])
        });
        maybe(&mut request, "send", 0.4, rng, |_| json!(true));
        maybe(&mut request, "collect", 0.3, rng, |_| json!(true));

        let periods_ago = |count: i64| period_start(self.model.today, &request["interval"], -count);
        let start = match rng.range(0, 40) {
            0 => periods_ago(12) + offset(rng, &[0, 0, 1]),
            1..6 => self.model.today + offset(rng, &[1, 3]),
            6..24 => periods_ago(offset(rng, &[0, 1, 1, 2])) - offset(rng, &[0, 1, 2]),
            _ => return request,
        };
        request["start"] = json!(date(start));
        request
    }

    async fn subscribe(&mut self, id: &str, request: &Value) -> Check {
        let path = format!("/subscriptions/{id}");
        let response = self.api.write(Method::PUT, &path, request).await?;
        let Some((index, actual)) = agree(&path, self.model.subscribe(id, request), response)?
        else {
            return Ok(());
        };
        self.follow_renewals().await?;
        compare(
            "subscriptions",
            &path,
            &self.model.subscription_json(index),
            &actual,
        )
    }

    async fn change(&mut self, index: usize, request: &Value) -> Check {
        let path = format!(
            "/subscriptions/{}/change",
            self.model.subscriptions[index].id
        );
        let response = self.api.write(Method::POST, &path, request).await?;
        match agree(&path, self.model.change(index, request), response)? {
            Some(((), actual)) => compare(
                "subscriptions",
                &path,
                &self.model.subscription_json(index),
                &actual,
            ),
            None => Ok(()),
        }
    }

    async fn cancel(&mut self, index: usize, request: &Value) -> Check {
        self.settle_all().await?;
        let path = format!(
            "/subscriptions/{}/cancel",
            self.model.subscriptions[index].id
        );
        let response = self.api.write(Method::POST, &path, request).await?;
        let Some((ends_now, actual)) = agree(&path, self.model.cancel(index, request), response)?
        else {
            return Ok(());
        };

        if ends_now {
            let documents = self.new_documents().await?;
            self.bill(index, documents.first()).await?;
        }
        compare(
            "subscriptions",
            &path,
            &self.model.subscription_json(index),
            &actual,
        )
    }

    /// Lists the documents that the model does not have yet, oldest first.
    async fn new_documents(&mut self) -> Check<Vec<Value>> {
        let mut documents = Vec::new();
        let mut path = "?limit=4".to_owned();
        loop {
            let page = self.api.get(&path).await?;
            for summary in items(&page["items"])
                .iter()
                .filter(|summary| is_own(summary))
            {
                if self.model.find(text(&summary["id"])).is_some() {
                    return Ok(documents);
                }
                documents.insert(0, summary.clone());
            }
            match page["next"].as_str() {
                Some(next) => path = format!("?limit=10&cursor={next}"),
                None => return Ok(documents),
            }
        }
    }

    /// Bills a subscription in the model, and checks that it issues the same document as the service, if any.
    async fn bill(&mut self, index: usize, summary: Option<&Value>) -> Check {
        let subscription = &self.model.subscriptions[index];
        let subject = format!("subscription {}", subscription.id);
        if !subscription.pending.is_empty() {
            self.world.mark("proration-billed");
        } else if subscription.last_invoice.is_some() && summary.is_some() {
            self.world.mark("subscription-renewed");
        }

        let actual = summary.map(|summary| text(&summary["id"]));
        let count = self.model.invoices.len();
        let billed = self.model.bill(index, actual.unwrap_or("a credit note"));
        let expected = self
            .model
            .invoices
            .get(count)
            .map(|invoice| invoice.id.as_str());
        ensure(billed.is_ok() && expected == actual, "exactly-once", || {
            format!("{subject}: expected the document {expected:?} ({billed:?}), got {actual:?}")
        })?;

        if let Some(id) = actual {
            let document = self.api.get(&format!("/{id}")).await?;
            self.check_document(count, &document)?;
        }
        Ok(())
    }

    /// Waits until the service has billed all periods that have begun, in any order of the subscriptions.
    pub(super) async fn follow_renewals(&mut self) -> Check {
        let due =
            (0..self.model.subscriptions.len()).filter(|index| self.model.is_renewal_due(*index));
        let due = Vec::from_iter(due.filter(|_| !self.model.is_paused));
        let mut backoff = Backoff::default();
        while !due.is_empty() {
            for summary in self.new_documents().await? {
                let index = due.iter().find(|index| {
                    summary["subscription"] == self.model.subscriptions[**index].id
                        && self.model.is_renewal_due(**index)
                });
                ensure(index.is_some(), "exactly-once", || {
                    format!("expected no further invoice, got {summary}")
                })?;
                self.bill(*index.expect("it was checked"), Some(&summary))
                    .await?;
            }

            let is_late = |index: &&usize| {
                self.model.is_renewal_due(**index)
                    && self
                        .model
                        .issues_document(**index)
                        .is_ok_and(|issues| issues)
            };
            let Some(late) = due.iter().find(is_late) else {
                break;
            };
            let id = &self.model.subscriptions[*late].id;
            backoff
                .wait(&self.world, || format!("the next invoice of {id}"))
                .await?;
        }

        for index in due {
            if self.model.is_renewal_due(index) && self.model.issues_document(index).is_ok() {
                self.bill(index, None).await?;
            }
            self.await_subscription(index).await?;
        }
        Ok(())
    }

    /// Waits until a subscription that has ended, or that cannot be billed, shows this.
    async fn await_subscription(&mut self, index: usize) -> Check {
        let path = format!("/subscriptions/{}", self.model.subscriptions[index].id);
        let expected = self.model.subscription_json(index);
        let is_stuck = self.model.is_renewal_due(index);
        let mut backoff = Backoff::default();
        loop {
            let actual = self.api.get(&path).await?;
            let has_fault = !actual["fault"].is_null();
            if actual["status"] == expected["status"] && has_fault == is_stuck {
                return compare("subscriptions", &path, &expected, &actual);
            }
            backoff
                .wait(&self.world, || {
                    format!("{expected} with a fault ({is_stuck}) instead of {actual}")
                })
                .await?;
        }
    }

    pub(super) async fn read_subscriptions(&mut self, limit: u64) -> Check {
        let mut indexes = Vec::from_iter(0..self.model.subscriptions.len());
        indexes.sort_by_key(|index| &self.model.subscriptions[*index].id);
        let expected = indexes
            .iter()
            .map(|index| self.model.subscription_json(*index))
            .collect();
        let actual = self.api.list("/subscriptions", limit, "").await?;
        compare("subscriptions", "subscriptions", &expected, &json!(actual))
    }
}
