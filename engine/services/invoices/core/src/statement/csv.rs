//! Reads bank statements exported as CSV.

use super::{Booking, MAX_LINES, is_reference, one_line};
use crate::{
    Date, Number, iban,
    table::{
        Currencies, DateOrder, Day, Figure, Mark, Marks, Record, Shape, SheetError, Table,
        split_brackets,
    },
    text::{Vocabulary, key, words},
};
use std::sync::LazyLock;

const SHAPE: Shape = Shape {
    score,
    missing,
    header: "a row that names the columns, such as `Date,Amount,Name,Reference`, unless it is camt.053, camt.054 or MT940",
    max_lines: MAX_LINES,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Date,
    Amount,
    Credit,
    Debit,
    Direction,
    /// The direction in some files, and the payment type in others.
    Type,
    Balance,
    Currency,
    Payer,
    Payee,
    Party,
    Iban,
    Account,
    Reference,
    Status,
    Text,
}

/// Known headers, stripped of currency. If two columns have the same role, the header listed first wins, but all text
/// columns are read.
static ROLES: LazyLock<Vocabulary<Role>> = LazyLock::new(|| {
    Vocabulary::new(&[
        (
            Role::Date,
            "booking date|booked|booked on|posting date|posted date|post date|entry date|completed date|date completed|buchungstag|buchungsdatum|buchung|date comptable|date de comptabilisation|date d'opération|date de l'opération|date opération|date op|transaction date|date|datum|payment date|value date|valuta|valutadatum|wertstellung|wert|date de valeur|date valeur",
        ),
        (
            Role::Amount,
            "amount|transaction amount|betrag|umsatz|buchungsbetrag|montant|montant de l'opération|gross|brutto|value",
        ),
        (
            Role::Credit,
            "credit|credits|credit amount|paid in|money in|in|deposit|deposits|haben|gutschrift|eingang|zahlungseingang|einnahme|einnahmen|montant crédit",
        ),
        (
            Role::Debit,
            "debit|debits|debit amount|paid out|money out|out|withdrawal|withdrawals|soll|belastung|lastschrift|ausgang|zahlungsausgang|ausgabe|ausgaben|montant débit",
        ),
        (
            Role::Direction,
            "debit/credit|credit/debit|d/c|c/d|dr/cr|cr/dr|credit debit indicator|debit credit indicator|indicator|direction|soll/haben|haben/soll|s/h|soll/haben-kennzeichen|kennzeichen|sens",
        ),
        (
            Role::Type,
            "type|transaction type|typ|umsatztyp|umsatzart|art",
        ),
        (
            Role::Balance,
            "balance|running balance|saldo|saldo nach buchung|kontostand|solde",
        ),
        (Role::Currency, "currency|ccy|währung|whg|devise|monnaie"),
        (
            Role::Payer,
            "payer|payer name|sender|sender name|from|debtor|zahlungspflichtiger|zahler|auftraggeber|absender|payeur|émetteur|donneur d'ordre",
        ),
        (
            Role::Payee,
            "payee|payee name|beneficiary|recipient|to|creditor|zahlungsempfänger|zahlungsempfänger*in|empfänger|begünstigter|bénéficiaire",
        ),
        (
            Role::Party,
            "counterparty|counterparty name|partner name|partner|payer/payee|payee/payer|name zahlungsbeteiligter|begünstigter/zahlungspflichtiger|auftraggeber/empfänger|empfänger/auftraggeber|auftraggeber/begünstigter|begünstigter/auftraggeber|empfänger/zahlungspflichtiger|name gegenkonto|contrepartie|nom de la contrepartie|tiers|name|nom|customer|kunde|client",
        ),
        (
            Role::Iban,
            "counterparty iban|counterparty account|partner iban|payer iban|iban zahlungsbeteiligter|iban gegenkonto|gegenkonto|gegeniban|iban contrepartie|kontonummer/iban|iban/kontonummer|iban|kontonummer|account number",
        ),
        (
            Role::Account,
            "auftragskonto|iban auftragskonto|iban auftraggeberkonto|own account|account|konto|compte|numéro de compte",
        ),
        (
            Role::Reference,
            "transaction id|bank reference|bankreferenz|transaktions-id|transaktionscode|transaktionsnummer|identifiant de transaction",
        ),
        (Role::Status, "status|state|info|statut|état"),
        (
            Role::Text,
            "reference|ref|payment reference|customer reference|end-to-end id|end-to-end reference|remittance information|remittance|description|transaction description|details|transaction details|narrative|memo|purpose|message|text|note|notes|comment|invoice|invoice number|verwendungszweck|vorgang/verwendungszweck|vwz|buchungstext|buchungsdetails|beschreibung|referenz|zahlungsreferenz|kundenreferenz|mitteilung|mitteilungen|avisierungstext|rechnungsnummer|libellé|libellé opération|libellé de l'opération|libellé simplifié|libellé complet|détail|détail de l'écriture|informations complémentaires|motif|communication|intitulé|objet",
        ),
    ])
});

