//! Reads UBL.

use crate::{
    Address, Adjustment, DirectDebit, Document, Foreign, Kind, Language, Line, Party, Payment,
    Preceding, ReadError, Tax, TaxTotal, Totals, syntax, xml::Element,
};
use holdfast_money::{Currency, Period};

/// Reads an Invoice or a CreditNote.
pub(crate) fn read(root: Element) -> Result<Document, ReadError> {
    let (kind, line_name, quantity_name) = match root.name() {
        "CreditNote" => (Kind::CreditNote, "CreditNoteLine", "CreditedQuantity"),
        _ => (
            syntax::read_kind(root.text("InvoiceTypeCode")),
            "InvoiceLine",
            "InvoicedQuantity",
        ),
    };
    let currency: Currency = root.need("DocumentCurrencyCode")?.value()?;
    let due_date = match root.optional("DueDate", Element::date)? {
        None => root.optional("PaymentMeans/PaymentDueDate", Element::date)?,
        stated => stated,
    };
    // A second TaxTotal may state the VAT in the seller's accounting currency (BT-111).
    let tax_total = root.all("TaxTotal").find(|total| {
        let own = total
            .find("TaxAmount")
            .and_then(|amount| amount.attribute("currencyID"));
        own.is_none_or(|code| code == currency.code())
    });
    let taxes =
        tax_total.map(|total| total.read_all("TaxSubtotal", |element| subtotal(element, currency)));
    Ok(Document {
        kind,
        number: syntax::read_number(root.need("ID")?),
        issue_date: root.need("IssueDate")?.date()?,
        due_date,
        currency,
        language: Language::default(),
        seller: party(root.need("AccountingSupplierParty/Party")?),
        buyer: party(root.need("AccountingCustomerParty/Party")?),
        buyer_reference: root.text("BuyerReference"),
        order_reference: root.text("OrderReference/ID"),
        preceding: root.optional("BillingReference/InvoiceDocumentReference", preceding)?,
        delivery_date: root.optional("Delivery/ActualDeliveryDate", Element::date)?,
        delivery_address: root.find("Delivery/DeliveryLocation/Address").map(address),
        period: period(root)?,
        notes: root.texts("Note").map(without_subject).collect(),
        payment: payment(root),
        lines: root.read_all(line_name, |element| line(element, quantity_name, currency))?,
        adjustments: root.read_all("AllowanceCharge", |element| adjustment(element, currency))?,
        taxes: taxes.transpose()?.unwrap_or_default(),
        totals: totals(root.need("LegalMonetaryTotal")?, tax_total, currency)?,
        foreign: foreign(root),
    })
}

fn foreign(root: Element) -> Option<Foreign> {
    let creditor = ["PayeeParty", "AccountingSupplierParty/Party"]
        .into_iter()
        .filter_map(|path| root.find(path))
        .flat_map(|party| party.all("PartyIdentification/ID"))
        .find(|id| id.attribute("schemeID") == Some("SEPA"));
    let seller = root.find("AccountingSupplierParty/Party").map(party);
    let stated = syntax::Stated {
        type_code: root.first_text(&["InvoiceTypeCode", "CreditNoteTypeCode"]),
        seller: seller.map(|seller| seller.name),
        payee: root.text("PayeeParty/PartyName/Name"),
        means: root.texts("PaymentMeans/PaymentMeansCode").collect(),
        debit: DirectDebit {
            mandate: root.text("PaymentMeans/PaymentMandate/ID"),
            creditor: creditor.map(Element::content),
            account: root.text("PaymentMeans/PaymentMandate/PayerFinancialAccount/ID"),
        },
    };
    stated.foreign()
}

/// Strips a subject code, such as `#AAI#`, from the start of a note.
fn without_subject(note: String) -> String {
    match note.as_bytes() {
        [b'#', b'A'..=b'Z', b'A'..=b'Z', b'A'..=b'Z', b'#', ..] => note[5..].trim().to_owned(),
        _ => note,
    }
}

fn preceding(reference: Element) -> Result<Preceding, ReadError> {
    Ok(Preceding {
        number: reference.need("ID")?.content(),
        issue_date: reference.optional("IssueDate", Element::date)?,
    })
}

fn period(parent: Element) -> Result<Option<Period>, ReadError> {
    Ok(syntax::period(
        parent.optional("InvoicePeriod/StartDate", Element::date)?,
        parent.optional("InvoicePeriod/EndDate", Element::date)?,
    ))
}

