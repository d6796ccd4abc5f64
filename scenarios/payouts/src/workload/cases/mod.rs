//! Fixed cases that end every run: boundary values and rare bank messages, each with its exact result.
//!
//! Each seed has a fifth of them, which keeps it short. They use their own accounts, rails and payees. The model does
//! not follow them, so nothing is compared with it afterwards.

mod ach;
mod ach_format;
mod directories;
mod handover;
mod iso_format;
mod lifecycles;
mod limits;
mod references;
mod requests;
mod statements;
mod statuses;
mod stories;
mod webhooks;

use super::Workload;
use crate::{
    api::{Response, delete, post, request, upload},
    calendar::{HOUR, parse_day},
    json::{expect_fields, items, text},
    model::Prediction,
    text_output,
    webdav::SUBDIRECTORY,
};
use holdfast_harness::expect::{Checked, expect_equal};
use holdfast_node::{client::Call, http::ProblemKind};
use http::Method;
use serde_json::{Value, json};

/// The name and the IBAN of the payee, as cells of a list.
const PAYEE: &str = "Ibis Print,IE29AIBK93115212345678";
const SEPA_COLUMNS: &str = "Payout id,Amount,Name,IBAN,Reference";
/// A name that a WebDAV listing escapes.
const ESCAPED_NAME: &str = "late%20reply.xml";
const UNFINISHED_UPLOAD: &str = "/in/reply.TMP";

/// The numbers of a response's records: all, those that change something, and those that need review.
type Counts = [usize; 3];

/// The payouts of one list, by id, each with its current attempt.
struct Run {
    list: String,
    attempts: Value,
}

impl Run {
    fn file(&self, payout: &str) -> &str {
        text(&self.attempts[payout]["file"])
    }
}

/// Builds a list of payouts to [`PAYEE`] from their ids and amounts.
fn sepa_list(payouts: &[(&str, &str)]) -> String {
    let rows = payouts
        .iter()
        .map(|(id, amount)| format!("{id},{amount},{PAYEE},\n"));
    format!("{SEPA_COLUMNS}\n{}", Vec::from_iter(rows).concat())
}

/// Builds an order for 4.00 to [`PAYEE`]. `changes` replace or add fields.
fn order(id: &str, rail: &str, changes: &Value) -> Call {
    let (name, iban) = PAYEE.split_once(',').unwrap_or_default();
    let mut fields = json!({"id": id, "amount": "4.00", "currency": "EUR", "rail": rail, "name": name, "iban": iban});
    for (name, value) in changes.as_object().into_iter().flatten() {
        fields[name] = value.clone();
    }
    request(Method::POST, "", &fields)
}

fn status(name: &str) -> Value {
    json!({"status": name})
}

fn check_status(attempts: &Value, status: &str) -> Checked {
    let mut all = attempts.as_object().into_iter().flatten();
    all.try_for_each(|(id, attempt)| {
        expect_equal("as-predicted", id, status, text(&attempt["status"]))
    })
}

impl Workload {
    pub(super) async fn check_cases(&mut self) -> Checked {
        for id in std::mem::take(&mut self.model.rules).keys() {
            self.api.succeed(delete(&format!("/rules/{id}"))).await?;
        }
        if self.has_webhooks {
            self.api.succeed(delete("/webhooks/all")).await?;
            self.api.succeed(delete("/webhooks/filtered")).await?;
        }
        self.fill_inbox();

        match self.world.plan().seed % 5 {
            0 => {
                Box::pin(self.check_statuses()).await?;
                Box::pin(self.check_iso_format()).await?;
                Box::pin(self.check_requests()).await?;
                Box::pin(self.check_reports_before_handover()).await?;
            }
            1 => {
                Box::pin(self.check_ach_responses()).await?;
                Box::pin(self.check_ach_format()).await?;
                Box::pin(self.check_statements()).await?;
                Box::pin(self.send_corrupt()).await?;
            }
            2 => {
                Box::pin(self.check_handovers()).await?;
                Box::pin(self.check_webhooks()).await?;
                Box::pin(self.check_directories()).await?;
            }
            3 => {
                Box::pin(self.send_all_dialects()).await?;
                Box::pin(self.check_references()).await?;
                Box::pin(self.check_limits()).await?;
            }
            _ => Box::pin(self.check_lifecycles()).await?,
        }
        self.check_inbox().await
    }

