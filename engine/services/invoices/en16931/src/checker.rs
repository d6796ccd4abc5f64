//! Collects findings, and provides the assertions that most rules are built from.

use crate::{
    Finding, Syntax,
    codes::CodeList,
    data::{RuleId, Severity},
    messages::MESSAGES,
    names::Symbol,
    value,
    xml::{Document, Node, NodeId, Paths},
};
use holdfast_xml::{excerpt, line_breaks};
use rust_decimal::Decimal;
use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    fmt,
};

const MAX_FINDINGS_PER_RULE: usize = 20;
const MAX_FINDINGS: usize = 1000;

/// The rule id for values that would abort the official rules or that the XML Schema rejects.
pub(crate) const XSD: &str = "XSD";

/// A number that the invoice should state.
#[derive(Clone, Copy)]
pub(crate) struct Stated<'a> {
    /// The element containing the number, or its parent if it is missing.
    pub node: Node<'a>,
    pub value: Option<Decimal>,
}

/// An XML Schema type that is stricter than a string.
#[derive(Clone, Copy)]
pub(crate) enum DataType {
    Decimal,
    Date,
    Boolean,
}

struct Failure {
    node: NodeId,
    severity: Severity,
    message: String,
}

/// The state of one validation. Its methods take `&self`, so that an assertion can be an argument of another.
pub(crate) struct Checker {
    syntax: Syntax,
    failures: RefCell<BTreeMap<RuleId, Vec<Failure>>>,
    has_malformed_number: Cell<bool>,
}

impl Checker {
    pub fn new(syntax: Syntax) -> Self {
        Self {
            syntax,
            failures: RefCell::default(),
            has_malformed_number: Cell::new(false),
        }
    }

    pub fn syntax(&self) -> Syntax {
        self.syntax
    }

    /// Records a rule violation, at most once per element.
    #[cold]
    pub fn record(
        &self,
        rule: RuleId,
        severity: Severity,
        node: Node<'_>,
        message: fmt::Arguments<'_>,
    ) {
        let mut failures = self.failures.borrow_mut();
        let failures = failures.entry(rule).or_default();
        let node = node.id();
        if failures.len() < MAX_FINDINGS_PER_RULE && failures.iter().all(|other| other.node != node)
        {
            failures.push(Failure {
                node,
                severity,
                message: message.to_string(),
            });
        }
    }

    /// Records a rule violation with its message from the tables.
    #[cold]
    pub fn fail(&self, rule: RuleId, node: Node<'_>) {
        self.fail_with(rule, node, format_args!(""));
    }

    /// Records a rule violation with its message from the tables, followed by details.
    #[cold]
    pub fn fail_with(&self, rule: RuleId, node: Node<'_>, details: fmt::Arguments<'_>) {
        let (severity, message) = MESSAGES.describe(self.syntax, rule);
        self.record(rule, severity, node, format_args!("{message}{details}"));
    }

    /// Records a rule violation and quotes the offending value.
    #[cold]
    pub fn fail_on(&self, rule: RuleId, node: Node<'_>, found: &str) {
        self.fail_with(rule, node, format_args!(" Found \"{}\".", excerpt(found)));
    }

    /// Records an incorrect number, unless a malformed number, which is reported separately, may be the cause.
    #[cold]
    pub fn fail_number(&self, rule: RuleId, stated: Stated<'_>, expected: Option<Decimal>) {
        if self.has_malformed_number.get() {
            return;
        }
        let expected = expected.map(|mut expected| {
            expected = expected.normalize();
            expected.rescale(expected.scale().max(2));
            expected
        });
        let details = match (stated.value, expected) {
            (Some(stated), _)
                if stated.is_zero()
                    && stated.is_sign_negative()
                    && expected.is_none_or(|value| value.is_zero()) =>
            {
                format!(" Stated {stated}; write zero without a minus sign.")
            }
            (Some(stated), Some(expected)) => format!(" Stated {stated}, expected {expected}."),
            (Some(stated), None) => format!(" Stated {stated}."),
            (None, Some(expected)) => format!(" It is missing; expected {expected}."),
            (None, None) => " It is missing.".to_owned(),
        };
        self.fail_with(rule, stated.node, format_args!("{details}"));
    }

