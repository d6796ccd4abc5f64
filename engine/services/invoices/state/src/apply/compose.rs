//! Builds a draft's document from the records, without writing anything.

use super::{ApplyContext, supplement::distinct_rates};
use crate::{
    store::{self, FullDocument},
    types::{
        Customer, Draft, DraftAdjustment, DraftLine, Money, Product, RateName, RateRecord, TaxRate,
        category_named,
    },
};
use holdfast_invoice::{
    Basis, Category, Computed, Document, Item, Kind, Language, Line, NamedRate, Payment, Prices,
    Reduction, Size, Tax, compute_with,
};
use holdfast_money::{Currency, Date, Number};
use holdfast_tables::rejection::{Applied, invalid};
use std::cell::RefCell;

const DUE_DAYS: u32 = 30;
/// The unit code for countable items.
pub(super) const COUNT_UNIT: &str = "C62";

/// The settings that apply to all lines of a document.
struct Setting<'a> {
    currency: Currency,
    language: Language,
    /// The date that determines the VAT rates.
    day: Date,
    /// The VAT that overrides a product's VAT.
    tax: Option<&'a RateName>,
    /// Whether rates from `set-rate` are booked under their ids, because the sale goes to another country.
    names_rates: bool,
    /// The standard rate of each line, discount and charge so far.
    rates: RefCell<Vec<NamedRate>>,
}

/// Returns true for a character that is invisible in a document.
pub(super) fn is_blank(letter: char) -> bool {
    letter.is_whitespace() || letter.is_control()
}

/// Returns the trimmed text, or `None` if it is blank.
pub(super) fn non_blank(text: &Option<String>) -> Option<String> {
    text.as_deref()
        .map(|text| text.trim_matches(is_blank))
        .filter(|text| !text.is_empty())
        .map(str::to_owned)
}

impl ApplyContext<'_, '_> {
    pub(super) fn customer(&self, id: &str) -> Applied<Customer> {
        let unknown = || {
            invalid(format!(
                "`customer`: there is no customer `{id}`. `engine invoices set-customer` adds one"
            ))
        };
        store::record(self.tables(), id)?.ok_or_else(unknown)
    }

    pub(super) fn compose(&self, draft: &Draft) -> Applied<FullDocument> {
        self.compose_with(draft, &[], &[])
    }

    /// Builds a document without a number. `more` holds additional lines, which are computed with the others, and
    /// `earlier` the rates of the document that they come from.
    pub(super) fn compose_with(
        &self,
        draft: &Draft,
        more: &[Line],
        earlier: &[NamedRate],
    ) -> Applied<FullDocument> {
        let seller = &self.seller;
        let customer = self.customer(&draft.customer)?;
        if seller.name.is_none() {
            return Err(invalid(
                "BR-06: there is no seller yet. `engine invoices set-seller` sets it",
            ));
        }
        let issue_date = draft.issue_date.unwrap_or(self.today);
        let delivery_date = draft
            .delivery_date
            .or(draft.period.is_none().then_some(issue_date));
        let destination = draft.delivery_address.as_ref().map(|to| &to.country);
        let setting = Setting {
            currency: draft
                .currency
                .or(customer.currency)
                .or(seller.currency)
                .unwrap_or(Currency::EUR),
            language: draft
                .language
                .or(customer.language)
                .or(seller.language)
                .unwrap_or_default(),
            day: delivery_date
                .or(draft.period.map(|period| period.end))
                .unwrap_or(issue_date),
            tax: draft.tax.as_ref().or(customer.tax.as_ref()),
            names_rates: self.is_upgraded
                && destination.or(customer.country.as_ref()) != seller.country.as_ref(),
            rates: RefCell::default(),
        };
        let (computed, rates) = self.amounts(draft, more, earlier, &setting)?;
        let due_days = draft
            .due_days
            .or(customer.due_days)
            .or(seller.due_days)
            .unwrap_or(DUE_DAYS);
        let buyer = customer.party();
        let crosses_a_border = computed
            .taxes
            .iter()
            .any(|total| total.tax.category == Category::IntraCommunity);
        let document = Document {
            kind: Kind::Invoice,
            number: None,
            issue_date,
            due_date: Some(draft.due_date.unwrap_or(issue_date.plus(due_days.into()))),
            currency: setting.currency,
            language: setting.language,
            buyer_reference: non_blank(&draft.buyer_reference).or(customer.buyer_reference),
            order_reference: non_blank(&draft.order_reference),
            preceding: None,
            foreign: None,
            delivery_date,
            delivery_address: draft
                .delivery_address
                .clone()
                .or(crosses_a_border.then(|| buyer.address.clone())),
            period: draft.period,
            notes: [&draft.note, &seller.note]
                .into_iter()
                .filter_map(non_blank)
                .collect(),
            payment: Payment {
                terms: seller.terms.clone(),
                reference: None,
                iban: seller.iban.clone(),
                bic: seller.bic.clone(),
                account_name: seller.account_name.clone(),
            },
            seller: seller.party(),
            buyer,
            lines: computed.lines,
            adjustments: computed.adjustments,
            taxes: computed.taxes,
            totals: computed.totals,
        };
        Ok(FullDocument {
            supplement: self.supplement(&document, rates)?,
            document,
        })
    }

