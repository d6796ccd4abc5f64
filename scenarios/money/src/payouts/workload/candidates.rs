//! Checks the payouts and files that the service suggests for an unmatched statement line.

use super::Workload;
use crate::payouts::{
    calendar::parse_day,
    json::{items, text},
    model::AttemptId,
};
use holdfast_harness::expect::{Checked, expect_equal};
use serde_json::Value;
use std::collections::BTreeMap;

/// The number of candidates that a line lists at most.
const MAX_CANDIDATES: usize = 5;

/// The ways in which a candidate may agree with a line, and whether it does.
type Evidence = Vec<(&'static str, bool)>;

fn compare_amounts(own: i64, line: i64, tolerance: i64) -> Evidence {
    let is_near = own != line && (own - line).abs() <= tolerance;
    vec![("amount", own == line), ("nearly the amount", is_near)]
}

impl Workload {
    /// Checks that the stated agreements are true, and that no payout with the line's id or amount is missing.
    pub(super) fn check_candidates(&self, line: &Value) -> Checked {
        let model = &self.model;
        let amount: i64 = text(&line["amount"])
            .replace('.', "")
            .parse()
            .unwrap_or_default();
        let words = text(&line["text"]).to_uppercase();
        let day = parse_day(text(&line["date"])).unwrap_or_default();

        let mut evidence = BTreeMap::<String, Evidence>::new();
        let mut likely = Vec::new();
        for id in model.select(|attempt| attempt.file().is_some()) {
            let name = model.end_to_end(id);
            let own = model.order(id).amount;
            let is_named = words.split(' ').any(|word| word == name);
            if is_named || (own == -amount && self.awaits_debit(id, text(&line["account"]))) {
                likely.push(name.clone());
            }
            let mut of_attempt = compare_amounts(own, amount.abs(), amount.abs() / 20);
            of_attempt.extend(is_named.then_some(("id", true)));
            evidence.insert(name, of_attempt);

            let file = model[id].file().unwrap_or_default();
            let total = model
                .in_file(file)
                .iter()
                .map(|id| model.order(*id).amount)
                .sum();
            let mut of_file = compare_amounts(total, -amount, total / 5);
            of_file.extend(
                model[id]
                    .delivery
                    .iter()
                    .map(|delivery| ("day", (delivery.date - day).abs() <= 1)),
            );
            evidence.insert(file.to_owned(), of_file);
        }

        let candidates = items(&line["candidates"]);
        for candidate in candidates {
            let id = text(&candidate["id"]);
            for (kind, expected) in evidence.get(id).into_iter().flatten() {
                let actual = items(&candidate["agrees"])
                    .iter()
                    .any(|stated| stated == kind);
                expect_equal(
                    "lines-matched",
                    format!("whether {id} agrees in {kind} with {line}"),
                    *expected,
                    actual,
                )?;
            }
            likely.retain(|name| name != id);
        }
        let missing = likely.first().filter(|_| candidates.len() < MAX_CANDIDATES);
        expect_equal(
            "lines-matched",
            format!("missing candidate for {line}"),
            None,
            missing,
        )
    }

    fn awaits_debit(&self, id: AttemptId, account: &str) -> bool {
        let attempt = &self.model[id];
        self.model.rail(id).account.id == account && attempt.status.is_at_bank()
    }
}