    fn fill_inbox(&self) {
        let mut server = self.server.lock();
        server.dav.has_full_listings = true;
        let content = iso_format::empty_report("INBOX");
        let nested = format!("{SUBDIRECTORY}%2Fold");
        for path in [
            format!("/in/{ESCAPED_NAME}"),
            UNFINISHED_UPLOAD.to_owned(),
            nested,
        ] {
            server.dav.files.insert(path, content.clone().into());
        }
    }

    async fn check_inbox(&mut self) -> Checked {
        self.await_file(ESCAPED_NAME, "/in/read/").await?;
        let is_ignored = self.server.lock().dav.files.contains_key(UNFINISHED_UPLOAD);
        expect_equal(
            "answers-read",
            "whether an unfinished upload is ignored",
            true,
            is_ignored,
        )
    }

    async fn set_record(&mut self, target: &str, fields: Value) -> Checked<Value> {
        self.api
            .succeed(request(Method::PATCH, target, &fields))
            .await
    }

    /// Adds a rail whose next cut-off is hours away, so that it sends only on request.
    async fn add_manual_rail(
        &mut self,
        id: &str,
        account: &str,
        scheme: &str,
        file_size: usize,
    ) -> Checked {
        let cut_off = format!("{:02}:45", (self.model.now / HOUR + 6) % 24);
        let fields = json!({
            "account": account, "scheme": scheme, "file_size": file_size,
            "zone": "UTC", "calendar": "every-day", "cut_offs": [cut_off],
        });
        self.set_record(&format!("/rails/{id}"), fields)
            .await
            .map(drop)
    }

    /// Adds an account with an IBAN, and a manual SEPA rail with the same id.
    async fn add_sepa_account(&mut self, id: &str, iban: &str) -> Checked {
        let account = json!({"name": "Meadow Ltd", "iban": iban});
        self.set_record(&format!("/accounts/{id}"), account).await?;
        self.add_manual_rail(id, id, "sepa", 100).await
    }

    /// Adds an account in the US, and a manual ACH rail with the same id.
    async fn add_ach_account(&mut self, id: &str, number: &str) -> Checked {
        let account = json!({"name": "Meadow LLC", "routing": "121042882", "account_number": number, "company_id": "A234567890"});
        self.set_record(&format!("/accounts/{id}"), account).await?;
        self.add_manual_rail(id, id, "ach", 100).await
    }

    async fn import_list(&mut self, rail: &str, currency: &str, rows: &str) -> Checked<String> {
        let target = format!("/lists?rail={rail}&currency={currency}");
        let reply = self.api.succeed(upload(&target, rows)).await?;
        Ok(text(&reply["list"]).to_owned())
    }

    /// Imports a list and sends its payouts. They are in files in the order of their rows.
    async fn send_list(&mut self, rail: &str, currency: &str, rows: &str) -> Checked<Run> {
        let list = self.import_list(rail, currency, rows).await?;
        self.await_status(&list, "approved").await?;

        let call = post(&format!("/send?rail={rail}"));
        text_output::check_sent(&self.api.succeed(call).await?)?;
        let is_blocked = {
            let server = self.server.lock();
            server.is_outbox_down || server.is_rename_delayed || server.failing.is_some()
        };
        let status = if is_blocked { "batched" } else { "sent" };
        let attempts = self.await_status(&list, status).await?;
        Ok(Run { list, attempts })
    }

