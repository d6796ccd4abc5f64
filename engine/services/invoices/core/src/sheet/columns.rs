//! Identifies a spreadsheet's columns from their headers.

use crate::{Prices, unit_code};
use holdfast_money::table::{Currencies, Record, SheetError, Table, split_brackets};
use holdfast_text::{Vocabulary, words};
use std::sync::LazyLock;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Name,
    /// A name or an id, depending on the other columns.
    Article,
    Description,
    Product,
    Quantity,
    Unit,
    Price,
    /// The number of units that a price is for.
    PriceBase,
    Total,
    Tax,
    TaxAmount,
    Discount,
    DiscountAmount,
    Currency,
    /// Numbers that do not affect the amount, such as line numbers.
    Other,
}

/// Known headers, stripped of currency, `%` and net/gross qualifiers. If two columns have the same role, the header
/// listed first wins.
static ROLES: LazyLock<Vocabulary<Role>> = LazyLock::new(|| {
    Vocabulary::new(&[
        (
            Role::Name,
            "name|item name|product name|article name|line item|title|service|services|task|activity|bezeichnung|artikelbezeichnung|produktbezeichnung|artikelname|produktname|leistung|tätigkeit|titel|désignation|libellé|nom|nom du produit|intitulé|prestation",
        ),
        (
            Role::Article,
            "item|items|product|article|artikel|produkt|produit|product/service",
        ),
        (
            Role::Description,
            "description|item description|product description|desc|details|text|beschreibung|artikelbeschreibung|leistungsbeschreibung|langtext|détail|descriptif",
        ),
        (
            Role::Product,
            "sku|product id|product code|product no|product number|item id|item code|item no|item number|item #|article no|article number|part no|part number|artikelnummer|artikel-nr|art-nr|produktnummer|produkt-nr|produkt-id|code article|code produit|référence article|référence produit|référence|réf|code",
        ),
        (
            Role::Quantity,
            "quantity|qty|quantities|qty invoiced|quantity invoiced|billed quantity|qty delivered|quantity delivered|qty shipped|quantity shipped|qty ordered|quantity ordered|order qty|order quantity|menge|liefermenge|bestellmenge|anzahl|anz|stückzahl|quantité|qté|nombre|count|units|hours|hrs|days|pieces|pcs|stunden|std|tage|stück|stk|heures|jours|quantité livrée|qté livrée|quantité commandée|qté commandée|nb|nbre|billable hours|hours worked|arbeitsstunden|anzahl stunden|anzahl tage|nb heures|nb d'heures|nombre d'heures|nb jours|nb de jours|nombre de jours|duration (h)|duration (decimal)|time (h)|time (decimal)|duration|dauer|durée|seats|users|licences|licenses|lizenzen|nights|nächte|übernachtungen|nuits|nuitées|weeks|wochen|semaines|months|monate|km|miles",
        ),
        (
            Role::Unit,
            "unit|uom|unit of measure|unit code|einheit|mengeneinheit|me|einh|unité|unité de mesure",
        ),
        (
            Role::Price,
            "unit price|price per unit|price/unit|price each|unit cost|unit amount|einzelpreis|e-preis|ep|stückpreis|preis pro einheit|preis je einheit|preis/einheit|preis pro stück|preis/stück|prix unitaire|prix unit|pu|billable rate|hourly rate|daily rate|day rate|stundensatz|tagessatz|taux horaire|tjm|taux journalier|tarif journalier|tarif horaire|selling price|sales price|item price|verkaufspreis|vk|prix de vente|price|preis|prix|list price|listenpreis|rate|tarif|cost|fee",
        ),
        (
            Role::Total,
            "line total|line amount|total price|total amount|extended price|billable amount|gesamtpreis|gesamtbetrag|g-preis|gp|zeilensumme|positionssumme|montant total|prix total|total ligne|total|subtotal|gesamt|summe|amount|betrag|montant|sum",
        ),
        (
            Role::Tax,
            "vat rate|tax rate|vat percent|tax percent|gst rate|mwst-satz|ust-satz|steuersatz|umsatzsteuersatz|mehrwertsteuersatz|taux de tva|taux tva|vat|tax|gst|sales tax|mwst|ust|steuer|mehrwertsteuer|umsatzsteuer|tva|taxe|tax category|vat category|tax code|vat code",
        ),
        (
            Role::TaxAmount,
            "vat amount|tax amount|mwst-betrag|ust-betrag|steuerbetrag|montant tva|montant de la tva",
        ),
        (
            Role::Discount,
            "discount|discount rate|disc|rabatt|rabattsatz|nachlass|remise|taux de remise|réduction|rabais",
        ),
        (
            Role::DiscountAmount,
            "discount amount|rabattbetrag|montant remise|montant de la remise",
        ),
        (Role::Currency, "currency|ccy|währung|devise|monnaie"),
        (
            Role::PriceBase,
            "pe|per|pro|je|price per|preis pro|preis je|preis per|preisbasis|preismenge|price base|price basis|price quantity|base quantity|pricing unit|unité de prix|quantité de base",
        ),
        (
            Role::Other,
            "#|pos|position|pos nr|no|nr|n°|nummer|numéro|lfd nr|line|line no|ligne|id|date|datum|year|jahr|année|ean|gtin|isbn|account|konto|compte|kostenstelle|cost center|cost centre|order no|order number|bestellnummer|invoice no|invoice number|rechnungsnummer|customer no|kundennummer|project code|postcode|zip|plz",
        ),
    ])
});

