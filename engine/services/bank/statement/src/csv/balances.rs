//! Checks the rows of a table against its balances, and turns its fees into lines.

use super::{
    rows::Reader,
    symbols::parse_currency,
    words::{Direction, GROSS, LABELS, Label, Role, direction, is_among},
};
use crate::{Balance, Line, Statement, values::check_balances};
use holdfast_money::{
    Currency, Date, Number,
    table::{Record, SheetError},
};
use holdfast_text::key;
use std::collections::{BTreeMap, BTreeSet};

/// A row's change to the balance, and the balance that the row states. Sums of a million rows exceed 64 bits.
#[derive(Clone, Copy)]
struct Step {
    index: usize,
    date: Date,
    change: i128,
    balance: Option<i128>,
}

/// A row that contradicts the rows before it, and the balance that they give.
struct Mismatch {
    index: usize,
    expected: i128,
}

/// Returns the opening balance if each stated balance follows from the steps before it, and else the first that does not.
fn follow(steps: impl Iterator<Item = Step>) -> Result<Option<i128>, Mismatch> {
    let mut opening = None;
    let mut sum = 0;
    for step in steps {
        sum += step.change;
        if let Some(balance) = step.balance {
            let expected = *opening.get_or_insert(balance - sum) + sum;
            if balance != expected {
                let index = step.index;
                return Err(Mismatch { index, expected });
            }
        }
    }
    Ok(opening)
}

/// Returns the opening balances with which steps of an unknown order explain their balances.
fn possible_openings(steps: &[Step]) -> BTreeSet<i128> {
    let mut openings = BTreeSet::new();
    openings.extend(follow(steps.iter().copied()).ok().flatten());
    openings.extend(follow(steps.iter().rev().copied()).ok().flatten());

    // Some banks repeat the closing balance in each row.
    let sum: i128 = steps.iter().map(|step| step.change).sum();
    let stated = BTreeSet::from_iter(steps.iter().filter_map(|step| step.balance));
    if stated.len() == 1 {
        openings.extend(stated.first().map(|closing| closing - sum));
    }

    // In any order, each balance but the last is the one before another row, and all rows are connected.
    let mut neighbours = BTreeMap::<i128, Vec<i128>>::new();
    let mut counts = BTreeMap::<i128, i64>::new();
    for step in steps {
        let Some(balance) = step.balance else {
            return openings;
        };
        let before = balance - step.change;
        *counts.entry(before).or_default() += 1;
        *counts.entry(balance).or_default() -= 1;
        neighbours.entry(before).or_default().push(balance);
        neighbours.entry(balance).or_default().push(before);
    }
    let mut reached = Vec::from_iter(stated.first().copied());
    while let Some(balance) = reached.pop() {
        reached.extend(neighbours.remove(&balance).unwrap_or_default());
    }
    if !neighbours.is_empty() {
        return openings;
    }
    match counts.values().map(|count| count.abs()).sum() {
        0 => openings.extend(counts.keys()),
        2_i64 => openings.extend(
            counts
                .iter()
                .find(|(_, count)| **count > 0)
                .map(|(opening, _)| opening),
        ),
        _ => {}
    }
    openings
}

/// Checks the balances. Returns the opening balance if they determine it.
fn opening(steps: &[Step]) -> Result<Option<i128>, Mismatch> {
    let reversed = Vec::from_iter(steps.iter().rev().copied());
    let chains = [steps, &reversed].into_iter();
    let chains = chains.filter(|steps| steps.is_sorted_by_key(|step| step.date));
    let mut openings =
        BTreeSet::from_iter(chains.filter_map(|steps| follow(steps.iter().copied()).ok()?));

    // The rows of a day may be in any order.
    let is_newest_first =
        (steps.first().zip(steps.last())).is_some_and(|(first, last)| first.date > last.date);
    let mut sorted = if is_newest_first {
        reversed
    } else {
        steps.to_vec()
    };
    sorted.sort_by_key(|step| step.date);
    if openings.is_empty() {
        let mut common: Option<BTreeSet<i128>> = None;
        let mut sum = 0;
        for day in sorted.chunk_by(|step, next| step.date == next.date) {
            if day.iter().any(|step| step.balance.is_some()) {
                let own = possible_openings(day).into_iter().map(|start| start - sum);
                let own =
                    own.filter(|opening| common.as_ref().is_none_or(|all| all.contains(opening)));
                common = Some(own.collect());
            }
            sum += day.iter().map(|step| step.change).sum::<i128>();
        }
        openings = common.unwrap_or_default();
    }

    // The balances may also follow another date than the booking date.
    if openings.is_empty() && possible_openings(steps).is_empty() {
        follow(sorted.into_iter())?;
    }
    // A lone balance among several rows need not be a running balance.
    let stated = steps.iter().filter(|step| step.balance.is_some()).count();
    let is_certain = openings.len() == 1 && stated >= steps.len().min(2);
    Ok(openings.pop_first().filter(|_| is_certain))
}

