//! Logic shared by the UBL and CII readers and writers.

use crate::{
    Adjustment, Category, Collection, DirectDebit, Document, Foreign, Kind, Language, Line, Party,
    Profile, ReadError, Supplement, Tax, xml::Element,
};
use holdfast_money::{Currency, Date, Number, Period};

/// The UNTDID 4461 code for an unspecified payment means.
pub(crate) const ANY_MEANS: &str = "1";
/// The UNTDID 4461 code for an online payment service. Those for cards and direct debits need the card's number or the
/// mandate, which only the provider has.
const ONLINE_SERVICE: &str = "68";
/// The placeholder number for a document that has none.
const DRAFT: &str = "DRAFT";
/// The default unit code, meaning "one".
const DEFAULT_UNIT: &str = "C62";
/// The UNTDID 1001 codes that EN 16931 treats as credit notes.
const CREDIT_NOTES: [&str; 13] = [
    "81", "83", "261", "262", "296", "308", "381", "396", "420", "458", "502", "503", "532",
];
/// The UNTDID 4461 codes for a direct debit.
const DIRECT_DEBITS: [&str; 2] = ["49", "59"];
/// The UNTDID 4461 codes for a card payment.
const CARDS: [&str; 3] = ["48", "54", "55"];

pub(crate) fn number(document: &Document) -> &str {
    document.number.as_deref().unwrap_or(DRAFT)
}

pub(crate) fn read_number(element: Element) -> Option<String> {
    Some(element.content()).filter(|number| number != DRAFT && !number.is_empty())
}

pub(crate) fn type_code(kind: Kind) -> &'static str {
    match kind {
        Kind::Invoice => "380",
        Kind::CreditNote => "381",
    }
}

pub(crate) fn read_kind(type_code: Option<String>) -> Kind {
    match type_code {
        Some(code) if CREDIT_NOTES.contains(&code.as_str()) => Kind::CreditNote,
        _ => Kind::Invoice,
    }
}

/// The values from which a document's [`Foreign`] fields are derived.
pub(crate) struct Stated {
    pub type_code: Option<String>,
    pub seller: Option<String>,
    pub payee: Option<String>,
    /// All payment means codes.
    pub means: Vec<String>,
    pub debit: DirectDebit,
}

impl Stated {
    /// Returns the fields that differ from a plain document paid by bank transfer, if any.
    pub fn foreign(self) -> Option<Foreign> {
        let has = |codes: &[&str]| self.means.iter().any(|code| codes.contains(&code.as_str()));
        let is_debit =
            has(&DIRECT_DEBITS) || (self.means.is_empty() && self.debit.mandate.is_some());
        let foreign = Foreign {
            is_paid_by_card: has(&CARDS),
            type_code: self.type_code.filter(|code| code != "380" && code != "381"),
            payee: self.payee.filter(|name| Some(name) != self.seller.as_ref()),
            direct_debit: is_debit.then_some(self.debit),
        };
        (foreign != Foreign::default()).then_some(foreign)
    }
}

/// Returns the seller and the buyer with only the fields that EN 16931 allows for each.
pub(crate) fn parties(document: &Document) -> (Party, Party) {
    let mut seller = document.seller.clone();
    let mut buyer = document.buyer.clone();
    let mut categories = document.taxes.iter().map(|total| total.tax.category);
    // BR-O-02
    if categories.any(|category| category == Category::OutsideScope) {
        seller.vat_id = None;
        buyer.vat_id = None;
    }
    // BR-CO-26
    if seller.id.is_none() && seller.vat_id.is_none() && seller.registration.is_none() {
        seller.id.clone_from(&seller.tax_number);
    }
    buyer.tax_number = None;
    buyer.legal = None;
    (seller, buyer)
}

