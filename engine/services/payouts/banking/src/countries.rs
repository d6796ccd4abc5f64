//! Country codes and SEPA membership.

use holdfast_money::InvalidValue;
use holdfast_text::{Vocabulary, key};
use std::sync::LazyLock;

/// ISO 3166 codes, plus XK for Kosovo.
const CODES: &str = "AD AE AF AG AI AL AM AO AQ AR AS AT AU AW AX AZ BA BB BD BE BF BG BH BI BJ BL BM BN BO BQ BR BS BT BV BW BY BZ CA CC CD CF CG CH \
    CI CK CL CM CN CO CR CU CV CW CX CY CZ DE DJ DK DM DO DZ EC EE EG EH ER ES ET FI FJ FK FM FO FR GA GB GD GE GF GG GH GI GL GM GN \
    GP GQ GR GS GT GU GW GY HK HM HN HR HT HU ID IE IL IM IN IO IQ IR IS IT JE JM JO JP KE KG KH KI KM KN KP KR KW KY KZ LA LB LC LI \
    LK LR LS LT LU LV LY MA MC MD ME MF MG MH MK ML MM MN MO MP MQ MR MS MT MU MV MW MX MY MZ NA NC NE NF NG NI NL NO NP NR NU NZ OM \
    PA PE PF PG PH PK PL PM PN PR PS PT PW PY QA RE RO RS RU RW SA SB SC SD SE SG SH SI SJ SK SL SM SN SO SR SS ST SV SX SY SZ TC TD \
    TF TG TH TJ TK TL TM TN TO TR TT TV TW TZ UA UG UM US UY UZ VA VC VE VG VI VN VU WF WS XK YE YT ZA ZM ZW";
/// The European Economic Area. Overseas regions have the IBANs of their country.
const EEA: &str =
    "AT BE BG CY CZ DE DK EE ES FI FR GR HR HU IE IS IT LI LT LU LV MT NL NO PL PT RO SE SI SK";
/// SEPA countries outside the EEA. Jersey, Guernsey and the Isle of Man use British IBANs.
const REST_OF_SEPA: &str = "AD AL CH GB GI MC MD ME MK RS SM VA";

static NAMES: LazyLock<Vocabulary<&str>> = LazyLock::new(|| {
    Vocabulary::new(&[
        ("AT", "austria|österreich|autriche|oostenrijk|aut|a"),
        ("AU", "australia|australien|australie|aus"),
        ("BE", "belgium|belgien|belgique|bélgica|belgië|bel|b"),
        ("BG", "bulgaria|bulgarien|bulgarie|bulgarije|bgr"),
        ("CA", "canada|kanada|can"),
        (
            "CH",
            "switzerland|schweiz|suisse|suiza|zwitserland|svizzera|che",
        ),
        ("CY", "cyprus|zypern|chypre|chipre|cyp"),
        (
            "CZ",
            "czechia|czech republic|tschechien|tchéquie|chequia|tsjechië|cze",
        ),
        (
            "DE",
            "germany|deutschland|allemagne|alemania|duitsland|deu|d",
        ),
        (
            "DK",
            "denmark|dänemark|danemark|dinamarca|denemarken|danmark|dnk",
        ),
        ("EE", "estonia|estland|estonie|est"),
        ("ES", "spain|spanien|espagne|españa|spanje|esp|e"),
        ("FI", "finland|finnland|finlande|finlandia|suomi|fin"),
        ("FR", "france|frankreich|francia|frankrijk|fra|f"),
        (
            "GB",
            "united kingdom|uk|great britain|england|scotland|wales|northern ireland|großbritannien|vereinigtes königreich|royaume-uni|reino unido|verenigd koninkrijk|gbr",
        ),
        ("GR", "greece|griechenland|grèce|grecia|griekenland|grc|el"),
        ("HR", "croatia|kroatien|croatie|croacia|kroatië|hrv"),
        ("HU", "hungary|ungarn|hongrie|hungría|hongarije|hun"),
        ("IE", "ireland|irland|irlande|irlanda|ierland|irl"),
        ("IS", "iceland|island|islande|islandia|ijsland|isl"),
        ("IT", "italy|italien|italie|italia|ita|i"),
        ("LI", "liechtenstein|lie"),
        ("LT", "lithuania|litauen|lituanie|lituania|litouwen|ltu"),
        ("LU", "luxembourg|luxemburg|luxemburgo|lux|l"),
        ("LV", "latvia|lettland|lettonie|letonia|letland|lva"),
        ("MC", "monaco|mco"),
        ("MT", "malta|malte|mlt"),
        ("MX", "mexico|mexiko|mexique|mex"),
        (
            "NL",
            "netherlands|the netherlands|holland|niederlande|pays-bas|países bajos|nederland|nld",
        ),
        ("NO", "norway|norwegen|norvège|noruega|noorwegen|norge|nor"),
        ("PL", "poland|polen|pologne|polonia|polska|pol"),
        ("PT", "portugal|prt"),
        ("RO", "romania|rumänien|roumanie|rumanía|roemenië|rou"),
        ("SE", "sweden|schweden|suède|suecia|zweden|sverige|swe"),
        ("SI", "slovenia|slowenien|slovénie|eslovenia|svn"),
        ("SK", "slovakia|slowakei|slovaquie|eslovaquia|slowakije|svk"),
        (
            "US",
            "united states|united states of america|usa|vereinigte staaten|états-unis|estados unidos|verenigde staten",
        ),
    ])
});

/// Parses a country code or common country name and returns the upper-case ISO 3166 alpha-2 code.
///
/// # Errors
/// Returns a message that quotes the input.
pub fn country(text: &str) -> Result<String, String> {
    parse_country(text).map_err(|error| error.to_string())
}

pub(crate) fn parse_country(text: &str) -> Result<String, InvalidValue> {
    let code = text.trim().replace('.', "").to_ascii_uppercase();
    let found = is_country(&code)
        .then_some(code.as_str())
        .or_else(|| NAMES.get(&key(text)));
    found.map(str::to_owned).ok_or_else(|| {
        InvalidValue::new(
            text,
            "is not a known country: use a two-letter code such as DE or US",
        )
    })
}

/// Returns true if this IBAN, which must be normalized, is in SEPA.
pub fn is_in_sepa(iban: &str) -> bool {
    is_among(iban, EEA) || needs_address(iban)
}

/// Returns true if this IBAN is in SEPA but outside the EEA, so that a transfer needs postal addresses.
pub fn needs_address(iban: &str) -> bool {
    is_among(iban, REST_OF_SEPA)
}

pub(crate) fn is_country(code: &str) -> bool {
    code.len() == 2 && is_among(code, CODES)
}

fn is_among(text: &str, codes: &str) -> bool {
    text.get(..2)
        .is_some_and(|code| !code.contains(' ') && codes.contains(code))
}
