//! The coverage marks: events of the machine and of sessions, and every result code.

use holdfast_ledger::{AccountStatus, TransferStatus};
use std::sync::LazyLock;

const EVENTS: &[&str] = &[
    "account-limited",
    "client-evicted",
    "copied",
    "damaged-file-mended",
    "job-delayed",
    "killed",
    "power-cut",
    "power-cut-in-a-start",
    "request-ignored",
    "request-retried",
    "reservation-ran-out",
    "storage-failed",
];

/// The marks of the accounts' result codes, then those of the transfers'.
static STATUSES: LazyLock<Vec<String>> = LazyLock::new(|| {
    let accounts = AccountStatus::ALL
        .iter()
        .map(|status| format!("account-{}", status.name()));
    let transfers = TransferStatus::ALL
        .iter()
        .map(|status| format!("transfer-{}", status.name()));
    accounts
        .chain(transfers)
        .map(|mark| mark.replace('_', "-"))
        .collect()
});

pub(crate) fn all() -> &'static [&'static str] {
    static ALL: LazyLock<Vec<&str>> = LazyLock::new(|| {
        let statuses = STATUSES.iter().map(String::as_str);
        EVENTS.iter().copied().chain(statuses).collect()
    });
    &ALL
}

pub(crate) fn of_account(status: AccountStatus) -> &'static str {
    &STATUSES[AccountStatus::ALL.partition_point(|other| *other < status)]
}

pub(crate) fn of_transfer(status: TransferStatus) -> &'static str {
    let index = TransferStatus::ALL.partition_point(|other| *other < status);
    &STATUSES[AccountStatus::ALL.len() + index]
}