/// Dutch headers. Used only if the other headers include no amount column, because recognising an extra column would
/// change line ids.
static DUTCH_ROLES: LazyLock<Vocabulary<Role>> = LazyLock::new(|| {
    Vocabulary::new(&[
        (Role::Date, "boekdatum|boekingsdatum|transactiedatum"),
        (Role::Amount, "bedrag|transactiebedrag"),
        (Role::Direction, "af bij|bij af|debet/credit|credit/debet"),
        (Role::Balance, "saldo na mutatie|saldo na trn"),
        (Role::Currency, "munt|muntsoort"),
        (Role::Party, "naam/omschrijving|naam tegenpartij|naam"),
        (Role::Iban, "tegenrekening|tegenrekening iban/bban"),
        (Role::Account, "rekening|rekeningnummer|iban/bban"),
        (
            Role::Text,
            "mededelingen|mededeling|omschrijving|betalingskenmerk",
        ),
    ])
});

/// Words in French, German and Dutch headers. These languages write the day first.
static DAY_FIRST: LazyLock<Vocabulary<()>> = LazyLock::new(|| {
    Vocabulary::new(&[(
        (),
        "montant|libellé|devise|solde|valeur|comptable|datum|buchungstag|buchungsdatum|betrag|umsatz|verwendungszweck|soll|haben|bedrag|omschrijving",
    )])
});

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    In,
    Out,
}

static DIRECTIONS: LazyLock<Vocabulary<Direction>> = LazyLock::new(|| {
    Vocabulary::new(&[
        (
            Direction::In,
            "c|cr|crdt|credit|in|incoming|deposit|h|haben|eingang|gutschrift|income|inflow|received|receipt|money in|paid in|einnahme|einnahmen|ein|einzahlung|zahlungseingang|geldeingang|zugang|recette|recettes|entrée|encaissement|reçu|bij|inkomsten",
        ),
        (
            Direction::Out,
            "d|dr|db|dbit|debit|out|outgoing|withdrawal|s|soll|ausgang|belastung|lastschrift|expense|expenses|outflow|sent|spent|spend|money out|paid out|direct debit|ausgabe|ausgaben|aus|auszahlung|abbuchung|zahlungsausgang|geldausgang|abgang|dépense|dépenses|sortie|décaissement|retrait|af|debet|uit|uitgave|uitgaven",
        ),
    ])
});

fn direction(cell: &str) -> Option<Direction> {
    match cell {
        "+" => Some(Direction::In),
        "-" => Some(Direction::Out),
        _ => DIRECTIONS.get(&key(cell)),
    }
}

/// The kinds of rows that are not bookings.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Label {
    Unbooked,
    Balance,
    /// A summary row if it has no date. With a date, the word may be a name.
    Total,
}

static LABELS: LazyLock<Vocabulary<Label>> = LazyLock::new(|| {
    Vocabulary::new(&[
        (
            Label::Unbooked,
            "pending|declined|failed|cancelled|canceled|reverted|vorgemerkt|umsatz vorgemerkt|offen|ausstehend|abgelehnt|en attente|en cours|refusé|annulé",
        ),
        (
            Label::Balance,
            "opening balance|closing balance|starting balance|beginning balance|ending balance|balance brought forward|balance carried forward|anfangssaldo|endsaldo|schlusssaldo|alter kontostand|neuer kontostand|solde initial|solde final|ancien solde|nouveau solde",
        ),
        (
            Label::Total,
            "total|totals|subtotal|sum|balance|summe|gesamt|gesamtsumme|saldo|kontostand|solde|totaux",
        ),
    ])
});

/// A column with a recognised header.
struct Column {
    index: usize,
    role: Role,
    rank: usize,
    currencies: Option<Currencies>,
}

/// The recognised columns, with the best match for each role first.
struct Columns(Vec<Column>);

impl Columns {
    fn of(header: &[String]) -> Columns {
        let columns = Columns::with(header, &[&ROLES]);
        match columns.amounts().is_empty() {
            true => Columns::with(header, &[&ROLES, &DUTCH_ROLES]),
            false => columns,
        }
    }

