//! Recognises invoice numbers by their form, whether or not such an invoice exists.

use holdfast_money::Date;
use holdfast_statement::Line;

/// Words that introduce the number of an invoice. `RF` begins a creditor reference.
const INVOICE: &str = "INVOICE INVOICES INVOICENO INV BILL RECHNUNG RECHNUNGEN RECHNUNGSNR RECHNUNGSNUMMER RECHN RECHNR RECH \
    RE RENR RG RGNR RNR BELEG BELEGNR FACTURE FACT FACTUUR FACTUURNR FACTUURNUMMER FATTURA FATT FACTURA FAKTURA FV RF";
/// Words that introduce another kind of number.
const OTHER: &str = "ORDER PO CUSTOMER CONTRACT MEMBER KD KDNR KUNDE KUNDENNR KUNDENNUMMER BESTELLUNG AUFTRAG VERTRAG \
    COMMANDE CLIENT EREF MREF KREF CRED";
/// Words that may stand between those and the number.
const FILLERS: &str = "NO NR N Nº NUM NUMBER NUMMER NUMERO";

fn is_among(word: &str, list: &str) -> bool {
    list.split_whitespace().any(|own| own == word)
}

fn digit_runs(text: &str) -> Vec<&str> {
    let runs = text.split(|letter: char| !letter.is_ascii_digit());
    runs.filter(|run| !run.is_empty()).collect()
}

/// Returns the last word before a text's first digit, in upper case and ignoring fillers.
fn label(text: &str) -> Option<String> {
    let head = text.split(|letter: char| letter.is_ascii_digit()).next()?;
    let words = head.rsplit(|letter: char| !letter.is_alphabetic());
    words
        .map(str::to_uppercase)
        .find(|word| !word.is_empty() && !is_among(word, FILLERS))
}

/// Returns whether a word is a date, in any order of its parts.
pub fn is_date(word: &str) -> bool {
    let word = word.trim_matches(|letter: char| !letter.is_alphanumeric());
    let parts = word.split(['-', '.', '/']);
    let parts = parts.map(|part| part.parse::<i16>().ok().filter(|_| part.len() != 3));
    let Some(&[first, second, third]) = parts.collect::<Option<Vec<_>>>().as_deref() else {
        return false;
    };
    let is_valid = |[year, month, day]: [i16; 3]| {
        let is_year = year < 100 || (1990..2100).contains(&year);
        is_year && month <= 12 && day <= 31 && Date::new(2000, month as i8, day as i8).is_some()
    };
    let orders = [
        [first, second, third],
        [third, second, first],
        [third, first, second],
    ];
    orders.into_iter().any(is_valid)
}

fn is_year(run: &str) -> bool {
    run.len() == 4 && run.starts_with("20")
}

/// Returns whether a word is an amount such as `1.190,00`.
fn is_amount(word: &str) -> bool {
    let word = word.trim_matches(|letter: char| !letter.is_alphanumeric());
    let is_numeric = (word.chars()).all(|letter| letter.is_ascii_digit() || ".,".contains(letter));
    is_numeric && (word.rsplit_once(['.', ','])).is_some_and(|(_, cents)| cents.len() == 2)
}

/// Returns whether digits are those of a number, or its last ones: payers write `42` for `INV-2027-0042`.
fn abbreviates(runs: &[&str], own: &[&str]) -> bool {
    let is_same = |(left, other): (&&str, &&str)| {
        left.trim_start_matches('0') == other.trim_start_matches('0')
    };
    let is_suffix = runs.len() <= own.len() && runs.iter().rev().zip(own.iter().rev()).all(is_same);
    is_suffix || runs.concat() == own.concat()
}

/// Returns the words of a text that look like invoice numbers, other than `own`, each with whether it is labelled as one.
pub fn other_numbers(text: &str, own: &str) -> Vec<(String, bool)> {
    let own_label = label(own);
    let own_runs = digit_runs(own);
    let lengths = |runs: &[&str]| Vec::from_iter(runs.iter().map(|run| run.len()));

    let mut found = Vec::new();
    let mut previous = None;
    let mut words = text.split_whitespace().peekable();
    while let Some(word) = words.next() {
        let label = label(word).or(previous.take());
        let mut runs = digit_runs(word);
        if runs.is_empty() {
            previous = label;
            continue;
        }

        let is_labelled =
            (label.as_ref()).is_some_and(|word| is_among(word, INVOICE) || label == own_label);
        let mut number = word.to_owned();
        if matches!(runs[..], [only] if is_year(only)) {
            // Banks and payers replace separators by spaces.
            let is_counter =
                |next: &&str| is_labelled && next.bytes().all(|byte| byte.is_ascii_digit());
            let Some(counter) = words.next_if(is_counter) else {
                continue;
            };
            runs.push(counter);
            number = format!("{word} {counter}");
        }
        if is_date(word) || is_amount(word) || abbreviates(&runs, &own_runs) {
            continue;
        }

        let has_year = matches!(runs[..], [left, other]
            if is_year(left) != is_year(other) && left.len().min(other.len()) > 2);
        let has_own_form =
            own_label.is_none() && lengths(&runs) == lengths(&own_runs) && own.len() >= 4;
        let is_other = label.is_some_and(|word| is_among(&word, OTHER));
        if is_labelled || !is_other && (has_year || has_own_form) {
            found.push((number, is_labelled));
        }
    }
    found
}

/// Returns the first invoice number in a line that is not `own`.
pub(super) fn other_number(line: &Line, own: &str) -> Option<String> {
    // An end-to-end id is usually the payer's own number, which may have any form.
    let ids = line.end_to_end.iter().flat_map(|id| other_numbers(id, own));
    let ids = ids.filter(|(_, is_labelled)| *is_labelled);
    let mut numbers = other_numbers(&line.text, own).into_iter().chain(ids);
    numbers.next().map(|(number, _)| number)
}
