//! Reads CII, in every profile of Factur-X.

use crate::{
    Address, Adjustment, DirectDebit, Document, Foreign, Language, Line, Party, Payment, Preceding,
    ReadError, Tax, TaxTotal, Totals, syntax, xml::Element,
};
use holdfast_money::{Currency, Date, Period};

const ADJUSTMENT: &str = "SpecifiedTradeAllowanceCharge";

/// Reads a CrossIndustryInvoice.
pub(crate) fn read(root: Element) -> Result<Document, ReadError> {
    let header = root.need("ExchangedDocument")?;
    let trade = root.need("SupplyChainTradeTransaction")?;
    let agreement = trade.need("ApplicableHeaderTradeAgreement")?;
    let settlement = trade.need("ApplicableHeaderTradeSettlement")?;
    let currency: Currency = settlement.need("InvoiceCurrencyCode")?.value()?;
    let delivered =
        "ApplicableHeaderTradeDelivery/ActualDeliverySupplyChainEvent/OccurrenceDateTime";
    let shipped_to = "ApplicableHeaderTradeDelivery/ShipToTradeParty/PostalTradeAddress";
    let sums = settlement.need("SpecifiedTradeSettlementHeaderMonetarySummation")?;
    Ok(Document {
        kind: syntax::read_kind(header.text("TypeCode")),
        number: syntax::read_number(header.need("ID")?),
        issue_date: date(header.need("IssueDateTime")?)?,
        due_date: settlement.optional("SpecifiedTradePaymentTerms/DueDateDateTime", date)?,
        currency,
        language: Language::default(),
        seller: party(agreement.need("SellerTradeParty")?),
        buyer: party(agreement.need("BuyerTradeParty")?),
        buyer_reference: agreement.text("BuyerReference"),
        order_reference: agreement.text("BuyerOrderReferencedDocument/IssuerAssignedID"),
        preceding: settlement.optional("InvoiceReferencedDocument", preceding)?,
        delivery_date: trade.optional(delivered, date)?,
        delivery_address: trade.find(shipped_to).map(address),
        period: period(settlement)?,
        notes: header.texts("IncludedNote/Content").collect(),
        payment: payment(settlement),
        lines: trade.read_all("IncludedSupplyChainTradeLineItem", |element| {
            line(element, currency)
        })?,
        adjustments: settlement.read_all(ADJUSTMENT, |element| adjustment(element, currency))?,
        taxes: settlement.read_all("ApplicableTradeTax", |element| tax_total(element, currency))?,
        totals: totals(sums, currency)?,
        foreign: foreign(header, agreement, settlement),
    })
}

fn foreign(header: Element, agreement: Element, settlement: Element) -> Option<Foreign> {
    let debited = "SpecifiedTradeSettlementPaymentMeans/PayerPartyDebtorFinancialAccount/IBANID";
    let stated = syntax::Stated {
        type_code: header.text("TypeCode"),
        seller: agreement.text("SellerTradeParty/Name"),
        payee: settlement.text("PayeeTradeParty/Name"),
        means: settlement
            .texts("SpecifiedTradeSettlementPaymentMeans/TypeCode")
            .collect(),
        debit: DirectDebit {
            mandate: settlement.text("SpecifiedTradePaymentTerms/DirectDebitMandateID"),
            creditor: settlement.text("CreditorReferenceID"),
            account: settlement.text(debited),
        },
    };
    stated.foreign()
}

fn date(parent: Element) -> Result<Date, ReadError> {
    let element = parent.need("DateTimeString")?;
    let text = element.content();
    let read = || {
        let year = text.get(..4)?;
        let month = text.get(4..6)?;
        let day = text.get(6..)?;
        Date::new(year.parse().ok()?, month.parse().ok()?, day.parse().ok()?)
    };
    let date = read().filter(|_| text.len() == "20270131".len());
    date.ok_or_else(|| element.error(format!("`{text}` is not a valid date such as 20270131")))
}

fn preceding(reference: Element) -> Result<Preceding, ReadError> {
    Ok(Preceding {
        number: reference.need("IssuerAssignedID")?.content(),
        issue_date: reference.optional("FormattedIssueDateTime", date)?,
    })
}

fn period(settlement: Element) -> Result<Option<Period>, ReadError> {
    Ok(syntax::period(
        settlement.optional("BillingSpecifiedPeriod/StartDateTime", date)?,
        settlement.optional("BillingSpecifiedPeriod/EndDateTime", date)?,
    ))
}

fn party(party: Element) -> Party {
    let with_scheme = |path, scheme| {
        let id = party
            .all(path)
            .find(|id| id.attribute("schemeID") == Some(scheme));
        id.map(Element::content)
    };
    let contact = party.find("DefinedTradeContact");
    let of_contact = |paths: &[&str]| contact?.first_text(paths);
    Party {
        name: party.text("Name").unwrap_or_default(),
        id: party.first_text(&["ID", "GlobalID"]),
        address: party
            .find("PostalTradeAddress")
            .map(address)
            .unwrap_or_default(),
        vat_id: with_scheme("SpecifiedTaxRegistration/ID", "VA"),
        tax_number: with_scheme("SpecifiedTaxRegistration/ID", "FC"),
        registration: party.text("SpecifiedLegalOrganization/ID"),
        legal: party.text("Description"),
        contact: of_contact(&["PersonName", "DepartmentName"]),
        email: of_contact(&["EmailURIUniversalCommunication/URIID"])
            .or_else(|| with_scheme("URIUniversalCommunication/URIID", "EM")),
        phone: of_contact(&["TelephoneUniversalCommunication/CompleteNumber"]),
    }
}

