//! Stored lines.

use crate::{
    Account, account, column,
    command::Report,
    json,
    participant::{Match, Offer, Review},
};
use holdfast_statement::{Format, Line};
use holdfast_tables::{Change, Reader, SqlError, params};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The state of a bank line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "BankBookLineState")]
pub enum State {
    /// It matches nothing for certain.
    Unmatched = 0,
    /// It names a payout and contradicts it.
    Contradictory = 1,
    /// It may repeat a line of another file. It is not booked yet.
    PossibleDuplicate = 2,
    /// It is matched to invoices or payouts, assigned to a ledger account, or offset by its reversal.
    Matched = 3,
    /// An operator has removed it from the books.
    Discarded = 4,
}

impl State {
    /// Returns the name that the API uses.
    pub fn name(self) -> &'static str {
        [
            "unmatched",
            "contradictory",
            "possible-duplicate",
            "matched",
            "discarded",
        ][self as usize]
    }

    /// Returns whether a line in this state is in the review queue.
    pub fn is_open(self) -> bool {
        !matches!(self, State::Matched | State::Discarded)
    }
}

/// A line of the bank book.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Row {
    /// The row id, or 0 until the line is stored.
    #[serde(skip)]
    pub row_id: i64,
    /// The id.
    pub id: String,
    /// The row id of its account.
    pub account: i64,
    /// The id of the file that first reported it.
    pub file: i64,
    /// The report of each format. The first one is authoritative.
    pub(crate) reports: Vec<Report>,
    /// The state.
    pub state: State,
    /// The participant that has matched the line or asks for its review, or empty.
    pub service: String,
    /// The match, in the state `Matched`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub matched: Option<Match>,
    /// The ledger accounts that share the line with a participant's match, and their credits.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub split: Vec<(String, i64)>,
    /// The id of the rule that has matched the line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
    /// The batch whose parts are booked instead of this line, which is their sum and is discarded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch: Option<i64>,
    /// The reason, while the line is open.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub review: Option<Review>,
    /// Whether the line was removed from its participant's own queue.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_dismissed: bool,
    /// Whether an operator has decided about the line, so that it is not matched automatically.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_manual: bool,
    /// Whether the line was booked and closed before data version 20, so that it can no longer change.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_frozen: bool,
    /// The id of the line's reversal, or of the line that it reverses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counterpart: Option<String>,
    /// The credits that the line's entries have made, if it is booked. Empty stands for the suspense account.
    pub booked: Option<Vec<(String, i64)>>,
    pub(crate) revision: u32,
    /// The number of ledger entries that it has had.
    pub entries: u32,
}

/// Returns the bit of a format in the column `formats`.
pub fn format_bit(format: Option<Format>) -> i64 {
    format.map_or(1, |format| 2 << format as u32)
}

/// Adds up the amounts of items or postings.
pub(crate) fn total(amounts: &[(String, i64)]) -> i64 {
    amounts.iter().map(|(_, amount)| amount).sum()
}

impl Row {
    /// Creates a line that is not stored yet.
    pub fn new(id: String, account: &Account, file: i64, report: Report) -> Row {
        Row {
            row_id: 0,
            id,
            account: account.row_id,
            file,
            reports: vec![report],
            state: State::Unmatched,
            service: String::new(),
            matched: None,
            split: Vec::new(),
            rule: None,
            batch: None,
            review: None,
            is_dismissed: false,
            is_manual: false,
            is_frozen: false,
            counterpart: None,
            booked: None,
            revision: 0,
            entries: 0,
        }
    }

    /// Returns the booking.
    pub fn line(&self) -> &Line {
        &self.reports[0].line
    }

    /// Returns whether the line is part of its account's balance.
    pub fn is_booked(&self) -> bool {
        self.booked.is_some()
    }

    /// Returns whether no statement has confirmed the line yet.
    pub fn is_provisional(&self) -> bool {
        self.reports[0].is_provisional
    }

    /// Reads the line's account.
    pub fn account(&self, tables: Reader<'_>) -> Result<Account, SqlError> {
        account::at(tables, self.account)
    }

