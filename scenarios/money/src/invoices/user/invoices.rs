//! The steps that change one invoice.

use super::{
    User,
    values::{maybe, offset, one_of, tax},
};
use crate::invoices::{
    api::call,
    check::{Check, agree, compare},
    model::{
        Invoice, Model, Predicted,
        amounts::{ONE, SCALE, decimal, decimals},
        conflict,
    },
};
use holdfast_sim::draw::SeededRng;
use http::Method;
use serde_json::{Value, json};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    Replace,
    Delete,
    Finalize,
    Send,
    Remind,
    Pay,
    Refund,
    Credit,
    ApplyCredit,
    Void,
    WriteOff,
    Collect,
    Retry,
    DropTasks,
}

#[derive(Clone)]
pub struct Request {
    /// The operation and the index of its invoice, or `None` to create one.
    target: Option<(Verb, usize)>,
    body: Value,
}

impl Verb {
    fn route(self) -> (Method, &'static str) {
        let suffix = match self {
            Verb::Replace => return (Method::PUT, ""),
            Verb::Delete => return (Method::DELETE, ""),
            Verb::Finalize => "/finalize",
            Verb::Send => "/send",
            Verb::Remind => "/remind",
            Verb::Pay => "/payments",
            Verb::Refund => "/refunds",
            Verb::Credit => "/credit-notes",
            Verb::ApplyCredit => "/apply-credit",
            Verb::Void => "/void",
            Verb::WriteOff => "/write-off",
            Verb::Collect => "/collect",
            Verb::Retry => "/retry",
            Verb::DropTasks => "/drop-tasks",
        };
        (Method::POST, suffix)
    }

    /// Applies the operation to the model. Returns the index of the document in the response.
    fn predict(self, model: &mut Model, index: usize, body: &Value) -> Predicted<usize> {
        match self {
            Verb::Credit => return model.credit(index, body),
            Verb::Replace => model.replace(index, &body["draft"])?,
            Verb::Delete => model.delete(index)?,
            Verb::Finalize => model.finalize(index)?,
            Verb::Send => model.send(index, body)?,
            Verb::Remind => model.remind(index)?,
            Verb::Pay => model.pay(index, body)?,
            Verb::Refund => model.refund(index, body)?,
            Verb::ApplyCredit => model.apply_credit(index)?,
            Verb::Void => model.void(index)?,
            Verb::WriteOff => model.write_off(index)?,
            Verb::Collect => model.collect(index)?,
            Verb::Retry => model.retry(index),
            Verb::DropTasks if model.invoices[index].failed_mails.is_empty() => {
                return Err(conflict("no task is waiting or has failed"));
            }
            Verb::DropTasks => model.invoices[index].failed_mails.clear(),
        }
        Ok(index)
    }
}

/// Returns an amount at, near or below `limit`, in either notation.
pub fn amount_near(rng: &mut SeededRng, limit: i64, currency: &str) -> Value {
    let amount = match rng.range(0, 10) {
        0..2 => limit,
        2 => limit + 1,
        3 => limit - 1,
        4 => offset(rng, &[0, 1, 1, limit + 500]),
        5 => limit / 2,
        _ => rng.range(1, limit.max(2) as u64) as i64,
    };
    let major = decimal(amount, decimals(currency));
    match rng.range(0, 10) {
        0 if decimals(currency) == 2 => json!(major.replace('.', ",")),
        0..3 => json!(major),
        _ => json!(amount),
    }
}

fn credit_line(rng: &mut SeededRng, invoice: &Invoice) -> Value {
    let lines = &invoice.document.amounts.lines;
    let position = rng.range(0, lines.len().max(1) as u64) as usize;
    let Some(line) = lines.get(position).filter(|line| line.quantity > 0) else {
        return json!({"line": offset(rng, &[0, lines.len() as i64 + 1])});
    };
    match rng.range(0, 12) {
        0..3 => json!({"line": position + 1}),
        3 => json!({"product": line.product.as_deref().unwrap_or("seat")}),
        4..7 => json!({"line": position + 1, "quantity": 1}),
        7 => {
            json!({"line": position + 1, "quantity": decimal(line.quantity + offset(rng, &[0, ONE]), SCALE)})
        }
        8 => json!({"line": position + 1, "price": "3"}),
        9 => json!({"name": line.name.as_deref().unwrap_or("Unknown").to_uppercase()}),
        10 => json!({"name": "Delay", "price": "2"}),
        _ if line.rate.category() == "standard" => {
            json!({"name": "Delay", "price": "2", "tax": line.rate.percent_text()})
        }
        _ => {
            json!({"name": "Delay", "price": "2", "tax": Some(tax(rng)).filter(|tax| tax != "changing")})
        }
    }
}