    fn amounts(
        &self,
        draft: &Draft,
        more: &[Line],
        earlier: &[NamedRate],
        setting: &Setting<'_>,
    ) -> Applied<(Computed, Vec<NamedRate>)> {
        let mut items = self.items(&draft.lines, setting)?;
        items.extend(more.iter().cloned().map(|line| Item {
            line,
            reductions: Vec::new(),
        }));
        let prepaid = draft
            .prepaid
            .map(|prepaid| Money::Major(prepaid.trimmed()).minor(setting.currency, "prepaid"));
        let basis = Basis {
            currency: setting.currency,
            prices: if draft.prices_include_tax {
                Prices::Gross
            } else {
                Prices::Net
            },
            items,
            reductions: self.reductions("", [&draft.discounts, &draft.charges], setting)?,
            prepaid: prepaid.transpose().map_err(invalid)?.unwrap_or(0),
            round_to: draft.round_to.unwrap_or(0).into(),
        };

        let mut rates = setting.rates.take();
        for rate in more
            .iter()
            .filter_map(|line| NamedRate::find(earlier, &line.tax))
        {
            if rates.iter().all(|own| own.percent != rate.percent) {
                rates.push(rate.clone());
            }
        }
        let rates = distinct_rates(rates)?;
        let computed = compute_with(basis, &rates).map_err(|error| invalid(error.to_string()))?;
        Ok((computed, rates))
    }

    fn items(&self, lines: &[DraftLine], setting: &Setting<'_>) -> Applied<Vec<Item>> {
        let lines = lines.iter().enumerate();
        lines
            .map(|(at, line)| self.item(&format!("lines[{at}]."), line, setting))
            .collect()
    }

    fn item(&self, path: &str, line: &DraftLine, setting: &Setting<'_>) -> Applied<Item> {
        let id = non_blank(&line.product);
        let name = non_blank(&line.name);
        let currency = setting.currency;
        let product = id
            .as_ref()
            .map(|id| store::record::<Product>(self.tables(), id));
        let product = match (product.transpose()?.flatten(), &id) {
            (None, Some(id)) if name.is_none() || line.price.is_none() => {
                return Err(invalid(format!(
                    "`{path}product`: there is no product `{id}`. Add it with `engine invoices set-product`, or give the line a name and a price"
                )));
            }
            (product, _) => product.unwrap_or_default(),
        };
        let (name, description) = match (
            name.or(product.name),
            non_blank(&line.description).or(product.description),
        ) {
            (Some(name), description) => (name, description),
            (None, Some(description)) => (description, None),
            (None, None) => {
                return Err(invalid(format!(
                    "`{path}name`: BR-25: a line needs a name, or a product"
                )));
            }
        };
        let listed = product
            .prices
            .and_then(|prices| prices.get(currency.code()).copied());
        let price = line.price.or(listed).ok_or_else(|| {
            invalid(format!("`{path}price`: BR-26: `{name}` needs a price in {currency}, on the line or at its product"))
        })?;
        let rate = line
            .tax
            .as_ref()
            .or(setting.tax)
            .or(product.tax.as_ref())
            .or(self.seller.tax.as_ref());
        let rate = rate.ok_or_else(|| {
            let others = "The invoice, the customer, the product or the seller may have it, too";
            invalid(format!(
                "`{path}tax`: BR-CO-04: `{name}` needs its VAT, such as 19 or exempt. {others}"
            ))
        })?;
        let day = line.period.map_or(setting.day, |period| period.end);
        let tax = self.use_rate(rate, &format!("{path}tax"), day, setting)?;
        Ok(Item {
            reductions: self.reductions(path, [&line.discounts, &line.charges], setting)?,
            line: Line {
                name,
                description,
                product: id,
                quantity: line.quantity.unwrap_or(Number::ONE),
                unit: non_blank(&line.unit)
                    .or(product.unit)
                    .unwrap_or_else(|| COUNT_UNIT.to_owned()),
                price,
                period: line.period,
                tax,
                ..Line::default()
            },
        })
    }

