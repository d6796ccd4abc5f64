//! The books of a shop, from the command line: transactions, reports, limits, the end of a month, and exports.

use holdfast_fixtures::{Engine, skip};
use serde_json::Value;
use std::{path::Path, process::Command};

struct Shop(Engine);

impl Shop {
    fn open(test: &str) -> Option<Shop> {
        let settings = |_| vec!["--set".into(), "ledger.enabled=true".into()];
        let shop = Shop(Engine::cluster_with(test, 1, settings)?.pop()?);
        for account in [
            "assets:bank",
            "income:sales",
            "liabilities:vat",
            "expenses:rent",
            "equity:kept",
        ] {
            shop.output(&["open", account, "--ledger", "978"]);
        }
        Some(shop)
    }

    /// Runs a command of the ledger that must succeed.
    #[track_caller]
    fn output(&self, arguments: &[&str]) -> String {
        self.0.out(&[&["ledger"], arguments].concat())
    }

    #[track_caller]
    fn json(&self, arguments: &[&str]) -> Value {
        let output = self.output(&[arguments, &["--json"]].concat());
        serde_json::from_str(&output).expect("JSON")
    }

    /// Runs a command that must be refused with some words.
    #[track_caller]
    fn assert_rejected(&self, arguments: &[&str], words: &str) {
        let (code, message) = self.0.run_failing(&[&["ledger"], arguments].concat());
        assert!(
            matches!(code, Some(1 | 2)) && message.contains(words),
            "{message}"
        );
    }

    /// Books a sale of 100.00 with 19 % of tax, and the rent of a month before.
    fn trade(&self) {
        let sale = [
            "book",
            "invoice 17",
            "--debit",
            "assets:bank=119.00",
            "--credit",
            "income:sales=100 EUR",
        ];
        let sale = [
            &sale[..],
            &[
                "--credit",
                "liabilities:vat=19.0",
                "--note",
                "to=Ms \"M\"; 1=1",
            ],
        ]
        .concat();
        let output = self.output(&sale);
        assert!(
            output.contains("assets:bank      debit    119.00 EUR  balance 119.00 EUR"),
            "{output}"
        );
        assert_eq!(
            self.output(&sale),
            output,
            "sent again, it has no second effect"
        );
        let rent = [
            "book",
            "rent",
            "--date",
            "2026-01-31",
            "--debit",
            "expenses:rent=5000",
        ];
        self.output(
            &[
                &rent[..],
                &[
                    "--credit",
                    "assets:bank=5000",
                    "--description",
                    "Rent; January",
                ],
            ]
            .concat(),
        );
    }
}