    async fn attempts_of(&mut self, list: &str) -> Checked<Value> {
        let payouts = self.api.list(&format!("?list={list}&"), 100).await?;
        let entry = |payout: &Value| {
            (
                text(&payout["id"]).to_owned(),
                payout["attempts"][0].clone(),
            )
        };
        Ok(Value::Object(payouts.iter().map(entry).collect()))
    }

    async fn await_status(&mut self, list: &str, status: &str) -> Checked<Value> {
        let began = self.world.now();
        loop {
            let attempts = self.attempts_of(list).await?;
            match check_status(&attempts, status) {
                Ok(()) => return Ok(attempts),
                Err(difference) => self.poll_again(began, difference).await?,
            }
        }
    }

    /// Checks fields of the current attempts. `expected` has them by payout id.
    async fn expect_attempts(&mut self, run: &Run, subject: &str, expected: Value) -> Checked {
        let attempts = self.attempts_of(&run.list).await?;
        expect_fields("as-predicted", subject, &expected, &attempts)
    }

    async fn file_day(&mut self, file: &str) -> Checked<i64> {
        let shown = self.api.get(&format!("/files/{file}")).await?;
        Ok(parse_day(text(&shown["date"])).unwrap_or_default())
    }

    async fn file_content(&mut self, file: &str) -> Checked<String> {
        let download = request(Method::GET, &format!("/files/{file}/content"), &Value::Null);
        let response = self.api.expect(0, download, &Ok(())).await?;
        Ok(String::from_utf8_lossy(&response.outcome.unwrap_or_default()).into_owned())
    }

    async fn send_response(&mut self, subject: &str, content: &[u8]) -> Checked<Response> {
        let target = format!("/inbox?name={}", subject.replace(' ', "%20"));
        let response = self
            .api
            .expect(0, upload(&target, content), &Ok(()))
            .await?;
        text_output::check_bank_response(&response.json())?;
        Ok(response)
    }

    /// Uploads a valid bank response, and checks its summary.
    async fn read_response(
        &mut self,
        subject: &str,
        content: &str,
        [facts, new, unmatched]: Counts,
    ) -> Checked {
        let response = self.send_response(subject, content.as_bytes()).await?;
        let mut expected = json!({"name": subject, "facts": facts, "faults": []});
        if !response.was_repeated {
            expected["new"] = new.into();
            expected["unmatched"] = unmatched.into();
        }
        expect_fields("answers-read", subject, &expected, &response.json())
    }

    /// Checks that a request is rejected as invalid, with an error that contains `words`. Returns the error.
    async fn expect_error(&mut self, call: Call, words: &str) -> Checked<String> {
        let invalid = Prediction::<()>::Err(ProblemKind::BadRequest);
        let mut response = self.api.send(0, call).await?;
        let error = response.subject.clone();
        response.subject = format!("{error}, which must fail with `{words}`");
        response.check(&invalid)?;
        expect_equal("response", &response.subject, true, error.contains(words))?;
        Ok(error)
    }

    /// Sends a request that must succeed, or be rejected with an error that contains these words.
    async fn expect_outcome(&mut self, call: Call, expected: Result<(), &str>) -> Checked<Value> {
        let response = self.api.send(0, call).await?;
        match expected {
            Ok(()) => response.check(&Ok(()))?,
            Err(words) => {
                let subject = format!("whether {} fails with `{words}`", response.subject);
                let fails = response.outcome.is_err() && response.subject.contains(words);
                expect_equal("response", subject, true, fails)?;
            }
        }
        Ok(response.json())
    }

    /// Returns the term of the leader. Work may be repeated when it changes.
    async fn term(&mut self) -> Checked<Option<u64>> {
        Ok(self.api.get("/v1/status").await?["term"].as_u64())
    }

    /// Returns the unmatched lines of an account.
    async fn open_lines(&mut self, account: &str) -> Checked<Vec<Value>> {
        let page = self.api.get("/lines?limit=50").await?;
        text_output::check_lines(&page)?;
        let lines = items(&page["items"]).iter();
        Ok(lines
            .filter(|line| line["account"] == account)
            .cloned()
            .collect())
    }
}
