//! The localised content of an invoice. The PDF, HTML and text renderers only lay it out.

use crate::{
    format::{self, Format},
    words::{self, TaxWords, Words, fill},
    wrap::{hard_lines, one_line},
};
use holdfast_invoice::{
    Address, Adjustment, Category, Collection, Document, Foreign, Kind, Language, Line, Supplement,
    Tax, TaxTotal, sales_tax_name,
};
use holdfast_money::Date;

/// Countries whose addresses have the postcode after the city and the region.
const POSTCODE_LAST: [&str; 8] = ["AU", "CA", "GB", "IE", "IN", "JP", "NZ", "US"];
const SUPERSCRIPTS: [&str; 9] = ["¹", "²", "³", "⁴", "⁵", "⁶", "⁷", "⁸", "⁹"];

/// The texts of an invoice, in reading order, not yet sanitised or escaped.
pub(crate) struct Sheet {
    pub words: &'static Words,
    /// The document type, such as "Invoice" or "Credit note".
    pub title: &'static str,
    pub number: Option<String>,
    /// The name of the seller's tax, such as "VAT".
    pub tax_name: String,
    /// A label that marks the document as a draft or as void.
    pub stamp: Option<&'static str>,
    /// The seller's name, followed by the address lines.
    pub seller: Vec<String>,
    /// The buyer's name, followed by the address lines.
    pub buyer: Vec<String>,
    /// The number, dates and references.
    pub facts: Vec<Fact>,
    /// The main message: the amount and its due date, or a warning.
    pub summary: Option<String>,
    /// A sentence that identifies the corrected invoice.
    pub correction: Option<String>,
    pub rows: Vec<Row>,
    pub sums: Vec<Sum>,
    /// Footnotes about VAT.
    pub footnotes: Vec<String>,
    /// The seller's notes, followed by the payment terms.
    pub notes: Vec<String>,
    /// The bank details for payment. Empty if there are none or nothing is due.
    pub account: Vec<Fact>,
    /// The seller's contact details.
    pub contact: Vec<String>,
    /// The seller's VAT id, tax number and company registration number.
    pub identifiers: Vec<String>,
    pub legal: Option<String>,
}

/// A value with its label.
pub(crate) struct Fact {
    pub label: &'static str,
    pub value: String,
}

/// A line of the invoice.
pub(crate) struct Row {
    pub name: String,
    /// The description, product, period, discounts and charges.
    pub details: Vec<String>,
    /// The quantity, unit price, VAT rate and amount.
    pub figures: [String; 4],
}

/// A line of the totals.
pub(crate) struct Sum {
    pub label: String,
    pub amount: String,
    pub emphasis: Emphasis,
}

/// The emphasis of a line of the totals.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Emphasis {
    /// An intermediate amount.
    Step,
    /// A total.
    Total,
    /// A component of the total above it.
    Part,
}

impl Sheet {
    pub fn new(document: &Document, supplement: &Supplement) -> Sheet {
        let author = Author::new(document, supplement);
        let words = author.words;
        let seller = &document.seller;
        let notes = document.notes.iter().chain(&document.payment.terms);
        let contact = [&seller.contact, &seller.email, &seller.phone];
        let identifiers = facts([
            (author.tax_words.seller_id, seller.vat_id.clone()),
            (words.tax_number, seller.tax_number.clone()),
            (words.registration, seller.registration.clone()),
        ]);
        let labelled = |fact: &Fact| words.labelled(fact.label, &fact.value);
        let buyer = [Some(&document.buyer.name), document.buyer.contact.as_ref()];
        let buyer = buyer.into_iter().flatten().cloned();
        Sheet {
            words,
            title: author.special_title().unwrap_or(match document.kind {
                Kind::Invoice => words.invoice,
                Kind::CreditNote => words.credit_note,
            }),
            number: document.number.clone(),
            tax_name: one_line(author.tax_name),
            stamp: document.number.is_none().then_some(words.draft),
            seller: [vec![seller.name.clone()], author.address(&seller.address)].concat(),
            buyer: buyer
                .chain(author.address(&document.buyer.address))
                .collect(),
            facts: author
                .facts()
                .into_iter()
                .chain(author.foreign_facts())
                .collect(),
            summary: author.summary(),
            correction: document.preceding.as_ref().map(|preceding| {
                let invoice = author.dated(&preceding.number, preceding.issue_date);
                fill(words.corrects, &[("invoice", &invoice)])
            }),
            rows: document.lines.iter().map(|line| author.row(line)).collect(),
            sums: author.sums(),
            footnotes: author.footnotes(),
            notes: notes
                .filter(|note| !note.trim().is_empty())
                .cloned()
                .collect(),
            account: author.account(),
            contact: contact.into_iter().flatten().cloned().collect(),
            identifiers: identifiers.iter().map(labelled).collect(),
            legal: seller.legal.clone(),
        }
    }

