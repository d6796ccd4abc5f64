//! Writes CII, with elements in schema order.

use crate::{
    Address, Adjustment, Document, Line, Party, Profile, Supplement, Tax, TaxTotal,
    syntax::{self, Output},
    xml,
};
use holdfast_money::{Currency, Date, Period};
use holdfast_xml::Writer;

const NAMESPACES: [(&str, &str); 4] = [
    (
        "xmlns:rsm",
        "urn:un:unece:uncefact:data:standard:CrossIndustryInvoice:100",
    ),
    (
        "xmlns:ram",
        "urn:un:unece:uncefact:data:standard:ReusableAggregateBusinessInformationEntity:100",
    ),
    (
        "xmlns:qdt",
        "urn:un:unece:uncefact:data:standard:QualifiedDataType:100",
    ),
    (
        "xmlns:udt",
        "urn:un:unece:uncefact:data:standard:UnqualifiedDataType:100",
    ),
];

/// Writes a document as CII D16B conforming to EN 16931, and therefore to the Factur-X profile of that name. A draft
/// gets the number `DRAFT`.
pub fn write(document: &Document) -> String {
    write_with(document, &Supplement::default(), Profile::En16931)
}

/// Writes a document like [`write`], in a profile. Does not check that it has the fields which the profile requires.
pub fn write_with(document: &Document, supplement: &Supplement, profile: Profile) -> String {
    let output = Output {
        supplement,
        profile,
    };
    xml::document("rsm:CrossIndustryInvoice", &NAMESPACES, |xml| {
        xml.group("rsm:ExchangedDocumentContext", |xml| {
            xml.optional(
                "ram:BusinessProcessSpecifiedDocumentContextParameter/ram:ID",
                profile.process(),
            );
            xml.text(
                "ram:GuidelineSpecifiedDocumentContextParameter/ram:ID",
                profile.specification(),
            );
        });
        xml.group("rsm:ExchangedDocument", |xml| {
            xml.text("ram:ID", syntax::number(document));
            xml.text("ram:TypeCode", syntax::type_code(document.kind));
            date(
                xml,
                "ram:IssueDateTime/udt:DateTimeString",
                document.issue_date,
            );
            for note in &document.notes {
                xml.text("ram:IncludedNote/ram:Content", note);
            }
        });
        xml.group("rsm:SupplyChainTradeTransaction", |xml| {
            for (number, item) in (1..).zip(&document.lines) {
                xml.group("ram:IncludedSupplyChainTradeLineItem", |xml| {
                    line(xml, document, number, item, output);
                });
            }
            xml.group("ram:ApplicableHeaderTradeAgreement", |xml| {
                agreement(xml, document, output)
            });
            xml.element("ram:ApplicableHeaderTradeDelivery", &[], |xml| {
                delivery(xml, document)
            });
            xml.group("ram:ApplicableHeaderTradeSettlement", |xml| {
                settlement(xml, document, output)
            });
        });
    })
}

fn date(xml: &mut Writer, path: &str, date: impl Into<Option<Date>>) {
    if let Some((year, month, day)) = date.into().map(Date::parts) {
        let text = format!("{year}{month:02}{day:02}");
        xml.text_with(path, &[("format", "102")], text);
    }
}

fn period(xml: &mut Writer, period: Option<Period>) {
    let Some(period) = period else { return };
    xml.group("ram:BillingSpecifiedPeriod", |xml| {
        date(xml, "ram:StartDateTime/udt:DateTimeString", period.start);
        date(xml, "ram:EndDateTime/udt:DateTimeString", period.end);
    });
}

fn amount(xml: &mut Writer, path: &str, currency: Currency, amount: impl Into<Option<i64>>) {
    let number = amount.into().map(|amount| syntax::amount(currency, amount));
    xml.optional(path, number);
}