/// Reads a balance, unless it is missing or unreadable.
fn balance_in(reader: &Reader, row: &Record, role: Role, currency: Currency) -> Option<i64> {
    let column = reader.columns.best(role)?;
    let (number, label) = reader.marks.read(reader.table, row, column.index).ok()??;
    let is_overdrawn = number > Number::ZERO && direction(&label) == Some(Direction::Out);
    currency.exact(if is_overdrawn { -number } else { number })
}

/// Reads the sum of a row's fees, with the sign that the file gives it.
fn fee(reader: &Reader, row: &Record, currency: Currency) -> Result<i64, SheetError> {
    let mut sum = 0;
    for column in reader.columns.all(Role::Fee) {
        let cell = reader.marks.read(reader.table, row, column.index)?;
        let Some((number, label)) = cell.filter(|(number, _)| *number != Number::ZERO) else {
            continue;
        };
        let named = parse_currency(&label).or_else(|| column.currencies.clone());
        let is_foreign = named.map_or(!label.is_empty(), |named| !named.allows(currency));
        let amount = currency.exact(number).filter(|_| !is_foreign);
        let cause = || {
            reader
                .table
                .error(row, column.index, format!("is not an amount in {currency}"))
        };
        sum += amount.ok_or_else(cause)?;
    }
    Ok(sum)
}

/// The rows of one account and currency.
pub(super) struct Rows<'a> {
    pub reader: &'a Reader<'a>,
    /// The statement, with a line for each record.
    pub statement: Statement,
    pub records: Vec<&'a Record>,
}

impl Rows<'_> {
    /// Adds the fees and the balances to the statement.
    pub fn finish(mut self) -> Result<Statement, SheetError> {
        let currency = self.statement.currency;
        let fees = self
            .records
            .iter()
            .map(|row| fee(self.reader, row, currency));
        let mut fees = fees.collect::<Result<Vec<i64>, _>>()?;
        let factor = self.fee_factor(&fees)?;
        for fee in &mut fees {
            *fee *= factor;
        }
        let opening = self.opening(&fees)?;

        for (line, fee) in std::mem::take(&mut self.statement.lines)
            .into_iter()
            .zip(fees)
        {
            let charge = (fee != 0).then(|| {
                let parts = ["Fee", line.name.as_deref().unwrap_or_default(), &line.text];
                Line {
                    reference: line.reference.clone(),
                    text: Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty()))
                        .join(": "),
                    is_charge: true,
                    ..Line::new(line.date, fee)
                }
            });
            self.statement
                .lines
                .extend([line].into_iter().chain(charge));
        }

        let amounts = self
            .statement
            .lines
            .iter()
            .map(|line| i128::from(line.amount));
        let closing = opening.map(|opening| opening + amounts.sum::<i128>());
        let [opening, closing] = [opening, closing].map(|amount| i64::try_from(amount?).ok());
        if let Some((opening, closing)) = opening.zip(closing) {
            set_balances(&mut self.statement, opening, closing);
        }
        Ok(self.statement)
    }

    /// Returns the factor that turns the fee column into a change of the balance. It is 0 if the amounts include the fees.
    fn fee_factor(&self, fees: &[i64]) -> Result<i64, SheetError> {
        let columns = self.reader.columns;
        let first = fees.iter().position(|fee| *fee != 0);
        let Some((first, column)) = first.zip(columns.best(Role::Fee)) else {
            return Ok(0);
        };

        // Most fees are costs, whichever sign the file gives them.
        let cost = if fees.iter().map(|fee| fee.signum()).sum::<i64>() < 0 {
            1
        } else {
            -1
        };
        let is_gross = columns
            .amounts()
            .iter()
            .any(|amount| is_among(&amount.name, GROSS));
        let is_additional = column.is_mapped || is_gross;
        let mut factors = vec![cost, -cost];
        factors.extend((!column.is_mapped).then_some(0));

        let currency = self.statement.currency;
        let gives_net = |factor: &i64| {
            let mut rows = self.records.iter().zip(&self.statement.lines).zip(fees);
            rows.all(|((row, line), fee)| {
                *fee == 0
                    || balance_in(self.reader, row, Role::Net, currency)
                        == Some(line.amount + factor * fee)
            })
        };
        if let Some(factor) = factors.iter().copied().find(gives_net) {
            return Ok(factor);
        }

        let check =
            |factor: i64| self.opening(&Vec::from_iter(fees.iter().map(|fee| factor * fee)));
        factors.retain(|factor| check(*factor).is_ok());
        match factors[..] {
            [only] => Ok(only),
            // The caller reports the row that contradicts the balances.
            [] => Ok(cost),
            [best, ..] if is_additional => Ok(best),
            _ => {
                let name = self
                    .reader
                    .table
                    .header
                    .get(column.index)
                    .unwrap_or_default();
                let cause = format!(
                    "may or may not be part of the amount, and no balance shows which: set `columns` to `fee={name}` if it \
                     is charged in addition, or else to `ignore={name}`"
                );
                Err(self
                    .reader
                    .table
                    .error(self.records[first], column.index, cause))
            }
        }
    }

    /// Checks the running balances, given each row's fee. Returns the opening balance if they determine it.
    fn opening(&self, fees: &[i64]) -> Result<Option<i128>, SheetError> {
        let reader = self.reader;
        let currency = self.statement.currency;
        let Some(column) = reader.columns.best(Role::Balance) else {
            return Ok(None);
        };
        let steps = |sign: i128| {
            let step = |(index, line): (usize, &Line)| Step {
                index,
                date: line.date,
                change: i128::from(line.amount + fees[index]),
                balance: balance_in(reader, self.records[index], Role::Balance, currency)
                    .map(|balance| sign * i128::from(balance)),
            };
            Vec::from_iter(self.statement.lines.iter().enumerate().map(step))
        };

        // A card's balance is usually the debt. That is distinguishable from wrong signs only if the directions are explicit.
        let sign = i128::from(balance_sign(reader));
        let mismatch = match opening(&steps(sign)) {
            Ok(opening) => return Ok(opening),
            Err(mismatch) => mismatch,
        };
        if reader.has_explicit_direction()
            && let Ok(opening) = opening(&steps(-sign))
        {
            return Ok(opening);
        }

        let expected = i64::try_from(sign * mismatch.expected);
        let cause = format!(
            "contradicts the amounts, which give a balance of {}: check for a missing row, sign or fee. If rows were left \
             out on purpose, set `columns` to `ignore={}`",
            expected.map_or("too much".to_owned(), |amount| currency.show(amount)),
            reader.table.header.get(column.index).unwrap_or_default()
        );
        Err(reader
            .table
            .error(self.records[mismatch.index], column.index, cause))
    }
}

