//! Invoice arithmetic: computes lines, VAT and totals from quantities, prices and rates.

use crate::{Adjustment, Category, Gross, Line, NamedRate, Tax, TaxTotal, Totals};
use holdfast_money::{Currency, MAX_AMOUNT, Number, allocate, rounded, whole};
use rust_decimal::Decimal;
use std::collections::{BTreeMap, BTreeSet};

/// The maximum extra decimal places, beyond the currency's, of a net price derived from a gross price.
const PRICE_DECIMALS: u32 = 6;

/// An amount exceeds [`MAX_AMOUNT`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("an amount would have more than 15 digits")]
pub struct TooLarge;

/// Whether prices, discounts and charges include VAT.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Prices {
    /// VAT is added.
    #[default]
    Net,
    /// VAT is included.
    Gross,
}

/// The size of a discount or a charge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Size {
    /// A fixed amount in minor units.
    Amount(i64),
    /// A percentage of the line, or of the sum of the document's lines.
    Percent(Number),
}

/// A discount or a charge to compute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reduction {
    /// True for a charge, false for a discount.
    pub is_charge: bool,
    /// The reason.
    pub reason: Option<String>,
    /// The amount or percentage.
    pub size: Size,
    /// The VAT of a document-level discount or charge. If `None`, it is split across the lines' rates in proportion to
    /// their amounts.
    pub tax: Option<Tax>,
}

/// A line to compute.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Item {
    /// The texts, quantity, price and VAT. The amounts and adjustments are overwritten.
    pub line: Line,
    /// Line-level discounts and charges.
    pub reductions: Vec<Reduction>,
}

/// The inputs for computing a document's amounts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Basis {
    /// The currency.
    pub currency: Currency,
    /// Whether prices include VAT.
    pub prices: Prices,
    /// The lines.
    pub items: Vec<Item>,
    /// Document-level discounts and charges.
    pub reductions: Vec<Reduction>,
    /// The prepaid amount.
    pub prepaid: i64,
    /// The rounding increment for the payable amount, such as 5 for Swiss francs. 0 and 1 disable rounding.
    pub round_to: u32,
}

/// The amounts of a document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Computed {
    /// The lines.
    pub lines: Vec<Line>,
    /// Document-level discounts and charges, each with a single rate.
    pub adjustments: Vec<Adjustment>,
    /// The VAT breakdown, sorted by category, then by descending rate.
    pub taxes: Vec<TaxTotal>,
    /// The totals.
    pub totals: Totals,
}

type Key = (Category, Number);

/// Computes a document. VAT is rounded once per rate. With gross prices, the total is exactly the sum of the gross
/// amounts.
///
/// # Errors
/// [`TooLarge`]
pub fn compute(basis: Basis) -> Result<Computed, TooLarge> {
    compute_with(basis, &[])
}

/// Computes a document like [`compute`]. With net prices, each tax of a stacked rate is rounded separately.
///
/// # Errors
/// [`TooLarge`]
pub fn compute_with(basis: Basis, named: &[NamedRate]) -> Result<Computed, TooLarge> {
    let rates = rates(&basis);
    let lines = basis
        .items
        .into_iter()
        .map(|item| line(item, basis.currency));
    let mut lines = lines.collect::<Result<Vec<Line>, _>>()?;
    let mut adjustments = Vec::new();
    for reduction in &basis.reductions {
        adjustments.extend(spread(reduction, &lines)?);
    }
    let mut taxes = Vec::new();
    for (key, tax) in rates {
        let mut own = Rate {
            lines: lines
                .iter_mut()
                .filter(|line| line.tax.key() == key)
                .collect(),
            adjustments: adjustments
                .iter_mut()
                .filter(|entry| entry.tax.as_ref().is_some_and(|tax| tax.key() == key))
                .collect(),
            percent: tax.percent.0,
        };
        let (taxable, amount) = match basis.prices {
            Prices::Net => own.add_tax(NamedRate::find(named, &tax))?,
            Prices::Gross => own.take_tax_out(basis.currency)?,
        };
        taxes.push(TaxTotal {
            tax,
            taxable,
            amount,
        });
    }
    taxes.sort_by_key(|entry| (entry.tax.category, -entry.tax.percent));
    let totals = totals(&lines, &adjustments, &taxes, basis.prepaid, basis.round_to)?;
    Ok(Computed {
        lines,
        adjustments,
        taxes,
        totals,
    })
}

/// Returns each category and rate in a document, with the exemption reasons of its lines merged.
fn rates(basis: &Basis) -> BTreeMap<Key, Tax> {
    let of_lines = basis.items.iter().map(|item| &item.line.tax);
    let of_document = basis
        .reductions
        .iter()
        .filter_map(|reduction| reduction.tax.as_ref());
    let mut all: BTreeMap<Key, Vec<&Tax>> = BTreeMap::new();
    for tax in of_lines.chain(of_document) {
        all.entry(tax.key()).or_default().push(tax);
    }
    all.into_iter()
        .map(|(key, taxes)| (key, joined(&taxes)))
        .collect()
}