    fn with(header: &[String], vocabularies: &[&Vocabulary<Role>]) -> Columns {
        let parse = |(index, cell): (usize, &String)| {
            let (name, currencies) = Currencies::split_off(cell);
            let bare = key(split_brackets(&name).0);
            // `Betrag in EUR` leaves an `in`, and `Verwendungszweck 2` continues `Verwendungszweck 1`.
            let shorter = ["in", "en"].iter().find_map(|word| bare.strip_suffix(word));
            let shorter = shorter.unwrap_or(bare.trim_end_matches(|c: char| c.is_ascii_digit()));
            let (role, rank) = [&key(&name), &bare, shorter]
                .into_iter()
                .find_map(|key| vocabularies.iter().find_map(|roles| roles.ranked(key)))?;
            Some(Column {
                index,
                role,
                rank,
                currencies,
            })
        };
        let mut columns: Vec<Column> = header.iter().enumerate().filter_map(parse).collect();
        columns.sort_by_key(|column| {
            if column.role == Role::Text {
                0
            } else {
                column.rank
            }
        });
        Columns(columns)
    }

    fn all(&self, role: Role) -> impl Iterator<Item = &Column> {
        self.0.iter().filter(move |column| column.role == role)
    }

    fn best(&self, role: Role) -> Option<&Column> {
        self.all(role).next()
    }

    /// Returns the amount columns: credit and debit if both exist, otherwise the best single column.
    fn amounts(&self) -> Vec<&Column> {
        match [Role::Credit, Role::Debit, Role::Amount].map(|role| self.best(role)) {
            [Some(credit), Some(debit), _] => vec![credit, debit],
            [credit, debit, amount] => amount.or(credit).or(debit).into_iter().collect(),
        }
    }
}

fn score(header: &[String]) -> usize {
    let columns = Columns::of(header);
    let is_header = columns.best(Role::Date).is_some() && !columns.amounts().is_empty();
    if is_header { columns.0.len() } else { 0 }
}

fn missing(header: &[String]) -> Option<&'static str> {
    let columns = Columns::of(header);
    match (columns.best(Role::Date), columns.amounts().is_empty()) {
        (Some(_), true) => Some("the amounts, such as `Amount`, or `Credit` and `Debit`"),
        (None, false) => Some("the dates, such as `Date`"),
        _ => None,
    }
}

pub(super) fn read(bytes: &[u8]) -> Result<Vec<Booking>, SheetError> {
    let table = Table::read(bytes, &SHAPE)?;
    let columns = Columns::of(&table.header.cells);
    let mut reader = Reader::new(&table, &columns)?;
    let rows: Vec<&Record> = table
        .rows
        .iter()
        .filter(|row| reader.is_booking(row))
        .collect();
    reader.direction = reader.find_direction(&rows)?;
    rows.iter().map(|row| reader.booking(row)).collect()
}

/// Table-wide context for reading each row.
struct Reader<'a> {
    table: &'a Table,
    columns: &'a Columns,
    date: &'a Column,
    amounts: Vec<&'a Column>,
    /// The column that indicates whether a payment is incoming or outgoing.
    direction: Option<usize>,
    marks: Marks,
    order: Option<DateOrder>,
    /// Whether most cells in the debit column are negative.
    debits_are_signed: bool,
    /// The first IBAN above the header.
    account: Option<String>,
}

