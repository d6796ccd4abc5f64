//! Translates the balances of all currencies to the home currency.
//!
//! Assets and liabilities are valued at the rate of the report's date, and income, expenses and equity at the rate of the
//! day of each entry. The amount by which debits and credits then differ is the gain or loss from revaluation.

use super::{
    dated::closing_days,
    money,
    reports::{Books, Line, books},
    sums::sums,
    tables,
};
use holdfast_api::{Backend, Consistency, Problem, ProblemKind, RequestContext};
use holdfast_host::BoxFuture;
use holdfast_ledger_state::{
    Class, DAY, date_of,
    rates::{self, Rate, missing_rate},
};
use holdfast_money::{Currency, Date, Number};
use holdfast_tables::rejection::separated;
use std::collections::{BTreeMap, BTreeSet};

/// The prefix of the accounts through which money passes from one currency to another. They are part of the revaluation.
const CONVERSION: &str = "equity:conversion:";
/// The computed lines for the revaluation since the last closing entry, and until then.
const REVALUATION: &str = "income:currency-revaluation";
const CLOSED_REVALUATION: &str = "equity:currency-revaluation";
/// Stands for the end of a report without a date, which includes transactions that are dated in the future.
const LAST_DAY: u32 = u32::MAX;

/// The amounts of one foreign currency that documents have fixed in the home currency, such as the VAT of invoices.
pub trait FixedValues: Send + Sync + 'static {
    /// Returns, by account, the sum of such amounts until the end of a day, and its value in the home currency.
    fn until<'a>(
        &'a self,
        backend: &'a Backend,
        until: Date,
    ) -> BoxFuture<'a, Result<BTreeMap<String, [i128; 2]>, Problem>>;
}

/// The accounts of a ledger by id.
type Accounts = BTreeMap<u128, Line>;

fn too_large(line: &Line) -> Problem {
    let detail = format!("the balance of `{}` is too large to convert", line.name);
    Problem::new(ProblemKind::TooLarge, detail)
}

/// Returns debits minus credits.
fn balance(line: &Line) -> Result<i64, Problem> {
    let difference = line.debits.checked_signed_diff(line.credits);
    let balance = difference.and_then(|difference| i64::try_from(difference).ok());
    balance.ok_or_else(|| too_large(line))
}

fn with_balance(line: Line, balance: i128) -> Line {
    Line {
        debits: balance.max(0).unsigned_abs(),
        credits: balance.min(0).unsigned_abs(),
        ..line
    }
}

fn is_earnings(line: &Line) -> bool {
    matches!(line.class, Some(Class::Income | Class::Expense))
}

/// Returns whether an account is valued at the rates of its entries.
fn is_historical(line: &Line) -> bool {
    is_earnings(line) || line.class == Some(Class::Equity) && !line.name.starts_with(CONVERSION)
}

/// Returns the historical accounts that have entries between two readings, with the change of their balances.
fn changes<'a>(before: &Accounts, after: &'a Accounts) -> Result<Vec<(&'a Line, i64)>, Problem> {
    let mut changes = Vec::new();
    for line in after.values().filter(|line| is_historical(line)) {
        let old = before.get(&line.id);
        if old.map_or((0, 0), |old| (old.debits, old.credits)) != (line.debits, line.credits) {
            let change = balance(line)?.checked_sub(old.map_or(Ok(0), balance)?);
            changes.push((line, change.ok_or_else(|| too_large(line))?));
        }
    }
    Ok(changes)
}

/// Reads one ledger at several dates.
struct LedgerReader<'a> {
    context: &'a RequestContext<'a>,
    ledger: u32,
}

impl LedgerReader<'_> {
    async fn accounts(&self, day: u32, with_closings: bool) -> Result<Accounts, Problem> {
        let until = (day != LAST_DAY).then_some(day);
        let books = books(self.context, Some(self.ledger), until, with_closings).await?;
        Ok(Accounts::from_iter(
            books.lines.into_iter().map(|line| (line.id, line)),
        ))
    }
}

/// The translation of one foreign ledger.
struct Foreign<'a> {
    reader: LedgerReader<'a>,
    currency: Currency,
    home: Currency,
    /// The rates, ordered by date.
    rates: Vec<Rate>,
    /// The values of the historical accounts so far, in major units of the home currency. They are not rounded, so that
    /// they do not depend on how the days are split into ranges.
    values: BTreeMap<u128, Number>,
}

