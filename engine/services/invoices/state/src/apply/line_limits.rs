//! Keeps the credit notes of an invoice from crediting a line for more than it was billed.

use super::{
    ApplyContext,
    credit_lines::{as_given, billed_amount, position},
};
use crate::{
    command::Outcome,
    store::{self, InvoiceRow},
    types::CreditRequest,
};
use holdfast_invoice::{Document, Line};
use holdfast_money::Number;
use holdfast_tables::{
    Reader,
    rejection::{Applied, conflict},
};

/// The kind of the record that has the [`Origin`] of each line of a credit note, under the credit note's id.
const ORIGINS: &str = "credited-lines";

/// The index of the invoice line that a line credits, and whether it has a price of its own.
type Origin = Option<(usize, bool)>;

/// The sum of the credits for one invoice line.
#[derive(Clone, Copy, Default)]
struct Credited {
    /// The quantity that was credited at the line's price.
    quantity: Number,
    amount: i64,
    has_own_price: bool,
}

impl Credited {
    fn add(&mut self, line: &Line, has_own_price: bool) {
        self.amount = self.amount.saturating_add(as_given(line));
        self.has_own_price |= has_own_price;
        if !has_own_price {
            self.quantity.0 = self.quantity.0.saturating_add(line.quantity.0);
        }
    }
}

/// Returns whether a sum of credits is more than was billed. A line that reduces the invoice may only be taken back.
fn exceeds<T: PartialOrd + Default>(credited: T, billed: T) -> bool {
    if billed < T::default() {
        credited < billed || credited > T::default()
    } else {
        credited > billed
    }
}

fn price(line: &Line) -> Number {
    line.gross.map_or(line.price, |gross| gross.price)
}

/// Finds the origin of a line whose credit note has not recorded it. Such a line is a copy of the invoice's.
fn infer_origin(original: &Document, credited: &[Credited], line: &Line) -> Origin {
    let is_copy = |billed: &Line| {
        (&billed.name, &billed.description, &billed.product)
            == (&line.name, &line.description, &line.product)
            && (&billed.unit, billed.period, billed.tax.key())
                == (&line.unit, line.period, line.tax.key())
    };
    let copies = original.lines.iter().zip(credited).enumerate();
    let (index, (billed, _)) = copies
        .filter(|(_, (billed, _))| is_copy(billed))
        .min_by_key(|(_, (billed, credited))| {
            let quantity = Number(credited.quantity.0.saturating_add(line.quantity.0));
            (
                price(billed) != price(line),
                exceeds(quantity, billed.quantity),
            )
        })?;
    Some((index, price(billed) != price(line)))
}

/// Adds up the credit notes of an invoice by line.
fn credited_lines(
    tables: Reader<'_>,
    invoice: &InvoiceRow,
    original: &Document,
) -> Applied<Vec<Credited>> {
    let mut credited = vec![Credited::default(); original.lines.len()];
    for note in store::credit_notes(tables, &invoice.summary.id)? {
        let origins: Option<Vec<Origin>> = store::any_record(tables, ORIGINS, &note.summary.id)?;
        for (index, line) in store::document(tables, note.row_id)?
            .lines
            .iter()
            .enumerate()
        {
            let origin = match &origins {
                Some(origins) => origins.get(index).copied().flatten(),
                None => infer_origin(original, &credited, line),
            };
            if let Some((index, has_own_price)) = origin {
                credited[index].add(line, has_own_price);
            }
        }
    }
    Ok(credited)
}

impl ApplyContext<'_, '_> {
    /// Issues a credit note, and rejects it if it takes a line beyond what was billed. A rejection undoes the command.
    pub(super) fn credit_within_lines(&mut self, request: &CreditRequest) -> Applied<Outcome> {
        let outcome = self.credit(request)?;
        if outcome.done == 0 {
            return Ok(outcome);
        }

        let invoice = store::find(self.tables(), &request.invoice)?;
        let original = store::document(self.tables(), invoice.row_id)?;
        let mut origins = Vec::new();
        for line in &request.lines {
            let index = position(&original, "", line)?;
            origins.push(index.map(|index| (index, line.price.is_some())));
        }
        let note = store::at(self.tables(), outcome.row_id)?.expect("it was just issued");
        self.write_record(ORIGINS, &note.summary.id, &origins)?;
        if origins.is_empty() {
            return Ok(outcome);
        }

        let credited = credited_lines(self.tables(), &invoice, &original)?;
        for (index, _) in origins.into_iter().flatten() {
            check_line(&original, index, credited[index])?;
        }
        Ok(outcome)
    }
}

fn check_line(original: &Document, index: usize, credited: Credited) -> Applied {
    let line = &original.lines[index];
    let reject = |billed: String, credited: String| {
        Err(conflict(format!(
            "line {} ({}) was billed with {billed}, and its credit notes would add up to {credited}",
            index + 1,
            line.name
        )))
    };
    if exceeds(credited.quantity, line.quantity) {
        let [billed, credited] = [line.quantity, credited.quantity].map(Number::trimmed);
        return reject(format!("a quantity of {billed}"), credited.to_string());
    }

    // Quantities alone are not compared by amount, because parts that are rounded separately may add up to a cent more.
    if credited.has_own_price {
        let billed = billed_amount(original, line);
        if exceeds(credited.amount, billed) {
            let currency = original.currency;
            return reject(currency.show(billed), currency.show(credited.amount));
        }
    }
    Ok(())
}
