//! The rules of Peppol BIS Billing 3.0 for all countries, some of which XRechnung has adopted.

use super::{
    german,
    invoice::{
        ABSENT, BUYER, Invoice, MANDATE, MEANS_CODE, PAYMENT_MEANS, Path, SELLER, TYPE_CODE,
        has_text,
    },
    participant,
};
use crate::{
    checker::Stated,
    codes::{ALLOWANCE_REASONS, CHARGE_REASONS, CURRENCIES, MEDIA_TYPES, TAX_POINTS},
    data::{RuleId, Severity},
    model::{INVOICED_OBJECT, TENDER},
    names::{
        attribute::{currencyID, format, mimeCode, schemeID, unitCode},
        cii, ubl,
    },
    value,
    xml::Node,
};
use rust_decimal::Decimal;

const PROCESS: Path = [
    "ProfileID",
    "ExchangedDocumentContext/BusinessProcessSpecifiedDocumentContextParameter/ID",
];
const CURRENCY: Path = ["DocumentCurrencyCode", "InvoiceCurrencyCode"];
const ADJUSTMENT: Path = ["AllowanceCharge", "SpecifiedTradeAllowanceCharge"];
const INDICATOR: Path = ["ChargeIndicator", "ChargeIndicator/Indicator"];
const AMOUNT: Path = ["Amount", "ActualAmount"];
const LINE_SETTLEMENT: Path = [".", "SpecifiedLineTradeSettlement"];
const QUANTITY: Path = [
    "InvoicedQuantity|CreditedQuantity",
    "SpecifiedLineTradeDelivery/BilledQuantity",
];
const NET_PRICE: Path = [
    "Price/PriceAmount",
    "SpecifiedLineTradeAgreement/NetPriceProductTradePrice/ChargeAmount",
];

const INVOICE_TYPES: [&str; 26] = [
    "71", "80", "82", "84", "102", "218", "219", "326", "331", "380", "382", "383", "384", "386",
    "388", "393", "395", "553", "575", "623", "780", "817", "870", "875", "876", "877",
];
const CREDIT_NOTE_TYPES: [&str; 5] = ["81", "83", "381", "396", "532"];

/// The exemption reason codes that imply a VAT category, each with its rule.
const EXEMPTIONS: [(&str, &str, RuleId); 8] = [
    ("VATEX-EU-G", "G", "PEPPOL-EN16931-P0104"),
    ("VATEX-EU-O", "O", "PEPPOL-EN16931-P0105"),
    ("VATEX-EU-IC", "K", "PEPPOL-EN16931-P0106"),
    ("VATEX-EU-AE", "AE", "PEPPOL-EN16931-P0107"),
    ("VATEX-EU-D", "E", "PEPPOL-EN16931-P0108"),
    ("VATEX-EU-F", "E", "PEPPOL-EN16931-P0109"),
    ("VATEX-EU-I", "E", "PEPPOL-EN16931-P0110"),
    ("VATEX-EU-J", "E", "PEPPOL-EN16931-P0111"),
];

/// The profile on whose behalf the shared rules run. The two differ in details.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Edition {
    Peppol,
    Xrechnung,
}

/// The rules that Peppol and XRechnung share.
struct CommonRules<'a> {
    invoice: Invoice<'a>,
    edition: Edition,
    /// The tolerance of computed amounts.
    tolerance: Decimal,
}

/// Runs the rules of Peppol.
pub(super) fn check(invoice: &Invoice<'_>) {
    let is_german = [SELLER, BUYER]
        .into_iter()
        .all(|party| invoice.country(party) == "DE");
    CommonRules::new(invoice, Edition::Peppol).check();
    document_type(invoice);
    references(invoice);

    let currency = invoice.first(invoice.settlement, CURRENCY).map(Node::text);
    for node in invoice.document.nodes() {
        identifier(invoice, node);
        code(invoice, node);
        amount_currency(invoice, node, currency);
    }

    if invoice.is_ubl() && is_german {
        german::check_for_peppol(invoice);
        return;
    }
    let check = invoice.check;
    let notes = invoice.all(invoice.root, ["Note", "ExchangedDocument/IncludedNote"]);
    check.forbid(
        "PEPPOL-EN16931-R002",
        invoice
            .root
            .select("ExchangedDocument/IncludedNote/SubjectCode"),
    );
    check.at_most_one("PEPPOL-EN16931-R002", notes.into_iter());
    let codes = invoice.root.select("InvoiceTypeCode").into_iter();
    check.forbid(
        "PEPPOL-EN16931-P0112",
        codes.filter(|code| matches!(code.trimmed(), "326" | "384")),
    );
}