fn set_balances(statement: &mut Statement, opening: i64, closing: i64) {
    let dates = statement.lines.iter().map(|line| line.date);
    let balance = |amount, date: Option<Date>| {
        Some(Balance {
            amount,
            date: date?,
        })
    };
    statement.opening = balance(opening, dates.clone().min());
    statement.closing = balance(closing, dates.max());
}

/// Returns -1 if the amounts are a card's charges, so that its balances are debts.
fn balance_sign(reader: &Reader) -> i64 {
    if reader.columns.amounts()[0].is_inverted {
        -1
    } else {
        1
    }
}

/// Checks a statement against rows such as `Opening balance` and `Closing balance`, if there is one of each among
/// `others`, and takes its balances from them.
pub(super) fn check_labelled(
    reader: &Reader,
    others: &[&Record],
    statement: &mut Statement,
) -> Result<(), SheetError> {
    let currency = statement.currency;
    let find = |label| {
        let has_label = |row: &&&Record| {
            row.filled()
                .any(|cell| LABELS.get(&key(cell)) == Some(label))
        };
        let [row] = Vec::from_iter(others.iter().filter(has_label))[..] else {
            return None;
        };
        let amount = || currency.exact(reader.amount(row).ok()?.number);
        let stated = balance_in(reader, row, Role::Balance, currency);
        let stated = stated.map(|balance| balance_sign(reader) * balance);
        Some((row.number, stated.or_else(amount)?))
    };
    let Some(((_, opening), (row, closing))) = find(Label::Opening).zip(find(Label::Closing))
    else {
        return Ok(());
    };

    // If the rows cancel out, both signs pass the check. The running balances then decide.
    let is_opposite = reader.has_explicit_direction()
        && opening != 0
        && (statement.opening.as_ref()).is_some_and(|known| known.amount == -opening);
    let sign = if is_opposite { -1 } else { 1 };
    set_balances(statement, sign * opening, sign * closing);
    let checked = check_balances(statement);
    if checked.is_err() && reader.has_explicit_direction() {
        // The balances of a card may be its debt.
        set_balances(statement, -sign * opening, -sign * closing);
        if check_balances(statement).is_ok() {
            return Ok(());
        }
    }
    checked.map_err(|cause| SheetError::of_row(row, cause.to_string()))
}
