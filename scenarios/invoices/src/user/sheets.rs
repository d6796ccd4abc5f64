//! Writes spreadsheets of invoice lines in the layouts that the manual lists, with the draft that each must give.

use crate::model::{
    Predicted,
    amounts::{decimal, share},
    invalid,
};
use holdfast_sim::draw::SeededRng;
use serde_json::{Value, json};

/// The words and punctuation of one language.
struct Dialect {
    delimiter: &'static str,
    decimal_mark: &'static str,
    /// The headers, by [`Column`].
    headers: [&'static str; 13],
    gross_price: &'static str,
    /// The header of a net price for 100 units.
    bulk_price: &'static str,
    /// The labels of the net total, the VAT at the rate `{}`, the gross total, and a discount on the total.
    totals: [&'static str; 4],
}

const DIALECTS: [Dialect; 3] = [
    Dialect {
        delimiter: ",",
        decimal_mark: ".",
        headers: [
            "Item",
            "Description",
            "Quantity",
            "Unit",
            "Price",
            "Per",
            "VAT %",
            "VAT amount",
            "Discount %",
            "Discount amount",
            "Total",
            "Currency",
            "Colour",
        ],
        gross_price: "Price incl. VAT",
        bulk_price: "Price per 100",
        totals: ["Total excl. VAT", "VAT {} %", "Total incl. VAT", "Discount"],
    },
    Dialect {
        delimiter: ";",
        decimal_mark: ",",
        headers: [
            "Bezeichnung",
            "Beschreibung",
            "Menge",
            "Einheit",
            "Einzelpreis netto",
            "Preiseinheit",
            "MwSt. %",
            "MwSt.-Betrag",
            "Rabatt %",
            "Rabattbetrag",
            "Gesamt",
            "Währung",
            "Farbe",
        ],
        gross_price: "Einzelpreis brutto",
        bulk_price: "Preis/100",
        totals: ["Summe netto", "zzgl. {} % MwSt.", "Summe brutto", "Rabatt"],
    },
    Dialect {
        delimiter: "\t",
        decimal_mark: ",",
        headers: [
            "Désignation",
            "Description",
            "Qté",
            "Unité",
            "P.U. HT",
            "Per",
            "TVA %",
            "Montant TVA",
            "Remise %",
            "Montant remise",
            "Montant",
            "Devise",
            "Couleur",
        ],
        gross_price: "P.U. TTC",
        bulk_price: "Prix par 100",
        totals: ["Total HT", "TVA {} %", "Total TTC", "Remise"],
    },
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Column {
    Name,
    Description,
    Quantity,
    Unit,
    Price,
    PriceBase,
    Rate,
    TaxAmount,
    DiscountPercent,
    DiscountAmount,
    Total,
    Currency,
    /// A column that means nothing to an invoice.
    Unknown,
}

/// An inconsistency for which a sheet must be rejected.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Defect {
    LineTotal,
    /// The summary row with this index has a wrong amount.
    Summary(usize),
    DiscountRow,
    SecondCurrency,
    DepositRow,
    ItemAmongTotals,
    /// The column of the quantities has a header that does not say so.
    UnknownQuantity,
    InvalidQuantity,
    /// A price is for 100 of another unit than the line's.
    OtherPriceUnit,
    /// Amounts stand under a header that may also mean rates.
    AmbiguousTax,
    ExcessiveDiscount,
}

impl Defect {
    /// Returns words that the error must have.
    fn cause(self) -> &'static str {
        match self {
            Defect::LineTotal | Defect::Summary(_) | Defect::SecondCurrency => "",
            Defect::DiscountRow => "is a discount",
            Defect::DepositRow => "prepaid",
            Defect::ItemAmongTotals => "is among the totals",
            Defect::UnknownQuantity => "may be a quantity",
            Defect::InvalidQuantity => "is not a valid quantity",
            Defect::OtherPriceUnit => "exact unit price",
            Defect::AmbiguousTax => "`VAT amount`",
            Defect::ExcessiveDiscount => "more than 100",
        }
    }
}

/// A line. Amounts are in cents.
struct Item {
    name: &'static str,
    /// In halves.
    quantity: i64,
    price: i64,
    rate: i64,
    total: i64,
}

struct Sheet {
    dialect: &'static Dialect,
    columns: Vec<Column>,
    items: Vec<Item>,
    is_gross: bool,
    has_summary: bool,
    /// Whether quantities are written as `1:30` or `2 h`.
    has_hours: bool,
    /// Whether amounts and percentages are written with their currency or sign.
    has_symbols: bool,
    /// Whether the header says that prices are for 100 units.
    has_bulk_header: bool,
    /// Whether a row with only a text precedes the lines.
    has_heading: bool,
    /// Whether an unlabelled sum follows the lines.
    has_bare_total: bool,
    defect: Option<Defect>,
}

/// Returns a CSV file and the fields of the response.
pub fn draw(rng: &mut SeededRng) -> (String, Predicted<Value>) {
    let sheet = Sheet::draw(rng);
    let draft = match sheet.defect {
        Some(defect) => Err(invalid(defect.cause())),
        None => Ok(
            json!({"draft": sheet.draft(), "ignored": Vec::from_iter(sheet.has(Column::Unknown).then(|| sheet.header(Column::Unknown)))}),
        ),
    };
    (sheet.to_csv(rng.chance(0.3)), draft)
}

impl Sheet {
    fn draw(rng: &mut SeededRng) -> Sheet {
        use Column::*;
        let is_gross = rng.chance(0.3);
        let mut columns = vec![Name, Quantity, Price, Total];
        columns.extend(
            [Description, Unit, PriceBase, Currency]
                .into_iter()
                .filter(|_| rng.chance(0.3)),
        );
        columns.extend(*rng.pick(&[None, None, Some(DiscountPercent), Some(DiscountAmount)]));
        // Without a column, the summary states the rate.
        let tax = *rng.pick(&[Some(Rate), Some(Rate), Some(TaxAmount), None]);
        columns.extend(tax);
        if !columns.contains(&PriceBase) && columns.len() == 5 && !is_gross && rng.chance(0.3) {
            columns.retain(|column| *column != Price);
        }
        columns.extend(rng.chance(0.2).then_some(Unknown));
        columns.sort_by_key(|column| *column as usize);
        let has_summary = tax.is_none() || rng.chance(0.6);

        let mut sheet = Sheet {
            dialect: rng.pick(&DIALECTS),
            is_gross,
            has_summary,
            has_bare_total: !has_summary && rng.chance(0.4),
            has_symbols: rng.chance(0.25),
            has_bulk_header: !is_gross
                && columns.contains(&Price)
                && !columns.contains(&PriceBase)
                && rng.chance(0.2),
            has_heading: rng.chance(0.2),
            has_hours: !columns.contains(&Unit) && rng.chance(0.25),
            columns,
            items: Vec::new(),
            defect: None,
        };
        let common_rate = *rng.pick(&[19, 7, 20]);
        for name in &["Design", "Support", "Hosting"][..rng.range(2, 4) as usize] {
            let quantity = rng.range(1, 18) as i64;
            let price = 20 * rng.range(50, 900) as i64;
            let base = quantity * price / 2;
            let discount = i64::from(sheet.has(DiscountPercent)) * base / 10
                + i64::from(sheet.has(DiscountAmount)) * 150;
            let rate = if tax.is_some() && rng.chance(0.3) {
                10
            } else {
                common_rate
            };
            sheet.items.push(Item {
                name,
                quantity,
                price,
                rate,
                total: base - discount,
            });
        }

        let defects = [
            (Defect::LineTotal, sheet.has(Price)),
            (Defect::Summary(rng.range(0, 3) as usize), sheet.has_summary),
            (Defect::DiscountRow, sheet.has_summary),
            (
                Defect::SecondCurrency,
                sheet.has(Currency) || sheet.has_symbols,
            ),
            (Defect::DepositRow, sheet.has_summary),
            (Defect::ItemAmongTotals, sheet.has_summary),
            (Defect::UnknownQuantity, !sheet.has_heading),
            (Defect::InvalidQuantity, true),
            (Defect::OtherPriceUnit, sheet.has(PriceBase)),
            (
                Defect::AmbiguousTax,
                sheet.has(TaxAmount) && !sheet.has_symbols,
            ),
            (Defect::ExcessiveDiscount, sheet.has(DiscountPercent)),
        ];
        let (defect, applies) = *rng.pick(&defects);
        sheet.defect = (applies && rng.chance(0.6)).then_some(defect);
        sheet
    }