/// Runs the rules that XRechnung has adopted.
pub(super) fn check_adopted(invoice: &Invoice<'_>) {
    invoice.check.adapted(
        |inner| {
            CommonRules::new(&Invoice::new(inner, invoice.document), Edition::Xrechnung).check()
        },
        |rule, severity| match rule {
            "PEPPOL-EN16931-R120" => Some((rule, Severity::Warning)),
            _ => Some((rule, severity)),
        },
    );
}

impl<'a> CommonRules<'a> {
    fn new(invoice: &Invoice<'a>, edition: Edition) -> Self {
        let is_coarse =
            edition == Edition::Xrechnung && invoice.text(invoice.settlement, CURRENCY) == "HUF";
        Self {
            invoice: *invoice,
            edition,
            tolerance: Decimal::new(if is_coarse { 50 } else { 2 }, 2),
        }
    }

    fn check(&self) {
        let invoice = &self.invoice;
        self.header();
        self.tax_totals();
        self.periods();
        for adjustment in invoice.all(invoice.settlement, ADJUSTMENT) {
            self.adjustment(adjustment);
        }
        for line in invoice.lines() {
            self.line(line);
            self.price(line);
        }

        if invoice.is_ubl() || self.edition == Edition::Xrechnung {
            let is_empty = |node: &Node<'_>| {
                node.children().next().is_none()
                    && node.trimmed().is_empty()
                    && node.symbol() != cii::ApplicableHeaderTradeDelivery
            };
            invoice.check.forbid(
                "PEPPOL-EN16931-R008",
                invoice.document.nodes().filter(is_empty),
            );
        }
    }

    fn header(&self) {
        let invoice = &self.invoice;
        invoice.require_present("PEPPOL-EN16931-R001", invoice.root, PROCESS);
        for (path, rule) in [
            (BUYER, "PEPPOL-EN16931-R010"),
            (SELLER, "PEPPOL-EN16931-R020"),
        ] {
            for party in invoice.all(invoice.agreement, path) {
                invoice.require_present(
                    rule,
                    party,
                    ["EndpointID", "URIUniversalCommunication/URIID"],
                );
            }
        }

        let has_mandate = invoice.has(invoice.settlement, [ABSENT, MANDATE]);
        for means in invoice.all(invoice.settlement, PAYMENT_MEANS) {
            if matches!(invoice.text(means, MEANS_CODE), "49" | "59") && !has_mandate {
                invoice.require_present(
                    "PEPPOL-EN16931-R061",
                    means,
                    ["PaymentMandate/ID", ABSENT],
                );
            }
        }
    }

    fn tax_totals(&self) {
        let invoice = &self.invoice;
        let Invoice {
            check, settlement, ..
        } = *invoice;
        let currency = invoice.text(settlement, CURRENCY);
        let tax_currency = invoice.first(settlement, ["TaxCurrencyCode"; 2]);
        let amounts = invoice.all(
            settlement,
            [
                "TaxTotal/TaxAmount",
                "SpecifiedTradeSettlementHeaderMonetarySummation/TaxTotalAmount",
            ],
        );
        let in_currency = |code: &str| {
            let own = amounts
                .iter()
                .filter(|amount| amount.attribute(currencyID) == Some(code));
            own.filter_map(|amount| value::decimal(amount.text()))
                .collect::<Vec<_>>()
        };

        let own = in_currency(currency);
        let (main_count, other_count) = if invoice.is_ubl() {
            let totals = settlement.select("TaxTotal");
            let detailed = totals
                .iter()
                .filter(|total| total.has([ubl::TaxSubtotal]))
                .count();
            (detailed, totals.len() - detailed)
        } else {
            let codes = amounts
                .iter()
                .filter_map(|amount| amount.attribute(currencyID));
            (own.len(), codes.filter(|code| *code != currency).count())
        };
        let is_omitted = main_count == 0 && !invoice.is_ubl() && self.edition == Edition::Xrechnung;
        check.require(
            "PEPPOL-EN16931-R053",
            settlement,
            main_count == 1 || is_omitted,
        );
        check.require(
            "PEPPOL-EN16931-R054",
            settlement,
            other_count == usize::from(tax_currency.is_some()),
        );

        let Some(tax_currency) = tax_currency else {
            return;
        };
        let converted = in_currency(tax_currency.trimmed());
        let both =
            |test: &dyn Fn(&Decimal) -> bool| own.iter().any(test) && converted.iter().any(test);
        // In UBL, zero goes with either sign.
        let has_same_sign = both(&|amount| *amount >= Decimal::ZERO)
            || both(&|amount| *amount < Decimal::ZERO || (invoice.is_ubl() && amount.is_zero()));
        check.require(
            "PEPPOL-EN16931-R005",
            tax_currency,
            tax_currency.trimmed() != currency,
        );
        check.require(
            "PEPPOL-EN16931-R055",
            tax_currency,
            has_same_sign || is_omitted,
        );
    }

    fn periods(&self) {
        let invoice = &self.invoice;
        let start = [
            "InvoicePeriod/StartDate",
            "BillingSpecifiedPeriod/StartDateTime/DateTimeString",
        ];
        let end = [
            "InvoicePeriod/EndDate",
            "BillingSpecifiedPeriod/EndDateTime/DateTimeString",
        ];
        let first = invoice.first(invoice.settlement, start);
        let last = invoice.first(invoice.settlement, end);
        let is_ordered = |earlier: Node<'_>, later: Node<'_>| {
            if invoice.is_ubl() {
                value::date(earlier.text()) <= value::date(later.text())
            } else {
                earlier.text() <= later.text()
            }
        };

        for line in invoice
            .lines()
            .into_iter()
            .flat_map(|line| invoice.all(line, LINE_SETTLEMENT))
        {
            if let Some((first, own)) = first.zip(invoice.first(line, start)) {
                invoice
                    .check
                    .require("PEPPOL-EN16931-R110", own, is_ordered(first, own));
            }
            if let Some((last, own)) = last.zip(invoice.first(line, end)) {
                invoice
                    .check
                    .require("PEPPOL-EN16931-R111", own, is_ordered(own, last));
            }
        }
    }

    /// Asserts that an amount, which is 0 if it is missing, is within the tolerance of the expected one.
    fn require_close(&self, rule: RuleId, stated: Stated<'_>, expected: Option<Decimal>) {
        let difference =
            expected.and_then(|expected| expected.checked_sub(stated.value.unwrap_or_default()));
        if difference.is_none_or(|difference| difference.abs() > self.tolerance) {
            self.invoice.check.fail_number(
                rule,
                stated,
                expected.map(|expected| value::round(expected, 4)),
            );
        }
    }

    fn indicator(&self, adjustment: Node<'a>) {
        let is_word = matches!(self.invoice.text(adjustment, INDICATOR), "true" | "false");
        self.invoice
            .check
            .require("PEPPOL-EN16931-R043", adjustment, is_word);
    }

    fn adjustment(&self, node: Node<'a>) {
        let invoice = &self.invoice;
        let percent = invoice.number(node, ["MultiplierFactorNumeric", "CalculationPercent"]);
        match (percent, invoice.number(node, ["BaseAmount", "BasisAmount"])) {
            (Some(_), None) => invoice.check.fail("PEPPOL-EN16931-R041", node),
            (None, Some(_)) => invoice.check.fail("PEPPOL-EN16931-R042", node),
            (None, None) => self.indicator(node),
            (Some(percent), Some(base)) => {
                let expected = base
                    .checked_mul(percent)
                    .map(|product| product / Decimal::ONE_HUNDRED);
                self.require_close(
                    "PEPPOL-EN16931-R040",
                    Stated::new(node, invoice.first(node, AMOUNT)),
                    expected,
                );
                self.indicator(node);
            }
        }
    }

    fn line(&self, line: Node<'a>) {
        let invoice = &self.invoice;
        let settlement = invoice.first(line, LINE_SETTLEMENT).unwrap_or(line);
        let adjustments = invoice.all(settlement, ADJUSTMENT);
        adjustments.iter().for_each(|node| self.adjustment(*node));
        let total = |indicator: &str| {
            let own = adjustments
                .iter()
                .filter(|node| invoice.text(**node, INDICATOR) == indicator);
            value::cents(own.filter_map(|node| invoice.number(*node, AMOUNT)).sum())
        };

        let base = |path| {
            invoice
                .number(line, path)
                .filter(|quantity| !quantity.is_zero())
        };
        let of_net = base([
            "Price/BaseQuantity",
            "SpecifiedLineTradeAgreement/NetPriceProductTradePrice/BasisQuantity",
        ]);
        let of_gross = base([
            ABSENT,
            "SpecifiedLineTradeAgreement/GrossPriceProductTradePrice/BasisQuantity",
        ]);
        let base = of_net.or(of_gross.filter(|_| self.edition == Edition::Xrechnung));
        let price = invoice.number(line, NET_PRICE).unwrap_or_default();
        let expected = price
            .checked_div(base.unwrap_or(Decimal::ONE))
            .and_then(|price| {
                price.checked_mul(invoice.number(line, QUANTITY).unwrap_or(Decimal::ONE))
            })
            .and_then(|amount| amount.checked_add(total("true") - total("false")));
        let amount = [
            "LineExtensionAmount",
            "SpecifiedTradeSettlementLineMonetarySummation/LineTotalAmount",
        ];
        self.require_close(
            "PEPPOL-EN16931-R120",
            Stated::new(line, invoice.first(settlement, amount)),
            expected,
        );

        let references = invoice.all(
            settlement,
            ["DocumentReference", "AdditionalReferencedDocument"],
        );
        let is_of_object =
            |node: &Node<'_>| has_text(*node, "DocumentTypeCode|TypeCode", INVOICED_OBJECT);
        invoice.check.require(
            "PEPPOL-EN16931-R101",
            line,
            references.is_empty() || references.iter().any(is_of_object),
        );
        if self.edition == Edition::Peppol {
            let counted = references
                .into_iter()
                .filter(|node| invoice.is_ubl() || is_of_object(node));
            invoice.check.at_most_one("PEPPOL-EN16931-R100", counted);
        }
    }

    fn price(&self, line: Node<'a>) {
        let invoice = &self.invoice;
        let check = invoice.check;
        let quantity = invoice.first(line, QUANTITY);
        let bases = "SpecifiedLineTradeAgreement/NetPriceProductTradePrice|GrossPriceProductTradePrice/BasisQuantity";
        for base in invoice.all(line, ["Price/BaseQuantity", bases]) {
            let is_positive =
                value::decimal(base.text()).is_some_and(|number| number > Decimal::ZERO);
            check.require("PEPPOL-EN16931-R121", base, is_positive);
            if let Some(unit) = base.attribute(unitCode) {
                let is_same = quantity.map_or(invoice.is_ubl(), |quantity| {
                    quantity.attribute(unitCode) == Some(unit)
                });
                check.require("PEPPOL-EN16931-R130", base, is_same);
            }
        }

        let applied = "SpecifiedLineTradeAgreement/NetPriceProductTradePrice|GrossPriceProductTradePrice/AppliedTradeAllowanceCharge";
        line.select(applied)
            .into_iter()
            .for_each(|node| self.indicator(node));
        if !invoice.is_ubl() && self.edition == Edition::Peppol {
            return;
        }

        let net = invoice.number(line, NET_PRICE);
        for gross in invoice.all(
            line,
            [
                "Price/AllowanceCharge",
                "SpecifiedLineTradeAgreement/GrossPriceProductTradePrice",
            ],
        ) {
            let discount = invoice.number(
                gross,
                ["Amount", "AppliedTradeAllowanceCharge/ActualAmount"],
            );
            let indicators = invoice.all(
                gross,
                [
                    "ChargeIndicator",
                    "AppliedTradeAllowanceCharge/ChargeIndicator/Indicator",
                ],
            );
            let is_discount = indicators
                .iter()
                .any(|indicator| indicator.trimmed() == "false");
            check.require(
                "PEPPOL-EN16931-R044",
                gross,
                is_discount || (!invoice.is_ubl() && discount.is_none()),
            );
            if let Some(price) = invoice.number(gross, ["BaseAmount", "ChargeAmount"]) {
                check.require(
                    "PEPPOL-EN16931-R046",
                    gross,
                    net == Some(price - discount.unwrap_or_default()),
                );
            }
        }
    }
}

