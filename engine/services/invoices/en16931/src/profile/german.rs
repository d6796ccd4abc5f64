//! The German rules: those of XRechnung (BR-DE), most of which Peppol also applies within Germany (DE-R).

use super::invoice::{
    ABSENT, ADDRESS, BUYER, Invoice, MANDATE, MEANS_CODE, PAYMENT_MEANS, SELLER, TYPE_CODE,
    has_text,
};
use crate::{
    data::RuleId,
    names::attribute::{filename, schemeID, unitCode},
    xml::Node,
};
use std::collections::BTreeSet;

const TYPE_CODES: [&str; 8] = ["326", "380", "381", "384", "389", "875", "876", "877"];
const CORRECTED_INVOICE: &str = "384";
/// The VAT categories for which the seller must be registered.
const TAXED_CATEGORIES: [&str; 8] = ["S", "Z", "E", "AE", "K", "G", "L", "M"];

/// The rules of XRechnung that Peppol has adopted, each with its id in Peppol.
const PEPPOL_IDS: [(RuleId, RuleId); 30] = [
    ("BR-DE-1", "DE-R-001"),
    ("BR-DE-2", "DE-R-002"),
    ("BR-DE-3", "DE-R-003"),
    ("BR-DE-4", "DE-R-004"),
    ("BR-DE-5", "DE-R-005"),
    ("BR-DE-6", "DE-R-006"),
    ("BR-DE-7", "DE-R-007"),
    ("BR-DE-8", "DE-R-008"),
    ("BR-DE-9", "DE-R-009"),
    ("BR-DE-10", "DE-R-010"),
    ("BR-DE-11", "DE-R-011"),
    ("BR-DE-14", "DE-R-014"),
    ("BR-DE-15", "DE-R-015"),
    ("BR-DE-16", "DE-R-016"),
    ("BR-DE-17", "DE-R-017"),
    ("BR-DE-18", "DE-R-018"),
    ("BR-DE-19", "DE-R-019"),
    ("BR-DE-20", "DE-R-020"),
    ("BR-DE-22", "DE-R-022"),
    ("BR-DE-23-a", "DE-R-023-1"),
    ("BR-DE-23-b", "DE-R-023-2"),
    ("BR-DE-24-a", "DE-R-024-1"),
    ("BR-DE-24-b", "DE-R-024-2"),
    ("BR-DE-25-a", "DE-R-025-1"),
    ("BR-DE-25-b", "DE-R-025-2"),
    ("BR-DE-26", "DE-R-026"),
    ("BR-DE-27", "DE-R-027"),
    ("BR-DE-28", "DE-R-028"),
    ("BR-DE-30", "DE-R-030"),
    ("BR-DE-31", "DE-R-031"),
];

/// Runs the rules of XRechnung 3.0, except those adopted from Peppol.
pub(super) fn check(invoice: &Invoice<'_>) {
    common(invoice);
    direct_debit(invoice);
    attachments(invoice);
    if !invoice.is_ubl() {
        base_quantities(invoice);
    }
}

/// Runs the rules that do not depend on the version of XRechnung.
pub(super) fn check_other_version(invoice: &Invoice<'_>) {
    invoice.check.fail("BR-DE-21", invoice.root);
    common(invoice);
}

/// Runs Peppol's rules for an invoice within Germany.
pub(super) fn check_for_peppol(invoice: &Invoice<'_>) {
    invoice.check.adapted(
        |inner| check(&Invoice::new(inner, invoice.document)),
        |rule, severity| {
            let (_, id) = PEPPOL_IDS.iter().find(|(own, _)| *own == rule)?;
            Some((*id, severity))
        },
    );
}

fn common(invoice: &Invoice<'_>) {
    header(invoice);
    parties(invoice);
    tax_registration(invoice);
    payment_means(invoice);
}

