//! Business rules for the content of a CII invoice, excluding totals and VAT.

use super::{claims_compact_date, is_vat, names::*, registrations};
use crate::{
    Syntax,
    checker::Checker,
    codes::{COUNTRIES, GREEK_VAT_PREFIX},
    data::RuleId,
    model::{self, Adjustment, AdjustmentNames, CREDIT_TRANSFERS, Level, Texts},
    names::{Symbol, attribute::*},
    value::sign,
    xml::{Document, Node},
};

pub(super) fn check(check: &Checker, document: &Document<'_>) {
    header(check, document);
    seller_and_buyer(check, document);
    other_parties(check, document);
    payment(check, document);
    for (parent, level, order, dates) in [
        (Settlement, Level::Document, "BR-29", "BR-CO-19"),
        (LineSettlement, Level::Line, "BR-30", "BR-CO-20"),
    ] {
        document
            .below(parent, [BillingSpecifiedPeriod])
            .for_each(|node| period(check, node, order, dates));
        document
            .below(parent, [AllowanceCharge])
            .for_each(|node| allowance_or_charge(check, node, level));
    }
    document.every(Line).for_each(|node| line(check, node));
    for property in document.every(ApplicableProductCharacteristic) {
        check.require(
            "BR-54",
            property,
            property.has([Description]) && property.has([Value]),
        );
    }
    for class in document.every(DesignatedProductClassification) {
        qualified(check, "BR-65", class.all([ClassCode]), listID);
    }
}

/// Checks that one of the elements, if there are any, has a non-blank attribute.
fn qualified<'a>(
    check: &Checker,
    rule: RuleId,
    nodes: impl Iterator<Item = Node<'a>>,
    attribute: Symbol,
) {
    let mut nodes = nodes.peekable();
    if let Some(&first) = nodes.peek() {
        check.require(rule, first, has_qualifier(check, nodes, attribute));
    }
}

fn has_qualifier<'a>(
    check: &Checker,
    nodes: impl Iterator<Item = Node<'a>>,
    attribute: Symbol,
) -> bool {
    let owner = check.single(nodes.filter(|node| node.attribute(attribute).is_some()));
    owner
        .and_then(|node| node.attribute(attribute))
        .is_some_and(|value| !value.trim_ascii().is_empty())
}

fn is_filled<'a>(check: &Checker, nodes: impl Iterator<Item = Node<'a>>) -> bool {
    check
        .single(nodes)
        .is_some_and(|node| !node.trimmed().is_empty())
}

fn header(check: &Checker, document: &Document<'_>) {
    let root = document.root();
    check.filled(
        "BR-01",
        root,
        [
            ExchangedDocumentContext,
            GuidelineSpecifiedDocumentContextParameter,
            ID,
        ],
    );
    check.filled("BR-02", root, [ExchangedDocument, ID]);
    let date = [ExchangedDocument, IssueDateTime, DateTimeString];
    if !is_filled(check, root.all(date).filter(claims_compact_date)) {
        check.fail_with(
            "BR-03",
            root.nearest(&date),
            format_args!(" It needs the attribute format=\"102\"."),
        );
    }
    check.filled("BR-04", root, [ExchangedDocument, TypeCode]);
    check.filled(
        "BR-05",
        root,
        [Transaction, Settlement, InvoiceCurrencyCode],
    );
    if document.every(Line).next().is_none() {
        check.fail("BR-16", root.nearest(&[Transaction]));
    } else {
        check.present(
            "BR-CO-18",
            root,
            [Transaction, Settlement, ApplicableTradeTax],
        );
    }
    for reference in document.every(AdditionalReferencedDocument) {
        check.filled("BR-52", reference, [IssuerAssignedID]);
    }
    for reference in root.all([Transaction, Settlement, InvoiceReferencedDocument]) {
        check.filled("BR-55", reference, [IssuerAssignedID]);
    }
}

fn seller_and_buyer(check: &Checker, document: &Document<'_>) {
    let root = document.root();
    for (role, [named, address, country, endpoint]) in [
        (SellerTradeParty, ["BR-06", "BR-08", "BR-09", "BR-62"]),
        (BuyerTradeParty, ["BR-07", "BR-10", "BR-11", "BR-63"]),
    ] {
        check.filled(named, root, [Transaction, Agreement, role, Name]);
        check.present(
            address,
            root,
            [Transaction, Agreement, role, PostalTradeAddress],
        );
        check.filled(
            country,
            root,
            [Transaction, Agreement, role, PostalTradeAddress, CountryID],
        );
        if let Some(uri) = root.first([Transaction, Agreement, role, URIUniversalCommunication]) {
            check.require(
                endpoint,
                uri,
                has_qualifier(check, uri.all([URIID]), schemeID),
            );
        }
    }
    for seller in document.every(SellerTradeParty) {
        let is_identified = seller.has([ID])
            || seller.has([GlobalID])
            || seller.has([SpecifiedLegalOrganization, ID])
            || registrations(seller, "VA").next().is_some();
        check.require("BR-CO-26", seller, is_identified);
    }
    for id in document
        .below(SpecifiedTaxRegistration, [ID])
        .filter(|id| id.attribute(schemeID) == Some("VA"))
    {
        let prefix = model::vat_prefix(id.text());
        if prefix != GREEK_VAT_PREFIX && !COUNTRIES.contains(Syntax::Cii, prefix) {
            check.fail_on("BR-CO-09", id, id.text());
        }
    }
}

