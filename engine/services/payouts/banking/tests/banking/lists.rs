use holdfast_banking::list::{self, Row};
use holdfast_money::Currency;
use proptest::{prelude::*, sample::Index};

const USUAL: [Currency; 2] = [Currency::EUR, Currency::USD];
const IBANS: [(&str, &str); 2] = [
    ("@de", "DE89370400440532013000"),
    ("@nl", "NL91ABNA0417164300"),
];

fn file(text: &str) -> String {
    IBANS.iter().fold(text.to_owned(), |text, (short, iban)| {
        text.replace(short, iban)
    })
}

/// Shows all that a row has.
fn show(row: &Row) -> String {
    let texts = [
        &row.id,
        &row.recipient,
        &row.name,
        &row.iban,
        &row.bic,
        &row.routing,
        &row.account,
    ];
    let more = [
        &row.street,
        &row.postcode,
        &row.town,
        &row.region,
        &row.country,
        &row.reference,
        &row.rail,
    ];
    let mut parts: Vec<String> = texts.into_iter().chain(more).flatten().cloned().collect();
    parts.extend(row.savings.map(|is| format!("savings={is}")));
    parts.extend(row.is_company.map(|is| format!("company={is}")));
    parts.extend(row.date.map(|date| date.to_string()));
    parts.push(row.currency.show(row.amount));
    parts.join("|")
}

fn read(text: &str) -> Result<String, String> {
    match list::read(file(text).as_bytes(), &USUAL) {
        Ok(list) => Ok(list.rows.iter().map(show).collect::<Vec<_>>().join("\n")),
        Err(errors) => Err(errors.iter().map(|error| format!("{error}\n")).collect()),
    }
}

fn assert_rejected(text: &str, cause: &str) {
    let result = read(text);
    assert!(
        result.as_ref().is_err_and(|error| error.contains(cause)),
        "{text}: {result:?}"
    );
}

#[test]
fn common_payment_list_layouts_are_parsed() {
    for (text, expected) in [
        (
            "Gehälter März\n\nPers.-Nr.;Name;Vorname;Konto;Brutto;Netto;Verwendungszweck\n1;Öz;Ada;@de;2.000;1.500;Lohn\n2;Li;Bo;'@nl;20,00;10,5;\n;Summe;;;2.020;1.510,50\nErstellt von Eva",
            "Ada Öz|@de|Lohn|1500.00 EUR\nBo Li|@nl|10.50 EUR",
        ),
        (
            "Auftraggeber;IBAN (Auftraggeber);Empfängername;IBAN des Empfängers;Konto;Netto;MwSt.;Brutto;Rechnungsnr.;Datum\nWir;@nl;Ada;@de;70001;100;19;119;R-1;1.2.2027",
            "Ada|@de|R-1|119.00 EUR",
        ),
        (
            "Employee,ABA #,Account No.,Account Type,Gross Pay,Net Pay,Pay Date\nAda,21000021,=\"00123\",Personal Savings,\"$2,000\",\"$1,500\",2/3/2027",
            "Ada|021000021|00123|savings=true|company=false|2027-02-03|1500.00 USD",
        ),
        (
            "name,paymentReference,receiverType,amountCurrency,amount,sourceCurrency,targetCurrency,IBAN\nAda,Rent,BUSINESS,target,5,USD,EUR,@de",
            "Ada|@de|Rent|company=true|5.00 EUR",
        ),
        (
            "Nom du bénéficiaire;IBAN;Code BIC;Montant en €;Motif;N° facture;Date d'exécution;Statut\nAda;@de;cobadeff;1 200,00;Loyer;F7;03/02/2027;À payer",
            "Ada|@de|COBADEFF|Loyer F7|2027-02-03|1200.00 EUR",
        ),
        (
            "Nombre;Apellidos;Número de cuenta;Importe;Calle;CP;Ciudad;País\nAda;Gil;@de;5;Sol 1;08001;Vic;España",
            "Ada Gil|@de|Sol 1|08001|Vic|ES|5.00 EUR",
        ),
        (
            "Recipient,Name,IBAN,Amount (€)\nada,Ada,@de,5\nbo,,,6",
            "Ada|@de|5.00 EUR\nbo|6.00 EUR",
        ),
        (
            "Payee,Name,IBAN,Amount\nAcme,Ada,@de,5",
            "Acme|@de|5.00 EUR",
        ),
        (
            "Rekening;Tegenrekening;Naam;Bedrag\n@de;@nl;'t Hart;5",
            "'t Hart|@nl|5.00 EUR",
        ),
        (
            "Payout id,Recipient,Amount (USD),Rail\np1,ada,5,wire\np2,total-energies,5,\n,,0.00,\n,Total,10,",
            "p1|ada|wire|5.00 USD\np2|total-energies|5.00 USD",
        ),
        (
            "Id,Recipient id,Name,IBAN,Routing,Account,Amount\n1,ada,Ada,@de,,,1\n1,,Bo,,021000021,77,2",
            "Ada|@de|1.00 EUR\nBo|021000021|77|2.00 USD",
        ),
        (
            "Payments in CHF\nPayee,IBAN,Invoice amount,Amount due\nAda,@de,9,5",
            "Ada|@de|5.00 CHF",
        ),
    ] {
        assert_eq!(read(text), Ok(file(expected)), "{text}");
    }
}

