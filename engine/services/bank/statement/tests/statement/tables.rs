//! Tables exported from online banking.

use crate::{error, file, options, summary};
use holdfast_statement::read;

pub const KBC: &str = "Rekeningnummer;Munt;Datum;Omschrijving;Valuta;Bedrag;Saldo;credit;debet;rekeningnummer tegenpartij;Naam tegenpartij;Vrije mededeling\n\
    BE68539007547034;EUR;02/02/2027;HUUR;02/02/2027;-40,00;860,00;;-40,00;;Bert;\n\
    BE68539007547034;EUR;01/02/2027;OVERSCHRIJVING;01/02/2027;240,00;900,00;240,00;;NO93 8601 1117 947;Anna;F-7\n";

fn check(cases: &[(&str, &str)]) {
    for (text, expected) in cases {
        assert_eq!(summary(&file(text)), *expected, "{text}");
    }
}

#[test]
fn bank_specific_csv_headers_are_recognised() {
    let line = file(KBC).statements.remove(0).lines.remove(1);
    assert_eq!(
        (
            line.name.as_deref(),
            line.account.as_deref(),
            line.text.as_str()
        ),
        (Some("Anna"), Some("NO9386011117947"), "OVERSCHRIJVING F-7")
    );
    check(&[
        (KBC, "BE68539007547034 EUR 66000..86000: [-4000, 24000]"),
        (
            "id,created,amount,currency,description\ntx_1,2027-02-01 09:00:00 +0000,240.00,GBP,F-7",
            "? GBP ..: [24000]",
        ),
        (
            "Type,Product,Started Date,Completed Date,Description,Amount,Fee,Currency,State,Balance\nTOPUP,Current,2027-02-01 09:00:00,2027-02-01 09:00:01,F-7,5.00,0.00,EUR,COMPLETED,6.00",
            "? EUR 100..600: [500]",
        ),
        (
            "Details,Posting Date,Description,Amount,Type,Balance,Check or Slip #\nCREDIT,02/13/2027,F-7,5.00,ACH_CREDIT, ,,",
            "? EUR ..: [500]",
        ),
        (
            "ID pohybu;Datum;Objem;Měna;Protiúčet;VS\n1;01.02.2027;5,00;CZK;123456/0800;7",
            "? CZK ..: [500]",
        ),
        (
            "Könyvelés dátuma;Összeg;Közlemény\n2027.02.01;1 500 Ft;F-7",
            "? HUF ..: [150000]",
        ),
    ]);
}

#[test]
fn stated_currency_overrides_the_default() {
    check(&[
        (
            "Monn.;Date de valeur;Description 1;Débit;Crédit\nCHF;2027-02-01;a;;2.00\nUSD;2027-02-01;a;1.00;",
            "? CHF ..: [200] | ? USD ..: [-100]",
        ),
        ("Date,Amount,Unit\n2027-02-01,2,SEK", "? SEK ..: [200]"),
        (
            "Bokföringsdag;Belopp;Valuta\n2027-02-01;2;SEK",
            "? SEK ..: [200]",
        ),
        (
            "Currency: CHF\nDate,Amount\n2027-02-01,2",
            "? CHF ..: [200]",
        ),
        (
            "Account in CAD\nDate,Amount\n2027-02-01,$2",
            "? CAD ..: [200]",
        ),
        (
            "Date,Amount,Balance (GBP)\n2027-02-01,2,",
            "? GBP ..: [200]",
        ),
        (
            "Date,Amount,Original Currency\n2027-02-01,2,USD",
            "? EUR ..: [200]",
        ),
    ]);
    assert!(error("Date,Withdrawal,Deposit\n2027-02-01,,$240.00").contains("is not in EUR"));
    assert!(error("Date,Amount,Currency\n2027-02-01,£2,EUR").contains("conflicting"));
}

#[test]
fn failed_payments_are_skipped_and_unknown_statuses_rejected() {
    let text =
        |status| format!("Date,Status,Amount\n2027-02-01,{status},5\n2027-02-01,Completed,6");
    for status in ["Denied", "REJECTED", "expired", "Storniert", "rejeté"] {
        let file = file(&text(status));
        assert_eq!(
            (summary(&file).as_str(), file.skipped),
            ("? EUR ..: [600]", 1)
        );
    }
    assert!(error(&text("Limbo")).contains("`Limbo` is an unknown status"));
}

