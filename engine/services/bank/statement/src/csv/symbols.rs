//! Currency codes and symbols.

use holdfast_money::table::Currencies;

/// Further symbols, in lower case.
const SIGNS: [(&str, &str); 12] = [
    ("ft", "HUF"),
    ("lei", "RON"),
    ("r$", "BRL"),
    ("a$", "AUD"),
    ("au$", "AUD"),
    ("c$", "CAD"),
    ("ca$", "CAD"),
    ("nz$", "NZD"),
    ("hk$", "HKD"),
    ("s$", "SGD"),
    ("₺", "TRY"),
    ("₪", "ILS"),
];

/// Parses a code such as `EUR`, or a symbol such as `$`.
pub(super) fn parse_currency(sign: &str) -> Option<Currencies> {
    let lower = sign.trim_end_matches('.').to_lowercase();
    Currencies::of_sign(
        SIGNS
            .iter()
            .find(|(symbol, _)| *symbol == lower)
            .map_or(sign, |(_, code)| code),
    )
}
