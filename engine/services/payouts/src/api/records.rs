//! Sets, reads, lists and deletes records.

use super::{PAGE, READ_ERRORS, READS, TREASURY, WRITE_ERRORS, WRITES, books, proposer, read_back};
use crate::proposer::read;
use holdfast_api::{
    Consistency, Problem, RequestContext, Scope, Typed, TypedResponse, operations,
    page::{ListRequest, Page, Position},
    show::columns,
    table::{Operation, Reply},
    typed::members,
};
use holdfast_money::Currency;
use holdfast_payouts_state::{
    command::Order,
    interlock::now,
    rails::{MAX_RECORDS, Timetable},
    store,
    types::{
        Account, Notice, Rail, RailRecord, Recipient, Record, Rule, Scheme, Webhook, check_id,
    },
};
use holdfast_tables::{
    Reader,
    rejection::{Applied, invalid, not_found},
};
use http::Method;
use rand_chacha::rand_core::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Countries whose IBANs are normally denominated in euros.
const EURO_AREA: &str =
    "AD AT BE BG CY DE EE ES FI FR GR HR IE IT LT LU LV MC MT NL PT SI SK SM VA";

/// Identifies a record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PayoutRecordName")]
pub struct Named {
    /// The record id.
    pub id: String,
}

/// A cursor for a listing ordered by id.
#[derive(Default, Serialize, Deserialize)]
struct AtId(String);

impl Position for AtId {
    const LIST: u8 = 26;
}

fn found<R: Record>(tables: Reader<'_>, id: &str) -> Applied<R> {
    store::record(tables, id)?.ok_or_else(|| not_found(format!("{} `{id}` not found", R::KIND)))
}

async fn put<R: Record>(
    context: &RequestContext<'_>,
    mut record: R,
    defaults: R,
    timetable: Timetable,
) -> Result<TypedResponse<R>, Problem> {
    check_id(record.id()).map_err(Problem::bad_request)?;
    record.tidy().map_err(Problem::bad_request)?;
    // Configuration precedes the first payout, so a new cluster never runs with older rules.
    if R::KIND != Recipient::KIND {
        crate::worker::enable_checks(context.backend).await?;
        crate::worker::upgrade(context.backend).await?;
    }

    let id = record.id().to_owned();
    let order = Order::Put {
        kind: R::KIND.to_owned(),
        id: id.clone(),
        members: members(&record),
        defaults: members(&defaults),
    };
    let (_, is_replayed) = crate::proposer::Proposer {
        timetable,
        ..proposer(context)
    }
    .propose_with_bytes(order, Vec::new())
    .await?;
    let record = read_back(context.backend, move |tables| found::<R>(tables, &id)).await?;
    Ok(TypedResponse::from(record).replayed(is_replayed))
}

async fn set<R: Record>(
    context: RequestContext<'_>,
    record: R,
) -> Result<TypedResponse<R>, Problem> {
    put(&context, record, R::default(), Timetable::default()).await
}

/// Returns the currency that an account's bank details imply. An empty field counts as absent.
pub fn default_currency(account: &Account) -> Option<Currency> {
    let payee = account.payee().without_blanks();
    if payee.routing.is_some() {
        return Some(Currency::USD);
    }

    let country = payee.iban.as_deref()?.get(..2)?;
    EURO_AREA.contains(country).then_some(Currency::EUR)
}

async fn set_account(
    context: RequestContext<'_>,
    mut account: Account,
) -> Result<TypedResponse<Account>, Problem> {
    books(context.parts)?;
    account.tidy().map_err(Problem::bad_request)?;
    let currency = default_currency(&account);
    put(
        &context,
        account,
        Account {
            currency,
            ..Account::default()
        },
        Timetable::default(),
    )
    .await
}

async fn set_webhook(
    context: RequestContext<'_>,
    webhook: Webhook,
) -> Result<TypedResponse<Webhook>, Problem> {
    let mut random = [0; 32];
    context
        .backend
        .host
        .rng("webhook secret")
        .fill_bytes(&mut random);
    let defaults = Webhook {
        secret: Some(holdfast_secrets::webhook::secret(random)),
        ..Webhook::default()
    };
    put(&context, webhook, defaults, Timetable::default()).await
}

