//! Follows the service's background work, and checks its effects on the external services.

use super::{User, is_own};
use crate::invoices::{
    api::Backoff,
    check::{Check, Violation, compare, ensure},
    model::{Mail, calendar::date, items, text},
    outside::provider::Stall,
};
use serde_json::{Value, json};

fn digits(text: &str) -> String {
    text.chars().filter(char::is_ascii_digit).collect()
}

/// Returns the number of a reminder, or 0, from a subject such as `Payment reminder 2: Invoice …`.
fn reminder_number(subject: &str) -> i64 {
    subject
        .split_once(':')
        .map_or(0, |(label, _)| digits(label).parse().unwrap_or(1))
}

impl User {
    /// Returns whether background work may be changing a document.
    pub(super) fn is_busy(&self, index: usize) -> bool {
        let is_stalled = self.outside.state().provider.stall != Stall::Nothing;
        self.model.has_background_work(index)
            && !(is_stalled && self.model.invoices[index].charge.is_some())
    }

    pub(super) async fn settle_all(&mut self) -> Check {
        for index in 0..self.model.invoices.len() {
            self.settle(index).await?;
        }
        Ok(())
    }

    /// Settles the invoices that lose their credit if another invoice uses it.
    pub(super) async fn settle_overpaid(&mut self) -> Check {
        for index in self.model.overpaid() {
            self.settle(index).await?;
        }
        Ok(())
    }

    /// Waits for a document's mails, charge and reminders, and applies them to the model.
    pub(super) async fn settle(&mut self, index: usize) -> Check {
        let mut backoff = Backoff::default();
        while self.is_busy(index) {
            let proof = self.await_tasks(index, &["mail", "charge"]).await?;
            self.replay(index, &proof)?;
            if !self.is_busy(index) {
                self.check_proof(index, &proof)?;
                return self.check_mails(index);
            }
            let id = &self.model.invoices[index].id;
            backoff
                .wait(&self.world, || {
                    format!("{id} to become overdue or get a reminder")
                })
                .await?;
        }
        Ok(())
    }

    /// Reads a document's proof, and checks that none of its completed tasks has started again.
    pub(super) async fn read_proof(&mut self, index: usize) -> Check<Value> {
        let id = &self.model.invoices[index].id;
        let proof = self.api.get(&format!("/{id}/proof")).await?;
        for task in items(&proof["tasks"]) {
            let task_id = text(&task["id"]);
            if task["state"] == "done" {
                self.completed_tasks.insert(task_id.to_owned());
            } else {
                ensure(
                    !self.completed_tasks.contains(task_id),
                    "task-stays-done",
                    || format!("invoice {id}: expected {task_id} to stay done, got {task}"),
                )?;
            }
        }
        Ok(proof)
    }

    /// Waits until a document has no pending tasks of the given kinds. Returns its proof.
    pub(super) async fn await_tasks(&mut self, index: usize, kinds: &[&str]) -> Check<Value> {
        let id = self.model.invoices[index].id.clone();
        let mut backoff = Backoff::default();
        loop {
            let proof = self.read_proof(index).await?;
            let pending = Vec::from_iter(items(&proof["tasks"]).iter().filter(|task| {
                !matches!(text(&task["state"]), "done" | "failed")
                    && kinds.iter().any(|kind| !task["work"][kind].is_null())
            }));
            let Some(first) = pending.first() else {
                return Ok(proof);
            };

            if pending.iter().any(|task| task["state"] == "waiting") {
                let invoice = &self.model.invoices[index];
                let may_fail = !invoice.failed_mails.is_empty()
                    || invoice
                        .queued_mails
                        .iter()
                        .any(|mail| invoice.is_undeliverable(mail))
                    || invoice.reminders > 0;
                // Both end the backoff. `retry` also repeats failed mails, and skips the invoice's credit notes.
                if may_fail
                    || text(&first["reason"]).contains("paused")
                    || !items(&proof["credit_notes"]).is_empty()
                {
                    self.api.post("/billing/resume").await?;
                } else {
                    self.api.post(&format!("/{id}/retry")).await?;
                }
            }
            backoff
                .wait(&self.world, || {
                    format!("the end of a task of {id}, {first}")
                })
                .await?;
        }
    }

    /// Applies the background work to the model, in the order of a proof's events.
    fn replay(&mut self, index: usize, proof: &Value) -> Check {
        let invoice = &self.model.invoices[index];
        let open = invoice.charge.is_none().then(|| invoice.open());
        // The proof of a credit note has the events of its invoice.
        let events = if invoice.corrects.is_none() {
            items(&proof["events"])
        } else {
            &[]
        };

        while let Some(event) = events.get(self.model.invoices[index].events.len()) {
            let version = self.model.invoices[index].events.len();
            match text(&event["type"]) {
                "invoice.sent" | "invoice.send_failed" => drop(self.model.send_queued(index, open)),
                "invoice.overdue" | "invoice.reminded" => self.model.dun(index),
                _ => self.end_charge(index)?,
            }
            let expected = self.model.invoices[index].events.get(version);
            let expected = expected.map_or("no event", |event| event.kind);
            ensure(event["type"] == expected, "events", || {
                format!(
                    "invoice {}: expected {expected}, got {event}",
                    self.model.invoices[index].id
                )
            })?;
        }

        self.end_charge(index)?;
        while self.model.send_queued(index, open) {}
        Ok(())
    }

