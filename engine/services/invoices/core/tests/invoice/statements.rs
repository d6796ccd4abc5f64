//! Bank statements in all their formats.

use crate::{bytes, entries, json, number};
use holdfast_fixtures::public;
use holdfast_invoice::statement::{self, Line, StatementError};
use std::collections::BTreeSet;

pub const CAMT: &str = r#"<Document xmlns="urn:iso:std:iso:20022:tech:xsd:camt.053.001.02"><BkToCstmrStmt><Stmt>
<Acct><Id><IBAN>DE89370400440532013000</IBAN></Id></Acct>
<Ntry><Amt Ccy="EUR">30.00</Amt><CdtDbtInd>CRDT</CdtDbtInd><Sts>BOOK</Sts><BookgDt><DtTm>2027-02-01T09:00:00</DtTm></BookgDt>
  <AcctSvcrRef>B1</AcctSvcrRef><NtryDtls>
  <TxDtls><Refs><EndToEndId>NOTPROVIDED</EndToEndId></Refs><AmtDtls><TxAmt><Amt Ccy="EUR">10.00</Amt></TxAmt></AmtDtls>
    <RltdPties><Dbtr><Nm>Kreis Druck</Nm></Dbtr><DbtrAcct><Id><IBAN>NO9386011117947</IBAN></Id></DbtrAcct></RltdPties>
    <RmtInf><Ustrd>Invoice</Ustrd><Ustrd>7</Ustrd></RmtInf></TxDtls>
  <TxDtls><Refs><EndToEndId>E2</EndToEndId></Refs><AmtDtls><TxAmt><Amt Ccy="EUR">20.00</Amt></TxAmt></AmtDtls>
    <RmtInf><Strd><CdtrRefInf><Ref>RF18539007547034</Ref></CdtrRefInf></Strd></RmtInf></TxDtls></NtryDtls></Ntry>
<Ntry><Amt Ccy="EUR">5.00</Amt><CdtDbtInd>CRDT</CdtDbtInd><Sts>PDNG</Sts></Ntry>
<Ntry><Amt Ccy="EUR">10.00</Amt><CdtDbtInd>DBIT</CdtDbtInd><RvslInd>true</RvslInd><Sts>BOOK</Sts><BookgDt><Dt>2027-02-02</Dt></BookgDt>
  <NtryDtls><TxDtls><RltdPties><Dbtr><Nm>Kreis Druck</Nm></Dbtr><Cdtr><Nm>Meadow Tools</Nm></Cdtr></RltdPties></TxDtls></NtryDtls>
  <AddtlNtryInf>Return</AddtlNtryInf></Ntry>
</Stmt></BkToCstmrStmt></Document>"#;

pub const MT940: &str = "{1:F01HOLDDEFFXXXX0000000000}{4:\r\n:20:STARTUMS\r\n:25:37040044/0532013000\r\n:28C:1/1\r\n:60F:C261230EUR100,00\r\n\
    :61:2612310102CR119,NTRFNONREF//B1\r\n\
    :86:166?00GUTSCHRIFT?20SVWZ+Rechnung Nummer 2027-0?21001?22Danke?3\r\n1NO9386011117947?32Café Mühle\r\n\
    :61:270230RC19,5NRTIREF-7\r\n:86:Return of\r\ninvoice 7\r\n\
    :61:2703010301RD3,00NTRFNONREF\r\n:86:/NAME/Groen Energie/REMI/8\r\n\
    :62F:C270301EUR202,50\r\n:86:Our opening hours have changed\r\n-}";

pub const CSV: &str = "Konto;DE89 3704 0044 0532 0130 00\nKontostand vom 03.02.2027:;1.000,00 €\n\n\
    Buchungsdatum;Wertstellung;Status;Zahlungspflichtige*r;Zahlungsempfänger*in;Verwendungszweck;IBAN;Betrag (€)\n\
    03.02.27;;Vorgemerkt;Kreis Druck;Meadow Tools;Rechnung 8;;5\n\
    02.02.27;01.02.27;Gebucht;Kreis Druck;Meadow Tools;\"Rechnung\n7\";NO93 8601 1117 947;1.190\n\
    01.02.27;01.02.27;Gebucht;Meadow Tools;Total;Diesel;;-80,5\n\
    Kontostand;03.02.2027;;;;;;1.000,00\n";

fn read(text: &str) -> Vec<Line> {
    statement::read(text.as_bytes()).unwrap_or_else(|error| panic!("{text}: {error}"))
}

/// Writes the lines in short: `date amount currency <payer> iban text`.
fn lines(text: &str) -> Vec<String> {
    let short = |line: Line| {
        let parts = [
            Some(format!("{} {}", line.date, line.amount.trimmed())),
            line.currency.map(|currency| currency.to_string()),
            line.payer.map(|name| format!("<{name}>")),
            line.iban,
            Some(line.text).filter(|text| !text.is_empty()),
        ];
        parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
    };
    read(text).into_iter().map(short).collect()
}

