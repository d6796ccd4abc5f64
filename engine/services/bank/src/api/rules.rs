//! Operations on the rules for recurring lines.

use super::{
    EmptyRequest, Parts, READ_ERRORS, READS, WRITE_ERRORS, WRITES, accounts::account_number,
    after_write, check_id, parse_amount,
};
use holdfast_api::{
    Consistency, HandlerResult, Problem, RequestContext, TypedResponse, operations,
    page::Page,
    show::columns,
    table::{Operation, Reply},
};
use holdfast_bank_state::{
    account::Directory,
    command::Extension,
    line::{Filter, State, lines},
    rules::{self, Direction, Rule, RuleCommand, RuleSet, Rules},
    text::key,
};
use holdfast_money::Currency;
use holdfast_tables::Reader;
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The maximum length of a condition, in bytes.
const MAX_CONDITION: usize = 200;
/// The number of waiting lines that are compared with the rules at a time.
const PAGE: usize = 200;

/// A rule that assigns recurring bank lines to a ledger account. A line must meet all of its conditions.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BankRule {
    /// The rule's id.
    pub id: String,
    /// The ledger account, such as expenses:rent. It is opened if necessary.
    pub ledger_account: String,
    /// Words in the counterparty's name, or in the text of a line without a name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The counterparty's IBAN or account number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_account: Option<String>,
    /// Words in the remittance information.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The direction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub direction: Option<Direction>,
    /// The exact amount, negative for a debit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<String>,
    /// The currency. Required if your accounts have several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub currency: Option<Currency>,
}

/// Identifies a rule.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BankRuleName {
    /// The rule's id.
    pub id: String,
}

impl BankRule {
    fn of(rule: Rule) -> BankRule {
        let currency = rule.currency;
        BankRule {
            id: rule.id,
            ledger_account: rule.ledger_account,
            name: rule.name,
            other_account: rule.other_account,
            text: rule.text,
            direction: rule.direction,
            amount: rule.amount.map(|amount| currency.major(amount).to_string()),
            currency: Some(currency),
        }
    }

    fn into_rule(self, currency: Currency) -> Result<Rule, Problem> {
        check_id(&self.id)?;
        for (field, words) in [("name", &self.name), ("text", &self.text)] {
            let is_invalid = |words: &String| words.len() > MAX_CONDITION || key(words).is_empty();
            if words.as_ref().is_some_and(is_invalid) {
                return Err(Problem::bad_request(format!(
                    "`{field}` must have a letter or a digit, and at most {MAX_CONDITION} bytes"
                )));
            }
        }
        if self.name.is_none() && self.other_account.is_none() && self.text.is_none() {
            let detail = "a rule needs at least one of `name`, `other_account` and `text`";
            return Err(Problem::bad_request(detail));
        }

        let amount = (self.amount.as_ref()).map(|amount| parse_amount("amount", amount, currency));
        let amount = amount.transpose()?;
        let both = amount.map(Direction::of).zip(self.direction);
        if both.is_some_and(|(implied, explicit)| implied != explicit) {
            let detail = "`amount` contradicts `direction`: the amount of a debit is negative";
            return Err(Problem::bad_request(detail));
        }
        Ok(Rule {
            other_account: account_number("other_account", self.other_account.as_deref())?,
            id: self.id,
            ledger_account: self.ledger_account,
            currency,
            name: self.name,
            text: self.text,
            direction: self.direction,
            amount,
        })
    }
}

async fn list(context: RequestContext<'_>, _: EmptyRequest) -> HandlerResult<Page<BankRule>> {
    let rules = (context.backend).read_tables(Consistency::Linearizable, rules::all);
    let rules = rules.await?.into_iter().map(BankRule::of);
    Ok(Page::response((rules.collect(), None)))
}

/// Returns the currency that all bank accounts have.
async fn only_currency(context: &RequestContext<'_>) -> Result<Currency, Problem> {
    let participants = Parts::of(context.parts).bank.participants.clone();
    let directory = (context.backend).read_tables(Consistency::Linearizable, move |tables| {
        Directory::read(tables, &participants)
    });
    let directory = directory.await?;

    let first = directory.accounts.first().map(|account| account.currency);
    let currency = first.unwrap_or_else(|| directory.default_currency());
    if directory.in_currency(currency).len() < directory.accounts.len() {
        let detail = "your accounts have several currencies: specify `currency`";
        return Err(Problem::bad_request(detail));
    }
    Ok(currency)
}

