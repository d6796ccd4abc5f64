//! Sets, reads, lists and deletes records.

use super::{PAGE, TREASURY, WRITES, books, proposer, read_back};
use crate::{
    command::{Applied, Order, invalid, not_found},
    proposer::{now, read},
    rails::{MAX_RECORDS, Timetable},
    store,
    types::{Account, Notice, Rail, Recipient, Record, Rule, Scheme, Webhook, check_id},
};
use holdfast_api::{
    Answer, Asked, Consistency, Problem,
    page::{ListRequest, Page, Position},
    show::columns,
    table::{Operation, Reply},
    typed::members,
};
use holdfast_money::Currency;
use holdfast_tables::Reader;
use rand_chacha::rand_core::RngCore;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The countries whose IBANs are in euros as a rule.
const EURO_AREA: &str =
    "AD AT BE BG CY DE EE ES FI FR GR HR IE IT LT LU LV MC MT NL PT SI SK SM VA";

/// Names a record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PayoutRecordName")]
pub struct Named {
    /// Its id.
    pub id: String,
}

/// A cursor of a list that is ordered by ids.
#[derive(Default, Serialize, Deserialize)]
struct AtId(String);

impl Position for AtId {
    const LIST: u8 = 26;
}

fn found<R: Record>(tables: Reader<'_>, id: &str) -> Applied<R> {
    store::record(tables, id)?.ok_or_else(|| not_found(format!("there is no {} `{id}`", R::KIND)))
}

async fn put<R: Record>(
    asked: &Asked<'_>,
    mut record: R,
    defaults: R,
    timetable: Timetable,
) -> Result<Answer<R>, Problem> {
    check_id(record.id())
        .and_then(|()| record.tidy())
        .map_err(Problem::bad_request)?;
    // Setting up comes before the first payout, so a new cluster never runs without the checks.
    if R::KIND != Recipient::KIND {
        crate::worker::enable_checks(asked.backend).await?;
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
        ..proposer(asked)
    }
    .carry(order, Vec::new())
    .await?;
    let record = read_back(asked.backend, move |tables| found::<R>(tables, &id)).await?;
    Ok(Answer::from(record).replayed(is_replayed))
}

async fn set<R: Record>(asked: Asked<'_>, record: R) -> Result<Answer<R>, Problem> {
    put(&asked, record, R::default(), Timetable::default()).await
}

async fn set_account(asked: Asked<'_>, mut account: Account) -> Result<Answer<Account>, Problem> {
    books(asked.parts)?;
    account.tidy().map_err(Problem::bad_request)?;
    let is_in_euros = account
        .iban
        .as_ref()
        .and_then(|iban| iban.get(..2))
        .is_some_and(|country| EURO_AREA.contains(country));
    let currency = account
        .routing
        .as_ref()
        .map(|_| Currency::USD)
        .or(is_in_euros.then_some(Currency::EUR));
    put(
        &asked,
        account,
        Account {
            currency,
            ..Account::default()
        },
        Timetable::default(),
    )
    .await
}

async fn set_webhook(asked: Asked<'_>, webhook: Webhook) -> Result<Answer<Webhook>, Problem> {
    let mut random = [0; 32];
    asked
        .backend
        .host
        .rng("webhook secret")
        .fill_bytes(&mut random);
    let defaults = Webhook {
        secret: Some(holdfast_http::webhook::secret(random)),
        ..Webhook::default()
    };
    put(&asked, webhook, defaults, Timetable::default()).await
}