fn other_parties(check: &Checker, document: &Document<'_>) {
    let root = document.root();
    for representative in document.every(SellerTaxRepresentativeTradeParty) {
        check.filled("BR-18", representative, [Name]);
        check.present("BR-19", representative, [PostalTradeAddress]);
        check.filled("BR-20", representative, [PostalTradeAddress, CountryID]);
        check.require(
            "BR-56",
            representative,
            is_filled(check, registrations(representative, "VA")),
        );
    }
    if let Some(address) =
        check.single(root.all([Transaction, Delivery, ShipToTradeParty, PostalTradeAddress]))
    {
        check.filled("BR-57", address, [CountryID]);
    }
    let sellers = || root.all([Transaction, Agreement, SellerTradeParty]);
    let names = Texts::of(sellers().flat_map(|seller| seller.all([Name])));
    let ids = Texts::of(sellers().flat_map(|seller| seller.all([ID])));
    let legal_ids =
        Texts::of(sellers().flat_map(|seller| seller.all([SpecifiedLegalOrganization, ID])));
    for payee in document.every(PayeeTradeParty) {
        let is_seller = payee.is_at([Transaction, Settlement])
            && (names.match_any(payee.all([Name]))
                || ids.match_any(payee.all([ID]))
                || legal_ids.match_any(payee.all([SpecifiedLegalOrganization, ID])));
        check.require("BR-17", payee, payee.has([Name]) && !is_seller);
    }
}

fn payment(check: &Checker, document: &Document<'_>) {
    for means in document.every(PaymentMeans) {
        check.present("BR-49", means, [TypeCode]);
        if !means.has_text([TypeCode], CREDIT_TRANSFERS) {
            continue;
        }
        for account in means.all([PayeePartyCreditorFinancialAccount]) {
            let numbers = [IBANID, ProprietaryID];
            check.require(
                "BR-50",
                account,
                numbers.map(|number| check.trimmed(account, [number])) != ["", ""],
            );
            check.require(
                "BR-61",
                account,
                numbers.into_iter().any(|number| account.has([number])),
            );
        }
    }
    let cards = document.every(ApplicableTradeSettlementFinancialCard);
    for number in cards.filter_map(|card| check.single(card.all([ID]))) {
        model::check_card_number(check, number);
    }
}

fn period(check: &Checker, period: Node<'_>, order: RuleId, dates: RuleId) {
    let has_start = period.has([StartDateTime]);
    let has_end = period.has([EndDateTime]);
    check.require(dates, period, has_start || has_end);
    if has_start && has_end {
        let texts = |bound| {
            period
                .all([bound, DateTimeString])
                .filter(claims_compact_date)
                .map(Node::text)
        };
        match texts(StartDateTime).min().zip(texts(EndDateTime).max()) {
            Some((start, end)) => check.require(order, period, start <= end),
            None => check.fail_with(
                order,
                period,
                format_args!(" Both dates need the attribute format=\"102\"."),
            ),
        }
    }
}

fn allowance_or_charge(check: &Checker, node: Node<'_>, level: Level) {
    const NAMES: AdjustmentNames = AdjustmentNames {
        amount: ActualAmount,
        base: BasisAmount,
        reason: Reason,
        reason_code: ReasonCode,
    };
    // These rules compare the indicator as text, so they skip `0` and `1`.
    let adjustment = match node.first([ChargeIndicator, Indicator]).map(Node::text) {
        Some("false") => Adjustment::Allowance,
        Some("true") => Adjustment::Charge,
        _ => return,
    };
    adjustment.check(check, node, level, &NAMES);
    if let Level::Document = level {
        check.require(
            adjustment.category_rule(),
            node,
            has_vat_category(check, node.all([CategoryTradeTax])),
        );
    }
}

fn has_vat_category<'a>(check: &Checker, mut taxes: impl Iterator<Item = Node<'a>>) -> bool {
    taxes.any(|tax| is_vat(check, tax) && tax.has([CategoryCode]))
}

fn line(check: &Checker, line: Node<'_>) {
    check.filled("BR-21", line, [AssociatedDocumentLineDocument, LineID]);
    let quantity = [LineDelivery, BilledQuantity];
    check.present("BR-22", line, quantity);
    if !line
        .all(quantity)
        .any(|quantity| quantity.attribute(unitCode).is_some())
    {
        check.fail("BR-23", line.nearest(&quantity));
    }
    check.present("BR-24", line, [LineSettlement, LineTotals, LineTotalAmount]);
    check.two_decimals(
        "BR-DEC-23",
        line,
        [LineSettlement, LineTotals, LineTotalAmount],
    );
    check.filled("BR-25", line, [SpecifiedTradeProduct, Name]);
    let net_price = [LineAgreement, NetPriceProductTradePrice, ChargeAmount];
    check.present("BR-26", line, net_price);
    check.any_number("BR-27", line, net_price, |price| sign(price).is_ge());
    let gross_price = [LineAgreement, GrossPriceProductTradePrice, ChargeAmount];
    if line.has(gross_price) {
        check.any_number("BR-28", line, gross_price, |price| sign(price).is_ge());
    }
    qualified(
        check,
        "BR-64",
        line.all([SpecifiedTradeProduct, GlobalID]),
        schemeID,
    );
    check.require(
        "BR-CO-04",
        line,
        has_vat_category(check, line.all([LineSettlement, ApplicableTradeTax])),
    );
}
