//! Business rules for the content of a UBL invoice, excluding totals and VAT.

use super::{LINES, adjustment, has_vat_category, has_vat_identifier, is_in_line, is_vat, lines};
use crate::{
    checker::Checker,
    codes::{COUNTRIES, GREEK_VAT_PREFIX},
    model::{self, AdjustmentNames, CREDIT_TRANSFERS, Level, Texts},
    names::{
        attribute::{listID, schemeID, unitCode},
        ubl::*,
    },
    value::{self, sign},
    xml::{Document, Node},
};

pub(super) fn check(check: &Checker, document: &Document<'_>) {
    header(check, document.root());
    references(check, document);
    parties(check, document);
    payees(check, document);
    payment(check, document);
    document
        .every(InvoicePeriod)
        .for_each(|node| period(check, node));
    document
        .every(AllowanceCharge)
        .for_each(|node| allowance_or_charge(check, node));
    lines(document).for_each(|node| line(check, node));
    for property in document.every(AdditionalItemProperty) {
        check.require(
            "BR-54",
            property,
            property.has([Name]) && property.has([Value]),
        );
    }
}

fn header(check: &Checker, root: Node<'_>) {
    check.filled("BR-01", root, [CustomizationID]);
    check.filled("BR-02", root, [ID]);
    check.filled("BR-03", root, [IssueDate]);
    let types = [
        check.trimmed(root, [InvoiceTypeCode]),
        check.trimmed(root, [CreditNoteTypeCode]),
    ];
    check.require("BR-04", root, types != ["", ""]);
    check.filled("BR-05", root, [DocumentCurrencyCode]);
    check.filled(
        "BR-06",
        root,
        [
            AccountingSupplierParty,
            Party,
            PartyLegalEntity,
            RegistrationName,
        ],
    );
    check.filled(
        "BR-07",
        root,
        [
            AccountingCustomerParty,
            Party,
            PartyLegalEntity,
            RegistrationName,
        ],
    );
    check.present(
        "BR-08",
        root,
        [AccountingSupplierParty, Party, PostalAddress],
    );
    check.present(
        "BR-10",
        root,
        [AccountingCustomerParty, Party, PostalAddress],
    );
    check.require(
        "BR-16",
        root,
        LINES.into_iter().any(|line| root.has([line])),
    );
    if root.has([InvoicePeriod, DescriptionCode]) {
        check.forbid("BR-CO-03", root.first([TaxPointDate]));
    }
}

fn references(check: &Checker, document: &Document<'_>) {
    for reference in document.every(AdditionalDocumentReference) {
        check.filled("BR-52", reference, [ID]);
    }
    for reference in document.every(BillingReference) {
        check.present("BR-55", reference, [InvoiceDocumentReference, ID]);
    }
}

fn parties(check: &Checker, document: &Document<'_>) {
    for (role, country, endpoint) in [
        (AccountingSupplierParty, "BR-09", "BR-62"),
        (AccountingCustomerParty, "BR-11", "BR-63"),
    ] {
        for address in document.below(role, [Party, PostalAddress]) {
            check.filled(country, address, [Country, IdentificationCode]);
        }
        let endpoints = document.below(role, [Party, EndpointID]);
        check.forbid(
            endpoint,
            endpoints.filter(|id| id.attribute(schemeID).is_none()),
        );
    }
    for seller in document.every(AccountingSupplierParty) {
        let is_identified = seller.all([Party]).any(|party| {
            has_vat_identifier(check, party)
                || party
                    .all([PartyIdentification, ID])
                    .any(|id| id.attribute(schemeID) != Some("SEPA"))
                || party.has([PartyLegalEntity, CompanyID])
        });
        check.require("BR-CO-26", seller, is_identified);
    }
    for representative in document.every(TaxRepresentativeParty) {
        check.filled("BR-18", representative, [PartyName, Name]);
        check.present("BR-19", representative, [PostalAddress]);
        check.require(
            "BR-56",
            representative,
            has_vat_identifier(check, representative),
        );
        for address in representative.all([PostalAddress]) {
            check.filled("BR-20", address, [Country, IdentificationCode]);
        }
    }
    for address in document.below(Delivery, [DeliveryLocation, Address]) {
        check.present("BR-57", address, [Country, IdentificationCode]);
    }
    let schemes = document
        .every(PartyTaxScheme)
        .filter(|&scheme| is_vat(check, scheme));
    for id in schemes.filter_map(|scheme| check.single(scheme.all([CompanyID]))) {
        let prefix = model::vat_prefix(id.text());
        if prefix != GREEK_VAT_PREFIX && !COUNTRIES.contains_fragment(prefix) {
            check.fail_on("BR-CO-09", id, id.text());
        }
    }
}