fn ids(text: &str) -> Vec<String> {
    read(text).into_iter().map(|line| line.id).collect()
}

#[test]
fn notifications_and_statements_together_give_the_closing_balance() {
    let Some(days) = public("iso20022/days") else {
        return;
    };
    for day in entries(&days) {
        let expected = json(&day.join("expected.json"));
        let balance = |name: &str| number(expected[name].as_str().expect("an amount")).0;
        let mut seen = BTreeSet::new();
        let mut sum = balance("opening_balance");
        let mut again = 0;
        for file in entries(&day) {
            let name = file.display().to_string();
            let lines = statement::read(&bytes(&file));
            assert_eq!(
                lines.is_ok(),
                name.contains("camt.053") || name.contains("camt.054"),
                "{name}"
            );
            for line in lines.unwrap_or_default() {
                assert!(
                    !line.text.is_empty() && (line.payer.is_some() || line.amount > number("0")),
                    "{name}"
                );
                if seen.insert(line.id) {
                    sum += line.amount.0;
                } else {
                    again += 1;
                }
            }
        }
        assert_eq!(sum, balance("closing_balance"), "{}", day.display());
        assert!(again > 0);
    }
}

#[test]
fn camt_gives_the_booked_payments_of_each_entry() {
    let expected = [
        "2027-02-01 10 EUR <Kreis Druck> NO9386011117947 Invoice 7",
        "2027-02-01 20 EUR RF18539007547034 E2",
        "2027-02-02 -10 EUR <Kreis Druck> Return",
    ];
    assert_eq!(lines(CAMT), expected);
    let less_a_fee = CAMT.replace("30.00", "29.50");
    assert_eq!(
        lines(&less_a_fee)[..3],
        [expected[0], expected[1], "2027-02-01 -0.5 EUR"]
    );
}

#[test]
fn mt940_gives_booking_dates_reversals_and_subfields() {
    let expected = [
        "2027-01-02 119 EUR <Café Mühle> NO9386011117947 SVWZ+Rechnung Nummer 2027-0001 Danke",
        "2027-02-28 -19.5 EUR Return of invoice 7 REF-7",
        "2027-03-01 3 EUR <Groen Energie> /NAME/Groen Energie/REMI/8",
    ];
    assert_eq!(lines(MT940), expected);
}

#[test]
fn the_csv_of_banks_is_read() {
    let cases: [(&str, &[&str]); 9] = [
        (
            CSV,
            &[
                "2027-02-02 1190 EUR <Kreis Druck> NO9386011117947 Rechnung 7",
                "2027-02-01 -80.5 EUR <Total> Diesel",
            ],
        ),
        ("Date,Amount\n", &[]),
        (
            "Date,Description,Paid out,Paid in,Balance\n01/02/2027,Opening balance,,,5.00\n01/02/2027,Rent,£900.00,,\n13/02/2027,INV 7,0.00,\"1,190\",",
            &["2027-02-01 -900 GBP Rent", "2027-02-13 1190 INV 7"],
        ),
        (
            "Posting Date,Memo,Amount\n01/02/2027,a,(5.00)\n01/13/2027,b,7.00 CR\n01/13/2027,c,1 DR",
            &["2027-01-02 -5 a", "2027-01-13 7 b", "2027-01-13 -1 c"],
        ),
        (
            "Date opération;Libellé;Débit;Crédit\n01/02/2027;Loyer;-900,00;\n02/02/2027;F 7;;1 190,00\nSolde au 02/02/2027;;;290,00",
            &["2027-02-01 -900 Loyer", "2027-02-02 1190 F 7"],
        ),
        (
            "Buchungstag;Umsatz;Währung;S/H\n1.2.2027;5,00;EUR;S\n1.2.2027;6,00;EUR;H",
            &["2027-02-01 -5 EUR", "2027-02-01 6 EUR"],
        ),
        (
            "Date\tType\tName\tAmount\n3 Feb 2027\tDEBIT\tKreis Druck\t5",
            &["2027-02-03 -5 <Kreis Druck>"],
        ),
        (
            "Datum;Betrag in CHF;Verwendungszweck 1;Verwendungszweck 2\n2027-02-01;1'190.50;a;b",
            &["2027-02-01 1190.5 CHF a b"],
        ),
        (
            "Date,Text,Credit\n2027-02-01,a,\n2027-02-01,b,5\nTotal,,5",
            &["2027-02-01 5 b"],
        ),
    ];
    for (text, expected) in cases {
        assert_eq!(lines(text), expected, "{text}");
    }
}

#[test]
fn overlapping_files_share_ids_and_identical_payments_get_distinct_ids() {
    let first = ids("Date,Amount,Text\n2027-02-01,5,a\n2027-02-02,7,b\n2027-02-02,7,b");
    let second = ids("Date,Amount,Text\n2027-02-02,7.00,b\n2027-02-02,7.00,b\n2027-02-02,7.00,c");
    assert_eq!(first[1..], second[..2]);
    assert_eq!(BTreeSet::from_iter([first, second].concat()).len(), 4);
}