    fn has(&self, column: Column) -> bool {
        self.columns.contains(&column)
    }

    fn number(&self, number: i64, scale: u32) -> String {
        decimal(number, scale).replace('.', self.dialect.decimal_mark)
    }

    fn money(&self, cents: i64) -> String {
        self.number(cents, 2) + if self.has_symbols { " CHF" } else { "" }
    }

    fn header(&self, column: Column) -> &'static str {
        match (column, self.defect) {
            (Column::Price, _) if self.is_gross => self.dialect.gross_price,
            (Column::Price, _) if self.has_bulk_header => self.dialect.bulk_price,
            (Column::Quantity, Some(Defect::UnknownQuantity)) => "Zyx",
            (Column::TaxAmount, Some(Defect::AmbiguousTax)) => "Tax",
            _ => self.dialect.headers[column as usize],
        }
    }

    fn tax(&self, item: &Item) -> i64 {
        share(
            item.total,
            item.rate,
            100 + i64::from(self.is_gross) * item.rate,
        )
    }

    fn cell(&self, index: usize, column: Column) -> String {
        let item = &self.items[index];
        let is_wrong = |defect| index == 1 && self.defect == Some(defect);
        let percent_sign = if self.has_symbols { " %" } else { "" };
        match column {
            Column::Name => item.name.to_owned(),
            Column::Quantity if is_wrong(Defect::InvalidQuantity) => "2 bucketfuls".to_owned(),
            Column::Description => format!("{} as agreed", item.name),
            Column::Quantity if self.has_hours && item.quantity % 2 == 1 => {
                format!("{}:30", item.quantity / 2)
            }
            Column::Quantity if self.has_hours => format!("{} h", item.quantity / 2),
            Column::Quantity => self.number(5 * item.quantity, 1),
            Column::Unit => "kg".to_owned(),
            Column::Price if self.has(Column::PriceBase) || self.has_bulk_header => {
                self.money(100 * item.price)
            }
            Column::Price => self.money(item.price),
            Column::PriceBase if is_wrong(Defect::OtherPriceUnit) => "100 m".to_owned(),
            Column::PriceBase if self.has(Column::Unit) && self.has_symbols => "100 kg".to_owned(),
            Column::PriceBase => "100".to_owned(),
            Column::Rate => item.rate.to_string() + percent_sign,
            Column::TaxAmount => self.money(self.tax(item)),
            Column::DiscountPercent if is_wrong(Defect::ExcessiveDiscount) => "101".to_owned(),
            Column::DiscountPercent => "10".to_owned() + percent_sign,
            Column::DiscountAmount => self.money(150),
            Column::Total if is_wrong(Defect::LineTotal) => self.money(2 * item.total),
            Column::Total if is_wrong(Defect::SecondCurrency) && self.has_symbols => {
                self.number(item.total, 2) + " EUR"
            }
            Column::Total => self.money(item.total),
            Column::Unknown => "green".to_owned(),
            Column::Currency if is_wrong(Defect::SecondCurrency) => "EUR".to_owned(),
            Column::Currency => "CHF".to_owned(),
        }
    }

