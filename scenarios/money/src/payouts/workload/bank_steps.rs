//! Steps in which the bank acts, and the delivery of its responses: late, out of order and repeatedly.

use super::Workload;
use crate::payouts::{
    api::{request, upload},
    bank::Message,
    json::text,
    model::{AttemptId, CONFLICT, Fact, Prediction},
};
use bytes::Bytes;
use holdfast_api::ProblemKind;
use holdfast_harness::expect::{Checked, expect_equal};
use http::Method;
use serde_json::json;
use std::time::Duration;

/// The duration of an upload during which the service looks at the inbox.
const SLOW_UPLOAD: Duration = Duration::from_secs(6);

impl Workload {
    pub(super) async fn process(&mut self) -> Checked {
        self.bank.process(&self.model, &mut self.rng);
        self.deliver_outgoing(0.65).await
    }

    pub(super) async fn return_transfer(&mut self) -> Checked {
        self.bank.return_any(&self.model, &mut self.rng);
        self.deliver_outgoing(0.65).await
    }

    pub(super) async fn surprise(&mut self) -> Checked {
        let entries = self.bank.rejectable_entries(&self.model);
        if let Some(id) = self.pick(&entries).filter(|_| self.rng.chance(0.7)) {
            return self.reject_ach_entry(id).await;
        }
        let message = self.bank.surprise(&self.model, &mut self.rng, self.number);
        self.deliver(message).await
    }

    /// Has the bank send back an ACH entry or its file's offset, often after an operator has sent that file again.
    pub(super) async fn reject_ach_entry(&mut self, id: AttemptId) -> Checked {
        if self.rng.chance(0.5) {
            let file = self.model[id].file().unwrap_or_default().to_owned();
            self.lose_file(&file).await?;
        }
        let message = self.bank.reject_ach(&mut self.rng, id, self.number);
        self.world.mark(match message.facts[0] {
            Fact::RejectedCopy(_) => "ach-copy-rejected",
            Fact::Unknown(_) => "ach-offset-rejected",
            _ => "ach-entry-rejected",
        });
        self.deliver(message).await
    }

    /// Puts a response in the inbox that concerns no payout, so that no step has to wait until it is read.
    pub(super) fn send_stray(&mut self) {
        let name = format!("stray-{}", self.number);
        let end_to_end = format!("{name}-A1");
        let content = Message::unknown_payment(&end_to_end).text;
        self.log(|| format!("the bank puts {name} in the inbox"));
        self.server
            .lock()
            .dav
            .files
            .insert(format!("/in/{name}"), content.into());
        self.model.findings.insert(end_to_end, true);
        self.strays.push(name);
    }

    /// Uploads the start of a response that the service has not read. It must be rejected, and have no effect.
    pub(super) async fn send_truncated(&mut self) -> Checked {
        let Some(message) = self.pick(&self.bank.outgoing.clone()) else {
            return Ok(());
        };
        // The first of two concatenated ACH files is valid by itself.
        let limit = message.text.find("\n9").unwrap_or(message.text.len());
        let length = self.rng.range(1, limit as u64) as usize;
        let call = upload("/inbox?name=truncated", &message.text.as_bytes()[..length]);
        let rejection = Prediction::<()>::Err(ProblemKind::BadRequest);
        self.api.expect(0, call, &rejection).await?;
        self.compare_again(&message);
        Ok(())
    }

    /// Has the next `sync` compare the payouts of a response, even if it must not change them.
    fn compare_again(&mut self, message: &Message) {
        for fact in &message.facts {
            for id in self.model.subjects(fact) {
                self.verified[id.0] = None;
            }
        }
    }

    /// Writes a statement for each account that has new bookings. `share` of them are delivered at once.
    pub(super) async fn send_statements(&mut self, share: f64) -> Checked {
        for account in self.model.accounts.clone() {
            if !self.bank.has_unstated_bookings(&account) && !self.rng.chance(0.1) {
                continue;
            }
            let message = self.bank.statement(&self.model, &mut self.rng, account);
            // A line without references could later fit a newer payout too.
            if !message.assignments.is_empty() || self.rng.chance(share) {
                self.deliver(message).await?;
            } else {
                self.bank.outgoing.push(message);
            }
        }
        Ok(())
    }