/// Merges exemption reasons, because the VAT breakdown has one entry per category. Differing codes are converted to
/// text.
fn joined(taxes: &[&Tax]) -> Tax {
    let explained = || {
        taxes
            .iter()
            .filter(|tax| tax.reason.is_some() || tax.reason_code.is_some())
    };
    let code = explained().next().and_then(|tax| tax.reason_code.clone());
    let reason_code =
        code.filter(|code| explained().all(|tax| tax.reason_code.as_ref() == Some(code)));
    let mut seen = BTreeSet::new();
    let reasons = explained().filter_map(|tax| {
        let code = tax.reason_code.as_deref().filter(|_| reason_code.is_none());
        tax.reason.as_deref().or(code)
    });
    let reasons: Vec<&str> = reasons.filter(|reason| seen.insert(*reason)).collect();
    Tax {
        reason: (!reasons.is_empty()).then(|| reasons.join("; ")),
        reason_code,
        ..without_reasons(taxes[0])
    }
}

fn without_reasons(tax: &Tax) -> Tax {
    Tax {
        category: tax.category,
        percent: tax.percent,
        ..Tax::default()
    }
}

fn sum(amounts: impl IntoIterator<Item = i64>) -> Result<i64, TooLarge> {
    let sum: i128 = amounts.into_iter().map(i128::from).sum();
    (sum.abs() <= MAX_AMOUNT.into())
        .then_some(sum as i64)
        .ok_or(TooLarge)
}

/// Returns `amount × part / of`, rounded.
fn share(amount: i64, part: Decimal, of: Decimal) -> Result<i64, TooLarge> {
    let product = Decimal::from(amount).checked_mul(part);
    let share = product.and_then(|product| product.checked_div(of));
    share.and_then(whole).ok_or(TooLarge)
}

/// Computes a discount or a charge on `base`.
fn adjustment(reduction: &Reduction, base: i64) -> Result<Adjustment, TooLarge> {
    let (percent, amount) = match reduction.size {
        Size::Amount(amount) => (None, sum([amount])?),
        Size::Percent(percent) => (Some(percent), share(base, percent.0, Decimal::ONE_HUNDRED)?),
    };
    Ok(Adjustment {
        is_charge: reduction.is_charge,
        reason: reduction.reason.clone(),
        percent,
        base: percent.map(|_| base),
        amount,
        ..Adjustment::default()
    })
}

fn signed(adjustment: &Adjustment) -> i64 {
    adjustment.sign() * adjustment.amount
}

fn line(
    Item {
        mut line,
        reductions,
    }: Item,
    currency: Currency,
) -> Result<Line, TooLarge> {
    // EN 16931 forbids negative prices (BR-27).
    if line.price < Number::ZERO {
        line.price = -line.price;
        line.quantity = -line.quantity;
    }
    let product = line.quantity.0.checked_mul(line.price.0).map(Number);
    let base = product
        .and_then(|product| currency.round(product))
        .ok_or(TooLarge)?;
    let adjustments = reductions
        .iter()
        .map(|reduction| adjustment(reduction, base));
    line.adjustments = adjustments.collect::<Result<_, _>>()?;
    line.amount = sum(line.adjustments.iter().map(signed).chain([base]))?;
    line.tax = without_reasons(&line.tax);
    line.gross = None;
    Ok(line)
}

/// Computes a document-level discount or charge, split into one part per applicable rate.
fn spread(reduction: &Reduction, lines: &[Line]) -> Result<Vec<Adjustment>, TooLarge> {
    if let Some(tax) = &reduction.tax {
        let total = adjustment(reduction, sum(lines.iter().map(|line| line.amount))?)?;
        let tax = Some(without_reasons(tax));
        return Ok(vec![Adjustment { tax, ..total }]);
    }
    let mut bases: BTreeMap<Key, (&Tax, i64)> = BTreeMap::new();
    for line in lines {
        let (_, base) = bases.entry(line.tax.key()).or_insert((&line.tax, 0));
        *base = sum([*base, line.amount])?;
    }
    // Rates with a negative sum get no share, unless no sum is positive.
    let sign = if bases.values().any(|(_, base)| *base > 0) {
        1
    } else {
        -1
    };
    let weights = bases
        .values()
        .map(|(_, base)| (sign * base).max(0).unsigned_abs());
    let weights: Vec<u64> = weights.collect();
    let total = adjustment(reduction, sum(bases.values().map(|(_, base)| *base))?)?;
    let is_mixed = total.percent.is_some() && bases.values().any(|(_, base)| *base < 0);
    let mut parts = Vec::new();
    for ((tax, base), amount) in bases.values().zip(allocate(total.amount, &weights)) {
        // A percentage of a negative amount is negative, which allocation cannot produce.
        let part = if is_mixed {
            adjustment(reduction, *base)?
        } else {
            Adjustment {
                amount,
                base: total.base.map(|_| *base),
                ..total.clone()
            }
        };
        let tax = Some((*tax).clone());
        parts.extend((part.amount != 0).then_some(Adjustment { tax, ..part }));
    }
    Ok(parts)
}