impl Foreign<'_> {
    /// Returns the rates that begin after a day, and the latest of the others if it applies on that day.
    fn rates_from(&self, day: u32) -> (Option<&Rate>, &[Rate]) {
        let date = date_of(day);
        let (earlier, later) =
            (self.rates).split_at(self.rates.partition_point(|rate| rate.date <= date));
        (earlier.last().filter(|rate| date <= rate.expires()), later)
    }

    /// Converts an amount to major units of the home currency.
    fn convert(&self, line: &Line, amount: i64, day: u32) -> Result<Number, Problem> {
        if amount == 0 {
            return Ok(Number::ZERO);
        }
        let missing = || missing_rate(self.currency, self.home, date_of(day));
        let rate = self.rates_from(day).0.ok_or_else(missing)?.rate;
        let value = self.currency.major(amount).0.checked_mul(rate.0);
        value.map(Number).ok_or_else(|| too_large(line))
    }

    fn add(&mut self, line: &Line, value: Number) -> Result<(), Problem> {
        let sum = self.values.entry(line.id).or_default();
        sum.0 = sum.0.checked_add(value.0).ok_or_else(|| too_large(line))?;
        Ok(())
    }

    /// Returns the last day of the first part of a range, unless the whole range has one rate or is one day.
    fn split(&self, first: u32, last: u32) -> Option<u32> {
        let day = |date: Date| u32::try_from(date.number()).unwrap_or(0);
        let (current, later) = self.rates_from(first);
        let within = later.partition_point(|rate| day(rate.date) <= last);
        if within > 0 {
            return Some(day(later[within / 2].date) - 1);
        }
        match current {
            Some(rate) => Some(day(rate.expires())).filter(|expires| *expires < last),
            // Without a rate, the error must name the first day that needs one.
            None => (first < last).then(|| first.midpoint(last)),
        }
    }

    /// Adds the entries from `first` to `last` other than closing entries, each at the rate of its day.
    ///
    /// Ranges without entries are skipped, so there are fewer reads than rates.
    async fn add_entries(&mut self, first: u32, last: u32) -> Result<(), Problem> {
        let mut before = match first.checked_sub(1) {
            Some(day) => self.reader.accounts(day, false).await?,
            None => Accounts::new(),
        };
        let mut first = first;
        let mut ends = vec![(last, self.reader.accounts(last, false).await?)];
        while let Some((last, after)) = ends.pop() {
            let changes = changes(&before, &after)?;
            if let Some(middle) = self.split(first, last).filter(|_| !changes.is_empty()) {
                let accounts = self.reader.accounts(middle, false).await?;
                ends.extend([(last, after), (middle, accounts)]);
                continue;
            }
            for (line, change) in changes {
                self.add(line, self.convert(line, change, first)?)?;
            }
            first = last.saturating_add(1);
            before = after;
        }
        Ok(())
    }

    /// Applies the closing entries of a day. They move the values of the accounts that they empty, not new ones at the
    /// rate of that day.
    async fn add_closing(
        &mut self,
        day: u32,
        closed: &mut BTreeMap<u128, i64>,
    ) -> Result<(), Problem> {
        let open = self.reader.accounts(day, false).await?;
        let all = self.reader.accounts(day, true).await?;
        let mut moved = Number::ZERO;
        let mut equity = Vec::new();
        for (line, total) in changes(&open, &all)? {
            let amount = total.saturating_sub(closed.insert(line.id, total).unwrap_or(0));
            if amount == 0 {
                continue;
            }
            if !is_earnings(line) {
                equity.push((line, amount));
                continue;
            }
            let value = if line.debits == line.credits {
                let value = self.values.get(&line.id).copied().unwrap_or_default();
                -self.home.major(self.round(line, value)?)
            } else {
                self.convert(line, amount, day)?
            };
            self.add(line, value)?;
            moved.0 = moved.0.saturating_add(value.0);
        }

        // Closing entries of one day may have different equity accounts. The largest takes the remainder.
        equity.sort_by_key(|(_, amount)| amount.unsigned_abs());
        if let Some((largest, _)) = equity.pop() {
            for (line, amount) in equity {
                let value = self.convert(line, amount, day)?;
                self.add(line, value)?;
                moved.0 = moved.0.saturating_add(value.0);
            }
            self.add(largest, -moved)?;
        }
        Ok(())
    }

    fn round(&self, line: &Line, value: Number) -> Result<i64, Problem> {
        self.home.round(value).ok_or_else(|| too_large(line))
    }

    /// Returns the accounts with their values in the home currency.
    async fn lines(
        mut self,
        cutoff: &Cutoff,
        fixed: &BTreeMap<String, [i128; 2]>,
    ) -> Result<Vec<Line>, Problem> {
        let mut first = 0;
        if cutoff.with_closings {
            let mut closed = BTreeMap::new();
            let LedgerReader { context, ledger } = self.reader;
            for day in closing_days(context, ledger, cutoff.closed_until()).await? {
                self.add_entries(first, day).await?;
                self.add_closing(day, &mut closed).await?;
                first = day + 1;
            }
        }
        self.add_entries(first, cutoff.last).await?;

        let accounts = self.reader.accounts(cutoff.last, cutoff.with_closings);
        let mut lines = Vec::new();
        for line in accounts.await?.into_values() {
            let balance = balance(&line)?;
            if line.name.starts_with(CONVERSION) {
                continue;
            }

            let value = if is_historical(&line) {
                self.values.get(&line.id).copied().unwrap_or_default()
            } else if let Some(&[amount, value]) = fixed.get(&line.name)
                && (amount != 0 || balance == 0)
            {
                // Other entries, such as a remittance in the foreign currency, take a proportional part of the value.
                let (Ok(value), Ok(amount)) = (i64::try_from(value), i64::try_from(amount)) else {
                    return Err(too_large(&line));
                };
                let value = self.home.major(value);
                if amount == balance {
                    value
                } else {
                    let share = value.share(balance, amount, self.home.exponent());
                    share.ok_or_else(|| too_large(&line))?
                }
            } else {
                self.convert(&line, balance, cutoff.valued_on)?
            };
            let value = self.round(&line, value)?;
            lines.push(with_balance(line, value.into()));
        }
        Ok(lines)
    }
}