/// Changes the rules, and applies them to the waiting lines. Returns whether an earlier request has made the change.
async fn change(context: &RequestContext<'_>, command: RuleCommand) -> Result<bool, Problem> {
    let backend = context.backend;
    backend.begin_proposal()?;
    let proposed = backend
        .tables
        .propose::<Rules>(context.caller(), &command)
        .await;
    let proposed = proposed.map_err(|error| backend.not_applied(error))?;
    proposed.outcome?;

    // A retry gets here too, and so completes what a failure has interrupted.
    match_waiting(context).await.map_err(after_write)?;
    Ok(proposed.replayed)
}

async fn match_waiting(context: &RequestContext<'_>) -> Result<(), Problem> {
    let bank = &Parts::of(context.parts).bank;
    let importer = bank.importer(context.backend, None).await?;
    let mut cursor = Some(0);
    while let Some(after) = cursor {
        let read = move |tables: Reader<'_>| {
            let rules = RuleSet::new(rules::all(tables)?);
            let rows = lines(tables, Filter::In(State::Unmatched), after, PAGE)?;
            let mut matching = Vec::new();
            for row in rows.iter().filter(|row| row.is_undecided()) {
                let currency = row.account(tables)?.currency;
                if !rules.matching(row.line(), currency).is_empty() {
                    matching.push(row.row_id);
                }
            }
            Ok((matching, rows.last().map(|row| row.row_id)))
        };
        let (matching, last) = context
            .backend
            .read_tables(Consistency::Stale, read)
            .await?;
        if !matching.is_empty() {
            importer
                .propose_extension(Extension::RematchWaiting(matching))
                .await?;
        }
        cursor = last;
    }
    Ok(())
}

async fn set(context: RequestContext<'_>, request: BankRule) -> HandlerResult<BankRule> {
    let currency = match request.currency {
        Some(currency) => currency,
        None => only_currency(&context).await?,
    };
    let rule = request.into_rule(currency)?;
    let parts = Parts::of(context.parts);
    parts.open(&rule.ledger_account, currency).await?;

    let is_replayed = change(&context, RuleCommand::Set(rule.clone())).await?;
    Ok(TypedResponse::from(BankRule::of(rule)).replayed(is_replayed))
}

async fn delete(context: RequestContext<'_>, request: BankRuleName) -> HandlerResult<()> {
    let is_replayed = change(&context, RuleCommand::Delete(request.id)).await?;
    Ok(TypedResponse::from(()).replayed(is_replayed))
}

operations! {
    /// Lists the rules.
    ListRules: EmptyRequest => Page<BankRule>, at "/v1/bank/rules", by list,
        Operation::read::<Self>("bankRules", READS, "List the rules for recurring bank lines", "All rules.")
            .with_errors(READ_ERRORS)
            .verb("rules", &[]),
        header: "ID\tLEDGER ACCOUNT\tCURRENCY\tNAME\tOTHER ACCOUNT\tTEXT\tDIRECTION\tAMOUNT",
        show: |page| columns(&page.items, &["id", "ledger_account", "currency", "name", "other_account", "text", "direction", "amount"]);

    /// Creates or replaces a rule.
    SetRule: BankRule => BankRule, at "/v1/bank/rules/{id}", by set,
        Operation::change::<Self>(
            Method::PUT,
            "bankSetRule",
            WRITES,
            "Create or replace a rule that assigns waiting and future bank lines to a ledger account",
            Reply::json::<BankRule>("The rule."),
        )
        .with_errors(WRITE_ERRORS)
        .with_body::<Self>("The ledger account and the conditions.")
        .verb("set-rule", &[]);

    /// Deletes a rule.
    DeleteRule: BankRuleName => (), at "/v1/bank/rules/{id}", by delete,
        Operation::change::<Self>(
            Method::DELETE,
            "bankDeleteRule",
            WRITES,
            "Delete a rule; the lines that it has matched stay matched",
            Reply::nothing("The rule was deleted."),
        )
        .with_errors(WRITE_ERRORS)
        .verb("delete-rule", &[]),
        show: |()| "deleted\n".to_owned();
}