/// The lines and adjustments of one category and rate.
struct Rate<'a> {
    lines: Vec<&'a mut Line>,
    adjustments: Vec<&'a mut Adjustment>,
    percent: Decimal,
}

impl Rate<'_> {
    fn sum(&self) -> Result<i64, TooLarge> {
        let lines = self.lines.iter().map(|line| line.amount);
        sum(lines.chain(self.adjustments.iter().map(|adjustment| signed(adjustment))))
    }

    /// Returns the taxable amount and its VAT.
    fn add_tax(&self, named: Option<&NamedRate>) -> Result<(i64, i64), TooLarge> {
        let taxable = self.sum()?;
        let tax = match named.filter(|rate| !rate.parts.is_empty()) {
            Some(rate) => sum(rate.taxes_on(taxable))?,
            None => share(taxable, self.percent, Decimal::ONE_HUNDRED)?,
        };
        Ok((taxable, tax))
    }

    /// Converts gross amounts to net amounts that add up to the taxable amount. Returns the taxable amount and its VAT.
    fn take_tax_out(&mut self, currency: Currency) -> Result<(i64, i64), TooLarge> {
        let with_tax = Decimal::ONE_HUNDRED
            .checked_add(self.percent)
            .ok_or(TooLarge)?;
        let net = |gross| share(gross, Decimal::ONE_HUNDRED, with_tax);
        let gross = self.sum()?;
        let tax = share(gross, self.percent, with_tax)?;
        let lessen = |adjustment: &mut Adjustment| {
            let gross = adjustment.amount;
            adjustment.amount = net(gross)?;
            adjustment.gross = Some(gross);
            adjustment.base = adjustment.base.map(net).transpose()?;
            Ok(())
        };
        self.adjustments
            .iter_mut()
            .try_for_each(|adjustment| lessen(adjustment))?;
        let weights: Vec<u64> = self
            .lines
            .iter()
            .map(|line| u64::from(line.amount != 0 && line.quantity != Number::ZERO))
            .collect();
        for line in &mut self.lines {
            line.gross = Some(Gross {
                price: line.price,
                amount: line.amount,
            });
            line.amount = net(line.amount)?;
            line.adjustments.iter_mut().try_for_each(lessen)?;
        }
        // Each amount was rounded separately. Distribute the rounding difference over the lines with a non-zero amount
        // and quantity.
        let mut rest = gross - tax - self.sum()?;
        if !weights.contains(&1)
            && let Some(first) = self.adjustments.first_mut()
        {
            first.amount += first.sign() * std::mem::take(&mut rest);
        }
        for (line, cents) in self.lines.iter_mut().zip(allocate(rest, &weights)) {
            line.amount += cents;
            line.price = net_price(line, currency)?;
        }
        Ok((gross - tax, tax))
    }
}

/// Returns the price with the fewest decimal places that yields the line's net amount.
fn net_price(line: &Line, currency: Currency) -> Result<Number, TooLarge> {
    let base = line.amount - sum(line.adjustments.iter().map(signed))?;
    let exact = currency.major(base).0.checked_div(line.quantity.0);
    let exact = exact.unwrap_or_default().max(Decimal::ZERO);
    let mut prices = (0..=PRICE_DECIMALS).map(|more| rounded(exact, currency.exponent() + more));
    let fits = |price: &Decimal| {
        let product = price.checked_mul(line.quantity.0).map(Number);
        product.and_then(|product| currency.round(product)) == Some(base)
    };
    let finest = rounded(exact, currency.exponent() + PRICE_DECIMALS);
    Ok(Number(prices.find(fits).unwrap_or(finest)))
}

fn totals(
    lines: &[Line],
    adjustments: &[Adjustment],
    taxes: &[TaxTotal],
    prepaid: i64,
    round_to: u32,
) -> Result<Totals, TooLarge> {
    let of_kind = |is_charge| {
        let own = adjustments
            .iter()
            .filter(|entry| entry.is_charge == is_charge);
        sum(own.map(|entry| entry.amount))
    };
    let lines = sum(lines.iter().map(|line| line.amount))?;
    let discounts = of_kind(false)?;
    let charges = of_kind(true)?;
    let net = sum([lines, -discounts, charges])?;
    let tax = sum(taxes.iter().map(|entry| entry.amount))?;
    let total = sum([net, tax])?;
    let unrounded = sum([total, -sum([prepaid])?])?;
    let step = round_to.max(1);
    let payable = sum([share(unrounded, Decimal::ONE, step.into())? * i64::from(step)])?;
    Ok(Totals {
        lines,
        discounts,
        charges,
        net,
        tax,
        total,
        prepaid,
        rounding: payable - unrounded,
        payable,
    })
}