#[test]
fn cli_supports_booking_reversal_and_financial_reports() {
    let Some(shop) = Shop::open("ledger-bookkeeping") else {
        return;
    };
    shop.trade();
    let more = [
        "--debit",
        "assets:bank=11901",
        "--credit",
        "income:sales=11901",
    ];
    shop.assert_rejected(&[&["book", "invoice 17"], &more[..]].concat(), "`--note`");
    let unequal = [
        "book",
        "x",
        "--debit",
        "assets:bank=2",
        "--credit",
        "income:sales=1",
    ];
    shop.assert_rejected(&unequal, "debits (2) and credits (1)");
    for (debit, credit, error) in [
        ("1.005", "1.005", "at most 2 decimals"),
        ("1.00 USD", "1.00", "an amount in EUR"),
        ("1.00", "100", "needs a decimal point"),
    ] {
        let debit = format!("assets:bank={debit}");
        let credit = format!("income:sales={credit}");
        shop.assert_rejected(
            &["book", "x", "--debit", &debit, "--credit", &credit],
            error,
        );
    }
    let twice = [
        "book",
        "x",
        "--debit",
        "assets:bank=2",
        "--debit",
        "assets:bank=1",
    ];
    shop.assert_rejected(
        &[&twice[..], &["--credit", "income:sales=3"]].concat(),
        "given twice",
    );
    let unknown = [
        "book",
        "x",
        "--debit",
        "assets:till=1",
        "--credit",
        "income:sales=1",
    ];
    shop.assert_rejected(&unknown, "no account `assets:till`");
    assert_eq!(
        shop.output(&["trial-balance"]),
        "account               debit      credit\n\
         assets:bank       69.00 EUR\n\
         liabilities:vat               19.00 EUR\n\
         income:sales                 100.00 EUR\n\
         expenses:rent     50.00 EUR\n\
         total            119.00 EUR  119.00 EUR\n"
    );
    // By its date the rent belongs to January, though it was booked today.
    let january = [
        "income-statement",
        "--from",
        "2026-01-01",
        "--until",
        "2026-01-31",
    ];
    assert_eq!(shop.json(&january)["net"], "-5000");
    assert_eq!(
        shop.json(&["trial-balance", "--date", "2026-01-30"])["debit"],
        "0"
    );
    assert_eq!(
        shop.json(&["trial-balance", "--date", "2026-02-28"])["debit"],
        "5000"
    );

    shop.assert_rejected(
        &["close", "2026-01-31", "--into", "assets:bank"],
        "an equity account",
    );
    let closing = ["close", "2026-01-31", "--into", "equity:kept"];
    let ended = shop.json(&closing);
    assert!(ended["transaction"].is_string(), "{ended}");
    assert!(shop.json(&closing)["transaction"].is_null(), "it has ended");
    assert_eq!(
        shop.json(&january)["net"],
        "-5000",
        "the end of a period is no income"
    );
    let sheet = shop.json(&["balance-sheet", "--date", "2026-01-31"]);
    assert_eq!(
        (&sheet["equity"]["total"], &sheet["earnings"]),
        (&"-5000".into(), &"0".into())
    );
    // A refused end leaves the books open.
    shop.output(&["open", "equity:full", "--ledger", "978"]);
    shop.output(&["limit", "equity:full", "--floor", "0"]);
    shop.output(&[
        "book",
        "february",
        "--date",
        "2026-02-03",
        "--debit",
        "expenses:rent=7",
        "--credit",
        "assets:bank=7",
    ]);
    shop.assert_rejected(
        &["close", "2026-02-28", "--into", "equity:full"],
        "beyond its limit",
    );
    assert_eq!(shop.json(&["trial-balance"])["closed_until"], "2026-01-31");
    // A later period ends the ones before, too.
    shop.output(&["close", "2026-03-31", "--into", "equity:kept"]);
    let earlier = shop.json(&["close", "2026-02-28", "--into", "equity:kept"]);
    assert!(earlier["transaction"].is_null() && earlier["closed_until"] == "2026-03-31");
    assert_eq!(
        shop.json(&["balance-sheet", "--date", "2026-03-31"])["equity"]["total"],
        "-5007"
    );
    let late = [
        "book",
        "x",
        "--date",
        "2026-01-02",
        "--debit",
        "expenses:rent=1",
        "--credit",
        "assets:bank=1",
    ];
    shop.assert_rejected(&late, "closed until 2026-03-31");

    // The end of the period is taken back, and ended again.
    shop.output(&["reverse", ended["transaction"].as_str().expect("its id")]);
    assert_eq!(
        shop.json(&january)["net"],
        "-5000",
        "that is no income, either"
    );
    let again = shop.json(&["close", "2026-03-31", "--into", "equity:kept"]);
    assert!(again["transaction"].is_string());

    let reserved = [
        "book",
        "a/reversal",
        "--debit",
        "assets:bank=1",
        "--credit",
        "income:sales=1",
    ];
    shop.assert_rejected(&reserved, "reserved for the ledger");
    let reversed = shop.output(&["reverse", "invoice 17"]);
    assert_eq!(
        shop.output(&["reverse", "invoice 17"]),
        reversed,
        "it is reversed once"
    );
    assert!(
        shop.output(&["transaction", "invoice 17"])
            .contains("reversed by invoice 17/reversal")
    );
    let sheet = shop.json(&["balance-sheet"]);
    assert_eq!(sheet["assets"]["total"], "-5007");
    assert_eq!(shop.output(&["journal"]).matches("\n\n").count(), 8);
    shop.output(&["open", "8400 Erlöse", "--ledger", "978"]);
    shop.output(&[
        "transfer",
        "5",
        "--debit",
        "assets:bank",
        "--credit",
        "8400 Erlöse",
        "--amount",
        "9",
    ]);
    let others = &shop.json(&["income-statement"])["others"];
    assert_eq!(others["total"], "9", "nobody knows whether it is income");
    shop.output(&["open", "8400 Erlöse", "--ledger", "978", "--type", "income"]);
    assert_eq!(shop.json(&["income-statement"])["income"]["total"], "9");
    assert!(shop.output(&["reverse", "5"]).contains("Reversal of 5"));
    shop.output(&["open", "7"]);
    shop.assert_rejected(
        &["trial-balance"],
        "`--ledger` is required because there are several",
    );
}

#[test]
fn no_overdraft_rule_applies_to_asset_and_liability_accounts() {
    let Some(shop) = Shop::open("ledger-rules") else {
        return;
    };
    for account in ["assets:safe", "liabilities:guest"] {
        let opened = shop.json(&["open", account, "--ledger", "978", "--rule", "no-overdraft"]);
        assert_eq!(opened["rule"], "no-overdraft");
    }
    let pay = |id: &str, debit: &str, credit: &str| {
        let pay = [
            "ledger", "transfer", id, "--amount", "5", "--debit", debit, "--credit", credit,
        ];
        shop.0.run(&pay).status.success()
    };
    assert!(!pay("1", "income:sales", "assets:safe") && pay("2", "assets:safe", "income:sales"));
    assert!(
        !pay("3", "liabilities:guest", "assets:bank")
            && pay("4", "assets:bank", "liabilities:guest")
    );
}

