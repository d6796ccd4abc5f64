//! The client API.

mod accounts;
mod import;
mod lines;
mod period;
mod reconcile;
mod rules;

pub use import::{IMPORT_PATH, ImportReply, read_statements};
pub use lines::BookLine;
pub use period::unfinished;
pub use reconcile::wait_until_booked;

use crate::{Bank, Books};
use accounts::{Accounts, SetAccount};
use holdfast_api::{
    Problem, ProblemKind, Scope,
    backend::{COMMAND, READ},
    table::{Path, Routes, joined},
    typed_paths,
};
use holdfast_bank_state::account::check_assignable;
use holdfast_money::{Currency, Number};
use holdfast_tables::ApplyError;
use lines::{Assign, Discard, GetLine, Lines, Rematch, Unmatch};
use reconcile::Reconcile;
use rules::{DeleteRule, ListRules, SetRule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

holdfast_api::export_service!(DEFINITION);

const DEFINITION: Routes = Routes {
    name: "bank",
    about: "The bank book: statements, their matches with invoices and payouts, and the review queue. Amounts are \
     decimal strings in major units.",
    paths: &joined::<{ TYPED.len() + import::PATHS.len() }>(TYPED, import::PATHS),
    page: Some(include_str!("../console.js")),
    ..Routes::BARE
};

const TYPED: &[Path] = typed_paths!("bank":
    Accounts;
    SetAccount;
    Lines;
    GetLine;
    Assign;
    Unmatch;
    Rematch;
    Discard;
    ListRules;
    SetRule, DeleteRule;
    Reconcile;
);

const MAX_ID: usize = 64;

/// The scope for reading accounts and lines.
pub const READS: Scope = Scope::new("bank:read");
/// The scope for importing and matching. It can record payments of invoices and settle payouts.
pub const WRITES: Scope = Scope::new("bank:write");
const READ_ERRORS: &[&[ProblemKind]] = &[
    &[
        ProblemKind::NotFound,
        ProblemKind::InvalidCursor,
        ProblemKind::WrongStatus,
    ],
    READ,
];
const WRITE_ERRORS: &[&[ProblemKind]] = &[
    &[
        ProblemKind::NotFound,
        ProblemKind::WrongStatus,
        ProblemKind::ReadTimeout,
    ],
    COMMAND,
];

/// A request without fields.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "BankEmptyRequest")]
pub struct EmptyRequest {}

/// The service's state on one node.
pub(crate) struct Parts {
    pub bank: Bank,
    pub books: Option<Arc<dyn Books>>,
}

impl Parts {
    fn of(parts: &holdfast_api::Parts) -> &Parts {
        parts.get().expect("the launcher has added them")
    }

    fn books(&self) -> Result<&dyn Books, Problem> {
        self.books.as_deref().ok_or_else(|| {
            let detail = "the ledger is disabled on this node: set ledger.enabled = true";
            Problem::new(ProblemKind::WrongStatus, detail)
        })
    }

    /// Opens a ledger account that a line is assigned to, and checks that it can take the line.
    async fn open(&self, name: &str, currency: Currency) -> Result<(), Problem> {
        let books = self.books()?;
        if let Err(ApplyError::Rejected(rejection)) = check_assignable(name) {
            return Err(rejection.into());
        }
        books.open(name, currency).await
    }
}

/// Reports a failure to read what a command has written as an unknown outcome, since the command has succeeded.
fn after_write(problem: Problem) -> Problem {
    Problem::new(ProblemKind::OutcomeUnknown, problem.detail)
}

/// Rejects an invalid id of an account or a rule.
fn check_id(id: &str) -> Result<(), Problem> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if !(1..=MAX_ID).contains(&id.len()) || !id.bytes().all(is_allowed) {
        let detail = format!("`id` must be 1 to {MAX_ID} ASCII letters, digits, `-`, `_` or `.`");
        return Err(Problem::bad_request(detail));
    }
    Ok(())
}

/// Converts a decimal string other than 0 to minor units.
fn parse_amount(field: &str, text: &str, currency: Currency) -> Result<i64, Problem> {
    let number = text.parse::<Number>().ok();
    let amount = number.and_then(|number| currency.exact(number));
    amount.filter(|amount| *amount != 0).ok_or_else(|| {
        Problem::bad_request(format!(
            "`{field}`: `{text:.40}` is not an amount in {currency} other than 0, such as -15.00"
        ))
    })
}
