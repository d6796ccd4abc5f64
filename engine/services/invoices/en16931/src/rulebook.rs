//! The tables in `data/`, parsed once: rule severities and messages, and cardinality limits.

use crate::{
    Syntax, checker::RuleId, cii, names::Vocabulary, occurrence::Table, ubl, vat::CATEGORIES,
};
use std::{collections::BTreeMap, sync::LazyLock};

pub(crate) static RULEBOOK: LazyLock<Rulebook> = LazyLock::new(Rulebook::load);

/// The severity of a rule violation. Reports list findings in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Severity {
    Fatal,
    Warning,
}

impl Severity {
    /// Parses the severity letter used in the tables.
    pub fn from_letter(letter: &str) -> Option<Self> {
        match letter {
            "F" => Some(Self::Fatal),
            "W" => Some(Self::Warning),
            _ => None,
        }
    }

    pub fn is_fatal(self) -> bool {
        self == Self::Fatal
    }
}

/// A rule implemented in code.
struct Entry {
    /// The severity in each syntax that has the rule.
    severities: [Option<Severity>; 2],
    message: String,
}

pub(crate) struct Rulebook {
    pub vocabulary: Vocabulary,
    pub ubl: ubl::Limits,
    pub cii: cii::Limits,
    counted: [Vec<(RuleId, Severity)>; 2],
    coded: BTreeMap<RuleId, Entry>,
    /// The rules that profiles add to EN 16931.
    of_profiles: BTreeMap<RuleId, Entry>,
}

impl Rulebook {
    fn load() -> Self {
        let mut vocabulary = Vocabulary::new();
        let mut ubl = Table::parse(include_str!("../data/ubl-occurrences.txt"), &mut vocabulary);
        let mut cii = Table::parse(include_str!("../data/cii-occurrences.txt"), &mut vocabulary);
        Self {
            vocabulary,
            counted: [ubl.rules(), cii.rules()],
            ubl: ubl::Limits::take(&mut ubl),
            cii: cii::Limits::take(&mut cii),
            coded: entries(include_str!("../data/messages.txt")),
            of_profiles: entries(include_str!("../data/profile-messages.txt")),
        }
    }

    /// Returns the severity and message of a rule implemented in code.
    pub fn describe(&self, syntax: Syntax, rule: RuleId) -> (Severity, &str) {
        let entry = self.coded.get(rule).or_else(|| self.of_profiles.get(rule));
        let found =
            entry.and_then(|entry| Some((entry.severities[syntax as usize]?, &*entry.message)));
        debug_assert!(found.is_some(), "messages.txt lacks {rule} for {syntax}");
        found.unwrap_or((Severity::Fatal, "The invoice breaks this rule."))
    }

    /// Returns all rules of a syntax.
    pub fn rules(&self, syntax: Syntax) -> impl Iterator<Item = (RuleId, Severity)> {
        let coded = self.coded.iter();
        let coded =
            coded.filter_map(move |(&id, entry)| Some((id, entry.severities[syntax as usize]?)));
        coded.chain(self.counted[syntax as usize].iter().copied())
    }
}

/// Returns the lines of a data file that are neither blank nor comments.
pub(crate) fn data_lines(file: &'static str) -> impl Iterator<Item = &'static str> {
    file.lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// Splits the first column off a line of a data file.
pub(crate) fn column(line: &str) -> (&str, &str) {
    let (first, rest) = line
        .split_once(' ')
        .expect("a line of a table has all its columns");
    (first, rest.trim_ascii_start())
}

fn entries(file: &'static str) -> BTreeMap<RuleId, Entry> {
    let mut entries = BTreeMap::new();
    for line in data_lines(file) {
        let (id, rest) = column(line);
        let (ubl, rest) = column(rest);
        let (cii, message) = column(rest);
        let severities = [ubl, cii].map(Severity::from_letter);
        let Some(number) = id.strip_prefix("BR-*-") else {
            entries.insert(
                id,
                Entry {
                    severities,
                    message: message.to_owned(),
                },
            );
            continue;
        };
        let number = number
            .parse()
            .expect("a rule of the VAT categories has a number");
        for category in &CATEGORIES {
            let message = category.fill_in(message);
            entries.insert(
                category.rule(number),
                Entry {
                    severities,
                    message,
                },
            );
        }
    }
    entries
}
