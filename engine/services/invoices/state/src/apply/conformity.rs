//! The EN 16931 rules that a computed document can still violate. Each error names the field to fix.
//!
//! The validator is not used here: its rules change with releases of the standard, and replicas running different
//! versions must reach the same result.

use crate::store::FullDocument;
use holdfast_invoice::{Address, Category, Document, Line, Profile, Tax};
use holdfast_money::Number;

/// Returns the reason a document must not be issued, if any.
pub(super) fn fault(document: &Document) -> Option<String> {
    if document.lines.is_empty() {
        return Some("`lines`: BR-16: an invoice needs at least one line".to_owned());
    }
    let issued = document.issue_date;
    let totals = document.totals;
    if let Some(due) = document.due_date.filter(|due| *due < issued) {
        return Some(format!(
            "`due_date`: {due} is before the invoice's date, {issued}"
        ));
    }
    if totals.prepaid > totals.total.max(0) {
        return Some(format!(
            "`prepaid` is more than the total of {}",
            document.currency.show(totals.total)
        ));
    }
    let is_overdrawn = |line: &Line| line.amount < 0 && line.quantity > Number::ZERO;
    if let Some(at) = document.lines.iter().position(is_overdrawn) {
        return Some(format!("`lines[{at}].discounts` are more than the line"));
    }
    if totals.net < 0 && totals.lines + totals.charges >= 0 {
        return Some("`discounts` are more than the lines and charges".to_owned());
    }
    None
}

/// Returns the first rule for VAT that a document violates.
pub fn tax_error(document: &Document) -> Option<String> {
    let mut taxes = document.taxes.iter().map(|total| &total.tax);
    taxes.find_map(|tax| of_rate(tax).or_else(|| of_category(document, tax.category)))
}

/// Returns the first field that a profile requires, and that a document lacks.
pub fn missing_field(document: &FullDocument, profile: Profile) -> Option<String> {
    let seller = &document.seller;
    let buyer = &document.buyer;
    let supplement = &document.supplement;
    let is_peppol = profile == Profile::Peppol;
    let is_domestic = seller.address.country == "DE" && buyer.address.country == "DE";
    // Peppol includes the rules of XRechnung for invoices within Germany.
    let is_german = profile == Profile::XRechnung || is_peppol && is_domestic;
    let lacks_locality = |address: &Address| address.city.is_none() || address.postcode.is_none();
    let has_reference = document.buyer_reference.is_some();

    let rules = [
        (
            is_peppol && supplement.seller_peppol_id.is_none(),
            "`seller.peppol_id`: PEPPOL-EN16931-R020",
            "the seller's participant id",
        ),
        (
            is_peppol && supplement.buyer_peppol_id.is_none(),
            "`customer.peppol_id`: PEPPOL-EN16931-R010",
            "the customer's participant id",
        ),
        (
            is_german && !has_reference,
            "`buyer_reference`: BR-DE-15",
            "the buyer's reference, such as a Leitweg-ID",
        ),
        (
            is_peppol && !has_reference && document.order_reference.is_none(),
            "`buyer_reference`: PEPPOL-EN16931-R003",
            "a `buyer_reference` or an `order_reference`",
        ),
        (
            is_german && seller.contact.is_none(),
            "`seller.contact`: BR-DE-5",
            "the seller's contact person or department",
        ),
        (
            is_german && seller.phone.is_none(),
            "`seller.phone`: BR-DE-6",
            "the seller's telephone number",
        ),
        (
            is_german && seller.email.is_none(),
            "`seller.email`: BR-DE-7",
            "the seller's email address",
        ),
        (
            is_german && lacks_locality(&seller.address),
            "`seller.city`: BR-DE-3, BR-DE-4",
            "the seller's city and postcode",
        ),
        (
            is_german && lacks_locality(&buyer.address),
            "`customer.city`: BR-DE-8, BR-DE-9",
            "the customer's city and postcode",
        ),
        (
            is_german
                && document
                    .delivery_address
                    .as_ref()
                    .is_some_and(lacks_locality),
            "`delivery_address`: BR-DE-10, BR-DE-11",
            "its city and postcode",
        ),
        (
            is_german && buyer.email.is_none() && supplement.buyer_peppol_id.is_none(),
            "`customer.email`: PEPPOL-EN16931-R010",
            "the customer's `email` or `peppol_id`",
        ),
        (
            (is_german || is_peppol) && document.currency.exponent() > 2,
            "`currency`: BR-DEC-23",
            "a currency with at most two decimals",
        ),
    ];
    let (_, rule, needed) = rules.into_iter().find(|(is_violated, ..)| *is_violated)?;
    let name = if is_peppol { "Peppol" } else { "XRechnung" };
    Some(format!("{rule}: {name} needs {needed}"))
}

fn of_rate(tax: &Tax) -> Option<String> {
    let half = Number::ONE.share(1, 2, 1)?;
    let fault = match tax.percent {
        percent if percent == Number::ZERO && tax.category == Category::CanaryIslands => {
            "BR-AF-05: CII has no IGIC of 0 percent: write `zero`"
        }
        percent if Number::ZERO < percent && percent < half => {
            "BR-CO-17: a rate below 0.5 percent counts as none"
        }
        _ => return None,
    };
    Some(format!("`tax`: {fault}"))
}

fn of_category(document: &Document, category: Category) -> Option<String> {
    use Category::*;
    let seller = &document.seller;
    let buyer = &document.buyer;
    let rules = match category {
        IntraCommunity => "IC",
        CanaryIslands => "AF",
        CeutaMelilla => "AG",
        other => other.code(),
    };
    let customer = format!("customer `{}`", buyer.id.as_deref().unwrap_or_default());
    Some(match category {
        OutsideScope if document.taxes.len() > 1 => {
            "`lines`: BR-O-11: items outside the scope of VAT need an invoice of their own, without other rates".to_owned()
        }
        OutsideScope if seller.registration.is_none() && seller.tax_number.is_none() => {
            "`seller.registration`: BR-CO-26: outside the scope of VAT, the seller needs a `registration` or a `tax_number`".to_owned()
        }
        OutsideScope => return None,
        IntraCommunity | Export if seller.vat_id.is_none() => format!("`seller.vat_id`: BR-{rules}-02: the seller needs a VAT id"),
        _ if seller.vat_id.is_none() && seller.tax_number.is_none() => {
            format!("`seller.vat_id`: BR-{rules}-02: the seller needs a `vat_id` or a `tax_number`")
        }
        IntraCommunity if buyer.vat_id.is_none() => {
            format!("`customer.vat_id`: BR-IC-02: an intra-Community supply needs the VAT id of {customer}")
        }
        IntraCommunity if document.delivery_address.as_ref().is_some_and(|to| to.country == seller.address.country) => {
            "`delivery_address`: an intra-Community supply goes to another country than the seller's".to_owned()
        }
        ReverseCharge if buyer.vat_id.is_none() && buyer.registration.is_none() => {
            format!("`customer.vat_id`: BR-AE-02: a reverse charge needs the `vat_id` or the `registration` of {customer}")
        }
        _ => return None,
    })
}
