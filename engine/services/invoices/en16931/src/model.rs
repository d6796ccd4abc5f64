//! Business rule logic shared by both syntaxes, excluding the VAT category rules.

use crate::{
    checker::Checker,
    codes::{ALLOWANCE_REASONS, CHARGE_REASONS, EXEMPTION_REASONS, MEDIA_TYPES},
    data::RuleId,
    names::{Symbol, attribute::mimeCode},
    value,
    xml::Node,
};
use std::collections::BTreeSet;

/// The payment means codes for credit transfers.
pub(crate) const CREDIT_TRANSFERS: &[&str] = &["30", "58"];

/// The type code of a reference to an invoiced object (BT-18, BT-128).
pub(crate) const INVOICED_OBJECT: &str = "130";

/// The type code of a reference to a tender, a lot or a project (BT-17, BT-11).
pub(crate) const TENDER: &str = "50";

/// An allowance or a charge.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Adjustment {
    Allowance,
    Charge,
}

/// The part of an invoice that an allowance or a charge applies to.
#[derive(Clone, Copy)]
pub(crate) enum Level {
    Document,
    Line,
}

/// The child element names of an allowance or a charge in one syntax.
pub(crate) struct AdjustmentNames {
    pub amount: Symbol,
    pub base: Symbol,
    pub reason: Symbol,
    pub reason_code: Symbol,
}

impl Adjustment {
    /// Reads a charge indicator.
    pub fn of(indicator: Node<'_>) -> Option<Self> {
        value::boolean(indicator.text()).map(|is_charge| {
            if is_charge {
                Self::Charge
            } else {
                Self::Allowance
            }
        })
    }

    /// Returns the rule that requires a VAT category at document level.
    pub fn category_rule(self) -> RuleId {
        match self {
            Self::Allowance => "BR-32",
            Self::Charge => "BR-37",
        }
    }

    /// Checks that an amount and a reason are present, and that the amounts have at most two decimal places.
    pub fn check(self, check: &Checker, node: Node<'_>, level: Level, names: &AdjustmentNames) {
        let (amount, reasons, amount_decimals, base_decimals) = match (level, self) {
            (Level::Document, Self::Allowance) => {
                ("BR-31", ["BR-33", "BR-CO-21"], "BR-DEC-01", "BR-DEC-02")
            }
            (Level::Document, Self::Charge) => {
                ("BR-36", ["BR-38", "BR-CO-22"], "BR-DEC-05", "BR-DEC-06")
            }
            (Level::Line, Self::Allowance) => {
                ("BR-41", ["BR-42", "BR-CO-23"], "BR-DEC-24", "BR-DEC-25")
            }
            (Level::Line, Self::Charge) => {
                ("BR-43", ["BR-44", "BR-CO-24"], "BR-DEC-27", "BR-DEC-28")
            }
        };
        check.present(amount, node, [names.amount]);
        if !node.has([names.reason]) && !node.has([names.reason_code]) {
            reasons.into_iter().for_each(|rule| check.fail(rule, node));
        }
        check.two_decimals_in(amount_decimals, node.first([names.amount]));
        check.two_decimals(base_decimals, node, [names.base]);
    }

    pub fn check_reason_code(self, check: &Checker, code: Node<'_>) {
        match self {
            Self::Allowance => check.code("BR-CL-19", code, &ALLOWANCE_REASONS),
            Self::Charge => check.code("BR-CL-20", code, &CHARGE_REASONS),
        }
    }
}

/// Checks a VAT exemption reason code, ignoring case.
pub(crate) fn check_exemption_code(check: &Checker, code: Node<'_>) {
    if !EXEMPTION_REASONS.contains(check.syntax(), &code.trimmed().to_uppercase()) {
        check.fail_on("BR-CL-22", code, code.text());
    }
}

/// Checks the media type of an attachment. White space is significant.
pub(crate) fn check_media_type(check: &Checker, attachment: Node<'_>) {
    if let Some(media_type) = attachment.attribute(mimeCode)
        && !MEDIA_TYPES.contains(check.syntax(), media_type)
    {
        check.fail_on("BR-CL-24", attachment, media_type);
    }
}

/// Checks that a card number is truncated to ten characters, counting a run of white space as one.
pub(crate) fn check_card_number(check: &Checker, number: Node<'_>) {
    check.require(
        "BR-51",
        number,
        collapse_space(number).chars().count() <= 10,
    );
}

/// Returns the trimmed text with each run of white space replaced by one space.
pub(crate) fn collapse_space(node: Node<'_>) -> String {
    node.text()
        .split_ascii_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
}

/// Returns the first two characters of a VAT identifier.
pub(crate) fn vat_prefix(identifier: &str) -> &str {
    identifier
        .char_indices()
        .nth(2)
        .map_or(identifier, |(end, _)| &identifier[..end])
}

/// The distinct texts of a set of elements, for many-to-many comparisons.
pub(crate) struct Texts<'a>(BTreeSet<&'a str>);

impl<'a> Texts<'a> {
    pub fn of(nodes: impl Iterator<Item = Node<'a>>) -> Self {
        Self(nodes.map(Node::text).collect())
    }

    /// Returns whether one of the elements has one of the texts.
    pub fn match_any(&self, mut nodes: impl Iterator<Item = Node<'a>>) -> bool {
        nodes.any(|node| self.0.contains(node.text()))
    }

    /// Returns whether one of the elements differs from one of the texts.
    pub fn differ_from_any(&self, mut nodes: impl Iterator<Item = Node<'a>>) -> bool {
        nodes.any(|node| self.0.iter().any(|&text| text != node.text()))
    }
}
