//! Operations on bank accounts.

use super::{EmptyRequest, Parts, READ_ERRORS, READS, WRITE_ERRORS, WRITES, after_write, check_id};
use crate::{Importer, importer::table_options};
use holdfast_api::{
    Consistency, HandlerResult, Problem, RequestContext, TypedResponse, operations,
    page::Page,
    show::columns,
    table::{Operation, Reply},
};
use holdfast_bank_state::{
    account::{Account, Directory},
    text::key,
};
use holdfast_money::Currency;
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const MAX_NUMBER: usize = 64;
const MAX_OPTION: usize = 2_000;

/// A bank account, and the layout of its CSV files. In a request, omitted fields are unchanged, and an empty string
/// clears an option of the layout.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BankAccount {
    /// The id. The account's balance is in the ledger account `assets:bank:<id>`.
    pub id: String,
    /// The IBAN or account number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<String>,
    /// The currency. A new account needs one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub currency: Option<Currency>,
    /// The column of each field, such as `date=Datum,amount=Betrag`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub columns: Option<String>,
    /// The order of day and month: `dmy` or `mdy`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dates: Option<String>,
    /// The decimal mark: `point` or `comma`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decimal: Option<String>,
    /// The character that separates cells, or `tab`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delimiter: Option<String>,
    /// The text encoding, such as `windows-1250`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encoding: Option<String>,
}

impl BankAccount {
    fn of(mut account: Account) -> BankAccount {
        BankAccount {
            columns: account.layout.remove("columns"),
            dates: account.layout.remove("dates"),
            decimal: account.layout.remove("decimal"),
            delimiter: account.layout.remove("delimiter"),
            encoding: account.layout.remove("encoding"),
            id: account.id,
            number: account.number,
            currency: Some(account.currency),
        }
    }

    fn layout(&self) -> Result<BTreeMap<String, String>, Problem> {
        let options = [
            ("columns", &self.columns),
            ("dates", &self.dates),
            ("decimal", &self.decimal),
            ("delimiter", &self.delimiter),
            ("encoding", &self.encoding),
        ];
        let mut layout = BTreeMap::new();
        for (name, value) in options {
            let Some(value) = value else { continue };
            if value.len() > MAX_OPTION {
                let detail = format!("`{name}` must have at most {MAX_OPTION} bytes");
                return Err(Problem::bad_request(detail));
            }
            layout.insert(name.to_owned(), value.clone());
        }
        table_options(&layout)?;
        Ok(layout)
    }
}

/// Returns an IBAN or account number without spaces, after checking it.
pub(super) fn account_number(field: &str, number: Option<&str>) -> Result<Option<String>, Problem> {
    let Some(number) = number.map(|number| number.replace(' ', "")) else {
        return Ok(None);
    };
    let start = Vec::from_iter(number.bytes().take(4).map(|byte| byte.is_ascii_digit()));
    if start == [false, false, true, true] && number.len() >= 15 {
        let iban = holdfast_money::iban(&number);
        return (iban.map(Some))
            .map_err(|reason| Problem::bad_request(format!("`{field}`: {reason}")));
    }
    if !number.is_ascii() || number.len() > MAX_NUMBER || key(&number).is_empty() {
        let detail = format!("`{field}` must be 1 to {MAX_NUMBER} ASCII letters and digits");
        return Err(Problem::bad_request(detail));
    }
    Ok(Some(number))
}

async fn all(
    context: &RequestContext<'_>,
    consistency: Consistency,
) -> Result<Vec<BankAccount>, Problem> {
    let participants = Parts::of(context.parts).bank.participants.clone();
    let directory = (context.backend).read_tables(consistency, move |tables| {
        Directory::read(tables, &participants)
    });
    let mut accounts = directory.await?.accounts;
    accounts.sort_by(|left, other| left.id.cmp(&other.id));
    Ok(accounts.into_iter().map(BankAccount::of).collect())
}

async fn list(context: RequestContext<'_>, _: EmptyRequest) -> HandlerResult<Page<BankAccount>> {
    let accounts = all(&context, Consistency::Linearizable).await?;
    Ok(Page::response((accounts, None)))
}

async fn set(context: RequestContext<'_>, request: BankAccount) -> HandlerResult<BankAccount> {
    check_id(&request.id)?;
    let operation = holdfast_bank_state::command::Operation::SetAccount {
        id: request.id.clone(),
        number: account_number("number", request.number.as_deref())?,
        currency: request.currency,
        layout: request.layout()?,
    };
    let importer = Importer::new(context.backend, context.caller(), BTreeMap::new());
    let (_, is_replayed) = importer.propose(operation).await?;

    let accounts = all(&context, Consistency::Stale)
        .await
        .map_err(after_write)?;
    let account = accounts
        .into_iter()
        .find(|account| account.id == request.id);
    // A participant may have renamed the account since.
    Ok(TypedResponse::from(account.unwrap_or(request)).replayed(is_replayed))
}

operations! {
    /// Lists the bank accounts.
    Accounts: EmptyRequest => Page<BankAccount>, at "/v1/bank/accounts", by list,
        Operation::read::<Self>("bankAccounts", READS, "List bank accounts", "All accounts.")
            .with_errors(READ_ERRORS)
            .verb("accounts", &[]),
        header: "ID\tCURRENCY\tNUMBER",
        show: |page| columns(&page.items, &["id", "currency", "number"]);

    /// Creates or changes a bank account.
    SetAccount: BankAccount => BankAccount, at "/v1/bank/accounts/{id}", by set,
        Operation::change::<Self>(
            Method::PATCH,
            "bankSetAccount",
            WRITES,
            "Add a bank account, or save the layout of its CSV files",
            Reply::json::<BankAccount>("The account."),
        )
        .with_errors(WRITE_ERRORS)
        .with_body::<Self>("The fields to set.")
        .verb("set-account", &[]);
}
