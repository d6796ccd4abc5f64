//! UBL and CII: what is written is valid and is read back, and what others wrote is read.

use crate::{arithmetic, bytes, documents::*, entries, number};
use holdfast_fixtures::{public, skip};
use holdfast_invoice::*;
use std::{path::Path, process::Command};

const SAXON: &str = "HOLDFAST_SAXON";

type Write = fn(&Document) -> String;
const SYNTAXES: [(&str, Write); 2] = [("ubl", ubl::write), ("cii", cii::write)];

/// Removes the facts that neither syntax holds.
fn representable(mut document: Document) -> Document {
    for line in &mut document.lines {
        line.gross = None;
    }
    let of_lines = document
        .lines
        .iter_mut()
        .flat_map(|line| &mut line.adjustments);
    for adjustment in of_lines.chain(&mut document.adjustments) {
        adjustment.gross = None;
    }
    if document.taxes[0].tax.category == Category::OutsideScope {
        document.seller.vat_id = None;
        document.buyer.vat_id = None;
    }
    document
}

#[test]
fn documents_round_trip_in_each_syntax() {
    for (name, document) in named().into_iter().chain(random(200)) {
        for (syntax, write) in SYNTAXES {
            assert_eq!(
                read(write(&document).as_bytes()),
                Ok(representable(document.clone())),
                "{name} in {syntax}"
            );
        }
    }
}

#[test]
fn writers_add_required_fields_and_drop_forbidden_ones() {
    for (_, write) in SYNTAXES {
        let found = read(write(&untidy()).as_bytes()).expect("a document");
        let reasons: Vec<_> = found
            .adjustments
            .iter()
            .flat_map(|adjustment| adjustment.reason.as_deref())
            .collect();
        assert_eq!(reasons, ["Rabatt", "Rabatt", "Zuschlag"]);
        assert_eq!(found.notes, ["bell here"]);
        assert_eq!(found.seller.address.street.as_deref(), Some("a\nb\nc, d"));
        assert_eq!(found.seller.id.as_deref(), Some("12/345/67890"));
        assert_eq!((found.buyer.tax_number, found.buyer.legal), (None, None));
        assert_eq!(found.lines[1].unit, "C62");
        assert!(found.taxes.iter().all(|total| total.tax.reason.is_none()));
    }
}

#[test]
fn generated_xml_passes_the_schemas_and_the_official_rules() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let Some(home) = std::env::var_os(SAXON) else {
        return skip(&format!(
            "invoices: {SAXON} does not name saxonche and lxml"
        ));
    };
    let (Some(rules), Some(_), Some(_)) =
        (public("en16931"), public("factur-x"), public("iso20022"))
    else {
        return;
    };
    let directory = tempfile::tempdir().expect("a folder");
    for (name, document) in [named(), random(40), vec![("untidy".into(), untidy())]].concat() {
        for (syntax, write) in SYNTAXES {
            let file = directory.path().join(format!("{name}.{syntax}.xml"));
            std::fs::write(file, write(&document)).expect("a file");
        }
    }
    let output = Command::new(Path::new(&home).join("bin/python"))
        .arg(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/tests/invoice/check.py"
        ))
        .args([&rules.join(".."), directory.path()])
        .output()
        .expect("Python runs");
    let [complaints, errors] =
        [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    assert!(
        output.status.success() && complaints.is_empty(),
        "{complaints}{errors}"
    );
}