#[test]
fn the_account_and_the_reference_of_the_bank_decide_the_id() {
    assert_eq!(ids(MT940)[0], ids(&MT940.replace("Danke", "Merci"))[0]);
    assert_ne!(ids(MT940)[0], ids(&MT940.replace("//B1", "//B2"))[0]);
    assert_ne!(ids(MT940)[0], ids(&MT940.replace("/0532013000", "/1"))[0]);
    assert_ne!(
        ids(CSV),
        ids(&CSV.replace("DE89 3704 0044 0532 0130 00", "NO9386011117947"))
    );
}

#[test]
fn statement_line_ids_are_stable() {
    assert_eq!(
        [CAMT, MT940, CSV].map(|text| ids(text).remove(0)),
        [
            "5bab97e484a27e556edcf889552f869e-0",
            "aefaffaa45bbd33170dd56237355ad4d-0",
            "66b6611634e61d89aa6114ba9e8dd567-0"
        ]
    );
}

#[test]
fn an_error_names_the_location_and_the_cause() {
    for (text, start) in [
        (
            "Date,Amount\n01/02/2027,5.00",
            "row 2, column A (Date): `01/02/2027` may begin with the day or the month",
        ),
        (
            "Date,Amount\n,5.00",
            "row 2, column A (Date): an empty cell is not a valid date",
        ),
        (
            "Date,Amount,Text\n2027-02-01,,a",
            "row 2, column B (Amount): an empty cell is not a valid amount",
        ),
        (
            "Date;Amount\n2027-02-01;1.190",
            "row 2, column B (Amount): `1.190` may have",
        ),
        (
            "Date,Credit,Debit\n2027-02-01,5,6",
            "row 2, column C (Debit): `6` is in the same row as a credit",
        ),
        (
            "Date,Amount,D/C\n2027-02-01,5,X",
            "row 2, column C (D/C): `X` is not a valid direction",
        ),
        ("Name,Price\nTea,4", "no header row found"),
        (
            "<Invoice/>",
            "line 1, element Invoice: this XML is not a bank statement",
        ),
        (
            &CAMT.replace("DBIT", "OUT"),
            "line 11, element CdtDbtInd: `OUT` is no direction",
        ),
        (
            &MT940.replace("CR119,", "CR"),
            "line 6: field 61 is invalid: expected a value such as `:61:27",
        ),
    ] {
        let error = statement::read(text.as_bytes())
            .expect_err(text)
            .to_string();
        assert!(error.starts_with(start), "{error}");
    }
}

#[test]
fn a_symbol_that_several_currencies_share_names_none() {
    let lines = read("Date;Amount;Description\n2025-12-03;$7.00;Tea");
    assert_eq!(
        Vec::from_iter(lines.iter().map(|line| line.currency)),
        [None]
    );
}

#[test]
fn the_number_of_lines_is_bounded() {
    let text = format!(
        ":25:1\n{}:62F:C270201EUR1,",
        ":61:270201C1,NTRF\n".repeat(statement::MAX_LINES + 1)
    );
    assert_eq!(
        statement::read(text.as_bytes()),
        Err(StatementError::TooLong)
    );
}

#[test]
fn debit_indicator_is_detected_in_any_column() {
    for header in ["Art", "Richtung"] {
        let text =
            format!("Datum;Betrag;{header}\n20.12.2026;500,00;Ausgabe\n20.12.2026;7,00;Einnahme");
        assert_eq!(lines(&text), ["2026-12-20 -500", "2026-12-20 7"]);
    }
    for rest in [
        "Kind\n2026-12-20,5,Expense\n2026-12-20,6,Other",
        "Memo\n2026-12-20,5,Withdrawal\n2026-12-20,6,INV 7",
        "Kind\n2026-12-20,5,Expense\n2026-12-20,-6,Income",
    ] {
        let error = statement::read(format!("Date,Amount,{rest}").as_bytes()).expect_err(rest);
        assert!(error.to_string().contains("column C"), "{error}");
    }
}

#[test]
fn dutch_and_french_headers_are_read_with_the_day_first() {
    let ing = "Datum;Naam / Omschrijving;Rekening;Tegenrekening;Code;Af Bij;Bedrag (EUR);Mutatiesoort;Mededelingen\n\
        20261220;X;NL1;NL2;OV;Bij;1008,00;Overschrijving;a\n20261220;Y;NL1;NL2;OV;Af;8,00;Overschrijving;b";
    assert_eq!(
        lines(ing),
        ["2026-12-20 1008 EUR <X> a", "2026-12-20 -8 EUR <Y> b"]
    );
    let french = "Date;Libellé;Montant;Devise\n01/12/2026;VIR X;1030.00;EUR";
    assert_eq!(lines(french), ["2026-12-01 1030 EUR VIR X"]);
    assert_eq!(
        ids("Datum;Amount;Omschrijving\n20261220;5;a"),
        ids("Datum;Amount\n20261220;5")
    );
}
