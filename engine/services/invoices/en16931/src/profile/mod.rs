//! Selects the schema and the rules for the profile that an invoice claims in its specification identifier (BT-24).

mod extension;
mod factur_x;
mod german;
mod invoice;
mod participant;
mod peppol;

pub use participant::check_participant_id;

use crate::{
    Syntax, check_standard,
    checker::{Checker, XSD},
    data::{RuleId, Severity},
    schema,
    xml::{Document, Node},
};
use holdfast_xml::excerpt;
use invoice::Invoice;

const STANDARD: &str = "urn:cen.eu:en16931:2017";
const PEPPOL: &str = "urn:cen.eu:en16931:2017#compliant#urn:fdc:peppol.eu:2017:poacc:billing:3.0";
const XRECHNUNG: &str = "urn:cen.eu:en16931:2017#compliant#urn:xeinkauf.de:kosit:xrechnung_3.0";
const EXTENSION_SUFFIX: &str = "#conformant#urn:xeinkauf.de:kosit:extension:xrechnung_3.0";
const CVD_SUFFIX: &str = "#compliant#urn:xeinkauf.de:kosit:xrechnung:cvd_0.9";

/// The countries for whose sellers Peppol has national rules that are not implemented.
const NATIONAL_RULES: [&str; 7] = ["DK", "GR", "IS", "IT", "NL", "NO", "SE"];

/// The rules of EN 16931 that Factur-X MINIMUM keeps, besides the code lists.
const MINIMUM_RULES: [&str; 18] = [
    "BR-01",
    "BR-02",
    "BR-03",
    "BR-04",
    "BR-05",
    "BR-06",
    "BR-07",
    "BR-08",
    "BR-09",
    "BR-13",
    "BR-14",
    "BR-15",
    "BR-CO-09",
    "BR-CO-26",
    "BR-DEC-12",
    "BR-DEC-13",
    "BR-DEC-14",
    "BR-DEC-18",
];

/// The profile that was checked, and the rules that were not.
pub(crate) struct Coverage {
    pub profile: &'static str,
    pub unchecked: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Profile {
    Standard,
    Xrechnung,
    XrechnungExtension,
    XrechnungCvd,
    /// A version of XRechnung other than 3.0.
    OtherXrechnung,
    Peppol,
    Minimum,
    BasicWl,
    Basic,
    Extended,
}

impl Profile {
    fn of(syntax: Syntax, id: &str) -> Self {
        match id.strip_prefix(XRECHNUNG) {
            Some("") => return Self::Xrechnung,
            Some(EXTENSION_SUFFIX) => return Self::XrechnungExtension,
            Some(CVD_SUFFIX) => return Self::XrechnungCvd,
            _ if id.contains(":xrechnung") => return Self::OtherXrechnung,
            _ if id.starts_with(PEPPOL) => return Self::Peppol,
            _ => {}
        }

        // ZUGFeRD 2.0 has the profiles of Factur-X under its own identifiers.
        let hybrid = id.split_once("factur-x.eu:1p0:");
        match hybrid.or_else(|| id.split_once("zugferd.de:2p0:")) {
            _ if syntax == Syntax::Ubl => Self::Standard,
            Some((_, "minimum")) => Self::Minimum,
            Some((_, "basicwl")) => Self::BasicWl,
            Some((_, "basic")) => Self::Basic,
            Some((_, "extended")) => Self::Extended,
            _ => Self::Standard,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Standard => "EN 16931",
            Self::Xrechnung => "XRechnung 3.0",
            Self::XrechnungExtension => "XRechnung 3.0 Extension",
            Self::XrechnungCvd => "XRechnung 3.0 CVD",
            Self::OtherXrechnung => "XRechnung",
            Self::Peppol => "Peppol BIS Billing 3.0",
            Self::Minimum => "Factur-X MINIMUM",
            Self::BasicWl => "Factur-X BASIC WL",
            Self::Basic => "Factur-X BASIC",
            Self::Extended => "Factur-X EXTENDED",
        }
    }

    /// Returns the severity of a rule of EN 16931 in this profile, or `None` if the profile drops or replaces it.
    fn severity(self, rule: RuleId, standard: Severity) -> Option<Severity> {
        use Profile::*;
        let is_xrechnung = matches!(self, Xrechnung | XrechnungExtension | XrechnungCvd);
        match (self, rule) {
            (_, XSD) => Some(standard),
            (
                XrechnungExtension,
                "BR-CL-10" | "BR-CL-11" | "BR-CL-21" | "BR-CL-24" | "BR-CL-25" | "BR-CL-26"
                | "UBL-CR-470" | "UBL-CR-646",
            )
            | (XrechnungCvd, "BR-CL-13") => None,
            (_, "BR-CL-21" | "BR-CL-23") if is_xrechnung => Some(Severity::Warning),
            (_, "UBL-CR-646" | "CII-SR-452" | "CII-SR-453" | "CII-SR-454") if is_xrechnung => {
                Some(Severity::Fatal)
            }
            (Minimum, "BR-CO-15") => Some(Severity::Warning),
            (Minimum, _) => {
                (MINIMUM_RULES.contains(&rule) || rule.starts_with("BR-CL-")).then_some(standard)
            }
            (Extended, _) => factur_x::keeps(rule).then_some(standard),
            (BasicWl, _) => (!rule.starts_with("CII-") && !needs_lines(rule)).then_some(standard),
            _ => Some(standard),
        }
    }

