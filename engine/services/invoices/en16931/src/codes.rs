//! The code lists of EN 16931.
//!
//! The official lists of UBL and CII differ in a few codes. The functions here accept a code only if both do, and
//! only in its exact spelling.

use crate::{Syntax, data::data_lines};
use rustc_hash::FxHashMap;
use std::sync::OnceLock;

/// Returns whether a code is an ISO 3166-1 country code, such as `DE`.
pub fn is_country(code: &str) -> bool {
    COUNTRIES.is_common(code)
}

/// Returns whether two characters are a valid VAT identifier prefix (BR-CO-09): a country code, or `EL` for Greece.
pub fn is_vat_prefix(prefix: &str) -> bool {
    prefix == GREEK_VAT_PREFIX || is_country(prefix)
}

/// Returns whether a code is an ISO 4217 currency code, such as `EUR`.
pub fn is_currency(code: &str) -> bool {
    CURRENCIES.is_common(code)
}

/// Returns whether a code is a unit of UN/ECE Recommendation 20 or 21, such as `C62`.
pub fn is_unit(code: &str) -> bool {
    UNITS.is_common(code)
}

/// Returns whether a code is a VAT exemption reason code, such as `VATEX-EU-AE`.
pub fn is_exemption_reason(code: &str) -> bool {
    EXEMPTION_REASONS.is_common(code)
}

pub(crate) const GREEK_VAT_PREFIX: &str = "EL";

macro_rules! lists {
    ($($name:ident = $file:literal;)*) => {$(
        pub(crate) static $name: CodeList = CodeList::new(include_str!(concat!("../data/codes/", $file, ".txt")));
    )*};
}

lists! {
    ADDRESS_SCHEMES = "address-schemes";
    ALLOWANCE_REASONS = "allowance-reasons";
    CHARGE_REASONS = "charge-reasons";
    COUNTRIES = "countries";
    CREDIT_NOTE_TYPES = "credit-note-types";
    CURRENCIES = "currencies";
    EXEMPTION_REASONS = "exemption-reasons";
    IDENTIFIER_SCHEMES = "identifier-schemes";
    INVOICE_TYPES = "invoice-types";
    ITEM_CLASSIFICATIONS = "item-classifications";
    MEDIA_TYPES = "media-types";
    NOTE_SUBJECTS = "note-subjects";
    OBJECT_SCHEMES = "object-schemes";
    PAYMENT_MEANS = "payment-means";
    TAX_POINTS = "tax-points";
    UNITS = "units";
    VAT_CATEGORIES = "vat-categories";
}

/// A code list file, indexed on first use. Codes accepted by only one syntax have the suffix `:ubl` or `:cii`.
pub(crate) struct CodeList {
    file: &'static str,
    index: OnceLock<FxHashMap<&'static str, Option<Syntax>>>,
    ubl_text: OnceLock<String>,
}

impl CodeList {
    const fn new(file: &'static str) -> Self {
        Self {
            file,
            index: OnceLock::new(),
            ubl_text: OnceLock::new(),
        }
    }

    /// Returns the codes, each with the syntax that it is limited to.
    fn entries(&self) -> impl Iterator<Item = (&'static str, Option<Syntax>)> {
        let words = data_lines(self.file).flat_map(str::split_ascii_whitespace);
        words.map(|word| match word.split_once(':') {
            Some((code, "ubl")) => (code, Some(Syntax::Ubl)),
            Some((code, "cii")) => (code, Some(Syntax::Cii)),
            _ => (word, None),
        })
    }

    pub(crate) fn contains(&self, syntax: Syntax, code: &str) -> bool {
        let index = self.index.get_or_init(|| self.entries().collect());
        index
            .get(code)
            .is_some_and(|only| only.is_none_or(|only| only == syntax))
    }

    fn is_common(&self, code: &str) -> bool {
        self.contains(Syntax::Ubl, code) && self.contains(Syntax::Cii, code)
    }

    /// Returns whether `fragment` is a substring of the space-separated UBL list. Two UBL rules use this lax match.
    pub(crate) fn contains_fragment(&self, fragment: &str) -> bool {
        let write_out = || {
            let entries = self
                .entries()
                .filter(|(_, only)| *only != Some(Syntax::Cii));
            entries.fold(" ".to_owned(), |text, (code, _)| text + code + " ")
        };
        self.ubl_text.get_or_init(write_out).contains(fragment)
    }
}