#[test]
fn balance_limits_are_enforced_and_pending_transfers_are_listed() {
    let Some(shop) = Shop::open("ledger-limits") else {
        return;
    };
    let limited = shop.json(&[
        "limit",
        "assets:bank",
        "--floor",
        "-100",
        "--ceiling",
        "500",
    ]);
    assert_eq!(
        (&limited["floor"], &limited["ceiling"]),
        (&"-100".into(), &"500".into())
    );
    let pay = |id: &str, amount: &str, kind: &str| {
        let sides = ["--debit", "expenses:rent", "--credit", "assets:bank"];
        let pay = [
            &["transfer", id, "--amount", amount, "--kind", kind],
            &sides[..],
        ]
        .concat();
        shop.0
            .run(&[&["ledger"], &pay[..]].concat())
            .status
            .success()
    };
    assert!(pay("1", "60", "pending") && !pay("2", "41", "final") && pay("3", "40", "final"));
    shop.assert_rejected(
        &[
            "book",
            "a",
            "--debit",
            "assets:bank=541",
            "--credit",
            "income:sales=541",
        ],
        "beyond its limit",
    );
    shop.output(&[
        "book",
        "b",
        "--debit",
        "assets:bank=540",
        "--credit",
        "income:sales=540",
    ]);
    assert!(shop.output(&["reservations"]).starts_with("1\t"));
    assert_eq!(shop.json(&["get", "1"])["state"], "open");
    shop.output(&["transfer", "4", "--kind", "void", "--pending", "1"]);
    assert_eq!(shop.output(&["reservations"]), "");
    assert_eq!(shop.json(&["get", "1"])["state"], "voided");
    shop.output(&["limit", "assets:bank"]);
    assert!(pay("5", "9000", "final"), "the limits are gone");
    let changes = shop.output(&["changes"]);
    let third = changes
        .lines()
        .nth(2)
        .and_then(|line| line.split('\t').next());
    let later = shop.output(&["changes", "--after", third.expect("a time")]);
    assert_eq!(later.lines().count() + 3, changes.lines().count());
}

#[test]
fn exports_are_accepted_by_hledger_and_beancount() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let Some(shop) = Shop::open("ledger-export") else {
        return;
    };
    shop.trade();
    // One currency without places, and a ledger that is none.
    for (ledger, account) in [
        ("392", "assets:yen"),
        ("392", "77"),
        ("5", "points"),
        ("5", "assets:Süd (2)"),
    ] {
        shop.output(&["open", account, "--ledger", ledger]);
    }
    shop.output(&[
        "book",
        "p",
        "--debit",
        "points=5",
        "--credit",
        "assets:Süd (2)=5",
    ]);
    shop.output(&[
        "transfer",
        "9",
        "--debit",
        "77",
        "--credit",
        "assets:yen",
        "--amount",
        "120",
    ]);
    shop.output(&["close", "2026-01-31", "--into", "equity:kept"]);
    shop.output(&["open", "assets:bank:savings", "--ledger", "978"]);
    shop.output(&[
        "transfer",
        "8",
        "--debit",
        "assets:bank:savings",
        "--credit",
        "assets:bank",
        "--amount",
        "100",
    ]);
    let directory = std::env::temp_dir().join(format!("holdfast-export-{}", std::process::id()));
    std::fs::create_dir_all(&directory).expect("a folder");
    let check = |program: &Path, format: &str, arguments: &[&str]| {
        let file = directory.join(format);
        let text = shop.output(&["export", "--format", format]);
        std::fs::write(&file, &text).expect("written");
        let mut command = Command::new(program);
        // hledger decodes files according to the locale.
        command.env("LC_ALL", "C.UTF-8");
        let checked = command.args(arguments).arg(&file).output();
        let checked = checked.expect("it runs");
        assert!(checked.status.success(), "{checked:?}\n{text}");
        String::from_utf8_lossy(&checked.stdout).into_owned()
    };
    match Command::new("hledger").arg("--version").output() {
        Ok(_) => {
            let balance = check(
                Path::new("hledger"),
                "hledger",
                &["balance", "assets:bank", "--depth", "2", "-N", "-f"],
            );
            assert_eq!(balance.trim(), "69.00 EUR  assets:bank");
        }
        Err(_) => skip("ledger: there is no hledger"),
    }
    match std::env::var_os("HOLDFAST_BEAN_CHECK") {
        Some(program) => drop(check(Path::new(&program), "beancount", &[])),
        None => skip("ledger: HOLDFAST_BEAN_CHECK does not name beancount's bean-check"),
    }
    std::fs::remove_dir_all(&directory).expect("it is there");
}