/// A column with a recognised header.
#[derive(Clone, Debug)]
pub(super) struct Column {
    pub index: usize,
    role: Role,
    rank: usize,
    /// Whether the header is recognised only after removing its bracketed text.
    is_loose: bool,
    /// The number of units in a header such as `Price per 100`.
    pub per: Option<i64>,
    pub prices: Option<Prices>,
    pub currencies: Option<Currencies>,
    pub is_percent: bool,
    /// The unit given by a header such as `Hours` or `Quantity (kg)`.
    pub unit: Option<String>,
}

impl Column {
    fn parse(index: usize, header: &str) -> Option<Column> {
        let (header, currencies) = Currencies::split_off(header);
        let (name, brackets) = split_brackets(&header);
        let all = Qualified::parse(&header);
        let bare = Qualified::parse(name);
        let implied = (bare.key.is_empty() && all.prices.is_some()).then_some("amount");
        let keys = [Some(all.key.as_str()), Some(bare.key.as_str()), implied];
        let known = keys.into_iter().find_map(|key| ROLES.ranked(key?));
        let several = price_per_several(&header);
        let per_unit = several.as_ref().map(|_| (Role::Price, 0));
        let (role, rank) = per_unit.or(known).or_else(|| price_per_unit(name))?;
        let is_base = ["preiseinheit", "priceunit"].contains(&bare.key.as_str());
        let role = match role {
            // `Preis/Einheit` is a price, and `Preiseinheit` is not.
            Role::Price if is_base && !name.contains('/') => Role::PriceBase,
            Role::Tax if currencies.is_some() => Role::TaxAmount,
            Role::Discount if currencies.is_some() => Role::DiscountAmount,
            Role::Price if all.is_percent => Role::Tax,
            Role::Total if all.is_percent => return None,
            role => role,
        };
        let units = [brackets.trim_end_matches([')', ']', ' ']), name.trim()];
        let unit = units.into_iter().find(|unit| unit_code(unit).is_some());
        let last_word = words(&header)
            .pop()
            .filter(|word| unit_code(word).is_some());
        let is_loose = ROLES.get(&all.key).is_none()
            && !brackets.is_empty()
            && last_word.is_none()
            && several.is_none();
        let is_time = [
            "durationdecimal",
            "timedecimal",
            "hoursworked",
            "arbeitsstunden",
        ]
        .contains(&all.key.as_str());
        let unit = match &several {
            Some((_, unit)) => unit.clone(),
            None => unit
                .or(is_time.then_some("hours"))
                .map(str::to_owned)
                .or(last_word),
        };
        Some(Column {
            index,
            role,
            rank,
            is_loose,
            per: several.map(|(count, _)| count),
            prices: all.prices,
            currencies,
            is_percent: all.is_percent
                || (role != Role::Price
                    && ["rate", "satz", "taux"]
                        .iter()
                        .any(|word| all.key.contains(word))),
            unit,
        })
    }
}