/// Returns the rail as it is, or the usual terms of a new one.
fn rail_before(tables: Reader<'_>, rail: &Rail) -> Applied<Rail> {
    if let Some(known) = store::record::<Rail>(tables, &rail.id)? {
        return match rail
            .scheme
            .is_none_or(|scheme| Some(scheme) == known.scheme)
        {
            true => Ok(known),
            false => Err(invalid(
                "a rail keeps its `scheme`: add another, or delete this one first",
            )),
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

async fn set_rail(asked: Asked<'_>, rail: Rail) -> Result<Answer<Rail>, Problem> {
    let change = rail.clone();
    let before = read(asked.backend, Consistency::Linearizable, move |tables| {
        rail_before(tables, &change)
    })
    .await?;
    let mut whole = members(&before);
    whole.extend(members(&rail));
    let whole: Rail = serde_json::from_value(whole.into()).expect("members of rails make a rail");
    whole.hours().check().map_err(Problem::bad_request)?;
    let timetable = Timetable::of(
        [&whole].into_iter(),
        now(&asked.backend.host),
        &Default::default(),
    );
    put(&asked, rail, before, timetable).await
}

async fn get<R: Record>(asked: Asked<'_>, Named { id }: Named) -> Result<Answer<R>, Problem> {
    read(asked.backend, Consistency::Linearizable, move |tables| {
        found::<R>(tables, &id)
    })
    .await
    .map(Answer::from)
}

async fn list<R: Record>(
    asked: Asked<'_>,
    request: ListRequest,
) -> Result<Answer<Page<R>>, Problem> {
    let read = |tables: Reader<'_>, from: Option<AtId>, limit| {
        store::records::<R>(tables, &from.unwrap_or_default().0, limit)
    };
    let (mut records, next) = asked
        .list(&request, PAGE, read, |last| AtId(last.id().to_owned()))
        .await?;
    records.iter_mut().for_each(R::hide);
    Ok(Page::answer((records, next)))
}

async fn delete<R: Record>(asked: Asked<'_>, Named { id }: Named) -> Result<Answer<()>, Problem> {
    let (_, is_replayed) = proposer(&asked)
        .carry(
            Order::Remove {
                kind: R::KIND.to_owned(),
                id,
            },
            Vec::new(),
        )
        .await?;
    Ok(Answer::from(()).replayed(is_replayed))
}

/// Declares an operation on one kind of record. The texts are its path, its id, its verb and its summary.
macro_rules! on_record {
    (set $name:ident: $record:ty, $path:literal, $id:literal, $verb:literal, $summary:literal, $scope:expr, $set:expr) => {
        operation!($name, $path, $summary, $record => $record, PATCH $id, $scope,
            $verb &[("cut_offs", "cut-off"), ("holidays", "holiday"), ("approvers", "approver"), ("events", "event")],
            Reply::json::<$record>("The whole record."), body "The members to set. The others stay, and an empty text removes one.", by $set);
    };
    (get $name:ident: $record:ty, $path:literal, $id:literal, $verb:literal, $summary:literal) => {
        operation!($name, $path, $summary, Named => $record, read $id, $verb, "The record.", get);
    };
    (list $name:ident: $record:ty, $path:literal, $id:literal, $verb:literal, $summary:literal, $columns:expr) => {
        operation!($name, $path, $summary, ListRequest => Page<$record>, read $id, $verb, "A page, in the order of the ids.", list,
            |page: &Page<$record>| columns(&page.items, &$columns));
    };
    (delete $name:ident: $record:ty, $path:literal, $id:literal, $verb:literal, $summary:literal, $scope:expr) => {
        operation!($name, $path, $summary, Named => (), DELETE $id, $scope, $verb &[], Reply::nothing("It is deleted."), by delete::<$record>,
            |_| "deleted\n".to_owned());
    };
}

on_record!(set SetAccount: Account, "/accounts/{id}", "payoutsSetAccount", "set-account", "Add or change a bank account of yours", TREASURY, set_account);
on_record!(delete DeleteAccount: Account, "/accounts/{id}", "payoutsDeleteAccount", "delete-account", "Delete an account that was never used", TREASURY);
on_record!(list Accounts: Account, "/accounts", "payoutsAccounts", "accounts", "List your bank accounts", ["id", "currency", "name", "iban", "routing", "account_number"]);

on_record!(set SetRail: Rail, "/rails/{id}", "payoutsSetRail", "set-rail", "Add or change a rail: a scheme at an account, with the bank's terms", TREASURY, set_rail);
on_record!(get GetRail: Rail, "/rails/{id}", "payoutsRail", "rail", "Read a rail");
on_record!(delete DeleteRail: Rail, "/rails/{id}", "payoutsDeleteRail", "delete-rail", "Delete a rail that was never used", TREASURY);
on_record!(list Rails: Rail, "/rails", "payoutsRails", "rails", "List the rails", ["id", "scheme", "account", "enabled", "cut_offs", "zone"]);

on_record!(set SetRecipient: Recipient, "/recipients/{id}", "payoutsSetRecipient", "set-recipient", "Add or change a recipient", WRITES, set);
on_record!(get GetRecipient: Recipient, "/recipients/{id}", "payoutsRecipient", "recipient", "Read a recipient");
on_record!(delete DeleteRecipient: Recipient, "/recipients/{id}", "payoutsDeleteRecipient", "delete-recipient", "Delete a recipient; its payouts stay", WRITES);
on_record!(list Recipients: Recipient, "/recipients", "payoutsRecipients", "recipients", "List the recipients", ["id", "name", "iban", "routing", "account_number"]);

on_record!(set SetRule: Rule, "/rules/{id}", "payoutsSetRule", "set-rule", "Add or change a rule that has new payouts approved or refused", TREASURY, set);
on_record!(delete DeleteRule: Rule, "/rules/{id}", "payoutsDeleteRule", "delete-rule", "Delete a rule; payouts that await an approval still need it", TREASURY);
on_record!(list Rules: Rule, "/rules", "payoutsRules", "rules", "List the rules", ["id", "above", "currency", "approvals", "approvers", "refuse"]);

on_record!(set SetWebhook: Webhook, "/webhooks/{id}", "payoutsSetWebhook", "set-webhook", "Add or change a webhook", TREASURY, set_webhook);
on_record!(delete DeleteWebhook: Webhook, "/webhooks/{id}", "payoutsDeleteWebhook", "delete-webhook", "Delete a webhook", TREASURY);
on_record!(list Webhooks: Webhook, "/webhooks", "payoutsWebhooks", "webhooks", "List the webhooks", ["id", "url", "events"]);

on_record!(list Notices: Notice, "/notices", "payoutsNotices", "notices", "List the accounts that banks have blocked or corrected", ["id", "blocked", "corrected"]);
on_record!(delete ForgetNotice: Notice, "/notices/{id}", "payoutsForgetNotice", "forget-notice", "Forget that an account is blocked or corrected", TREASURY);
