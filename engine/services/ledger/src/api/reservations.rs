//! Open reservations: pending transfers that are neither posted nor voided.

use super::{
    READ_ERRORS, READS,
    booking::Words,
    read,
    transfers::{TransferReply, event_of},
};
use holdfast_api::{
    HandlerResult, RequestContext, TypedResponse,
    call::cut,
    operations,
    page::{ListRequest, PageRequest, Position},
    table::Operation,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Maximum number of reservations per page.
const PAGE: usize = 1_000;

/// A page of open reservations.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReservationsReply {
    /// The pending transfers, ordered by id.
    pub reservations: Vec<TransferReply>,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// The id of the last reservation of a page.
#[derive(Serialize, Deserialize)]
struct ReservationPosition(u128);

impl Position for ReservationPosition {
    const LIST: u8 = 18;
}

operations! {
    /// Lists the open reservations.
    Reservations: ListRequest => ReservationsReply, at "/v1/ledger/reservations", by reservations,
        Operation::read::<Self>(
            "ledgerReservations",
            READS,
            "List open reservations: pending transfers that are neither posted nor voided",
            "A page of reservations.",
        )
        .with_errors(READ_ERRORS)
        .verb("reservations", &[]),
        header: "ID\tDEBIT\tCREDIT\tAMOUNT\tEXPIRES",
        show: show_reservations;
}

async fn reservations(
    context: RequestContext<'_>,
    request: ListRequest,
) -> HandlerResult<ReservationsReply> {
    let PageRequest { limit, from } = request.page(PAGE)?;
    let from = from.map_or(0, |ReservationPosition(last)| last + 1);
    let found = read(&context, request.consistency, move |ledger| {
        let open = ledger.open_reservations(from).take(limit + 1);
        let events = open.filter_map(|transfer| event_of(ledger, transfer.id));
        events.collect::<Vec<_>>()
    });
    let mut found = found.await?;
    let next = cut(&mut found, limit, |event| {
        ReservationPosition(event.transfer.id)
    });
    let words = Words::of(&context, request.consistency, &found).await?;
    let open = found.iter().map(|event| TransferReply::of(event, &words));
    let reply = ReservationsReply {
        reservations: open.collect(),
        next: next.clone(),
    };
    Ok(TypedResponse::from(reply).then(next))
}

fn show_reservations(reply: &ReservationsReply) -> String {
    let row = |transfer: &TransferReply| {
        let until = transfer.expires_at.as_deref().unwrap_or_default();
        let [debit, credit] = transfer.accounts();
        format!(
            "{}\t{debit}\t{credit}\t{}\t{until}\n",
            transfer.id, transfer.amount
        )
    };
    reply.reservations.iter().map(row).collect()
}
