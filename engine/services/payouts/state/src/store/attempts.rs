//! Orders and their attempts.
//!
//! Statements that run once per attempt use `OR FAIL`. Otherwise SQLite opens a statement journal for each, because of
//! the trigger, and closing it takes time proportional to everything the command has changed. A failed command is
//! rolled back as a whole anyway.

use super::{column, json};
use crate::{
    check::Hold,
    command::PayoutSpec,
    ids::{self, SPAN},
    types::{Payee, Reason, RecallState, Status},
};
use holdfast_tables::{
    Change, Reader, Row, SqlError, params,
    rejection::{Applied, not_found},
};
use serde::{Deserialize, Serialize};

/// A payout as originally requested, with its id and its payee.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Ordered {
    /// The request.
    #[serde(rename = "wish")]
    pub spec: PayoutSpec,
    /// The API key that created it.
    pub maker: String,
    /// The id of the list that it was imported from.
    #[serde(skip)]
    pub list: Option<String>,
}

impl Ordered {
    /// Returns true for an imported row that had no id and was given a hash of its content.
    pub fn has_derived_id(&self) -> bool {
        self.list.is_some() && self.spec.id.as_ref().is_some_and(|id| id.starts_with("L-"))
    }
}

/// A bit of an attempt's `marks`.
#[derive(Clone, Copy, Debug)]
pub enum Mark {
    /// This is the current attempt, whose status is the payout's status.
    Counts = 1,
    /// A statement shows its debit.
    Debited = 2,
    /// A statement shows that the funds were credited back.
    Credited = 4,
    /// Its payee is a company.
    Company = 8,
    /// The recipient is known to have received the funds, so only a return can undo the payment.
    Confirmed = 16,
    /// The attempt was ended by the ledger or a user, not by the bank.
    EndedHere = 32,
    /// Its reservation was posted.
    Posted = 64,
    /// The bank has given a reason, and it was acted on.
    Explained = 128,
    /// The bank reported the attempt as paid after rejecting it.
    Contradicted = 256,
    /// The bank reported that the funds were returned.
    CameBack = 512,
    /// A statement has a debit that refers to the attempt but does not match it.
    Suspect = 1024,
    /// The attempt is waiting for an operator: it failed the check, or has a `rejection`.
    OnHold = 2048,
    /// An operator has resolved the attempt since the last debit that made it `Suspect`.
    Overruled = 4096,
}

/// Rarely set fields of an attempt.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct More {
    /// The payee, if it differs from the order's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payee: Option<Payee>,
    /// The API key that requested the attempt, if it needs approvals.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maker: Option<String>,
    /// The rules that require approvals.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<String>,
    /// The API keys that have approved it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub approvals: Vec<String>,
    /// The reason for its status.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<Reason>,
    /// The state of its recall.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recall: Option<RecallState>,
    /// The reasons for current and past holds.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub holds: Vec<Hold>,
    /// An unresolved rejection that arrived after settlement.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rejection: Option<Reason>,
    /// The day on which a statement showed the payment of this unpaid attempt, in days since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub debit_day: Option<i64>,
}

/// An attempt, with the code and the source of its order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// [`SPAN`] times the payout's row id, plus the attempt's number.
    pub id: i64,
    /// The status.
    pub status: Status,
    /// The time of the last status change, in seconds since the Unix epoch.
    pub since: i64,
    /// The rail id.
    pub rail: String,
    /// The amount, in minor units.
    pub amount: i64,
    /// The fee, in minor units.
    pub fee: i64,
    /// The number of approvals still required.
    pub needs: u32,
    /// The first banking day on which it may be sent, or 0.
    pub earliest: i64,
    /// The time by which the next step is due, if there is one.
    pub due: Option<i64>,
    /// The expected day of arrival, in days since 1970.
    pub arrives: i64,
    /// The row id of its file.
    pub file: Option<i64>,
    /// The ACH trace number.
    pub trace: Option<i64>,
    /// The bits of its [marks](Mark).
    pub marks: i64,
    /// The rarely set fields.
    pub more: More,
    /// The payout's code.
    pub code: String,
    /// The ledger account that pays.
    pub source: String,
}

