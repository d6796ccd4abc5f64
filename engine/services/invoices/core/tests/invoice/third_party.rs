//! E-invoices as other programs write them, with the terms of EN 16931 that the service never writes itself.

use holdfast_invoice::read;
use holdfast_money::Number;
use serde_json::{Value, json};

/// Minimal invoices. The comments mark where a case inserts elements.
const UBL: &str = "<Invoice><ID>7</ID><IssueDate>2027-01-31</IssueDate><InvoiceTypeCode>380</InvoiceTypeCode>\
    <DocumentCurrencyCode>EUR</DocumentCurrencyCode><!--root-->\
    <AccountingSupplierParty><Party><!--seller--><PartyName><Name>Seller</Name></PartyName></Party></AccountingSupplierParty>\
    <AccountingCustomerParty><Party><PartyName><Name>Buyer</Name></PartyName></Party></AccountingCustomerParty>\
    <TaxTotal><TaxAmount>1.90</TaxAmount></TaxTotal>\
    <LegalMonetaryTotal><LineExtensionAmount>10</LineExtensionAmount><TaxExclusiveAmount>10</TaxExclusiveAmount>\
    <TaxInclusiveAmount>11.90</TaxInclusiveAmount><PayableAmount>11.90</PayableAmount></LegalMonetaryTotal>\
    <InvoiceLine><!--line--><InvoicedQuantity>2</InvoicedQuantity><LineExtensionAmount>10</LineExtensionAmount>\
    <Item><Name>Tea</Name><ClassifiedTaxCategory><ID>S</ID><Percent>19</Percent></ClassifiedTaxCategory></Item>\
    <Price><PriceAmount>5</PriceAmount><!--price--></Price></InvoiceLine></Invoice>";
const CII: &str = "<CrossIndustryInvoice><ExchangedDocument><ID>7</ID><TypeCode>380</TypeCode>\
    <IssueDateTime><DateTimeString>20270131</DateTimeString></IssueDateTime></ExchangedDocument><SupplyChainTradeTransaction>\
    <ApplicableHeaderTradeAgreement><SellerTradeParty><Name>Seller</Name><!--seller--></SellerTradeParty>\
    <BuyerTradeParty><Name>Buyer</Name></BuyerTradeParty></ApplicableHeaderTradeAgreement>\
    <ApplicableHeaderTradeSettlement><InvoiceCurrencyCode>EUR</InvoiceCurrencyCode><!--root-->\
    <SpecifiedTradeSettlementHeaderMonetarySummation><TaxBasisTotalAmount>10</TaxBasisTotalAmount><!--totals-->\
    <TaxTotalAmount>1.90</TaxTotalAmount><GrandTotalAmount>11.90</GrandTotalAmount><DuePayableAmount>11.90</DuePayableAmount>\
    </SpecifiedTradeSettlementHeaderMonetarySummation></ApplicableHeaderTradeSettlement>\
    </SupplyChainTradeTransaction></CrossIndustryInvoice>";

/// A text of the file, its replacement, and the fields of the document or words of the error.
type Case = (&'static str, String, Result<Value, &'static str>);

/// Writes nested elements with `content` in the innermost.
fn element(path: &str, content: &str) -> String {
    path.rsplit('/').fold(content.to_owned(), |inner, name| {
        format!("<{name}>{inner}</{name}>")
    })
}

fn plain() -> Value {
    json!({
        "kind": "invoice", "number": "7", "issue_date": "2027-01-31", "foreign": null, "seller": {"name": "Seller"},
        "totals": {"lines": 1000, "net": 1000, "tax": 190, "payable": 1190},
    })
}

#[rustfmt::skip]
fn common_cases() -> Vec<Case> {
    vec![
        ("<!--root-->", String::new(), Ok(plain())),
        (">380<", ">389<".into(), Ok(json!({"kind": "invoice", "foreign": {"type_code": "389"}}))),
        (">380<", ">381<".into(), Ok(json!({"kind": "credit-note", "foreign": null}))),
        (">380<", ">261<".into(), Ok(json!({"kind": "credit-note", "foreign": {"type_code": "261"}}))),
        ("<ID>7</ID>", "<ID/>".into(), Ok(json!({"number": null}))),
        ("<ID>7</ID>", String::new(), Err("ID is missing")),
        (">1.90<", ">1.905<".into(), Err("1.905")),
        (">EUR<", ">EURO<".into(), Err("EURO")),
    ]
}