#[test]
fn balances_are_reported_only_if_running_balances_are_consistent() {
    check(&[
        (
            "Date,Amount,Balance\n2027-02-01,5,6\n2027-02-01,2,8",
            "? EUR 100..800: [500, 200]",
        ),
        // The rows of a day are in another order than their balances.
        (
            "Date,Amount,Balance\n2027-02-01,5,6\n2027-02-02,3,11\n2027-02-02,2,8\n2027-02-02,1,12",
            "? EUR 100..1200: [500, 300, 200, 100]",
        ),
        // Each day has only its closing balance, in one row or in all.
        (
            "Date,Amount,Balance\n2027-02-01,5,6\n2027-02-02,2,\n2027-02-02,3,11",
            "? EUR 100..1100: [500, 200, 300]",
        ),
        (
            "Date,Amount,Balance\n2027-02-02,2,11\n2027-02-02,3,11\n2027-02-01,5,6",
            "? EUR 100..1100: [200, 300, 500]",
        ),
        // The balances follow another date.
        (
            "Date,Amount,Balance\n2027-02-02,5,6\n2027-02-01,2,8\n2027-02-03,1,9",
            "? EUR ..: [500, 200, 100]",
        ),
        (
            "Date,Text,Amount\n2027-02-01,Saldo Anterior,1\n2027-02-01,a,5\n2027-02-02,Saldo final,6",
            "? EUR 100..600: [500]",
        ),
        (
            "Date,Amount,Balance\n2027-02-01,5,6\n2027-02-01,-5,1",
            "? EUR ..: [500, -500]",
        ),
    ]);
}

#[test]
fn the_own_account_is_not_confused_with_the_counterparty() {
    check(&[
        (
            "Date,Amount,Name,IBAN\n2027-02-01,1,A,NO9386011117947\n2027-02-02,2,A,NO9386011117947",
            "? EUR ..: [100, 200]",
        ),
        (
            "Date,Amount,Name,IBAN\n2027-02-01,1,A,NO9386011117947\n2027-02-02,2,B,NO9386011117947",
            "NO9386011117947 EUR ..: [100, 200]",
        ),
        (
            "IBAN: NO93 8601 1117 947\nDate,Amount\n2027-02-01,1",
            "NO9386011117947 EUR ..: [100]",
        ),
    ]);
}

#[test]
fn options_override_detection() {
    let with = |bytes: &[u8], table: &[(&str, &str)]| {
        read(bytes, &options(table))
            .map(|mut files| files.remove(0))
            .map_err(|error| error.to_string())
    };
    let table = [
        ("columns", "date=Nap,amount=Mennyi CHF,name=Ki"),
        ("dates", "mdy"),
        ("decimal", "comma"),
        ("delimiter", "!"),
        ("encoding", "latin2"),
    ];
    let file = with(
        b"Nap!Amount!Mennyi CHF!Ki\n01/02/2027!9!1.250!\xA3o\xB6",
        &table,
    )
    .expect("a file");
    let line = &file.statements[0].lines[0];
    assert_eq!(summary(&file), "? CHF ..: [125000]");
    assert_eq!(
        (line.date.to_string().as_str(), line.name.as_deref()),
        ("2027-01-02", Some("Łoś"))
    );

    let numbers = [("columns", "date=1,amount=3,text=2")];
    for header in ["", "Date;Text;Amount\n"] {
        let file = with(
            format!("{header}01.02.2027;a, b;5,00\n02.02.2027;c;-1,50").as_bytes(),
            &numbers,
        );
        assert_eq!(summary(&file.expect("a file")), "? EUR ..: [500, -150]");
    }
    for (table, expected) in [
        (("columns", "colour=Date"), "unknown field `colour`"),
        (("columns", "date=1,amount=3"), "column 3"),
        (("sheet", "May"), "`sheet`"),
    ] {
        let error = with(b"Date,Amount\n2027-02-01,5", &[table]).expect_err(expected);
        assert!(error.contains(expected), "{error}");
    }
}

fn with_columns(text: &str, columns: &str) -> String {
    let files = read(text.as_bytes(), &options(&[("columns", columns)]));
    summary(&files.unwrap_or_else(|error| panic!("{text}: {error}"))[0])
}

#[test]
fn a_balance_that_contradicts_the_rows_is_rejected_with_its_row() {
    let missing_row = "2027-02-01,5,6\n2027-02-02,2,8\n2027-02-04,2,19";
    for (rows, row, balance) in [
        (missing_row, 4, "10.00"),
        ("2027-02-01,100,100\n2027-02-02,5,95", 3, "105.00"),
        (
            "2027-02-03,2,19\n2027-02-02,2,8\n2027-02-01,5,6",
            2,
            "10.00",
        ),
        ("2027-02-01,5,6\n2027-02-02,2,8\n2027-02-02,2,8", 4, "10.00"),
        ("2027-02-01,5,6\n2027-02-02,2,\n2027-02-03,2,11", 4, "10.00"),
    ] {
        let error = error(&format!("Date,Amount,Balance\n{rows}"));
        assert!(
            error.starts_with(&format!("row {row}, column C")),
            "{error}"
        );
        assert!(
            error.contains(&format!("a balance of {balance} EUR")),
            "{error}"
        );
    }

    let filtered = format!("Date,Amount,Balance\n{missing_row}");
    assert_eq!(
        with_columns(&filtered, "ignore=Balance"),
        "? EUR ..: [500, 200, 200]"
    );
    let labelled = "Date,Text,Amount\n2027-02-01,Opening balance,1\n2027-02-01,a,5\n2027-02-02,Closing balance,7";
    assert!(error(labelled).starts_with("row 4: the opening balance of 1.00 EUR"));
}