/// Begins a query for [`Attempt::from_row`], with the attempts as `a` and their orders as `o`.
#[macro_export]
macro_rules! select_attempts {
    ($rest:literal) => {
        concat!("SELECT a.*, o.code, o.source FROM payouts_attempts a CROSS JOIN payouts_orders o ON o.place = a.id / 16 ", $rest)
    };
}

impl Status {
    /// Reads a column.
    pub fn from_row(row: &Row<'_>, at: usize) -> Result<Status, SqlError> {
        let number: u8 = row.get(at)?;
        Status::ALL
            .get(usize::from(number))
            .copied()
            .ok_or(SqlError::IntegralValueOutOfRange(at, number.into()))
    }
}

impl Attempt {
    /// Reads a row of a `select_attempts!` query.
    pub fn from_row(row: &Row<'_>) -> Result<Attempt, SqlError> {
        let has_more = row.get_ref(13)?.as_str().is_ok();
        Ok(Attempt {
            id: row.get(0)?,
            status: Status::from_row(row, 1)?,
            since: row.get(2)?,
            rail: row.get(3)?,
            amount: row.get(4)?,
            fee: row.get(5)?,
            needs: row.get(6)?,
            earliest: row.get(7)?,
            due: row.get(8)?,
            arrives: row.get(9)?,
            file: row.get(10)?,
            trace: row.get(11)?,
            marks: row.get(12)?,
            more: if has_more {
                column(row, 13)?
            } else {
                More::default()
            },
            code: row.get(14)?,
            source: row.get(15)?,
        })
    }

    /// Returns the row id of its payout.
    pub fn payout_row_id(&self) -> i64 {
        self.id / SPAN
    }

    /// Returns the id by which the bank knows it.
    pub fn end_to_end(&self) -> String {
        ids::end_to_end(&self.code, self.id)
    }

    /// Returns whether it has a mark.
    pub fn is(&self, mark: Mark) -> bool {
        self.marks & mark as i64 != 0
    }

    /// Sets a mark.
    pub fn mark(&mut self, mark: Mark) {
        self.marks |= mark as i64;
    }

    /// Clears a mark.
    pub fn unmark(&mut self, mark: Mark) {
        self.marks &= !(mark as i64);
    }

    /// Returns true if the bank may have paid it although it has ended otherwise.
    pub fn is_in_doubt(&self) -> bool {
        self.is(Mark::Suspect) || self.is(Mark::Contradicted) && !self.is(Mark::CameBack)
    }

    /// Returns true unless it has ended, and all money that it moved is known to be back.
    pub fn may_be_paid(&self) -> bool {
        let has_left = self.is(Mark::Posted) || self.is(Mark::Debited);
        !self.status.is_unpaid() || self.is_in_doubt() || has_left && !self.is(Mark::CameBack)
    }

    /// Returns its own payee, or else the order's.
    pub fn payee<'a>(&'a self, ordered: &'a Ordered) -> &'a Payee {
        self.more.payee.as_ref().unwrap_or(&ordered.spec.payee)
    }

    fn more(&self) -> Option<String> {
        (self.more != More::default()).then(|| json(&self.more))
    }

    /// Stores a new attempt.
    pub fn insert(&self, change: &Change<'_>) -> Result<(), SqlError> {
        let sql = "INSERT OR FAIL INTO payouts_attempts VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, NULL, NULL, ?11, ?12)";
        let Attempt {
            id,
            since,
            rail,
            amount,
            fee,
            needs,
            earliest,
            due,
            arrives,
            marks,
            ..
        } = self;
        change
            .execute(
                sql,
                params![
                    id,
                    self.status as i64,
                    since,
                    rail,
                    amount,
                    fee,
                    needs,
                    earliest,
                    due,
                    arrives,
                    marks,
                    self.more()
                ],
            )
            .map(drop)
    }

    /// Stores the fields that can change.
    pub fn update(&self, change: &Change<'_>) -> Result<(), SqlError> {
        let sql = "UPDATE OR FAIL payouts_attempts SET status = ?2, since = ?3, needs = ?4, due = ?5, arrives = ?6, marks = ?7, more = ?8 WHERE id = ?1";
        let Attempt {
            id,
            since,
            needs,
            due,
            arrives,
            marks,
            ..
        } = self;
        change
            .execute(
                sql,
                params![
                    id,
                    self.status as i64,
                    since,
                    needs,
                    due,
                    arrives,
                    marks,
                    self.more()
                ],
            )
            .map(drop)
    }
}