/// Returns whether the header is recognised as something other than a quantity.
pub(super) fn holds_no_quantity(header: &str) -> bool {
    Column::parse(0, header).is_some_and(|column| column.role != Role::Quantity)
}

/// Reads the number and the unit of a header such as `Price per 100` or `Preis/1.000 Stk`.
fn price_per_several(header: &str) -> Option<(i64, Option<String>)> {
    let digits = |word: &String| match word.as_str() {
        "hundred" | "hundert" => Some("100".to_owned()),
        "thousand" | "tausend" | "mille" => Some("1000".to_owned()),
        word => word
            .bytes()
            .all(|b| b.is_ascii_digit())
            .then(|| word.to_owned()),
    };
    let words = words(header);
    let (name, rest) = words.split_at(words.iter().position(|word| digits(word).is_some())?);
    let groups: Vec<String> = rest.iter().map_while(digits).collect();
    let count: i64 = groups.concat().parse().ok()?;
    let after = Qualified::parse(&rest[groups.len()..].join(" "));
    let (last, before) = name.split_last()?;
    let has_per = ["per", "pro", "je", "par", "pour", "les"].contains(&last.as_str());
    let name = Qualified::parse(&if has_per { before } else { name }.join(" "));
    let is_count = has_per || header.contains('/') || [100, 1000].contains(&count);
    let is_price = ROLES.get(&name.key) == Some(Role::Price) && !after.is_percent;
    let is_year = (1900..2200).contains(&count) || count > 100_000;
    (is_price && is_count && !is_year && count > 0)
        .then(|| (count, Some(after.key).filter(|unit| !unit.is_empty())))
}

/// Looks up a header such as `Price per hour` or `Preis/kg`.
fn price_per_unit(header: &str) -> Option<(Role, usize)> {
    let header = header.to_lowercase();
    let (name, unit) = ["/", " per ", " pro ", " je ", " par "]
        .iter()
        .find_map(|word| header.split_once(word))?;
    unit_code(&Qualified::parse(unit).key)?;
    ROLES
        .ranked(&Qualified::parse(name).key)
        .filter(|(role, _)| *role == Role::Price)
        .map(|(role, _)| (role, 0))
}

/// A header, split into its key and qualifiers.
#[derive(Default)]
struct Qualified {
    key: String,
    prices: Option<Prices>,
    is_percent: bool,
}

impl Qualified {
    fn parse(header: &str) -> Qualified {
        let is_tax = |word: &String| {
            ["vat", "tax", "gst", "mwst", "ust", "tva", "taxe", "taxes"].contains(&word.as_str())
        };
        let mut parsed = Qualified::default();
        let mut words = words(header).into_iter().peekable();
        while let Some(word) = words.next() {
            let prices = match word.as_str() {
                "net" | "ht" | "htva" | "ex" | "excl" | "excluding" | "without" | "before"
                | "exkl" | "ohne" | "zzgl" | "hors" => Prices::Net,
                "gross" | "ttc" | "tvac" | "inc" | "incl" | "including" | "with" | "inkl"
                | "mit" => Prices::Gross,
                "%" | "percent" | "percentage" | "pct" | "prozent" => {
                    parsed.is_percent = true;
                    continue;
                }
                "in" | "en" => continue,
                // In German, these two appear inside compound words.
                _ if word.contains("netto") => Prices::Net,
                _ if word.contains("brutto") => Prices::Gross,
                _ => {
                    parsed.key += &word;
                    continue;
                }
            };
            parsed.prices = Some(prices);
            if word.contains("tto") {
                parsed.key += &word.replace("netto", "").replace("brutto", "");
            }
            words.next_if(is_tax);
        }
        parsed
    }
}

/// Returns a row's cell in a column, if the sheet has that column and the cell is not empty.
pub(super) fn cell<'a>(record: &'a Record, column: &Option<Column>) -> Option<&'a str> {
    record.get(column.as_ref()?.index)
}

