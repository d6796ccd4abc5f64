//! Credit notes.

use super::{
    ApplyContext,
    compose::{COUNT_UNIT, non_blank},
    drafts::draft_summary,
    entries::Cause,
    payments::require_finalized_invoice,
};
use crate::{
    command::Outcome,
    store::{self, FullDocument, InvoiceRow, fingerprint},
    types::{CreditRequest, EventKind, Summary},
};
use holdfast_invoice::{
    Basis, Computed, Document, Item, Kind, Line, Payment, Preceding, Prices, TaxTotal, Totals,
    compute_with,
};
use holdfast_money::{Number, allocate};
use holdfast_planted::planted;
use holdfast_tables::rejection::{Applied, conflict, invalid};

/// The maximum number of credit notes per invoice.
const MAX_CREDIT_NOTES: usize = 100;

fn gross(rate: &TaxTotal) -> i64 {
    rate.taxable + rate.amount
}

impl ApplyContext<'_, '_> {
    pub(super) fn credit(&mut self, request: &CreditRequest) -> Applied<Outcome> {
        if let Some(known) = self.repeated(request.id.as_deref(), fingerprint(request))? {
            return Ok(known);
        }
        let mut note = self.issue_credit(request, &[])?;
        self.change.concerns(&note.summary.id);
        if request.send {
            self.send(&mut note, Vec::new())?;
        }
        Ok(Outcome {
            row_id: note.row_id,
            done: 1,
        })
    }

    /// Issues a credit note, for `lines` if there are any. Any rejection happens before anything is written.
    pub(super) fn issue_credit(
        &mut self,
        request: &CreditRequest,
        lines: &[Line],
    ) -> Applied<InvoiceRow> {
        let mut invoice = store::find(self.tables(), &request.invoice)?;
        require_finalized_invoice(&invoice.summary)?;
        self.check_unambiguous(&invoice, request.amount)?;
        let original = store::full_document(self.tables(), invoice.row_id)?;
        let left = self.left_to_credit(&invoice, &original)?;
        let mut items: Vec<Item> = lines
            .iter()
            .cloned()
            .map(|line| Item {
                line,
                reductions: Vec::new(),
            })
            .collect();
        for (at, line) in request.lines.iter().enumerate() {
            items.push(self.credit_item(&original, at, line)?);
        }
        let mut amounts = amounts(request, items, &original, &left)?;
        credit_remainder(&mut amounts, &original, &left);
        check_within(&invoice.summary, &amounts, &left)?;
        let document = self.credit_note(request, original, amounts)?;
        let number = self.check(&document, request.series.as_deref())?;

        let id = request.id.clone().unwrap_or_else(|| self.new_id("cn"));
        let corrects = Some(invoice.summary.id.clone());
        let subscription = invoice.summary.subscription.clone();
        let mut note = self.insert(
            Summary {
                corrects,
                subscription,
                ..draft_summary(id, &document)
            },
            fingerprint(request),
        )?;
        self.issue(&mut note, document.clone(), &number)?;
        let name = note.summary.name().to_owned();
        let cause = Cause::sale(
            &document,
            -1,
            format!("Credit note {name} for invoice {}", invoice.summary.name()),
        );
        self.record(
            &mut invoice,
            EventKind::Credited,
            Some(name),
            Some(cause),
            |summary| summary.credited += document.totals.payable,
        )?;
        Ok(note)
    }

    /// Returns an invoice's amounts by rate, minus those of its credit notes.
    fn left_to_credit(&self, invoice: &InvoiceRow, original: &Document) -> Applied<Vec<TaxTotal>> {
        let mut left = original.taxes.clone();
        let notes = store::credit_notes(self.tables(), &invoice.summary.id)?;
        if notes.len() >= MAX_CREDIT_NOTES {
            return Err(conflict(format!(
                "an invoice can have at most {MAX_CREDIT_NOTES} credit notes"
            )));
        }
        for note in notes.iter().filter(|_| !planted!("credits-forgotten")) {
            for credited in store::document(self.tables(), note.row_id)?.taxes {
                if let Some(rate) = left
                    .iter_mut()
                    .find(|rate| rate.tax.key() == credited.tax.key())
                {
                    rate.taxable -= credited.taxable;
                    rate.amount -= credited.amount;
                }
            }
        }
        match left.iter().map(gross).sum::<i64>() {
            ..=0 => Err(conflict(format!(
                "{} has nothing left to credit",
                invoice.summary.name()
            ))),
            _ => Ok(left),
        }
    }

