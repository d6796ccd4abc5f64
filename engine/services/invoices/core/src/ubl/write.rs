//! Writes UBL, with elements in schema order.

use crate::{
    Address, Adjustment, Document, Kind, Line, Party, Profile, Supplement, Tax,
    syntax::{self, ANY_MEANS, Output},
    xml,
};
use holdfast_money::{Currency, Number, Period};
use holdfast_xml::Writer;

const NAMESPACE: &str = "urn:oasis:names:specification:ubl:schema:xsd";

/// The element names that differ between an invoice and a credit note.
struct Names {
    root: &'static str,
    type_code: &'static str,
    line: &'static str,
    quantity: &'static str,
}

fn names(kind: Kind) -> Names {
    match kind {
        Kind::Invoice => Names {
            root: "Invoice",
            type_code: "cbc:InvoiceTypeCode",
            line: "cac:InvoiceLine",
            quantity: "cbc:InvoicedQuantity",
        },
        Kind::CreditNote => Names {
            root: "CreditNote",
            type_code: "cbc:CreditNoteTypeCode",
            line: "cac:CreditNoteLine",
            quantity: "cbc:CreditedQuantity",
        },
    }
}

/// Writes a document as a UBL 2.1 Invoice or CreditNote conforming to EN 16931. A draft gets the number `DRAFT`.
pub fn write(document: &Document) -> String {
    write_with(document, &Supplement::default(), Profile::En16931)
}

/// Writes a document like [`write`], in a profile. Does not check that it has the fields which the profile requires.
pub fn write_with(document: &Document, supplement: &Supplement, profile: Profile) -> String {
    let output = Output {
        supplement,
        profile,
    };
    let names = names(document.kind);
    let [own, aggregate, basic] = [
        names.root,
        "CommonAggregateComponents",
        "CommonBasicComponents",
    ]
    .map(|part| format!("{NAMESPACE}:{part}-2"));
    let namespaces = [
        ("xmlns", &*own),
        ("xmlns:cac", &*aggregate),
        ("xmlns:cbc", &*basic),
    ];
    xml::document(names.root, &namespaces, |xml| {
        header(xml, document, output);
        let (seller, buyer) = syntax::parties(document);
        let [from, to] = output.endpoints(document);
        party(xml, "cac:AccountingSupplierParty/cac:Party", &seller, from);
        party(xml, "cac:AccountingCustomerParty/cac:Party", &buyer, to);
        xml.group("cac:Delivery", |xml| {
            xml.optional("cbc:ActualDeliveryDate", document.delivery_date);
            if let Some(location) = &document.delivery_address {
                address(xml, "cac:DeliveryLocation/cac:Address", location);
            }
        });
        payment(xml, document, output);
        for item in &document.adjustments {
            adjustment(xml, document, item, output);
        }
        taxes(xml, document, output);
        totals(xml, document);
        for (number, item) in (1..).zip(&document.lines) {
            xml.group(names.line, |xml| line(xml, document, number, item, output));
        }
    })
}

fn header(xml: &mut Writer, document: &Document, output: Output) {
    xml.text("cbc:CustomizationID", output.profile.specification());
    xml.optional("cbc:ProfileID", output.profile.process());
    xml.text("cbc:ID", syntax::number(document));
    xml.text("cbc:IssueDate", document.issue_date);
    if document.kind == Kind::Invoice {
        xml.optional("cbc:DueDate", document.due_date);
    }
    let type_code = syntax::type_code(document.kind);
    xml.text(names(document.kind).type_code, type_code);
    // PEPPOL-EN16931-R002
    let joined = [document.notes.join("\n")];
    let notes = if output.profile == Profile::Peppol {
        &joined[..]
    } else {
        &document.notes
    };
    for note in notes {
        // The text between the first two `#` is interpreted as a subject code (BR-CL-08). AAI is "general information".
        let may_be_mistaken = note.matches('#').count() >= 2;
        let subject = if may_be_mistaken { "#AAI#" } else { "" };
        xml.text("cbc:Note", format_args!("{subject}{note}"));
    }
    xml.text("cbc:DocumentCurrencyCode", document.currency);
    let converted = output.supplement.converted_tax(document);
    xml.optional(
        "cbc:TaxCurrencyCode",
        converted.map(|(currency, _)| currency),
    );
    xml.optional("cbc:BuyerReference", document.buyer_reference.as_ref());
    period(xml, document.period);
    let order = document.order_reference.as_ref();
    xml.optional("cac:OrderReference/cbc:ID", order);
    if let Some(preceding) = &document.preceding {
        xml.group("cac:BillingReference/cac:InvoiceDocumentReference", |xml| {
            xml.text("cbc:ID", &preceding.number);
            xml.optional("cbc:IssueDate", preceding.issue_date);
        });
    }
}

