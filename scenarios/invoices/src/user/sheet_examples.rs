//! Reads the spreadsheets of `sheet_examples.txt`, which cover the rules that generated sheets rarely meet.

use super::User;
use crate::{
    api::upload,
    check::{Check, ensure},
    model::{items, text},
};
use holdfast_invoice::unit_code;
use holdfast_node::http::ProblemKind;
use http::Method;
use serde_json::Value;

const EXAMPLES: &str = include_str!("sheet_examples.txt");

/// Returns a decimal without trailing zeros.
fn number(value: &Value) -> Option<&str> {
    let number = value.as_str()?;
    Some(if number.contains('.') {
        number.trim_end_matches('0').trim_end_matches('.')
    } else {
        number
    })
}

fn describe_line(line: &Value) -> String {
    let mut parts = vec![
        line["name"].as_str().map(str::to_owned),
        line["description"].as_str().map(|text| format!("({text})")),
        line["product"].as_str().map(|id| format!("#{id}")),
        number(&line["quantity"]).map(str::to_owned),
        line["unit"]
            .as_str()
            .map(|unit| unit_code(unit).unwrap_or(unit).to_owned()),
        number(&line["price"]).map(|price| format!("× {price}")),
    ];
    for discount in items(&line["discounts"]) {
        parts.push(number(&discount["percent"]).map(|percent| format!("-{percent}%")));
        parts.push(number(&discount["amount"]).map(|amount| format!("-{amount}")));
    }
    parts.push(line["tax"].as_str().map(|tax| format!("@{tax}")));
    Vec::from_iter(parts.into_iter().flatten()).join(" ")
}

/// Writes a response in the notation of the examples.
fn describe(sheet: &Value) -> String {
    let draft = &sheet["draft"];
    let mut description =
        Vec::from_iter(items(&draft["lines"]).iter().map(describe_line)).join(" | ");
    if draft["prices_include_tax"] == true {
        description += " [gross]";
    }
    description.extend(draft["currency"].as_str().map(|code| format!(" [{code}]")));
    description.extend(
        items(&sheet["ignored"])
            .iter()
            .map(|header| format!(" [ignores {}]", text(header))),
    );
    description
}

impl User {
    /// Checks a quarter of the examples. The seed determines which.
    pub(super) async fn check_sheet_examples(&mut self) -> Check {
        let examples = EXAMPLES.lines().filter_map(|line| line.split_once(" => "));
        let examples = Vec::from_iter(
            examples
                .skip(self.world.plan().seed as usize % 4)
                .step_by(4),
        );
        let mut differences = Vec::new();
        for (example, expected) in examples {
            let (query, rows) = example
                .split_once(' ')
                .filter(|_| example.starts_with('?'))
                .unwrap_or(("", example));
            let file = Vec::from_iter(rows.split("//").map(str::trim)).join("\n");
            let call = upload(Method::POST, &format!("/sheets{query}"), file);
            let response = self.api.send(&call).await?;
            let agrees = match (&response, expected.strip_prefix("! ")) {
                (Ok(sheet), None) => describe(sheet) == expected,
                (Err(problem), Some(parts)) => {
                    problem.kind == ProblemKind::BadRequest
                        && parts.split(" & ").all(|part| problem.detail.contains(part))
                }
                _ => false,
            };
            if !agrees {
                let actual = response.map_or_else(
                    |problem| format!("! {}", problem.detail),
                    |sheet| describe(&sheet),
                );
                differences.push(format!(
                    "the sheet `{example}`: expected `{expected}`, got `{actual}`"
                ));
            }
        }
        ensure(differences.is_empty(), "documents", || {
            differences.join("\n")
        })
    }
}