fn document_type(invoice: &Invoice<'_>) {
    let Invoice { check, root, .. } = *invoice;
    let process = invoice
        .text(root, PROCESS)
        .split_once("urn:fdc:peppol.eu:2017:poacc:billing:");
    let number = process
        .and_then(|(_, rest)| rest.split_once(":1.0"))
        .map(|(number, _)| number);
    let is_known = number.is_some_and(|number| {
        number.len() == 2 && number.bytes().all(|byte| byte.is_ascii_digit())
    });
    check.require("PEPPOL-EN16931-R007", root, is_known);
    if number != Some("01") {
        return;
    }

    for code in invoice.all(root, TYPE_CODE) {
        let is_invoice = INVOICE_TYPES.contains(&code.trimmed());
        let is_credit_note = CREDIT_NOTE_TYPES.contains(&code.trimmed());
        match code.symbol() {
            ubl::CreditNoteTypeCode => check.require("PEPPOL-EN16931-P0101", code, is_credit_note),
            ubl::InvoiceTypeCode => check.require("PEPPOL-EN16931-P0100", code, is_invoice),
            _ => check.require("PEPPOL-EN16931-P0100", code, is_invoice || is_credit_note),
        }
    }
}

fn references(invoice: &Invoice<'_>) {
    let Invoice {
        check, agreement, ..
    } = *invoice;
    let has_reference = invoice.has(agreement, ["BuyerReference"; 2])
        || invoice.has(
            agreement,
            [
                "OrderReference/ID",
                "BuyerOrderReferencedDocument/IssuerAssignedID",
            ],
        );
    check.require("PEPPOL-EN16931-R003", agreement, has_reference);

    let of_type = |code: &'static str| {
        let all = invoice.all(
            agreement,
            [
                "AdditionalDocumentReference",
                "AdditionalReferencedDocument",
            ],
        );
        all.into_iter()
            .filter(move |node| has_text(*node, "DocumentTypeCode|TypeCode", code))
    };
    if invoice.root.local_name() != "Invoice" {
        check.at_most_one("PEPPOL-EN16931-R080", of_type(TENDER));
    }
    if !invoice.is_ubl() {
        check.at_most_one("PEPPOL-EN16931-R006", of_type(INVOICED_OBJECT));
    }
}

