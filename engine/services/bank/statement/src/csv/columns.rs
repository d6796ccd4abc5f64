//! Assigns roles to the columns of a table.

use super::{
    symbols::parse_currency,
    words::{
        ANY_ACCOUNT, ANY_NAME, COUNTERPARTY, DUTCH_ROLES, FIELDS, FOREIGN, LAST_DATES, MORE_ROLES,
        ROLES, Role, VALUE_DATES, is_among,
    },
};
use holdfast_money::{
    Currency,
    table::{Currencies, Record, Table, split_brackets},
};
use holdfast_text::{Vocabulary, key};
use std::collections::BTreeSet;

/// Separates the name of a mapped column from its field in the header.
pub(super) const MAPPED: &str = " → ";
/// The rank of a column that is used only if there is no other with its role.
const LAST: (usize, usize) = (usize::MAX, 0);

/// A column with a role.
pub(super) struct Column {
    pub index: usize,
    pub role: Role,
    /// The key of the header, without a currency.
    pub name: String,
    /// The currency in the header.
    pub currencies: Option<Currencies>,
    pub is_mapped: bool,
    /// Whether positive amounts are debits, as on the statement of a credit card.
    pub is_inverted: bool,
    /// The index of the vocabulary, and that of the phrase in it.
    rank: (usize, usize),
}

impl Column {
    fn parse(index: usize, cell: &str, vocabularies: &[&Vocabulary<Role>]) -> Option<Column> {
        let mapped = cell.rsplit_once(MAPPED).and_then(|(name, field)| {
            Some((name, FIELDS.iter().find(|(own, _)| *own == field)?.1))
        });
        let (name, currencies) = Currencies::split_off(mapped.map_or(cell, |(name, _)| name));
        let bare = key(split_brackets(&name).0);
        // `Betrag in EUR` leaves an `in`, and `Verwendungszweck 2` continues `Verwendungszweck 1`.
        let shorter = ["in", "en"].iter().find_map(|word| bare.strip_suffix(word));
        let shorter = shorter.unwrap_or(bare.trim_end_matches(|c: char| c.is_ascii_digit()));
        let known = |key: &str| {
            vocabularies.iter().enumerate().find_map(|(tier, roles)| {
                roles.ranked(key).map(|(role, rank)| (role, (tier, rank)))
            })
        };
        let (role, rank) = match mapped {
            Some((_, role)) => (role, (0, 0)),
            None => [&key(&name), &bare, shorter].into_iter().find_map(known)?,
        };
        Some(Column {
            index,
            role,
            name: if mapped.is_some() {
                String::new()
            } else {
                key(&name)
            },
            currencies,
            is_mapped: mapped.is_some(),
            is_inverted: (cell.rsplit_once(MAPPED)).is_some_and(|(_, field)| field == "charge"),
            rank: if role == Role::Text { (0, 0) } else { rank },
        })
    }

    fn detected(index: usize, role: Role) -> Column {
        Column {
            index,
            role,
            name: String::new(),
            currencies: None,
            is_mapped: false,
            is_inverted: false,
            rank: LAST,
        }
    }

    /// Returns whether the role follows from the cells rather than from the header.
    pub fn is_detected(&self) -> bool {
        self.rank == LAST
    }
}

/// The columns with a role, with the best match for each role first.
pub(super) struct Columns(Vec<Column>);

impl Columns {
    /// Recognises the columns by their headers.
    pub fn of(header: &[String]) -> Columns {
        let Columns(mut columns) =
            Columns::with(header, &[&ROLES, &DUTCH_ROLES, &MORE_ROLES, &LAST_DATES]);
        let group = |role| {
            if matches!(role, Role::Credit | Role::Debit) {
                Role::Amount
            } else {
                role
            }
        };
        let mapped: Vec<Role> = columns
            .iter()
            .filter(|column| column.is_mapped)
            .map(|column| column.role)
            .collect();
        let is_replaced = |role| {
            role != Role::Text
                && mapped.iter().any(|own| {
                    *own == role
                        || (group(*own) == group(role) && [*own, role].contains(&Role::Amount))
                })
        };
        columns.retain(|column| column.is_mapped || !is_replaced(column.role));
        if columns
            .iter()
            .any(|column| is_among(&column.name, COUNTERPARTY))
        {
            columns.retain(|column| !is_among(&column.name, ANY_NAME));
        }

        let mut ends = Vec::new();
        for column in &mut columns {
            let bracketed = split_brackets(&header[column.index])
                .1
                .trim_end_matches([')', ']']);
            column.currencies = column
                .currencies
                .take()
                .or_else(|| parse_currency(bracketed));
            if column.role == Role::Date && is_among(&column.name, VALUE_DATES) {
                column.rank.0 = LAST.0 - 2;
            } else if LAST_DATES.get(&column.name).is_some() {
                column.rank.0 = LAST.0 - 1;
            }
            if column.role == Role::Text && MORE_ROLES.get(&column.name) == Some(Role::EndToEnd) {
                ends.push(Column::detected(column.index, Role::EndToEnd));
            }
        }
        columns.extend(ends);
        columns.sort_by_key(|column| column.rank);
        Columns(columns)
    }

