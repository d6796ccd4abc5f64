//! The rules of XRechnung's extension (BR-DEX), and of its profile for clean vehicles (BR-DE-CVD).

use super::invoice::{Invoice, has_text};
use crate::{
    checker::Stated,
    codes::{ADDRESS_SCHEMES, IDENTIFIER_SCHEMES, ITEM_CLASSIFICATIONS, MEDIA_TYPES},
    data::RuleId,
    names::{
        attribute::{currencyID, listID, mimeCode, schemeID},
        cii, ubl,
    },
    value,
    xml::Node,
};
use rust_decimal::Decimal;

/// The identifier schemes that the extension adds, for digital health applications.
const EXTRA_SCHEMES: [&str; 3] = ["XR01", "XR02", "XR03"];
const VEHICLE_CATEGORIES: [&str; 6] = ["M1", "M2", "M3", "N1", "N2", "N3"];
const VEHICLE_ATTRIBUTES: [&str; 3] = ["clean", "zero-emission", "other"];

pub(super) fn check(invoice: &Invoice<'_>) {
    let check = invoice.check;
    for node in invoice.document.nodes() {
        match node.local_name() {
            "EmbeddedDocumentBinaryObject" | "AttachmentBinaryObject" => {
                let media_type = node.attribute(mimeCode).unwrap_or_default();
                if media_type != "application/xml"
                    && !MEDIA_TYPES.contains(check.syntax(), media_type)
                {
                    check.fail_on("BR-DEX-01", node, media_type);
                }
            }
            "InvoiceLine" | "SubInvoiceLine" => sub_lines(invoice, node),
            "ParentLineID" => check.fail("BR-DEX-15", node),
            _ => scheme(invoice, node),
        }
    }
    if invoice.is_ubl() {
        third_party_payments(invoice);
    }
}

/// Returns the rule for the scheme of an identifier, if there is one.
fn scheme_rule(node: Node<'_>, scheme: &str) -> Option<RuleId> {
    let may_be_creditor =
        || node.is_below(ubl::AccountingSupplierParty) || node.is_below(ubl::PayeeParty);
    Some(match (node.parent()?.symbol(), node.symbol()) {
        (ubl::PartyIdentification, ubl::ID) if scheme == "SEPA" && may_be_creditor() => {
            return None;
        }
        (ubl::PartyIdentification, ubl::ID) => "BR-DEX-04",
        (ubl::PartyLegalEntity, ubl::CompanyID) => "BR-DEX-05",
        (ubl::StandardItemIdentification, ubl::ID)
        | (cii::SpecifiedTradeProduct, cii::GlobalID) => "BR-DEX-06",
        (_, ubl::EndpointID) | (cii::URIUniversalCommunication, cii::URIID) => "BR-DEX-07",
        (ubl::DeliveryLocation, ubl::ID) | (cii::ShipToTradeParty, cii::GlobalID) => "BR-DEX-08",
        (_, cii::GlobalID) => "BR-DEX-04",
        (_, cii::ID) if !node.is_below(cii::SpecifiedTaxRegistration) => "BR-DEX-05",
        _ => return None,
    })
}

fn scheme(invoice: &Invoice<'_>, node: Node<'_>) {
    let Some(scheme) = node.attribute(schemeID).map(str::trim_ascii) else {
        return;
    };
    let Some(rule) = scheme_rule(node, scheme) else {
        return;
    };

    let list = if rule == "BR-DEX-07" {
        &ADDRESS_SCHEMES
    } else {
        &IDENTIFIER_SCHEMES
    };
    if !EXTRA_SCHEMES.contains(&scheme) && !list.contains(invoice.check.syntax(), scheme) {
        invoice.check.fail_on(rule, node, scheme);
    }
}

fn sum(node: Node<'_>, path: &str) -> Decimal {
    let amounts = node.select(path).into_iter();
    amounts
        .filter_map(|amount| value::decimal(amount.text()))
        .sum()
}

fn sub_lines(invoice: &Invoice<'_>, line: Node<'_>) {
    if !line.select("SubInvoiceLine").is_empty() {
        let stated = Stated::new(line, line.first([ubl::LineExtensionAmount]));
        invoice.check.equal(
            "BR-DEX-02",
            stated,
            Some(sum(line, "SubInvoiceLine/LineExtensionAmount")),
        );
    }
    for item in line.select("SubInvoiceLine/Item") {
        invoice.check.require(
            "BR-DEX-03",
            item,
            item.select("ClassifiedTaxCategory").len() == 1,
        );
    }
}

