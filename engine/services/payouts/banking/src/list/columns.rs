//! Selects the columns to read.

use super::{
    MAX_ROWS,
    words::{Header, Role, Word, is_of_payroll, names_amount, names_balance},
};
use holdfast_money::{
    iban,
    table::{Figure, Record, Shape, SheetError, Table},
};
use holdfast_text::key;

pub(super) const SHAPE: Shape = Shape {
    score,
    missing,
    header: "a row that names the columns, such as `Name,IBAN,Amount,Reference` or `Name,Routing number,Account number,Amount`",
    max_lines: MAX_ROWS,
    charset: holdfast_text::Charset::Detect,
};

fn roles(cells: &[String]) -> Vec<Role> {
    cells
        .iter()
        .filter_map(|cell| Some(Header::read(cell)?.role))
        .collect()
}

fn lacks(roles: &[Role]) -> Option<&'static str> {
    use Role::*;
    if !roles.iter().any(|role| role.is_payable()) {
        Some("the amount to pay, such as `Amount` or `Net pay`")
    } else if !roles
        .iter()
        .any(|role| matches!(role, Iban | Account | Recipient | Party | StaffNumber))
    {
        Some("the recipient's account, such as `IBAN`, `Account number` or `Recipient id`")
    } else {
        None
    }
}

fn score(cells: &[String]) -> usize {
    let roles = roles(cells);
    lacks(&roles).map_or(roles.len(), |_| 0)
}

fn missing(cells: &[String]) -> Option<&'static str> {
    let roles = roles(cells);
    lacks(&roles).filter(|_| roles.len() > 1)
}

/// Returns a cell without its leading text-marker apostrophe, or `None` if it is empty or a placeholder such as `n/a`.
pub(super) fn cell(row: &Record, column: usize) -> Option<&str> {
    let cell = row.get(column)?;
    // Keep the apostrophe in Dutch names such as `'t Hart`.
    let is_article = cell.starts_with("'t ") || cell.starts_with("'s-");
    let cell = cell
        .strip_prefix('\'')
        .filter(|_| !is_article)
        .unwrap_or(cell);
    let is_blank = |blank: &&str| blank.eq_ignore_ascii_case(cell);
    (!["", "n/a", "null", "notprovided"].iter().any(is_blank)).then_some(cell)
}

/// The selected columns.
pub(super) struct Columns<'a> {
    table: &'a Table,
    headers: Vec<Option<Header>>,
    /// The columns of each role, best match first.
    by_role: Vec<Vec<usize>>,
    pub amount: usize,
}