fn address(address: Element) -> Address {
    Address {
        street: syntax::read_lines(address, &["LineOne", "LineTwo", "LineThree"]),
        postcode: address.text("PostcodeCode"),
        city: address.text("CityName"),
        region: address.text("CountrySubDivisionName"),
        country: address.text("CountryID").unwrap_or_default(),
    }
}

fn payment(settlement: Element) -> Payment {
    const ACCOUNT: &str = "PayeePartyCreditorFinancialAccount";
    let mut all_means = settlement.all("SpecifiedTradeSettlementPaymentMeans");
    let means = all_means.find(|means| means.find(ACCOUNT).is_some());
    let of_account = |paths: &[&str]| means?.find(ACCOUNT)?.first_text(paths);
    Payment {
        terms: syntax::read_lines(settlement, &["SpecifiedTradePaymentTerms/Description"]),
        reference: settlement.text("PaymentReference"),
        iban: of_account(&["IBANID", "ProprietaryID"]).map(syntax::without_spaces),
        bic: means.and_then(|means| means.text("PayeeSpecifiedCreditorFinancialInstitution/BICID")),
        account_name: of_account(&["AccountName"]),
    }
}

fn tax(tax: Element) -> Result<Tax, ReadError> {
    Ok(Tax {
        category: syntax::read_category(tax.need("CategoryCode")?)?,
        percent: tax
            .optional("RateApplicablePercent", Element::value)?
            .unwrap_or_default(),
        reason: tax.text("ExemptionReason"),
        reason_code: tax.text("ExemptionReasonCode"),
    })
}

fn tax_total(total: Element, currency: Currency) -> Result<TaxTotal, ReadError> {
    Ok(TaxTotal {
        tax: tax(total)?,
        taxable: total.need("BasisAmount")?.amount(currency)?,
        amount: total.need("CalculatedAmount")?.amount(currency)?,
    })
}

fn adjustment(element: Element, currency: Currency) -> Result<Adjustment, ReadError> {
    Ok(Adjustment {
        is_charge: element.need("ChargeIndicator/Indicator")?.boolean()?,
        reason: element.text("Reason"),
        percent: element.optional("CalculationPercent", Element::value)?,
        base: element.optional("BasisAmount", |base| base.amount(currency))?,
        amount: element.need("ActualAmount")?.amount(currency)?,
        gross: None,
        tax: element.optional("CategoryTradeTax", tax)?,
    })
}

fn line(line: Element, currency: Currency) -> Result<Line, ReadError> {
    let product = line.need("SpecifiedTradeProduct")?;
    let settlement = line.need("SpecifiedLineTradeSettlement")?;
    let billed = line.need("SpecifiedLineTradeDelivery/BilledQuantity")?;
    let price = line.need("SpecifiedLineTradeAgreement/NetPriceProductTradePrice")?;
    let names = ["ChargeAmount", "BasisQuantity"];
    let (quantity, price) = syntax::read_quantity_and_price(billed, price, names)?;
    let note = || line.text("AssociatedDocumentLineDocument/IncludedNote/Content");
    let amount = "SpecifiedTradeSettlementLineMonetarySummation/LineTotalAmount";
    Ok(Line {
        name: product.text("Name").unwrap_or_default(),
        description: product.text("Description").or_else(note),
        product: product.text("SellerAssignedID"),
        quantity,
        unit: syntax::read_unit(billed),
        price,
        period: period(settlement)?,
        adjustments: settlement.read_all(ADJUSTMENT, |element| adjustment(element, currency))?,
        tax: tax(settlement.need("ApplicableTradeTax")?)?,
        amount: settlement.need(amount)?.amount(currency)?,
        gross: None,
    })
}

fn totals(sums: Element, currency: Currency) -> Result<Totals, ReadError> {
    let stated = |name| sums.need(name)?.amount(currency);
    let optional = |name| sums.optional(name, |amount| amount.amount(currency));
    // A second TaxTotalAmount may state the VAT in the seller's accounting currency (BT-111).
    let tax = sums.all("TaxTotalAmount").find(|amount| {
        let stated_currency = amount.attribute("currencyID");
        stated_currency.is_none_or(|code| code == currency.code())
    });
    let net = stated("TaxBasisTotalAmount")?;
    Ok(Totals {
        // The MINIMUM profile has no line total.
        lines: optional("LineTotalAmount")?.unwrap_or(net),
        discounts: optional("AllowanceTotalAmount")?.unwrap_or(0),
        charges: optional("ChargeTotalAmount")?.unwrap_or(0),
        net,
        tax: tax.map_or(Ok(0), |tax| tax.amount(currency))?,
        total: stated("GrandTotalAmount")?,
        prepaid: optional("TotalPrepaidAmount")?.unwrap_or(0),
        rounding: optional("RoundingAmount")?.unwrap_or(0),
        payable: stated("DuePayableAmount")?,
    })
}
