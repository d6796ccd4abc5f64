//! Cardinality rules, which only limit how often a path may occur below an element.
//!
//! A table has a section for each kind of element, and a line for each rule: id, severity, allowed count, path. The
//! paths of a section form a trie, so the cost of a check depends on the size of the invoice, not the number of rules.

use crate::{
    checker::Checker,
    data::{RuleId, Severity, column, data_lines},
    names::{Symbol, Vocabulary},
    xml::Node,
};
use std::collections::BTreeMap;

/// The maximum number of counters per section. Rules that forbid a path need no counter.
const MAX_COUNTERS: usize = 32;

/// The sections of a table, by name.
pub(crate) struct Table(BTreeMap<&'static str, Section>);

impl Table {
    /// Parses a built-in table and adds its names to the vocabulary.
    pub fn parse(file: &'static str, vocabulary: &mut Vocabulary) -> Self {
        let mut sections = BTreeMap::<_, Section>::new();
        let mut heading = "";
        for line in data_lines(file) {
            match line.strip_prefix('[') {
                Some(name) => heading = name.trim_end_matches(']'),
                None => sections.entry(heading).or_default().add(line, vocabulary),
            }
        }
        Self(sections)
    }

    pub fn rules(&self) -> Vec<(RuleId, Severity)> {
        let limits = self.0.values().flat_map(|section| &section.limits);
        limits.map(|limit| (limit.id, limit.severity)).collect()
    }

    pub fn take(&mut self, name: &str) -> Section {
        self.0.remove(name).expect("the table has the section")
    }
}

struct Limit {
    id: RuleId,
    severity: Severity,
    min: u8,
    max: u8,
    /// The path without prefixes, for messages.
    path: String,
    counter: Option<usize>,
}

#[derive(Default)]
struct Trie {
    /// The next steps, sorted by symbol.
    branches: Vec<(Symbol, Trie)>,
    /// The limits whose path ends here, as indexes into [`Section::limits`].
    ends: Vec<usize>,
}

impl Trie {
    fn search(&self, symbol: Symbol) -> Result<usize, usize> {
        self.branches
            .binary_search_by_key(&symbol, |branch| branch.0)
    }

    fn branch(&self, symbol: Symbol) -> Option<&Self> {
        self.search(symbol)
            .ok()
            .map(|index| &self.branches[index].1)
    }

    fn grow(&mut self, symbol: Symbol) -> &mut Self {
        let index = self.search(symbol).unwrap_or_else(|index| {
            self.branches.insert(index, (symbol, Self::default()));
            index
        });
        &mut self.branches[index].1
    }
}

/// The limits that apply below one kind of element.
#[derive(Default)]
pub(crate) struct Section {
    limits: Vec<Limit>,
    /// The limits that have a counter, in the order of the counters.
    counted: Vec<usize>,
    trie: Trie,
}

impl Section {
    fn add(&mut self, line: &'static str, vocabulary: &mut Vocabulary) {
        let (id, rest) = column(line);
        let (severity, rest) = column(rest);
        let (count, path) = column(rest);
        let (min, max) = match count {
            "0" => (0, 0),
            "0..1" => (0, 1),
            "0..2" => (0, 2),
            "1" => (1, 1),
            "1..n" => (1, u8::MAX),
            _ => panic!("{id} has an unknown count"),
        };
        let index = self.limits.len();
        let steps = path.split('/');
        let end = steps.clone().fold(&mut self.trie, |trie, step| {
            trie.grow(vocabulary.intern(step))
        });
        end.ends.push(index);
        let counter = (max > 0).then_some(self.counted.len());
        self.counted.extend(counter.map(|_| index));
        assert!(
            self.counted.len() <= MAX_COUNTERS,
            "{id} exceeds the maximum number of counters"
        );
        let names: Vec<_> = steps
            .map(|step| step.split_once(':').map_or(step, |(_, local)| local))
            .collect();
        let severity = Severity::from_letter(severity).expect("a rule has a severity");
        self.limits.push(Limit {
            id,
            severity,
            min,
            max,
            path: names.join("/"),
            counter,
        });
    }

    /// Checks all limits below one element.
    pub fn check(&self, check: &Checker, context: Node<'_>) {
        let mut counts = [0u8; MAX_COUNTERS];
        walk(&self.trie, context, &mut |index, node| {
            let limit = &self.limits[index];
            let count = limit.counter.map_or(1, |counter| {
                counts[counter] = counts[counter].saturating_add(1);
                counts[counter]
            });
            if count > limit.max {
                limit.fail_as_surplus(check, context, node);
            }
        });
        for (&index, count) in self.counted.iter().zip(counts) {
            let Limit {
                id,
                severity,
                min,
                path,
                ..
            } = &self.limits[index];
            if count < *min {
                let parent = context.local_name();
                check.record(
                    id,
                    *severity,
                    context,
                    format_args!("{parent} must contain {path}."),
                );
            }
        }
    }
}

impl Limit {
    #[cold]
    fn fail_as_surplus(&self, check: &Checker, context: Node<'_>, node: Node<'_>) {
        let parent = context.local_name();
        let path = &self.path;
        let verb = if self.severity.is_fatal() {
            "must"
        } else {
            "should"
        };
        let advice = match self.max {
            0 => "not contain",
            1 => "contain at most one",
            _ => "contain at most two",
        };
        let reason = if self.max == 0 {
            ", which EN 16931 does not use here"
        } else {
            ""
        };
        check.record(
            self.id,
            self.severity,
            node,
            format_args!("{parent:.100} {verb} {advice} {path}{reason}."),
        );
    }
}

/// Visits each element and attribute at which the path of a limit ends. The recursion is as deep as the trie.
fn walk<'a>(trie: &Trie, node: Node<'a>, visit: &mut impl FnMut(usize, Node<'a>)) {
    for (symbol, _) in node.attributes() {
        if let Some(branch) = trie.branch(symbol) {
            branch.ends.iter().for_each(|&index| visit(index, node));
        }
    }
    for child in node.children() {
        if let Some(branch) = trie.branch(child.symbol()) {
            branch.ends.iter().for_each(|&index| visit(index, child));
            walk(branch, child, visit);
        }
    }
}