fn header(invoice: &Invoice<'_>) {
    let Invoice {
        check,
        root,
        settlement,
        ..
    } = *invoice;
    invoice.require_present("BR-DE-1", settlement, PAYMENT_MEANS);
    invoice.require_filled("BR-DE-15", invoice.agreement, ["BuyerReference"; 2]);

    let type_code = invoice.text(root, TYPE_CODE);
    check.require("BR-DE-17", root, TYPE_CODES.contains(&type_code));
    if type_code == CORRECTED_INVOICE {
        let path = [
            "BillingReference/InvoiceDocumentReference",
            "InvoiceReferencedDocument",
        ];
        invoice.require_present("BR-DE-26", settlement, path);
    }

    for breakdown in invoice.all(settlement, ["TaxTotal/TaxSubtotal", "ApplicableTradeTax"]) {
        invoice.require_filled(
            "BR-DE-14",
            breakdown,
            ["TaxCategory/Percent", "RateApplicablePercent"],
        );
    }
    for terms in invoice.all(settlement, ["PaymentTerms", "SpecifiedTradePaymentTerms"]) {
        if let Some(text) = invoice.first(terms, ["Note", "Description"]) {
            check.require("BR-DE-18", text, has_valid_cash_discounts(text.text()));
        }
    }
}

fn parties(invoice: &Invoice<'_>) {
    let address = |node, [city, postcode]: [RuleId; 2]| {
        invoice.require_filled(city, node, ["CityName"; 2]);
        invoice.require_filled(postcode, node, ["PostalZone", "PostcodeCode"]);
    };
    for (path, rules) in [
        (SELLER, ["BR-DE-3", "BR-DE-4"]),
        (BUYER, ["BR-DE-8", "BR-DE-9"]),
    ] {
        for party in invoice.all(invoice.agreement, path) {
            for node in invoice.all(party, ADDRESS) {
                address(node, rules);
            }
        }
    }
    let path = [
        "Delivery/DeliveryLocation/Address",
        "ShipToTradeParty/PostalTradeAddress",
    ];
    for node in invoice.all(invoice.delivery, path) {
        address(node, ["BR-DE-10", "BR-DE-11"]);
    }

    for seller in invoice.all(
        invoice.agreement,
        ["AccountingSupplierParty", "SellerTradeParty"],
    ) {
        let contacts = invoice.all(seller, ["Party/Contact", "DefinedTradeContact"]);
        invoice
            .check
            .require("BR-DE-2", seller, !contacts.is_empty());
        for node in contacts {
            contact(invoice, node);
        }
    }
}

fn contact<'a>(invoice: &Invoice<'a>, contact: Node<'a>) {
    let phone = [
        "Telephone",
        "TelephoneUniversalCommunication/CompleteNumber",
    ];
    let email = ["ElectronicMail", "EmailURIUniversalCommunication/URIID"];
    invoice.require_filled("BR-DE-5", contact, ["Name", "PersonName|DepartmentName"]);
    invoice.require_filled("BR-DE-6", contact, phone);
    invoice.require_filled("BR-DE-7", contact, email);

    let digits = invoice
        .text(contact, phone)
        .bytes()
        .filter(u8::is_ascii_digit);
    invoice
        .check
        .require("BR-DE-27", contact, digits.count() >= 3);
    invoice
        .check
        .require("BR-DE-28", contact, is_email(invoice.text(contact, email)));
}

fn tax_registration(invoice: &Invoice<'_>) {
    let categories = [
        [
            "InvoiceLine|CreditNoteLine/Item/ClassifiedTaxCategory/ID",
            "SupplyChainTradeTransaction/IncludedSupplyChainTradeLineItem/SpecifiedLineTradeSettlement/ApplicableTradeTax/CategoryCode",
        ],
        ["AllowanceCharge/TaxCategory/ID", ABSENT],
    ];
    let mut categories = categories
        .into_iter()
        .flat_map(|path| invoice.all(invoice.root, path));
    if !categories.any(|category| TAXED_CATEGORIES.contains(&category.text())) {
        return;
    }

    let path = [
        "AccountingSupplierParty/Party/PartyTaxScheme/CompanyID",
        "SellerTradeParty/SpecifiedTaxRegistration/ID",
    ];
    let is_registration = |id: &Node<'_>| {
        let scheme = id.attribute(schemeID).map(str::trim_ascii);
        !id.trimmed().is_empty() && (invoice.is_ubl() || matches!(scheme, Some("VA" | "FC")))
    };
    let is_registered = invoice
        .all(invoice.agreement, path)
        .iter()
        .any(is_registration)
        || invoice.has(
            invoice.agreement,
            [
                "TaxRepresentativeParty",
                "SellerTaxRepresentativeTradeParty",
            ],
        );
    invoice
        .check
        .require("BR-DE-16", invoice.agreement, is_registered);
}