impl<'a> Reader<'a> {
    fn new(table: &'a Table, columns: &'a Columns) -> Result<Reader<'a>, SheetError> {
        let date = columns.best(Role::Date).expect("a header has a date");
        let amounts = columns.amounts();
        for column in amounts.iter().chain([&date]) {
            table.refuse_twin(column.index)?;
        }
        let numeric = amounts.iter().copied().chain(columns.all(Role::Balance));
        let marks = Marks::of(table, numeric.map(|column| column.index));
        let dates = columns
            .all(Role::Date)
            .flat_map(|column| table.column(column.index));
        let mut orders = dates.filter_map(|cell| Day::parse(cell)?.order());
        let mut header = table.header.filled().flat_map(words);
        let is_day_first = header.any(|word| DAY_FIRST.get(&word).is_some());
        let order = match orders.next() {
            Some(first) => orders.all(|order| order == first).then_some(first),
            // No country with a decimal comma writes the month first.
            None => {
                (is_day_first || marks.of_file == Some(Mark::Comma)).then_some(DateOrder::DayFirst)
            }
        };
        let signs = |column: &Column| {
            let numbers = table
                .column(column.index)
                .filter_map(|cell| Figure::parse(cell)?.value(Some(Mark::Point)));
            numbers.map(|number| number.cmp(&Number::ZERO) as i64)
        };
        Ok(Reader {
            table,
            columns,
            date,
            direction: None,
            amounts,
            marks,
            order,
            debits_are_signed: columns
                .best(Role::Debit)
                .is_some_and(|column| signs(column).sum::<i64>() < 0),
            account: table
                .titles
                .iter()
                .flat_map(Record::filled)
                .find_map(|cell| iban(cell).ok()),
        })
    }

    /// Finds the debit/credit indicator column by its header, or failing that by its cells.
    fn find_direction(&self, rows: &[&Record]) -> Result<Option<usize>, SheetError> {
        if let Some(column) = self.columns.best(Role::Direction) {
            return Ok(Some(column.index));
        }
        let [
            amount @ Column {
                role: Role::Amount, ..
            },
        ] = self.amounts[..]
        else {
            return Ok(None);
        };
        let is_negative = |row: &&Record| {
            let figure = row.get(amount.index).and_then(Figure::parse);
            figure
                .and_then(|it| it.value(Some(Mark::Point)))
                .is_some_and(|it| it < Number::ZERO)
        };
        let has_signs = rows.iter().any(is_negative);
        let role = |index| {
            self.columns
                .0
                .iter()
                .find(|it| it.index == index)
                .map(|it| it.role)
        };
        let mut indexes: Vec<usize> = (0..self.table.header.cells.len()).collect();
        indexes.sort_by_key(|index| role(*index) != Some(Role::Type));
        let mut doubt = None;
        for index in indexes {
            let said = |row: &Record| direction(row.cells.get(index)?);
            let says = |wanted| {
                rows.iter()
                    .copied()
                    .filter(move |row| said(row) == Some(wanted))
            };
            let (Some(first), None | Some(Role::Type | Role::Text | Role::Status)) =
                (says(Direction::Out).next(), role(index))
            else {
                continue;
            };
            let is_complete = rows.iter().all(|row| said(row).is_some());
            let has_both = says(Direction::In).next().is_some();
            let has_words = says(Direction::Out).any(|row| key(&row.cells[index]).len() > 2);
            if has_signs {
                // The collector of a direct debit receives the money.
                let is_method = |row: &Record| {
                    ["lastschrift", "directdebit"].contains(&key(&row.cells[index]).as_str())
                };
                let contradicts =
                    says(Direction::Out).all(|row| !is_negative(&row) && !is_method(row));
                doubt =
                    doubt.or((contradicts && has_words && is_complete).then_some((first, index)));
            } else if role(index) == Some(Role::Type)
                || (is_complete && has_both)
                || (has_words && role(index).is_none())
            {
                return Ok(Some(index));
            } else if has_words || (is_complete && first.get(index).is_some()) {
                doubt = doubt.or(Some((first, index)));
            }
        }
        let cause = "may indicate an outgoing payment, but the amount is not negative: add a minus sign to such amounts, or add a \
         column `Debit/Credit`";
        doubt.map_or(Ok(None), |(row, index)| {
            Err(self.table.error(row, index, cause))
        })
    }

    fn cells<'r>(&self, row: &'r Record, role: Role) -> impl Iterator<Item = &'r str> {
        self.columns
            .all(role)
            .filter_map(|column| row.get(column.index))
    }

    /// Returns false for notes, balances, totals and payments that are not booked.
    fn is_booking(&self, row: &Record) -> bool {
        let label = |cell: &str| LABELS.get(&key(cell));
        let date = row.get(self.date.index);
        if self
            .cells(row, Role::Status)
            .chain(date)
            .any(|cell| label(cell) == Some(Label::Unbooked))
        {
            return false;
        }
        let has_amount = self
            .amounts
            .iter()
            .any(|column| row.get(column.index).is_some());
        let starts_as_total = |cell: &str| {
            words(cell)
                .first()
                .is_some_and(|word| LABELS.get(word) == Some(Label::Total))
        };
        let is_balance = |cell: &str| label(cell) == Some(Label::Balance);
        // `Balance on 31.01.2027` contains a date but is not a booking.
        let day = date
            .filter(|cell| !starts_as_total(cell))
            .and_then(Day::parse);
        if day.is_none() || row.filled().count() == 1 {
            return has_amount
                && !row
                    .filled()
                    .any(|cell| starts_as_total(cell) || is_balance(cell));
        }
        let has_party = [Role::Payer, Role::Party]
            .iter()
            .any(|role| self.cells(row, *role).any(|name| !is_balance(name)));
        let is_one_sided = matches!(self.amounts[..], [only] if only.role != Role::Amount);
        (has_amount || !is_one_sided) && (has_party || !row.filled().any(is_balance))
    }

    fn booking(&self, row: &Record) -> Result<Booking, SheetError> {
        let (amount, currencies) = self.amount(row)?;
        let first = |role| self.cells(row, role).next();
        let parties = match amount < Number::ZERO {
            true => [Role::Payee, Role::Party, Role::Payer],
            false => [Role::Payer, Role::Party, Role::Payee],
        };
        let account = first(Role::Account).or(self.account.as_deref());
        Ok(Booking {
            account: account.unwrap_or_default().to_owned(),
            reference: first(Role::Reference)
                .filter(|text| is_reference(text))
                .map(str::to_owned),
            date: self.date(row)?,
            amount,
            currency: currencies.and_then(|currencies| currencies.only()),
            payer: parties
                .into_iter()
                .find_map(first)
                .map(|name| one_line([name])),
            iban: self.cells(row, Role::Iban).find_map(|cell| iban(cell).ok()),
            text: one_line(
                self.cells(row, Role::Text)
                    .filter(|text| is_reference(text)),
            ),
        })
    }

    fn date(&self, row: &Record) -> Result<Date, SheetError> {
        let wrong = |cause| self.table.error(row, self.date.index, cause);
        let day = row.get(self.date.index).and_then(Day::parse);
        let day =
            day.ok_or_else(|| wrong("is not a valid date such as 2027-01-31 or 31.01.2027"))?;
        day.date(self.order).ok_or_else(|| {
            wrong("may begin with the day or the month, and the other rows do not show which: write dates as 2027-01-31, or \
             export a longer period")
        })
    }

    /// Returns the signed amount, and the currencies consistent with the row and the header.
    fn amount(&self, row: &Record) -> Result<(Number, Option<Currencies>), SheetError> {
        let mut found: Option<(Number, &Column, String)> = None;
        for &column in &self.amounts {
            let Some((number, label)) = self.marks.read(self.table, row, column.index)? else {
                continue;
            };
            match found {
                Some(_) if number == Number::ZERO => {}
                Some((other, ..)) if other != Number::ZERO => {
                    return Err(self.table.error(
                        row,
                        column.index,
                        "is in the same row as a credit: a row must have only one amount",
                    ));
                }
                _ => found = Some((number, column, label)),
            }
        }
        let wrong = |column: &Column| {
            self.table.error(
                row,
                column.index,
                "is not a valid amount such as -1234.50 or 1.234,50 €",
            )
        };
        let (number, column, label) = found.ok_or_else(|| wrong(self.amounts[0]))?;
        let (in_cell, named) = (direction(&label), Currencies::of_sign(&label));
        if !label.is_empty() && in_cell.is_none() && named.is_none() {
            return Err(wrong(column));
        }
        let is_negated = match column.role {
            Role::Debit => !self.debits_are_signed,
            Role::Credit => false,
            _ => number > Number::ZERO && in_cell.or(self.direction(row)?) == Some(Direction::Out),
        };
        let currencies = self
            .currency(row, column)?
            .or(named)
            .or(column.currencies.clone());
        Ok((if is_negated { -number } else { number }, currencies))
    }

    fn direction(&self, row: &Record) -> Result<Option<Direction>, SheetError> {
        let Some(column) = self.direction else {
            return Ok(None);
        };
        let unknown = || {
            self.table.error(
                row,
                column,
                "is not a valid direction: enter `credit` or `debit`",
            )
        };
        let cell = row.cells.get(column).and_then(|cell| direction(cell));
        cell.map(Some).ok_or_else(unknown)
    }

    /// Reads the currency column nearest to the amount. Another one may belong to the balance.
    fn currency(&self, row: &Record, amount: &Column) -> Result<Option<Currencies>, SheetError> {
        let columns = self.columns.all(Role::Currency).map(|column| column.index);
        let nearest =
            columns.min_by_key(|index| (index.abs_diff(amount.index), *index < amount.index));
        let Some((index, cell)) = nearest.and_then(|index| Some((index, row.get(index)?))) else {
            return Ok(None);
        };
        let unknown = || {
            self.table
                .error(row, index, "is not a valid currency such as EUR")
        };
        Currencies::of_sign(cell).map(Some).ok_or_else(unknown)
    }
}
