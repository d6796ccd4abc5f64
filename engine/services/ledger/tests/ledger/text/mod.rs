//! The text of reports, lists and exports.

use crate::rest::Api;
use serde_json::json;

/// Books two transactions in dinars, which have three decimals, and one in points. The dinars' period is closed.
#[rustfmt::skip]
fn start(test: &str) -> Option<Api> {
    let api = Api::start(test, 1)?;
    api.open(48, &["assets:safe", "assets:safe:drawer", "liabilities:ann", "equity:tips", "income:fees", "expenses:rent"]);
    api.open(7, &["revenues:points", "70"]);
    api.ok("PUT transactions/sale (1)", json!({
        "date": "2020-01-02",
        "description": "a \"b\"; c\\d\ne",
        "notes": {"customer": "Ann", "items": "tea, scones"},
        "debit": {"assets:safe:drawer": 1_500},
        "credit": {"income:fees": 1_450, "liabilities:ann": 50},
    }));
    api.ok("PUT transactions/rent", json!({"date": "2020-01-03", "debit": {"expenses:rent": 7}, "credit": {"assets:safe": 7}}));
    api.ok("PUT transactions/bonus", json!({"date": "2020-01-04", "debit": {"70": 3}, "credit": {"revenues:points": 3}}));
    api.ok("PUT periods/2020-01-31", json!({"into": "equity:tips"}));
    Some(api)
}

fn output(api: &Api, command: &str) -> String {
    api.0[0].out(&Vec::from_iter(
        ["ledger"].into_iter().chain(command.split(' ')),
    ))
}

#[test]
fn reports_and_lists_are_printed_in_the_currency_of_their_ledger() {
    let Some(api) = start("ledger-reports-text") else {
        return;
    };
    let commands = [
        "accounts",
        "journal",
        "trial-balance --ledger 7",
        "balance-sheet --ledger 48 --date 2020-01-30",
        "balance-sheet --ledger 7",
        "income-statement --ledger 48",
        "income-statement --ledger 7",
    ];
    let sections = commands.map(|command| format!("$ {command}\n{}", output(&api, command)));
    assert_eq!(sections.join("\n"), include_str!("reports.txt"));
}

#[test]
fn exports_escape_their_text_and_assert_every_balance() {
    let Some(api) = start("ledger-export-text") else {
        return;
    };
    let hledger = output(&api, "export");
    assert_eq!(hledger, include_str!("export.journal"));
    let beancount = output(&api, "export --format beancount");
    assert_eq!(beancount, include_str!("export.beancount"));
}

#[test]
fn names_for_beancount_are_valid_and_unique() {
    let Some(api) = Api::start("ledger-beancount-names", 1) else {
        return;
    };
    let names = [
        ("assets:1st", "Assets:1st"),
        ("assets:émile", "Assets:Émile"),
        ("assets:中", "Assets:X-中"),
        ("assets:Ⅷ", "Assets:X-Ⅷ"),
        ("assets:Ⓐ", "Assets:X-Ⓐ"),
        ("assets:_a", "Assets:X-a"),
        ("assets::b", "Assets:B"),
        ("assets:x y", "Assets:X-y"),
        ("assets:x-y", "Assets:X-y-9"),
        ("assets:x-y-9", "Assets:X-y-9-10"),
    ];
    for (id, (name, _)) in (1..).zip(names) {
        api.ok(&format!("PUT accounts/{id}"), json!({"name": name}));
    }
    let export = output(&api, "export --format beancount");
    for (_, name) in names {
        assert!(export.contains(&format!(" open {name} L1\n")), "{export}");
    }
}
