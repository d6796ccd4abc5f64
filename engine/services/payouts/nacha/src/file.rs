//! A parsed file, with its batches and entries.

use crate::{
    layout,
    record::{Fault, Record},
    totals::Totals,
};

/// A file with a valid structure, header and control.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File {
    /// The file header.
    pub header: Record,
    /// The accepted batches, including those of concatenated files.
    pub batches: Vec<Batch>,
    /// The file control that belongs to `header`.
    pub control: Record,
    /// The header and control of each additional file concatenated in the input.
    pub joined: Vec<(Record, Record)>,
    /// The errors of rejected batches and entries, sorted by line.
    pub faults: Vec<Fault>,
}

/// Entries of one company, entry class and effective date.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    /// The batch header.
    pub header: Record,
    /// The accepted entries.
    pub entries: Vec<Entry>,
    /// The batch control, whose totals include rejected entries.
    pub control: Record,
}

/// One payment, return or notification of change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The entry detail.
    pub detail: Record,
    /// The addenda, in file order.
    pub addenda: Vec<Record>,
}

impl File {
    /// Returns the reference code in the file header, which may be empty.
    pub fn reference(&self) -> &str {
        self.header.text("reference_code")
    }
}

impl Entry {
    /// Returns the addenda that mark the entry as a return or a notification of change.
    pub(crate) fn response_addenda(&self) -> impl Iterator<Item = &Record> {
        self.addenda
            .iter()
            .filter(|addenda| matches!(addenda.text("addenda_type_code"), "98" | "99"))
    }

    pub(crate) fn is_forward(&self) -> bool {
        self.response_addenda().next().is_none()
    }

    pub(crate) fn is_credit(&self) -> bool {
        !self
            .detail
            .text("transaction_code")
            .ends_with(['5', '6', '7', '8', '9'])
    }

    pub(crate) fn amount_field(&self) -> &'static str {
        if self.detail.is(&layout::CTX_ENTRY) {
            "total_amount"
        } else {
            "amount"
        }
    }

    /// Returns the entry's contribution to the batch totals. An unparsable field counts as 0.
    pub(crate) fn totals(&self) -> Totals {
        let number = |field| self.detail.number(field).unwrap_or(0);
        let amount = number(self.amount_field());
        let (debit, credit) = if self.is_credit() {
            (0, amount)
        } else {
            (amount, 0)
        };
        Totals {
            records: 1 + self.addenda.len() as u64,
            hash: number("receiving_dfi_identification"),
            debit,
            credit,
        }
    }
}