    /// Builds the credit note's document, with the same parties as the invoice.
    fn credit_note(
        &self,
        request: &CreditRequest,
        FullDocument {
            document: original,
            supplement,
        }: FullDocument,
        amounts: Computed,
    ) -> Applied<FullDocument> {
        let issued = original.issue_date;
        let issue_date = request
            .issue_date
            .unwrap_or(self.today.max(original.issue_date));
        if issue_date < issued {
            return Err(invalid(format!(
                "`issue_date`: {issue_date} is before the invoice date, {issued}"
            )));
        }
        let document = Document {
            kind: Kind::CreditNote,
            number: None,
            issue_date,
            due_date: Some(issue_date),
            preceding: original.number.clone().map(|number| Preceding {
                number,
                issue_date: Some(issued),
            }),
            notes: non_blank(&request.reason).into_iter().collect(),
            payment: Payment::default(),
            lines: amounts.lines,
            adjustments: amounts.adjustments,
            taxes: amounts.taxes,
            totals: amounts.totals,
            ..original
        };
        Ok(FullDocument {
            document,
            supplement,
        })
    }
}

/// Computes the lines of a credit note: the requested lines, all lines of the invoice, or one line per rate.
fn amounts(
    request: &CreditRequest,
    items: Vec<Item>,
    original: &FullDocument,
    left: &[TaxTotal],
) -> Applied<Computed> {
    let currency = original.currency;
    let amount = request
        .amount
        .map(|amount| amount.minor(currency, "amount"))
        .transpose()
        .map_err(invalid)?;
    let (prices, items) = if !items.is_empty() {
        let is_gross = original.lines.iter().any(|line| line.gross.is_some());
        (if is_gross { Prices::Gross } else { Prices::Net }, items)
    } else if amount.is_none() && left == original.taxes {
        let Document {
            lines,
            adjustments,
            taxes,
            totals,
            ..
        } = original.document.clone();
        return Ok(Computed {
            lines,
            adjustments,
            taxes,
            totals,
        });
    } else {
        let weights: Vec<u64> = left.iter().map(|rate| gross(rate).max(0) as u64).collect();
        let parts = amount.map_or_else(
            || left.iter().map(gross).collect(),
            |amount| allocate(amount, &weights),
        );
        let name = non_blank(&request.reason)
            .or(original.number.clone())
            .unwrap_or_default();
        let item = |(rate, part): (&TaxTotal, i64)| {
            let name = name.clone();
            let unit = COUNT_UNIT.to_owned();
            let price = currency.major(part);
            let tax = rate.tax.clone();
            let line = Line {
                name,
                quantity: Number::ONE,
                unit,
                price,
                tax,
                ..Line::default()
            };
            (part != 0).then_some(Item {
                line,
                reductions: Vec::new(),
            })
        };
        (
            Prices::Gross,
            left.iter().zip(parts).filter_map(item).collect(),
        )
    };
    let basis = Basis {
        currency,
        prices,
        items,
        reductions: Vec::new(),
        prepaid: 0,
        round_to: 0,
    };
    compute_with(basis, &original.supplement.rates).map_err(|error| invalid(error.to_string()))
}

/// Gives the last credit note for a rate that rate's remaining VAT, and the final credit note the invoice's rounding
/// amount. Otherwise cents would remain outstanding, because each credit note is rounded separately.
fn credit_remainder(amounts: &mut Computed, original: &Document, left: &[TaxTotal]) {
    // EN 16931 tolerates a VAT difference of less than one major currency unit (BR-CO-17).
    let slack = 10_i64.pow(original.currency.exponent()) / 2;
    let is_net = amounts.lines.iter().all(|line| line.gross.is_none());
    for rate in amounts.taxes.iter_mut().filter(|_| is_net) {
        let known = left
            .iter()
            .find(|known| known.tax.key() == rate.tax.key() && known.taxable == rate.taxable);
        rate.amount = known
            .map(|known| known.amount)
            .filter(|rest| (rest - rate.amount).abs() <= slack)
            .unwrap_or(rate.amount);
    }
    let tax = amounts.taxes.iter().map(|rate| rate.amount).sum();
    let total = amounts.totals.net + tax;
    let rounding = if total == left.iter().map(gross).sum::<i64>() {
        original.totals.rounding
    } else {
        0
    };
    amounts.totals = Totals {
        tax,
        total,
        prepaid: 0,
        rounding,
        payable: total + rounding,
        ..amounts.totals
    };
}

/// Rejects a credit note that exceeds the remaining amount at any rate.
fn check_within(invoice: &Summary, amounts: &Computed, left: &[TaxTotal]) -> Applied {
    if amounts.totals.total <= 0 {
        return Err(invalid(
            "the total of a credit note must be greater than 0: enter its amounts as positive numbers",
        ));
    }
    for rate in &amounts.taxes {
        let known = left.iter().find(|known| known.tax.key() == rate.tax.key());
        // VAT rounded in parts may add up to a cent more, so accept if either the net or the gross amount fits.
        if known.is_some_and(|known| rate.taxable <= known.taxable || gross(rate) <= gross(known)) {
            continue;
        }
        let show = |amount| invoice.currency.show(amount);
        return Err(conflict(format!(
            "{} has {} left to credit at {} % VAT, not {}",
            invoice.name(),
            show(known.map_or(0, gross)),
            rate.tax.percent,
            show(gross(rate))
        )));
    }
    Ok(())
}