fn payment_means(invoice: &Invoice<'_>) {
    let Invoice {
        check, settlement, ..
    } = *invoice;
    let has_debit_details = invoice.has(settlement, [ABSENT, MANDATE])
        || invoice.has(settlement, [ABSENT, "CreditorReferenceID"]);
    for means in invoice.all(settlement, PAYMENT_MEANS) {
        let has_account = invoice.has(
            means,
            [
                "PayeeFinancialAccount",
                "PayeePartyCreditorFinancialAccount",
            ],
        );
        let has_card = invoice.has(
            means,
            ["CardAccount", "ApplicableTradeSettlementFinancialCard"],
        );
        let has_debit = has_debit_details
            || invoice.has(
                means,
                ["PaymentMandate", "PayerPartyDebtorFinancialAccount/IBANID"],
            );

        match invoice.text(means, MEANS_CODE) {
            code @ ("30" | "58") => {
                let iban = invoice.text(
                    means,
                    [
                        "PayeeFinancialAccount/ID",
                        "PayeePartyCreditorFinancialAccount/IBANID",
                    ],
                );
                check.require("BR-DE-19", means, code == "30" || is_iban(iban));
                check.require("BR-DE-23-a", means, has_account);
                check.require("BR-DE-23-b", means, !has_card && !has_debit);
            }
            "48" | "54" | "55" => {
                check.require("BR-DE-24-a", means, has_card);
                check.require("BR-DE-24-b", means, !has_account && !has_debit);
            }
            "59" => {
                let iban = [
                    "PaymentMandate/PayerFinancialAccount/ID",
                    "PayerPartyDebtorFinancialAccount/IBANID",
                ];
                let banks = "PayeeSpecifiedCreditorFinancialInstitution|PayerSpecifiedDebtorFinancialInstitution";
                let has_bank = invoice.has(means, [ABSENT, banks]);
                check.require("BR-DE-20", means, is_iban(invoice.text(means, iban)));
                check.require("BR-DE-25-a", means, has_debit);
                check.require("BR-DE-25-b", means, !has_account && !has_card && !has_bank);
            }
            _ => {}
        }
    }
}

fn direct_debit(invoice: &Invoice<'_>) {
    let Invoice {
        check,
        root,
        settlement,
        ..
    } = *invoice;
    let has_mandate = invoice.has(settlement, ["PaymentMeans/PaymentMandate", MANDATE]);
    let has_account = invoice.has(
        settlement,
        [
            "PaymentMeans/PaymentMandate/PayerFinancialAccount/ID",
            "SpecifiedTradeSettlementPaymentMeans/PayerPartyDebtorFinancialAccount/IBANID",
        ],
    );
    let has_creditor = if invoice.is_ubl() {
        let paths = [
            "AccountingSupplierParty/Party/PartyIdentification/ID",
            "PayeeParty/PartyIdentification/ID",
        ];
        let mut ids = paths.into_iter().flat_map(|path| root.select(path));
        has_mandate && ids.any(|id| id.attribute(schemeID) == Some("SEPA"))
    } else {
        !settlement.select("CreditorReferenceID").is_empty()
    };

    if has_mandate || has_account || has_creditor {
        check.require(
            "BR-DE-30",
            settlement,
            has_creditor && (has_mandate || has_account),
        );
        check.require(
            "BR-DE-31",
            settlement,
            has_account && (has_mandate || has_creditor),
        );
    }
}

fn attachments(invoice: &Invoice<'_>) {
    let mut names = BTreeSet::new();
    for reference in invoice.all(
        invoice.agreement,
        [
            "AdditionalDocumentReference",
            "AdditionalReferencedDocument",
        ],
    ) {
        let file = invoice.first(
            reference,
            [
                "Attachment/EmbeddedDocumentBinaryObject",
                "AttachmentBinaryObject",
            ],
        );
        if let Some(name) = file.and_then(|file| file.attribute(filename)) {
            invoice
                .check
                .require("BR-DE-22", reference, names.insert(name));
        }

        if invoice.is_ubl() || has_text(reference, "TypeCode", "916") {
            for link in invoice.all(reference, ["Attachment/ExternalReference", "URIID"]) {
                let url = invoice.first(link, ["URI", "."]).map_or("", Node::text);
                invoice
                    .check
                    .require("BR-TMP-2", link, is_absolute_url(url));
            }
        }
    }
}