#[test]
fn the_official_examples_are_read_with_their_totals() {
    let Some(examples) = public("en16931/examples") else {
        return;
    };
    let files = [
        entries(&examples.join("ubl")),
        entries(&examples.join("cii")),
    ]
    .concat();
    assert_eq!(files.len(), 33);
    for file in files {
        let name = file.display();
        let document = read(&bytes(&file)).unwrap_or_else(|error| panic!("{name}: {error}"));
        let totals = document.totals;
        assert_eq!(
            totals.lines,
            document.lines.iter().map(|line| line.amount).sum::<i64>(),
            "{name}"
        );
        assert_eq!(
            totals.tax,
            document.taxes.iter().map(|total| total.amount).sum::<i64>(),
            "{name}"
        );
        assert_eq!(
            totals.net,
            totals.lines - totals.discounts + totals.charges,
            "{name}"
        );
        assert_eq!(
            totals.payable,
            totals.net + totals.tax - totals.prepaid + totals.rounding,
            "{name}"
        );
        assert!(
            !document.seller.name.is_empty() && !document.buyer.address.country.is_empty(),
            "{name}"
        );
    }
    for case in arithmetic::known("invoices") {
        let file = examples
            .join("ubl")
            .join(case["file"].as_str().expect("a name"));
        assert_eq!(
            read(&bytes(&file)).map(|document| document.totals),
            Ok(arithmetic::known_totals(&case))
        );
    }
}

const MINIMUM: &str = r#"<CrossIndustryInvoice>
<ExchangedDocument><ID>A-1</ID><TypeCode>261</TypeCode>
  <IssueDateTime><DateTimeString format="102">20270201</DateTimeString></IssueDateTime></ExchangedDocument>
<SupplyChainTradeTransaction>
  <ApplicableHeaderTradeAgreement>
    <SellerTradeParty><Name>Atelier Lumen</Name></SellerTradeParty><BuyerTradeParty><Name>Kreis Druck</Name></BuyerTradeParty>
  </ApplicableHeaderTradeAgreement>
  <ApplicableHeaderTradeSettlement><InvoiceCurrencyCode>EUR</InvoiceCurrencyCode>
    <SpecifiedTradeSettlementHeaderMonetarySummation>
      <TaxBasisTotalAmount>100</TaxBasisTotalAmount>
      <TaxTotalAmount currencyID="CHF">18.70</TaxTotalAmount><TaxTotalAmount currencyID="EUR">20.0</TaxTotalAmount>
      <GrandTotalAmount>120.00</GrandTotalAmount><DuePayableAmount>120.00</DuePayableAmount>
    </SpecifiedTradeSettlementHeaderMonetarySummation>
  </ApplicableHeaderTradeSettlement>
</SupplyChainTradeTransaction></CrossIndustryInvoice>"#;

#[test]
fn the_profile_minimum_has_totals_without_lines() {
    let Document {
        kind,
        lines,
        totals,
        ..
    } = read(MINIMUM.as_bytes()).expect("a document");
    assert_eq!((kind, lines.len()), (Kind::CreditNote, 0));
    assert_eq!(
        [totals.lines, totals.net, totals.tax, totals.payable],
        [10_000, 10_000, 2_000, 12_000]
    );
}

#[test]
fn price_is_divided_by_the_base_quantity() {
    let written = ubl::write(&document(usual_basis()));
    let xml = written.replace(
        "</cbc:PriceAmount>",
        "</cbc:PriceAmount><cbc:BaseQuantity>100</cbc:BaseQuantity>",
    );
    assert_eq!(
        read(xml.as_bytes()).expect("a document").lines[0].price,
        number("0.1999")
    );
}

#[test]
fn an_error_names_the_element_and_its_line() {
    for (from, to, expected) in [
        (
            "20270201",
            "2027-02-01",
            "line 3, element DateTimeString: `2027-02-01` is not a valid date",
        ),
        (
            ">100<",
            ">1,00<",
            "line 10, element TaxBasisTotalAmount: `1,00` is not a valid number",
        ),
        (
            ">100<",
            ">1.005<",
            "line 10, element TaxBasisTotalAmount: 1.005 is not a valid amount in EUR",
        ),
        (
            "<ID>A-1</ID>",
            "",
            "line 2, element ExchangedDocument: ID is missing",
        ),
        (
            "CrossIndustryInvoice",
            "Order",
            "line 1, element Order: this is not an e-invoice",
        ),
        (
            "Kreis Druck",
            "Kreis & Druck",
            "line 6: the XML is not well-formed",
        ),
    ] {
        let error = read(MINIMUM.replace(from, to).as_bytes())
            .expect_err(to)
            .to_string();
        assert!(error.starts_with(expected), "{error}");
    }
}