#[test]
fn a_cards_labelled_balances_are_debts_even_if_the_rows_cancel_out() {
    let table = "Date,Description,Amount,Balance\n2027-02-01,Opening balance,,5\n2027-02-02,Payment,-5,0\n\
                 2027-02-03,Hosting,5,5\n2027-02-04,Closing balance,,5";
    assert_eq!(
        with_columns(table, "charge=Amount"),
        "? EUR -500..-500: [500, -500]"
    );
    let negative = table.replace(",,5", ",,-5").replace("5,5", "5,-5");
    assert_eq!(
        with_columns(&negative, "charge=Amount"),
        "? EUR -500..-500: [500, -500]"
    );
}

#[test]
fn a_fee_is_a_line_unless_the_amount_includes_it() {
    let table = |row| format!("Date,Amount,Fee,Balance\n2027-02-01,50,0,50\n2027-02-02,{row}");
    check(&[
        (&table("-20,1,29"), "? EUR 0..2900: [5000, -2000, -100]"),
        (&table("-20,-1,29"), "? EUR 0..2900: [5000, -2000, -100]"),
        (&table("-21,1,29"), "? EUR 0..2900: [5000, -2100]"),
        (&table("0,1,49"), "? EUR 0..4900: [5000, -100]"),
        (
            "Date,Amount,Fee,Net\n2027-02-01,-20,-1,-19",
            "? EUR ..: [-2000, 100]",
        ),
        ("Date,Gross,Fee\n2027-02-01,20,-1", "? EUR ..: [2000, -100]"),
    ]);
    assert!(file(&table("-20,1,29")).statements[0].lines[2].is_charge);
    assert!(error(&table("-20,1,27")).starts_with("row 3, column D"));
    assert!(error(&table("-20,$1,29")).contains("is not an amount in EUR"));

    let unclear = "Date,Amount,Fee\n2027-02-01,20,1";
    assert!(error(unclear).contains("`fee=Fee`"));
    assert_eq!(with_columns(unclear, "fee=Fee"), "? EUR ..: [2000, -100]");
    assert_eq!(with_columns(unclear, "ignore=Fee"), "? EUR ..: [2000]");
}

#[test]
fn card_purchases_are_never_read_as_credits() {
    for (text, expected) in [
        (
            "Date,Card Member,Amount\n2027-02-01,A,5\n2027-02-02,A,7\n2027-02-03,A,-2",
            "? EUR ..: [-500, -700, 200]",
        ),
        (
            "Card Number XXXX-1234\nDate Processed,Amount\n2027-02-01,5",
            "? EUR ..: [-500]",
        ),
        (
            "Date,Text,Amount\n2027-02-01,Shop,5\n2027-02-02,PAYMENT - THANK YOU,-9",
            "? EUR ..: [-500, 900]",
        ),
        (
            "Date,Text,Amount,\n2027-02-01,Shop,5,\n2027-02-01,Bar,1,\n2027-02-02,Payment received - thank you,9,CR",
            "? EUR ..: [-500, -100, 900]",
        ),
        (
            "Date,Card No.,Amount,Balance\n2027-02-01,1,5,15\n2027-02-02,1,7,22",
            "? EUR -1000..-2200: [-500, -700]",
        ),
    ] {
        assert!(error(text).contains("`charge=Amount`"), "{text}");
        assert_eq!(with_columns(text, "charge=Amount"), expected);
    }
    check(&[
        (
            "Date,Card Number,Amount\n2027-02-01,,5\n2027-02-01,,6\n2027-02-02,1,-7",
            "? EUR ..: [500, 600, -700]",
        ),
        (
            "Date,Text,Amount\n2027-02-01,Shop,-5\n2027-02-02,Payment Thank You,9",
            "? EUR ..: [-500, 900]",
        ),
        (
            "Date,Debit,Credit,Balance\n2027-02-01,5,,15\n2027-02-02,,7,8",
            "? EUR -1000..-800: [-500, 700]",
        ),
    ]);
}

#[test]
fn owner_is_not_the_counterparty_and_value_date_overrides_processing_date() {
    let text =
        "Naam;Date Processed;Valuta;Bedrag;Naam tegenpartij\nOwner;2027-02-03;2027-02-01;-3,40;";
    let line = file(text).statements.remove(0).lines.remove(0);
    assert_eq!(
        (line.name, line.date.to_string()),
        (None, "2027-02-01".to_owned())
    );
}
