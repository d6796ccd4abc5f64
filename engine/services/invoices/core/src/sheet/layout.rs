//! Separates the invoice lines of a spreadsheet from its headings, notes and totals.

use super::columns::{Columns, cell};
use holdfast_money::table::{Currencies, Figure, Record, SheetError, Table};
use holdfast_tabular::Mark;
use holdfast_text::{Vocabulary, words};
use std::{cmp::Ordering, sync::LazyLock};

/// The significant rows of a sheet.
pub(super) struct Layout<'a> {
    pub lines: Vec<&'a Record>,
    /// The total and VAT rows, in sheet order.
    pub closings: Vec<(&'a Record, Sum)>,
}

/// The kind of amount in a summary row.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sum {
    Net,
    Gross,
    /// A total with or without VAT.
    Either,
    Tax,
}

impl<'a> Layout<'a> {
    pub fn of(table: &'a Table, columns: &Columns) -> Result<Layout<'a>, SheetError> {
        // With a single numeric column, a text-only row may be a line whose number is missing.
        let allows_headings =
            columns.quantity.is_some() && (columns.price.is_some() || columns.total.is_some());
        let mut lines = Vec::<&Record>::new();
        let mut closings = Vec::new();
        for record in &table.rows {
            let is_apart = lines
                .last()
                .is_some_and(|last| last.number + 1 < record.number);
            let has_number = columns
                .numeric()
                .any(|column| record.get(column.index).is_some());
            let is_text = !has_number && record.filled().count() <= 1;
            if let Some(sum) = closing(record, columns, &lines) {
                closings.push((record, sum));
            } else if !(is_text && (allows_headings || is_apart)) {
                lines.push(record);
            }
        }
        let is_bare_total = |record: &mut &Record| {
            let has = |column| cell(record, column).is_some();
            name(record, columns).is_none() && has(&columns.total) && !has(&columns.price)
        };
        while let Some(record) = lines.pop_if(is_bare_total) {
            closings.push((record, Sum::Either));
        }
        closings.sort_by_key(|(record, _)| record.number);
        let mut layout = Layout { lines, closings };
        layout.reject_changes(table, columns)?;
        Ok(layout)
    }

    /// Rejects non-item rows that change the amount due, and drops such rows if their amount is 0.
    fn reject_changes(&mut self, table: &Table, columns: &Columns) -> Result<(), SheetError> {
        let first = self.lines.first().map_or(0, |line| line.number);
        let closings = self.closings.iter().map(|(record, _)| record.number);
        let below: Vec<usize> = closings.filter(|number| *number > first).collect();
        let mut items = Vec::new();
        for &record in &self.lines {
            let has_quantity = cell(record, &columns.quantity).is_some();
            let change = name(record, columns).and_then(change);
            let amount = [&columns.total, &columns.price]
                .into_iter()
                .flatten()
                .find_map(|column| {
                    let number =
                        Figure::parse(record.get(column.index)?)?.value(Some(Mark::Point))?;
                    Some((column.index, number.cmp(&0.into())))
                });
            let sign = amount.map(|(_, sign)| sign);
            let is_below = below.first().is_some_and(|total| *total < record.number);
            let is_summed = below.last().is_some_and(|total| *total > record.number);
            let is_in_totals = is_below && !(has_quantity && is_summed && change.is_none());
            if is_in_totals && !has_quantity && sign == Some(Ordering::Equal) {
                continue;
            }
            let is_positive = sign == Some(Ordering::Greater);
            let is_later = record.number > first;
            let cause = match change {
                Some(Change::Paid) => PAID,
                Some(Change::Deposit)
                    if is_in_totals || (is_positive && is_later && !has_quantity) =>
                {
                    PAID
                }
                Some(Change::Discount) if is_in_totals || is_positive => {
                    "is a discount: enter it as a line with a negative price above the totals, and correct the totals"
                }
                _ if is_in_totals => {
                    "is among the totals: move it above them if it is an item, otherwise remove the row"
                }
                _ => {
                    items.push(record);
                    continue;
                }
            };
            return Err(match amount {
                Some((column, _)) => table.error(record, column, cause),
                None => SheetError::of_row(record.number, format!("the row {cause}")),
            });
        }
        self.lines = items;
        Ok(())
    }
}

const PAID: &str = "may be a prepaid amount: remove this row and the amount due, and record the payment on the invoice";

fn name<'a>(record: &'a Record, columns: &Columns) -> Option<&'a str> {
    let names = [&columns.name, &columns.description, &columns.product];
    names.into_iter().find_map(|column| cell(record, column))
}

/// The classes of words in the label of a summary row.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Word {
    /// A word that never names an item.
    Total,
    Due,
    Net,
    Gross,
    Tax,
    With,
    Without,
    Filler,
}

