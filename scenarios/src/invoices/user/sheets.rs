//! Writes spreadsheets of invoice lines in the layouts that the manual lists, with the draft that each must give.

use crate::invoices::model::{
    Predicted,
    amounts::{decimal, share},
    invalid,
};
use holdfast_sim::draw::Draws;
use serde_json::{Value, json};

/// The words and punctuation of one language.
struct Dialect {
    delimiter: &'static str,
    decimal_mark: &'static str,
    /// The headers, by [`Column`].
    headers: [&'static str; 12],
    gross_price: &'static str,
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
        ],
        gross_price: "Price incl. VAT",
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
        ],
        gross_price: "Einzelpreis brutto",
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
        ],
        gross_price: "P.U. TTC",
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
}

/// An inconsistency for which a sheet must be rejected.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Defect {
    LineTotal,
    /// The summary row with this index has a wrong amount.
    Summary(usize),
    DiscountRow,
    SecondCurrency,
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
    defect: Option<Defect>,
}

/// Returns a CSV file and the fields of its draft.
pub fn draw(draws: &mut Draws) -> (String, Predicted<Value>) {
    let sheet = Sheet::draw(draws);
    let draft = match sheet.defect {
        Some(_) => Err(invalid("the sheet contradicts itself")),
        None => Ok(sheet.draft()),
    };
    (sheet.to_csv(draws.chance(0.3)), draft)
}

impl Sheet {
    fn draw(draws: &mut Draws) -> Sheet {
        use Column::*;
        let is_gross = draws.chance(0.3);
        let mut columns = vec![Name, Quantity, Price, Total];
        columns.extend(
            [Description, Unit, PriceBase, Currency]
                .into_iter()
                .filter(|_| draws.chance(0.3)),
        );
        columns.extend(*draws.pick(&[None, None, Some(DiscountPercent), Some(DiscountAmount)]));
        // Without a column, the summary states the rate.
        let tax = *draws.pick(&[Some(Rate), Some(Rate), Some(TaxAmount), None]);
        columns.extend(tax);
        if !columns.contains(&PriceBase) && columns.len() == 5 && !is_gross && draws.chance(0.3) {
            columns.retain(|column| *column != Price);
        }
        columns.sort_by_key(|column| *column as usize);

        let mut sheet = Sheet {
            dialect: draws.pick(&DIALECTS),
            is_gross,
            has_summary: tax.is_none() || draws.chance(0.6),
            has_hours: !columns.contains(&Unit) && draws.chance(0.25),
            columns,
            items: Vec::new(),
            defect: None,
        };
        let common_rate = *draws.pick(&[19, 7, 20]);
        for name in &["Design", "Support", "Hosting"][..draws.range(2, 4) as usize] {
            let (quantity, price) = (draws.range(1, 18) as i64, 20 * draws.range(50, 900) as i64);
            let base = quantity * price / 2;
            let discount = i64::from(sheet.has(DiscountPercent)) * base / 10
                + i64::from(sheet.has(DiscountAmount)) * 150;
            let rate = if tax.is_some() && draws.chance(0.3) {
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
            (
                Defect::Summary(draws.range(0, 3) as usize),
                sheet.has_summary,
            ),
            (Defect::DiscountRow, sheet.has_summary),
            (Defect::SecondCurrency, sheet.has(Currency)),
        ];
        let (defect, applies) = *draws.pick(&defects);
        sheet.defect = (applies && draws.chance(0.4)).then_some(defect);
        sheet
    }

    fn has(&self, column: Column) -> bool {
        self.columns.contains(&column)
    }

    fn number(&self, number: i64, scale: u32) -> String {
        decimal(number, scale).replace('.', self.dialect.decimal_mark)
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
        match column {
            Column::Name => item.name.to_owned(),
            Column::Description => format!("{} as agreed", item.name),
            Column::Quantity if self.has_hours && item.quantity % 2 == 1 => {
                format!("{}:30", item.quantity / 2)
            }
            Column::Quantity if self.has_hours => format!("{} h", item.quantity / 2),
            Column::Quantity => self.number(5 * item.quantity, 1),
            Column::Unit => "kg".to_owned(),
            Column::Price if self.has(Column::PriceBase) => self.number(100 * item.price, 2),
            Column::Price => self.number(item.price, 2),
            Column::PriceBase => "100".to_owned(),
            Column::Rate => item.rate.to_string(),
            Column::TaxAmount => self.number(self.tax(item), 2),
            Column::DiscountPercent => "10".to_owned(),
            Column::DiscountAmount => self.number(150, 2),
            Column::Total if is_wrong(Defect::LineTotal) => self.number(2 * item.total, 2),
            Column::Total => self.number(item.total, 2),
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
        file += &row(&|column| match column {
            Column::Price if self.is_gross => self.dialect.gross_price.to_owned(),
            _ => self.dialect.headers[column as usize].to_owned(),
        });
        for index in 0..self.items.len() {
            file += &row(&|column| self.cell(index, column));
        }
        for (label, amount) in self.summary().into_iter().filter(|_| self.has_summary) {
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
            "currency": self.has(Column::Currency).then_some("CHF"),
        })
    }
}
