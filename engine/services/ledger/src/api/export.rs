//! Plain-text export for hledger and beancount.

use super::{
    booking::{date, shown},
    money::{self, currency},
    sums::sums,
    tables,
    transactions::{PostingReply, TransactionReply},
};
use holdfast_api::{Consistency, Problem, RequestContext};
use holdfast_ledger::Account;
use holdfast_ledger_state::{Class, chart};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
};

/// A plain-text accounting format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ExportFormat {
    /// The format of hledger and other ledger-compatible tools.
    #[default]
    Hledger,
    /// The beancount format.
    Beancount,
}

/// An account in the file.
struct Exported {
    /// Its name in the exported file.
    name: String,
    class: Option<Class>,
    account: Account,
}

/// Writes the parts of a file.
pub(super) struct Export {
    format: ExportFormat,
    /// The time of the last transfer in the file.
    pub until: u64,
    /// The accounts, keyed by their name or number in the ledger.
    accounts: BTreeMap<String, Exported>,
}

impl Export {
    /// Loads the accounts. `at` is the timestamp of the last transfer, if an earlier page has fixed it.
    pub async fn begin(
        context: &RequestContext<'_>,
        format: ExportFormat,
        at: Option<u64>,
    ) -> Result<Export, Problem> {
        let sums = sums(context, 0, None).await?;
        let names = tables(context, Consistency::Linearizable, |reader| {
            chart(reader, usize::MAX >> 1)
        });
        let names = names.await?;
        let mut accounts = BTreeMap::new();
        let mut used_names = BTreeSet::new();
        for account in sums.accounts {
            let known = shown(&names, account.id);
            let class = names.get(&account.id).and_then(|named| named.class);
            let mut name = match format {
                ExportFormat::Hledger if names.contains_key(&account.id) => known.clone(),
                ExportFormat::Hledger => format!("accounts:{known}"),
                ExportFormat::Beancount => for_beancount(&known, class),
            };
            if !used_names.insert(name.clone()) {
                name = format!("{name}-{}", account.id);
                used_names.insert(name.clone());
            }
            let exported = Exported {
                name,
                class,
                account,
            };
            accounts.insert(known, exported);
        }
        Ok(Export {
            format,
            until: at.unwrap_or(sums.at),
            accounts,
        })
    }

    /// Formats the currency and account declarations.
    pub fn head(&self) -> String {
        let mut text = String::new();
        let mut line = |words: String| {
            text += &words;
            text.push('\n');
        };
        let ledgers: BTreeSet<u32> = self
            .accounts
            .values()
            .map(|exported| exported.account.ledger)
            .collect();
        match self.format {
            ExportFormat::Hledger => {
                line("decimal-mark .".to_owned());
                for ledger in ledgers {
                    let amount = self.amount(ledger, 0, false);
                    // hledger requires a decimal mark in a commodity format.
                    let mark = if amount.contains('.') { "" } else { "." };
                    let (digits, unit) = amount.split_once(' ').expect("an amount has a unit");
                    line(format!("commodity {digits}{mark} {unit}"));
                }
            }
            ExportFormat::Beancount => line("option \"title\" \"Books\"".to_owned()),
        }
        for exported in self.accounts.values() {
            let unit = self.unit(exported.account.ledger);
            line(match (self.format, exported.class) {
                (ExportFormat::Beancount, _) => format!("1970-01-01 open {} {unit}", exported.name),
                (ExportFormat::Hledger, None) => format!("account {}", exported.name),
                (ExportFormat::Hledger, Some(class)) => {
                    let kind = match class {
                        Class::Asset => 'A',
                        Class::Liability => 'L',
                        Class::Equity => 'E',
                        Class::Income => 'R',
                        Class::Expense => 'X',
                    };
                    format!("account {}  ; type: {kind}", exported.name)
                }
            });
        }
        text
    }

    /// Formats a transaction.
    pub fn transaction(&self, reply: &TransactionReply) -> String {
        let mut text = String::new();
        let day = &reply.date;
        let id = &reply.id;
        let described = reply.description.replace(char::is_control, " ");
        let written = match self.format {
            ExportFormat::Hledger => {
                // `)` would end the code, and `;` the description.
                let id = id.replace(')', "]");
                let described = described.replace(';', ",");
                // The query `not:tag:period-end` excludes closing entries from a report.
                let end = if reply.ends_period {
                    "  ; period-end:"
                } else {
                    ""
                };
                writeln!(text, "\n{day} ({id}) {described}{end}")
            }
            ExportFormat::Beancount => {
                let end = if reply.ends_period {
                    " #period-end"
                } else {
                    ""
                };
                writeln!(
                    text,
                    "\n{day} * {}{end}\n  transaction: {}",
                    quoted(&described),
                    quoted(id)
                )
            }
        };
        written.expect("a string takes what is written");
        for (number, (name, note)) in reply.notes.iter().enumerate() {
            let note = format!("{name}: {note}").replace(char::is_control, " ");
            let written = match self.format {
                // A comma ends the value of a tag.
                ExportFormat::Hledger => writeln!(text, "    ; {}", note.replace(',', ";")),
                ExportFormat::Beancount => writeln!(text, "  note{number}: {}", quoted(&note)),
            };
            written.expect("a string takes what is written");
        }
        for posting in &reply.postings {
            let PostingReply {
                account,
                ledger,
                debit,
                credit,
                ..
            } = posting;
            let known = self.accounts.get(account);
            let name = known.map_or(account, |known| &known.name);
            let amount = self.amount(*ledger, debit.0.max(credit.0), debit.is_zero());
            writeln!(text, "    {name}  {amount}").expect("a string takes what is written");
        }
        text
    }