fn line(xml: &mut Writer, document: &Document, number: usize, line: &Line, output: Output) {
    let (price, base_quantity) = output.price(document, line);
    xml.text("ram:AssociatedDocumentLineDocument/ram:LineID", number);
    xml.group("ram:SpecifiedTradeProduct", |xml| {
        xml.optional("ram:SellerAssignedID", line.product.as_ref());
        xml.text("ram:Name", &line.name);
        xml.optional("ram:Description", line.description.as_ref());
    });
    xml.group(
        "ram:SpecifiedLineTradeAgreement/ram:NetPriceProductTradePrice",
        |xml| {
            xml.text("ram:ChargeAmount", price);
            xml.optional("ram:BasisQuantity", base_quantity);
        },
    );
    xml.text_with(
        "ram:SpecifiedLineTradeDelivery/ram:BilledQuantity",
        &[("unitCode", syntax::unit(line))],
        line.quantity,
    );
    xml.group("ram:SpecifiedLineTradeSettlement", |xml| {
        category(xml, "ram:ApplicableTradeTax", &line.tax);
        period(xml, line.period);
        for entry in &line.adjustments {
            adjustment(xml, document, entry, output);
        }
        let path = "ram:SpecifiedTradeSettlementLineMonetarySummation/ram:LineTotalAmount";
        amount(xml, path, document.currency, line.amount);
    });
}

fn category(xml: &mut Writer, name: &str, tax: &Tax) {
    xml.group(name, |xml| {
        xml.text("ram:TypeCode", "VAT");
        xml.text("ram:CategoryCode", tax.category.code());
        xml.optional("ram:RateApplicablePercent", syntax::rate(tax));
    });
}

fn adjustment(xml: &mut Writer, document: &Document, adjustment: &Adjustment, output: Output) {
    let (percent, base) = output.percentage(document, adjustment);
    xml.group("ram:SpecifiedTradeAllowanceCharge", |xml| {
        xml.text("ram:ChargeIndicator/udt:Indicator", adjustment.is_charge);
        xml.optional("ram:CalculationPercent", percent);
        amount(xml, "ram:BasisAmount", document.currency, base);
        amount(
            xml,
            "ram:ActualAmount",
            document.currency,
            adjustment.amount,
        );
        xml.text("ram:Reason", syntax::reason(adjustment, document.language));
        if let Some(tax) = &adjustment.tax {
            category(xml, "ram:CategoryTradeTax", tax);
        }
    });
}

fn agreement(xml: &mut Writer, document: &Document, output: Output) {
    let [from, to] = output.endpoints(document);
    let (seller, buyer) = syntax::parties(document);
    xml.optional("ram:BuyerReference", document.buyer_reference.as_ref());
    xml.group("ram:SellerTradeParty", |xml| party(xml, &seller, from));
    xml.group("ram:BuyerTradeParty", |xml| party(xml, &buyer, to));
    let order = document.order_reference.as_ref();
    xml.optional(
        "ram:BuyerOrderReferencedDocument/ram:IssuerAssignedID",
        order,
    );
}

fn party(xml: &mut Writer, party: &Party, endpoint: Option<(&str, &str)>) {
    xml.optional("ram:ID", party.id.as_ref());
    xml.text("ram:Name", &party.name);
    xml.optional("ram:Description", party.legal.as_ref());
    let registration = party.registration.as_ref();
    xml.optional("ram:SpecifiedLegalOrganization/ram:ID", registration);
    xml.group("ram:DefinedTradeContact", |xml| {
        let phone = party.phone.as_ref();
        let email = party.email.as_ref();
        xml.optional("ram:PersonName", party.contact.as_ref());
        xml.optional(
            "ram:TelephoneUniversalCommunication/ram:CompleteNumber",
            phone,
        );
        xml.optional("ram:EmailURIUniversalCommunication/ram:URIID", email);
    });
    address(xml, "ram:PostalTradeAddress", &party.address);
    if let Some((scheme, id)) = endpoint {
        xml.text_with(
            "ram:URIUniversalCommunication/ram:URIID",
            &[("schemeID", scheme)],
            id,
        );
    }
    for (scheme, id) in [("VA", &party.vat_id), ("FC", &party.tax_number)] {
        let Some(id) = id else { continue };
        xml.text_with(
            "ram:SpecifiedTaxRegistration/ram:ID",
            &[("schemeID", scheme)],
            id,
        );
    }
}

fn address(xml: &mut Writer, path: &str, address: &Address) {
    let [first, second, third] = syntax::street_lines(address.street.as_deref());
    xml.group(path, |xml| {
        xml.optional("ram:PostcodeCode", address.postcode.as_ref());
        xml.text("ram:LineOne", first);
        xml.text("ram:LineTwo", second);
        xml.text("ram:LineThree", third);
        xml.optional("ram:CityName", address.city.as_ref());
        xml.text("ram:CountryID", &address.country);
        xml.optional("ram:CountrySubDivisionName", address.region.as_ref());
    });
}

