//! The change feed: the transfers of all accounts in order, for downstream systems.

use super::{
    READ_ERRORS, READS,
    booking::Words,
    moment, read,
    transfers::{PAGE, TransferKind, TransferReply, Transfers},
};
use holdfast_api::{
    HandlerResult, RequestContext, TypedResponse,
    call::cut,
    list_request, operations,
    page::{PageRequest, Position},
    table::Operation,
};
use holdfast_ledger::{Event, History, MAX_TIMESTAMP};
use holdfast_units::time::Exact;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

list_request! {
    /// A request for the change feed: the transfers of all accounts.
    pub struct ChangesRequest {
        /// Lists only changes after this time, with nanosecond precision. Pass the `at` of the last change received.
        #[schemars(extend("format" = "date-time"))]
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub after: Option<String>,
    }
}

/// A page of changes.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ChangesReply {
    /// The changes, oldest first.
    pub changes: Vec<ChangeReply>,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// A transfer, or the expiry of a reservation.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ChangeReply {
    /// The time of the change. It is unique.
    #[schemars(extend("format" = "date-time"))]
    pub at: String,
    /// Whether the change is the expiry of a reservation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ran_out: bool,
    /// The transfer.
    pub transfer: TransferReply,
}

/// The timestamp of the last change on a page.
#[derive(Serialize, Deserialize)]
struct ChangePosition(u64);

impl Position for ChangePosition {
    const LIST: u8 = 17;
}

operations! {
    /// Lists the transfers of all accounts in order, as a change feed for other systems.
    Changes: ChangesRequest => ChangesReply, at Transfers::PATH, by changes,
        Operation::read::<Self>(
            "ledgerChanges",
            READS,
            "List the transfers of all accounts in order, optionally after a given time",
            "A page of changes.",
        )
        .with_errors(READ_ERRORS)
        .verb("changes", &[]),
        header: "TIME\tID\tDEBIT\tCREDIT\tAMOUNT\tKIND",
        show: show_changes;
}

async fn changes(
    context: RequestContext<'_>,
    request: ChangesRequest,
) -> HandlerResult<ChangesReply> {
    let PageRequest { limit, from } = request.page(PAGE)?;
    let after = moment("after", request.after.as_deref())?.unwrap_or(0);
    let after = from.map_or(after, |ChangePosition(last)| last.max(after));
    let found = read(&context, request.consistency, move |ledger| {
        let mut found = Vec::new();
        let mut show = |event: &Event| found.push(*event);
        if after < MAX_TIMESTAMP {
            let times = after + 1..=MAX_TIMESTAMP;
            ledger.history().events(times, limit + 1, &mut show);
        }
        found
    });
    let mut found = found.await?;
    let next = cut(&mut found, limit, |event| ChangePosition(event.timestamp));
    let words = Words::of(&context, request.consistency, &found).await?;
    let changes = found.iter().map(|event| ChangeReply {
        at: Exact(event.timestamp).to_string(),
        ran_out: event.is_expiry(),
        transfer: TransferReply::of(event, &words),
    });
    let reply = ChangesReply {
        changes: changes.collect(),
        next: next.clone(),
    };
    Ok(TypedResponse::from(reply).then(next))
}

fn show_changes(reply: &ChangesReply) -> String {
    let row = |change: &ChangeReply| {
        let TransferReply {
            id, amount, kind, ..
        } = &change.transfer;
        let [debit, credit] = change.transfer.accounts();
        let kind = match (change.ran_out, kind) {
            (true, _) => "expired",
            (false, TransferKind::Final) => "",
            (false, TransferKind::Pending) => "reserved",
            (false, TransferKind::Post) => "posted",
            (false, TransferKind::Void) => "voided",
        };
        format!("{}\t{id}\t{debit}\t{credit}\t{amount}\t{kind}\n", change.at)
    };
    reply.changes.iter().map(row).collect()
}
