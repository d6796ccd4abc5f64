//! Invoice and reminder emails.

use crate::{
    html,
    sheet::{Author, Sheet},
    text,
    words::{Words, fill},
    wrap::one_line,
};
use holdfast_invoice::{Document, Kind, Supplement};

/// The reason for an email.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occasion {
    /// The document was issued.
    Issued,
    /// The invoice is sent after it was paid or credited, in part or in full.
    Copy {
        /// The outstanding amount in minor units, or 0 if nothing is due.
        open: i64,
    },
    /// The invoice is not paid in full.
    Reminder {
        /// The reminder level, starting at 1. Level 1 has the mildest wording.
        level: u32,
        /// The outstanding amount, in minor units.
        open: i64,
    },
}

/// An email: a greeting, a short message, and the full invoice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Letter {
    /// The subject, on one line and without control characters.
    pub subject: String,
    /// The body as plain text of at most 78 columns.
    pub text: String,
    /// The body as an HTML page with inline styles.
    pub html: String,
}

/// Composes the email for a document, in the document's language.
pub fn letter(document: &Document, occasion: Occasion) -> Letter {
    letter_with(document, &Supplement::default(), occasion)
}

/// Composes the email for a document with its supplement.
pub fn letter_with(document: &Document, supplement: &Supplement, occasion: Occasion) -> Letter {
    // Omit the summary: the message states the amount due, which in a reminder may be less than the invoice's.
    let mut sheet = Sheet {
        summary: None,
        ..Sheet::new(document, supplement)
    };
    let author = Author::new(document, supplement);
    let words = sheet.words;
    let seller = one_line(&document.seller.name);
    let subject = fill(
        words.subject,
        &[("document", &sheet.heading()), ("seller", &seller)],
    );
    let (subject, message) = match occasion {
        Occasion::Issued => (
            subject,
            announcement(document, &author, document.totals.payable),
        ),
        Occasion::Copy { open } => {
            if open <= 0 {
                sheet.account.clear();
            }
            (subject, announcement(document, &author, open))
        }
        Occasion::Reminder { level, open } => {
            let label = match level {
                ..=1 => words.first_reminder.to_owned(),
                _ => fill(words.later_reminder, &[("level", &level.to_string())]),
            };
            (
                words.labelled(&label, &subject),
                reminder(document, &author, level, open),
            )
        }
    };
    let closing = format!("{}\n{seller}", words.regards);
    let opening = [
        words.greeting.to_owned(),
        one_line(&message.join(" ")),
        closing,
    ];
    Letter {
        text: text::page(&sheet, &opening),
        html: html::page(&sheet, &subject, &opening),
        subject: text::plain(&subject),
    }
}

/// Returns the sentences that introduce a document and request payment of the outstanding amount.
fn announcement(document: &Document, author: &Author<'_>, open: i64) -> Vec<String> {
    let words = Words::of(document.language);
    let format = author.format;
    let Some(number) = &document.number else {
        return vec![words.here_is_draft.to_owned()];
    };
    let total = format.amount(document.totals.total);
    let here_is = |sentence| fill(sentence, &[("number", number), ("amount", &total)]);
    if document.kind == Kind::CreditNote {
        return vec![here_is(words.here_is_credit_note)];
    }
    let amount = format.amount(open);
    let request = match document.due_date.map(|date| format.date(date)) {
        _ if open <= 0 => words.nothing_to_pay.to_owned(),
        _ if author.is_charged() => words.charge_summary.to_owned(),
        Some(date) => fill(words.please_pay_by, &[("amount", &amount), ("date", &date)]),
        None => fill(words.please_pay, &[("amount", &amount)]),
    };
    let mut sentences = vec![here_is(words.here_is_invoice)];
    let settled = document.totals.payable.saturating_sub(open.max(0));
    if settled > 0 {
        sentences.push(fill(words.settled, &[("amount", &format.amount(settled))]));
    }
    sentences.push(request);
    sentences
}

/// Returns the sentences of a payment reminder.
fn reminder(document: &Document, author: &Author<'_>, level: u32, open: i64) -> Vec<String> {
    let words = Words::of(document.language);
    let (statement, request) = match level {
        ..=1 => (words.still_open, words.pay_soon),
        _ => (words.still_open_again, words.pay_now),
    };
    let number = document.number.as_deref().unwrap_or_default();
    let invoice = author.dated(number, Some(document.issue_date));
    let amount = author.format.amount(open);
    let mut sentences = vec![fill(
        statement,
        &[("amount", &amount), ("invoice", &invoice)],
    )];
    let due = document.due_date.map(|date| author.format.date(date));
    sentences.extend(due.map(|date| fill(words.due_on, &[("date", &date)])));
    if author.is_charged() {
        sentences.push(words.charge_summary.to_owned());
    } else {
        sentences.extend([request, words.if_paid].map(str::to_owned));
    }
    sentences
}