fn period(xml: &mut Writer, period: Option<Period>) {
    xml.group("cac:InvoicePeriod", |xml| {
        xml.optional("cbc:StartDate", period.map(|period| period.start));
        xml.optional("cbc:EndDate", period.map(|period| period.end));
    });
}

fn party(xml: &mut Writer, path: &str, party: &Party, endpoint: Option<(&str, &str)>) {
    xml.group(path, |xml| {
        if let Some((scheme, id)) = endpoint {
            xml.text_with("cbc:EndpointID", &[("schemeID", scheme)], id);
        }
        xml.optional("cac:PartyIdentification/cbc:ID", party.id.as_ref());
        address(xml, "cac:PostalAddress", &party.address);
        for (scheme, id) in [("VAT", &party.vat_id), ("FC", &party.tax_number)] {
            let Some(id) = id else { continue };
            xml.group("cac:PartyTaxScheme", |xml| {
                xml.text("cbc:CompanyID", id);
                xml.text("cac:TaxScheme/cbc:ID", scheme);
            });
        }
        xml.group("cac:PartyLegalEntity", |xml| {
            xml.text("cbc:RegistrationName", &party.name);
            xml.optional("cbc:CompanyID", party.registration.as_ref());
            xml.optional("cbc:CompanyLegalForm", party.legal.as_ref());
        });
        xml.group("cac:Contact", |xml| {
            xml.optional("cbc:Name", party.contact.as_ref());
            xml.optional("cbc:Telephone", party.phone.as_ref());
            xml.optional("cbc:ElectronicMail", party.email.as_ref());
        });
    });
}

fn address(xml: &mut Writer, path: &str, address: &Address) {
    let [first, second, third] = syntax::street_lines(address.street.as_deref());
    xml.group(path, |xml| {
        xml.text("cbc:StreetName", first);
        xml.text("cbc:AdditionalStreetName", second);
        xml.optional("cbc:CityName", address.city.as_ref());
        xml.optional("cbc:PostalZone", address.postcode.as_ref());
        xml.optional("cbc:CountrySubentity", address.region.as_ref());
        xml.text("cac:AddressLine/cbc:Line", third);
        xml.text("cac:Country/cbc:IdentificationCode", &address.country);
    });
}

fn payment(xml: &mut Writer, document: &Document, output: Output) {
    let payment = &document.payment;
    // A credit note has no DueDate of its own.
    let due_date = document.due_date;
    let due_date = due_date.filter(|_| document.kind == Kind::CreditNote);
    let transfer = output.payment_means(document);
    if transfer.is_some() || due_date.is_some() || payment.reference.is_some() {
        xml.group("cac:PaymentMeans", |xml| {
            xml.text("cbc:PaymentMeansCode", transfer.unwrap_or(ANY_MEANS));
            xml.optional("cbc:PaymentDueDate", due_date);
            xml.optional("cbc:PaymentID", payment.reference.as_ref());
            let local = output.local_account(document);
            let account = payment.iban.as_ref().or(local);
            let Some(account) = account.filter(|_| !output.is_charged()) else {
                return;
            };
            let supplement = output.supplement;
            let codes = [
                &supplement.routing_number,
                &supplement.sort_code,
                &supplement.bank_code,
            ];
            let bank = local
                .and(codes.into_iter().flatten().next())
                .or(payment.bic.as_ref());
            xml.group("cac:PayeeFinancialAccount", |xml| {
                xml.text("cbc:ID", account);
                xml.optional("cbc:Name", payment.account_name.as_ref());
                xml.optional("cac:FinancialInstitutionBranch/cbc:ID", bank);
            });
        });
    }
    xml.optional("cac:PaymentTerms/cbc:Note", payment.terms.as_ref());
}

fn amount(xml: &mut Writer, name: &str, currency: Currency, amount: impl Into<Option<i64>>) {
    if let Some(amount) = amount.into() {
        let number = syntax::amount(currency, amount);
        xml.text_with(name, &[("currencyID", currency.code())], number);
    }
}