fn third_party_payments(invoice: &Invoice<'_>) {
    let Invoice { check, root, .. } = *invoice;
    let currency = root.first([ubl::DocumentCurrencyCode]).map(Node::text);
    for payment in root.select("PrepaidPayment") {
        invoice.require_filled("BR-DEX-10", payment, ["ID"; 2]);
        invoice.require_filled("BR-DEX-11", payment, ["PaidAmount"; 2]);
        invoice.require_filled("BR-DEX-12", payment, ["InstructionID"; 2]);

        let amount = invoice.first(payment, ["PaidAmount"; 2]);
        let own_currency = amount.and_then(|amount| amount.attribute(currencyID));
        check.two_decimals_in("BR-DEX-13", amount);
        check.require(
            "BR-DEX-14",
            payment,
            own_currency.is_some() && own_currency == currency,
        );
    }

    let of_third_parties = sum(root, "PrepaidPayment/PaidAmount");
    for totals in root.select("LegalMonetaryTotal") {
        let rounding = sum(totals, "PayableRoundingAmount");
        let total = invoice.number(totals, ["TaxInclusiveAmount"; 2]);
        let expected = total
            .map(|total| value::cents(total - sum(totals, "PrepaidAmount") + of_third_parties));

        let stated = Stated::new(totals, totals.first([ubl::PayableAmount]));
        if expected.is_none() || stated.value.map(|due| value::cents(due - rounding)) != expected {
            check.fail_number(
                "BR-DEX-09",
                stated,
                expected.map(|expected| expected + rounding),
            );
        }
    }
}

pub(super) fn check_clean_vehicles(invoice: &Invoice<'_>) {
    let Invoice {
        check, agreement, ..
    } = *invoice;
    let contract = [
        "ContractDocumentReference/ID",
        "ContractReferencedDocument/IssuerAssignedID",
    ];
    invoice.require_filled("BR-DE-CVD-01", agreement, contract);

    let references = invoice.all(
        agreement,
        [
            "OriginatorDocumentReference",
            "AdditionalReferencedDocument",
        ],
    );
    let has_tender = references.into_iter().any(|reference| {
        (invoice.is_ubl() || invoice.text(reference, ["TypeCode"; 2]) == "50")
            && invoice.is_filled(reference, ["ID", "IssuerAssignedID"])
    });
    check.require("BR-DE-CVD-02", agreement, has_tender);

    let mut has_vehicle = false;
    for line in invoice.lines() {
        for item in invoice.all(line, ["Item", "SpecifiedTradeProduct"]) {
            has_vehicle |= vehicle(invoice, item);
        }
    }
    check.require("BR-DE-CVD-03", invoice.root, has_vehicle);
}

/// Checks an item. Returns whether it has both the category and the attribute of a vehicle.
fn vehicle<'a>(invoice: &Invoice<'a>, item: Node<'a>) -> bool {
    let check = invoice.check;
    let mut categories = 0;
    let codes = [
        "CommodityClassification/ItemClassificationCode",
        "DesignatedProductClassification/ClassCode",
    ];
    for code in invoice.all(item, codes) {
        let list = code.attribute(listID).unwrap_or_default().trim_ascii();
        if list == "CVD" {
            categories += 1;
            check.require(
                "BR-DE-CVD-04",
                code,
                VEHICLE_CATEGORIES.contains(&code.trimmed()),
            );
        } else if !ITEM_CLASSIFICATIONS.contains(check.syntax(), list) {
            check.fail_on("BR-TMP-CVD-01", code, list);
        }
    }

    let mut attributes = invoice.all(
        item,
        ["AdditionalItemProperty", "ApplicableProductCharacteristic"],
    );
    attributes.retain(|property| has_text(*property, "Name|Description", "cva"));
    for &attribute in &attributes {
        let is_known = VEHICLE_ATTRIBUTES.contains(&invoice.text(attribute, ["Value"; 2]));
        check.require("BR-DE-CVD-05", attribute, is_known);
    }

    check.require(
        "BR-DE-CVD-06-a",
        item,
        categories == 0 || attributes.len() == 1,
    );
    check.require(
        "BR-DE-CVD-06-b",
        item,
        attributes.is_empty() || categories == 1,
    );
    categories > 0 && !attributes.is_empty()
}
