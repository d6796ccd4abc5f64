//! The meaning of entries for the company that sent the payments.

use crate::{
    codes::{is_account_number, is_routing_number, is_transaction_code},
    layout,
    read::{Entry, File},
    record::Record,
};
use holdfast_money::Date;

/// One accepted entry, in the same form for all entry classes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// The line of the entry detail.
    pub line: usize,
    /// The 15-digit trace number of the payment: a forward entry's own, else that of the original entry.
    pub trace: u64,
    /// The identification number that the originator gave the entry.
    pub id: String,
    /// The receiver's account number.
    pub account: String,
    /// The receiver's name.
    pub name: String,
    /// The amount in cents. A notification of change moves no money, whatever it states here.
    pub amount: i64,
    /// True if the original entry was a credit.
    pub is_credit: bool,
    /// The effective date of the batch, if it has a valid one.
    pub date: Option<Date>,
    /// The kind of entry.
    pub kind: NoticeKind,
}

/// The kind of an entry: a payment, or an answer to one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoticeKind {
    /// A payment, a prenotification or another entry that answers nothing.
    Forward,
    /// The receiving bank sends the payment back.
    Return {
        /// The reason, such as R03. It may be one that [`return_reason`](crate::return_reason) does not know.
        code: String,
        /// The bank's own words, often none.
        information: String,
    },
    /// The originating bank refuses a return.
    Dishonored {
        /// The reason, R61 to R70.
        code: String,
    },
    /// The receiving bank insists on a return that was dishonored.
    Contested {
        /// The reason, R71 to R77.
        code: String,
    },
    /// The receiving bank asks for other details in later payments.
    Change {
        /// The change code, such as C01.
        code: String,
        /// The new details.
        correction: Correction,
    },
    /// The originating bank refuses a notification of change.
    RefusedChange {
        /// The reason, C61 to C69.
        code: String,
    },
}

/// The new details in a notification of change. Either `other` is set, or all that the code changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Correction {
    /// The new routing number, with a valid check digit.
    pub routing: Option<String>,
    /// The new account number.
    pub account: Option<String>,
    /// The new type of account: savings or checking.
    pub savings: Option<bool>,
    /// The receiver's new name.
    pub name: Option<String>,
    /// The corrected data as sent, if it changes none of the above, is unreadable, or names a ledger or loan account.
    pub other: Option<String>,
}

impl File {
    /// One notice for each accepted entry, in the order of the file.
    pub fn notices(&self) -> Vec<Notice> {
        let notices = self.batches.iter().flat_map(|batch| {
            let date = batch.header.date("effective_entry_date");
            batch.entries.iter().map(move |entry| notice(entry, date))
        });
        notices.collect()
    }
}

fn notice(entry: &Entry, date: Option<Date>) -> Notice {
    let detail = &entry.detail;
    // The entry classes have different names and places for the same thing.
    let find = |fields: &[&str]| {
        let mut records = std::iter::once(detail).chain(&entry.addenda);
        let value = records.find_map(|record| fields.iter().find_map(|field| record.get(field)));
        value.unwrap_or_default().to_owned()
    };
    let (trace, kind) = match entry.answers().last() {
        Some(addenda) => (
            addenda.number("original_entry_trace_number"),
            kind(addenda, detail),
        ),
        None => (detail.number("trace_number"), NoticeKind::Forward),
    };
    Notice {
        line: detail.line(),
        trace: trace.unwrap_or(0),
        id: find(&[
            "individual_identification_number",
            "identification_number",
            "receiver_identification_number",
        ]),
        account: find(&["dfi_account_number", "foreign_receiver_account_number"]),
        name: find(&["individual_name", "receiving_company_name", "receiver_name"]),
        amount: detail.number(entry.amount_field()).unwrap_or(0) as i64,
        is_credit: entry.is_credit(),
        date,
        kind,
    }
}

fn kind(addenda: &Record, detail: &Record) -> NoticeKind {
    let code = addenda.text("code").to_owned();
    if addenda.is(&layout::RETURN) {
        // An international return has the original amount before the text.
        let first = if detail.is(&layout::IAT_ENTRY) {
            46
        } else {
            36
        };
        let information = addenda.columns(first, 79).trim().to_owned();
        NoticeKind::Return { code, information }
    } else if addenda.is(&layout::CHANGE) {
        // International corrections go on to column 70, as do others with more blanks than the rules say.
        let data = addenda.columns(36, 70).trim();
        let correction = correction(&code, data).unwrap_or_else(|| Correction {
            other: Some(data.to_owned()),
            ..Correction::default()
        });
        NoticeKind::Change { code, correction }
    } else if addenda.is(&layout::DISHONORED) {
        NoticeKind::Dishonored { code }
    } else if addenda.is(&layout::CONTESTED) {
        NoticeKind::Contested { code }
    } else {
        NoticeKind::RefusedChange { code }
    }
}

/// Reads corrected data with any spacing: a routing number from the left, a transaction code from the right, an account between them.
fn correction(code: &str, mut data: &str) -> Option<Correction> {
    let mut correction = Correction::default();
    if code == "C04" && !data.is_empty() {
        correction.name = Some(data.to_owned());
        return Some(correction);
    }
    if matches!(code, "C02" | "C03" | "C07") {
        let (routing, rest) = data.split_at_checked(9)?;
        correction.routing = Some(is_routing_number(routing).then(|| routing.to_owned())?);
        data = rest;
    }
    if matches!(code, "C05" | "C06" | "C07") {
        let (rest, transaction) = data.split_at_checked(data.len().checked_sub(2)?)?;
        // Without a blank or a full field before them, the two digits may be the end of the account number.
        let stands_apart = rest.is_empty() || rest.ends_with(' ') || rest.trim_start().len() == 17;
        let is_known = is_transaction_code(transaction) && transaction.starts_with(['2', '3']);
        correction.savings =
            Some((stands_apart && is_known).then(|| transaction.starts_with('3'))?);
        data = rest;
    }
    if matches!(code, "C01" | "C03" | "C06" | "C07") {
        let account = std::mem::take(&mut data).trim();
        correction.account = Some(is_account_number(account).then(|| account.to_owned())?);
    }
    (data.is_empty() && correction != Correction::default()).then_some(correction)
}
