//! Compares names, texts and account numbers, which every bank and payer writes differently.

use unicode_normalization::{UnicodeNormalization, char::is_combining_mark};

/// Legal forms and titles, which say little about who is meant.
const FILLERS: [&str; 30] = [
    "AB", "AG", "AND", "AS", "BV", "CO", "CORP", "DR", "EV", "FRAU", "GBR", "GMBH", "HERR", "INC",
    "KG", "LIMITED", "LLC", "LTD", "MR", "MRS", "MS", "NV", "OY", "PLC", "SA", "SARL", "SAS",
    "SRL", "UG", "UND",
];
/// The length from which a national account number identifies an IBAN wherever it occurs in it.
const DISTINCT_DIGITS: usize = 8;

/// Returns the letters and digits of a text, in upper case.
pub fn key(text: &str) -> String {
    text.chars()
        .filter(|letter| letter.is_alphanumeric())
        .flat_map(char::to_uppercase)
        .collect()
}

/// Returns a key that does not depend on how a bank transliterates accents.
pub fn folded_key(text: &str) -> String {
    let plain: String = text
        .nfkd()
        .filter(|letter| !is_combining_mark(*letter))
        .collect();
    key(&plain)
        .replace("AE", "A")
        .replace("OE", "O")
        .replace("UE", "U")
}

/// Returns the folded words of a text, sorted.
pub(crate) fn words(text: &str) -> Vec<String> {
    let words = text.split([' ', ',', '&']).map(folded_key);
    let mut words: Vec<String> = words.filter(|word| !word.is_empty()).collect();
    words.sort_unstable();
    words
}

/// Returns the words of a name without its legal form, sorted.
pub fn name_words(name: &str) -> Vec<String> {
    let mut words = words(name);
    words.retain(|word| !FILLERS.contains(&word.as_str()));
    words
}

pub(crate) fn is_iban(number: &str) -> bool {
    holdfast_money::iban(number).is_ok()
}

/// Returns whether two account numbers are the same. Either may be an IBAN, a national number, `BANK/NUMBER`, or one of
/// these followed by a currency code, as in MT940.
pub fn is_same_account(left: &str, other: &str) -> bool {
    let left = parts(left);
    let other = parts(other);
    let is_inside = |(bank, number): &(String, String), (_, iban): &(String, String)| {
        let has_number =
            iban.ends_with(number) || number.len() >= DISTINCT_DIGITS && iban.contains(number);
        // A BIC is not part of an IBAN.
        let has_bank = bank.contains(char::is_alphabetic) || iban.contains(bank);
        !number.is_empty() && !is_iban(number) && is_iban(iban) && has_number && has_bank
    };
    left.1 == other.1 || is_inside(&left, &other) || is_inside(&other, &left)
}

/// Splits an account into its bank code, which may be empty, and its number without leading zeros.
fn parts(account: &str) -> (String, String) {
    let (bank, number) = account.rsplit_once('/').unwrap_or(("", account));
    let number = key(number);
    let split = number.split_at_checked(number.len().saturating_sub(3));
    let number = match split {
        Some((rest, code)) if !rest.is_empty() && !is_iban(&number) && is_currency(code) => rest,
        _ => &number,
    };
    (key(bank), number.trim_start_matches('0').to_owned())
}

pub(crate) fn is_currency(code: &str) -> bool {
    let currency = code.parse::<holdfast_money::Currency>();
    currency.is_ok_and(|currency| currency.code() == code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_is_recognised_in_the_forms_that_statements_use() {
        let iban = "DE89370400440532013000";
        for form in [
            "DE89 3704 0044 0532 0130 00",
            "37040044/0532013000",
            "37040044/532013000EUR",
            "COBADEFF/DE89370400440532013000",
            "DE89370400440532013000EUR",
            "532013000",
        ] {
            assert!(is_same_account(form, iban), "{form}");
        }
        for form in ["DE02120300000000202051", "12030000/0532013000", "4400", "0"] {
            assert!(!is_same_account(form, iban), "{form}");
        }
    }

    #[test]
    fn names_are_compared_without_accents_order_or_legal_form() {
        assert_eq!(
            name_words("Müller, Jürgen GmbH"),
            name_words("JUERGEN MUELLER")
        );
        assert_ne!(name_words("Anna Meyer"), name_words("Bert Meyer"));
    }
}