    /// Checks the proof of a document that no background work is changing.
    pub(super) fn check_proof(&self, index: usize, proof: &Value) -> Check {
        let invoice = &self.model.invoices[index];
        let subject = format!("proof of {}", invoice.id);
        compare("books-agree", &subject, &json!({"faults": []}), proof)?;
        if invoice.corrects.is_some() {
            let note = items(&proof["credit_notes"])
                .iter()
                .find(|note| note["id"] == invoice.id);
            return compare(
                "invoice-state",
                &subject,
                &invoice.summary(),
                note.unwrap_or(&Value::Null),
            );
        }

        let payments = invoice.payments.iter().map(|payment| {
            let mut expected = json!({"amount": payment.amount, "date": date(payment.day), "method": payment.method});
            if let Some(id) = &payment.id {
                expected["id"] = json!(id);
            }
            expected
        });
        compare(
            "exactly-once",
            &subject,
            &json!({"payments": Vec::from_iter(payments)}),
            proof,
        )?;
        let events = Vec::from_iter(
            invoice
                .events
                .iter()
                .map(|event| json!({"type": event.kind})),
        );
        compare("events", &subject, &json!({"events": events}), proof)?;
        compare(
            "invoice-state",
            &subject,
            &invoice.summary(),
            &proof["invoice"],
        )?;

        let entries = invoice.entries.iter().map(|entry| {
            let id = format!("invoice:{}:{}", invoice.id, entry.version);
            let customer = &invoice.document.customer;
            json!({"id": id, "entry": {"date": date(entry.day), "customer": customer, "postings": entry.postings}})
        });
        if items(&proof["entries"])
            .iter()
            .any(|entry| entry["booked"] == json!({}))
        {
            self.world.mark("entry-under-way");
            compare(
                "books-agree",
                &subject,
                &json!({"books_agree": false}),
                proof,
            )?;
        }
        compare(
            "books-agree",
            &subject,
            &json!({"entries": Vec::from_iter(entries)}),
            proof,
        )
    }

    /// Checks that the mail server has received exactly a document's sent mails.
    pub(super) fn check_mails(&self, index: usize) -> Check {
        let invoice = &self.model.invoices[index];
        let state = self.outside.state();
        let received = state
            .mails
            .iter()
            .filter(|mail| Some(&mail.number) == invoice.number.as_ref());
        let received = Vec::from_iter(received.map(|mail| (reminder_number(&mail.subject), mail)));
        // A charge may have paid the invoice before its reminder was sent.
        let is_skipped = |mail: &Mail| {
            mail.reminder > 0
                && mail.open.is_none()
                && received.iter().all(|(number, _)| *number != mail.reminder)
        };
        let sent = Vec::from_iter(invoice.sent_mails.iter().filter(|mail| !is_skipped(mail)));

        let expected = Vec::from_iter(sent.iter().map(|mail| (mail.reminder, &mail.to)));
        let actual = Vec::from_iter(received.iter().map(|(number, mail)| (*number, &mail.to)));
        ensure(expected == actual, "mail", || {
            format!(
                "mails for {} by reminder number and recipients: expected {expected:?}, got {actual:?}",
                invoice.id
            )
        })?;
        for (mail, (number, message)) in sent.iter().zip(&received) {
            if *number > 0 {
                self.world.mark("reminder-mailed");
            }
            let greeting = Vec::from_iter(message.text.split("\r\n\r\n").take(2)).join(" ");
            let open = mail.open.filter(|open| *open > 0);
            ensure(
                open.is_none_or(|open| digits(&greeting).contains(&open.to_string())),
                "mail",
                || {
                    format!(
                        "mail for {}: expected a request for {open:?} minor units, got {greeting:?}",
                        invoice.id
                    )
                },
            )?;
        }
        Ok(())
    }

    /// Checks the webhook events that have arrived, as far as the model has followed their invoices.
    pub(super) fn check_webhooks(&mut self) -> Check {
        let inbox = &mut self.outside.state().webhooks.inbox;
        inbox.retain(|_, queue| queue.front().is_some_and(|event| is_own(&event["data"])));
        for (key, queue) in inbox {
            let (webhook, id) = key;
            let subject = format!("webhook {webhook}, invoice {id}");
            let unknown = || {
                Violation(
                    "webhooks",
                    format!("{subject}: expected no such invoice, got {}", queue[0]),
                )
            };
            let index = self.model.find(id).ok_or_else(unknown)?;
            let count = self.delivered.entry(key.clone()).or_default();
            let events = self.model.invoices[index].events.iter();

            for expected in events
                .filter(|event| event.webhooks.contains(webhook))
                .skip(*count)
            {
                let Some(actual) = queue.pop_front() else {
                    break;
                };
                compare(
                    "webhooks",
                    &subject,
                    &json!({"type": expected.kind}),
                    &actual,
                )?;
                compare("webhooks", &subject, &expected.summary, &actual["data"])?;
                *count += 1;
            }
        }
        Ok(())
    }

    /// Checks that the list of failed tasks has exactly the failed mails. No mail may be in progress.
    pub(super) async fn check_failed_tasks(&mut self) -> Check {
        let tasks = self.api.list("/tasks", 3, "&state=failed").await?;
        let mut actual = Vec::from_iter(tasks.iter().map(|task| text(&task["invoice"])));
        let invoices = self.model.invoices.iter();
        let expected = invoices.flat_map(|invoice| {
            invoice
                .failed_mails
                .iter()
                .filter_map(|_| invoice.number.as_deref())
        });
        let mut expected = Vec::from_iter(expected);
        actual.sort_unstable();
        expected.sort_unstable();
        ensure(expected == actual, "lists", || {
            format!("failed tasks: expected {expected:?}, got {actual:?}")
        })
    }
}
