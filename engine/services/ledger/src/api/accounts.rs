//! Operations that open, read and list accounts.

use super::{
    AccountName, Number, READ_ERRORS, READS, Signed, WRITE_ERRORS, WRITES, account_name,
    booking::description_problem,
    create, first_code, first_ledger, moment, money, read,
    sign::{balance, signed_limits},
    status::rejected_account,
    tables,
};
use holdfast_api::{
    Consistency, HandlerResult, Problem, ProblemKind as P, RequestContext, TypedResponse,
    call::cut,
    list_request, operations,
    page::{PageRequest, Position},
    table::{Operation, Reply},
};
use holdfast_ledger::{
    Account, AccountFilter, AccountStatus, BalanceLimits, CreateResult, History, Ledger,
    MAX_TIMESTAMP, QueryFilter,
};
use holdfast_ledger_books::Change;
use holdfast_ledger_state::{Class, Command, Journal, Named, Naming, names, naming};
use holdfast_units::time::Exact;
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Maximum number of accounts per page.
const PAGE: usize = 1_000;

/// A constraint on an account's balance. The sign of the balance depends on the account type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum BalanceRule {
    /// No constraint: the balance may be positive or negative.
    #[default]
    Any,
    /// The balance never falls below 0, as for customer funds or a bank account.
    NoOverdraft,
    /// The balance never rises above 0.
    NoOverpayment,
}

impl BalanceRule {
    /// Returns the account flag that enforces the rule.
    fn flag(self, class: Option<Class>) -> u16 {
        match (self, Class::counts_debits(class)) {
            (BalanceRule::Any, _) => 0,
            (BalanceRule::NoOverdraft, false) | (BalanceRule::NoOverpayment, true) => {
                Account::DEBITS_MUST_NOT_EXCEED_CREDITS
            }
            _ => Account::CREDITS_MUST_NOT_EXCEED_DEBITS,
        }
    }

    /// Returns the rule that an account's flags express.
    fn of(account: &Account, class: Option<Class>) -> BalanceRule {
        let rules = [BalanceRule::NoOverdraft, BalanceRule::NoOverpayment];
        let rule = rules.into_iter().find(|rule| account.has(rule.flag(class)));
        rule.unwrap_or_default()
    }
}

/// An account to open.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OpenRequest {
    /// The account id: a unique number, or a name such as `assets:bank`.
    pub id: AccountName,
    /// A name for an account whose id is a number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<AccountName>,
    /// The account type for reports. By default, it is derived from the first segment of the name, such as `assets` or
    /// `expenses`.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub class: Option<Class>,
    /// The ledger, such as a currency. Transfers are possible only between accounts of the same ledger.
    #[serde(default = "first_ledger")]
    pub ledger: u32,
    /// A client-defined code for the kind of account.
    #[serde(default = "first_code")]
    pub code: u16,
    /// The balance constraint.
    #[serde(default)]
    pub rule: BalanceRule,
    /// Client-defined data.
    #[serde(default, skip_serializing_if = "Number::is_zero")]
    pub user_data_128: Number,
    /// Client-defined data.
    #[serde(default)]
    pub user_data_64: u64,
    /// Client-defined data.
    #[serde(default)]
    pub user_data_32: u32,
}

/// An account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AccountReply {
    /// The account id.
    pub id: Number,
    /// The account name, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The account type for reports, if any.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub class: Option<Class>,
    /// Posted credits minus posted debits; for an asset or expense account, debits minus credits.
    pub balance: String,
    /// The sum of posted debits.
    pub debits_posted: Number,
    /// The sum of posted credits.
    pub credits_posted: Number,
    /// The sum of pending debits.
    #[serde(default, skip_serializing_if = "Number::is_zero")]
    pub debits_pending: Number,
    /// The sum of pending credits.
    #[serde(default, skip_serializing_if = "Number::is_zero")]
    pub credits_pending: Number,
    /// The ledger.
    pub ledger: u32,
    /// The client-defined code for the kind of account.
    pub code: u16,
    /// The balance constraint.
    pub rule: BalanceRule,
    /// The minimum allowed balance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub floor: Option<Signed>,
    /// The maximum allowed balance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ceiling: Option<Signed>,
    /// Whether the account is closed to new transfers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_closed: bool,
    /// Client-defined data.
    #[serde(default, skip_serializing_if = "Number::is_zero")]
    pub user_data_128: Number,
    /// Client-defined data.
    #[serde(default, skip_serializing_if = "is_none")]
    pub user_data_64: u64,
    /// Client-defined data.
    #[serde(default, skip_serializing_if = "is_none_32")]
    pub user_data_32: u32,
    /// The time at which the account was opened.
    #[schemars(extend("format" = "date-time"))]
    pub opened_at: String,
}