impl User {
    /// Returns a document's id or number, in one of the forms that the service accepts.
    pub(super) fn name(&self, index: usize, rng: &mut SeededRng) -> String {
        let invoice = &self.model.invoices[index];
        match (rng.range(0, 8), &invoice.number) {
            (0, _) => format!("id:{}", invoice.id),
            (1, Some(number)) => format!("number:{number}"),
            (2, Some(number)) => number.clone(),
            (3, Some(number)) => number.to_lowercase(),
            _ => invoice.id.clone(),
        }
    }

    pub(super) async fn apply(
        &mut self,
        verb: Verb,
        index: usize,
        body: Value,
        rng: &mut SeededRng,
    ) -> Check {
        let target = Some((verb, index));
        self.execute(Request { target, body }, rng).await
    }

    /// Sends a request, and checks its response against the model.
    async fn execute(&mut self, request: Request, rng: &mut SeededRng) -> Check {
        if self.model.is_credit_automatic || matches!(request.target, Some((Verb::ApplyCredit, _)))
        {
            self.settle_overpaid().await?;
        }
        let (method, path) = match request.target {
            Some((verb, index)) => {
                self.settle(index).await?;
                let (method, suffix) = verb.route();
                // The name is part of a credit note's request, which must be the same when it is repeated.
                let name = if verb == Verb::Credit {
                    self.model.invoices[index].id.clone()
                } else {
                    self.name(index, rng)
                };
                (method, format!("/{name}{suffix}"))
            }
            None => (Method::POST, String::new()),
        };
        let subject = format!("{method} /v1/invoices{path}");
        let call = self.api.with_key(call(method, &path, &request.body));
        let mut response = self.api.send(&call).await?;
        if rng.chance(0.1) && response.is_ok() {
            self.api.switch_node();
            response = self.api.send(&call).await?;
        }

        let mut body = request.body.clone();
        let creates = matches!(request.target, None | Some((Verb::Credit, _)));
        if creates && let Ok(created) = &response {
            if body["id"].is_null() {
                body["id"] = created["id"].clone();
            }
            // Ids are unique, so a second document for the same request would have another one.
            compare("idempotent", &subject, &json!({"id": body["id"]}), created)?;
        }
        let predicted = match request.target {
            Some((verb, index)) => self
                .model
                .atomically(Some(index), |model| verb.predict(model, index, &body)),
            None => self.model.atomically(None, |model| model.create(&body)),
        };
        let Some((index, response)) = agree(&subject, predicted, response)? else {
            if matches!(request.target, Some((Verb::Credit, _))) {
                self.world.mark("credit-refused");
            }
            return Ok(());
        };

        if !matches!(
            request.target,
            Some((Verb::Retry | Verb::DropTasks | Verb::Collect, _))
        ) {
            self.history.push(request);
        }
        if self.model.invoices[index].is_deleted {
            Ok(())
        } else {
            self.check_document(index, &response)
        }
    }

    /// Checks a response with a document and its state.
    pub(super) fn check_document(&self, index: usize, actual: &Value) -> Check {
        let invoice = &self.model.invoices[index];
        let subject = format!("invoice {}", invoice.id);
        compare(
            "numbering",
            &subject,
            &json!({"number": invoice.number}),
            actual,
        )?;
        compare(
            "documents",
            &subject,
            &invoice.document_json(),
            &actual["document"],
        )?;
        let summary = if self.is_busy(index) {
            invoice.identity()
        } else {
            invoice.summary()
        };
        compare("invoice-state", &subject, &summary, actual)
    }

    pub(super) async fn create(&mut self, rng: &mut SeededRng) -> Check {
        let mut body = self.draft(rng);
        maybe(&mut body, "id", 0.9, rng, |_| {
            json!(format!("sale-{}", self.step))
        });
        self.create_from(body, rng).await
    }