    fn check_schema(self, check: &Checker, root: Node<'_>) {
        // The Factur-X profile EN 16931 has the standard's identifier, but a later release of CII as its schema.
        let is_factur_x = || {
            let trial = Checker::new(Syntax::Cii);
            schema::EN_16931.check(&trial, root);
            trial.is_clean()
        };
        let schema = match self {
            _ if check.syntax() == Syntax::Ubl => &schema::UBL,
            Self::Minimum => &schema::MINIMUM,
            Self::BasicWl => &schema::BASIC_WL,
            Self::Basic => &schema::BASIC,
            Self::Extended => &schema::EXTENDED,
            Self::Standard if is_factur_x() => return,
            _ => &schema::CII,
        };
        schema.check(check, root);
    }
}

/// Returns whether a rule of EN 16931 cannot hold in an invoice without lines.
fn needs_lines(rule: RuleId) -> bool {
    let of_category = rule
        .strip_prefix("BR-")
        .and_then(|rest| rest.split_once('-'));
    matches!(rule, "BR-16" | "BR-CO-10")
        || matches!(of_category, Some((category, "01" | "08")) if !matches!(category, "CL" | "CO" | "DEC" | "B"))
}

/// Runs the schema and all rules of the claimed profile.
pub(crate) fn check(check: &Checker, document: &Document<'_>) -> Coverage {
    let invoice = Invoice::new(check, document);
    let id = invoice.text(
        invoice.root,
        [
            "CustomizationID",
            "ExchangedDocumentContext/GuidelineSpecifiedDocumentContextParameter/ID",
        ],
    );
    let profile = Profile::of(check.syntax(), id);

    // The extension replaces the rule for the amount due only in UBL, which has payments by third parties.
    let has_own_amount_due = profile == Profile::XrechnungExtension && invoice.is_ubl();
    check.adapted(
        |check| {
            check_standard(check, document);
            profile.check_schema(check, invoice.root);
        },
        |rule, standard| {
            let is_replaced = has_own_amount_due && rule == "BR-CO-16";
            let severity = profile.severity(rule, standard).filter(|_| !is_replaced)?;
            Some((rule, severity))
        },
    );

    match profile {
        Profile::Xrechnung | Profile::XrechnungExtension | Profile::XrechnungCvd => {
            german::check(&invoice);
            peppol::check_adopted(&invoice);
        }
        Profile::OtherXrechnung => german::check_other_version(&invoice),
        Profile::Peppol => peppol::check(&invoice),
        Profile::Extended => factur_x::check(&invoice),
        _ => {}
    }
    match profile {
        Profile::XrechnungExtension => extension::check(&invoice),
        Profile::XrechnungCvd => extension::check_clean_vehicles(&invoice),
        _ => {}
    }

    Coverage {
        profile: profile.name(),
        unchecked: unchecked(profile, id, &invoice),
    }
}

fn unchecked(profile: Profile, id: &str, invoice: &Invoice<'_>) -> Vec<String> {
    let of_identifier = || format!("the rules specific to \"{}\"", excerpt_of_id(id));
    match profile {
        Profile::Standard if id != STANDARD && !id.is_empty() => vec![of_identifier()],
        Profile::OtherXrechnung => vec![of_identifier()],
        Profile::Peppol => {
            let countries = invoice.seller_countries();
            let national = NATIONAL_RULES.iter().filter(|code| countries.iter().any(|own| own == *code));
            let national = national.map(|code| format!("Peppol's national rules for {code} ({code}-R-*)"));
            national.chain((id != PEPPOL).then(of_identifier)).collect()
        }
        Profile::Minimum | Profile::BasicWl | Profile::Basic => {
            vec!["Factur-X's own code lists and restrictions beyond its XML Schema".to_owned()]
        }
        Profile::Extended => vec![
            "Factur-X's own code lists and restrictions, and its rules (BR-FXEXT-*) other than those for lines and amounts".to_owned(),
        ],
        _ => Vec::new(),
    }
}

/// Shortens an identifier from the document only if it is longer than any real one.
fn excerpt_of_id(id: &str) -> String {
    if id.len() <= 250 && !id.contains(char::is_control) {
        id.to_owned()
    } else {
        excerpt(id)
    }
}
