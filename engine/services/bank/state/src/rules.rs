//! Rules that assign recurring lines to ledger accounts.

use crate::{
    account::check_assignable,
    column, json,
    text::{folded_key, is_same_account},
};
use holdfast_money::Currency;
use holdfast_statement::Line;
use holdfast_tables::{
    Change, Migration, Reader, Schema, SqlError, TableService,
    rejection::{Applied, CommandError, conflict, not_found},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const MAX_RULES: i64 = 1_000;

/// The direction of a bank line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "BankDirection")]
pub enum Direction {
    /// Money comes in.
    Credit,
    /// Money goes out.
    Debit,
}

impl Direction {
    /// Returns the direction of a signed amount.
    pub fn of(amount: i64) -> Direction {
        if amount < 0 {
            Direction::Debit
        } else {
            Direction::Credit
        }
    }
}

/// A ledger account, and the conditions that a line must meet to be assigned to it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Rule {
    /// The id.
    pub id: String,
    /// The account that matching lines are booked on.
    pub ledger_account: String,
    /// The currency of the lines.
    pub currency: Currency,
    /// A phrase in the counterparty's name.
    pub name: Option<String>,
    /// The counterparty's account.
    pub other_account: Option<String>,
    /// A phrase in the line's text.
    pub text: Option<String>,
    /// Whether the money comes in or goes out.
    pub direction: Option<Direction>,
    /// The signed amount in minor units.
    pub amount: Option<i64>,
}

/// A change to the rules.
#[derive(Serialize, Deserialize)]
pub enum RuleCommand {
    /// Creates or replaces a rule.
    Set(Rule),
    /// Deletes the rule with this id.
    Delete(String),
}

/// The table service of the rules. It owns all tables of data version 30.
pub struct Rules;

impl TableService for Rules {
    type Command = RuleCommand;
    type Outcome = ();
    type Rejection = CommandError;

    const SCHEMA: Schema = Schema {
        name: "bank-rules",
        migrations: &[Migration {
            number: 1,
            name: "rules",
            sql: include_str!("schema/001-rules.sql"),
        }],
    };
    const SINCE: u32 = crate::EXTENDED_SINCE;

    fn apply(&self, change: &mut Change<'_>, command: RuleCommand) -> Applied {
        match command {
            RuleCommand::Set(rule) => {
                change.concerns(format!("bank rule {}", rule.id));
                check_assignable(&rule.ledger_account)?;
                let sql = "SELECT count(*) FROM bank_rules WHERE id <> ?1";
                let others: i64 = change.one(sql, [&rule.id], |row| row.get(0))?;
                if others >= MAX_RULES {
                    return Err(conflict(format!("at most {MAX_RULES} rules are allowed")));
                }
                let sql = "INSERT INTO bank_rules VALUES (?1, ?2) ON CONFLICT (id) DO UPDATE SET body = ?2";
                change.execute(sql, [&rule.id, &json(&rule)])?;
            }
            RuleCommand::Delete(id) => {
                change.concerns(format!("bank rule {id}"));
                if change.execute("DELETE FROM bank_rules WHERE id = ?1", [&id])? == 0 {
                    return Err(not_found(format!("bank rule `{id}` not found")));
                }
            }
        }
        Ok(())
    }
}

/// Reads all rules, ordered by id.
pub fn all(tables: Reader<'_>) -> Result<Vec<Rule>, SqlError> {
    let sql = "SELECT body FROM bank_rules ORDER BY id";
    tables.all(sql, [], |row| column(row, 0))
}

/// Returns the folded words of a text, each between spaces, so that `rent` is not found in `current`.
fn phrase(text: &str) -> String {
    // A combining accent is not alphanumeric, but does not end a word.
    let is_separator = |letter: char| {
        !letter.is_alphanumeric() && !unicode_normalization::char::is_combining_mark(letter)
    };
    let words = text.split(is_separator).map(folded_key);
    let words = Vec::from_iter(words.filter(|word| !word.is_empty()));
    format!(" {} ", words.join(" "))
}

/// Rules, prepared for many lines.
pub struct RuleSet(Vec<(Rule, [Option<String>; 2])>);

impl RuleSet {
    /// Prepares rules.
    pub fn new(rules: Vec<Rule>) -> RuleSet {
        let prepare = |rule: Rule| {
            let phrases = [&rule.name, &rule.text].map(|text| text.as_deref().map(phrase));
            (rule, phrases)
        };
        RuleSet(rules.into_iter().map(prepare).collect())
    }

    /// Returns the rules whose conditions a line meets.
    pub fn matching(&self, line: &Line, currency: Currency) -> Vec<&Rule> {
        if self.0.is_empty() {
            return Vec::new();
        }

        let text = phrase(&line.text);
        // Some formats have the counterparty only in the text.
        let name = line.name.as_deref().map_or_else(|| text.clone(), phrase);
        let has_account = |expected: &str| {
            (line.account.as_deref())
                .is_some_and(|line_account| is_same_account(line_account, expected))
        };
        let matching = self.0.iter().filter(|(rule, [in_name, in_text])| {
            rule.currency == currency
                && rule.amount.is_none_or(|amount| amount == line.amount)
                && (rule.direction).is_none_or(|expected| expected == Direction::of(line.amount))
                && in_name.as_ref().is_none_or(|words| name.contains(words))
                && in_text.as_ref().is_none_or(|words| text.contains(words))
                && rule.other_account.as_deref().is_none_or(has_account)
        });
        matching.map(|(rule, _)| rule).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_money::Date;

    #[test]
    fn a_line_must_meet_all_conditions_in_whole_words() {
        let rules = RuleSet::new(vec![Rule {
            id: "rent".to_owned(),
            ledger_account: "expenses:rent".to_owned(),
            currency: Currency::EUR,
            name: Some("Müller Immobilien".to_owned()),
            other_account: None,
            text: Some("rent".to_owned()),
            direction: Some(Direction::Debit),
            amount: None,
        }]);
        for (name, text, amount, expected) in [
            (Some("MUELLER IMMOBILIEN GMBH"), "RENT/01", -5, 1),
            (Some("Mu\u{308}ller-Immobilien"), "Rent", -5, 1),
            (None, "Muller Immobilien: rent", -5, 1),
            (Some("Bert"), "Müller Immobilien: rent", -5, 0),
            (Some("Müller Immobilien"), "Current account", -5, 0),
            (Some("Müller Immobilien"), "Rent", 5, 0),
        ] {
            let mut line = Line::new(Date::new(2027, 1, 4).expect("a date"), amount);
            line.name = name.map(str::to_owned);
            line.text = text.to_owned();
            let found = rules.matching(&line, Currency::EUR);
            assert_eq!(found.len(), expected, "{line:?}");
        }
    }
}
