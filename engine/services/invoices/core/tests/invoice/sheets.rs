//! Spreadsheets of lines as people save them.

use holdfast_invoice::{Prices, sheet, unit_code};

pub const GERMAN: &str = "Rechnung Januar;;;;;;;\r\n;;;;;;;\r\n\
    Pos.;Bezeichnung;Menge;Einheit;Einzelpreis netto (€);MwSt.;Rabatt;Gesamtpreis\r\n\
    1;\"Eiche; geölt\";2,5;m²;1.200,00 €;19 %;10 %;2.700,00 €\r\n\
    ;Arbeit;;;;;;\r\n\
    2;Montage;3;Std.;45,-;7%;;135,00 €\r\n\
    ;;;;;;Summe netto:;2.835,00 €\r\n\
    ;zzgl. 19 % MwSt.;;;;;;513,00 €\r\n\
    ;Gesamtbetrag;5,5;;;;;3.357,45 €\r\n\r\nVielen Dank!\r\n";

/// Writes the rows in short: `name #product quantity unit × price -discount @tax`.
fn rows(bytes: &[u8]) -> String {
    let sheet = sheet::read(bytes)
        .unwrap_or_else(|error| panic!("{}: {error}", String::from_utf8_lossy(bytes)));
    describe_rows(sheet)
}

fn describe_rows(sheet: sheet::Sheet) -> String {
    let rows = sheet.rows.into_iter().map(|row| {
        let parts = [
            row.name,
            row.description.map(|text| format!("({text})")),
            row.product.map(|id| format!("#{id}")),
            Some(row.quantity.trimmed().to_string()),
            row.unit
                .map(|unit| unit_code(&unit).unwrap_or(&unit).to_owned()),
            row.price.map(|price| format!("× {}", price.trimmed())),
            row.discount_percent
                .map(|percent| format!("-{}%", percent.trimmed())),
            row.discount_amount
                .map(|amount| format!("-{}", amount.trimmed())),
            row.tax.map(|tax| format!("@{tax}")),
        ];
        parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
    });
    rows.collect::<Vec<_>>().join(" | ")
}

/// Writes a sheet in the notation of `sheets.txt`.
fn describe(sheet: sheet::Sheet) -> String {
    let gross = (sheet.prices == Some(Prices::Gross)).then(|| " [gross]".to_owned());
    let currency = sheet.currency.map(|currency| format!(" [{currency}]"));
    let ignored = sheet
        .ignored
        .iter()
        .map(|header| format!(" [ignores {header}]"));
    let properties: String = gross.into_iter().chain(currency).chain(ignored).collect();
    describe_rows(sheet) + &properties
}