    pub(super) async fn create_from(&mut self, body: Value, rng: &mut SeededRng) -> Check {
        self.execute(Request { target: None, body }, rng).await
    }

    pub(super) async fn edit_draft(&mut self, rng: &mut SeededRng) -> Check {
        let Some(index) = self.pick(rng, |invoice| invoice.status == "draft") else {
            return Ok(());
        };
        let (verb, body) = match rng.range(0, 6) {
            0 => (Verb::Delete, Value::Null),
            1..3 => (Verb::Replace, json!({"draft": self.draft(rng)})),
            _ => (Verb::Finalize, Value::Null),
        };
        self.apply(verb, index, body, rng).await
    }

    pub(super) async fn send(&mut self, rng: &mut SeededRng) -> Check {
        if rng.chance(0.25)
            && let Some(index) = self.pick(rng, |invoice| invoice.status == "overdue")
        {
            return self.apply(Verb::Remind, index, Value::Null, rng).await;
        }
        let Some(index) = self.pick(rng, |_| true) else {
            return Ok(());
        };
        let body = match rng.range(0, 10) {
            0..2 if self.model.invoices[index].status != "void" => json!({"by_hand": true}),
            2..4 => json!({"to": ["office@buyer.example", "boss@buyer.example"]}),
            4..6 => json!({"to": ["office@buyer.example", "unknown@buyer.example"]}),
            _ => json!({}),
        };
        self.apply(Verb::Send, index, body, rng).await
    }

    /// Generates a payment or a refund with an amount near `limit`.
    pub(super) fn payment(&self, index: usize, limit: i64, rng: &mut SeededRng) -> Value {
        let currency = &self.model.invoices[index].document.currency;
        let mut body = json!({});
        maybe(&mut body, "id", 0.7, rng, |_| {
            json!(format!("payment-{}", self.step))
        });
        maybe(&mut body, "amount", 0.8, rng, |rng| {
            amount_near(rng, limit, currency)
        });
        maybe(&mut body, "method", 0.6, rng, |rng| {
            one_of(rng, &["bank", "cash", "card", "stripe", "other"])
        });
        maybe(&mut body, "date", 0.15, rng, |rng| {
            self.some_date(rng, &[-20, -1, 31, 32])
        });
        maybe(&mut body, "allow_overpayment", 0.3, rng, |_| json!(true));
        body
    }

    pub(super) async fn pay(&mut self, rng: &mut SeededRng) -> Check {
        let Some(index) = self.pick(rng, |invoice| invoice.unsettled() > 0) else {
            return Ok(());
        };
        let body = self.payment(index, self.model.invoices[index].unsettled(), rng);
        self.apply(Verb::Pay, index, body, rng).await
    }

    pub(super) async fn refund(&mut self, rng: &mut SeededRng) -> Check {
        let Some(index) = self.pick(rng, |invoice| {
            invoice.received() > 0 || invoice.overpaid() > 0
        }) else {
            return Ok(());
        };
        let invoice = &self.model.invoices[index];
        let limit = offset(
            rng,
            &[
                invoice.received(),
                invoice.overpaid().max(invoice.received()),
            ],
        );
        let body = self.payment(index, limit, rng);
        self.apply(Verb::Refund, index, body, rng).await
    }

    pub(super) fn credit_note(&self, index: usize, rng: &mut SeededRng) -> Value {
        let invoice = &self.model.invoices[index];
        let left = invoice
            .creditable
            .values()
            .map(|subtotal| subtotal.gross())
            .sum();
        let mut body = match rng.range(0, 10) {
            0..2 => json!({}),
            2..5 => json!({"amount": amount_near(rng, left, &invoice.document.currency)}),
            _ => {
                json!({"lines": Vec::from_iter((0..offset(rng, &[1, 1, 2])).map(|_| credit_line(rng, invoice)))})
            }
        };
        maybe(&mut body, "id", 0.85, rng, |_| {
            json!(format!("credit-{}", self.step))
        });
        maybe(&mut body, "reason", 0.3, rng, |_| json!("Damaged"));
        maybe(&mut body, "issue_date", 0.1, rng, |rng| {
            self.some_date(rng, &[-1, 0, 1])
        });
        maybe(&mut body, "series", 0.1, rng, |rng| {
            one_of(rng, &["retail", "missing"])
        });
        maybe(&mut body, "send", 0.15, rng, |_| json!(true));
        body
    }