    /// Formats the balance assertions that follow the last transaction, whose date is `latest`.
    pub async fn balances(
        &self,
        context: &RequestContext<'_>,
        latest: u32,
    ) -> Result<String, Problem> {
        let sums = sums(context, 0, Some(self.until)).await?;
        let sums = sums
            .accounts
            .into_iter()
            .map(|account| (account.id, account));
        let sums: BTreeMap<u128, Account> = sums.collect();
        let mut text = match self.format {
            ExportFormat::Hledger => format!("\n{} balances\n", date(latest)),
            ExportFormat::Beancount => "\n".to_owned(),
        };
        let mut balances: BTreeMap<(&str, u32), (u128, u128)> = BTreeMap::new();
        for Exported { name, account, .. } in self.accounts.values() {
            let account = sums.get(&account.id).unwrap_or(account);
            // In beancount, an account's balance includes its subaccounts.
            let above = name.match_indices(':').map(|(end, _)| &name[..end]);
            let above = above.filter(|_| self.format == ExportFormat::Beancount);
            for name in above.chain([&name[..]]) {
                let sums = balances.entry((name, account.ledger)).or_default();
                sums.0 = sums.0.saturating_add(account.debits_posted);
                sums.1 = sums.1.saturating_add(account.credits_posted);
            }
        }
        for Exported { name, account, .. } in self.accounts.values() {
            let (debits, credits) = balances[&(&name[..], account.ledger)];
            let amount = self.amount(account.ledger, debits.abs_diff(credits), credits > debits);
            let written = match self.format {
                ExportFormat::Hledger => {
                    let nothing = self.amount(account.ledger, 0, false);
                    writeln!(text, "    {name}  {nothing} = {amount}")
                }
                // Beancount checks a balance at the start of the day.
                ExportFormat::Beancount => {
                    writeln!(text, "{} balance {name} {amount}", date(latest + 1))
                }
            };
            written.expect("a string takes what is written");
        }
        Ok(text)
    }

    /// Returns the currency whose ISO numeric code equals `ledger`, or a synthetic unit.
    fn unit(&self, ledger: u32) -> String {
        match (currency(ledger), self.format) {
            (Some(currency), _) => currency.code().to_owned(),
            (None, ExportFormat::Hledger) => format!("\"L{ledger}\""),
            (None, ExportFormat::Beancount) => format!("L{ledger}"),
        }
    }

    fn amount(&self, ledger: u32, amount: u128, is_negative: bool) -> String {
        let sign = if is_negative && amount > 0 { "-" } else { "" };
        match currency(ledger) {
            None => format!("{sign}{amount} {}", self.unit(ledger)),
            currency => format!("{sign}{}", money::format(currency, amount)),
        }
    }
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Converts an account name to beancount syntax: one of five roots, then segments that start with a capital or a digit.
fn for_beancount(name: &str, class: Option<Class>) -> String {
    let root = match class {
        Some(Class::Asset) => "Assets",
        Some(Class::Liability) => "Liabilities",
        Some(Class::Equity) => "Equity",
        Some(Class::Income) => "Income",
        Some(Class::Expense) => "Expenses",
        None => "Equity:Accounts",
    };
    let mut parts: Vec<&str> = name.split(':').filter(|part| !part.is_empty()).collect();
    // Keep at least one segment after the root.
    if parts.len() > 1 && class.is_some() && Class::of_name(parts[0]) == class {
        parts.remove(0);
    }
    let mut converted = root.to_owned();
    for part in parts {
        converted += &format!(":{}", beancount_segment(part));
    }
    converted
}

/// Converts a nonempty segment. Beancount accepts all characters outside ASCII, but a segment that does not start with a
/// capital or a digit needs a prefix.
fn beancount_segment(segment: &str) -> String {
    let segment = segment.replace(
        |letter: char| letter.is_ascii() && !letter.is_ascii_alphanumeric(),
        "-",
    );
    let mut letters = segment.chars();
    let capital: String = letters
        .next()
        .into_iter()
        .flat_map(char::to_uppercase)
        .collect();
    // Unicode also counts Roman numerals and enclosed letters as upper case, and beancount does not.
    let is_capital = |letter: char| {
        letter.is_uppercase() && !letter.is_numeric() && !matches!(letter, 'Ⓐ'..='Ⓩ' | '🄰'..='🆉')
    };
    if capital.starts_with(|letter: char| letter.is_ascii_digit() || is_capital(letter)) {
        capital + letters.as_str()
    } else {
        format!("X-{}", segment.strip_prefix('-').unwrap_or(&segment))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_amounts_are_formatted_for_beancount_and_hledger() {
        for (name, class, expected) in [
            ("assets:bank", Some(Class::Asset), "Assets:Bank"),
            ("Erlöse:Süd", Some(Class::Income), "Income:Erlöse:Süd"),
            ("assets", Some(Class::Asset), "Assets:Assets"),
            ("assets:", Some(Class::Asset), "Assets:Assets"),
            ("17", None, "Equity:Accounts:17"),
            ("équipe", None, "Equity:Accounts:Équipe"),
        ] {
            assert_eq!(for_beancount(name, class), expected);
        }
        let export = Export {
            format: ExportFormat::Hledger,
            until: 0,
            accounts: BTreeMap::new(),
        };
        assert_eq!(export.amount(978, 5, true), "-0.05 EUR");
        assert_eq!(export.amount(392, 1200, false), "1200 JPY");
        assert_eq!(export.amount(1, 5, false), "5 \"L1\"");
    }
}