/// The columns that are read.
pub(super) struct Columns {
    pub name: Option<Column>,
    pub description: Option<Column>,
    pub product: Option<Column>,
    pub quantity: Option<Column>,
    /// Additional columns with a quantity header.
    pub other_quantities: Vec<Column>,
    pub unit: Option<Column>,
    pub price_base: Option<Column>,
    pub tax_amount: Option<Column>,
    pub price: Option<Column>,
    pub total: Option<Column>,
    pub tax: Option<Column>,
    pub discount: Option<Column>,
    pub discount_amount: Option<Column>,
    pub currency: Option<Column>,
}

impl Columns {
    /// Counts the recognised columns of a header. Returns 0 unless it has both an item column and a numeric column.
    pub fn score(header: &[String]) -> usize {
        let columns = Columns::of_header(header);
        let names = [&columns.name, &columns.description, &columns.product];
        let numbers = [&columns.quantity, &columns.price, &columns.total];
        let is_header = [names, numbers]
            .iter()
            .all(|group| group.iter().any(|column| column.is_some()));
        if is_header { columns.all().count() } else { 0 }
    }

    /// Describes the column that a row lacks to be a valid header, if it has at least one recognised column.
    pub fn missing(header: &[String]) -> Option<&'static str> {
        let columns = Columns::of_header(header);
        columns.all().next()?;
        Some(
            match [&columns.name, &columns.description, &columns.product] {
                [None, None, None] => "the items, such as `Name` or `Description`",
                _ => "numbers, such as `Quantity`, `Price` or `Total`",
            },
        )
    }

    pub fn of(table: &Table) -> Result<Columns, SheetError> {
        let columns = Columns::of_header(&table.header.cells);
        columns
            .all()
            .try_for_each(|column| table.reject_duplicate(column.index))?;
        if let (Some(base), None, None) = (&columns.price_base, &columns.price, &columns.total) {
            let cause = "is the price base quantity, not a price: add a column `Price`";
            return Err(table.error(&table.header, base.index, cause));
        }
        Ok(columns)
    }

    fn of_header(header: &[String]) -> Columns {
        let known = header.iter().enumerate();
        let mut known: Vec<Column> = known
            .filter_map(|(index, cell)| Column::parse(index, cell))
            .collect();
        known.sort_by_key(|column| {
            (
                column.prices == Some(Prices::Gross),
                !column.is_percent,
                column.is_loose,
                column.rank,
            )
        });
        let all = |role| {
            known
                .iter()
                .filter(move |column| column.role == role)
                .cloned()
        };
        let best = |role| all(role).next();
        let price = best(Role::Price);
        // A net total cannot be compared with a gross price unless the VAT is known.
        let is_gross = price
            .as_ref()
            .is_some_and(|price| price.prices == Some(Prices::Gross));
        let total = all(Role::Total).find(|total| !is_gross || total.prices != Some(Prices::Net));
        let mut name = best(Role::Name);
        let mut product = best(Role::Product);
        let has_prices = price.is_some() || total.is_some();
        if name.is_none() && (has_prices || product.is_some()) {
            name = best(Role::Article);
        } else if product.is_none() {
            product = best(Role::Article);
        }
        Columns {
            name,
            description: best(Role::Description),
            product,
            quantity: best(Role::Quantity),
            other_quantities: all(Role::Quantity).skip(1).collect(),
            unit: best(Role::Unit),
            price_base: best(Role::PriceBase),
            tax_amount: best(Role::TaxAmount),
            price,
            total,
            tax: best(Role::Tax),
            discount: best(Role::Discount),
            discount_amount: best(Role::DiscountAmount),
            currency: best(Role::Currency),
        }
    }

    pub fn all(&self) -> impl Iterator<Item = &Column> {
        let texts = [
            &self.name,
            &self.description,
            &self.product,
            &self.unit,
            &self.price_base,
            &self.currency,
        ];
        texts.into_iter().flatten().chain(self.numeric())
    }

    pub fn numeric(&self) -> impl Iterator<Item = &Column> {
        let numbers = [
            &self.quantity,
            &self.price,
            &self.total,
            &self.tax,
            &self.tax_amount,
            &self.discount,
            &self.discount_amount,
        ];
        numbers.into_iter().flatten()
    }
}