    /// Delivers `share` of the outgoing responses, in a random order.
    pub(super) async fn deliver_outgoing(&mut self, share: f64) -> Checked {
        let mut messages = std::mem::take(&mut self.bank.outgoing);
        self.rng.shuffle(&mut messages);
        for message in messages {
            if self.rng.chance(share) {
                self.deliver(message).await?;
            } else {
                self.bank.outgoing.push(message);
            }
        }
        Ok(())
    }

    /// Delivers a response again, and some that were delayed.
    pub(super) async fn deliver_late(&mut self) -> Checked {
        // The manual does not say what the rejection of a copy means once its payout has ended.
        let is_repeatable =
            |index: &usize| !matches!(self.delivered[*index].facts[0], Fact::RejectedCopy(_));
        let repeatable = Vec::from_iter((0..self.delivered.len()).filter(is_repeatable));
        if let Some(index) = self.pick(&repeatable) {
            let copy = Message {
                assignments: Vec::new(),
                ..self.delivered[index].clone()
            };
            self.deliver(copy).await?;
        }
        self.deliver_outgoing(0.5).await
    }

    pub(super) async fn deliver(&mut self, message: Message) -> Checked {
        self.log(|| format!("the bank reports {}", self.model.describe(&message.facts)));
        let name = format!("response-{}", self.delivered.len());
        if self.rng.chance(self.inbox_share) {
            self.put_in_inbox(&name, &message.text).await?;
        } else {
            self.api
                .succeed(upload(&format!("/inbox?name={name}"), &message.text))
                .await?;
        }

        message.facts.iter().for_each(|fact| self.model.read(fact));
        self.compare_again(&message);
        if message.text.contains("<Ntry>") {
            self.assign_lines(&message).await?;
        }
        self.delivered.push(message);
        self.sync().await
    }

    /// Puts a file in the inbox, and waits until the service has moved it to `read`.
    async fn put_in_inbox(&mut self, name: &str, content: &str) -> Checked {
        self.world.mark("inbox-used");
        let path = format!("/in/{name}");
        let content = Bytes::from(content.to_owned());
        if self.rng.chance(0.08) {
            let part = content.slice(..40);
            self.server.lock().dav.files.insert(path.clone(), part);
            self.world.sleep(SLOW_UPLOAD).await;
            let is_present = self.server.lock().dav.files.contains_key(&path);
            let subject = format!("whether {path} stays in place while it is being uploaded");
            expect_equal("answers-read", subject, true, is_present)?;
        }
        self.server.lock().dav.files.insert(path, content);
        self.await_file(name, "/in/read/").await
    }

    /// Waits until the service has moved a file of the inbox to `directory`.
    pub(super) async fn await_file(&mut self, name: &str, directory: &str) -> Checked {
        let has_moved = |workload: &Workload| {
            let files = &workload.server.lock().dav.files;
            let path = files.keys().find(|path| path.ends_with(name));
            path.is_some_and(|path| path.starts_with(directory))
        };
        let subject = format!("{name} moves to {directory}");
        self.await_that("answers-read", &subject, has_moved).await
    }

    async fn assign_lines(&mut self, message: &Message) -> Checked {
        for line in self.api.list("/lines?", 2).await? {
            self.check_candidates(&line)?;
            let mut assignments = message.assignments.iter();
            let Some((_, assignment)) = assignments.find(|(reference, assignment)| {
                text(&line["text"]).contains(reference) && !assignment.is_null()
            }) else {
                return expect_equal(
                    "lines-matched",
                    "unmatched line",
                    "none".to_owned(),
                    line.to_string(),
                );
            };

            let target = format!("/lines/{}/assign", text(&line["id"]));
            let assign = |body| request(Method::POST, &target, body);
            let mirror =
                json!({"ledger_account": format!("assets:bank:{}", text(&line["account"]))});
            if self.rng.chance(0.2) {
                self.api
                    .expect(
                        0,
                        assign(&mirror),
                        &Prediction::<()>::Err(ProblemKind::BadRequest),
                    )
                    .await?;
            }
            self.api.succeed(assign(assignment)).await?;
            if self.rng.chance(0.3) {
                self.api
                    .expect(0, assign(assignment), &Prediction::<()>::Err(CONFLICT))
                    .await?;
            }
            self.world.mark("line-assigned");
        }
        Ok(())
    }
}