#[test]
fn ambiguous_or_incomplete_header_is_rejected_with_a_reason() {
    for (text, cause) in [
        ("Ada,@de,5", "no header row found"),
        ("Name,IBAN,Amount", "no payments"),
        (
            "Name,Payer IBAN,Amount\nAda,@de,5",
            "no column for the recipient's account",
        ),
        (
            "Name,IBAN,Amount (cents)\nAda,@de,500",
            "no column for the amount",
        ),
        ("Name,IBAN,Gross,Net\nAda,@de,6,5", "Amount to pay"),
        (
            "Name,IBAN,Amount,Corrected amount\nAda,@de,6,5",
            "Amount to pay",
        ),
        ("Name,IBAN,Betrag,Skonto\nAda,@de,100,2", "Amount to pay"),
        ("Employee,IBAN,Gross\nAda,@de,6", "before taxes"),
        (
            "Name,IBAN,New IBAN,Amount\nAda,@de,@nl,5",
            "also contains IBANs",
        ),
        ("Name,IBAN,Account,Amount\nAda,@de,@nl,5", "second IBAN"),
        (
            "Recipient id,Name,Account,Amount\na,A,@de,5\nb,B,@de,5",
            "may be your own account",
        ),
    ] {
        assert_rejected(text, cause);
    }
}

#[test]
fn ambiguous_or_invalid_row_is_rejected_with_a_reason() {
    for (text, cause) in [
        ("Name,IBAN,Amount\nAda,@de,-5", "not greater than 0"),
        ("Name,IBAN,Salary,Bonus\nAda,@de,5,5", "Amount to pay"),
        (
            "Name,IBAN,Amount,State\nAda,@de,5,Paid",
            "does not mark the row as payable",
        ),
        (
            "Name,IBAN,Amount,Memo\nAda,@de,12,50\nBo,@nl,6",
            "next cell",
        ),
        (
            "Name,IBAN,Amount\nAda,@de,0.125",
            "more than the 2 decimals",
        ),
        ("Name,IBAN,Amount\nAda,@de,5k", "not a currency"),
        ("Name,IBAN,Amount\nAda,@de,1.23E+03", "scientific"),
        (
            "Name,IBAN,Amount\nAda,@de,1.500",
            "do not resolve the ambiguity",
        ),
        (
            "Name,IBAN,Amount\nAda,@de,1.500\nBo,@nl,2.50",
            "three decimals",
        ),
        ("Name,IBAN,Amount,Reference\nAda,@de,12,50,", "next cell"),
        ("Name,IBAN,Amount\nAda,@de,5\nTotal,,6", "which is 5.00 EUR"),
        ("Name,IBAN,Amount\nAda,@de,5\nBo,,5", "no account"),
        ("Name,IBAN,Amount\nAda,@de,5\nBo,,", "not a valid amount"),
        ("Name,IBAN,Amount\n#N/A,@de,5", "formula"),
        (
            "Name,IBAN,Amount,Status\nAda,@de,5,On hold",
            "does not mark the row as payable",
        ),
        (
            "Name,IBAN,Amount,Paid on\nAda,@de,5,2027-01-01",
            "does not mark the row as payable",
        ),
        (
            "Name,IBAN,Amount,Pay?\nAda,@de,5,no",
            "does not mark the row as payable",
        ),
        (
            "Name,IBAN,Amount,Zahlungsart\nAda,@de,5,Lastschrift",
            "not paid by bank transfer",
        ),
        (
            "Name,IBAN,Amount,Date\nAda,@de,5,01/02/2027",
            "day or with the month",
        ),
        (
            "Name,IBAN,Amount,Currency\nAda,@de,$5,EUR",
            "conflicts with",
        ),
        (
            "Name,IBAN,Amount,Currency\nAda,@de,5,GBP\nBo,@nl,5,",
            "no currency is given",
        ),
        ("Recipient,Amount\nada,5", "currency is ambiguous"),
        (
            "Payment id,Name,IBAN,Amount\n1,Ada,@de,5\n1,Bo,@nl,5",
            "row 2 has the same id",
        ),
        (
            "Name,Routing,Account,Amount\nAda,021000021,1.23457E+11,5",
            "format the column as text",
        ),
        (
            "Name,Sort code,Account,Amount\nAda,123456,12345678,5",
            "needs a routing number",
        ),
    ] {
        assert_rejected(text, cause);
    }
}