    /// Marks the invoice as void, and removes the request to pay it.
    #[cfg(feature = "pdf")]
    pub fn mark_void(&mut self) {
        self.stamp = Some(self.words.void);
        self.summary = Some(self.words.void_summary.to_owned());
        self.account.clear();
    }

    /// Returns the title with the number and the stamp, such as "Invoice 2027-0042".
    pub fn heading(&self) -> String {
        let number = self.number.as_deref().unwrap_or_default();
        let stamp = self.stamp.map(|stamp| format!("({stamp})"));
        one_line(&format!(
            "{} {number} {}",
            self.title,
            stamp.unwrap_or_default()
        ))
    }

    /// Returns the column headings for [`Row::figures`].
    pub fn figure_heads(&self) -> [&str; 4] {
        let words = self.words;
        [words.quantity, words.price, &self.tax_name, words.amount]
    }

    /// Returns the seller's details as paragraphs, for a footer without columns.
    pub fn footer(&self) -> Vec<String> {
        let groups = [&self.seller, &self.contact, &self.identifiers];
        let groups = groups.into_iter().filter(|group| !group.is_empty());
        groups
            .map(|group| group.join(" · "))
            .chain(self.legal.clone())
            .collect()
    }
}

/// Keeps the entries that have a value.
fn facts(all: impl IntoIterator<Item = (&'static str, Option<String>)>) -> Vec<Fact> {
    let known = |(label, value): (_, Option<String>)| value.map(|value| Fact { label, value });
    all.into_iter().filter_map(known).collect()
}

/// Returns the payment reference for a transfer.
pub(crate) fn payment_reference(document: &Document) -> Option<&String> {
    document
        .payment
        .reference
        .as_ref()
        .or(document.number.as_ref())
}

/// Returns the holder of the account to pay into.
pub(crate) fn account_name(document: &Document) -> &String {
    let payee = document
        .foreign
        .as_ref()
        .and_then(|foreign| foreign.payee.as_ref());
    let holder = document.payment.account_name.as_ref();
    holder.or(payee).unwrap_or(&document.seller.name)
}

/// Localises the parts of one document.
pub(crate) struct Author<'a> {
    document: &'a Document,
    supplement: &'a Supplement,
    words: &'static Words,
    tax_words: &'static TaxWords,
    tax_name: &'a str,
    pub format: Format,
    /// Whether prices and amounts are shown including VAT.
    is_gross: bool,
    /// The VAT exemption reasons, in footnote order.
    reasons: Vec<(&'a Tax, &'a str)>,
}

