//! The names of common units and countries.

use holdfast_invoice::Language;
use holdfast_money::Number;

/// A code with its English, German and French name.
type Names = [&'static str; 4];

/// Returns the singular or plural name of a UN/ECE Recommendation 20 unit. An unknown code is returned unchanged.
pub(crate) fn unit(code: &str, quantity: Number, language: Language) -> &str {
    let Some(name) = find(UNITS, code, language) else {
        return code;
    };
    let (singular, plural) = name.split_once('/').unwrap_or((name, name));
    let size = quantity.max(-quantity);
    let is_singular = match language {
        Language::En | Language::De => size == Number::ONE,
        Language::Fr => size < Number::from(2),
    };
    if is_singular { singular } else { plural }
}

/// Returns the name of an ISO 3166 country. An unknown code is returned unchanged.
pub(crate) fn country(code: &str, language: Language) -> &str {
    find(COUNTRIES, code, language).unwrap_or(code)
}

fn find(table: &[Names], code: &str, language: Language) -> Option<&'static str> {
    let [_, english, german, french] = table.iter().find(|names| names[0] == code)?;
    Some(match language {
        Language::En => english,
        Language::De => german,
        Language::Fr => french,
    })
}

/// A slash separates singular and plural. C62 is a plain count, which needs no name.
#[rustfmt::skip]
const UNITS: &[Names] = &[
    ["4L", "MB", "MB", "Mo"],
    ["ANN", "year/years", "Jahr/Jahre", "an/ans"],
    ["C62", "", "", ""],
    ["CMT", "cm", "cm", "cm"],
    ["DAY", "day/days", "Tag/Tage", "jour/jours"],
    ["E34", "GB", "GB", "Go"],
    ["E35", "TB", "TB", "To"],
    ["EA", "pc/pcs", "Stk.", "pce/pces"],
    ["GRM", "g", "g", "g"],
    ["H87", "pc/pcs", "Stk.", "pce/pces"],
    ["HUR", "h", "Std.", "h"],
    ["IE", "person/people", "Person/Personen", "personne/personnes"],
    ["KGM", "kg", "kg", "kg"],
    ["KMT", "km", "km", "km"],
    ["KWH", "kWh", "kWh", "kWh"],
    ["LS", "flat", "pauschal", "forfait/forfaits"],
    ["LTR", "l", "l", "l"],
    ["MIN", "min", "Min.", "min"],
    ["MLT", "ml", "ml", "ml"],
    ["MMT", "mm", "mm", "mm"],
    ["MON", "month/months", "Monat/Monate", "mois"],
    ["MTK", "m²", "m²", "m²"],
    ["MTQ", "m³", "m³", "m³"],
    ["MTR", "m", "m", "m"],
    ["MWH", "MWh", "MWh", "MWh"],
    ["NAR", "pc/pcs", "Stk.", "pce/pces"],
    ["P1", "%", "%", "%"],
    ["PR", "pair/pairs", "Paar", "paire/paires"],
    ["QAN", "quarter/quarters", "Quartal/Quartale", "trimestre/trimestres"],
    ["SEC", "s", "Sek.", "s"],
    ["SET", "set/sets", "Satz/Sätze", "lot/lots"],
    ["TNE", "t", "t", "t"],
    ["WEE", "week/weeks", "Woche/Wochen", "semaine/semaines"],
    ["XBX", "box/boxes", "Karton/Kartons", "boîte/boîtes"],
    ["XPK", "pack/packs", "Paket/Pakete", "paquet/paquets"],
    ["XPP", "pc/pcs", "Stk.", "pce/pces"],
    ["XPX", "pallet/pallets", "Palette/Paletten", "palette/palettes"],
];

#[rustfmt::skip]
const COUNTRIES: &[Names] = &[
    ["AE", "United Arab Emirates", "Vereinigte Arabische Emirate", "Émirats arabes unis"],
    ["AT", "Austria", "Österreich", "Autriche"],
    ["AU", "Australia", "Australien", "Australie"],
    ["BE", "Belgium", "Belgien", "Belgique"],
    ["BG", "Bulgaria", "Bulgarien", "Bulgarie"],
    ["BR", "Brazil", "Brasilien", "Brésil"],
    ["CA", "Canada", "Kanada", "Canada"],
    ["CH", "Switzerland", "Schweiz", "Suisse"],
    ["CN", "China", "China", "Chine"],
    ["CY", "Cyprus", "Zypern", "Chypre"],
    ["CZ", "Czechia", "Tschechien", "Tchéquie"],
    ["DE", "Germany", "Deutschland", "Allemagne"],
    ["DK", "Denmark", "Dänemark", "Danemark"],
    ["EE", "Estonia", "Estland", "Estonie"],
    ["ES", "Spain", "Spanien", "Espagne"],
    ["FI", "Finland", "Finnland", "Finlande"],
    ["FR", "France", "Frankreich", "France"],
    ["GB", "United Kingdom", "Vereinigtes Königreich", "Royaume-Uni"],
    ["GR", "Greece", "Griechenland", "Grèce"],
    ["HK", "Hong Kong", "Hongkong", "Hong Kong"],
    ["HR", "Croatia", "Kroatien", "Croatie"],
    ["HU", "Hungary", "Ungarn", "Hongrie"],
    ["IE", "Ireland", "Irland", "Irlande"],
    ["IL", "Israel", "Israel", "Israël"],
    ["IN", "India", "Indien", "Inde"],
    ["IS", "Iceland", "Island", "Islande"],
    ["IT", "Italy", "Italien", "Italie"],
    ["JP", "Japan", "Japan", "Japon"],
    ["KR", "South Korea", "Südkorea", "Corée du Sud"],
    ["KW", "Kuwait", "Kuwait", "Koweït"],
    ["LI", "Liechtenstein", "Liechtenstein", "Liechtenstein"],
    ["LT", "Lithuania", "Litauen", "Lituanie"],
    ["LU", "Luxembourg", "Luxemburg", "Luxembourg"],
    ["LV", "Latvia", "Lettland", "Lettonie"],
    ["MA", "Morocco", "Marokko", "Maroc"],
    ["MC", "Monaco", "Monaco", "Monaco"],
    ["MT", "Malta", "Malta", "Malte"],
    ["MX", "Mexico", "Mexiko", "Mexique"],
    ["NL", "Netherlands", "Niederlande", "Pays-Bas"],
    ["NO", "Norway", "Norwegen", "Norvège"],
    ["NZ", "New Zealand", "Neuseeland", "Nouvelle-Zélande"],
    ["PL", "Poland", "Polen", "Pologne"],
    ["PT", "Portugal", "Portugal", "Portugal"],
    ["RO", "Romania", "Rumänien", "Roumanie"],
    ["RS", "Serbia", "Serbien", "Serbie"],
    ["SE", "Sweden", "Schweden", "Suède"],
    ["SG", "Singapore", "Singapur", "Singapour"],
    ["SI", "Slovenia", "Slowenien", "Slovénie"],
    ["SK", "Slovakia", "Slowakei", "Slovaquie"],
    ["TR", "Türkiye", "Türkei", "Turquie"],
    ["UA", "Ukraine", "Ukraine", "Ukraine"],
    ["US", "United States", "Vereinigte Staaten", "États-Unis"],
    ["ZA", "South Africa", "Südafrika", "Afrique du Sud"],
];
