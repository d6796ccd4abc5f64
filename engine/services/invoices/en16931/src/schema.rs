//! Checks the structure that the XML Schemas prescribe: elements, their order and number, attributes and value types.
//!
//! A table in `data/schemas` has an entry for each type: its name, its kind, and its children or attributes. An entry
//! continues on indented lines. `cac:Party?=Person` is an optional element of the type `Person`; without `=`, the type
//! has the element's name. The other counts are `*`, `+` and `{0,2}`. Attributes start with `@`.

use crate::{
    checker::{Checker, DataType, XSD},
    data::{Severity, data_lines},
    names::Namespace,
    value,
    xml::Node,
};
use holdfast_xml::excerpt;
use rustc_hash::FxHashMap;
use std::{fmt, sync::OnceLock};

macro_rules! schemas {
    ($($name:ident = $file:literal, $title:literal;)*) => {$(
        pub(crate) static $name: Schema = Schema {
            title: $title,
            file: include_str!(concat!("../data/schemas/", $file, ".txt")),
            types: OnceLock::new(),
        };
    )*};
}

schemas! {
    UBL = "ubl", "UBL 2.1";
    CII = "cii", "CII D16B";
    MINIMUM = "factur-x-minimum", "Factur-X MINIMUM";
    BASIC_WL = "factur-x-basicwl", "Factur-X BASIC WL";
    BASIC = "factur-x-basic", "Factur-X BASIC";
    EN_16931 = "factur-x-en16931", "Factur-X EN 16931";
    EXTENDED = "factur-x-extended", "Factur-X EXTENDED";
}

/// A table, parsed on first use.
pub(crate) struct Schema {
    title: &'static str,
    file: &'static str,
    types: OnceLock<FxHashMap<&'static str, Type>>,
}

struct Type {
    /// `sequence`, `choice`, `any`, or the kind of value.
    kind: &'static str,
    children: Vec<Member>,
    attributes: Vec<Member>,
}

/// A child element or an attribute.
struct Member {
    namespace: Namespace,
    name: &'static str,
    type_name: &'static str,
    min: u32,
    max: u32,
}

impl Member {
    fn parse(word: &'static str) -> Self {
        let (prefix, word) = word.split_once([':', '@']).expect("a member has a prefix");
        let (word, type_name) = word.split_once('=').unwrap_or((word, ""));
        let (name, count) = word.split_at(word.find(['?', '*', '+', '{']).unwrap_or(word.len()));
        let (min, max) = match count {
            "" => (1, 1),
            "?" => (0, 1),
            "*" => (0, u32::MAX),
            "+" => (1, u32::MAX),
            _ => {
                let bounds = count.trim_matches(['{', '}']).split_once(',');
                let bounds = bounds.and_then(|(min, max)| min.parse().ok().zip(max.parse().ok()));
                bounds.expect("a count has two bounds")
            }
        };
        Self {
            namespace: Namespace::of_prefix(prefix),
            name,
            type_name: if type_name.is_empty() {
                name
            } else {
                type_name
            },
            min,
            max,
        }
    }
}