    /// Converts the discounts, followed by the charges.
    fn reductions(
        &self,
        path: &str,
        both: [&[DraftAdjustment]; 2],
        setting: &Setting<'_>,
    ) -> Applied<Vec<Reduction>> {
        let mut reductions = Vec::new();
        for (member, all) in ["discounts", "charges"].into_iter().zip(both) {
            for (at, adjustment) in all.iter().enumerate() {
                let path = |name: &str| format!("{path}{member}[{at}].{name}");
                let size = match adjustment.amount {
                    Some(amount) => Size::Amount(
                        Money::Major(amount.trimmed())
                            .minor(setting.currency, &path("amount"))
                            .map_err(invalid)?,
                    ),
                    None => Size::Percent(adjustment.percent.unwrap_or_default()),
                };
                let tax = adjustment
                    .tax
                    .as_ref()
                    .map(|rate| self.use_rate(rate, &path("tax"), setting.day, setting));
                reductions.push(Reduction {
                    is_charge: member == "charges",
                    reason: non_blank(&adjustment.reason),
                    size,
                    tax: tax.transpose()?,
                });
            }
        }
        Ok(reductions)
    }

    /// Resolves a rate name to the VAT in effect on a date, and adds it to the document's rates.
    fn use_rate(
        &self,
        name: &RateName,
        field: &str,
        day: Date,
        setting: &Setting<'_>,
    ) -> Applied<Tax> {
        let RateRecord { base, options } = self.rate(name, field)?;
        let id = Some(base.id.clone()).filter(|id| setting.names_rates && !id.is_empty());
        let tax = tax_on(base, day, setting.language);
        if tax.category == Category::Standard {
            let parts = options.parts.into_iter().flatten().collect();
            setting
                .rates
                .borrow_mut()
                .push(NamedRate::new(tax.percent, id, parts));
        }
        Ok(tax)
    }

    /// Resolves a rate name to the VAT in effect on a date.
    pub(super) fn tax(
        &self,
        name: &RateName,
        field: &str,
        day: Date,
        language: Language,
    ) -> Applied<Tax> {
        Ok(tax_on(self.rate(name, field)?.base, day, language))
    }

    fn rate(&self, RateName(name): &RateName, field: &str) -> Applied<RateRecord> {
        let known = match store::record(self.tables(), name)? {
            Some(rate) => Some(rate),
            None => store::record(self.tables(), &name.to_lowercase())?,
        };
        let unnamed = || {
            let base =
                unnamed_rate(name).map_err(|reason| invalid(format!("`{field}`: {reason}")))?;
            Ok(RateRecord {
                base,
                ..RateRecord::default()
            })
        };
        known.map_or_else(unnamed, Ok)
    }
}

fn tax_on(rate: TaxRate, day: Date, language: Language) -> Tax {
    let category = rate.category.unwrap_or_default();
    let code = match category {
        Category::ReverseCharge => Some("VATEX-EU-AE"),
        Category::IntraCommunity => Some("VATEX-EU-IC"),
        Category::Export => Some("VATEX-EU-G"),
        Category::OutsideScope => Some("VATEX-EU-O"),
        _ => None,
    };
    let words = holdfast_paper::exemption_words(category, language);
    Tax {
        category,
        percent: rate.percent_on(day),
        reason: rate.reason.or(words.map(str::to_owned)),
        reason_code: rate.reason_code.or(code.map(str::to_owned)),
    }
}

/// The reason why a line's `tax` is not a rate.
#[derive(Debug, thiserror::Error)]
enum RateError {
    #[error(
        "there is no rate `{0}`. Write a percentage such as 19, one of zero, exempt, reverse-charge, intra-community, export and \
         outside-scope, or add it with `engine invoices set-rate`"
    )]
    Unknown(String),
    #[error("a rate is from 0 to 100 percent, not {0}")]
    OutOfRange(Number),
    /// A number below 1 may be meant as a fraction.
    #[error("a rate is in percent, such as 19. If {0} percent is meant, write \"{0}%\"")]
    Ambiguous(Number),
}

/// Parses a percentage, or a category that has no rate.
fn unnamed_rate(name: &str) -> Result<TaxRate, RateError> {
    if let Some(category) = category_named(name).filter(|category| !category.has_rate()) {
        return Ok(TaxRate {
            category: Some(category),
            ..TaxRate::default()
        });
    }
    let percent: Number = name
        .trim_end_matches(['%', ' '])
        .replace(',', ".")
        .parse()
        .map_err(|_| RateError::Unknown(name.to_owned()))?;
    let category = if percent == Number::ZERO {
        Category::Zero
    } else if !(Number::ZERO..=100.into()).contains(&percent) {
        return Err(RateError::OutOfRange(percent));
    } else if percent < Number::ONE && !name.ends_with('%') {
        return Err(RateError::Ambiguous(percent));
    } else {
        Category::Standard
    };
    Ok(TaxRate {
        category: Some(category),
        percent: Some(percent),
        ..TaxRate::default()
    })
}
