//! Bank accounts, and finding the one that a statement belongs to.

use crate::{
    AccountRef, column, json,
    participant::{KnownAccount, Participant},
    text::{is_currency, is_iban, is_same_account, key},
};
use holdfast_money::{Currency, Date};
use holdfast_tables::{
    Change, Reader, SqlError, params,
    rejection::{Applied, conflict, invalid, not_found},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const MAX_ACCOUNTS: usize = 1_000;
const BANK_PREFIX: &str = "assets:bank:";
const SUSPENSE_PREFIX: &str = "assets:suspense:";
const TRANSIT_PREFIX: &str = "assets:in-transit:";

/// Returns whether only statements and payouts may change a ledger account. Invoices also book on `assets:bank:EUR`.
pub(crate) fn is_reserved(name: &str) -> bool {
    let is_mirror = (name.strip_prefix(BANK_PREFIX)).is_some_and(|id| !is_currency(id));
    is_mirror || name.starts_with(SUSPENSE_PREFIX) || name.starts_with(TRANSIT_PREFIX)
}

/// Rejects a ledger account that a line cannot be assigned to.
pub fn check_assignable(name: &str) -> Applied {
    // Stripe's payouts stay in transit until a line is assigned there.
    let id = name.strip_prefix(TRANSIT_PREFIX);
    let is_stripe = (id.and_then(|id| id.strip_prefix("stripe:"))).is_some_and(is_currency);
    if is_reserved(name) && !is_stripe {
        return Err(invalid(format!(
            "ledger account `{name}`: it mirrors a bank account"
        )));
    }
    Ok(())
}

/// A bank account in one currency.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Account {
    /// The row id, or 0 until the account is stored.
    #[serde(skip)]
    pub row_id: i64,
    /// The id, which also names its ledger accounts.
    pub id: String,
    /// The participant that has defined the account, or empty.
    pub owner: String,
    /// The IBAN or account number.
    pub number: Option<String>,
    /// The currency.
    pub currency: Currency,
    /// The saved options for reading its CSV files.
    pub layout: BTreeMap<String, String>,
    /// The balances and the sum of the imported lines.
    pub totals: Totals,
    /// The date and amount with which the opening balance is in the ledger.
    pub booked_opening: Option<(Date, i64)>,
    /// Whether the user keeps the opening balance, as was necessary before data version 20.
    pub(crate) skips_opening: bool,
    /// The last closing balance that the owner booked before data version 20.
    pub old_closing: Option<Balance>,
    /// The number of entries that belong to no line.
    pub entries: u32,
}

/// A summary of all statements of an account.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Totals {
    /// The earliest opening balance, dated on its statement's first day.
    pub opening: Option<Balance>,
    /// The latest closing balance.
    pub closing: Option<Balance>,
    /// The sum of the booked lines.
    pub lines: i64,
}

/// A balance that a statement reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Balance {
    /// The amount in minor units.
    pub amount: i64,
    /// The date.
    pub date: Date,
    /// The statement's number, which orders the statements of one day.
    pub sequence: Option<u64>,
}

impl Account {
    /// Creates an account that is not stored yet.
    pub fn new(id: String, number: Option<String>, currency: Currency) -> Account {
        Account {
            row_id: 0,
            id,
            owner: String::new(),
            number,
            currency,
            layout: BTreeMap::new(),
            totals: Totals::default(),
            booked_opening: None,
            skips_opening: false,
            old_closing: None,
            entries: 0,
        }
    }

    /// Returns the ledger account that mirrors the statements.
    pub fn ledger_account(&self) -> String {
        format!("{BANK_PREFIX}{}", self.id)
    }

    /// Returns the ledger account of the lines that wait for review.
    pub fn suspense_account(&self) -> String {
        format!("{SUSPENSE_PREFIX}{}", self.id)
    }

    /// Returns whether the account has this number.
    pub fn has_number(&self, number: &str) -> bool {
        let known_number = self.number.as_deref();
        known_number.is_some_and(|known_number| is_same_account(known_number, number))
    }

    /// Inserts or updates the account.
    pub fn save(&mut self, change: &Change<'_>) -> Result<(), SqlError> {
        let body = json(self);
        if self.row_id == 0 {
            let sql = "INSERT INTO bank_accounts (id, owner, body) VALUES (?1, ?2, ?3)";
            self.row_id = change.insert(sql, [&self.id, &self.owner, &body])?;
        } else {
            let sql = "UPDATE bank_accounts SET id = ?1, owner = ?2, body = ?3 WHERE place = ?4";
            change.execute(sql, params![self.id, self.owner, body, self.row_id])?;
        }
        Ok(())
    }