    /// Returns the labels and amounts below the lines.
    fn summary(&self) -> Vec<(String, i64)> {
        let [net, tax, gross, discount] = self.dialect.totals;
        let all_tax: i64 = self.items.iter().map(|item| self.tax(item)).sum();
        let total: i64 = self.items.iter().map(|item| item.total).sum();
        let net_total = total - i64::from(self.is_gross) * all_tax;

        let mut rows = vec![(net.to_owned(), net_total)];
        let mut rates = Vec::from_iter(self.items.iter().map(|item| item.rate));
        rates.sort_unstable();
        rates.dedup();
        for rate in rates {
            let taxes = self
                .items
                .iter()
                .filter(|item| item.rate == rate)
                .map(|item| self.tax(item));
            rows.push((tax.replace("{}", &rate.to_string()), taxes.sum()));
        }
        rows.push((gross.to_owned(), net_total + all_tax));
        match self.defect {
            Some(Defect::Summary(index)) => rows[index].1 += 3 * total,
            Some(Defect::DepositRow) => rows.push(("Deposit".to_owned(), 500)),
            Some(Defect::ItemAmongTotals) => rows.insert(1, ("Packaging".to_owned(), 500)),
            Some(Defect::DiscountRow) => rows.insert(1, (discount.to_owned(), -500)),
            _ => {}
        }
        rows
    }

    fn to_csv(&self, has_title: bool) -> String {
        let row = |cell: &dyn Fn(Column) -> String| {
            let cells = Vec::from_iter(self.columns.iter().map(|column| cell(*column)));
            cells.join(self.dialect.delimiter) + "\r\n"
        };
        let mut file = if has_title {
            "Offer for the client\r\n\r\n"
        } else {
            ""
        }
        .to_owned();
        file += &row(&|column| self.header(column).to_owned());
        if self.has_heading {
            file += &row(&|column| {
                if column == Column::Name {
                    "Phase one"
                } else {
                    ""
                }
                .to_owned()
            });
        }
        for index in 0..self.items.len() {
            file += &row(&|column| self.cell(index, column));
        }
        let total = self.items.iter().map(|item| item.total).sum();
        let summary = self.summary().into_iter().filter(|_| self.has_summary);
        for (label, amount) in summary.chain(self.has_bare_total.then_some((String::new(), total)))
        {
            file += &row(&|column| match column {
                Column::Name => label.clone(),
                Column::Total => self.number(amount, 2),
                _ => String::new(),
            });
        }
        file
    }

    fn draft(&self) -> Value {
        let lines = self.items.iter().map(|item| {
            let percent = self.has(Column::DiscountPercent).then(|| json!({"percent": "10"}));
            let amount = self.has(Column::DiscountAmount).then(|| json!({"amount": "1.5"}));
            let mut line = json!({
                "name": item.name,
                "description": self.has(Column::Description).then(|| format!("{} as agreed", item.name)),
                "quantity": decimal(5 * item.quantity, 1),
                "price": decimal(item.price, 2),
                "tax": item.rate.to_string(),
                "discounts": Vec::from_iter(percent.or(amount)),
            });
            if !self.has_hours {
                line["unit"] = json!(self.has(Column::Unit).then_some("kg"));
            }
            line
        });
        json!({
            "lines": Vec::from_iter(lines),
            "prices_include_tax": self.is_gross.then_some(true),
            "currency": (self.has(Column::Currency) || self.has_symbols).then_some("CHF"),
        })
    }
}
