//! The interface of the services whose payments appear on bank statements.

use crate::{Account, Totals};
use holdfast_money::Currency;
use holdfast_statement::{Format, Line};
use holdfast_tables::{
    Change, Reader, SqlError,
    rejection::{Applied, invalid},
};
use serde::{Deserialize, Serialize};

/// A service that matches bank lines. Methods with a [`Change`] run inside the bank book's command, and must be
/// deterministic.
pub trait Participant: Send + Sync + 'static {
    /// Returns the name of its table service.
    fn name(&self) -> &'static str;

    /// Returns the bank accounts in its settings.
    fn accounts(&self, tables: Reader<'_>) -> Result<Vec<KnownAccount>, SqlError>;

    /// Computes [`Context::data`] on the proposing node. `now` is in nanoseconds since the Unix epoch.
    fn command_data(&self, _tables: Reader<'_>, _now: u64) -> Result<String, SqlError> {
        Ok(String::new())
    }

    /// Does a bounded part of the migration that must precede an import into the account. Returns `None` once it is
    /// complete, and otherwise the lines from before data version 20 that it hands over to the bank book.
    fn migrate(
        &self,
        _change: &mut Change<'_>,
        _account: &Account,
    ) -> Result<Option<Vec<OldLine>>, SqlError> {
        Ok(None)
    }

    /// Looks up a line that it imported and booked itself before data version 20, and hands it over if it is open.
    fn hand_over(
        &self,
        _change: &mut Change<'_>,
        _line: &Line,
    ) -> Result<Option<OldBooking>, SqlError> {
        Ok(None)
    }

    /// Matches lines in order, records the payments of those that match, and returns a verdict for each.
    fn match_lines(
        &self,
        change: &mut Change<'_>,
        context: &Context<'_>,
        lines: &[Offer<'_>],
    ) -> Result<Vec<Verdict>, SqlError>;

    /// Matches a line to the items that an operator has named.
    fn assign(
        &self,
        change: &mut Change<'_>,
        context: &Context<'_>,
        line: &Offer<'_>,
        items: &[String],
    ) -> Applied<Match>;

    /// Returns the amount that pays items in full.
    fn outstanding(
        &self,
        _tables: Reader<'_>,
        _currency: Currency,
        _items: &[String],
    ) -> Applied<i64> {
        Err(invalid(format!(
            "{} cannot be part of a split",
            self.name()
        )))
    }

    /// Undoes its match of a line.
    fn unmatch(
        &self,
        change: &mut Change<'_>,
        context: &Context<'_>,
        line: &Offer<'_>,
        matched: &Match,
    ) -> Applied;

    /// Records that a line reverses one that it has matched. Returns `None` to have it matched like any other.
    fn reverse(
        &self,
        _change: &mut Change<'_>,
        _context: &Context<'_>,
        _line: &Offer<'_>,
        _original: &Match,
    ) -> Result<Option<Match>, SqlError> {
        Ok(None)
    }

    /// Returns the ledger account on which a dismissed line has already been booked by hand, if there is one.
    fn booked_by_hand(
        &self,
        _tables: Reader<'_>,
        _currency: Currency,
        _line: &Line,
    ) -> Result<Option<String>, SqlError> {
        Ok(None)
    }
}

/// The circumstances of a command.
pub struct Context<'a> {
    /// The proposer's clock, in nanoseconds since the Unix epoch.
    pub now: u64,
    /// The result of [`Participant::command_data`], or empty.
    pub data: &'a str,
    /// The account of the lines.
    pub account: &'a Account,
    /// Whether the command is from before data version 30, and must replay to its old result.
    pub is_legacy: bool,
}

/// A bank account in a participant's settings.
#[derive(Clone, Debug)]
pub struct KnownAccount {
    /// The account's id, if the participant owns it. Otherwise, the account takes any currency and is named after it.
    pub id: Option<String>,
    /// The IBAN or account number.
    pub number: Option<String>,
    /// The currency, or the usual one of an account without an id.
    pub currency: Currency,
    /// The totals of the statements that the participant booked before data version 20.
    pub totals: Option<Totals>,
    /// Whether it has imported statements without booking their balances. The user may have booked those.
    pub has_unbooked_history: bool,
}

/// A line that is offered to a participant.
#[derive(Clone, Copy)]
pub struct Offer<'a> {
    /// The line's id.
    pub id: &'a str,
    /// The number of times that the line has been matched or unmatched.
    pub revision: u32,
    /// The booking.
    pub line: &'a Line,
    /// The format, unless the line predates the bank book.
    pub format: Option<Format>,
    /// Whether only a notification has reported the line.
    pub is_provisional: bool,
    /// Whether the line is offered again only because another file was imported.
    pub is_repeated: bool,
}

/// A participant's decision about a line.
#[derive(Clone, Debug)]
pub enum Verdict {
    /// It has recorded the payment.
    Matched(Match),
    /// The line may be its own, but an operator must decide.
    Review(Review),
    /// Like `Review`, but at most the amount suggests that the line is its own, so a rule may take the line.
    Suggestion(Review),
    /// The line names one of its payments and contradicts it, for this reason.
    Contradiction(String),
    /// The line does not concern it.
    Unrelated,
}

/// The items and postings of a matched line.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Match {
    /// The invoices or payouts, each with its share of the line's amount.
    pub items: Vec<(String, i64)>,
    /// The ledger accounts to credit. The amounts add up to the line's, so they are negative for a debit.
    pub postings: Vec<(String, i64)>,
    /// The start of the entry's description.
    pub description: String,
    /// Whether the line must be matched again when a statement shows it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_provisional: bool,
}

/// The reason why a line needs an operator.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Review {
    /// The reason.
    pub reason: String,
    /// The likely items, best first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub candidates: Vec<String>,
}

/// A line that a participant imported before data version 20, without booking it on a bank account.
pub struct OldLine {
    /// The id, which the line keeps.
    pub id: String,
    /// The booking.
    pub line: Line,
    /// Its match or review. An unrelated line was dismissed.
    pub verdict: Verdict,
}

/// The state of a line that a participant booked before data version 20.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OldBooking {
    /// The line is in the suspense account.
    Open,
    /// The line is matched or assigned, and the participant has kept no details.
    Closed,
}
