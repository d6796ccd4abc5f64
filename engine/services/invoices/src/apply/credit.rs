//! Credit notes.

use super::{
    Desk,
    compose::{PIECES, Setting, said},
    drafts::draft_summary,
    entries::Cause,
    payments::only_standing,
};
use crate::{
    Mutant,
    command::{Applied, Outcome, conflict, invalid},
    store::{self, Placed, fingerprint},
    types::{CreditRequest, EventKind, Summary},
};
use holdfast_invoice::{
    Basis, Computed, Document, Item, Kind, Line, Number, Payment, Preceding, Prices, TaxTotal,
    Totals, allocate, compute,
};

/// The most credit notes of one invoice.
const MAX_CREDIT_NOTES: usize = 100;

fn gross(rate: &TaxTotal) -> i64 {
    rate.taxable + rate.amount
}

impl Desk<'_, '_> {
    pub(super) fn credit(&mut self, request: &CreditRequest) -> Applied<Outcome> {
        let asked = fingerprint(request);
        if let Some(known) = self.repeated(request.id.as_deref(), asked)? {
            return Ok(known);
        }
        let mut invoice = store::find(self.tables(), &request.invoice)?;
        only_standing(&invoice.summary)?;
        let original = store::document(self.tables(), invoice.place)?;
        let left = self.left_to_credit(&invoice, &original)?;
        let amounts = self.credited_amounts(request, &original, &left)?;
        check_within(&invoice.summary, &amounts, &left)?;
        let document = self.credit_note(request, original, amounts)?;
        let number = self.check(&document, request.series.as_deref())?;

        let id = request.id.clone().unwrap_or_else(|| self.new_id("cn"));
        self.change.concerns(&id);
        let summary = Summary {
            corrects: Some(invoice.summary.id.clone()),
            ..draft_summary(id, &document)
        };
        let mut note = self.insert(summary, asked)?;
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
            |it| it.credited += document.totals.payable,
        )?;
        if request.send {
            self.send(&mut note, Vec::new())?;
        }
        Ok(Outcome {
            place: note.place,
            done: 1,
        })
    }

    /// The amounts of an invoice by rate, less those of its credit notes.
    fn left_to_credit(&self, invoice: &Placed, original: &Document) -> Applied<Vec<TaxTotal>> {
        let mut left = original.taxes.clone();
        let notes = store::credit_notes(self.tables(), &invoice.summary.id)?;
        if notes.len() >= MAX_CREDIT_NOTES {
            return Err(conflict(format!(
                "an invoice has at most {MAX_CREDIT_NOTES} credit notes"
            )));
        }
        for note in notes.iter().filter(|_| !self.has(Mutant::CreditsForgotten)) {
            for credited in store::document(self.tables(), note.place)?.taxes {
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

    /// Computes the lines of a credit note: those that were asked for, all of the invoice, or one for each rate.
    fn credited_amounts(
        &self,
        request: &CreditRequest,
        original: &Document,
        left: &[TaxTotal],
    ) -> Applied<Computed> {
        let currency = original.currency;
        let amount = request
            .amount
            .map(|amount| amount.minor(currency, "amount"))
            .transpose()
            .map_err(invalid)?;
        let (prices, items) = if !request.lines.is_empty() {
            let setting = Setting {
                currency,
                language: original.language,
                day: original
                    .delivery_date
                    .or(original.period.map(|period| period.end))
                    .unwrap_or(original.issue_date),
                tax: None,
                only_tax: left
                    .first()
                    .filter(|_| left.len() == 1)
                    .map(|rate| &rate.tax),
            };
            let is_gross = original.lines.iter().any(|line| line.gross.is_some());
            (
                if is_gross { Prices::Gross } else { Prices::Net },
                self.items(&request.lines, &setting)?,
            )
        } else if amount.is_none() && left == original.taxes {
            let Document {
                lines,
                adjustments,
                taxes,
                totals,
                ..
            } = original.clone();
            let totals = Totals {
                prepaid: 0,
                payable: totals.total + totals.rounding,
                ..totals
            };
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
            let name = said(&request.reason)
                .or(original.number.clone())
                .unwrap_or_default();
            let item = |(rate, part): (&TaxTotal, i64)| {
                let (name, unit, price, tax) = (
                    name.clone(),
                    PIECES.to_owned(),
                    currency.major(part),
                    rate.tax.clone(),
                );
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
        compute(basis).map_err(|error| invalid(error.to_string()))
    }

    /// Makes the document. Its parties are those of the invoice.
    fn credit_note(
        &self,
        request: &CreditRequest,
        original: Document,
        amounts: Computed,
    ) -> Applied<Document> {
        let (issued, issue_date) = (
            original.issue_date,
            request
                .issue_date
                .unwrap_or(self.today.max(original.issue_date)),
        );
        if issue_date < issued {
            return Err(invalid(format!(
                "`issue_date`: {issue_date} is before the invoice's date, {issued}"
            )));
        }
        Ok(Document {
            kind: Kind::CreditNote,
            number: None,
            issue_date,
            due_date: Some(issue_date),
            preceding: original.number.clone().map(|number| Preceding {
                number,
                issue_date: Some(issued),
            }),
            notes: said(&request.reason).into_iter().collect(),
            payment: Payment::default(),
            lines: amounts.lines,
            adjustments: amounts.adjustments,
            taxes: amounts.taxes,
            totals: amounts.totals,
            ..original
        })
    }
}

/// Refuses a credit note that takes back more at a rate than is left of it.
fn check_within(invoice: &Summary, amounts: &Computed, left: &[TaxTotal]) -> Applied {
    if amounts.totals.total <= 0 {
        return Err(invalid(
            "the total of a credit note must be above 0: write its amounts as positive ones",
        ));
    }
    for rate in &amounts.taxes {
        let known = left.iter().find(|known| known.tax.key() == rate.tax.key());
        // VAT that is rounded in parts may add up to a cent more, so either amount may be the one that fits.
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