/// The transactions that a report includes.
struct Cutoff {
    /// The last accounting date, or [`LAST_DAY`].
    last: u32,
    /// The day whose rates value assets and liabilities.
    valued_on: u32,
    with_closings: bool,
}

impl Cutoff {
    /// Returns the last day that may have a closing entry. Only days that are over can be closed.
    fn closed_until(&self) -> u32 {
        self.last.min(self.valued_on)
    }
}

/// Returns the accounts of all ledgers in the home currency, and the revaluation: the debit that balances them.
async fn translate(
    context: &RequestContext<'_>,
    home: Currency,
    cutoff: &Cutoff,
) -> Result<(Vec<Line>, i128), Problem> {
    let accounts = sums(context, 0, None).await?.accounts;
    let ledgers = BTreeSet::from_iter(accounts.iter().map(|account| account.ledger));
    let mut fixed = None;
    let mut lines = Vec::new();
    for ledger in ledgers {
        let reader = LedgerReader { context, ledger };
        let currency = money::currency(ledger).and_then(|currency| currency.code().parse().ok());
        if let Some(currency) = currency.filter(|currency| *currency != home) {
            if fixed.is_none() {
                fixed = Some(fixed_values(context, cutoff.last).await?);
            }
            let rates = tables(context, Consistency::Linearizable, move |reader| {
                rates::list(reader, Some(currency), None, usize::MAX >> 1)
            });
            let foreign = Foreign {
                reader,
                currency,
                home,
                rates: rates.await?,
                values: BTreeMap::new(),
            };
            lines.extend(foreign.lines(cutoff, fixed.get_or_insert_default()).await?);
            continue;
        }

        let accounts = reader.accounts(cutoff.last, cutoff.with_closings).await?;
        let mut accounts = accounts.into_values();
        if currency.is_some() {
            lines.extend(accounts.filter(|line| !line.name.starts_with(CONVERSION)));
        } else if let Some(line) =
            accounts.find(|line| line.class.is_some() && line.debits != line.credits)
        {
            let detail = format!(
                "`{}` has a balance in ledger {ledger}, which is not a currency, so it has no value in {home}",
                line.name
            );
            return Err(Problem::new(ProblemKind::WrongStatus, detail));
        }
    }

    let mut revaluation = 0;
    for line in &lines {
        revaluation -= i128::from(balance(line)?);
    }
    Ok((lines, revaluation))
}

async fn fixed_values(
    context: &RequestContext<'_>,
    last: u32,
) -> Result<BTreeMap<String, [i128; 2]>, Problem> {
    match context.parts.get::<Box<dyn FixedValues>>() {
        Some(source) => source.until(context.backend, date_of(last)).await,
        None => Ok(BTreeMap::new()),
    }
}

/// Reads the accounts of all currencies like [`books`], with their values in the home currency.
pub(super) async fn home_books(
    context: &RequestContext<'_>,
    until: Option<u32>,
    with_closings: bool,
) -> Result<Books, Problem> {
    super::ledger(context)?;
    let settings = tables(context, Consistency::Linearizable, |reader| {
        let home = separated(rates::require_home(reader))?;
        Ok((home, holdfast_ledger_state::closed_until(reader)?))
    });
    let (home, closed_until) = settings.await?;
    let home = home?;
    let today = (context.backend.host.unix_time().as_nanos() / DAY) as u32;
    let cutoff = Cutoff {
        last: until.unwrap_or(LAST_DAY),
        valued_on: until.unwrap_or(today),
        with_closings,
    };
    let (mut lines, revaluation) = translate(context, home, &cutoff).await?;

    // The revaluation has no account that a closing entry could empty, so it follows the home currency's closing entries.
    let mut closed = 0;
    let ledger = home.number().into();
    if with_closings
        && let Some(day) = closing_days(context, ledger, cutoff.closed_until())
            .await?
            .pop()
    {
        let cutoff = Cutoff {
            last: day,
            valued_on: day,
            with_closings,
        };
        closed = translate(context, home, &cutoff).await?.1;
    }

    // No account has these ids.
    for (id, name, amount) in [
        (0, REVALUATION, revaluation - closed),
        (u128::MAX, CLOSED_REVALUATION, closed),
    ] {
        let line = Line {
            id,
            name: name.to_owned(),
            class: Class::of_name(name),
            debits: 0,
            credits: 0,
        };
        lines.push(with_balance(line, amount));
    }
    lines.sort_by(|line, other| (line.class, &line.name).cmp(&(other.class, &other.name)));
    Ok(Books {
        lines,
        ledger: Some(ledger),
        closed_until,
    })
}
