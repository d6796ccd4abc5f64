//! The EN 16931 rules that a computed document can still violate. Each error names the field to fix.
//!
//! The validator is not used here: its rules change with releases of the standard, and replicas running different
//! versions must reach the same result.

use holdfast_invoice::{Category, Document, Line, Number, Tax};

/// Returns the reason a document must not be issued, if any.
pub(super) fn fault(document: &Document) -> Option<String> {
    if document.lines.is_empty() {
        return Some("`lines`: BR-16: an invoice needs at least one line".to_owned());
    }
    let (issued, totals) = (document.issue_date, document.totals);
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
    let mut taxes = document.taxes.iter().map(|one| &one.tax);
    taxes.find_map(|tax| of_rate(tax).or_else(|| of_category(document, tax.category)))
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
    let (seller, buyer) = (&document.seller, &document.buyer);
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