#[rustfmt::skip]
fn ubl_cases() -> Vec<Case> {
    let root = |xml: String, expected: Value| ("<!--root-->", xml, Ok(expected));
    let seller = |xml: &str, expected: Value| ("<!--seller-->", xml.to_owned(), Ok(json!({"seller": expected})));
    let line = |marker, xml: String, expected: Value| (marker, xml, Ok(json!({"lines": [expected]})));
    let means = |code| element("PaymentMeans/PaymentMeansCode", code);
    let mandate = element("PaymentMeans/PaymentMandate/ID", "M-1");
    let creditor = "<PartyIdentification><ID schemeID=\"SEPA\">DE98ZZZ</ID></PartyIdentification>";
    let charge = |indicator| element("AllowanceCharge", &(element("ChargeIndicator", indicator) + "<Amount>1</Amount>"));
    let scheme = |name, id| element("PartyTaxScheme", &(element("CompanyID", id) + &element("TaxScheme/ID", name)));
    vec![
        root(means("48"), json!({"foreign": {"is_paid_by_card": true, "direct_debit": null}})),
        root(means("58") + &mandate, json!({"foreign": null})),
        root(mandate.clone(), json!({"foreign": {"direct_debit": {"mandate": "M-1"}}})),
        root(means("59") + &element("PayeeParty", creditor), json!({"foreign": {"direct_debit": {"creditor": "DE98ZZZ"}}})),
        root(element("PayeeParty/PartyName/Name", "Factor"), json!({"foreign": {"payee": "Factor"}})),
        root(element("PayeeParty/PartyName/Name", "Seller"), json!({"foreign": null})),
        root(element("PaymentMeans/PayeeFinancialAccount/ID", "DE89 3704"), json!({"payment": {"iban": "DE893704"}})),
        root(element("PaymentMeans/PaymentDueDate", "2027-02-28"), json!({"due_date": "2027-02-28"})),
        root("<DueDate/><DueDate>2027-02-28+01:00</DueDate>".into(), json!({"due_date": "2027-02-28"})),
        root(element("InvoicePeriod/StartDate", "2027-01-01"), json!({"period": null})),
        root("<Note>#AAI# Thanks</Note><Note> </Note><Note>#1 in tea</Note>".into(), json!({"notes": ["Thanks", "#1 in tea"]})),
        root("<TaxTotal><TaxAmount currencyID=\"CHF\">2</TaxAmount></TaxTotal>".into(), plain()),
        root(charge("1"), json!({"adjustments": [{"is_charge": true, "amount": 100}]})),
        ("<!--root-->", charge("yes"), Err("neither true nor false")),
        ("<!--root-->", element("DueDate", "2027-02-281"), Err("DueDate")),
        seller(creditor, json!({"id": null})),
        seller("<EndpointID schemeID=\"EM\">a@seller.example</EndpointID>", json!({"email": "a@seller.example"})),
        seller("<EndpointID schemeID=\"9930\">DE1</EndpointID>", json!({"email": null})),
        seller(&(scheme("FC", "12/3") + &scheme("vat", "DE1")), json!({"vat_id": "DE1", "tax_number": "12/3"})),
        line("<!--line-->", element("Note", "Green"), json!({"description": "Green", "unit": "C62"})),
        line("<!--price-->", element("BaseQuantity", "100"), json!({"quantity": "2", "price": "0.05"})),
        line("<!--price-->", element("BaseQuantity", "0"), json!({"quantity": "2", "price": "5"})),
        line(">5<", ">-5<".into(), json!({"quantity": "-2", "price": "5"})),
        line(">5<", ">0<".into(), json!({"quantity": "2", "price": "0"})),
        ("<ID>S</ID>", "<ID>X</ID>".into(), Err("VAT categories")),
    ]
}

#[rustfmt::skip]
fn cii_cases() -> Vec<Case> {
    let root = |xml: String, expected: Value| ("<!--root-->", xml, Ok(expected));
    let seller = |xml: &str, expected: Value| ("<!--seller-->", xml.to_owned(), Ok(json!({"seller": expected})));
    let means = |path: &str, text| element(&format!("SpecifiedTradeSettlementPaymentMeans/{path}"), text);
    let registration = |scheme: &str, id: &str| element("SpecifiedTaxRegistration", &format!("<ID schemeID=\"{scheme}\">{id}</ID>"));
    vec![
        root(
            means("TypeCode", "59") + &means("PayerPartyDebtorFinancialAccount/IBANID", "DE02"),
            json!({"foreign": {"direct_debit": {"account": "DE02"}}}),
        ),
        root(
            means("TypeCode", "30") + &means("PayeePartyCreditorFinancialAccount/ProprietaryID", "12 34"),
            json!({"payment": {"iban": "1234"}, "foreign": null}),
        ),
        root(element("PayeeTradeParty/Name", "Factor"), json!({"foreign": {"payee": "Factor"}})),
        seller(&element("GlobalID", "400"), json!({"id": "400"})),
        seller(&(registration("FC", "12/3") + &registration("VA", "DE1")), json!({"vat_id": "DE1", "tax_number": "12/3"})),
        ("<!--totals-->", "<TaxTotalAmount currencyID=\"CHF\">2</TaxTotalAmount>".into(), Ok(plain())),
        ("20270131", "2027011".into(), Err("not a valid date")),
        ("20270131", "20270231".into(), Err("not a valid date")),
    ]
}

/// Returns whether `actual` has the fields of `expected`. A missing field counts as null.
fn has_fields(actual: &Value, expected: &Value) -> bool {
    let number = |value: &Value| value.as_str()?.parse::<Number>().ok();
    match expected {
        Value::Object(fields) => fields
            .iter()
            .all(|(name, field)| has_fields(&actual[name], field)),
        Value::Array(items) => {
            actual.as_array().map(Vec::len) == Some(items.len())
                && (items.iter().enumerate()).all(|(index, item)| has_fields(&actual[index], item))
        }
        _ => actual == expected || (number(actual).is_some() && number(actual) == number(expected)),
    }
}

fn assert_cases(file: &str, cases: Vec<Case>) {
    for (old, new, expected) in common_cases().into_iter().chain(cases) {
        let actual = read(file.replace(old, &new).as_bytes()).map(|document| json!(document));
        let agrees = match (&actual, &expected) {
            (Ok(document), Ok(fields)) => has_fields(document, fields),
            (Err(error), Err(words)) => error.to_string().contains(words),
            _ => false,
        };
        assert!(agrees, "{new}: expected {expected:?}, got {actual:?}");
    }
}

#[test]
fn ubl_of_other_programs_is_read() {
    assert_cases(UBL, ubl_cases());
}

#[test]
fn cii_of_other_programs_is_read() {
    assert_cases(CII, cii_cases());
}

#[test]
fn an_invoice_in_a_peppol_envelope_is_read() {
    let envelope = element("StandardBusinessDocument", &format!("<Header/>{UBL}"));
    let document = read(envelope.as_bytes()).expect("a document");
    assert!(has_fields(&json!(document), &plain()), "{document:?}");
}