fn parse(file: &'static str) -> FxHashMap<&'static str, Type> {
    let mut types = Vec::new();
    for line in data_lines(file) {
        let mut words = line.split_ascii_whitespace();
        if !line.starts_with(' ') {
            let (name, kind) = words.next().zip(words.next()).expect("a type has a kind");
            let empty = Type {
                kind,
                children: Vec::new(),
                attributes: Vec::new(),
            };
            types.push((name, empty));
        }

        let (_, current) = types.last_mut().expect("a table starts with a type");
        for member in words.map(Member::parse) {
            if member.namespace == Namespace::Attribute {
                current.attributes.push(member);
            } else {
                current.children.push(member);
            }
        }
    }
    types.into_iter().collect()
}

fn fail(check: &Checker, node: Node<'_>, message: fmt::Arguments<'_>) {
    check.record(XSD, Severity::Fatal, node, message);
}

impl Schema {
    /// Checks an invoice, given its root element.
    pub fn check(&self, check: &Checker, root: Node<'_>) {
        self.element(check, root, root.local_name());
    }

    /// Checks an element and its descendants. The parser limits the depth of the recursion.
    fn element(&self, check: &Checker, node: Node<'_>, type_name: &str) {
        let declared = &self.types.get_or_init(|| parse(self.file))[type_name];
        self.attributes(check, node, &declared.attributes);
        match declared.kind {
            "any" => return,
            "sequence" | "choice" if node.has_own_text() => {
                let name = node.local_name();
                fail(
                    check,
                    node,
                    format_args!("{name} must contain only elements, not text."),
                );
            }
            "sequence" | "choice" => {}
            kind => check_value(check, node, kind),
        }

        let counts = self.children(check, node, &declared.children);
        if declared.kind == "choice" {
            check_choice(check, node, &declared.children, &counts);
            return;
        }
        for (member, count) in declared.children.iter().zip(counts) {
            if count < member.min {
                let parent = node.local_name();
                let name = member.name;
                fail(check, node, format_args!("{parent} must contain {name}."));
            }
        }
    }

    /// Checks the children of an element. Returns how often each of `members` occurs.
    fn children(&self, check: &Checker, node: Node<'_>, members: &[Member]) -> Vec<u32> {
        let parent = node.local_name();
        let mut counts = vec![0; members.len()];
        let mut previous = 0;
        for child in node.children() {
            let name = child.local_name();
            let Some(index) = members.iter().position(|member| member.name == name) else {
                let title = self.title;
                fail(
                    check,
                    child,
                    format_args!("{title} has no element {name:.100} in {parent}."),
                );
                continue;
            };

            let member = &members[index];
            counts[index] += 1;
            if child.namespace() != member.namespace {
                fail(
                    check,
                    child,
                    format_args!("{name} is in the wrong namespace."),
                );
            } else if index < previous {
                let later = members[previous].name;
                fail(
                    check,
                    child,
                    format_args!("{name} must come before {later}."),
                );
            } else if counts[index] > member.max {
                let max = member.max;
                fail(
                    check,
                    child,
                    format_args!("{parent} must contain at most {max} {name}."),
                );
            }
            previous = index;
            self.element(check, child, member.type_name);
        }
        counts
    }

    fn attributes(&self, check: &Checker, node: Node<'_>, members: &[Member]) {
        let element = node.local_name();
        for (name, _) in node.raw_attributes() {
            let is_of_schema_instance = name.split_once(':').is_some_and(|(_, local)| {
                matches!(
                    local,
                    "schemaLocation" | "noNamespaceSchemaLocation" | "type"
                )
            });
            if !is_of_schema_instance && members.iter().all(|member| member.name != name) {
                let title = self.title;
                fail(
                    check,
                    node,
                    format_args!("{title} has no attribute {name:.100} on {element}."),
                );
            }
        }

        for member in members.iter().filter(|member| member.min > 0) {
            if node.raw_attributes().all(|(name, _)| name != member.name) {
                let name = member.name;
                fail(
                    check,
                    node,
                    format_args!("{element} must have the attribute {name}."),
                );
            }
        }
    }
}

fn check_choice(check: &Checker, node: Node<'_>, members: &[Member], counts: &[u32]) {
    let chosen = counts.iter().filter(|count| **count > 0).count();
    let may_be_empty = members.iter().any(|member| member.min == 0);
    if chosen > 1 || (chosen == 0 && !may_be_empty) {
        let names: Vec<_> = members.iter().map(|member| member.name).collect();
        let parent = node.local_name();
        let names = names.join(", ");
        fail(
            check,
            node,
            format_args!("{parent} must contain exactly one of: {names}."),
        );
    }
}

fn check_value(check: &Checker, node: Node<'_>, kind: &str) {
    let text = node.trimmed();
    let expected = match kind {
        "decimal" => return check.typed(node, DataType::Decimal),
        "date" => return check.typed(node, DataType::Date),
        "boolean" => return check.typed(node, DataType::Boolean),
        "time" if !value::is_time(text) => "a time such as 13:30:00",
        "dateTime" if !value::is_date_time(text) => "a date and time such as 2027-01-31T13:30:00",
        "base64Binary" if !value::is_base64(text) => "encoded in Base64",
        _ => return,
    };
    let name = node.local_name();
    let found = excerpt(text);
    fail(
        check,
        node,
        format_args!("{name} must be {expected}. Found \"{found}\"."),
    );
}
