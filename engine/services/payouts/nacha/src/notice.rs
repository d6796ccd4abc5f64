//! Interprets entries from the originator's point of view.

use crate::{
    codes::{is_account_number, is_routing_number, is_transaction_code},
    file::{Entry, File},
    layout,
    record::Record,
};
use holdfast_money::Date;

/// One accepted entry, in the same form for all entry classes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// The line of the entry detail.
    pub line: usize,
    /// The 15-digit trace number of the entry if it is a forward entry, otherwise of the original entry.
    pub trace: u64,
    /// The identification number assigned by the originator.
    pub id: String,
    /// The receiver's account number.
    pub account: String,
    /// The receiver's name.
    pub name: String,
    /// The amount in cents. A notification of change moves no money, regardless of this value.
    pub amount: i64,
    /// Whether the original entry was a credit.
    pub is_credit: bool,
    /// The effective date of the batch, if it has a valid one.
    pub date: Option<Date>,
    /// The kind of entry.
    pub kind: NoticeKind,
}

/// The kind of an entry: a payment, or a response to one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoticeKind {
    /// A payment, a prenotification or another entry that is not a response.
    Forward,
    /// The receiving bank returns the payment.
    Return {
        /// The reason code, such as R03. It may be unknown to [`return_reason`](crate::return_reason).
        code: String,
        /// Free text from the bank, often empty.
        information: String,
    },
    /// The originating bank dishonors a return.
    Dishonored {
        /// The reason, R61 to R70.
        code: String,
    },
    /// The receiving bank contests a dishonored return.
    Contested {
        /// The reason, R71 to R77.
        code: String,
    },
    /// The receiving bank requests corrected details for future payments.
    Change {
        /// The change code, such as C01.
        code: String,
        /// The new details.
        correction: Correction,
    },
    /// The originating bank rejects a notification of change.
    RejectedChange {
        /// The reason, C61 to C69.
        code: String,
    },
}

/// The new details in a notification of change. Either `other` is set, or every field that the change code covers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Correction {
    /// The new routing number, with a valid check digit.
    pub routing: Option<String>,
    /// The new account number.
    pub account: Option<String>,
    /// The new account type: true for savings, false for checking.
    pub savings: Option<bool>,
    /// The receiver's new name.
    pub name: Option<String>,
    /// The raw corrected data, if it changes none of the above, cannot be parsed, or refers to a general ledger or loan
    /// account.
    pub other: Option<String>,
}

impl File {
    /// Returns one notice per accepted entry, in file order.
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
    // Entry classes use different field names and positions for the same value.
    let find = |fields: &[&str]| {
        let mut records = std::iter::once(detail).chain(&entry.addenda);
        let value = records.find_map(|record| fields.iter().find_map(|field| record.get(field)));
        value.unwrap_or_default().to_owned()
    };
    let (trace, kind) = match entry.response_addenda().last() {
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
        // International corrections extend to column 70, as do others padded with more blanks than the rules specify.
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
        NoticeKind::RejectedChange { code }
    }
}

/// Parses corrected data with any spacing: the routing number from the left, the transaction code from the right, and
/// the account in between.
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