impl<'a> Columns<'a> {
    pub fn choose(table: &'a Table) -> Result<Columns<'a>, SheetError> {
        let headers: Vec<_> = table
            .header
            .cells
            .iter()
            .map(|text| Header::read(text))
            .collect();
        let mut known: Vec<_> = headers
            .iter()
            .enumerate()
            .filter_map(|(column, header)| Some((column, header.as_ref()?)))
            .collect();
        known.sort_by_key(|(_, header)| (!header.names_payee, header.rank));
        let mut by_role = vec![Vec::new(); Role::Own as usize + 1];
        for (column, header) in known {
            by_role[header.role as usize].push(column);
        }
        let mut columns = Columns {
            table,
            headers,
            by_role,
            amount: 0,
        };
        columns.choose_amount()?;
        columns.choose_account()?;
        columns.choose_name();
        columns.choose_rest()?;
        Ok(columns)
    }

    pub fn all(&self, role: Role) -> &[usize] {
        &self.by_role[role as usize]
    }

    pub fn has(&self, role: Role) -> bool {
        !self.all(role).is_empty()
    }

    pub fn header(&self, column: usize) -> Option<&Header> {
        self.headers[column].as_ref()
    }

    /// Returns the columns that are not read.
    pub fn unread(&self) -> impl Iterator<Item = usize> {
        let is_read = |column: &usize| {
            *column == self.amount || self.by_role.iter().any(|all| all.contains(column))
        };
        (0..self.headers.len()).filter(move |column| !is_read(column))
    }

    /// Returns the headers of the columns that are not read.
    pub fn ignored(&self) -> Vec<String> {
        self.unread()
            .filter_map(|column| self.table.header.get(column))
            .map(str::to_owned)
            .collect()
    }

    fn take(&mut self, role: Role) -> Vec<usize> {
        std::mem::take(&mut self.by_role[role as usize])
    }

    fn retain(&mut self, role: Role, keep: impl Fn(&Self, usize) -> bool) {
        let mut columns = self.take(role);
        columns.retain(|column| keep(self, *column));
        self.by_role[role as usize] = columns;
    }

    /// Reassigns the columns of one role to another.
    fn recast(&mut self, from: Role, to: Role) {
        let columns = self.take(from);
        self.by_role[to as usize].extend(columns);
    }

    fn names_payee(&self, column: usize) -> bool {
        self.header(column).is_some_and(|header| header.names_payee)
    }

    fn is_filled(&self, column: usize) -> bool {
        self.table.column(column).next().is_some()
    }

    fn is_constant(&self, column: usize) -> bool {
        let first = self.table.column(column).next();
        self.table.column(column).all(|cell| Some(cell) == first)
    }

    /// Returns the unrecognized columns whose headers satisfy `test`.
    pub fn unknown(&self, test: impl Fn(&str) -> bool) -> impl Iterator<Item = usize> {
        (0..self.headers.len()).filter(move |column| {
            self.header(*column).is_none() && test(&self.table.header.cells[*column])
        })
    }

    fn column_error(&self, column: usize, cause: impl AsRef<str>) -> SheetError {
        self.table.error(&self.table.header, column, cause)
    }

    /// Returns a column with an outstanding balance (possibly 0) that differs from the amount.
    fn other_balance(&self, role: Role, amount: usize) -> Option<usize> {
        if matches!(role, Role::ToPay | Role::NetPay) {
            return None;
        }
        let value = |row: &Record, column| Figure::parse(row.get(column)?)?.value(None);
        self.unknown(names_balance).find(|&column| {
            let differs = |row: &Record| {
                row.get(column) != row.get(amount)
                    && value(row, column).is_none_or(|left| Some(left) != value(row, amount))
            };
            self.table
                .column(column)
                .any(|cell| cell == "-" || Figure::parse(cell).is_some())
                && self.table.rows.iter().any(differs)
        })
    }

    /// Selects the amount column, and rejects the file if the choice is ambiguous.
    fn choose_amount(&mut self) -> Result<(), SheetError> {
        use Role::*;
        const ADVICE: &str = "name the column that is to be paid `Amount to pay`";
        let table = self.table;
        let roles = [ToPay, Due, NetPay, Amount, Total, Net, Gross, Part];
        let mut found: Vec<(Role, usize)> = roles
            .iter()
            .flat_map(|role| self.take(*role).into_iter().map(|column| (*role, column)))
            .collect();
        let has_numbers = |column: &usize| {
            table.column(*column).any(|cell| {
                Figure::parse(cell).is_some() && cell.contains(|c| matches!(c, '1'..='9'))
            })
        };
        if found.iter().any(|(_, column)| has_numbers(column)) {
            found.retain(|(role, column)| {
                has_numbers(column) || *role <= NetPay && self.is_filled(*column)
            });
        }
        let has_vat = self.take(Vat).iter().any(has_numbers);
        let is_payroll = table.header.filled().any(is_of_payroll);
        let taxes = Taxes {
            has_vat,
            is_payroll,
        };
        let left = contenders(&found, taxes);
        let (role, amount) = left[0];
        let mut alternatives: Vec<usize> = left[1..].iter().map(|(_, column)| *column).collect();
        let deductions = self.take(Deduction);
        if !matches!(role, ToPay | Due | NetPay | Net) {
            alternatives.extend(
                self.unknown(names_amount)
                    .chain(deductions)
                    .filter(has_numbers),
            );
        }
        let currency = |column| {
            self.header(column)
                .and_then(|header| header.currency.as_ref())
        };
        let differs = |other: &usize| {
            left.contains(&(Part, *other))
                || currency(*other).is_some_and(|own| currency(amount) != Some(own))
                || table
                    .rows
                    .iter()
                    .any(|row| row.get(*other) != row.get(amount))
        };
        let balance = self.other_balance(role, amount);
        if let Some(alternative) = alternatives.into_iter().find(differs).or(balance) {
            let name = &table.header.cells[amount];
            return Err(self.column_error(alternative, format!("makes it ambiguous whether `{name}` is the amount to pay: remove one of them, or {ADVICE}")));
        }
        if role == Net && has_vat || role == Gross && is_payroll {
            return Err(
                self.column_error(amount, format!("may be the amount before taxes: {ADVICE}"))
            );
        }
        self.amount = amount;
        Ok(())
    }

    /// Drops account columns that may hold the payer's or bookkeeping accounts, and rejects ambiguous ones.
    fn choose_account(&mut self) -> Result<(), SheetError> {
        use Role::*;
        let table = self.table;
        let has_ibans = |column: &usize| table.column(*column).any(|cell| iban(cell).is_ok());
        if self.has(Iban) && !self.has(Routing) && !self.has(BankCode) {
            self.retain(Account, |_, column| has_ibans(&column));
        }
        let is_named = |roles: &[Role]| {
            roles
                .iter()
                .flat_map(|role| self.all(*role))
                .any(|column| self.names_payee(*column))
        };
        let is_us = self.has(Routing) || self.has(BankCode);
        let iban_is_named = is_named(&[Iban]);
        let account_is_named = is_named(&[Account]);
        let named = [
            (Iban, iban_is_named),
            (Account, account_is_named || iban_is_named && !is_us),
            (Bic, is_named(&[Bic])),
            (Routing, is_named(&[Routing])),
        ];
        for (role, is_named) in named {
            self.retain(role, |columns, column| {
                !is_named || columns.names_payee(column)
            });
        }
        let other_iban = self
            .unknown(|header| key(header).contains("iban"))
            .find(has_ibans);
        if let Some(column) = other_iban.filter(|_| !iban_is_named && !account_is_named) {
            return Err(self.column_error(
                column,
                "also contains IBANs: remove it, or name the correct column `Recipient IBAN`",
            ));
        }
        if let [column] = *self.all(Account)
            && !account_is_named
            && (self.has(Recipient) || self.has(Party))
            && table.column(column).nth(1).is_some()
            && self.is_constant(column)
            && [Recipient, Party]
                .iter()
                .flat_map(|role| self.all(*role))
                .any(|party| !self.is_constant(*party))
        {
            return Err(self.column_error(column, "is the same for all recipients, so it may be your own account: name it `Payer account` or `Recipient account`"));
        }
        Ok(())
    }

    /// Decides which columns hold names and which hold stored recipient ids.
    fn choose_name(&mut self) {
        use Role::*;
        let has_accounts = self.has(Iban) || self.has(Account);
        // A name that is the same in all rows may be the payer's.
        let has_name = [Party, Name, LastName].iter().any(|role| self.has(*role));
        for role in [Holder, Company] {
            self.retain(role, |columns, column| {
                !has_name || columns.names_payee(column) || !columns.is_constant(column)
            });
        }
        let is_id = |column: &usize| {
            key(&self.table.header.cells[*column]) == "recipient"
                && self.table.column(*column).all(|cell| !cell.contains(' '))
        };
        let has_ids = self.all(Party).iter().all(is_id) && (self.has(Name) || self.has(LastName));
        if !self.has(Recipient) && (!has_accounts || has_ids) {
            if !has_accounts && self.has(StaffNumber) {
                self.recast(StaffNumber, Recipient);
            } else {
                self.recast(Party, Recipient);
            }
        }
        self.take(StaffNumber);
        if self.has(Party)
            || self
                .all(Name)
                .iter()
                .any(|column| self.names_payee(*column))
        {
            let is_split = self.has(FirstName) != self.has(LastName);
            self.retain(Name, |columns, column| {
                is_split || columns.names_payee(column)
            });
        }
        // `Name` next to `Vorname` is the last name, and `Nombre` next to `Apellidos` is the first name.
        match (self.has(FirstName), self.has(LastName)) {
            (true, false) => self.recast(Name, LastName),
            (false, true) => self.recast(Name, FirstName),
            _ => {}
        }
        self.recast(Party, Name);
    }

    /// Keeps the best column for each single-valued role, and rejects the file if the choice is ambiguous.
    fn choose_rest(&mut self) -> Result<(), SheetError> {
        use Role::*;
        self.take(Own);
        // Without address columns, `State` means the payment status.
        if ![Street, Postcode, Town, Country]
            .iter()
            .any(|role| self.has(*role))
        {
            let is_status = |columns: &Self, column| {
                columns.table.column(column).any(|cell| {
                    Word::of(cell).is_some_and(|word| matches!(word, Word::Open | Word::Closed))
                })
            };
            self.retain(Region, is_status);
            self.recast(Region, Status);
        }
        self.recast(LocalDate, Date);
        // A bare `Date` next to an invoice number is the invoice date.
        let is_bare = |columns: &Self, column: usize| {
            matches!(
                &*key(&columns.table.header.cells[column]),
                "date" | "datum" | "fecha"
            )
        };
        let has_better =
            self.has(Invoice) || self.all(Date).iter().any(|column| !is_bare(self, *column));
        self.retain(Date, |columns, column| {
            !has_better || !is_bare(columns, column)
        });
        for role in [
            Id, Recipient, Iban, Account, Bic, Routing, BankCode, Holder, Name, Reference, Date,
            Rail,
        ] {
            self.retain(role, |columns, column| columns.is_filled(column));
            let Some((&best, others)) = self.all(role).split_first() else {
                continue;
            };
            self.table.reject_duplicate(best)?;
            let conflicts = |other: &&usize| {
                self.table.rows.iter().any(|row| {
                    cell(row, best)
                        .zip(cell(row, **other))
                        .is_some_and(|(left, other)| left != other)
                })
            };
            if matches!(role, Holder | Name | Reference | Date) {
                self.retain(role, |_, column| column == best);
            } else if let Some(other) = others.iter().find(conflicts) {
                let name = &self.table.header.cells[best];
                return Err(self.column_error(
                    *other,
                    format!(
                        "means the same as `{name}`, but has different values: remove one of them"
                    ),
                ));
            }
        }
        Ok(())
    }
}

/// Hints for deciding whether `Gross` or `Net` is the amount to pay.
struct Taxes {
    has_vat: bool,
    is_payroll: bool,
}

/// Returns the amount columns that no other column clearly outranks. At least one remains.
fn contenders(found: &[(Role, usize)], taxes: Taxes) -> Vec<(Role, usize)> {
    use Role::*;
    let Taxes {
        has_vat,
        is_payroll,
    } = taxes;
    let has = |role| found.iter().any(|(own, _)| *own == role);
    let loses = |role| match role {
        ToPay => false,
        _ if has(ToPay) => true,
        Total => has(Due) || has(NetPay),
        Gross => has(Due) || has(NetPay) || is_payroll && !has_vat && has(Net),
        Net => has(Due) || has_vat && !is_payroll && (has(Gross) || has(Total)),
        Part => has(Due) || has(NetPay) || has(Total) || has(Net),
        _ => false,
    };
    found
        .iter()
        .copied()
        .filter(|(role, _)| !loses(*role))
        .collect()
}