/// Splits a street into three address lines. Extra lines are appended to the third.
pub(crate) fn street_lines(street: Option<&str>) -> [String; 3] {
    let lines = street.unwrap_or_default().lines().map(str::trim);
    let mut lines = lines.filter(|line| !line.is_empty());
    let mut next = || lines.next().unwrap_or_default().to_owned();
    [next(), next(), lines.collect::<Vec<_>>().join(", ")]
}

/// Joins the texts at these paths with newlines.
pub(crate) fn read_lines(element: Element, paths: &[&str]) -> Option<String> {
    let lines: Vec<String> = paths.iter().flat_map(|path| element.texts(path)).collect();
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// A writer's inputs besides the document.
#[derive(Clone, Copy)]
pub(crate) struct Output<'a> {
    pub supplement: &'a Supplement,
    pub profile: Profile,
}

impl<'a> Output<'a> {
    /// Returns the number of the account to pay into, if it has no IBAN.
    pub fn local_account(self, document: &Document) -> Option<&'a String> {
        let is_needed = document.kind == Kind::Invoice && document.payment.iban.is_none();
        let number = self.supplement.account_number.as_ref();
        number.filter(|_| is_needed)
    }

    /// Returns whether the buyer is charged, and must not be given an account to pay into.
    pub fn is_charged(self) -> bool {
        self.supplement.collection == Collection::Automatic
    }

    /// Returns the UNTDID 4461 code for a charge, or for a transfer to the document's account. The profiles need a code even
    /// without an account.
    pub fn payment_means(self, document: &Document) -> Option<&'static str> {
        let has_iban = document.payment.iban.is_some();
        if self.is_charged() {
            Some(ONLINE_SERVICE)
        } else if has_iban && document.currency == Currency::EUR {
            Some("58")
        } else if has_iban || self.local_account(document).is_some() {
            Some("30")
        } else {
            (self.profile != Profile::En16931).then_some(ANY_MEANS)
        }
    }

    /// Returns the scheme and the value of the seller's and the buyer's electronic addresses.
    pub fn endpoints(self, document: &'a Document) -> [Option<(&'a str, &'a str)>; 2] {
        let parties = [
            (&self.supplement.seller_peppol_id, &document.seller.email),
            (&self.supplement.buyer_peppol_id, &document.buyer.email),
        ];
        parties.map(|(peppol_id, email)| {
            let participant = peppol_id.as_ref().and_then(|id| id.split_once(':'));
            participant.or(email.as_deref().map(|email| ("EM", email)))
        })
    }

    /// Returns whether amounts are rounded more coarsely than the profile tolerates in products (PEPPOL-EN16931-R040,
    /// R120).
    fn is_coarse(self, document: &Document) -> bool {
        self.profile != Profile::En16931 && document.currency.exponent() < 2
    }

    /// Returns a line's price, and the quantity that it is for unless that is 1.
    pub fn price(self, document: &Document, line: &Line) -> (Number, Option<Number>) {
        let adjustments = line
            .adjustments
            .iter()
            .map(|adjustment| adjustment.sign() * adjustment.amount);
        let base = document
            .currency
            .major(line.amount - adjustments.sum::<i64>());
        if self.is_coarse(document) && line.quantity.0.checked_mul(line.price.0) != Some(base.0) {
            (Number(base.0.abs()), Some(Number(line.quantity.0.abs())))
        } else {
            (line.price, None)
        }
    }

    /// Returns the percentage and the base of a discount or a charge, if they may be stated.
    pub fn percentage(
        self,
        document: &Document,
        adjustment: &Adjustment,
    ) -> (Option<Number>, Option<i64>) {
        if self.is_coarse(document) {
            (None, None)
        } else {
            (adjustment.percent, adjustment.base)
        }
    }

    /// Returns the rate in the VAT breakdown. The German rules require it in every category (BR-DE-14).
    pub fn breakdown_rate(self, tax: &Tax) -> Option<Number> {
        rate(tax).or((self.profile != Profile::En16931).then_some(Number::ZERO))
    }
}

