//! Derives the lines of a credit note from those of its invoice.

use super::{
    ApplyContext,
    compose::{COUNT_UNIT, non_blank},
};
use crate::types::CreditLine;
use holdfast_invoice::{Adjustment, Document, Item, Line, Reduction, Size, Tax};
use holdfast_money::Number;
use holdfast_tables::rejection::{Applied, invalid};

/// Returns a line's amount as entered: gross or net.
pub(super) fn as_given(line: &Line) -> i64 {
    line.gross.map_or(line.amount, |gross| gross.amount)
}

/// Returns a line's VAT with its exemption reason, which only the VAT breakdown stores.
pub(super) fn whole_tax(document: &Document, tax: &Tax) -> Tax {
    let rate = document
        .taxes
        .iter()
        .find(|rate| rate.tax.key() == tax.key());
    rate.map_or(tax, |rate| &rate.tax).clone()
}

/// Returns the index of the invoice line that a credit line refers to, if any.
pub(super) fn position(
    original: &Document,
    path: &str,
    request: &CreditLine,
) -> Applied<Option<usize>> {
    let lines = &original.lines;
    if let Some(number) = request.line {
        let index = (number as usize).checked_sub(1);
        return index
            .filter(|index| *index < lines.len())
            .map(Some)
            .ok_or_else(|| invalid(format!("`{path}line` must be from 1 to {}", lines.len())));
    }
    let name = non_blank(&request.name).map(|name| name.to_lowercase());
    let mut found = lines
        .iter()
        .enumerate()
        .filter(|(_, line)| match &request.product {
            Some(product) => line.product.as_ref() == Some(product),
            None => Some(line.name.to_lowercase()) == name,
        });
    match (found.next(), found.next()) {
        (Some(_), Some(_)) => Err(invalid(format!(
            "`{path}line` is required: several lines of the invoice match"
        ))),
        (None, _) if request.product.is_some() => {
            Err(invalid(format!("`{path}product` is not on the invoice")))
        }
        (only, _) => Ok(only.map(|(index, _)| index)),
    }
}

/// Prorates a line's discounts and charges, and the invoice-level discounts, to `quantity`.
fn shares(original: &Document, line: &Line, quantity: Number) -> Option<Vec<Reduction>> {
    let at_rate = |tax: &Tax| tax.key() == line.tax.key();
    let all_lines: i64 = original
        .lines
        .iter()
        .filter(|other| at_rate(&other.tax))
        .map(as_given)
        .sum();
    let share = |adjustment: &Adjustment, part: i64, whole: i64| {
        let amount = original
            .currency
            .major(adjustment.gross.unwrap_or(adjustment.amount))
            .share(part, whole, 10)?;
        let amount = original.currency.round(Number(
            amount
                .0
                .checked_mul(quantity.0)?
                .checked_div(line.quantity.0)?,
        ))?;
        Some(Reduction {
            is_charge: adjustment.is_charge,
            reason: adjustment.reason.clone(),
            size: Size::Amount(amount),
            tax: None,
        })
    };
    let discounts = original
        .adjustments
        .iter()
        .filter(|adjustment| !adjustment.is_charge && adjustment.tax.as_ref().is_some_and(at_rate));
    let own = line
        .adjustments
        .iter()
        .map(|adjustment| share(adjustment, 1, 1));
    own.chain(discounts.map(|adjustment| share(adjustment, as_given(line), all_lines)))
        .collect()
}

/// Returns a line's amount as entered, minus its share of the invoice-level discounts.
pub(super) fn billed_amount(original: &Document, line: &Line) -> i64 {
    let shares = shares(original, line, line.quantity).unwrap_or_default();
    let discounts = shares.iter().skip(line.adjustments.len());
    discounts.fold(as_given(line), |billed, discount| match discount.size {
        Size::Amount(amount) => billed - amount,
        Size::Percent(_) => billed,
    })
}

impl ApplyContext<'_, '_> {
    pub(super) fn credit_item(
        &self,
        original: &Document,
        at: usize,
        request: &CreditLine,
    ) -> Applied<Item> {
        let path = format!("lines[{at}].");
        let Some(index) = position(original, &path, request)? else {
            return self.other_item(original, &path, request);
        };
        let line = &original.lines[index];
        let quantity = request.quantity.unwrap_or(if request.price.is_some() {
            Number::ONE
        } else {
            line.quantity
        });
        if request.price.is_none() && quantity.0.abs() > line.quantity.0.abs() {
            return Err(invalid(format!(
                "`{path}quantity` exceeds the invoiced quantity of {}",
                line.quantity
            )));
        }
        let reductions = if request.price.is_some() {
            Some(Vec::new())
        } else {
            shares(original, line, quantity)
        };
        Ok(Item {
            reductions: reductions.ok_or_else(|| {
                invalid(format!(
                    "`{path}price` is required because the line's discounts cannot be split"
                ))
            })?,
            line: Line {
                quantity,
                price: request
                    .price
                    .unwrap_or(line.gross.map_or(line.price, |gross| gross.price)),
                tax: whole_tax(original, &line.tax),
                ..line.clone()
            },
        })
    }

    /// Builds a line that is not on the invoice, such as an allowance for a delay.
    fn other_item(&self, original: &Document, path: &str, request: &CreditLine) -> Applied<Item> {
        let (Some(name), Some(price)) = (non_blank(&request.name), request.price) else {
            return Err(invalid(format!(
                "`{path}line` must identify a line of the invoice. Any other item needs a `name` and a `price`"
            )));
        };
        let day = original
            .delivery_date
            .or(original.period.map(|period| period.end))
            .unwrap_or(original.issue_date);
        let tax = match (&request.tax, &original.taxes[..]) {
            (Some(rate), _) => whole_tax(
                original,
                &self.tax(rate, &format!("{path}tax"), day, original.language)?,
            ),
            (None, [only]) => only.tax.clone(),
            (None, _) => {
                return Err(invalid(format!(
                    "`{path}tax` is required because the invoice has several rates"
                )));
            }
        };
        let quantity = request.quantity.unwrap_or(Number::ONE);
        let unit = COUNT_UNIT.to_owned();
        Ok(Item {
            line: Line {
                name,
                quantity,
                unit,
                price,
                tax,
                ..Line::default()
            },
            reductions: Vec::new(),
        })
    }
}