/// Returns the existing rail, or the default terms for a new one.
fn rail_before(tables: Reader<'_>, rail: &Rail) -> Applied<Rail> {
    if let Some(known) = store::record::<Rail>(tables, &rail.id)? {
        return if rail
            .scheme
            .is_none_or(|scheme| Some(scheme) == known.scheme)
        {
            Ok(known)
        } else {
            Err(invalid(
                "the `scheme` of a rail cannot be changed: add another rail, or delete this one first",
            ))
        };
    }
    let scheme = rail
        .scheme
        .or_else(|| serde_json::from_value::<Scheme>(rail.id.clone().into()).ok());
    let scheme = scheme.ok_or_else(|| invalid("a new rail needs a `scheme`: ach, ach-same-day, sepa, sepa-instant, wire, instant or test"))?;
    let account: Account = match (
        &rail.account,
        &store::records::<Account>(tables, "", MAX_RECORDS)?[..],
    ) {
        (Some(id), _) => found(tables, id)?,
        (None, [only]) => only.clone(),
        (None, []) => {
            return Err(invalid(
                "a rail needs an account: see `engine payouts set-account`",
            ));
        }
        (None, _) => {
            return Err(invalid(
                "there are several accounts, so a new rail needs an `account`",
            ));
        }
    };
    Ok(Rail {
        account: Some(account.id),
        ..scheme.usual(account.currency.unwrap_or(Currency::EUR))
    })
}

async fn set_rail(
    context: RequestContext<'_>,
    rail: RailRecord,
) -> Result<TypedResponse<RailRecord>, Problem> {
    let change = rail.base.clone();
    let before = read(context.backend, Consistency::Linearizable, move |tables| {
        rail_before(tables, &change)
    })
    .await?;
    let mut merged = members(&before);
    merged.extend(members(&rail));
    let merged: Rail = serde_json::from_value(merged.into()).expect("members of rails make a rail");
    merged.hours().check().map_err(Problem::bad_request)?;
    let timetable = Timetable::of(
        [&merged].into_iter(),
        now(&context.backend.host),
        &Default::default(),
    );
    put(&context, rail, before.into(), timetable).await
}

async fn get<R: Record>(
    context: RequestContext<'_>,
    Named { id }: Named,
) -> Result<TypedResponse<R>, Problem> {
    read(context.backend, Consistency::Linearizable, move |tables| {
        found::<R>(tables, &id)
    })
    .await
    .map(TypedResponse::from)
}

async fn list<R: Record>(
    context: RequestContext<'_>,
    request: ListRequest,
) -> Result<TypedResponse<Page<R>>, Problem> {
    let read = |tables: Reader<'_>, from: Option<AtId>, limit| {
        store::records::<R>(tables, &from.unwrap_or_default().0, limit)
    };
    let (mut records, next) = context
        .list(&request, PAGE, read, |last| AtId(last.id().to_owned()))
        .await?;
    records.iter_mut().for_each(R::hide);
    Ok(Page::response((records, next)))
}

async fn delete<R: Record>(
    context: RequestContext<'_>,
    Named { id }: Named,
) -> Result<TypedResponse<()>, Problem> {
    let (_, is_replayed) = proposer(&context)
        .propose_with_bytes(
            Order::Remove {
                kind: R::KIND.to_owned(),
                id,
            },
            Vec::new(),
        )
        .await?;
    Ok(TypedResponse::from(()).replayed(is_replayed))
}

/// Describes the operation that creates or updates a record.
const fn setting<T: Typed>(
    id: &'static str,
    scope: Scope,
    verb: &'static str,
    summary: &'static str,
) -> Operation {
    let reply = Reply::json::<T::Reply>("The full record.");
    Operation::change::<T>(Method::PATCH, id, scope, summary, reply)
        .with_errors(WRITE_ERRORS)
        .with_body::<T>(
            "The fields to set. Omitted fields are unchanged, and an empty string clears a field.",
        )
        .verb(
            verb,
            &[
                ("cut_offs", "cut-off"),
                ("holidays", "holiday"),
                ("approvers", "approver"),
                ("events", "event"),
            ],
        )
}

const fn read_operation<T: Typed>(id: &'static str, summary: &'static str) -> Operation {
    Operation::read::<T>(id, READS, summary, "The record.").with_errors(READ_ERRORS)
}

const fn listing<T: Typed>(id: &'static str, summary: &'static str) -> Operation {
    Operation::read::<T>(id, READS, summary, "A page of records, ordered by id.")
        .with_errors(READ_ERRORS)
}

const fn deleting<T: Typed>(id: &'static str, scope: Scope, summary: &'static str) -> Operation {
    let reply = Reply::nothing("The record was deleted.");
    Operation::change::<T>(Method::DELETE, id, scope, summary, reply).with_errors(WRITE_ERRORS)
}

fn deleted((): &()) -> String {
    "deleted\n".to_owned()
}