/// Converts an amount for output. EN 16931 allows two decimals, so a third is written only if it is not 0.
pub(crate) fn amount(currency: Currency, amount: i64) -> Number {
    match currency.exponent() {
        0..=2 => currency.major(amount),
        _ => currency.major(amount).trimmed(),
    }
}

/// Returns the totals of the discounts and of the charges. Each is written only if the document has any.
pub(crate) fn adjustment_totals(document: &Document) -> (Option<i64>, Option<i64>) {
    let has = |sign| {
        document
            .adjustments
            .iter()
            .any(|adjustment| adjustment.sign() == sign)
    };
    let totals = document.totals;
    (
        has(-1).then_some(totals.discounts),
        has(1).then_some(totals.charges),
    )
}

pub(crate) fn unless_zero(amount: i64) -> Option<i64> {
    (amount != 0).then_some(amount)
}

/// Returns the reason for a discount or a charge, which is mandatory (BR-33, BR-38).
pub(crate) fn reason(adjustment: &Adjustment, language: Language) -> &str {
    let stated = adjustment.reason.as_deref();
    let stated = stated.filter(|reason| {
        reason
            .chars()
            .any(|c| !c.is_whitespace() && !c.is_control())
    });
    stated.unwrap_or(match (language, adjustment.is_charge) {
        (Language::En, false) => "Discount",
        (Language::En, true) => "Charge",
        (Language::De, false) => "Rabatt",
        (Language::De, true) => "Zuschlag",
        (Language::Fr, false) => "Remise",
        (Language::Fr, true) => "Frais",
    })
}

/// Returns the rate, which category O must not have (BR-O-05).
pub(crate) fn rate(tax: &Tax) -> Option<Number> {
    (tax.category != Category::OutsideScope).then(|| tax.percent.trimmed())
}

/// Returns the reason for an exemption and its code, if the category allows them (BR-S-10, BR-Z-10).
pub(crate) fn exemption(tax: &Tax) -> (Option<&str>, Option<&str>) {
    if tax.category.has_rate() || tax.category == Category::Zero {
        (None, None)
    } else {
        (tax.reason.as_deref(), tax.reason_code.as_deref())
    }
}

pub(crate) fn read_category(element: Element) -> Result<Category, ReadError> {
    let code = element.content();
    let known = Category::ALL
        .into_iter()
        .find(|category| category.code() == code);
    known.ok_or_else(|| {
        let codes = Category::ALL.map(Category::code).join(", ");
        element.error(format!("`{code}` is not one of the VAT categories {codes}"))
    })
}

pub(crate) fn unit(line: &Line) -> &str {
    if line.unit.is_empty() {
        DEFAULT_UNIT
    } else {
        &line.unit
    }
}

pub(crate) fn read_unit(quantity: Element) -> String {
    quantity
        .attribute("unitCode")
        .unwrap_or(DEFAULT_UNIT)
        .to_owned()
}

/// Reads a line's quantity and unit price. `price` contains an amount and its base quantity.
pub(crate) fn read_quantity_and_price(
    quantity: Element,
    price: Element,
    [amount, base]: [&str; 2],
) -> Result<(Number, Number), ReadError> {
    let (quantity, stated): (Number, Number) = (quantity.value()?, price.need(amount)?.value()?);
    let price = match price.optional(base, Element::value::<Number>)? {
        Some(base) if base != Number::ZERO && base != Number::ONE => {
            let too_large = || price.error("the unit price is too large".into());
            Number(stated.0.checked_div(base.0).ok_or_else(too_large)?).trimmed()
        }
        _ => stated,
    };
    Ok(if price < Number::ZERO {
        (-quantity, -price)
    } else {
        (quantity, price)
    })
}

/// Returns a period if both its start and end are known.
pub(crate) fn period(start: Option<Date>, end: Option<Date>) -> Option<Period> {
    Some(Period {
        start: start?,
        end: end?,
    })
}

pub(crate) fn without_spaces(text: String) -> String {
    text.split_whitespace().collect()
}
