//! Documents for tests: named cases, and random ones.

use crate::{config, number};
use holdfast_invoice::*;
use holdfast_money::{Currency, Date, Interval, Number};
use proptest::{
    collection::vec, option, prelude::*, sample::select, strategy::ValueTree,
    test_runner::TestRunner,
};

pub fn currency(code: &str) -> Currency {
    code.parse().expect("a currency")
}

fn date(text: &str) -> Date {
    text.parse().expect("a date")
}

fn some(text: &str) -> Option<String> {
    Some(text.to_owned())
}

pub fn tax(category: Category, percent: &str) -> Tax {
    let is_exempt = !category.has_rate() && category != Category::Zero;
    Tax {
        category,
        percent: number(percent),
        reason: is_exempt.then(|| "No VAT is charged".into()),
        reason_code: (category == Category::ReverseCharge).then(|| "VATEX-EU-AE".into()),
    }
}

pub fn standard(percent: &str) -> Tax {
    tax(Category::Standard, percent)
}

pub fn item(quantity: Number, price: Number, tax: Tax) -> Item {
    let line = Line {
        name: "Oak plank".into(),
        unit: "C62".into(),
        quantity,
        price,
        tax,
        ..Line::default()
    };
    Item {
        line,
        reductions: Vec::new(),
    }
}