    /// Returns the line as participants see it.
    pub fn offer(&self) -> Offer<'_> {
        Offer {
            id: &self.id,
            revision: self.revision,
            line: self.line(),
            format: self.reports[0].format,
            is_provisional: self.is_provisional(),
            is_repeated: false,
        }
    }

    /// Returns whether the line waits for review, and no operator has decided about it.
    pub fn is_undecided(&self) -> bool {
        self.state == State::Unmatched && !self.is_manual
    }

    /// Returns whether the line is matched again once a statement has confirmed it.
    pub(crate) fn needs_final_match(&self) -> bool {
        let is_provisional = (self.matched.as_ref()).is_some_and(|matched| matched.is_provisional);
        is_provisional || self.is_undecided() || self.state == State::Contradictory
    }

    /// Returns the booking with another amount, for a participant that has only a part of it.
    pub(crate) fn part(&self, amount: i64) -> Line {
        let mut line = self.line().clone();
        line.amount = amount;
        line
    }

    pub(crate) fn set_match(&mut self, service: &str, matched: Match) {
        self.set_split(service, matched, Vec::new());
    }

    pub(crate) fn set_split(&mut self, service: &str, matched: Match, split: Vec<(String, i64)>) {
        let credits = total(&matched.postings) + total(&split);
        assert!(
            matched.postings.is_empty() || credits == self.line().amount,
            "the postings of a match add up to its line: {matched:?}"
        );
        self.state = State::Matched;
        self.service = service.to_owned();
        self.matched = Some(matched);
        self.split = split;
        self.rule = None;
        self.review = None;
        self.is_dismissed = false;
        self.revision += 1;
    }

    pub(crate) fn set_open(&mut self, state: State, service: &str, review: Review) {
        self.state = state;
        self.service = service.to_owned();
        self.matched = None;
        self.split.clear();
        self.rule = None;
        self.review = Some(review);
    }

    /// Inserts or updates the line.
    pub fn save(&mut self, change: &Change<'_>) -> Result<(), SqlError> {
        let line = self.line();
        let reports = self.reports.iter();
        let formats = reports
            .filter(|report| report.line.date == line.date)
            .fold(0, |bits, report| bits | format_bit(report.format));
        let values = params![
            (self.row_id != 0).then_some(self.row_id),
            self.id,
            self.account,
            line.date.number(),
            line.amount,
            self.file,
            formats,
            self.booked.is_some(),
            self.state as i64,
            self.service,
            self.is_dismissed,
            json(self)
        ];
        let sql = "INSERT INTO bank_lines VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12)
                   ON CONFLICT (place) DO UPDATE
                   SET day = ?4, formats = ?7, is_booked = ?8, state = ?9, service = ?10, is_dismissed = ?11, body = ?12";
        let inserted = change.insert(sql, values)?;
        if self.row_id == 0 {
            self.row_id = inserted;
        }
        Ok(())
    }
}

/// Decodes a row of `place, body`.
pub fn from_row(row: &holdfast_tables::Row<'_>) -> Result<Row, SqlError> {
    Ok(Row {
        row_id: row.get(0)?,
        ..column(row, 1)?
    })
}

/// Reads the line with this row id.
pub fn row(tables: Reader<'_>, row_id: i64) -> Result<Row, SqlError> {
    let sql = "SELECT place, body FROM bank_lines WHERE place = ?1";
    tables.one(sql, [row_id], from_row)
}

/// Finds a line by its id, in any letter case.
pub fn find(tables: Reader<'_>, id: &str) -> Result<Option<Row>, SqlError> {
    let sql =
        "SELECT place, body FROM bank_lines WHERE id IN (upper(?1), lower(?1)) ORDER BY place";
    tables.first(sql, [id], from_row)
}

/// A selection of lines.
#[derive(Clone, Copy, Debug)]
pub enum Filter {
    /// All lines.
    All,
    /// The review queue.
    Open,
    /// The lines in one state.
    In(State),
    /// The open lines of the accounts that a participant owns.
    OpenInAccountsOf(&'static str),
    /// The lines that a participant wants reviewed, and the credits that may be duplicates, unless they are dismissed.
    QueueOf(&'static str),
    /// The lines that a participant has matched.
    MatchedBy(&'static str),
    /// The lines that were dismissed.
    Dismissed,
}

/// Reads the lines after a row id, oldest first.
pub fn lines(
    tables: Reader<'_>,
    filter: Filter,
    after: i64,
    limit: usize,
) -> Result<Vec<Row>, SqlError> {
    macro_rules! select {
        ($condition:literal $(, $value:expr)*) => {
            tables.all(
                concat!("SELECT place, body FROM bank_lines ", $condition, " AND place > ?1 ORDER BY place LIMIT ?2"),
                params![after, limit as i64 $(, $value)*],
                from_row,
            )
        };
    }

    match filter {
        Filter::All => select!("WHERE TRUE"),
        Filter::Open => select!("INDEXED BY bank_lines_by_state WHERE state IN (?3, ?4, ?5)", State::Unmatched as i64, State::Contradictory as i64, State::PossibleDuplicate as i64),
        Filter::In(state) => select!("WHERE state = ?3", state as i64),
        Filter::OpenInAccountsOf(owner) => select!(
            "INDEXED BY bank_lines_by_state
             WHERE state IN (?4, ?5, ?6) AND account IN (SELECT place FROM bank_accounts WHERE owner = ?3)",
            owner, State::Unmatched as i64, State::Contradictory as i64, State::PossibleDuplicate as i64
        ),
        Filter::QueueOf(service) => select!(
            "INDEXED BY bank_lines_by_state
             WHERE state IN (?4, ?5) AND (service = ?3 OR state = ?5 AND amount > 0) AND NOT is_dismissed",
            service, State::Unmatched as i64, State::PossibleDuplicate as i64
        ),
        Filter::MatchedBy(service) => {
            select!("WHERE state = ?4 AND service = ?3 AND NOT is_dismissed", service, State::Matched as i64)
        }
        Filter::Dismissed => select!("WHERE is_dismissed"),
    }
}

/// Counts the open lines of the accounts that a participant owns, up to 10,000.
pub fn count_open(tables: Reader<'_>, owner: &str) -> Result<u64, SqlError> {
    let sql = "SELECT count(*) FROM (SELECT 1 FROM bank_accounts a CROSS JOIN bank_lines l INDEXED BY bank_lines_by_state
               WHERE a.owner = ?1 AND l.state IN (?2, ?3, ?4) AND l.account = a.place LIMIT 10000)";
    let values = params![
        owner,
        State::Unmatched as i64,
        State::Contradictory as i64,
        State::PossibleDuplicate as i64
    ];
    let count: i64 = tables.one(sql, values, |row| row.get(0))?;
    Ok(count.cast_unsigned())
}
