//! The VAT categories, with the ids and the wording of their rules.

use crate::data::RuleId;

/// A VAT category of UNTDID 5305 that has the ten rules.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Category {
    Standard,
    ZeroRated,
    Exempt,
    ReverseCharge,
    IntraCommunity,
    Export,
    OutOfScope,
    CanaryIslands,
    CeutaAndMelilla,
}

use Category::*;

pub(crate) const CATEGORIES: [Category; 9] = [
    Standard,
    ZeroRated,
    Exempt,
    ReverseCharge,
    IntraCommunity,
    Export,
    OutOfScope,
    CanaryIslands,
    CeutaAndMelilla,
];

macro_rules! ten_rules {
    ($family:literal) => { ten_rules!($family: "01" "02" "03" "04" "05" "06" "07" "08" "09" "10") };
    ($family:literal: $($number:literal)*) => { &[$(concat!("BR-", $family, "-", $number)),*] };
}

impl Category {
    pub fn of(code: &str) -> Option<Self> {
        CATEGORIES
            .into_iter()
            .find(|category| category.code() == code)
    }

    pub fn code(self) -> &'static str {
        self.facts().0
    }

    /// Returns the id of rule `number`, from 1 to 10.
    pub fn rule(self, number: usize) -> RuleId {
        self.facts().2[number - 1]
    }

    fn facts(self) -> (&'static str, &'static str, &'static [RuleId; 10]) {
        match self {
            Standard => ("S", "standard rate", ten_rules!("S")),
            ZeroRated => ("Z", "zero rate", ten_rules!("Z")),
            Exempt => ("E", "exempt", ten_rules!("E")),
            ReverseCharge => ("AE", "reverse charge", ten_rules!("AE")),
            IntraCommunity => ("K", "intra-community supply", ten_rules!("IC")),
            Export => ("G", "export", ten_rules!("G")),
            OutOfScope => ("O", "not subject to VAT", ten_rules!("O")),
            CanaryIslands => ("L", "IGIC", ten_rules!("AF")),
            CeutaAndMelilla => ("M", "IPSI", ten_rules!("AG")),
        }
    }

    /// Returns whether tax is charged in this category. Such a category has one breakdown for each rate.
    pub fn is_taxed(self) -> bool {
        matches!(self, Standard | CanaryIslands | CeutaAndMelilla)
    }

    pub fn needs_exemption_reason(self) -> bool {
        !self.is_taxed() && self != ZeroRated
    }

    /// Replaces the placeholders in a message of the ten rules.
    pub fn fill_in(self, message: &str) -> String {
        let (code, name, _) = self.facts();
        let identifiers = match self {
            ReverseCharge => {
                "needs a tax identifier of the seller (BT-31, BT-32 or BT-63), \
                 and the buyer's VAT identifier (BT-48) or legal registration (BT-47)"
            }
            IntraCommunity => {
                "needs the VAT identifiers of the seller (BT-31 or BT-63) and of the buyer (BT-48)"
            }
            Export => {
                "needs the VAT identifier of the seller (BT-31) or of the tax representative (BT-63)"
            }
            OutOfScope => {
                "rules out the VAT identifiers of seller, tax representative and buyer (BT-31, BT-63, BT-48)"
            }
            _ => {
                "needs a tax identifier of the seller (BT-31 or BT-32) or of the tax representative (BT-63)"
            }
        };
        let rate = match self {
            Standard => "must be above 0",
            CanaryIslands => "must be 0 or more in UBL, and above 0 in CII",
            CeutaAndMelilla => "must be 0 or more",
            OutOfScope => "must be left out",
            _ => "must be 0",
        };
        let (breakdowns, scope, tax) = if self.is_taxed() {
            (
                "at least one",
                " at this rate",
                "the taxable amount times the rate",
            )
        } else {
            ("exactly one", "", "0")
        };
        let exemption = if self.needs_exemption_reason() {
            "needs an"
        } else {
            "must not have an"
        };
        message
            .replace("{category}", &format!("VAT category {code} ({name})"))
            .replace("{identifiers}", identifiers)
            .replace("{rate}", rate)
            .replace("{breakdowns}", breakdowns)
            .replace("{scope}", scope)
            .replace("{tax}", tax)
            .replace("{exemption}", exemption)
    }
}