    /// Returns the sum of the booked lines that are dated in a range of days.
    pub fn sum(&self, tables: Reader<'_>, first: i64, last: i64) -> Result<i64, SqlError> {
        let sql = "SELECT ifnull(sum(amount), 0) FROM bank_lines
                   WHERE account = ?1 AND is_booked AND day BETWEEN ?2 AND ?3";
        tables.one(sql, [self.row_id, first, last], |row| row.get(0))
    }

    /// Returns the totals, without the lines that are dated outside the period of the balances.
    pub fn covered_totals(&self, tables: Reader<'_>) -> Result<Totals, SqlError> {
        let mut totals = self.totals;
        if let (Some(opening), Some(closing)) = (totals.opening, totals.closing) {
            let before = self.sum(tables, i64::MIN, opening.date.number() - 1)?;
            let after = self.sum(tables, closing.date.number() + 1, i64::MAX)?;
            totals.lines = totals.lines.saturating_sub(before).saturating_sub(after);
        }
        Ok(totals)
    }
}

impl Totals {
    /// Returns the amount by which the lines fall short of the balances, which is 0 unless a statement is missing.
    pub fn gap(&self) -> i64 {
        let balances = self.opening.zip(self.closing);
        balances.map_or(0, |(opening, closing)| {
            (closing.amount - opening.amount).saturating_sub(self.lines)
        })
    }
}

fn from_row(row: &holdfast_tables::Row<'_>) -> Result<Account, SqlError> {
    Ok(Account {
        row_id: row.get(0)?,
        ..column(row, 1)?
    })
}

/// Reads all accounts, ordered by id.
pub fn all(tables: Reader<'_>) -> Result<Vec<Account>, SqlError> {
    let sql = "SELECT place, body FROM bank_accounts ORDER BY id";
    tables.all(sql, [], from_row)
}

/// Reads the account with this row id.
pub fn at(tables: Reader<'_>, row_id: i64) -> Result<Account, SqlError> {
    let sql = "SELECT place, body FROM bank_accounts WHERE place = ?1";
    tables.one(sql, [row_id], from_row)
}

/// Returns an account's balances with the sum of the lines between them, and the sum of the lines after them.
pub fn totals(tables: Reader<'_>, id: &str) -> Result<Option<(Totals, i64)>, SqlError> {
    let sql = "SELECT place, body FROM bank_accounts WHERE id = ?1";
    let Some(account) = tables.first(sql, [id], from_row)? else {
        return Ok(None);
    };
    let later = match account.totals.closing {
        Some(closing) => account.sum(tables, closing.date.number() + 1, i64::MAX)?,
        None => 0,
    };
    Ok(Some((account.covered_totals(tables)?, later)))
}

/// The stored accounts, and those in the participants' settings.
pub struct Directory {
    /// The accounts with an id. Those that are only in a participant's settings have no row id.
    pub accounts: Vec<Account>,
    /// The account that takes any currency.
    default: Option<KnownAccount>,
}

impl Directory {
    /// Reads the stored accounts, and those in the participants' settings.
    pub fn read(
        tables: Reader<'_>,
        participants: &[Box<dyn Participant>],
    ) -> Result<Directory, SqlError> {
        let mut directory = Directory {
            accounts: all(tables)?,
            default: None,
        };
        for participant in participants {
            for known in participant.accounts(tables)? {
                match known.id.clone() {
                    Some(id) => directory.add_owned(id, participant.name(), known),
                    None => directory.default = Some(known),
                }
            }
        }
        Ok(directory)
    }

    /// Adds a participant's account. A stored account with the same number takes its id.
    fn add_owned(&mut self, id: String, owner: &str, known: KnownAccount) {
        let has_number = |account: &Account| {
            let is_free = account.owner.is_empty() && account.currency == known.currency;
            is_free && (known.number.as_deref()).is_some_and(|number| account.has_number(number))
        };
        let by_id = self.accounts.iter().position(|account| account.id == id);
        let index = by_id.or_else(|| self.accounts.iter().position(has_number));
        let index = index.unwrap_or_else(|| {
            let mut account = Account::new(id.clone(), None, known.currency);
            if let Some(totals) = known.totals {
                account.totals = totals;
                account.booked_opening = totals.opening.map(|first| (first.date, first.amount));
                account.old_closing = totals.closing;
            }
            self.accounts.push(account);
            self.accounts.len() - 1
        });

        let account = &mut self.accounts[index];
        if account.currency == known.currency {
            account.id = id;
            account.owner = owner.to_owned();
            account.number = known.number;
            account.skips_opening = false;
        }
    }

    /// Returns the currency of a file that names neither its account nor its currency.
    pub fn default_currency(&self) -> Currency {
        let first = self.accounts.first().map(|account| account.currency);
        let default = self.default.as_ref().map(|default| default.currency);
        default.or(first).unwrap_or(Currency::EUR)
    }