impl<'a> Author<'a> {
    pub fn new(document: &'a Document, supplement: &'a Supplement) -> Author<'a> {
        let words = Words::of(document.language);
        let usual_name = sales_tax_name(&document.seller.address.country);
        let is_vat = usual_name.is_none() && supplement.tax_name.is_none();
        let tax_words = if is_vat { &words.vat } else { &words.sales_tax };
        let usual_name = usual_name.filter(|_| document.language == Language::En);
        let reason = |TaxTotal { tax, .. }: &'a TaxTotal| {
            // A document stores the default reason in the wording for VAT.
            let default = words.exemption(&words.vat, tax.category);
            let custom_reason = tax
                .reason
                .as_deref()
                .filter(|custom_reason| Some(*custom_reason) != default);
            Some((
                tax,
                custom_reason.or(words.exemption(tax_words, tax.category))?,
            ))
        };
        let lines = &document.lines;
        Author {
            document,
            supplement,
            words,
            tax_words,
            tax_name: supplement
                .tax_name
                .as_deref()
                .or(usual_name)
                .unwrap_or(tax_words.name),
            format: Format {
                language: document.language,
                currency: document.currency,
            },
            is_gross: !lines.is_empty() && lines.iter().all(|line| line.gross.is_some()),
            reasons: document.taxes.iter().filter_map(reason).collect(),
        }
    }

    /// Formats a reference to an invoice from its number and date.
    pub fn dated(&self, number: &str, date: Option<Date>) -> String {
        let Some(date) = date.map(|date| self.format.date(date)) else {
            return number.to_owned();
        };
        fill(self.words.dated, &[("number", number), ("date", &date)])
    }

    fn requests_payment(&self) -> bool {
        self.document.kind == Kind::Invoice && self.document.totals.payable > 0
    }

    /// Returns the lines of an address. The country is omitted if both seller and buyer are in it.
    fn address(&self, address: &Address) -> Vec<String> {
        let [street, postcode, city, region] = [
            &address.street,
            &address.postcode,
            &address.city,
            &address.region,
        ]
        .map(|part| part.as_deref().unwrap_or_default());
        let mut lines: Vec<String> = hard_lines(street).collect();
        if POSTCODE_LAST.contains(&address.country.as_str()) {
            lines.push(one_line(&format!("{city} {region} {postcode}")));
        } else {
            lines.extend([one_line(&format!("{postcode} {city}")), one_line(region)]);
        }
        let parties = [&self.document.seller, &self.document.buyer];
        if parties
            .iter()
            .any(|party| party.address.country != address.country)
        {
            lines.push(words::country(&address.country, self.document.language).to_owned());
        }
        lines.retain(|line| !line.is_empty());
        lines
    }

    fn facts(&self) -> Vec<Fact> {
        let document = self.document;
        let words = self.words;
        let format = self.format;
        let date = |date: Option<Date>| date.map(|date| format.date(date));
        let delivery = document.delivery_address.as_ref();
        facts([
            (words.number, document.number.clone()),
            (words.issue_date, date(Some(document.issue_date))),
            (words.due_date, date(document.due_date)),
            (words.delivery_date, date(document.delivery_date)),
            (
                words.period,
                document.period.map(|days| format.period(days)),
            ),
            (words.customer_number, document.buyer.id.clone()),
            (words.buyer_reference, document.buyer_reference.clone()),
            (words.order_reference, document.order_reference.clone()),
            (self.tax_words.buyer_id, document.buyer.vat_id.clone()),
            (
                words.buyer_registration,
                document.buyer.registration.clone(),
            ),
            (
                words.delivery_address,
                delivery.map(|to| self.address(to).join("\n")),
            ),
        ])
    }

    fn foreign(&self) -> Option<&'a Foreign> {
        self.document.foreign.as_ref()
    }

    pub fn is_charged(&self) -> bool {
        self.supplement.collection == Collection::Automatic
    }

    fn is_direct_debit(&self) -> bool {
        self.foreign()
            .is_some_and(|foreign| foreign.direct_debit.is_some())
    }

    /// Returns the specific title for the document's UNTDID 1001 type code, if there is one.
    fn special_title(&self) -> Option<&'static str> {
        let words = self.words;
        Some(match self.foreign()?.type_code.as_deref()? {
            "389" | "471" | "473" | "500" | "501" | "527" => words.self_billed,
            "261" | "502" => words.self_billed_credit_note,
            "384" | "472" => words.corrected,
            "386" => words.prepayment,
            "326" | "875" | "876" => words.partial,
            "325" => words.pro_forma,
            _ => return None,
        })
    }

    fn foreign_facts(&self) -> Vec<Fact> {
        let words = self.words;
        let foreign = self.foreign().cloned().unwrap_or_default();
        let debit = foreign.direct_debit.unwrap_or_default();
        facts([
            (words.type_code, foreign.type_code),
            (words.payee, foreign.payee),
            (words.mandate, debit.mandate),
            (words.creditor, debit.creditor),
            (words.debited_account, debit.account),
        ])
    }

    fn summary(&self) -> Option<String> {
        if self.document.number.is_none() {
            return Some(self.words.draft_summary.to_owned());
        }
        if !self.requests_payment() {
            return None;
        }
        if self.is_charged() {
            return Some(self.words.charge_summary.to_owned());
        }
        let amount = self.format.amount(self.document.totals.payable);
        if self.is_direct_debit() {
            return Some(fill(self.words.debit_summary, &[("amount", &amount)]));
        }
        // If there is also a bank account, a card is only one of the payment options.
        if self
            .foreign()
            .is_some_and(|foreign| foreign.is_paid_by_card)
            && self.document.payment.iban.is_none()
        {
            return Some(fill(self.words.card_summary, &[("amount", &amount)]));
        }
        let date = self.format.date(self.document.due_date?);
        Some(fill(
            self.words.due_summary,
            &[("amount", &amount), ("date", &date)],
        ))
    }

    fn row(&self, line: &Line) -> Row {
        let words = self.words;
        let format = self.format;
        let product = line.product.as_ref();
        let product = product.map(|id| format!("{} {id}", words.product));
        let period = line.period.map(|period| format.period(period));
        let tags: Vec<String> = product.into_iter().chain(period).collect();
        let mut details: Vec<String> = line.description.iter().cloned().collect();
        details.push(tags.join(" · "));
        details.extend(line.adjustments.iter().map(|adjustment| {
            let Sum { label, amount, .. } = self.adjustment(adjustment);
            words.labelled(&label, &amount)
        }));
        details.retain(|detail| !detail.trim().is_empty());
        let gross = line.gross.filter(|_| self.is_gross);
        Row {
            name: line.name.clone(),
            details,
            figures: [
                one_line(&format.quantity(line.quantity, &line.unit)),
                format.price(gross.map_or(line.price, |gross| gross.price)),
                self.rate(&line.tax),
                format.amount(gross.map_or(line.amount, |gross| gross.amount)),
            ],
        }
    }

    /// Formats a VAT rate with its footnote marker.
    fn rate(&self, tax: &Tax) -> String {
        let rate = match tax.category {
            Category::OutsideScope => "–".to_owned(),
            _ => self.format.percent(tax.percent),
        };
        rate + self.footnote_mark(tax)
    }

    fn name_of(&self, tax: &Tax) -> &'a str {
        match tax.category {
            Category::CanaryIslands => "IGIC",
            Category::CeutaMelilla => "IPSI",
            _ => self.tax_name,
        }
    }

    fn footnote_mark(&self, tax: &Tax) -> &'static str {
        let mut marks = self.reasons.iter().zip(SUPERSCRIPTS);
        let found = marks.find(|((known, _), _)| known.key() == tax.key());
        found.map_or("", |(_, mark)| mark)
    }

    fn footnotes(&self) -> Vec<String> {
        let footnote =
            |(tax, reason): &(&Tax, &str)| format!("{} {reason}", self.footnote_mark(tax));
        let includes_vat = self.is_gross && self.document.totals.tax != 0;
        let gross = includes_vat.then(|| self.tax_words.included.to_owned());
        gross
            .into_iter()
            .chain(self.reasons.iter().map(footnote))
            .chain(self.converted_tax())
            .collect()
    }

    /// Returns the sentence that states the VAT in the accounting currency.
    fn converted_tax(&self) -> Option<String> {
        let (currency, amount) = self.supplement.converted_tax(self.document)?;
        let (_, rate) = self.supplement.exchange?;
        let format = Format {
            currency,
            ..self.format
        };
        let values = [
            ("tax", self.tax_name),
            ("currency", currency.code()),
            ("rate", &format.number(rate)),
            ("original", self.document.currency.code()),
        ];
        let label = fill(self.words.converted_tax, &values);
        Some(self.words.labelled(&label, &format.amount(amount)))
    }

    fn sum(&self, label: impl Into<String>, amount: i64, emphasis: Emphasis) -> Sum {
        Sum {
            label: label.into(),
            amount: self.format.amount(amount),
            emphasis,
        }
    }

    /// Labels a discount or a charge with its percentage, and with its VAT if the document has several rates.
    fn adjustment(&self, adjustment: &Adjustment) -> Sum {
        let usual = if adjustment.is_charge {
            self.words.charge
        } else {
            self.words.discount
        };
        let mut label = adjustment.reason.as_deref().unwrap_or(usual).to_owned();
        if let Some(percent) = adjustment.percent {
            label += &format!(" {}", self.format.percent(percent));
        }
        if let Some(tax) = adjustment
            .tax
            .as_ref()
            .filter(|_| self.document.taxes.len() > 1)
        {
            label += &format!(" ({}\u{a0}{})", self.name_of(tax), self.rate(tax));
        }
        let amount = adjustment
            .gross
            .filter(|_| self.is_gross)
            .unwrap_or(adjustment.amount);
        self.sum(
            label,
            amount.saturating_mul(adjustment.sign()),
            Emphasis::Step,
        )
    }

    /// Returns one line for a rate, or one for each of its stacked taxes.
    fn tax(&self, total: &TaxTotal) -> Vec<Sum> {
        let tax = &total.tax;
        let sentence = match tax.category {
            Category::OutsideScope => self.tax_words.not_taxed,
            _ if self.is_gross => self.words.tax_included,
            _ => self.words.tax_added,
        };
        let emphasis = if self.is_gross {
            Emphasis::Part
        } else {
            Emphasis::Step
        };
        let base = self.format.amount(total.taxable);
        let line = |name: &str, rate: String, amount| {
            let values = [("tax", name), ("rate", &rate), ("base", &base)];
            self.sum(fill(sentence, &values), amount, emphasis)
        };

        let parts = self.supplement.rate(tax).map(|rate| rate.split(total));
        match parts.filter(|parts| !parts.is_empty()) {
            None => vec![line(self.name_of(tax), self.rate(tax), total.amount)],
            Some(parts) => parts
                .into_iter()
                .map(|(name, percent, amount)| line(name, self.format.percent(percent), amount))
                .collect(),
        }
    }

    fn sums(&self) -> Vec<Sum> {
        let document = self.document;
        let words = self.words;
        let totals = self.document.totals;
        let mut sums = Vec::new();
        if !document.adjustments.is_empty() {
            let gross = document.lines.iter().filter_map(|line| line.gross);
            let subtotal = if self.is_gross {
                gross.fold(0, |sum: i64, line| sum.saturating_add(line.amount))
            } else {
                totals.lines
            };
            sums.push(self.sum(words.subtotal, subtotal, Emphasis::Step));
            sums.extend(
                document
                    .adjustments
                    .iter()
                    .map(|adjustment| self.adjustment(adjustment)),
            );
        }
        let taxes = document.taxes.iter().flat_map(|tax| self.tax(tax));
        let total = self.sum(words.total, totals.total, Emphasis::Total);
        if self.is_gross {
            sums.push(total);
            sums.extend(taxes);
            sums.push(self.sum(self.tax_words.net, totals.net, Emphasis::Part));
        } else {
            sums.push(self.sum(self.tax_words.net, totals.net, Emphasis::Step));
            sums.extend(taxes);
            // The Factur-X MINIMUM profile states the VAT without its rates.
            if document.taxes.is_empty() && totals.tax != 0 {
                sums.push(self.sum(self.tax_name, totals.tax, Emphasis::Step));
            }
            sums.push(total);
        }
        let changes = [
            (words.prepaid, totals.prepaid.saturating_neg()),
            (words.rounding, totals.rounding),
        ];
        if totals.payable != totals.total || changes.iter().any(|(_, amount)| *amount != 0) {
            let changes = changes.into_iter().filter(|(_, amount)| *amount != 0);
            sums.extend(changes.map(|(label, amount)| self.sum(label, amount, Emphasis::Step)));
            let label = match document.kind {
                Kind::Invoice => words.payable,
                Kind::CreditNote => words.credited,
            };
            sums.push(self.sum(label, totals.payable, Emphasis::Total));
        }
        sums
    }

    fn account(&self) -> Vec<Fact> {
        let document = self.document;
        let payment = &self.document.payment;
        let requests_transfer =
            self.requests_payment() && !self.is_direct_debit() && !self.is_charged();
        let local = self.supplement;
        if !requests_transfer || payment.iban.is_none() && local.account_number.is_none() {
            return Vec::new();
        }
        facts([
            (
                self.words.account_name,
                Some(account_name(document).clone()),
            ),
            ("Routing number", local.routing_number.clone()),
            ("Sort code", local.sort_code.clone()),
            (self.words.bank_code, local.bank_code.clone()),
            (self.words.account_number, local.account_number.clone()),
            ("IBAN", payment.iban.as_deref().map(format::iban)),
            ("BIC", payment.bic.clone()),
            (self.words.reference, payment_reference(document).cloned()),
        ])
    }
}