fn delivery(xml: &mut Writer, document: &Document) {
    if let Some(location) = &document.delivery_address {
        address(xml, "ram:ShipToTradeParty/ram:PostalTradeAddress", location);
    }
    let path = "ram:ActualDeliverySupplyChainEvent/ram:OccurrenceDateTime/udt:DateTimeString";
    date(xml, path, document.delivery_date);
}

fn settlement(xml: &mut Writer, document: &Document, output: Output) {
    let payment = &document.payment;
    xml.optional("ram:PaymentReference", payment.reference.as_ref());
    let converted = output.supplement.converted_tax(document);
    xml.optional(
        "ram:TaxCurrencyCode",
        converted.map(|(currency, _)| currency),
    );
    xml.text("ram:InvoiceCurrencyCode", document.currency);
    if let Some(code) = output.payment_means(document) {
        xml.group("ram:SpecifiedTradeSettlementPaymentMeans", |xml| {
            xml.text("ram:TypeCode", code);
            if code == syntax::ANY_MEANS || output.is_charged() {
                return;
            }
            xml.group("ram:PayeePartyCreditorFinancialAccount", |xml| {
                xml.optional("ram:IBANID", payment.iban.as_ref());
                xml.optional("ram:AccountName", payment.account_name.as_ref());
                xml.optional("ram:ProprietaryID", output.local_account(document));
            });
            let bic = payment.bic.as_ref();
            xml.optional(
                "ram:PayeeSpecifiedCreditorFinancialInstitution/ram:BICID",
                bic,
            );
        });
    }
    for item in &document.taxes {
        tax_total(xml, document.currency, item, output);
    }
    period(xml, document.period);
    for item in &document.adjustments {
        adjustment(xml, document, item, output);
    }
    xml.group("ram:SpecifiedTradePaymentTerms", |xml| {
        xml.optional("ram:Description", payment.terms.as_ref());
        date(
            xml,
            "ram:DueDateDateTime/udt:DateTimeString",
            document.due_date,
        );
    });
    totals(xml, document, converted);
    if let Some(preceding) = &document.preceding {
        xml.group("ram:InvoiceReferencedDocument", |xml| {
            xml.text("ram:IssuerAssignedID", &preceding.number);
            let path = "ram:FormattedIssueDateTime/qdt:DateTimeString";
            date(xml, path, preceding.issue_date);
        });
    }
}

fn tax_total(xml: &mut Writer, currency: Currency, total: &TaxTotal, output: Output) {
    let (reason, code) = syntax::exemption(&total.tax);
    xml.group("ram:ApplicableTradeTax", |xml| {
        amount(xml, "ram:CalculatedAmount", currency, total.amount);
        xml.text("ram:TypeCode", "VAT");
        xml.optional("ram:ExemptionReason", reason);
        amount(xml, "ram:BasisAmount", currency, total.taxable);
        xml.text("ram:CategoryCode", total.tax.category.code());
        xml.optional("ram:ExemptionReasonCode", code);
        xml.optional(
            "ram:RateApplicablePercent",
            output.breakdown_rate(&total.tax),
        );
    });
}

fn totals(xml: &mut Writer, document: &Document, converted_tax: Option<(Currency, i64)>) {
    let currency = document.currency;
    let totals = document.totals;
    let (discounts, charges) = syntax::adjustment_totals(document);
    let [prepaid, rounding] = [totals.prepaid, totals.rounding].map(syntax::unless_zero);
    xml.group(
        "ram:SpecifiedTradeSettlementHeaderMonetarySummation",
        |xml| {
            amount(xml, "ram:LineTotalAmount", currency, totals.lines);
            amount(xml, "ram:ChargeTotalAmount", currency, charges);
            amount(xml, "ram:AllowanceTotalAmount", currency, discounts);
            amount(xml, "ram:TaxBasisTotalAmount", currency, totals.net);
            for (currency, tax) in [(currency, totals.tax)].into_iter().chain(converted_tax) {
                let attributes = [("currencyID", currency.code())];
                xml.text_with(
                    "ram:TaxTotalAmount",
                    &attributes,
                    syntax::amount(currency, tax),
                );
            }
            amount(xml, "ram:RoundingAmount", currency, rounding);
            amount(xml, "ram:GrandTotalAmount", currency, totals.total);
            amount(xml, "ram:TotalPrepaidAmount", currency, prepaid);
            amount(xml, "ram:DuePayableAmount", currency, totals.payable);
        },
    );
}
