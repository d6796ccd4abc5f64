//! The severities and messages of the rules that are implemented in code.

use crate::{
    Syntax,
    category::CATEGORIES,
    data::{RuleId, Severity, column, data_lines},
};
use std::{collections::BTreeMap, sync::LazyLock};

pub(crate) static MESSAGES: LazyLock<Messages> = LazyLock::new(|| Messages {
    standard: entries(include_str!("../data/messages.txt")),
    profiles: entries(include_str!("../data/profile-messages.txt")),
});

/// A rule implemented in code.
struct Entry {
    /// The severity in each syntax that has the rule.
    severities: [Option<Severity>; 2],
    message: String,
}

pub(crate) struct Messages {
    /// The rules of EN 16931.
    standard: BTreeMap<RuleId, Entry>,
    /// The rules that profiles add to it.
    profiles: BTreeMap<RuleId, Entry>,
}

impl Messages {
    /// Returns the severity and message of a rule implemented in code.
    pub fn describe(&self, syntax: Syntax, rule: RuleId) -> (Severity, &str) {
        let entry = self.standard.get(rule).or_else(|| self.profiles.get(rule));
        let found =
            entry.and_then(|entry| Some((entry.severities[syntax as usize]?, &*entry.message)));
        debug_assert!(found.is_some(), "messages.txt lacks {rule} for {syntax}");
        found.unwrap_or((Severity::Fatal, "The invoice breaks this rule."))
    }

    /// Returns the rules of EN 16931 that apply to a syntax.
    pub fn rules(&self, syntax: Syntax) -> impl Iterator<Item = (RuleId, Severity)> {
        let entries = self.standard.iter();
        entries.filter_map(move |(&id, entry)| Some((id, entry.severities[syntax as usize]?)))
    }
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