fn is_none(value: &u64) -> bool {
    *value == 0
}

fn is_none_32(value: &u32) -> bool {
    *value == 0
}

impl AccountReply {
    fn of((account, limits): &(Account, BalanceLimits), named: Option<Named>) -> AccountReply {
        let (name, class) = named.map_or((None, None), |named| (Some(named.name), named.class));
        AccountReply {
            id: Number(account.id),
            name,
            class,
            floor: signed_limits(class, limits).0,
            ceiling: signed_limits(class, limits).1,
            balance: balance(class, account.debits_posted, account.credits_posted),
            debits_posted: Number(account.debits_posted),
            credits_posted: Number(account.credits_posted),
            debits_pending: Number(account.debits_pending),
            credits_pending: Number(account.credits_pending),
            ledger: account.ledger,
            code: account.code,
            rule: BalanceRule::of(account, class),
            is_closed: account.has(Account::CLOSED),
            user_data_128: Number(account.user_data_128),
            user_data_64: account.user_data_64,
            user_data_32: account.user_data_32,
            opened_at: Exact(account.timestamp).to_string(),
        }
    }
}

impl OpenRequest {
    /// Returns the account's id, and the name to assign, if any.
    async fn names(&self, context: &RequestContext<'_>) -> Result<(u128, Option<&str>), Problem> {
        let name = match (self.id.number(), &self.name) {
            (None, Some(_)) => {
                let reason = "`name` is allowed only for an account whose id is a number";
                return Err(Problem::bad_request(reason));
            }
            (Some(_), Some(name)) if name.number().is_some() => {
                return Err(Problem::bad_request("`name` must not be a number"));
            }
            (Some(_), None) if self.class.is_some() => {
                let reason = "an account with a `type` also needs a `name`";
                return Err(Problem::bad_request(reason));
            }
            (Some(_), name) => name.as_ref(),
            (None, None) => Some(&self.id),
        };
        let id = account_name::id(context, &self.id).await?;
        Ok((id, name.map(AccountName::as_str)))
    }
}

/// Rejects a name or a type that cannot be assigned to the account.
async fn check_name(
    context: &RequestContext<'_>,
    id: u128,
    name: &str,
    class: Option<Class>,
) -> Result<(), Problem> {
    let owned_name = name.to_owned();
    let naming = tables(context, Consistency::Linearizable, move |reader| {
        naming(reader, id, &owned_name, class)
    });
    let naming = naming
        .await?
        .map_err(|rejection| description_problem(name, &rejection))?;
    if naming == Naming::Nothing || !Class::counts_debits(class) {
        return Ok(());
    }
    let limits = read(context, Consistency::Linearizable, move |ledger| {
        ledger.limits_of(id)
    });
    if limits.await? == BalanceLimits::none(id) {
        Ok(())
    } else {
        let reason = "its balance limits were set before it had a type: remove them with `limit`, and set them again afterwards";
        Err(Problem::new(
            P::WrongStatus,
            format!("`{name}` was refused: {reason}"),
        ))
    }
}

operations! {
    /// Opens an account.
    Open: OpenRequest => AccountReply, at "/v1/ledger/accounts/{id}", by open,
        Operation::change::<Self>(
            Method::PUT,
            "ledgerOpen",
            WRITES,
            "Open an account",
            Reply::json::<AccountReply>("The new or existing account."),
        )
        .taking(&[])
        .with_errors(WRITE_ERRORS)
        .with_body::<Self>("The account.")
        .verb("open", &[]);

    /// Reads an account.
    GetAccount: AccountRequest => AccountReply, at Open::PATH, by get_account,
        Operation::read::<Self>(
            "ledgerAccount",
            READS,
            "Show an account with its current or historical balance",
            "The account.",
        )
        .with_errors(READ_ERRORS)
        .verb("account", &[]);

    /// Lists accounts.
    Accounts: AccountsRequest => AccountsReply, at "/v1/ledger/accounts", by accounts,
        Operation::read::<Self>(
            "ledgerAccounts",
            READS,
            "List accounts with their balances",
            "A page of accounts.",
        )
        .with_errors(READ_ERRORS)
        .verb("accounts", &[]),
        header: "ACCOUNT\tBALANCE\tLEDGER\tAMOUNT",
        show: show_accounts;
}