operations! {
    SetAccount: Account => Account, at "/v1/payouts/accounts/{id}", by set_account,
        setting::<Self>("payoutsSetAccount", TREASURY, "set-account", "Create or update one of your bank accounts");

    DeleteAccount: Named => (), at "/v1/payouts/accounts/{id}", by delete::<Account>,
        deleting::<Self>("payoutsDeleteAccount", TREASURY, "Delete an account that was never used").verb("delete-account", &[]),
        show: deleted;

    Accounts: ListRequest => Page<Account>, at "/v1/payouts/accounts", by list,
        listing::<Self>("payoutsAccounts", "List your bank accounts").verb("accounts", &[]),
        header: "ID\tCURRENCY\tNAME\tIBAN\tROUTING\tACCOUNT",
        show: |page| columns(&page.items, &["id", "currency", "name", "iban", "routing", "account_number"]);

    SetRail: RailRecord => RailRecord, at "/v1/payouts/rails/{id}", by set_rail,
        setting::<Self>("payoutsSetRail", TREASURY, "set-rail", "Create or update a rail: a payment scheme on a bank account, with the bank's terms");

    GetRail: Named => RailRecord, at "/v1/payouts/rails/{id}", by get,
        read_operation::<Self>("payoutsRail", "Show a rail").verb("rail", &[]);

    DeleteRail: Named => (), at "/v1/payouts/rails/{id}", by delete::<Rail>,
        deleting::<Self>("payoutsDeleteRail", TREASURY, "Delete a rail that was never used").verb("delete-rail", &[]), show: deleted;

    Rails: ListRequest => Page<RailRecord>, at "/v1/payouts/rails", by list,
        listing::<Self>("payoutsRails", "List rails").verb("rails", &[]),
        header: "ID\tSCHEME\tACCOUNT\tENABLED\tCUT-OFFS\tZONE",
        show: |page| columns(&page.items, &["id", "scheme", "account", "enabled", "cut_offs", "zone"]);

    SetRecipient: Recipient => Recipient, at "/v1/payouts/recipients/{id}", by set,
        setting::<Self>("payoutsSetRecipient", WRITES, "set-recipient", "Create or update a recipient");

    GetRecipient: Named => Recipient, at "/v1/payouts/recipients/{id}", by get,
        read_operation::<Self>("payoutsRecipient", "Show a recipient").verb("recipient", &[]);

    DeleteRecipient: Named => (), at "/v1/payouts/recipients/{id}", by delete::<Recipient>,
        deleting::<Self>("payoutsDeleteRecipient", WRITES, "Delete a recipient; its payouts are kept").verb("delete-recipient", &[]),
        show: deleted;

    Recipients: ListRequest => Page<Recipient>, at "/v1/payouts/recipients", by list,
        listing::<Self>("payoutsRecipients", "List recipients").verb("recipients", &[]),
        header: "ID\tNAME\tIBAN\tROUTING\tACCOUNT",
        show: |page| columns(&page.items, &["id", "name", "iban", "routing", "account_number"]);

    SetRule: Rule => Rule, at "/v1/payouts/rules/{id}", by set,
        setting::<Self>("payoutsSetRule", TREASURY, "set-rule", "Create or update a rule that requires approval for new payouts or rejects them");

    DeleteRule: Named => (), at "/v1/payouts/rules/{id}", by delete::<Rule>,
        deleting::<Self>("payoutsDeleteRule", TREASURY, "Delete a rule; payouts that are awaiting approval still need approval")
            .verb("delete-rule", &[]), show: deleted;

    Rules: ListRequest => Page<Rule>, at "/v1/payouts/rules", by list,
        listing::<Self>("payoutsRules", "List rules").verb("rules", &[]),
        header: "ID\tABOVE\tCURRENCY\tAPPROVALS\tAPPROVERS\tREFUSE",
        show: |page| columns(&page.items, &["id", "above", "currency", "approvals", "approvers", "refuse"]);

    SetWebhook: Webhook => Webhook, at "/v1/payouts/webhooks/{id}", by set_webhook,
        setting::<Self>("payoutsSetWebhook", TREASURY, "set-webhook", "Create or update a webhook");

    DeleteWebhook: Named => (), at "/v1/payouts/webhooks/{id}", by delete::<Webhook>,
        deleting::<Self>("payoutsDeleteWebhook", TREASURY, "Delete a webhook").verb("delete-webhook", &[]), show: deleted;

    Webhooks: ListRequest => Page<Webhook>, at "/v1/payouts/webhooks", by list,
        listing::<Self>("payoutsWebhooks", "List webhooks").verb("webhooks", &[]),
        header: "ID\tURL\tEVENTS",
        show: |page| columns(&page.items, &["id", "url", "events"]);

    Notices: ListRequest => Page<Notice>, at "/v1/payouts/notices", by list,
        listing::<Self>("payoutsNotices", "List recipient accounts that banks have blocked or corrected").verb("notices", &[]),
        header: "ID\tBLOCKED\tCORRECTED",
        show: |page| columns(&page.items, &["id", "blocked", "corrected"]);

    ForgetNotice: Named => (), at "/v1/payouts/notices/{id}", by delete::<Notice>,
        deleting::<Self>("payoutsForgetNotice", TREASURY, "Delete the notice that an account is blocked or corrected").verb("forget-notice", &[]),
        show: deleted;
}
