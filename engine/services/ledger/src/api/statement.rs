//! The statement of an account.

use super::{
    AccountName, Number, READ_ERRORS, READS,
    account_name::id,
    accounts::{unknown, upper_bound},
    booking::Words,
    moment,
    money::{self, WithCurrency},
    read,
    sign::balance,
    transfers::{PAGE, TransferKind, kind},
};
use holdfast_api::{
    HandlerResult, RequestContext, TypedResponse,
    call::cut,
    list_request, operations,
    page::{PageRequest, Position},
    table::Operation,
};
use holdfast_ledger::{AccountFilter, Event};
use holdfast_units::time::Exact;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

list_request! {
    /// A request for an account statement.
    pub struct StatementRequest {
        /// The account number or name.
        pub id: AccountName,
        /// Lists only transfers at or after this time. A date means 00:00 UTC.
        #[schemars(extend("format" = "date-time"))]
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub from: Option<String>,
        /// Lists only transfers before this time. A date means 00:00 UTC, so transfers on that date are excluded.
        #[schemars(extend("format" = "date-time"))]
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub until: Option<String>,
    }
}

/// A page of a statement.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct StatementReply {
    /// The account's transfers, oldest first.
    pub entries: Vec<StatementEntry>,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// A transfer from the perspective of one of its accounts.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct StatementEntry {
    /// The time of the transfer.
    #[schemars(extend("format" = "date-time"))]
    pub created_at: String,
    /// The transfer id.
    pub id: Number,
    /// The transfer kind.
    pub kind: TransferKind,
    /// The counterpart account.
    pub other_account_id: Number,
    /// The name of the counterpart account, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_account: Option<String>,
    /// The transaction that the transfer belongs to, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transaction: Option<String>,
    /// The description of that transaction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The change in the balance; 0 if the amount was only reserved or voided.
    pub change: String,
    /// The transfer amount, whether posted, reserved or voided.
    #[serde(default)]
    pub amount: Number,
    /// The balance after the transfer.
    pub balance: String,
}

impl StatementEntry {
    fn of(event: &Event, account: u128, words: &Words) -> StatementEntry {
        let transfer = &event.transfer;
        let (debits, credits, other) = if transfer.debit_account_id == account {
            (transfer.amount, 0, transfer.credit_account_id)
        } else {
            (0, transfer.amount, transfer.debit_account_id)
        };
        let class = words.accounts.get(&account).and_then(|named| named.class);
        StatementEntry {
            created_at: Exact(transfer.timestamp).to_string(),
            id: Number(transfer.id),
            kind: kind(transfer),
            other_account_id: Number(other),
            other_account: words.name(other),
            transaction: words
                .transaction(transfer)
                .map(|description| description.name.clone()),
            description: words
                .description(transfer)
                .map(|description| description.text.clone()),
            change: match kind(transfer) {
                TransferKind::Pending | TransferKind::Void => "0".to_owned(),
                _ => balance(class, debits, credits),
            },
            amount: Number(transfer.amount),
            balance: words.balance(event, account),
        }
    }
}

/// The timestamp of the last transfer on a page.
#[derive(Serialize, Deserialize)]
struct EntryPosition(u64);

impl Position for EntryPosition {
    const LIST: u8 = 14;
}

operations! {
    /// Lists an account's transfers with the running balance.
    Statement: StatementRequest => WithCurrency<StatementReply>, at "/v1/ledger/accounts/{id}/statement", by statement,
        Operation::read::<Self>(
            "ledgerStatement",
            READS,
            "Show an account statement with the running balance",
            "A page of the statement.",
        )
        .with_errors(READ_ERRORS)
        .verb("statement", &[]),
        header: "TIME\tID\tCOUNTERPART\tCHANGE\tBALANCE\tKIND\tAMOUNT\tTOTAL\tDESCRIPTION",
        show: show_statement;
}

async fn statement(
    context: RequestContext<'_>,
    request: StatementRequest,
) -> HandlerResult<WithCurrency<StatementReply>> {
    let PageRequest { limit, from } = request.page(PAGE)?;
    let after = from.map_or(0, |EntryPosition(last)| last + 1);
    let since = moment("from", request.from.as_deref())?.unwrap_or(0);
    let until = moment("until", request.until.as_deref())?;
    let id = id(&context, &request.id).await?;
    let filter = AccountFilter {
        account_id: id,
        timestamp_min: since.max(after),
        timestamp_max: until.map_or(0, |until| upper_bound(until.saturating_sub(1))),
        limit: limit as u32 + 1,
        flags: AccountFilter::DEBITS | AccountFilter::CREDITS,
        ..AccountFilter::default()
    };
    let found = read(&context, request.consistency, move |ledger| {
        let account = ledger.lookup_accounts(&[id]).pop()?;
        Some((account.ledger, ledger.get_account_events(&filter)))
    });
    let (ledger, mut found) = found.await?.ok_or_else(|| unknown(&request.id))?;
    let next = cut(&mut found, limit, |event| EntryPosition(event.timestamp));
    let words = Words::of(&context, request.consistency, &found).await?;
    let entries = found.iter();
    let entries = entries.map(|event| StatementEntry::of(event, id, &words));
    let reply = StatementReply {
        entries: entries.collect(),
        next: next.clone(),
    };
    Ok(TypedResponse::from(WithCurrency::new(reply, Some(ledger))).then(next))
}

fn show_statement(reply: &WithCurrency<StatementReply>) -> String {
    let currency = reply.unit();
    let reply = &reply.report;
    let row = |entry: &StatementEntry| {
        let kind = match entry.kind {
            TransferKind::Final => String::new(),
            TransferKind::Pending => format!("{} reserved", entry.amount),
            TransferKind::Post => "posted".to_owned(),
            TransferKind::Void => "voided".to_owned(),
        };
        let other = entry.other_account.clone();
        let other = other.unwrap_or_else(|| entry.other_account_id.to_string());
        let id = entry
            .transaction
            .clone()
            .unwrap_or_else(|| entry.id.to_string());
        let StatementEntry {
            created_at,
            change,
            balance,
            ..
        } = entry;
        let mut row = format!("{created_at}\t{id}\t{other}\t{change}\t{balance}\t{kind}");
        if currency.is_some() {
            let change = money::format(currency, change);
            let balance = money::format(currency, balance);
            let text = entry.description.as_deref().unwrap_or_default();
            row += &format!(
                "\t{change}\t{balance}\t{}",
                text.replace(char::is_control, " ")
            );
        }
        row + "\n"
    };
    reply.entries.iter().map(row).collect()
}