async fn open(context: RequestContext<'_>, request: OpenRequest) -> HandlerResult<AccountReply> {
    let (id, name) = request.names(&context).await?;
    let class = request.class.or_else(|| name.and_then(Class::of_name));
    if let Some(name) = name {
        check_name(&context, id, name, class).await?;
    }
    let account = Account {
        id,
        ledger: request.ledger,
        code: request.code,
        flags: request.rule.flag(class),
        user_data_128: request.user_data_128.0,
        user_data_64: request.user_data_64,
        user_data_32: request.user_data_32,
        ..Account::default()
    };
    let change = Change::Accounts(std::slice::from_ref(&account));
    let results = create(&context, change, CreateResult::<AccountStatus>::from_bytes).await?;
    match results[0].status {
        AccountStatus::Created | AccountStatus::Exists => {}
        rejection => return Err(rejected_account(rejection)),
    }
    // Name the account last, so that a rejected request leaves it unchanged.
    if let Some(name) = name {
        let command = Command::Name {
            id,
            name: name.to_owned(),
            class,
        };
        let named = context.propose_part::<Journal>(&command).await?;
        named
            .outcome
            .map_err(|rejection| description_problem(name, &rejection))?;
    }
    account_of(&context, &request.id, Consistency::Stale)
        .await
        .map(TypedResponse::from)
}

/// Identifies an account.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AccountRequest {
    /// The account number or name.
    pub id: AccountName,
    /// Returns the posted totals as of this time. A date means 00:00 UTC.
    #[schemars(extend("format" = "date-time"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    /// `linearizable` sees every write acknowledged before the read began; `stale` reads the node's local state.
    #[serde(default)]
    pub consistency: Consistency,
}

pub(super) async fn account_of(
    context: &RequestContext<'_>,
    name: &AccountName,
    consistency: Consistency,
) -> Result<AccountReply, Problem> {
    let id = account_name::id(context, name).await?;
    let found = read(context, consistency, move |ledger| {
        let account = *ledger.lookup_accounts(&[id]).first()?;
        Some((account, ledger.limits_of(id)))
    });
    let found = found.await?.ok_or_else(|| unknown(name))?;
    build_replies(context, consistency, vec![found])
        .await
        .map(|mut replies| replies.remove(0))
}

/// Builds the replies, adding the account names.
async fn build_replies(
    context: &RequestContext<'_>,
    consistency: Consistency,
    accounts: Vec<(Account, BalanceLimits)>,
) -> Result<Vec<AccountReply>, Problem> {
    let ids: Vec<u128> = accounts.iter().map(|(account, _)| account.id).collect();
    let names = tables(context, consistency, move |reader| names(reader, ids));
    let mut names = names.await?;
    let replies = accounts.iter();
    let replies = replies.map(|known| AccountReply::of(known, names.remove(&known.0.id)));
    Ok(replies.collect())
}

pub(super) fn unknown(account: &impl fmt::Display) -> Problem {
    Problem::new(P::NotFound, format!("there is no account `{account}`"))
}

/// Converts a time into the `timestamp_max` of a filter, in which 0 means no bound and a time after 2262 is invalid.
pub(super) fn upper_bound(time: u64) -> u64 {
    time.clamp(1, MAX_TIMESTAMP)
}