    /// Asserts a condition.
    pub fn require(&self, rule: RuleId, node: Node<'_>, holds: bool) {
        if !holds {
            self.fail(rule, node);
        }
    }

    /// Asserts that `nodes` is empty.
    pub fn forbid<'a>(&self, rule: RuleId, nodes: impl IntoIterator<Item = Node<'a>>) {
        nodes.into_iter().for_each(|node| self.fail(rule, node));
    }

    /// Asserts that `nodes` has at most one element.
    pub fn at_most_one<'a>(&self, rule: RuleId, nodes: impl Iterator<Item = Node<'a>>) {
        self.forbid(rule, nodes.skip(1));
    }

    /// Asserts that all these elements have the same text.
    pub fn all_equal<'a>(&self, rule: RuleId, mut nodes: impl Iterator<Item = Node<'a>>) {
        if let Some(first) = nodes.next() {
            self.forbid(rule, nodes.filter(|node| node.text() != first.text()));
        }
    }

    /// Asserts that there is an element at a path.
    pub fn present<const N: usize>(&self, rule: RuleId, node: Node<'_>, path: [Symbol; N]) {
        if !node.has(path) {
            self.fail(rule, node.nearest(&path));
        }
    }

    /// Asserts that there is an element at a path, and that it is not blank.
    pub fn filled<const N: usize>(&self, rule: RuleId, node: Node<'_>, path: [Symbol; N]) {
        if self.trimmed(node, path).is_empty() {
            self.fail(rule, node.nearest(&path));
        }
    }

    /// Asserts that the amount at a path, if there is one, has at most two decimal places.
    pub fn two_decimals<const N: usize>(&self, rule: RuleId, node: Node<'_>, path: [Symbol; N]) {
        self.two_decimals_in(rule, self.single(node.all(path)));
    }

    /// Asserts that an amount, if there is one, has at most two decimal places.
    pub fn two_decimals_in(&self, rule: RuleId, amount: Option<Node<'_>>) {
        if let Some(amount) = amount
            && !value::has_two_decimals_at_most(amount.text())
        {
            self.fail_on(rule, amount, amount.text());
        }
    }

    /// Asserts that a number is stated and has the expected value.
    pub fn equal(&self, rule: RuleId, stated: Stated<'_>, expected: Option<Decimal>) {
        if expected.is_none() || stated.value != expected {
            self.fail_number(rule, stated, expected);
        }
    }

    /// Asserts that one of the numbers at a path passes a test.
    pub fn any_number<const N: usize>(
        &self,
        rule: RuleId,
        node: Node<'_>,
        path: [Symbol; N],
        test: impl Fn(Decimal) -> bool,
    ) {
        if !numbers(node, path).any(test) {
            self.fail_number(rule, first_number(node, path), None);
        }
    }

    /// Asserts that the text of an element is in a code list.
    pub fn code(&self, rule: RuleId, node: Node<'_>, list: &CodeList) {
        if !list.contains(self.syntax, node.trimmed()) {
            self.fail_on(rule, node, node.text());
        }
    }

    /// Asserts that the value of an attribute, if the element has it, is in a code list.
    pub fn attribute_code(&self, rule: RuleId, node: Node<'_>, attribute: Symbol, list: &CodeList) {
        if let Some(code) = node.attribute(attribute)
            && !list.contains(self.syntax, code.trim_ascii())
        {
            self.fail_on(rule, node, code);
        }
    }

    /// Asserts that an element's text is valid for its type. Must run before any rule that does arithmetic.
    pub fn typed(&self, node: Node<'_>, data_type: DataType) {
        let text = node.text();
        let expected = match data_type {
            DataType::Decimal if value::decimal(text).is_none() => {
                self.has_malformed_number.set(true);
                let digits = value::MAX_WHOLE_DIGITS;
                &format!("a number such as 1234.50, with at most {digits} digits before the point")
            }
            DataType::Date if value::date(text).is_none() => {
                "a calendar date in the form YYYY-MM-DD"
            }
            DataType::Boolean if value::boolean(text).is_none() => "true or false",
            _ => return,
        };
        let name = excerpt(node.local_name());
        let found = excerpt(text);
        self.record(
            XSD,
            Severity::Fatal,
            node,
            format_args!("{name} must be {expected}. Found \"{found}\"."),
        );
    }

    /// Returns the first element where a rule needs a single value. Records a fatal finding if there is a second.
    pub fn single<'a>(&self, mut nodes: impl Iterator<Item = Node<'a>>) -> Option<Node<'a>> {
        let first = nodes.next()?;
        if let Some(second) = nodes.next() {
            let name = second.local_name();
            let message =
                format_args!("{name} is given more than once, but the rules need a single value.");
            self.record(XSD, Severity::Fatal, second, message);
        }
        Some(first)
    }

    /// Returns the trimmed text of the single element at a path, or an empty string if there is none.
    pub fn trimmed<'a, const N: usize>(&self, node: Node<'a>, path: [Symbol; N]) -> &'a str {
        self.single(node.all(path)).map_or("", Node::trimmed)
    }

    /// Returns the single number at a path.
    pub fn number<'a, const N: usize>(&self, node: Node<'a>, path: [Symbol; N]) -> Stated<'a> {
        Stated::new(node, self.single(node.all(path)))
    }

    /// Returns whether no violation has been recorded.
    pub fn is_clean(&self) -> bool {
        self.failures.borrow().is_empty()
    }

    /// Runs rules, and records each violation under the id and severity that `adapt` returns for it, if any.
    pub fn adapted(
        &self,
        run: impl FnOnce(&Checker),
        adapt: impl Fn(RuleId, Severity) -> Option<(RuleId, Severity)>,
    ) {
        let inner = Checker::new(self.syntax);
        run(&inner);

        let mut failures = self.failures.borrow_mut();
        for (rule, found) in inner.failures.into_inner() {
            for failure in found {
                let Some((rule, severity)) = adapt(rule, failure.severity) else {
                    continue;
                };
                failures.entry(rule).or_default().push(Failure {
                    severity,
                    ..failure
                });
            }
        }
    }

    /// Returns the findings in report order.
    pub fn into_findings(self, document: &Document<'_>) -> Vec<Finding> {
        let by_rule = self.failures.into_inner().into_iter();
        let mut failures: Vec<_> = by_rule
            .flat_map(|(rule, failures)| failures.into_iter().map(move |failure| (rule, failure)))
            .collect();
        failures.sort_by_key(|(_, failure)| (failure.severity, failure.node));
        failures.truncate(MAX_FINDINGS);

        let source = document.source();
        let mut paths = Paths::default();
        let mut counted = 0;
        let mut line = 1;
        let locate = |(rule, failure): (RuleId, Failure)| {
            let node = document.node(failure.node);
            if node.offset() < counted {
                counted = 0;
                line = 1;
            }
            line += line_breaks(&source[counted..node.offset()]);
            counted = node.offset();
            Finding {
                rule,
                is_fatal: failure.severity.is_fatal(),
                path: paths.of(node),
                line,
                message: failure.message,
            }
        };
        failures.into_iter().map(locate).collect()
    }
}

impl<'a> Stated<'a> {
    /// Parses the number in an element, or refers to the parent if the element is missing.
    pub fn new(parent: Node<'a>, element: Option<Node<'a>>) -> Self {
        Self {
            node: element.unwrap_or(parent),
            value: element.and_then(|node| value::decimal(node.text())),
        }
    }
}

/// Returns the well-formed numbers at a path.
pub(crate) fn numbers<const N: usize>(
    node: Node<'_>,
    path: [Symbol; N],
) -> impl Iterator<Item = Decimal> {
    node.all(path)
        .filter_map(|node| value::decimal(node.text()))
}

/// Returns the first number at a path where the official rules tolerate several.
pub(crate) fn first_number<const N: usize>(node: Node<'_>, path: [Symbol; N]) -> Stated<'_> {
    Stated::new(node, node.first(path))
}