fn payees(check: &Checker, document: &Document<'_>) {
    let root = document.root();
    let names = Texts::of(root.all([AccountingSupplierParty, Party, PartyName, Name]));
    let ids = Texts::of(root.all([AccountingSupplierParty, Party, PartyIdentification, ID]));
    for payee in document.every(PayeeParty) {
        let is_seller = names.match_any(payee.all([PartyName, Name]))
            || ids.match_any(payee.all([PartyIdentification, ID]));
        check.require("BR-17", payee, payee.has([PartyName, Name]) && !is_seller);
    }
}

fn payment(check: &Checker, document: &Document<'_>) {
    for means in document.every(PaymentMeans) {
        check.present("BR-49", means, [PaymentMeansCode]);
        if CREDIT_TRANSFERS.contains(&check.trimmed(means, [PaymentMeansCode])) {
            check.present("BR-61", means, [PayeeFinancialAccount, ID]);
        }
        if means.has_text([PaymentMeansCode], CREDIT_TRANSFERS) {
            means
                .all([PayeeFinancialAccount])
                .for_each(|account| check.filled("BR-50", account, [ID]));
        }
        for number in means.all([CardAccount, PrimaryAccountNumberID]) {
            model::check_card_number(check, number);
        }
    }
}

fn period(check: &Checker, period: Node<'_>) {
    let [start, end] = [StartDate, EndDate].map(|name| check.single(period.all([name])));
    let has_date = start.is_some() || end.is_some();
    let order = if is_in_line(period) {
        check.require("BR-CO-20", period, has_date);
        "BR-30"
    } else {
        check.require(
            "BR-CO-19",
            period,
            has_date || period.has([DescriptionCode]),
        );
        "BR-29"
    };
    if let [Some(start), Some(end)] = [start, end].map(|date| value::date(date?.text())) {
        check.require(order, period, start <= end);
    }
}

fn allowance_or_charge(check: &Checker, node: Node<'_>) {
    const NAMES: AdjustmentNames = AdjustmentNames {
        amount: Amount,
        base: BaseAmount,
        reason: AllowanceChargeReason,
        reason_code: AllowanceChargeReasonCode,
    };
    let Some(adjustment) = adjustment(check, node) else {
        return;
    };
    check.single(node.all([Amount]));
    if node.is_at([]) {
        adjustment.check(check, node, Level::Document, &NAMES);
        check.require(
            adjustment.category_rule(),
            node,
            has_vat_category(check, node, [TaxCategory]),
        );
    } else if is_in_line(node) {
        adjustment.check(check, node, Level::Line, &NAMES);
    }
}

fn line(check: &Checker, line: Node<'_>) {
    check.filled("BR-21", line, [ID]);
    let quantities = || {
        line.all([InvoicedQuantity])
            .chain(line.all([CreditedQuantity]))
    };
    let quantity = quantities().next();
    check.require("BR-22", line, quantity.is_some());
    let has_unit = quantities().any(|quantity| quantity.attribute(unitCode).is_some());
    check.require("BR-23", quantity.unwrap_or(line), has_unit);
    check.present("BR-24", line, [LineExtensionAmount]);
    check.two_decimals("BR-DEC-23", line, [LineExtensionAmount]);
    check.filled("BR-25", line, [Item, Name]);
    check.present("BR-26", line, [Price, PriceAmount]);
    check.any_number("BR-27", line, [Price, PriceAmount], |price| {
        sign(price).is_ge()
    });
    let gross_price = [Price, AllowanceCharge, BaseAmount];
    if line.has(gross_price) {
        check.any_number("BR-28", line, gross_price, |price| sign(price).is_ge());
    }
    check.require(
        "BR-CO-04",
        line,
        has_vat_category(check, line, [Item, ClassifiedTaxCategory]),
    );
    let standard_ids = line.all([Item, StandardItemIdentification, ID]);
    check.forbid(
        "BR-64",
        standard_ids.filter(|id| id.attribute(schemeID).is_none()),
    );
    let classes = line.all([Item, CommodityClassification, ItemClassificationCode]);
    check.forbid(
        "BR-65",
        classes.filter(|class| class.attribute(listID).is_none()),
    );
}