fn identifier(invoice: &Invoice<'_>, node: Node<'_>) {
    let scheme = node.attribute(schemeID);
    let is_endpoint = match node.symbol() {
        ubl::EndpointID => scheme.is_some(),
        cii::URIID => [cii::SellerTradeParty, cii::BuyerTradeParty]
            .into_iter()
            .any(|party| node.is_in([party, cii::URIUniversalCommunication])),
        ubl::ID if node.is_in([ubl::PartyIdentification]) => false,
        ubl::CompanyID | cii::ID | cii::GlobalID => false,
        _ => return,
    };

    let scheme = scheme.unwrap_or_default();
    if is_endpoint && !participant::is_scheme(scheme) {
        invoice.check.fail_on("PEPPOL-EN16931-CL008", node, scheme);
    }
    if let Some(rule) = participant::violated_rule(scheme, node.text()) {
        invoice.check.fail_on(rule, node, node.text());
    }
}

fn code<'a>(invoice: &Invoice<'a>, node: Node<'a>) {
    let check = invoice.check;
    match node.local_name() {
        "EmbeddedDocumentBinaryObject" | "AttachmentBinaryObject" => {
            check.attribute_code("PEPPOL-EN16931-CL001", node, mimeCode, &MEDIA_TYPES);
        }
        "AllowanceCharge" | "SpecifiedTradeAllowanceCharge" => {
            for reason in invoice.all(node, ["AllowanceChargeReasonCode", "ReasonCode"]) {
                match invoice.text(node, INDICATOR) {
                    "false" => check.code("PEPPOL-EN16931-CL002", reason, &ALLOWANCE_REASONS),
                    "true" => check.code("PEPPOL-EN16931-CL003", reason, &CHARGE_REASONS),
                    _ => {}
                }
            }
        }
        "DescriptionCode" if node.is_in([ubl::InvoicePeriod]) => {
            check.code("PEPPOL-EN16931-CL006", node, &TAX_POINTS)
        }
        "IssueDate" | "DueDate" | "TaxPointDate" | "StartDate" | "EndDate"
        | "ActualDeliveryDate"
            if invoice.is_ubl() =>
        {
            check.require(
                "PEPPOL-EN16931-F001",
                node,
                node.text().len() == 10 && value::date(node.text()).is_some(),
            );
        }
        "DateTimeString" if node.symbol() == cii::DateTimeString => {
            let text = node.text();
            let is_date = text.len() == 8
                && text.starts_with("20")
                && text.bytes().all(|byte| byte.is_ascii_digit());
            check.require(
                "PEPPOL-EN16931-F001",
                node,
                is_date && node.attribute(format).map(str::trim_ascii) == Some("102"),
            );
        }
        "TaxCategory" => {
            let reason = node
                .first([ubl::TaxExemptionReasonCode])
                .map_or("", Node::text);
            if let Some((_, category, rule)) = EXEMPTIONS
                .iter()
                .find(|(code, ..)| code.eq_ignore_ascii_case(reason))
            {
                check.require(rule, node, invoice.text(node, ["ID"; 2]) == *category);
            }
        }
        _ => {}
    }
}

