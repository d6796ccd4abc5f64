//! The text that an export must contain for the client's accounts and transactions.

use super::{
    CURRENCY,
    books::{Books, Class, Transaction},
    time::date,
};
use holdfast_ledger::Account;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Hledger,
    Beancount,
}

impl Books {
    /// Returns a description of the first thing that is wrong with an export.
    pub(super) fn export_error(&self, format: Format, text: &str) -> Option<String> {
        let missing = |fragment: &str| {
            let key = fragment
                .trim()
                .split(' ')
                .max_by_key(|word| word.len())
                .unwrap_or_default();
            let similar: Vec<&str> = text
                .lines()
                .filter(|line| line.contains(key))
                .take(4)
                .collect();
            Some(format!(
                "expected the text {fragment:?} once and in order, got {similar:?}"
            ))
        };

        let mut rest = text;
        for transaction in &self.transactions {
            let entry = self.entry(format, transaction);
            match rest.split_once(&entry) {
                Some((_, after)) if after.starts_with('\n') && !after.contains(&entry) => {
                    rest = after
                }
                _ => return missing(&entry),
            }
        }

        // An assertion must not precede a transaction, and Beancount checks it at the start of its day.
        let last_day = self
            .transactions
            .iter()
            .map(Transaction::day)
            .max()
            .unwrap_or(0);
        let earliest = date(last_day + u64::from(format == Format::Beancount));
        let dated = rest.lines().rfind(|line| line.contains(" balance"));
        if dated.is_none_or(|line| *line < *earliest) {
            return Some(format!(
                "expected balance assertions on or after {earliest}, got {dated:?}"
            ));
        }

        for account in self.model.accounts().values() {
            let declarations = self.declarations(format, account);
            if let Some(line) = declarations
                .iter()
                .find(|line| text.matches(*line).count() != 1)
            {
                return missing(line);
            }
            let assertion = self.assertion(format, account);
            if !rest.contains(&assertion) {
                return missing(&assertion);
            }
        }
        None
    }

    fn entry(&self, format: Format, transaction: &Transaction) -> String {
        let description = &transaction.description;
        let day = date(transaction.day());
        let text = description.text.replace('\n', " ");
        let notes = description
            .notes
            .iter()
            .map(|(name, note)| format!("{name}: {note}"));
        let mut entry = String::new();
        match format {
            Format::Hledger => {
                let tag = if description.ends_period {
                    "  ; period-end:"
                } else {
                    ""
                };
                let id = description.id.replace(')', "]");
                entry += &format!("\n{day} ({id}) {}{tag}\n", text.replace(';', ","));
                entry.extend(notes.map(|note| format!("    ; {}\n", note.replace(',', ";"))));
            }
            Format::Beancount => {
                let tag = if description.ends_period {
                    " #period-end"
                } else {
                    ""
                };
                entry += &format!(
                    "\n{day} * {text:?}{tag}\n  transaction: {:?}\n",
                    description.id
                );
                entry.extend(
                    notes
                        .enumerate()
                        .map(|(index, note)| format!("  note{index}: {note:?}\n")),
                );
            }
        }
        for (id, debit) in transaction.postings() {
            let amount = amount(format, self.model.accounts()[&id].ledger, debit);
            entry += &format!("    {}  {amount}\n", self.exported_name(format, id));
        }
        entry
    }

    fn declarations(&self, format: Format, account: &Account) -> Vec<String> {
        let name = self.exported_name(format, account.id);
        let unit = unit(format, account.ledger);
        if format == Format::Beancount {
            return vec![format!("\n1970-01-01 open {name} {unit}\n")];
        }
        let tag = self
            .class(account.id)
            .map(|class| format!("  ; type: {}", ["A", "L", "E", "R", "X"][class as usize]));
        let decimals = if account.ledger == CURRENCY {
            "000"
        } else {
            ""
        };
        vec![
            "decimal-mark .\n".to_owned(),
            format!("\ncommodity 0.{decimals} {unit}\n"),
            format!("\naccount {name}{}\n", tag.unwrap_or_default()),
        ]
    }

    fn assertion(&self, format: Format, account: &Account) -> String {
        let name = self.exported_name(format, account.id);
        // In Beancount, a balance includes the subaccounts.
        let included = self.model.accounts().values().filter(|other| {
            let is_below = self
                .exported_name(format, other.id)
                .starts_with(&format!("{name}:"));
            other.id == account.id
                || (is_below && format == Format::Beancount && other.ledger == account.ledger)
        });
        let balance = included
            .map(|entry| entry.debits_posted as i128 - entry.credits_posted as i128)
            .sum();
        let balance = amount(format, account.ledger, balance);
        match format {
            Format::Hledger => format!(
                "    {name}  {} = {balance}\n",
                amount(format, account.ledger, 0)
            ),
            Format::Beancount => format!(" balance {name} {balance}\n"),
        }
    }

    fn exported_name(&self, format: Format, account: u128) -> String {
        let label = self.label(account);
        if format == Format::Hledger {
            return if self.name(account).is_some() {
                label
            } else {
                format!("accounts:{label}")
            };
        }
        let class = self.class(account);
        let roots = ["Assets", "Liabilities", "Equity", "Income", "Expenses"];
        let mut name = class
            .map_or("Equity:Accounts", |class| roots[class as usize])
            .to_owned();
        let has_root = class.is_some() && Class::of_name(&label) == class;
        for component in label.split(':').skip(has_root.into()) {
            let component = component.replace(|letter: char| !letter.is_alphanumeric(), "-");
            name += &format!(":{}{}", component[..1].to_uppercase(), &component[1..]);
        }
        name
    }
}

fn unit(format: Format, ledger: u32) -> String {
    match format {
        _ if ledger == CURRENCY => "BHD".to_owned(),
        Format::Hledger => format!("\"L{ledger}\""),
        Format::Beancount => format!("L{ledger}"),
    }
}

fn amount(format: Format, ledger: u32, debit: i128) -> String {
    let unit = unit(format, ledger);
    if ledger != CURRENCY {
        return format!("{debit} {unit}");
    }
    let sign = if debit < 0 { "-" } else { "" };
    format!(
        "{sign}{}.{:03} {unit}",
        debit.abs() / 1_000,
        debit.abs() % 1_000
    )
}