#[test]
fn the_examples_mean_what_the_manual_says() {
    let examples = include_str!("sheets.txt").lines();
    let mut differences = Vec::new();
    for (example, expected) in examples.filter_map(|line| line.split_once(" => ")) {
        let file = Vec::from_iter(example.split("//").map(str::trim)).join("\n");
        let actual =
            sheet::read(file.as_bytes()).map_or_else(|error| format!("! {error}"), describe);
        let agrees = match expected.strip_prefix("! ") {
            Some(parts) => {
                actual.starts_with('!') && parts.split(" & ").all(|part| actual.contains(part))
            }
            None => actual == expected,
        };
        if !agrees {
            differences.push(format!("{example}: expected `{expected}`, got `{actual}`"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn a_german_sheet_is_read_in_every_encoding_and_with_every_line_end() {
    let expected = "Eiche; geölt 2.5 MTK × 1200 -10% @19 | Montage 3 HUR × 45 @7";
    let wide = |text: &str, order: fn(u16) -> [u8; 2]| {
        text.encode_utf16().flat_map(order).collect::<Vec<u8>>()
    };
    let marked = format!("\u{FEFF}{GERMAN}");
    for bytes in [
        GERMAN.into(),
        GERMAN.replace("\r\n", "\r").into(),
        format!("sep=;\n{GERMAN}").into(),
        encoding_rs::WINDOWS_1252.encode(GERMAN).0.into_owned(),
        wide(&marked, u16::to_le_bytes),
        wide(&marked, u16::to_be_bytes),
        marked.clone().into(),
    ] {
        assert_eq!(rows(&bytes), expected);
    }
    let sheet = sheet::read(GERMAN.as_bytes()).expect("a sheet");
    assert_eq!(
        sheet.rows.iter().map(|row| row.row).collect::<Vec<_>>(),
        [4, 6]
    );
    assert_eq!(sheet.ignored, ["Pos."]);
}

#[test]
fn ordinary_sheets_are_read() {
    for (text, expected) in [
        ("name,price\nTea,4", "Tea 1 × 4"),
        (
            "ITEM|QTY|UNIT_PRICE|VAT\nTea|2|4.50|0.19",
            "Tea 2 × 4.5 @19",
        ),
        (
            "Désignation\tQté\tP.U. HT\tTVA\nThé\t2\t1 200,5\t5,5",
            "Thé 2 × 1200.5 @5.5",
        ),
        (
            "Item, Description, Price\nTea, \"green,\nloose\", \"$1,234.50\"",
            "Tea (green,\nloose) 1 × 1234.5",
        ),
        (
            "Description,Hours,Rate,Amount\nDesign,1.5,80,120",
            "Design 1.5 HUR × 80",
        ),
        (
            "Name,Quantity (kg),Price,Tax\nTea,2,4,reduced\nWork,3 h,5,0.9",
            "Tea 2 KGM × 4 @reduced | Work 3 HUR × 5 @0.9",
        ),
        (
            "Name,Price,VAT\nMu\u{308}sli,4,Reduced (7%)",
            "Müsli 1 × 4 @7",
        ),
        (
            "Name,Stunden,Preis/Std. netto\nArbeit,2,50",
            "Arbeit 2 HUR × 50",
        ),
        ("product,quantity\nTEA-1,2", "#TEA-1 2"),
        ("SKU,Name,Qty,Price\nTEA-1,,2,", "#TEA-1 2"),
        (
            "Name,Price\nRefund,(12.00)\nDeposit,−5\nGift,€ -",
            "Refund 1 × -12 | Deposit 1 × -5 | Gift 1 × 0",
        ),
        (
            "Name;Menge;Preis\nA;1;1.234\nB;1;2,50",
            "A 1 × 1234 | B 1 × 2.5",
        ),
        ("Name;Menge;Preis\nA;0,5;1,234", "A 0.5 × 1.234"),
        ("Name,Qty,Total\nTea,3,100.00", "Tea 3 × 33.333"),
        ("Name,Qty,Discount %,Total\nTea,2,10,18", "Tea 2 × 10 -10%"),
        (
            "Name,Qty,Price,Discount,Total\nA,2,10,5,19\nB,2,10,5,15\nC,2,10,0.1,18",
            "A 2 × 10 -5% | B 2 × 10 -5 | C 2 × 10 -10%",
        ),
        ("Name,Price,Discount (EUR)\nTea,10,-2", "Tea 1 × 10 -2"),
        (
            "Name,Price,VAT,VAT %,Total incl. VAT\nTea,200,38.00,19,238",
            "Tea 1 × 200 @19",
        ),
        (
            "Name,Qty,Price,Total\nTotal care,1,5,5\nNet,2,3,6\n,3,,11",
            "Total care 1 × 5 | Net 2 × 3",
        ),
        (
            "Name,Price\nTea,4\nName,Price\nCake,3\n\nPrices as of May",
            "Tea 1 × 4 | Cake 1 × 3",
        ),
    ] {
        assert_eq!(rows(text.as_bytes()), expected, "{text}");
    }
}

#[test]
fn headers_and_cells_determine_the_currency_and_whether_vat_is_included() {
    for (text, prices, currency) in [
        ("Name,Price\nTea,4", None, None),
        ("Name,Price\nTea,$4", None, None),
        ("Name,Price,Currency\nTea,$4,cad", None, Some("CAD")),
        (
            "Name,Price (incl. VAT)\nTea,£4",
            Some(Prices::Gross),
            Some("GBP"),
        ),
        (
            "Name,Bruttopreis in CHF\nTea,4",
            Some(Prices::Gross),
            Some("CHF"),
        ),
        ("Nom,Prix TTC,Prix HT\nThé,6,5", Some(Prices::Net), None),
        ("Name,Netto\nTea,4 EUR", Some(Prices::Net), Some("EUR")),
        (
            "Name,Price,VAT,Gross\nTea,100,19,119",
            Some(Prices::Net),
            None,
        ),
        (
            "Name,Price,VAT,Gross\nTea,119,19,119",
            Some(Prices::Gross),
            None,
        ),
    ] {
        let sheet = sheet::read(text.as_bytes()).expect(text);
        assert_eq!(
            (sheet.prices, sheet.currency.map(|found| found.code())),
            (prices, currency),
            "{text}"
        );
    }
}

/// Checks how the error for each text starts and ends.
fn assert_rejected(cases: &[(&str, &str, &str)]) {
    for (text, start, end) in cases {
        let error = sheet::read(text.as_bytes()).expect_err(text).to_string();
        assert!(error.starts_with(start) && error.ends_with(end), "{error}");
    }
}

#[test]
fn malformed_or_ambiguous_table_is_rejected_with_a_hint() {
    assert_rejected(&[
        ("", "the file is empty", "`Name,Quantity,Price,VAT`"),
        (
            "Tea,2,4",
            "no header row found (the file begins with `Tea,2,4`)",
            "VAT`",
        ),
        (
            "PK\u{3}\u{4}",
            "cannot read the .xlsx",
            "save the table as CSV",
        ),
        (
            "Name,Amount\n,5\nTea,4",
            "row 2: the line has no name",
            "a product",
        ),
        ("Name,Price\n", "row 1: no lines", "for each item"),
        (
            "Name;Price\n\nTea;1,234",
            "row 3, column B (Price): `1,234` may have",
            "write 1.2340 or 1234",
        ),
        (
            "Name,Price\nTea,4,50",
            "row 2: the row has 3 cells but the header has 2",
            "values that contain ','",
        ),
        ("Name,Price\n\"Tea,4\nCake,3", "row 2: a quote", "remove it"),
    ]);
}

#[test]
fn a_wrong_line_is_rejected_with_its_location_and_a_remedy() {
    assert_rejected(&[
        (
            "Name,Price\nTea,\nCake,3",
            "row 2, column B (Price): an empty cell is not a valid price",
            "free item",
        ),
        (
            "Name,Price\nTea,free",
            "row 2, column B (Price): `free` is not a valid number",
            "1.234,50",
        ),
        (
            "Name,Price\nTea,€4\nCake,$3",
            "row 3, column B (Price): `$3` has a different currency",
            "only one",
        ),
        (
            "Name,Price,Price\nTea,4,5",
            "row 1, column C (Price): `Price` duplicates the name of column B",
            "one of them",
        ),
        (
            "Name,Qty,Price\n,2,4",
            "row 2: the line has no name",
            "a product",
        ),
        (
            "Name,Qty,Price,Total\nTea,3,33.33,100",
            "row 2, column D (Total): `100` differs from 3 × 33.33, which is 99.99",
            "one of them",
        ),
        (
            "Name,Price,VAT\nTea,200,38.00",
            "row 2, column C (VAT): `38.00` is not a valid rate",
            "`VAT amount`",
        ),
        (
            "Name,Price,Discount\nTea,20,5",
            "row 2, column C (Discount): `5` may be",
            "`Discount amount`",
        ),
        (
            "Name,Price,Discount %\nTea,20,0.1",
            "row 2, column C (Discount %): `0.1` may be",
            "10 %",
        ),
    ]);
}

#[test]
fn the_number_of_rows_is_bounded() {
    let read =
        |rows| sheet::read(format!("Name,Price\n{}Total,40000", "Tea,4\n".repeat(rows)).as_bytes());
    assert_eq!(
        read(sheet::MAX_ROWS).map(|sheet| sheet.rows.len()),
        Ok(10_000)
    );
    for rows in [sheet::MAX_ROWS + 1, 2 * sheet::MAX_ROWS] {
        assert_eq!(
            read(rows).expect_err("too long").to_string(),
            "the file has more than 10000 lines: split it"
        );
    }
}

const SITE: &str = "Désignation;Qté;PU HT;Total HT\nSite;1;1 000,00 €;1 000,00 €\nTotal HT;;;1 000,00 €\n\
    TVA 20 %;;;200,00 €\nTotal TTC;;;1 200,00 €\n";
const CHAIR: &str = "Item,Qty,Price,Total\nChair,2,100.00,200.00\n";

#[test]
fn line_vat_rates_are_inferred_from_total_rows() {
    assert_eq!(rows(SITE.as_bytes()), "Site 1 × 1000 @20");
    let unused = "Item,Price,VAT %\nTea,10,7\nVAT 7%,0.70\nVAT 19%,0.00";
    assert_eq!(rows(unused.as_bytes()), "Tea 1 × 10 @7");
    for (rest, expected, prices) in [
        (
            "Total,,,200\nincl. 7% VAT",
            "Chair 2 × 100 @7",
            Some(Prices::Gross),
        ),
        ("Total care,1,,5", "Chair 2 × 100 | Total care 1 × 5", None),
        (
            "Subtotal,,,200\nDiscount,,,0.00\nVAT,,7%,14\nTotal,,,214",
            "Chair 2 × 100 @7",
            None,
        ),
        (
            "Total,,,200\nincl. 25% VAT,,,40",
            "Chair 2 × 100 @25",
            Some(Prices::Gross),
        ),
        (
            "Total incl. VAT,,,200",
            "Chair 2 × 100",
            Some(Prices::Gross),
        ),
        (
            "Discount,,,-20\nTotal,,,180",
            "Chair 2 × 100 | Discount 1 × -20",
            None,
        ),
        (
            "Subtotal seats,,,200\nDesk,1,50,50\nSubtotal,,,50\nTotal,,,250",
            "Chair 2 × 100 | Desk 1 × 50",
            None,
        ),
    ] {
        let text = format!("{CHAIR}{rest}");
        assert_eq!(rows(text.as_bytes()), expected);
        assert_eq!(
            sheet::read(text.as_bytes()).expect(rest).prices,
            prices,
            "{rest}"
        );
    }
}

#[test]
fn unexpected_rows_among_the_totals_are_rejected() {
    let paid = format!("{SITE}Acompte versé;;;300,00 €\nReste à payer;;;900,00 €");
    assert_rejected(&[(&paid, "row 6, column D (Total HT)", "on the invoice")]);
    for (rest, start, end) in [
        (
            "Subtotal,,,200\nDiscount,,,20.00\nTotal,,,180",
            "row 4, column D",
            "correct the totals",
        ),
        (
            "Discount 10%,,,20.00",
            "row 3, column D",
            "correct the totals",
        ),
        ("Deposit,,,20.00", "row 3, column D", "on the invoice"),
        (
            "Subtotal,,,200\nShipping,,,5\nTotal,,,205",
            "row 4, column D",
            "remove the row",
        ),
        (
            "Total,,,200\nVoucher,1,5,5",
            "row 4, column D",
            "remove the row",
        ),
        (
            "Goodwill,,,20\nTotal,,,180",
            "row 4, column D",
            "remove this row",
        ),
        ("VAT,,,14", "row 3, column D", "`VAT %`"),
        ("VAT 7%,,,7\nVAT 19%,,,19", "row 3", "`VAT %`"),
        ("VAT 7%,,,38", "row 3, column D", "their rates"),
    ] {
        assert_rejected(&[(&format!("{CHAIR}{rest}"), start, end)]);
    }
}

#[test]
fn quantity_and_price_column_aliases_are_recognized() {
    for (text, expected) in [
        (
            "Artikel;Menge;Preis;Preiseinheit\nSchraube;500;4,50;100",
            "Schraube 500 × 0.045",
        ),
        (
            "Artikel;Menge;Preis/Einheit\nSchraube;500;4,50",
            "Schraube 500 × 4.5",
        ),
        (
            "Item,Qty,Price (per 1000)\nBolt,500,4.50",
            "Bolt 500 × 0.0045",
        ),
        (
            "Artikel;Menge;Preis je 100 Stk\nSchraube;500;4,50",
            "Schraube 500 × 0.045",
        ),
        ("Item,Unit price (old),Price\nBolt,2,3", "Bolt 1 × 3"),
        ("Item,Qty ordered,Unit price\nBolt,12,2.50", "Bolt 12 × 2.5"),
        ("Leistung;Nächte;Preis\nZimmer;3;80", "Zimmer 3 C62 × 80"),
        ("Pos.,Item,Price\n1,Bolt,2", "Bolt 1 × 2"),
        (
            "Tätigkeit;Stunden;Stundensatz\nBeratung;1:30;90,00",
            "Beratung 1.5 HUR × 90",
        ),
        ("Désignation;Nb jours;TJM\nDev;12;500", "Dev 12 DAY × 500"),
        (
            "Description,Duration (h),Duration (decimal),Billable Rate (EUR),Billable Amount (EUR)\nLayout,00:20:00,0.33,90.00,30.00",
            "Layout 0.333333 HUR × 90",
        ),
        (
            "Task,Hours,Billable Rate,Cost Rate,Currency\nDesign,2,90,40,Euro - EUR",
            "Design 2 HUR × 90",
        ),
        (
            "Item,Qty,Price,VAT amount\nBook,2,20.00,2.80",
            "Book 2 × 20 @7",
        ),
        ("Item,Price,VAT\nBook,200.00,20", "Book 1 × 200 @20"),
    ] {
        assert_eq!(rows(text.as_bytes()), expected, "{text}");
    }
}

#[test]
fn ambiguous_column_is_rejected() {
    assert_rejected(&[
        (
            "Item,Qty,Price,Tax\nBook,2,20.00,7.60\nPen,1,50.00,9.50",
            "row 2, column D",
            "`VAT amount`",
        ),
        (
            "Item,Price,Tax\nPen,50.00,10.00",
            "row 2, column C",
            "`VAT amount`",
        ),
        (
            "Item,Price,VAT amount\nPen,50.00,1.23",
            "row 2, column C",
            "`VAT %`",
        ),
        (
            "Item,Crates,Price\nBolt,12,2.50",
            "row 2, column B",
            "remove this one",
        ),
        (
            "Item,Seats,Months,Price\nPlan,5,12,9",
            "row 2, column C",
            "`Total`",
        ),
        (
            "Item,Qty (kg),Price per 100 g\nTea,2,4",
            "row 2, column C",
            "remove this column",
        ),
        ("Item,Days,Price\nWork,1:30,4", "row 2, column B", "3 hours"),
        (
            "Thing,Qty,Price\nTea,2,4",
            "no header row found: row 1 has no column for the items",
            "`Description`",
        ),
    ]);
}