    /// Finds an account. A currency code also names the default account in that currency, even if it is not stored yet.
    pub fn by_id(&self, id: &str) -> Option<Account> {
        let found = self.accounts.iter().find(|account| account.id == id);
        found.cloned().or_else(|| {
            let currency = id.parse().ok().filter(|_| is_currency(id))?;
            self.new_account(self.default_number(), currency).ok()
        })
    }

    /// Finds the account of a statement, which may not be stored yet.
    pub fn resolve(&self, account_ref: &AccountRef) -> Applied<Account> {
        let currency = account_ref.currency;
        match (&account_ref.id, &account_ref.number) {
            (Some(id), _) => self.resolve_id(id, account_ref),
            (None, Some(number)) => self.resolve_number(number, account_ref),
            (None, None) => {
                if let Some(number) = self.default_number() {
                    return self.resolve_number(&number, account_ref);
                }
                let accounts = self.in_currency(currency);
                match accounts[..] {
                    [] => self.new_account(None, currency),
                    [only] => Ok(only.clone()),
                    _ => Err(invalid(format!(
                        "the file names no account, and there are several in {currency}: specify `account`"
                    ))),
                }
            }
        }
    }

    fn resolve_id(&self, id: &str, account_ref: &AccountRef) -> Applied<Account> {
        let account = self.by_id(id);
        let account = account.ok_or_else(|| not_found(format!("bank account `{id}` not found")))?;
        if account.currency != account_ref.currency {
            return Err(invalid(format!(
                "the statement is in {}, but account `{id}` is in {}",
                account_ref.currency, account.currency
            )));
        }
        match (&account_ref.number, &account.number) {
            (Some(number), Some(known_number)) if !is_same_account(number, known_number) => {
                Err(invalid(format!(
                    "the statement is for {number}, but account `{id}` is {known_number}"
                )))
            }
            _ => Ok(account),
        }
    }

    fn resolve_number(&self, number: &str, account_ref: &AccountRef) -> Applied<Account> {
        let currency = account_ref.currency;
        let accounts = self.in_currency(currency);
        if let Some(account) = accounts.iter().find(|account| account.has_number(number)) {
            return Ok((*account).clone());
        }
        let default = self.default_number();
        if default
            .as_deref()
            .is_some_and(|known_number| is_same_account(known_number, number))
        {
            return self.adopt_number(default, currency);
        }

        // A user who has given no number that could be compared has only this account.
        let numbers = self.accounts.iter().map(|account| &account.number);
        let mut numbers = numbers.chain([&default]).flatten();
        let has_numbers =
            numbers.any(|known_number| account_ref.may_be_iban || !is_iban(known_number));
        if has_numbers || account_ref.must_be_known {
            return Err(invalid(format!(
                "the statement is for account {number} in {currency}, which is not one of yours. \
                 If it is, add it with `engine bank set-account`"
            )));
        }
        self.adopt_number(Some(number.to_owned()), currency)
    }

    /// Returns the account for a number that no account has yet: the one without a number, or a new one.
    fn adopt_number(&self, number: Option<String>, currency: Currency) -> Applied<Account> {
        let mut accounts = self.accounts.iter();
        match accounts.find(|account| account.id == currency.code() && account.number.is_none()) {
            Some(account) => Ok(Account {
                number,
                ..account.clone()
            }),
            None => self.new_account(number, currency),
        }
    }

    /// Creates an account that is named after its currency, and if that name is taken, also after its number.
    fn new_account(&self, number: Option<String>, currency: Currency) -> Applied<Account> {
        self.check_capacity()?;
        let mut id = currency.to_string();
        if self.accounts.iter().any(|account| account.id == id) {
            id = format!("{id}-{}", key(number.as_deref().unwrap_or_default()));
        }
        let has_history = (self.default.as_ref()).is_some_and(|known| known.has_unbooked_history);
        Ok(Account {
            skips_opening: has_history && id == currency.code(),
            ..Account::new(id, number, currency)
        })
    }

    /// Rejects the command if no further account is allowed.
    pub fn check_capacity(&self) -> Applied {
        if self.accounts.len() >= MAX_ACCOUNTS {
            return Err(conflict(format!(
                "at most {MAX_ACCOUNTS} bank accounts are allowed"
            )));
        }
        Ok(())
    }

    fn default_number(&self) -> Option<String> {
        self.default.as_ref()?.number.clone()
    }

    /// Returns the accounts in a currency.
    pub fn in_currency(&self, currency: Currency) -> Vec<&Account> {
        let accounts = self.accounts.iter();
        accounts
            .filter(|account| account.currency == currency)
            .collect()
    }
}