pub fn discount(size: Size) -> Reduction {
    Reduction {
        is_charge: false,
        reason: some("As agreed"),
        size,
        tax: None,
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

fn address(street: &str, country: &str) -> Address {
    Address {
        street: some(street),
        postcode: some("10115"),
        city: some("Neustadt"),
        region: some("North"),
        country: country.into(),
    }
}

/// Computes a document that has every optional fact.
pub fn document(basis: Basis) -> Document {
    let currency = basis.currency;
    let Computed {
        lines,
        adjustments,
        taxes,
        totals,
    } = compute(basis).expect("small amounts");
    let seller = Party {
        name: "Meadow Tools GmbH".into(),
        id: some("S-1"),
        address: address("Am Anger 1\nHof 2\nAufgang 3", "DE"),
        vat_id: some("DE123456789"),
        tax_number: some("12/345/67890"),
        registration: some("HRB 12345"),
        legal: some("Capital: 25,000 EUR"),
        contact: some("Accounts"),
        email: some("accounts@meadow.example"),
        phone: some("+49 30 1234567"),
    };
    let buyer = Party {
        name: "Atelier Lumen SARL".into(),
        id: some("C-7"),
        address: address("1 rue du Port", "FR"),
        vat_id: some("FR32123456789"),
        tax_number: None,
        registration: some("123456789"),
        legal: None,
        contact: some("Purchasing"),
        email: some("achats@lumen.example"),
        phone: some("+33 1 23456789"),
    };
    Document {
        foreign: None,
        kind: Kind::Invoice,
        number: some("2027-0001"),
        issue_date: date("2027-02-01"),
        due_date: Some(date("2027-02-15")),
        currency,
        language: Language::En,
        seller,
        buyer,
        buyer_reference: some("04011000-12345-34"),
        order_reference: some("PO-9"),
        preceding: Some(Preceding {
            number: "2026-0815".into(),
            issue_date: Some(date("2026-12-01")),
        }),
        delivery_date: Some(date("2027-01-29")),
        delivery_address: Some(address("Quai 4", "FR")),
        period: Some(Interval::Month.period(date("2027-01-01"), 0)),
        notes: vec!["Thank you.".into(), "Orders #12 #13".into()],
        payment: Payment {
            terms: some("Within 14 days"),
            reference: some("2027-0001"),
            iban: some("DE89370400440532013000"),
            bic: some("COBADEFFXXX"),
            account_name: some("Meadow Tools"),
        },
        lines,
        adjustments,
        taxes,
        totals,
    }
}

/// Returns two lines with two rates, with discounts and charges on a line and on the whole.
pub fn usual_basis() -> Basis {
    let charge = Reduction {
        is_charge: true,
        ..discount(Size::Amount(490))
    };
    let mut first = item(number("2.5"), number("19.99"), standard("19"));
    first.reductions = vec![discount(Size::Percent(number("12.5"))), charge.clone()];
    first.line.description = some("Planed,\nthen oiled");
    first.line.product = some("OAK-1");
    first.line.period = Some(Interval::Week.period(date("2027-01-04"), 0));
    let second = item(number("3"), number("0.3333"), standard("5.5"));
    let shipping = Reduction {
        tax: Some(standard("7")),
        ..charge
    };
    Basis {
        reductions: vec![discount(Size::Percent(number("3"))), shipping],
        ..basis(vec![first, second])
    }
}

/// Returns documents that both syntaxes hold in full, apart from gross amounts and the VAT ids beside category O.
pub fn named() -> Vec<(String, Document)> {
    let usual = document(usual_basis());
    let computed = |change: fn(&mut Basis)| {
        let mut basis = usual_basis();
        change(&mut basis);
        document(basis)
    };
    let changed = |change: fn(&mut Document)| {
        let mut document = usual.clone();
        change(&mut document);
        document
    };
    let cases = [
        ("usual", usual.clone()),
        ("gross", computed(|basis| basis.prices = Prices::Gross)),
        ("yen", computed(|basis| basis.currency = currency("JPY"))),
        (
            "francs",
            computed(|basis| (basis.currency, basis.round_to) = (currency("CHF"), 5)),
        ),
        ("prepaid", computed(|basis| basis.prepaid = 2_000)),
        ("overpaid", computed(|basis| basis.prepaid = 200_000)),
        (
            "negative",
            computed(|basis| basis.items[0].line.price = number("-80")),
        ),
        (
            "free",
            document(basis(vec![item(Number::ONE, Number::ZERO, standard("19"))])),
        ),
        ("draft", changed(|basis| basis.number = None)),
        (
            "credit-note",
            changed(|basis| basis.kind = Kind::CreditNote),
        ),
        (
            "credit-note-without-account",
            changed(|basis| (basis.kind, basis.payment) = (Kind::CreditNote, Payment::default())),
        ),
        (
            "without-account",
            changed(|basis| {
                basis.payment = Payment {
                    reference: some("7"),
                    ..Payment::default()
                }
            }),
        ),
        (
            "markup",
            changed(|basis| basis.lines[0].name = "<b>\"Nuts\" & 'bolts'</b>\r\n]]>\t木🪵".into()),
        ),
        ("bare", changed(make_bare)),
    ];
    let of_category = Category::ALL.map(|category| {
        let percent = if category.has_rate() { "7" } else { "0" };
        let mut basis = basis(vec![item(
            number("3"),
            number("33.33"),
            tax(category, percent),
        )]);
        basis.reductions = vec![discount(Size::Amount(100))];
        (format!("category-{}", category.code()), document(basis))
    });
    let cases = cases.map(|(name, document)| (name.to_owned(), document));
    cases.into_iter().chain(of_category).collect()
}

fn make_bare(document: &mut Document) {
    for party in [&mut document.seller, &mut document.buyer] {
        *party = Party {
            name: party.name.clone(),
            vat_id: party.vat_id.clone(),
            address: Address {
                country: "DE".into(),
                ..Address::default()
            },
            ..Party::default()
        };
    }
    (
        document.buyer_reference,
        document.order_reference,
        document.preceding,
    ) = (None, None, None);
    (
        document.delivery_date,
        document.delivery_address,
        document.period,
    ) = (None, None, None);
    document.notes = Vec::new();
    document.payment = Payment::default();
}

/// Returns a document that the writers must change to make it valid.
pub fn untidy() -> Document {
    let mut basis = usual_basis();
    basis.reductions[0].reason = None;
    basis.reductions[1].reason = some(" \u{0}");
    basis.items[1].line.tax.reason = some("Reduced rate");
    basis.items[1].line.unit.clear();
    let mut document = document(basis);
    document.language = Language::De;
    document.notes = vec!["\u{1}bell\u{7}here\u{FFFF}".into(), " ".into()];
    document.seller.address.street = some("a\r\n\r\nb\nc\nd");
    (
        document.seller.id,
        document.seller.vat_id,
        document.seller.registration,
    ) = (None, None, None);
    document.buyer.tax_number = some("1/2/3");
    document.buyer.legal = some("SARL");
    document
}

fn decimal(digits: std::ops::Range<i64>, decimals: u32) -> impl Strategy<Value = Number> {
    (digits, 0..=decimals)
        .prop_map(|(digits, decimals)| Number(rust_decimal::Decimal::new(digits, decimals)))
}

/// Any tax but category O, which stands alone.
fn any_tax() -> impl Strategy<Value = Tax> {
    use Category::*;
    let rated = [
        (Standard, "19"),
        (Standard, "19.00"),
        (Standard, "5.5"),
        (Standard, "27"),
        (CanaryIslands, "7"),
        (CeutaMelilla, "4"),
    ];
    let unrated =
        [Zero, Exempt, ReverseCharge, IntraCommunity, Export].map(|category| (category, "0"));
    select([&rated[..], &unrated].concat()).prop_map(|(category, percent)| tax(category, percent))
}

fn any_reduction() -> impl Strategy<Value = Reduction> {
    let size = prop_oneof![
        (0..5_000_i64).prop_map(Size::Amount),
        decimal(0..101, 1).prop_map(Size::Percent)
    ];
    (any::<bool>(), size, option::of(any_tax())).prop_map(|(is_charge, size, tax)| Reduction {
        is_charge,
        tax,
        ..discount(size)
    })
}

pub fn any_basis() -> impl Strategy<Value = Basis> {
    let line = (
        decimal(-50..500, 3),
        decimal(-1_000..50_000, 4),
        any_tax(),
        vec(any_reduction(), 0..3),
    );
    let items = line.prop_map(|(quantity, price, tax, reductions)| Item {
        reductions,
        ..item(quantity, price, tax)
    });
    let money = (
        select(vec!["EUR", "CHF", "JPY"]),
        select(vec![Prices::Net, Prices::Gross]),
    );
    let payable = (select(vec![0, 0, 12_345]), select(vec![0, 5, 100]));
    (money, vec(items, 1..8), vec(any_reduction(), 0..3), payable).prop_map(
        |((code, prices), items, reductions, (prepaid, round_to))| Basis {
            currency: currency(code),
            prices,
            items,
            reductions,
            prepaid,
            round_to,
        },
    )
}

/// Returns seeded random documents. Every third is a credit note.
pub fn random(count: usize) -> Vec<(String, Document)> {
    let mut runner = TestRunner::new(config(1));
    let documents = (0..count).map(|at| {
        let basis = any_basis()
            .new_tree(&mut runner)
            .expect("a value")
            .current();
        let kind = if at % 3 == 0 {
            Kind::CreditNote
        } else {
            Kind::Invoice
        };
        (
            format!("random-{at}"),
            Document {
                kind,
                ..document(basis)
            },
        )
    });
    documents.collect()
}