    pub(super) async fn credit(&mut self, rng: &mut SeededRng) -> Check {
        let Some(index) = self.pick(rng, |invoice| {
            invoice.is_in_force() && invoice.status != "credited"
        }) else {
            return Ok(());
        };
        let body = self.credit_note(index, rng);
        self.apply(Verb::Credit, index, body, rng).await
    }

    /// Pays an invoice with credit. If its customer has none, it often overpays another invoice first.
    pub(super) async fn apply_credit(&mut self, rng: &mut SeededRng) -> Check {
        let Some(index) = self.pick(rng, |invoice| invoice.open() > 0) else {
            return Ok(());
        };
        let invoices = &self.model.invoices;
        let account = |invoice: &Invoice| {
            (
                invoice.document.customer.clone(),
                invoice.document.currency.clone(),
            )
        };
        let sibling = (0..invoices.len()).rfind(|other| {
            *other != index
                && invoices[*other].is_in_force()
                && account(&invoices[*other]) == account(&invoices[index])
        });
        if let Some(sibling) = sibling.filter(|_| rng.chance(0.7)) {
            let open = invoices[index].open();
            let amount =
                invoices[sibling].unsettled() + offset(rng, &[1, open / 2, open, 2 * open]);
            let body = json!({"amount": decimal(amount, decimals(&invoices[index].document.currency)), "allow_overpayment": true});
            self.apply(Verb::Pay, sibling, body, rng).await?;
        }
        self.apply(Verb::ApplyCredit, index, Value::Null, rng).await
    }

    pub(super) async fn close(&mut self, rng: &mut SeededRng) -> Check {
        let Some(index) = self.pick(rng, Invoice::is_in_force) else {
            return Ok(());
        };
        let verb = *rng.pick(&[Verb::Void, Verb::WriteOff]);
        self.apply(verb, index, json!({"reason": "Insolvent"}), rng)
            .await
    }

    /// Repeats an earlier request with a new idempotency key, sometimes with other content under the same id.
    pub(super) async fn repeat(&mut self, rng: &mut SeededRng) -> Check {
        let age = rng.magnitude(1, 30) as usize;
        let Some(mut request) = self
            .history
            .get(self.history.len().saturating_sub(age))
            .cloned()
        else {
            return Ok(());
        };
        let is_altered = rng.chance(0.3);
        match &mut request.target {
            None => {
                // The id of a deleted draft is free again, but the model identifies documents by their ids.
                let known = request.body["id"]
                    .as_str()
                    .and_then(|id| self.model.find(id));
                if known.is_some_and(|index| self.model.invoices[index].is_deleted) {
                    return Ok(());
                }
                if is_altered {
                    request.body["note"] = json!("Altered");
                }
            }
            Some((Verb::Send, index)) if self.model.invoices[*index].status == "void" => {
                request.body = json!({})
            }
            Some((Verb::Credit, _)) if is_altered => request.body["reason"] = json!("Altered"),
            Some((Verb::Pay, _)) if is_altered && rng.chance(0.5) => {
                request.body["amount"] = json!(7)
            }
            Some((verb @ Verb::Pay, _)) if is_altered => *verb = Verb::Refund,
            _ => {}
        }
        self.execute(request, rng).await
    }

    /// Retries or drops failed tasks.
    pub(super) async fn manage_tasks(&mut self, rng: &mut SeededRng) -> Check {
        let Some(index) = self.pick(rng, |invoice| !invoice.failed_mails.is_empty()) else {
            return Ok(());
        };
        if self.model.is_paused || self.model.invoices[index].is_deleted {
            return Ok(());
        }
        self.settle_all().await?;
        self.check_failed_tasks().await?;

        match rng.range(0, 3) {
            0 => self.apply(Verb::Retry, index, Value::Null, rng).await,
            1 => {
                // Dropping a waiting webhook call would lose its event.
                self.await_tasks(index, &["mail", "webhook"]).await?;
                self.apply(Verb::DropTasks, index, Value::Null, rng).await
            }
            _ => {
                self.api.post("/tasks/retry").await?;
                (0..self.model.invoices.len()).for_each(|index| self.model.retry(index));
                Ok(())
            }
        }
    }
}
