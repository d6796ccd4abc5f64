//! Checks that the text which the CLI prints for a response has that response's facts, and no advice that does not apply.

use super::json::{items, text};
use holdfast_harness::expect::{Checked, expect_equal};
use holdfast_node::http::Typed;
use holdfast_payouts::{
    api::{CancelList, GetPayout, ImportReply, Reconcile, SendNow, Unmatched},
    types::Answer,
};
use holdfast_sim::check::Violation;
use serde::de::DeserializeOwned;
use serde_json::Value;

const PROPERTY: &str = "text-output";

fn parse<T: DeserializeOwned>(reply: &Value) -> Checked<T> {
    T::deserialize(reply)
        .map_err(|error| Violation::new(PROPERTY, format!("the CLI cannot read {reply}: {error}")))
}

fn expect_words(output: &str, words: &str, is_expected: bool) -> Checked {
    let subject = format_args!("whether {output:?} says `{words}`");
    expect_equal(PROPERTY, subject, is_expected, output.contains(words))
}

/// Checks that a count is followed by `words`, and that both are omitted for 0.
fn expect_count(output: &str, count: &Value, words: &str) -> Checked {
    if *count == 0 {
        return expect_words(output, words, false);
    }
    expect_words(output, &format!("{count} {words}"), true)
}

/// Checks that the output has these fields of each object.
fn expect_values(output: &str, objects: &[Value], fields: &[&str]) -> Checked {
    let mut values = objects
        .iter()
        .flat_map(|object| fields.iter().map(|field| text(&object[*field])));
    values.try_for_each(|value| expect_words(output, value, true))
}

pub(super) fn check_payout(reply: &Value) -> Checked {
    let output = GetPayout::show(&parse(reply)?);
    let fields = ["id", "amount", "reference", "source"];
    expect_values(&output, std::slice::from_ref(reply), &fields)?;

    let attempts = items(&reply["attempts"]);
    expect_values(&output, attempts, &["end_to_end", "status", "file"])?;
    let needs_approval = attempts
        .iter()
        .any(|attempt| attempt["approvals_missing"] != 0);
    expect_words(&output, "approvals missing", needs_approval)
}

pub(super) fn check_sent(reply: &Value) -> Checked {
    let output = SendNow::show(&parse(reply)?);
    let files = items(&reply["files"]);
    expect_values(&output, files, &["id", "state", "total"])?;
    expect_count(&output, &reply["sent"], "payouts were batched")?;
    expect_count(&output, &reply["put_off"], "deferred")?;
    let is_waiting = files.iter().any(|file| file["state"] == "written");
    expect_words(&output, "engine payouts take", is_waiting)
}

pub(super) fn check_list_change(reply: &Value) -> Checked {
    let error = CancelList::fault(&parse(reply)?).unwrap_or_default();
    expect_count(&error, &reply["refused"], "rejected")
}

pub(super) fn check_import(reply: &Value) -> Checked {
    let output = parse::<ImportReply>(reply)?.text();
    expect_values(&output, items(&reply["departures"]), &["total", "arrives"])?;
    expect_count(&output, &reply["awaiting_approval"], "need approval")?;
    expect_count(&output, &reply["known"], "rows were already imported")?;
    expect_count(&output, &reply["known_unpaid"], "of those were cancelled")?;
    expect_words(&output, "give the rows new ids", reply["known_by_id"] != 0)
}

pub(super) fn check_bank_response(reply: &Value) -> Checked {
    let output = parse::<Answer>(reply)?.text();
    expect_words(&output, "skipped: ", !items(&reply["faults"]).is_empty())?;
    expect_words(&output, "list the unmatched", reply["unmatched"] != 0)
}

pub(super) fn check_lines(page: &Value) -> Checked {
    let output = Unmatched::show(&parse(page)?);
    let lines = items(&page["items"]);
    expect_values(&output, lines, &["id", "amount", "why"])?;
    lines.iter().try_for_each(|line| {
        let candidates = items(&line["candidates"]).iter();
        let mut ids = candidates.map(|candidate| text(&candidate["id"]));
        ids.try_for_each(|id| expect_words(&output, &format!("candidate {id}"), true))
    })
}

pub(super) fn check_reconciliation(page: &Value) -> Checked {
    let reply = parse(page)?;
    let accounts = items(&page["items"]);
    expect_values(
        &Reconcile::show(&reply),
        accounts,
        &["account", "books", "bank"],
    )?;
    let differs = |account: &Value| account["bank"].is_string() && account["agrees"] == false;
    let error = Reconcile::fault(&reply).unwrap_or_default();
    expect_words(&error, "differs", accounts.iter().any(differs))
}