fn adjustment(xml: &mut Writer, document: &Document, adjustment: &Adjustment, output: Output) {
    let (percent, base) = output.percentage(document, adjustment);
    xml.group("cac:AllowanceCharge", |xml| {
        xml.text("cbc:ChargeIndicator", adjustment.is_charge);
        let reason = syntax::reason(adjustment, document.language);
        xml.text("cbc:AllowanceChargeReason", reason);
        xml.optional("cbc:MultiplierFactorNumeric", percent);
        amount(xml, "cbc:Amount", document.currency, adjustment.amount);
        amount(xml, "cbc:BaseAmount", document.currency, base);
        if let Some(tax) = &adjustment.tax {
            category(xml, "cac:TaxCategory", tax, syntax::rate(tax), (None, None));
        }
    });
}

fn category(
    xml: &mut Writer,
    name: &str,
    tax: &Tax,
    rate: Option<Number>,
    exemption: (Option<&str>, Option<&str>),
) {
    let (reason, code) = exemption;
    xml.group(name, |xml| {
        xml.text("cbc:ID", tax.category.code());
        xml.optional("cbc:Percent", rate);
        xml.optional("cbc:TaxExemptionReasonCode", code);
        xml.optional("cbc:TaxExemptionReason", reason);
        xml.text("cac:TaxScheme/cbc:ID", "VAT");
    });
}

fn taxes(xml: &mut Writer, document: &Document, output: Output) {
    let currency = document.currency;
    xml.group("cac:TaxTotal", |xml| {
        amount(xml, "cbc:TaxAmount", currency, document.totals.tax);
        for total in &document.taxes {
            xml.group("cac:TaxSubtotal", |xml| {
                amount(xml, "cbc:TaxableAmount", currency, total.taxable);
                amount(xml, "cbc:TaxAmount", currency, total.amount);
                let exemption = syntax::exemption(&total.tax);
                let rate = output.breakdown_rate(&total.tax);
                category(xml, "cac:TaxCategory", &total.tax, rate, exemption);
            });
        }
    });
    if let Some((currency, tax)) = output.supplement.converted_tax(document) {
        amount(xml, "cac:TaxTotal/cbc:TaxAmount", currency, tax);
    }
}

fn totals(xml: &mut Writer, document: &Document) {
    let totals = document.totals;
    let (discounts, charges) = syntax::adjustment_totals(document);
    let amounts = [
        ("cbc:LineExtensionAmount", Some(totals.lines)),
        ("cbc:TaxExclusiveAmount", Some(totals.net)),
        ("cbc:TaxInclusiveAmount", Some(totals.total)),
        ("cbc:AllowanceTotalAmount", discounts),
        ("cbc:ChargeTotalAmount", charges),
        ("cbc:PrepaidAmount", syntax::unless_zero(totals.prepaid)),
        (
            "cbc:PayableRoundingAmount",
            syntax::unless_zero(totals.rounding),
        ),
        ("cbc:PayableAmount", Some(totals.payable)),
    ];
    xml.group("cac:LegalMonetaryTotal", |xml| {
        for (name, value) in amounts {
            amount(xml, name, document.currency, value);
        }
    });
}

fn line(xml: &mut Writer, document: &Document, number: usize, line: &Line, output: Output) {
    let (price, base_quantity) = output.price(document, line);
    let currency = document.currency;
    xml.text("cbc:ID", number);
    let unit = [("unitCode", syntax::unit(line))];
    xml.text_with(names(document.kind).quantity, &unit, line.quantity);
    amount(xml, "cbc:LineExtensionAmount", currency, line.amount);
    period(xml, line.period);
    for entry in &line.adjustments {
        adjustment(xml, document, entry, output);
    }
    xml.group("cac:Item", |xml| {
        xml.optional("cbc:Description", line.description.as_ref());
        xml.text("cbc:Name", &line.name);
        let product = line.product.as_ref();
        xml.optional("cac:SellersItemIdentification/cbc:ID", product);
        category(
            xml,
            "cac:ClassifiedTaxCategory",
            &line.tax,
            syntax::rate(&line.tax),
            (None, None),
        );
    });
    let attributes = [("currencyID", currency.code())];
    xml.group("cac:Price", |xml| {
        xml.text_with("cbc:PriceAmount", &attributes, price);
        xml.optional("cbc:BaseQuantity", base_quantity);
    });
}