#[test]
fn extra_columns_are_parsed_or_safely_ignored() {
    for (text, expected) in [
        (
            "Name;IBAN;Betrag;Whg\nAda;@de;100,00;CHF",
            "Ada|@de|100.00 CHF",
        ),
        (
            "Name,IBAN,Amount,Unit,Notes\nAda,@de,5,EUR,Bob",
            "Ada|@de|5.00 EUR",
        ),
        (
            "Name,IBAN,Amount,Balance\nAda,@de,100.00,100",
            "Ada|@de|100.00 EUR",
        ),
        (
            "Name,IBAN,Amount to pay,Balance\nAda,@de,5.00,40",
            "Ada|@de|5.00 EUR",
        ),
        (
            "Name,Routing,Account,Amount,Transaction code,Check date\nAda,021000021,7,5,32,2/3/2027\nBo,021000021,8,5.00,22,",
            "Ada|021000021|7|savings=true|2027-02-03|5.00 USD\nBo|021000021|8|savings=false|5.00 USD",
        ),
        ("Name;IBAN;Betrag;S/H\nAda;@de;5;H", "Ada|@de|5.00 EUR"),
        (
            "Name,IBAN,Amount,Pay period end\nAda,@de,5,2027-01-31",
            "Ada|@de|5.00 EUR",
        ),
        (
            "Name,IBAN,Amount,Memo\nAda,@de,12.00,50",
            "Ada|@de|50|12.00 EUR",
        ),
        (
            "Name;IBAN;Amount;Memo\nAda;@de;12;50",
            "Ada|@de|50|12.00 EUR",
        ),
        (
            "Name,IBAN,Amount\nJOSÉ’S SÃO Tomáš Åsa,@de,5",
            "JOSÉ’S SÃO Tomáš Åsa|@de|5.00 EUR",
        ),
    ] {
        assert_eq!(read(text), Ok(file(expected)), "{text}");
    }
}

#[test]
fn column_that_makes_a_payment_ambiguous_is_rejected() {
    for (headers, cells, cause) in [
        ("Unit", "CHF", "name the column `Currency`"),
        ("Source currency", "GBP", "name the column `Currency`"),
        ("Balance", "40.00", "Amount to pay"),
        ("Open balance (USD)", "0.00", "Amount to pay"),
        ("Open", "400", "Amount to pay"),
        ("Outstanding", "0", "Amount to pay"),
        ("Offen", "0", "Amount to pay"),
        ("Rest", "4", "Amount to pay"),
        ("Saldo", "4", "Amount to pay"),
        ("Transaction code", "27", "not a credit"),
        ("Transaction type", "27", "not paid by bank transfer"),
        ("Account type,Tran code", "checking,32", "conflicts with"),
        ("Debit/Credit", "Debit", "not a credit"),
        ("Soll/Haben", "S", "not a credit"),
        ("Planned payment date", "2027-01-31", "`Execution date`"),
        ("Reference", "50", "write `100.50`"),
        ("Notes", "50 €", "next cell"),
    ] {
        let text = format!("Name,Routing,Account,Amount,{headers}\nAda,021000021,7,100,{cells}");
        assert_rejected(&text, cause);
    }
}

#[test]
fn a_garbled_name_is_rejected() {
    for name in [
        "MÃ¼ller",
        "WeiÃŸ",
        "Å\u{81}ukasz",
        "Oâ€™Neil",
        "Ð˜Ð²Ð°Ð½",
        "M\u{FFFD}ller",
    ] {
        assert_rejected(&format!("Name,IBAN,Amount\n{name},@de,5"), "garbled");
    }
}

#[test]
fn ignored_columns_and_the_first_invalid_rows_are_reported() {
    let text = file("Name,Our IBAN,IBAN,Amount,Notes\n\nAda,@nl,@de,5,slow");
    let list = list::read(text.as_bytes(), &USUAL).expect("a list");
    assert_eq!(
        (list.rows[0].number, list.ignored.join("|")),
        (3, "Our IBAN|Notes".into())
    );
    let errors =
        read(&format!("Name,IBAN,Amount\n{}", "Ada,DE00,5\n".repeat(30))).expect_err("faulty rows");
    assert_eq!(errors.lines().count(), 20);
    assert!(
        errors.starts_with("row 2, column B (IBAN): `DE00` is not a valid IBAN"),
        "{errors}"
    );
}

proptest! {
    #![proptest_config(crate::quick())]

    #[test]
    fn list_with_a_total_never_yields_corrupted_payments(at: Index, cut in 0..4_usize, noise in "[-0-9,;.\"\n é€]{0,2}") {
        let mut rows = file("Ada;@de;1.200,50\nBo;@nl;7\nCy;@de;30,25");
        let at = at.index(rows.len());
        rows.replace_range(at..(at + cut).min(rows.len()), &noise);
        let text = format!("Name;IBAN;Betrag\n{rows}\nSumme;;1.237,75");
        if let Ok(list) = list::read(text.as_bytes(), &USUAL) {
            let payments: Vec<_> = list.rows.iter().map(|row| (row.iban.as_deref(), row.amount)).collect();
            let [de, nl] = IBANS.map(|(_, iban)| Some(iban));
            prop_assert_eq!(payments, [(de, 120_050), (nl, 700), (de, 3_025)], "{}", text);
        }
    }
}