/// Returns an account with its posted totals as of `at`, inclusive.
pub(super) fn as_of<H: History>(ledger: &Ledger<H>, account: &Account, at: u64) -> Account {
    let last = ledger.get_account_events(&AccountFilter {
        account_id: account.id,
        timestamp_max: upper_bound(at),
        limit: 1,
        flags: AccountFilter::DEBITS | AccountFilter::CREDITS | AccountFilter::REVERSED,
        ..AccountFilter::default()
    });
    let sums = last.first().map(|event| event.balances_of(account.id));
    let sums = sums.unwrap_or_default();
    Account {
        debits_posted: sums.debits_posted,
        credits_posted: sums.credits_posted,
        debits_pending: 0,
        credits_pending: 0,
        ..*account
    }
}

async fn get_account(
    context: RequestContext<'_>,
    request: AccountRequest,
) -> HandlerResult<AccountReply> {
    let Some(at) = moment("at", request.at.as_deref())? else {
        let account = account_of(&context, &request.id, request.consistency);
        return account.await.map(TypedResponse::from);
    };
    let id = account_name::id(&context, &request.id).await?;
    let found = read(&context, request.consistency, move |ledger| {
        let account = *ledger.lookup_accounts(&[id]).first()?;
        Some((as_of(ledger, &account, at), ledger.limits_of(id)))
    });
    let found = found.await?.ok_or_else(|| unknown(&request.id))?;
    let found = build_replies(&context, request.consistency, vec![found])
        .await?
        .remove(0);
    Ok(TypedResponse::from(found))
}

list_request! {
    /// A request to list accounts.
    pub struct AccountsRequest {
        /// Filters by ledger; 0 for all.
        #[serde(default)]
        pub ledger: u32,
        /// Filters by code; 0 for all.
        #[serde(default)]
        pub code: u16,
    }
}

/// A page of accounts.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AccountsReply {
    /// The accounts, oldest first.
    pub accounts: Vec<AccountReply>,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// The timestamp of the last account on a page.
#[derive(Serialize, Deserialize)]
struct AccountPosition(u64);

impl Position for AccountPosition {
    const LIST: u8 = 13;
}

async fn accounts(
    context: RequestContext<'_>,
    request: AccountsRequest,
) -> HandlerResult<AccountsReply> {
    let PageRequest { limit, from } = request.page(PAGE)?;
    let from = from.map_or(0, |AccountPosition(last)| last + 1);
    let filter = QueryFilter {
        ledger: request.ledger,
        code: request.code,
        timestamp_min: from,
        limit: limit as u32 + 1,
        ..QueryFilter::default()
    };
    let found = read(&context, request.consistency, move |ledger| {
        let accounts = ledger.query_accounts(&filter).into_iter();
        let limited = accounts.map(|account| (account, ledger.limits_of(account.id)));
        limited.collect::<Vec<_>>()
    });
    let mut found = found.await?;
    let next = cut(&mut found, limit, |(account, _)| {
        AccountPosition(account.timestamp)
    });
    let reply = AccountsReply {
        accounts: build_replies(&context, request.consistency, found).await?,
        next: next.clone(),
    };
    Ok(TypedResponse::from(reply).then(next))
}

fn show_accounts(reply: &AccountsReply) -> String {
    let row = |account: &AccountReply| {
        let name = account
            .name
            .clone()
            .unwrap_or_else(|| account.id.to_string());
        let currency = money::currency(account.ledger);
        let decimal = currency.map(|_| format!("\t{}", money::format(currency, &account.balance)));
        format!(
            "{name}\t{}\t{}{}\n",
            account.balance,
            account.ledger,
            decimal.unwrap_or_default()
        )
    };
    reply.accounts.iter().map(row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_ledger::{Memory, Transfer};

    #[test]
    fn a_balance_in_the_distant_future_is_the_current_one() {
        let accounts = [1, 2].map(|id| Account {
            id,
            ledger: 1,
            code: 1,
            ..Account::default()
        });
        let transfer = Transfer {
            id: 1,
            debit_account_id: 1,
            credit_account_id: 2,
            amount: 5,
            ledger: 1,
            code: 1,
            ..Transfer::default()
        };
        let mut ledger = Ledger::new(Memory::default());
        ledger.create_accounts(2, &accounts);
        ledger.create_transfers(3, &[transfer]);

        for (at, debits) in [(0, 0), (3, 5), (MAX_TIMESTAMP + 1, 5), (u64::MAX, 5)] {
            assert_eq!(as_of(&ledger, &accounts[0], at).debits_posted, debits);
        }
    }
}
