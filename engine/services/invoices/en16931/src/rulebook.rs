//! The cardinality limits in `data/` and the vocabulary that they extend, parsed once.

use crate::{
    Syntax,
    data::{RuleId, Severity},
    messages::MESSAGES,
    names::Vocabulary,
    occurrence::{Section, Table},
};
use std::sync::LazyLock;

pub(crate) static RULEBOOK: LazyLock<Rulebook> = LazyLock::new(Rulebook::load);

/// Defines a struct with one field for each section of a table, named like the section.
macro_rules! sections {
    ($(#[$doc:meta])* $name:ident: $($section:ident)*) => {
        $(#[$doc])*
        pub(crate) struct $name {
            $(pub $section: Section,)*
        }

        impl $name {
            fn take(table: &mut Table) -> Self {
                Self { $($section: table.take(stringify!($section)),)* }
            }
        }
    };
}

sections! {
    /// The sections of `ubl-occurrences.txt`.
    UblLimits: anywhere document address seller supporting_document preceding_invoice tax_representative delivery
    payment_means allowance charge breakdown line
}

sections! {
    /// The sections of `cii-occurrences.txt`.
    CiiLimits: document context header note line line_document product product_property line_agreement price_discount
    line_delivery line_settlement agreement delivery settlement payment_means allowance_or_charge totals
    context_parameter plain_id id type_code line_category reference amount quantity tax period address
}

pub(crate) struct Rulebook {
    pub vocabulary: Vocabulary,
    pub ubl: UblLimits,
    pub cii: CiiLimits,
    counted: [Vec<(RuleId, Severity)>; 2],
}

impl Rulebook {
    fn load() -> Self {
        let mut vocabulary = Vocabulary::new();
        let mut ubl = Table::parse(include_str!("../data/ubl-occurrences.txt"), &mut vocabulary);
        let mut cii = Table::parse(include_str!("../data/cii-occurrences.txt"), &mut vocabulary);
        Self {
            vocabulary,
            counted: [ubl.rules(), cii.rules()],
            ubl: UblLimits::take(&mut ubl),
            cii: CiiLimits::take(&mut cii),
        }
    }

    /// Returns all rules of a syntax.
    pub fn rules(&self, syntax: Syntax) -> impl Iterator<Item = (RuleId, Severity)> {
        let counted = self.counted[syntax as usize].iter().copied();
        MESSAGES.rules(syntax).chain(counted)
    }
}