static CLOSING: LazyLock<Vocabulary<Word>> = LazyLock::new(|| {
    Vocabulary::new(&[
        (
            Word::Total,
            "total|totals|subtotal|sum|summe|summen|zwischensumme|gesamt|insgesamt|gesamtsumme|gesamtbetrag|gesamtpreis|gesamtergebnis|endsumme|endbetrag|rechnungsbetrag|rechnungssumme|nettosumme|bruttosumme|nettobetrag|bruttobetrag|zahlbetrag|totaux|somme",
        ),
        (
            Word::Due,
            "due|payable|pay|balance|outstanding|remaining|zahlen|zahlender|restbetrag|offener|payer|régler|reste|restant|solde",
        ),
        (Word::Net, "net|netto|ht"),
        (Word::Gross, "gross|brutto|ttc"),
        (
            Word::Tax,
            "vat|tax|gst|mwst|ust|mehrwertsteuer|umsatzsteuer|tva|taxes",
        ),
        (
            Word::With,
            "incl|inc|including|included|with|inkl|mit|enthaltene|dont",
        ),
        (
            Word::Without,
            "excl|ex|excluding|without|before|plus|exkl|zzgl|ohne|hors",
        ),
        (
            Word::Filler,
            "%|grand|sub|amount|invoice|sales|at|of|on|to|betrag|auf|zu|noch|davon|sous|général|montant|à|de",
        ),
    ])
});

/// Returns the kind of amount in a row, if it has a label such as `Total` or `zzgl. 19 % MwSt.`.
fn closing(record: &Record, columns: &Columns, above: &[&Record]) -> Option<Sum> {
    let has_number = |column| cell(record, column).and_then(Figure::parse).is_some();
    let is_item = has_number(&columns.quantity) && has_number(&columns.price);
    let of_label = |label: &str| {
        let words = words(label);
        let kind = |word: &String| {
            let is_value =
                word.bytes().all(|b| b.is_ascii_digit()) || Currencies::of_sign(word).is_some();
            CLOSING.get(word).or(is_value.then_some(Word::Filler))
        };
        let kinds: Vec<Word> = words.iter().filter_map(kind).collect();
        let has = |word| kinds.contains(&word);
        let is_closing = if kinds.len() == words.len() {
            has(Word::Total) || !is_item
        } else {
            // A label such as `Subtotal design` closes a section.
            let mut start = words
                .iter()
                .map(kind)
                .skip_while(|word| *word == Some(Word::Filler));
            let may_be_item =
                has_number(&columns.quantity) || cell(record, &columns.product).is_some();
            start.next() == Some(Some(Word::Total)) && !may_be_item && !above.is_empty()
        };
        let has_part = |part| words.iter().any(|word| word.starts_with(part));
        let is_sum = [Word::Total, Word::Due, Word::Net, Word::Gross]
            .into_iter()
            .any(has);
        let sum = match () {
            () if has(Word::Tax) && !(is_sum && (has(Word::With) || has(Word::Without))) => {
                Sum::Tax
            }
            () if !is_sum => return None,
            () if has(Word::Gross) || has(Word::With) || has_part("brutto") => Sum::Gross,
            () if has(Word::Due) => Sum::Either,
            () if has(Word::Net) || has(Word::Without) || has_part("netto") => Sum::Net,
            () => Sum::Either,
        };
        is_closing.then_some(sum)
    };
    match name(record, columns) {
        Some(name) => of_label(name),
        None => record.filled().find_map(of_label),
    }
}

/// Returns true for a row such as `incl. 19 % VAT`.
pub(super) fn marks_tax_included(record: &Record) -> bool {
    let mut words = record.filled().flat_map(words);
    words.any(|word| CLOSING.get(&word) == Some(Word::With))
}

/// The kinds of rows that reduce the amount due.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    /// A deposit paid, or an item that requests one.
    Deposit,
    Paid,
    Discount,
}

static CHANGES: LazyLock<Vocabulary<Option<Change>>> = LazyLock::new(|| {
    Vocabulary::new(&[
        (
            Some(Change::Deposit),
            "deposit|advance|prepayment|payment|payments|anzahlung|vorauszahlung|abschlag|abschlagszahlung|zahlung|acompte|acomptes|arrhes",
        ),
        (
            Some(Change::Paid),
            "paid|prepaid|received|less|bezahlt|gezahlt|erhalten|erhaltene|geleistete|abzüglich|abzgl|versé|versés|payé|réglé|reçu",
        ),
        (
            Some(Change::Discount),
            "discount|rebate|coupon|rabatt|nachlass|skonto|remise|réduction|rabais|ristourne|escompte",
        ),
        (
            None,
            "%|already|amount|down|in|of|loyalty|volume|special|bereits|betrag|déjà|de|montant|commerciale|ht|ttc",
        ),
    ])
});

/// Classifies a label that consists only of known words, such as `Discount 10 %` or `Acompte versé`.
fn change(label: &str) -> Option<Change> {
    let words = words(label);
    let texts = words
        .iter()
        .filter(|word| !word.bytes().all(|b| b.is_ascii_digit()));
    let kinds: Option<Vec<_>> = texts.map(|word| CHANGES.get(word)).collect();
    kinds?.into_iter().flatten().max()
}
