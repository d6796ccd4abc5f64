//! Performs the [`STORIES`].

use super::{PAYEE, Workload, order, statements::statement, stories::STORIES};
use crate::{
    api::{delete, post, request, upload},
    bank::xml::{self, element},
    calendar::{DAY, date},
    catalog::{Currency, EUR, USD},
    json::{items, text},
    text_output,
    workload::treasury::resolve_file,
};
use holdfast_harness::expect::{Checked, expect_equal};
use holdfast_node::client::Call;
use holdfast_sim::check::Violation;
use http::Method;
use serde_json::{Value, json};
use std::{collections::BTreeMap, time::Duration};

const IBAN: &str = "EE382200221020145685";
/// Less than a request waits for the ledger.
const PROMPT: Duration = Duration::from_millis(1_500);

#[derive(Default)]
struct Story {
    id: String,
    /// The payout as it was last shown.
    payout: Value,
    /// The expected balance of each source.
    balances: BTreeMap<String, i64>,
}

impl Story {
    fn attempt(&self, number: &str) -> &Value {
        &self.payout["attempts"][number.parse::<usize>().expect("an attempt") - 1]
    }

    fn statuses(&self) -> String {
        let attempts = items(&self.payout["attempts"]).iter();
        let statuses = Vec::from_iter(attempts.map(|attempt| text(&attempt["status"])));
        match text(&self.payout["status"]) {
            own if statuses.last() == Some(&own) => statuses.join(" "),
            own => format!("{} [{own}]", statuses.join(" ")),
        }
    }
}

fn source(currency: Currency) -> String {
    format!("liabilities:stories:{}", currency.code)
}

fn empty_statement(day: i64) -> String {
    let balances = ["OPBD", "CLBD"].map(|kind| {
        let kind = element("Tp/CdOrPrtry/Cd", kind);
        element(
            "Bal",
            &(kind + &xml::signed(0, EUR) + &element("Dt/Dt", &date(day))),
        )
    });
    let content = statement(&element("IBAN", IBAN), EUR, &[]);
    content.replace("</Stmt>", &(balances.concat() + "</Stmt>"))
}

impl Workload {
    pub(super) async fn check_lifecycles(&mut self) -> Checked {
        self.add_sepa_account("free", IBAN).await?;
        self.add_manual_rail("fee", "free", "sepa", 100).await?;
        self.add_ach_account("story-ach", "6600889900").await?;
        for (rail, currency) in [("fee", EUR), ("story-ach", USD)] {
            self.set_record(&format!("/rails/{rail}"), json!({"fee": "0.10"}))
                .await?;
            let target = format!("/v1/ledger/accounts/{}", source(currency));
            let account = json!({"ledger": currency.number});
            self.api
                .succeed(request(Method::PUT, &target, &account))
                .await?;
        }
        // Every line is overdue at once if statements cover the days around today.
        for offset in [-10, 10] {
            let content = empty_statement(self.model.now / DAY + offset);
            self.send_response("balances", content.as_bytes()).await?;
        }

        let mut story = Story::default();
        for line in STORIES
            .lines()
            .filter(|text| !text.is_empty() && !text.starts_with('#'))
        {
            self.number += 1;
            if line.starts_with("order") {
                story.id = format!("STORY-{}", self.number);
            }
            let line = line.replace('$', &story.id);
            let result = match line.split_once(" -> ") {
                Some((action, expected)) => self.act(&mut story, action, expected).await,
                None => self.observe(&mut story, &line).await,
            };
            result.map_err(|error| {
                let message = format!("{}, `{line}`: {}", story.id, error.message);
                Violation::new(error.property, message)
            })?;
        }
        self.expect_no_finding("STORY-").await
    }