fn amount_currency(invoice: &Invoice<'_>, node: Node<'_>, invoice_currency: Option<&str>) {
    use ubl::*;
    let currency = node.attribute(currencyID);
    let may_differ = match node.symbol() {
        cii::TaxTotalAmount if currency.is_some() => true,
        TaxAmount => {
            let parent = node.parent();
            parent
                .is_some_and(|parent| parent.symbol() != TaxSubtotal && !parent.has([TaxSubtotal]))
        }
        Amount
        | BaseAmount
        | PriceAmount
        | TaxableAmount
        | LineExtensionAmount
        | TaxExclusiveAmount
        | TaxInclusiveAmount
        | AllowanceTotalAmount
        | ChargeTotalAmount
        | PrepaidAmount
        | PayableRoundingAmount
        | PayableAmount => false,
        _ => return,
    };
    invoice.check.require(
        "PEPPOL-EN16931-R051",
        node,
        may_differ || (currency.is_some() && currency == invoice_currency),
    );

    // Peppol's list is that of an earlier release of EN 16931.
    let code = currency.unwrap_or_default();
    let is_listed = match code {
        "ANG" | "BGN" | "STN" => true,
        "CNH" | "STD" | "XCG" => false,
        _ => CURRENCIES.contains(invoice.check.syntax(), code),
    };
    if !is_listed {
        invoice.check.fail_on("PEPPOL-EN16931-CL007", node, code);
    }
}
