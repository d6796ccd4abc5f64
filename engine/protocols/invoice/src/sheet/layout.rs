//! Tells the lines of a spreadsheet from its headings, notes and totals.

use super::columns::{Columns, cell};
use crate::{
    table::{Currencies, Figure, Record, Table},
    text::{Vocabulary, words},
};
use std::sync::LazyLock;

/// Returns the rows that are lines.
pub(super) fn lines<'a>(table: &'a Table, columns: &Columns) -> Vec<&'a Record> {
    // With a single column of numbers, a row of only text may be a line whose number was forgotten.
    let allows_headings =
        columns.quantity.is_some() && (columns.price.is_some() || columns.total.is_some());
    let mut lines: Vec<&Record> = Vec::new();
    for record in &table.rows {
        let is_apart = lines
            .last()
            .is_some_and(|last| last.number + 1 < record.number);
        let has_number = columns
            .numeric()
            .any(|column| record.get(column.index).is_some());
        let is_text = !has_number && record.filled().count() <= 1;
        let is_note = is_text && (allows_headings || is_apart);
        if !is_note && !is_labelled_total(record, columns) {
            lines.push(record);
        }
    }
    let is_bare_total = |record: &mut &Record| {
        let has = |column| cell(record, column).is_some();
        name(record, columns).is_none() && has(&columns.total) && !has(&columns.price)
    };
    while lines.pop_if(is_bare_total).is_some() {}
    lines
}

fn name<'a>(record: &'a Record, columns: &Columns) -> Option<&'a str> {
    let names = [&columns.name, &columns.description, &columns.product];
    names.into_iter().find_map(|column| cell(record, column))
}

fn is_labelled_total(record: &Record, columns: &Columns) -> bool {
    let kind = match name(record, columns) {
        Some(name) => closing(name),
        None => record.filled().filter_map(closing).max(),
    };
    let has_number = |column| cell(record, column).and_then(Figure::parse).is_some();
    match kind {
        Some(Closing::Certain) => true,
        Some(Closing::Likely) => !(has_number(&columns.quantity) && has_number(&columns.price)),
        Some(Closing::Filler) | None => false,
    }
}

/// The kinds of words in the label of a closing row.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Closing {
    Filler,
    /// It may also name an item.
    Likely,
    Certain,
}

static CLOSING: LazyLock<Vocabulary<Closing>> = LazyLock::new(|| {
    Vocabulary::new(&[
        (
            Closing::Certain,
            "total|totals|subtotal|sum|summe|summen|zwischensumme|gesamt|insgesamt|gesamtsumme|gesamtbetrag|gesamtpreis|gesamtergebnis|endsumme|endbetrag|rechnungsbetrag|rechnungssumme|nettosumme|bruttosumme|nettobetrag|bruttobetrag|zahlbetrag|totaux|somme",
        ),
        (
            Closing::Likely,
            "net|gross|vat|tax|due|payable|netto|brutto|mwst|ust|mehrwertsteuer|umsatzsteuer|tva|ht|ttc|payer",
        ),
        (
            Closing::Filler,
            "%|grand|sub|amount|invoice|balance|plus|incl|excl|including|excluding|at|of|on|inkl|exkl|zzgl|betrag|auf|sous|général|montant|à|de|dont|hors|taxes",
        ),
    ])
});

/// Says how surely a text such as `Total` or `zzgl. 19 % MwSt.` labels a closing row.
fn closing(label: &str) -> Option<Closing> {
    let kind = |word: &String| {
        let is_value =
            word.bytes().all(|b| b.is_ascii_digit()) || Currencies::of_sign(word).is_some();
        CLOSING.get(word).or(is_value.then_some(Closing::Filler))
    };
    let kinds: Option<Vec<Closing>> = words(label).iter().map(kind).collect();
    kinds?.into_iter().max()
}