    fn request_for(&self, story: &Story, action: &[&str]) -> Call {
        let id = &story.id;
        let end_to_end = |number: &str| format!("{id}-A{number}");
        let about = |number| element("OrgnlEndToEndId", &end_to_end(number));
        let file = |number| text(&story.attempt(number)["file"]);
        let post_json = |target: String, body| request(Method::POST, &target, &body);
        let response = match *action {
            ["order", rail] => {
                let (rail, currency, mut changes) = match rail {
                    "ach" => (
                        "story-ach",
                        USD,
                        json!({"iban": "", "routing": "231380104", "account_number": "990011"}),
                    ),
                    rail => (rail, EUR, json!({"reference": id})),
                };
                changes["amount"] = "10.00".into();
                changes["currency"] = currency.code.into();
                changes["source"] = source(currency).into();
                return order(id, rail, &changes);
            }
            ["send"] => return post(&format!("/send?rail={}", text(&story.attempt("1")["rail"]))),
            ["recall"] => return post_json(format!("/{id}/recall"), json!({"reason": "other"})),
            [verb] => return post(&format!("/{id}/{verb}")),
            ["take", number] => return post(&format!("/files/{}/take", file(number))),
            ["resolve-file", number, verdict] => return resolve_file(file(number), verdict),
            ["resolve", number, outcome] => {
                let target = format!("/{}/resolve", end_to_end(number));
                return post_json(target, json!({"outcome": outcome}));
            }
            ["status", number, status, ref code @ ..] => xml::pacs_002(&xml::transaction_status(
                &about(number),
                status,
                code.first().copied(),
            )),
            ["file-status", number, status, ref code @ ..] => {
                xml::group_status(file(number), status, code.first().copied(), "")
            }
            ["return", number, code] => xml::pacs_004(&about(number), 1_000, EUR, code),
            ["refuse-recall", number] => xml::camt_029(&end_to_end(number), "RJCR"),
            [direction @ ("debit" | "credit"), number, amount] => {
                let amount: i64 = amount.parse().expect("an amount");
                let (amount, code) = match direction {
                    "debit" => (-amount, None),
                    _ => (amount, Some("MS03")),
                };
                let details = xml::details(&end_to_end(number), amount, EUR, code);
                let booking = (amount, self.model.now / DAY, element("NtryDtls", &details));
                let content = statement(&element("IBAN", IBAN), EUR, &[booking]);
                content.replace("<AcctSvcrRef>", &format!("<AcctSvcrRef>{}", self.number))
            }
            _ => unreachable!("unknown action {action:?}"),
        };
        upload("/inbox?name=story", &response)
    }

    async fn act(&mut self, story: &mut Story, action: &str, expected: &str) -> Checked {
        let call = self.request_for(story, &Vec::from_iter(action.split(' ')));
        if let Some(words) = expected.strip_prefix("error ") {
            return self.expect_outcome(call, Err(words)).await.map(drop);
        }

        let began = self.world.now();
        let reply = self.api.succeed(call).await?;
        if self.world.now() - began < PROMPT {
            check_prompt_reply(action, expected, &reply)?;
        }
        loop {
            story.payout = self.api.get(&format!("/{}", story.id)).await?;
            match expect_equal("as-predicted", "the attempts", expected, &story.statuses()) {
                Ok(()) => return text_output::check_payout(&story.payout),
                Err(difference) => self.poll_again(began, difference).await?,
            }
        }
    }

    async fn observe(&mut self, story: &mut Story, line: &str) -> Checked {
        let (verb, rest) = line.split_once(' ').unwrap_or((line, ""));
        let (number, words) = rest.split_once(' ').unwrap_or((rest, ""));
        match verb {
            "alarm" | "no-alarm" => self.compare_alarm(rest, verb == "alarm").await?,
            "journal" | "no-journal" => {
                let journal = self.api.get("/v1/ledger/journal").await?.to_string();
                let is_found = journal.contains(&format!("\"{rest}"));
                expect_equal("books-agree", "the journal", verb == "journal", is_found)
            }
            "finding" => self.await_finding(rest).await,
            "ledger" => self.close_reservation(story.attempt(number), words).await,
            "outbox" => {
                self.set_outbox_down(rest == "down");
                Ok(())
            }
            "unblock" => {
                let (_, iban) = PAYEE.split_once(',').unwrap_or_default();
                self.api
                    .succeed(delete(&format!("/notices/{iban}")))
                    .await
                    .map(drop)
            }
            "reason" => {
                story.payout = self.api.get(&format!("/{}", story.id)).await?;
                let reason = &story.attempt(number)["reason"];
                let fits =
                    reason.is_null() == words.is_empty() && reason.to_string().contains(words);
                expect_equal("as-predicted", format!("whether {reason} fits"), true, fits)
            }
            "charged" => {
                self.await_charge(story, rest.parse().expect("an amount"))
                    .await
            }
            _ => unreachable!("unknown check {line}"),
        }
    }

    /// Waits until the source has been charged this much more, and has no reservations.
    async fn await_charge(&mut self, story: &mut Story, charge: i64) -> Checked {
        let source = text(&story.payout["source"]);
        let balance = story.balances.entry(source.to_owned()).or_default();
        *balance += charge;

        let began = self.world.now();
        loop {
            let account = self
                .api
                .get(&format!("/v1/ledger/accounts/{source}"))
                .await?;
            let number = |field| text(&account[field]).parse::<i64>().unwrap_or_default();
            let posted = number("debits_posted") - number("credits_posted");
            match expect_equal(
                "books-agree",
                source,
                (*balance, 0),
                (posted, number("debits_pending")),
            ) {
                Ok(()) => return Ok(()),
                Err(difference) => self.poll_again(began, difference).await?,
            }
        }
    }
}

/// An order waits for its reservation, and `send` for the handover. A reply before their timeouts has the result.
fn check_prompt_reply(action: &str, expected: &str, reply: &Value) -> Checked {
    if action.starts_with("order") {
        return expect_equal("response", "the status", expected, text(&reply["status"]));
    }
    let mut files = items(&reply["files"]).iter();
    let waiting = files.find(|file| file["state"] != "handed-over");
    expect_equal("response", "file that is still waiting", None, waiting)
}
