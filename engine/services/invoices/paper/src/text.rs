//! The invoice as plain text.

use crate::{
    sheet::{Emphasis, Fact, Row, Sheet, Sum},
    wrap::wrap,
};
use unicode_width::UnicodeWidthStr;

/// The maximum line length that RFC 5322 recommends for email.
const COLUMNS: usize = 78;
/// The gap between two cells, in columns.
const GAP: usize = 2;
/// The minimum width of the description column. Below it, descriptions get their own lines.
const NARROWEST_DESCRIPTION: usize = 24;
/// The indentation of the totals, in columns.
const SUMS_INDENT: usize = 24;

/// Returns any opening paragraphs, followed by the invoice.
pub(crate) fn page(sheet: &Sheet, opening: &[String]) -> String {
    let mut sections: Vec<Vec<String>> = opening.iter().map(|text| paragraphs([text])).collect();
    let rule = vec!["=".repeat(COLUMNS)];
    let above = if opening.is_empty() {
        Vec::new()
    } else {
        rule.clone()
    };
    sections.push(
        [
            above,
            paragraphs([&sheet.heading()]),
            paragraphs(sheet.seller.first()),
            rule,
        ]
        .concat(),
    );
    sections.push(paragraphs(&sheet.buyer));
    sections.push(facts(&sheet.facts));
    sections.push(paragraphs(sheet.summary.iter().chain(&sheet.correction)));
    sections.push([table(sheet), sums(&sheet.sums)].concat());
    sections.push(paragraphs(&sheet.footnotes));
    sections.extend(sheet.notes.iter().map(|note| paragraphs([note])));
    if !sheet.account.is_empty() {
        sections.push([vec![sheet.words.transfer.to_owned()], facts(&sheet.account)].concat());
    }
    sections.push([vec!["-".repeat(COLUMNS)], paragraphs(&sheet.footer())].concat());
    sections.retain(|section| !section.is_empty());
    let lines = sections.join(&String::new());
    lines
        .iter()
        .map(|line| plain(line.trim_end()) + "\n")
        .collect()
}

/// Replaces typographic spaces and minus signs with their searchable ASCII equivalents.
pub(crate) fn plain(text: &str) -> String {
    text.replace(['\u{a0}', '\u{202f}'], " ").replace('−', "-")
}

fn lines(text: &str, columns: usize) -> Vec<String> {
    wrap(text, columns as f32, |word| word.width() as f32)
}

fn paragraphs<'a>(texts: impl IntoIterator<Item = &'a String>) -> Vec<String> {
    texts
        .into_iter()
        .flat_map(|text| lines(text, COLUMNS))
        .collect()
}

fn indented(text: &str, indent: usize, columns: usize) -> Vec<String> {
    let lines = lines(text, columns - indent).into_iter();
    lines.map(|line| " ".repeat(indent) + &line).collect()
}

/// Returns a line `columns` wide, with one text aligned left and the other right.
fn spread(left: &str, right: &str, columns: usize) -> String {
    let gap = columns.saturating_sub(left.width() + right.width());
    format!("{left}{}{right}", " ".repeat(gap))
}

fn facts(facts: &[Fact]) -> Vec<String> {
    let indent = facts
        .iter()
        .map(|fact| fact.label.width() + GAP)
        .max()
        .unwrap_or(0);
    let mut all = Vec::new();
    for fact in facts {
        let labels = std::iter::once(fact.label).chain(std::iter::repeat(""));
        let values = labels.zip(lines(&fact.value, COLUMNS - indent));
        all.extend(values.map(|(label, value)| spread(label, "", indent) + &value));
    }
    all
}

fn table(sheet: &Sheet) -> Vec<String> {
    let head = Row {
        name: sheet.words.description.to_owned(),
        details: Vec::new(),
        figures: sheet.figure_heads().map(str::to_owned),
    };
    let widths: [usize; 4] = std::array::from_fn(|column| {
        let cells = sheet.rows.iter().map(|row| row.figures[column].width());
        GAP + cells.fold(head.figures[column].width(), usize::max)
    });
    let rule = "-".repeat(COLUMNS);
    let rows: Vec<_> = sheet.rows.iter().map(|item| row(item, widths)).collect();
    let is_airy = rows.iter().any(|lines| lines.len() > 1);
    let body = if is_airy {
        rows.join(&String::new())
    } else {
        rows.concat()
    };
    [row(&head, widths), vec![rule.clone()], body, vec![rule]].concat()
}

fn row(row: &Row, widths: [usize; 4]) -> Vec<String> {
    let available = COLUMNS.saturating_sub(widths.iter().sum());
    let columns = if available < NARROWEST_DESCRIPTION {
        COLUMNS
    } else {
        available
    };
    let mut all = lines(&row.name, columns);
    all.resize(all.len().max(1), String::new());
    all.extend(
        row.details
            .iter()
            .flat_map(|detail| indented(detail, GAP, columns)),
    );
    let cells = row.figures.iter().zip(widths);
    let figures: String = cells
        .map(|(figure, width)| spread("", figure, width))
        .collect();
    match available {
        NARROWEST_DESCRIPTION.. => all[0] = spread(&all[0], &figures, COLUMNS),
        1.. => all.push(spread("", &figures, COLUMNS)),
        0 => all.extend(indented(&row.figures.join(" | "), GAP, COLUMNS)),
    }
    all
}

fn sums(sums: &[Sum]) -> Vec<String> {
    let amounts = sums
        .iter()
        .map(|sum| sum.amount.width() + GAP)
        .max()
        .unwrap_or(0);
    let mut all = Vec::new();
    for sum in sums {
        if sum.emphasis == Emphasis::Total && !all.is_empty() {
            all.push(spread("", &"-".repeat(COLUMNS - SUMS_INDENT), COLUMNS));
        }
        let indent = SUMS_INDENT
            + if sum.emphasis == Emphasis::Part {
                GAP
            } else {
                0
            };
        let mut label = indented(&sum.label, indent, COLUMNS - amounts);
        let last = label.pop().unwrap_or_default();
        all.extend(label);
        all.push(spread(&last, &sum.amount, COLUMNS));
    }
    all
}
