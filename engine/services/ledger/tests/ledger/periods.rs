//! Reports by accounting date, and the checks before a period is closed.

use holdfast_fixtures::Engine;
use serde_json::Value;

fn start(test: &str) -> Option<Engine> {
    let settings = |_| vec!["--set".into(), "ledger.enabled=true".into()];
    Engine::cluster_with(test, 1, settings)?.pop()
}

fn json(node: &Engine, command: &str) -> Value {
    let arguments = Vec::from_iter(command.split(' ').chain(["--json"]));
    serde_json::from_str(&node.out(&arguments)).unwrap()
}

/// Returns the total of the trial balance on a date.
fn total(node: &Engine, date: &str) -> u64 {
    let report = json(node, &format!("ledger trial-balance --date {date}"));
    report["debit"].as_str().unwrap().parse().unwrap()
}

#[test]
fn report_totals_follow_accounting_dates_booked_out_of_order() {
    let Some(mut node) = start("ledger-dates") else {
        return;
    };
    let expenses = Vec::from_iter((0..12).map(|number| format!("expenses:{number}")));
    for account in expenses.iter().map(String::as_str).chain(["assets:bank"]) {
        json(&node, &format!("ledger open {account}"));
    }
    let dates = ["2020-03-01", "2020-01-31", "2400-01-01", "2020-02-01"];
    let mut booked = Vec::new();
    // A transaction may have more transfers than a report reads at first.
    for (number, parts) in [1, 7, 8, 12, 9, 2].into_iter().enumerate() {
        let date = dates[number % dates.len()];
        let debits = expenses[..parts]
            .iter()
            .map(|name| format!(" --debit {name}=1"));
        let sides = format!("--credit assets:bank={parts}{}", String::from_iter(debits));
        json(
            &node,
            &format!("ledger book t{number} --date {date} {sides}"),
        );
        booked.push((date, parts as u64));
        if number == 4 {
            node.restart();
        }

        for date in dates.into_iter().chain(["2020-01-30", "2399-12-31"]) {
            let earlier = booked.iter().filter(|(own, _)| *own <= date);
            let expected: u64 = earlier.map(|(_, amount)| amount).sum();
            assert_eq!(total(&node, date), expected, "{date} after t{number}");
        }
    }
}

#[test]
fn a_period_with_unfinished_work_is_closed_only_by_force() {
    let Some(node) = start("ledger-close-checks") else {
        return;
    };
    json(
        &node,
        "bank set-account main --number DE89370400440532013000 --currency EUR",
    );
    let import = |rows: &str| {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("Date,Amount,Description\n{rows}")).unwrap();
        node.out(&["bank", "import", file.path().to_str().unwrap()]);
        node.out(&["bank", "reconcile"]);
    };
    import("2020-01-20,-950.00,Rent\n");
    json(&node, "ledger open assets:in-transit:cash --ledger 978");
    json(
        &node,
        "ledger book cash --date 2020-02-10 --debit assets:in-transit:cash=5.00 --credit assets:bank:main=5.00",
    );

    let (code, reasons) = node.run_failing(&["ledger", "close-period", "2020-02-29"]);
    assert_eq!(code, Some(1));
    for reason in [
        "waits for review: -950.00 EUR on 2020-01-20",
        "covers the last 40 days",
        "5.00 EUR are in transit on assets:in-transit:cash",
        "assets:bank:main has -955.00 EUR, and differs from statements",
    ] {
        assert!(reasons.contains(reason), "{reason} in {reasons}");
    }
    json(&node, "ledger reverse cash");

    // Later lines, and money that is in transit later, do not concern an earlier period.
    let closed = json(&node, "ledger close-period 2020-01-10");
    assert!(closed["warnings"].is_null(), "{closed}");
    let forced = json(&node, "ledger close-period 2020-01-20 --force");
    assert_eq!(forced["warnings"].as_array().unwrap().len(), 1, "{forced}");
    let released = json(&node, "ledger close 2020-01-31");
    assert_eq!(released["closed_until"], "2020-01-31");
    assert_eq!(
        released["warnings"].as_array().unwrap().len(),
        2,
        "{released}"
    );

    import("2020-01-25,-50.00,Late\n");
    assert_eq!(total(&node, "2020-01-31"), 95_000);
    assert_eq!(total(&node, "2020-02-01"), 100_000);
}