fn base_quantities(invoice: &Invoice<'_>) {
    for line in invoice.lines() {
        let gross =
            line.select("SpecifiedLineTradeAgreement/GrossPriceProductTradePrice/BasisQuantity");
        let net =
            line.select("SpecifiedLineTradeAgreement/NetPriceProductTradePrice/BasisQuantity");
        if let (Some(gross), Some(net)) = (gross.first(), net.first()) {
            let units = gross.attribute(unitCode).zip(net.attribute(unitCode));
            let is_equal =
                gross.text() == net.text() && units.is_none_or(|(gross, net)| gross == net);
            invoice.check.require("BR-TMP-3", line, is_equal);
        }
    }
}

/// Returns whether each line of the payment terms that starts with `#` is a cash discount, and the last ends in a
/// line break.
fn has_valid_cash_discounts(terms: &str) -> bool {
    let lines = terms.lines().map(str::trim_ascii);
    let discounts: Vec<_> = lines.filter(|line| line.starts_with('#')).collect();
    if discounts.is_empty() {
        return true;
    }

    let is_enclosed = |line: &&str| {
        line.find('#')
            .zip(line.rfind('#'))
            .is_some_and(|(first, last)| last > first + 1)
    };
    let last = terms.split_inclusive('\n').rfind(is_enclosed);
    let is_terminated =
        last.is_some_and(|line| line.ends_with('\n') && line.trim_ascii_end().ends_with('#'));
    is_terminated && discounts.into_iter().all(is_cash_discount)
}

/// Returns whether a line has the form `#SKONTO#TAGE=14#PROZENT=2.00#`, optionally followed by `BASISBETRAG=10.00#`.
fn is_cash_discount(line: &str) -> bool {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let is_amount = |text: &str| {
        let parts = text.split_once('.');
        parts.is_some_and(|(whole, cents)| is_digits(whole) && is_digits(cents) && cents.len() == 2)
    };

    let fields: Vec<_> = line.split('#').collect();
    let ["", "SKONTO", days, percent, base @ .., ""] = &fields[..] else {
        return false;
    };
    let has_valid_base = match base {
        [] => true,
        [base] => base
            .strip_prefix("BASISBETRAG=")
            .is_some_and(|amount| is_amount(amount.strip_prefix('-').unwrap_or(amount))),
        _ => false,
    };
    has_valid_base
        && days.strip_prefix("TAGE=").is_some_and(is_digits)
        && percent.strip_prefix("PROZENT=").is_some_and(is_amount)
}

fn is_email(text: &str) -> bool {
    let Some((name, domain)) = text.split_once('@') else {
        return false;
    };
    !name.is_empty()
        && !text.contains(|letter: char| letter.is_ascii_whitespace())
        && !domain.contains('@')
        && domain.contains('.')
        && domain.split('.').all(|label| !label.is_empty())
}

fn is_absolute_url(text: &str) -> bool {
    text.split_once(':').is_some_and(|(scheme, _)| {
        scheme.len() >= 2
            && scheme.starts_with(|letter: char| letter.is_ascii_alphabetic())
            && scheme
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"+.-".contains(&byte))
    })
}

/// Checks the form and the check digits of an IBAN, but not its length for the country.
fn is_iban(text: &str) -> bool {
    let compact: Vec<u8> = text
        .bytes()
        .filter(|byte| !byte.is_ascii_whitespace())
        .collect();
    let [
        b'A'..=b'Z',
        b'A'..=b'Z',
        b'0'..=b'9',
        b'0'..=b'9',
        account @ ..,
    ] = &compact[..]
    else {
        return false;
    };
    if account.len() > 30 || !account.iter().all(u8::is_ascii_alphanumeric) {
        return false;
    }

    let remainder = account.iter().chain(&compact[..4]).fold(0, |sum, &byte| {
        if byte.is_ascii_digit() {
            (sum * 10 + u32::from(byte - b'0')) % 97
        } else {
            (sum * 100 + u32::from(byte - b'A') + 10) % 97
        }
    });
    remainder == 1
}