    /// Returns the columns on which the ids of invoices are based, if they suffice to read the table.
    pub fn legacy(header: &[String]) -> Option<Columns> {
        let mut columns = Columns::with(header, &[&ROLES]);
        if columns.amounts().is_empty() {
            columns = Columns::with(header, &[&ROLES, &DUTCH_ROLES]);
        }
        columns
            .0
            .sort_by_key(|column| (column.rank.1, column.index));
        columns.is_complete().then_some(columns)
    }

    fn with(header: &[String], vocabularies: &[&Vocabulary<Role>]) -> Columns {
        let cells = header.iter().enumerate();
        Columns(
            cells
                .filter_map(|(index, cell)| Column::parse(index, cell, vocabularies))
                .collect(),
        )
    }

    /// Adds the columns that hold only currency codes. `Valuta` is a date in some languages and a currency in others.
    pub fn detect_currencies(&mut self, table: &Table) {
        let is_code = |cell: &str| cell.len() == 3 && cell.parse::<Currency>().is_ok();
        for (index, header) in (0..table.header.width)
            .map(|index| (index, key(table.header.get(index).unwrap_or_default())))
        {
            let is_free = self
                .at(index)
                .is_none_or(|column| column.role == Role::Date && !column.is_mapped);
            let is_foreign = FOREIGN.iter().any(|word| header.contains(word));
            let mut cells = table.column(index).peekable();
            if is_free && !is_foreign && cells.peek().is_some() && cells.all(is_code) {
                self.0.retain(|column| column.index != index);
                self.0.push(Column::detected(index, Role::Currency));
            }
        }
    }

    /// Decides whose account a column such as `IBAN` or `Account` holds. It is the own account if another column is
    /// the counterparty's, or if it stays the same while the counterparty changes.
    pub fn resolve_accounts(&mut self, table: &Table, rows: &[&Record]) {
        let is_vague = |column: &Column| {
            matches!(column.role, Role::Iban | Role::Account) && is_among(&column.name, ANY_ACCOUNT)
        };
        let has_own = self.all(Role::Account).any(|column| !is_vague(column));
        let has_other = self.all(Role::Iban).any(|column| !is_vague(column));
        let varies = |index| {
            rows.iter()
                .filter_map(|row| row.get(index))
                .collect::<BTreeSet<_>>()
                .len()
                > 1
        };
        let parties = [Role::Party, Role::Payer, Role::Payee];
        let has_parties = parties
            .into_iter()
            .flat_map(|role| self.all(role))
            .any(|column| varies(column.index));

        self.0.retain_mut(|column| {
            if !is_vague(column) {
                return true;
            }
            let is_filled = rows.iter().all(|row| row.get(column.index).is_some());
            let is_constant = is_filled && !varies(column.index);
            if !has_own && is_filled && (has_other || (is_constant && has_parties)) {
                column.role = Role::Account;
                // The cell may be a nickname such as `Checking`.
                return table.column(column.index).all(super::is_account_number);
            }
            column.role == Role::Iban
        });
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }

    pub fn is_complete(&self) -> bool {
        self.best(Role::Date).is_some() && !self.amounts().is_empty()
    }

    pub fn at(&self, index: usize) -> Option<&Column> {
        self.0.iter().find(|column| column.index == index)
    }

    pub fn all(&self, role: Role) -> impl Iterator<Item = &Column> {
        self.0.iter().filter(move |column| column.role == role)
    }

    pub fn best(&self, role: Role) -> Option<&Column> {
        self.all(role).next()
    }

    /// Returns the non-empty cells of a row that have a role.
    pub fn cells<'r>(&self, row: &'r Record, role: Role) -> impl Iterator<Item = &'r str> {
        self.all(role).filter_map(|column| row.get(column.index))
    }

    /// Returns the currency column nearest to the amount. Another one may belong to the balance.
    pub fn currency_of(&self, amount: &Column) -> Option<&Column> {
        let distance = |column: &&Column| {
            (
                column.is_detected(),
                column.index.abs_diff(amount.index),
                column.index < amount.index,
            )
        };
        self.all(Role::Currency).min_by_key(distance)
    }

    /// Returns the amount columns: credit and debit if both exist, otherwise the best single column.
    pub fn amounts(&self) -> Vec<&Column> {
        match [Role::Credit, Role::Debit, Role::Amount].map(|role| self.best(role)) {
            [Some(credit), Some(debit), _] => vec![credit, debit],
            [credit, debit, amount] => amount.or(credit).or(debit).into_iter().collect(),
        }
    }
}
