//! The mail that brings an invoice or reminds of it.

use crate::{
    html,
    sheet::{Author, Sheet},
    text,
    words::{Words, fill},
    wrap::one_line,
};
use holdfast_invoice::{Document, Kind};

/// The reason for a mail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occasion {
    /// The document was issued.
    Issued,
    /// The invoice is sent after it was paid or credited, in part or in full.
    Copy {
        /// The amount that is still to pay, in minor units. It is 0 if nothing is.
        open: i64,
    },
    /// The invoice is not paid in full.
    Reminder {
        /// The number of the reminder, from 1. The first one is the friendliest.
        level: u32,
        /// The amount that is still to pay, in minor units.
        open: i64,
    },
}

/// A mail: a greeting, a few sentences, and then the whole invoice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Letter {
    /// The subject, on one line and without control characters.
    pub subject: String,
    /// The body as plain text of at most 78 columns.
    pub text: String,
    /// The body as a page of HTML with inline styles.
    pub html: String,
}

/// Writes the mail for a document, in its language.
pub fn letter(document: &Document, occasion: Occasion) -> Letter {
    // The message names the amount to pay, which in a reminder may be less than the invoice's.
    let mut sheet = Sheet {
        summary: None,
        ..Sheet::new(document)
    };
    let (words, seller) = (sheet.words, one_line(&document.seller.name));
    let subject = fill(
        words.subject,
        &[("document", &sheet.heading()), ("seller", &seller)],
    );
    let (subject, message) = match occasion {
        Occasion::Issued => (subject, announcement(document, document.totals.payable)),
        Occasion::Copy { open } => {
            if open <= 0 {
                sheet.account.clear();
            }
            (subject, announcement(document, open))
        }
        Occasion::Reminder { level, open } => {
            let label = match level {
                ..=1 => words.first_reminder.to_owned(),
                _ => fill(words.later_reminder, &[("level", &level.to_string())]),
            };
            (
                words.labelled(&label, &subject),
                reminder(document, level, open),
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

/// Returns the sentences that present a document and ask for its open amount.
fn announcement(document: &Document, open: i64) -> Vec<String> {
    let (words, format) = (Words::of(document.language), Author::new(document).format);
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

/// Returns the sentences that ask for the open amount.
fn reminder(document: &Document, level: u32, open: i64) -> Vec<String> {
    let (words, author) = (Words::of(document.language), Author::new(document));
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
    sentences.extend([request, words.if_paid].map(str::to_owned));
    sentences
}
