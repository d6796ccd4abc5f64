//! Units of measure (UN/ECE recommendations 20 and 21).

use holdfast_text::{Vocabulary, key};
use std::sync::LazyLock;

/// Unit codes with their English, German and French names.
static UNITS: LazyLock<Vocabulary<&str>> = LazyLock::new(|| {
    Vocabulary::new(&[
        (
            "C62",
            "c62|1|x|one|unit|each|ea|item|piece|pc|pce|stück|stk|st|stck|einheit|einheiten|unité|u|user|seat|licence|license|lizenz|lizenzen|night|nacht|nächte|übernachtung|übernachtungen|nuit|nuitée",
        ),
        ("H87", "h87"),
        (
            "LS",
            "ls|lump sum|flat|flat rate|flat fee|fixed|pauschal|pauschale|psch|pausch|forfait|ff",
        ),
        ("SEC", "sec|s|second|sekunde|sekunden|sek|seconde"),
        ("MIN", "min|minute|minuten|mins"),
        ("HUR", "hur|h|hr|hour|std|stunde|stunden|heure"),
        (
            "DAY",
            "day|d|tag|tage|pt|personentag|personentage|manntag|manntage|person day|j|jour|journée",
        ),
        ("WEE", "wee|wk|week|woche|wochen|semaine"),
        ("MON", "mon|mo|mth|month|monat|monate|mois"),
        ("QAN", "qan|quarter|quartal|quartale|trimestre"),
        ("ANN", "ann|yr|year|jahr|jahre|an|année"),
        ("GRM", "grm|g|gr|gram|gramm|gramme"),
        ("KGM", "kgm|kg|kilo|kilogram|kilogramm|kilogramme"),
        ("TNE", "tne|t|tonne|tonnen"),
        ("LBR", "lbr|lb|pound"),
        ("MMT", "mmt|mm|millimetre|millimeter"),
        ("CMT", "cmt|cm|centimetre|centimeter|zentimeter"),
        ("MTR", "mtr|m|metre|meter|lfm|lfdm"),
        ("KMT", "kmt|km|kilometre|kilometer"),
        ("SMI", "smi|mi|mile|meile|meilen"),
        (
            "MTK",
            "mtk|m²|qm|sqm|square metre|square meter|quadratmeter|mètre carré|mètres carrés",
        ),
        (
            "MTQ",
            "mtq|m³|cbm|cubic metre|cubic meter|kubikmeter|mètre cube|mètres cubes",
        ),
        ("MLT", "mlt|ml|millilitre|milliliter"),
        ("LTR", "ltr|l|litre|liter"),
        (
            "KWH",
            "kwh|kilowatt hour|kilowattstunde|kilowattstunden|kilowattheure",
        ),
        ("MWH", "mwh|megawatt hour|megawattstunde|megawattstunden"),
        ("E34", "e34|gb|gigabyte|gigaoctet"),
        ("SET", "set|satz|sätze|jeu|lot"),
        ("PR", "pr|pair|paar|paare|paire"),
        ("ZP", "zp|page|seite|seiten"),
        (
            "XPK",
            "xpk|pack|package|pkg|packung|packungen|paket|pakete|paquet|colis",
        ),
        ("XBX", "xbx|box|boxes|karton|kartons|carton|boîte"),
        ("XPX", "xpx|pallet|palette|paletten"),
    ])
});

/// Returns the unit code for a name, abbreviation or code, ignoring case: HUR for `hours`, `Std.` or `heure`.
pub fn unit_code(word: &str) -> Option<&'static str> {
    let word = key(word);
    // `ms` is not the plural of `m`.
    let singular = word.strip_suffix('s').filter(|singular| singular.len() > 1);
    UNITS.get(&word).or_else(|| UNITS.get(singular?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unit_names_in_three_languages_map_to_unit_codes() {
        for (code, words) in [
            ("HUR", "hours|h|Std.|Stunde(n)|heures|hur|hrs"),
            ("C62", "Stück|STUECK|pcs|pièces|Unité|c62"),
            ("DAY", "jour|days|Tage"),
            ("MTK", "m²|m2|square metres"),
            ("MON", "month|Monate|mois"),
            ("LS", "pauschal|lump sum|forfait"),
            ("KGM", "kg"),
            ("H87", "H87"),
        ] {
            for word in words.split('|') {
                assert_eq!(unit_code(word), Some(code), "{word}");
            }
        }
        for word in ["", "-", "ms", "furlong"] {
            assert_eq!(unit_code(word), None, "{word}");
        }
    }
}
