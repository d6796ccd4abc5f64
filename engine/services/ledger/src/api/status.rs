//! Maps the status of a rejected account or transfer to an API problem.

use holdfast_api::{Problem, ProblemKind as P};
use holdfast_ledger::{AccountStatus, TransferStatus};

/// Returns the problem for an account that was not created.
pub(super) fn rejected_account(status: AccountStatus) -> Problem {
    use AccountStatus as S;

    let kind = match status {
        S::TimestampMustBeZero
        | S::ReservedField
        | S::ReservedFlag
        | S::IdMustNotBeZero
        | S::IdMustNotBeIntMax
        | S::DebitsPendingMustBeZero
        | S::DebitsPostedMustBeZero
        | S::CreditsPendingMustBeZero
        | S::CreditsPostedMustBeZero
        | S::LedgerMustNotBeZero
        | S::CodeMustNotBeZero
        | S::ImportedEventTimestampMustNotAdvance
        | S::ImportedEventTimestampMustNotRegress => P::BadRequest,
        _ => P::WrongStatus,
    };
    creation_problem(kind, "the account", status.name())
}

/// Returns the problem for a transfer that was not created. `label` names the transfer.
pub(super) fn rejected_transfer(label: &str, status: TransferStatus) -> Problem {
    use TransferStatus as S;

    let kind = match status {
        S::DebitAccountNotFound | S::CreditAccountNotFound | S::PendingTransferNotFound => {
            P::NotFound
        }
        S::TimestampMustBeZero
        | S::ReservedFlag
        | S::IdMustNotBeZero
        | S::IdMustNotBeIntMax
        | S::DebitAccountIdMustNotBeZero
        | S::DebitAccountIdMustNotBeIntMax
        | S::CreditAccountIdMustNotBeZero
        | S::CreditAccountIdMustNotBeIntMax
        | S::AccountsMustBeDifferent
        | S::PendingIdMustBeZero
        | S::PendingIdMustNotBeZero
        | S::PendingIdMustNotBeIntMax
        | S::PendingIdMustBeDifferent
        | S::TimeoutReservedForPendingTransfer
        | S::LedgerMustNotBeZero
        | S::CodeMustNotBeZero
        | S::AccountsMustHaveTheSameLedger
        | S::TransferMustHaveTheSameLedgerAsAccounts
        | S::ImportedEventTimestampMustNotAdvance
        | S::ImportedEventTimestampMustNotRegress
        | S::ImportedEventTimestampMustPostdateDebitAccount
        | S::ImportedEventTimestampMustPostdateCreditAccount
        | S::ImportedEventTimeoutMustBeZero
        | S::ClosingTransferMustBePending => P::BadRequest,
        _ => P::WrongStatus,
    };
    creation_problem(kind, label, status.name())
}

/// Returns true if the ledger already has a transfer with the same id.
pub(super) fn transfer_exists(status: TransferStatus) -> bool {
    use TransferStatus as S;

    matches!(
        status,
        S::ExistsWithDifferentFlags
            | S::ExistsWithDifferentDebitAccountId
            | S::ExistsWithDifferentCreditAccountId
            | S::ExistsWithDifferentAmount
            | S::ExistsWithDifferentPendingId
            | S::ExistsWithDifferentUserData128
            | S::ExistsWithDifferentUserData64
            | S::ExistsWithDifferentUserData32
            | S::ExistsWithDifferentTimeout
            | S::ExistsWithDifferentCode
            | S::Exists
            | S::ExistsWithDifferentLedger
    )
}

/// Explains a status, given its protocol name.
fn creation_problem(kind: P, label: &str, status: &str) -> Problem {
    let words = match status {
        "exists" => "its id has been used before",
        "id_already_failed" => "it was refused before: choose another id",
        "debit_account_not_found" => "there is no such debit account",
        "credit_account_not_found" => "there is no such credit account",
        "id_must_not_be_int_max" => "`id` must be less than 2^128 - 1",
        "timeout_reserved_for_pending_transfer" => {
            "`expires_after` is allowed only for the kind `pending`"
        }
        "exists_with_different_timeout" => "its id has been used with another `expires_after`",
        // The flags encode the kind, and the linking of an atomic batch.
        "exists_with_different_flags" => {
            "its id has been used with another kind or rule, or in an order of several transfers"
        }
        other => {
            let words = match other.strip_prefix("exists_with_different_") {
                Some(field) => format!("its id has been used with another `{field}`"),
                None => other.replace('_', " "),
            };
            return Problem::new(kind, format!("{label} was refused: {words}"));
        }
    };
    Problem::new(kind, format!("{label} was refused: {words} ({status})"))
}
