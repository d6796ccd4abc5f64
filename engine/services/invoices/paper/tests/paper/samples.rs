//! Documents of invented companies.

use holdfast_invoice::{
    Address, Basis, Category, Document, Item, Kind, Language, Line, Party, Payment, Preceding,
    Prices, Reduction, Size, Tax, compute,
};
use holdfast_money::{Currency, Date, Number, Period};

fn some(text: &str) -> Option<String> {
    Some(text.to_owned())
}

fn date(text: &str) -> Date {
    text.parse().expect("a date")
}

fn number(text: &str) -> Number {
    text.parse().expect("a number")
}

fn address(street: &str, postcode: &str, city: &str, country: &str) -> Address {
    Address {
        street: some(street),
        postcode: some(postcode),
        city: some(city),
        region: None,
        country: country.to_owned(),
    }
}

fn discount(reason: Option<&str>, size: Size) -> Reduction {
    Reduction {
        is_charge: false,
        reason: reason.map(str::to_owned),
        size,
        tax: None,
    }
}

pub fn item(name: &str, quantity: &str, unit: &str, price: &str, percent: &str) -> Item {
    let line = Line {
        name: name.to_owned(),
        quantity: number(quantity),
        unit: unit.to_owned(),
        price: number(price),
        tax: Tax {
            percent: number(percent),
            ..Tax::default()
        },
        ..Line::default()
    };
    Item {
        line,
        reductions: Vec::new(),
    }
}

pub fn basis(items: Vec<Item>) -> Basis {
    Basis {
        currency: Currency::EUR,
        prices: Prices::Net,
        items,
        reductions: Vec::new(),
        prepaid: 0,
        round_to: 0,
    }
}

pub fn document(language: Language, basis: Basis) -> Document {
    let currency = basis.currency;
    let computed = compute(basis).expect("amounts that fit");
    Document {
        foreign: None,
        kind: Kind::Invoice,
        number: some("2027-0042"),
        issue_date: date("2027-01-31"),
        due_date: Some(date("2027-02-14")),
        currency,
        language,
        seller: Party {
            name: "Nordwind Software GmbH".to_owned(),
            address: address("Speicherweg 12", "20457", "Hamburg", "DE"),
            vat_id: some("DE123456789"),
            registration: some("HRB 123456"),
            legal: some("Sitz der Gesellschaft: Hamburg. Registergericht: Amtsgericht Hamburg."),
            email: some("billing@nordwind.example"),
            phone: some("+49 40 66969 100"),
            ..Party::default()
        },
        buyer: Party {
            name: "Kranich & Söhne Logistik KG".to_owned(),
            id: some("C-1007"),
            address: address("Am Güterbahnhof 3", "04103", "Leipzig", "DE"),
            ..Party::default()
        },
        buyer_reference: None,
        order_reference: some("PO-8841"),
        preceding: None,
        delivery_date: Some(date("2027-01-29")),
        delivery_address: None,
        period: None,
        notes: Vec::new(),
        payment: Payment {
            iban: some("DE89370400440532013000"),
            bic: some("COBADEFFXXX"),
            ..Payment::default()
        },
        lines: computed.lines,
        adjustments: computed.adjustments,
        taxes: computed.taxes,
        totals: computed.totals,
    }
}

/// Five lines at two rates, with a period, a discount and a prepayment.
pub fn invoice(language: Language) -> Document {
    let mut plan = item("Team plan", "12", "C62", "49", "19");
    plan.line.period = Some(Period {
        start: date("2027-02-01"),
        end: date("2027-02-28"),
    });
    let mut workshop = item("Migration workshop", "2", "DAY", "1200", "19");
    workshop.line.description =
        some("Two days on site: review of the data model, a trial import and a plan for the move.");
    workshop.reductions = vec![discount(None, Size::Percent(number("10")))];
    let items = vec![
        plan,
        workshop,
        item("Support outside office hours", "3.5", "HUR", "140", "19"),
        item("API requests", "125000", "C62", "0.0004", "19"),
        item("Printed handbook", "4", "H87", "24.9", "7"),
    ];
    let mut document = document(
        language,
        Basis {
            prepaid: 50_000,
            ..basis(items)
        },
    );
    document.payment.terms = some(match language {
        Language::En => "Payable within 14 days without deduction.",
        Language::De => "Zahlbar innerhalb von 14 Tagen ohne Abzug.",
        Language::Fr => "Payable sous 14 jours, sans escompte.",
    });
    document
}

/// Prices with VAT in Swiss francs, with a voucher and rounding.
pub fn receipt() -> Document {
    let items = vec![
        item("Espressokocher", "1", "H87", "59.90", "8.1"),
        item("Kaffeebohnen", "0.75", "KGM", "32.90", "2.6"),
    ];
    let basis = Basis {
        currency: "CHF".parse().expect("a currency"),
        prices: Prices::Gross,
        reductions: vec![discount(Some("Gutschein"), Size::Amount(1000))],
        round_to: 5,
        ..basis(items)
    };
    document(Language::De, basis)
}

/// A credit note from France to Belgium under the reverse charge.
pub fn credit_note() -> Document {
    let mut refund = item("Maintenance", "1.5", "MON", "1480", "0");
    refund.line.tax.category = Category::ReverseCharge;
    let mut document = document(Language::Fr, basis(vec![refund]));
    document.kind = Kind::CreditNote;
    document.due_date = None;
    document.preceding = Some(Preceding {
        number: "2026-0977".to_owned(),
        issue_date: Some(date("2026-12-01")),
    });
    document.seller = Party {
        name: "Ateliers Vent du Nord SAS".to_owned(),
        address: address("8 quai des Brumes", "59000", "Lille", "FR"),
        vat_id: some("FR32123456789"),
        legal: some("SAS au capital de 50 000 €"),
        ..Party::default()
    };
    document.buyer.name = "Brasserie du Héron SRL".to_owned();
    document.buyer.address = address("Rue des Écluses 4", "4000", "Liège", "BE");
    document.buyer.vat_id = some("BE0123456749");
    document
}

/// Texts that are too long, in many scripts, with markup and controls, and amounts that are huge or negative.
pub fn awkward() -> Document {
    let word = "Donaudampfschifffahrtsgesellschaft".repeat(6);
    let mut long = item(&word, "-1", "XYZ", "12345678901.234", "19");
    long.line.description = Some("A description that fills more than a page. ".repeat(200));
    let items = vec![
        item(
            "Zażółć gęślą jaźń, Șțőűğıėāþð, Cafe\u{301}",
            "1",
            "ANN",
            "1",
            "19",
        ),
        item("Τιμολόγιο, Счёт, Ґїєђљ", "2", "ANN", "0.5", "19"),
        item(
            "請求書 🎉\u{fe0f} <b>\"bold\"</b>\0\u{feff}\u{202e}\u{e000}",
            "1",
            "C62",
            "0",
            "19",
        ),
        long,
        item("", "999999", "MWH", "99999.999", "19"),
    ];
    let currency = "KWD".parse().expect("a currency");
    let mut document = document(
        Language::En,
        Basis {
            currency,
            ..basis(items)
        },
    );
    document.number = some("<i>1\r\nBcc: {seller}");
    document.seller.name = format!("<script>{word}");
    document.buyer.name = "A Very Long Name & Partners ".repeat(6);
    document.buyer_reference = Some(word.clone());
    document.delivery_address = Some(address("Pier 4\nGate B", "10004", "New York", "US"));
    document.notes = vec![format!("First paragraph.\n\n{word}")];
    document
}