fn party(party: Element) -> Party {
    let (vat, other): (Vec<Element>, _) = party.all("PartyTaxScheme").partition(|scheme| {
        let id = scheme.text("TaxScheme/ID");
        id.is_some_and(|id| id.eq_ignore_ascii_case("VAT"))
    });
    let company_id =
        |schemes: Vec<Element>| schemes.iter().find_map(|scheme| scheme.text("CompanyID"));
    let is_mail = |endpoint: &Element| endpoint.attribute("schemeID") == Some("EM");
    let endpoint = party.find("EndpointID").filter(is_mail);
    // The SEPA scheme marks the creditor id for direct debits (BT-90).
    let is_own = |id: &Element| id.attribute("schemeID") != Some("SEPA");
    let name = party.first_text(&["PartyLegalEntity/RegistrationName", "PartyName/Name"]);
    Party {
        name: name.unwrap_or_default(),
        id: party
            .all("PartyIdentification/ID")
            .find(is_own)
            .map(Element::content),
        address: party.find("PostalAddress").map(address).unwrap_or_default(),
        vat_id: company_id(vat),
        tax_number: company_id(other),
        registration: party.text("PartyLegalEntity/CompanyID"),
        legal: party.text("PartyLegalEntity/CompanyLegalForm"),
        contact: party.text("Contact/Name"),
        email: party
            .text("Contact/ElectronicMail")
            .or(endpoint.map(Element::content)),
        phone: party.text("Contact/Telephone"),
    }
}

fn address(address: Element) -> Address {
    let lines = ["StreetName", "AdditionalStreetName", "AddressLine/Line"];
    Address {
        street: syntax::read_lines(address, &lines),
        postcode: address.text("PostalZone"),
        city: address.text("CityName"),
        region: address.text("CountrySubentity"),
        country: address
            .text("Country/IdentificationCode")
            .unwrap_or_default(),
    }
}

fn payment(root: Element) -> Payment {
    let account = root.find("PaymentMeans/PayeeFinancialAccount");
    let of_account = |path| account?.text(path);
    Payment {
        terms: syntax::read_lines(root, &["PaymentTerms/Note"]),
        reference: root.text("PaymentMeans/PaymentID"),
        iban: of_account("ID").map(syntax::without_spaces),
        bic: of_account("FinancialInstitutionBranch/ID"),
        account_name: of_account("Name"),
    }
}

fn tax(category: Element) -> Result<Tax, ReadError> {
    Ok(Tax {
        category: syntax::read_category(category.need("ID")?)?,
        percent: category
            .optional("Percent", Element::value)?
            .unwrap_or_default(),
        reason: category.text("TaxExemptionReason"),
        reason_code: category.text("TaxExemptionReasonCode"),
    })
}

fn subtotal(subtotal: Element, currency: Currency) -> Result<TaxTotal, ReadError> {
    Ok(TaxTotal {
        tax: tax(subtotal.need("TaxCategory")?)?,
        taxable: subtotal.need("TaxableAmount")?.amount(currency)?,
        amount: subtotal.need("TaxAmount")?.amount(currency)?,
    })
}

fn adjustment(element: Element, currency: Currency) -> Result<Adjustment, ReadError> {
    Ok(Adjustment {
        is_charge: element.need("ChargeIndicator")?.boolean()?,
        reason: element.text("AllowanceChargeReason"),
        percent: element.optional("MultiplierFactorNumeric", Element::value)?,
        base: element.optional("BaseAmount", |base| base.amount(currency))?,
        amount: element.need("Amount")?.amount(currency)?,
        gross: None,
        tax: element.optional("TaxCategory", tax)?,
    })
}

fn line(line: Element, quantity_name: &str, currency: Currency) -> Result<Line, ReadError> {
    let item = line.need("Item")?;
    let billed = line.need(quantity_name)?;
    let names = ["PriceAmount", "BaseQuantity"];
    let (quantity, price) = syntax::read_quantity_and_price(billed, line.need("Price")?, names)?;
    Ok(Line {
        name: item.text("Name").unwrap_or_default(),
        description: item.text("Description").or_else(|| line.text("Note")),
        product: item.text("SellersItemIdentification/ID"),
        quantity,
        unit: syntax::read_unit(billed),
        price,
        period: period(line)?,
        adjustments: line.read_all("AllowanceCharge", |element| adjustment(element, currency))?,
        tax: tax(item.need("ClassifiedTaxCategory")?)?,
        amount: line.need("LineExtensionAmount")?.amount(currency)?,
        gross: None,
    })
}

fn totals(sums: Element, tax: Option<Element>, currency: Currency) -> Result<Totals, ReadError> {
    let stated = |name| sums.need(name)?.amount(currency);
    let or_zero = |name| {
        let amount = sums.optional(name, |amount| amount.amount(currency));
        amount.map(Option::unwrap_or_default)
    };
    Ok(Totals {
        lines: stated("LineExtensionAmount")?,
        discounts: or_zero("AllowanceTotalAmount")?,
        charges: or_zero("ChargeTotalAmount")?,
        net: stated("TaxExclusiveAmount")?,
        tax: tax.map_or(Ok(0), |total| total.need("TaxAmount")?.amount(currency))?,
        total: stated("TaxInclusiveAmount")?,
        prepaid: or_zero("PrepaidAmount")?,
        rounding: or_zero("PayableRoundingAmount")?,
        payable: stated("PayableAmount")?,
    })
}