/// Reads an attempt.
pub fn attempt(tables: Reader<'_>, id: i64) -> Result<Option<Attempt>, SqlError> {
    tables.first(select_attempts!("WHERE a.id = ?1"), [id], Attempt::from_row)
}

/// Reads the attempts of the payout with this row id, oldest first.
pub fn attempts_of(tables: Reader<'_>, row_id: i64) -> Result<Vec<Attempt>, SqlError> {
    tables.all(
        select_attempts!("WHERE a.id BETWEEN ?1 * 16 AND ?1 * 16 + 15 ORDER BY a.id"),
        [row_id],
        Attempt::from_row,
    )
}

/// A filter for the approved attempts of a rail that are eligible for the next file.
pub struct Waiting<'a> {
    /// The rail id.
    pub rail: &'a str,
    /// The latest departure time.
    pub until: i64,
    /// The banking day of the file.
    pub day: i64,
    /// The current time, in seconds since the Unix epoch.
    pub now: i64,
}

/// Reads a page of eligible attempts ordered by `(due, id)`, starting after `after`.
pub fn waiting(
    tables: Reader<'_>,
    which: &Waiting<'_>,
    after: (i64, i64),
    limit: usize,
) -> Result<Vec<Attempt>, SqlError> {
    let sql = select_attempts!(
        "WHERE a.status = ?8 AND a.rail = ?1 AND a.due <= ?2 AND (a.due, a.id) > (?3, ?4) AND (a.earliest <= ?5 OR a.due <= ?6) \
         ORDER BY a.due, a.id LIMIT ?7"
    );
    let values = params![
        which.rail,
        which.until,
        after.0,
        after.1,
        which.day,
        which.now,
        limit as i64,
        Status::Approved as i64
    ];
    tables.all(sql, values, Attempt::from_row)
}

/// Reads a held attempt that blocks a file from being sent.
pub fn on_hold_in_file(tables: Reader<'_>, file: i64) -> Result<Option<Attempt>, SqlError> {
    let sql = select_attempts!("WHERE a.file = ?1 AND a.status = ?2 AND a.marks & ?3 LIMIT 1");
    let values = [file, Status::Batched as i64, Mark::OnHold as i64];
    tables.first(sql, values, Attempt::from_row)
}

/// Returns the row id of the payout with this code.
pub fn row_id_of(tables: Reader<'_>, code: &str) -> Result<Option<i64>, SqlError> {
    tables.first(
        "SELECT place FROM payouts_orders WHERE code = ?1",
        [code],
        |row| row.get(0),
    )
}

/// Finds the attempt with this end-to-end id.
pub fn attempt_by_end_to_end(tables: Reader<'_>, text: &str) -> Result<Option<Attempt>, SqlError> {
    let Some((code, number)) = ids::split_end_to_end(text) else {
        return Ok(None);
    };
    row_id_of(tables, &code)?.map_or(Ok(None), |row_id| attempt(tables, row_id * SPAN + number))
}

/// Reads the order of the payout with this row id.
pub fn ordered(tables: Reader<'_>, row_id: i64) -> Result<Ordered, SqlError> {
    tables.one(
        "SELECT body, list FROM payouts_orders WHERE place = ?1",
        [row_id],
        |row| {
            Ok(Ordered {
                list: row.get(1)?,
                ..column(row, 0)?
            })
        },
    )
}

/// Finds a payout's current attempt, by the payout id or the end-to-end id of any attempt.
pub fn find(tables: Reader<'_>, name: &str) -> Applied<Attempt> {
    let row_id = match row_id_of(tables, &ids::code(name))? {
        None => attempt_by_end_to_end(tables, name)?.map(|attempt| attempt.payout_row_id()),
        row_id => row_id,
    };
    let attempts = row_id
        .map(|row_id| attempts_of(tables, row_id))
        .transpose()?;
    let found = attempts
        .into_iter()
        .flatten()
        .find(|attempt| attempt.is(Mark::Counts));
    found.ok_or_else(|| not_found(format!("payout `{name}` not found")))
}
