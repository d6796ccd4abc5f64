//! Flattens a flag's rules into a list of cases, for client libraries without JSONLogic support.

use crate::{
    Flag, FlagSet,
    logic::{Attribute, Comparison, Name, Node, Other, Side, Split, Versions, Weights},
    set::Rules,
    unsupported::Unsupported,
    value::Val,
    version::Range,
};
use semver::{Prerelease, Version};
use serde_json::Value;
use std::borrow::Cow;

/// Maximum number of cases per flag.
const MAX_CASES: usize = 200;

/// Maximum number of branches of an `if` that is itself a condition. Each adds two levels of nesting.
const MAX_CONDITIONAL_BRANCHES: usize = 10;

/// A condition and its result. The first matching case applies.
#[derive(Debug)]
pub(crate) struct Case<'a> {
    pub when: Condition<'a>,
    pub then: Then<'a>,
}

#[derive(Debug)]
pub(crate) enum Then<'a> {
    /// A variant, or `None` for the default variant.
    Variant(Option<&'a str>),
    Split(Shares<'a>),
}

/// A percentage split. Users without the attribute fall through to the next case.
#[derive(Debug)]
pub(crate) struct Shares<'a> {
    /// The attribute used for bucketing.
    pub by: &'a str,
    /// Each variant and its weight.
    pub parts: Vec<(&'a str, u32)>,
    pub total: u32,
}

#[derive(Clone, Debug)]
pub(crate) enum Condition<'a> {
    All(Vec<Condition<'a>>),
    Any(Vec<Condition<'a>>),
    Not(Box<Condition<'a>>),
    /// A test on an attribute, whose name may be a dotted path.
    Test(String, Test<'a>),
}

#[derive(Clone, Debug)]
pub(crate) enum Test<'a> {
    /// The value is one of these strings, numbers or booleans.
    In(Vec<&'a Value>),
    /// The value is a string with this substring, or a list with this item.
    Contains(&'a str),
    Affix(Side, &'a str),
    Number(Range, f64),
    /// A version comparison: `Same`, `Above` or `Below`.
    Version(Range, Cow<'a, Version>),
}

/// Returns the cases of a flag in flagd's format.
///
/// # Errors
/// Returns the reason if the flag can only be evaluated on the server.
pub(crate) fn cases<'a>(set: &'a FlagSet, flag: &'a Flag) -> Result<Vec<Case<'a>>, Unsupported> {
    let mut reader = Reader {
        set,
        flag,
        cases: Vec::new(),
    };
    match &flag.rules {
        Rules::None => reader.push(Condition::All(Vec::new()), Then::Variant(None))?,
        Rules::Logic(rules) => reader.collect(rules, Condition::All(Vec::new()))?,
        Rules::Broken(_) => return Err(Unsupported::InvalidRules),
        Rules::Unleash(_) | Rules::GrowthBook(_) => {
            return Err(Unsupported::Format(set.format));
        }
    }
    Ok(reader.cases)
}

struct Reader<'a> {
    set: &'a FlagSet,
    flag: &'a Flag,
    cases: Vec<Case<'a>>,
}

impl<'a> Reader<'a> {
    fn push(&mut self, when: Condition<'a>, then: Then<'a>) -> Result<(), Unsupported> {
        self.cases.push(Case { when, then });
        if self.cases.len() > MAX_CASES {
            Err(Unsupported::TooManyCases { limit: MAX_CASES })
        } else {
            Ok(())
        }
    }

    /// Adds the cases of a rule that chooses a variant.
    fn collect(&mut self, node: &'a Node, when: Condition<'a>) -> Result<(), Unsupported> {
        match node {
            Node::If(branches, otherwise) => {
                for branch in branches {
                    let guard = self.condition(&branch.condition)?;
                    let both = Condition::All(vec![when.clone(), guard]);
                    self.collect(&branch.then, both)?;
                }
                self.collect(otherwise, when)
            }
            Node::Shared(index) => self.collect(&self.set.shared[*index], when),
            Node::Split(split) => {
                let by = match &split.by {
                    None => "targetingKey",
                    Some(Node::Attribute(attribute)) => match plain_path(attribute).as_deref() {
                        Some([name]) => name,
                        _ => {
                            return Err(Unsupported::SplitKey);
                        }
                    },
                    Some(_) => {
                        return Err(Unsupported::SplitKey);
                    }
                };
                let shares = shares(self.flag, split, by).ok_or(Unsupported::ComputedSplit)?;
                self.push(when.clone(), Then::Split(shares))?;
                self.push(when, Then::Variant(None))
            }
            node => match literal_variant(self.flag, node) {
                Some(name) => self.push(when, Then::Variant(name)),
                None => Err(Unsupported::ComputedVariant),
            },
        }
    }

    fn condition(&self, node: &'a Node) -> Result<Condition<'a>, Unsupported> {
        let all = |nodes: &'a [Node]| -> Result<Vec<Condition<'a>>, Unsupported> {
            nodes.iter().map(|node| self.condition(node)).collect()
        };
        Ok(match node {
            Node::And(parts) => Condition::All(all(parts)?),
            Node::Or(parts) => Condition::Any(all(parts)?),
            Node::Not(inner) => Condition::Not(Box::new(self.condition(inner)?)),
            Node::Truth(inner) => self.condition(inner)?,
            Node::Value(constant) if Val::from(constant).is_true() => Condition::All(Vec::new()),
            Node::Value(_) => Condition::Any(Vec::new()),
            Node::If(branches, otherwise) if branches.len() <= MAX_CONDITIONAL_BRANCHES => {
                let mut rest = self.condition(otherwise)?;
                for branch in branches.iter().rev() {
                    let guard = self.condition(&branch.condition)?;
                    let matched =
                        Condition::All(vec![self.condition(&branch.then)?, guard.clone()]);
                    let passed = Condition::All(vec![rest, Condition::Not(Box::new(guard))]);
                    rest = Condition::Any(vec![matched, passed]);
                }
                rest
            }
            Node::Shared(index) => self.condition(&self.set.shared[*index])?,
            Node::Compare(comparison, parts) => {
                let pairs = parts.windows(2);
                let pairs = pairs.map(|pair| compare(*comparison, &pair[0], &pair[1]));
                Condition::All(pairs.collect::<Result<_, _>>()?)
            }
            Node::In(parts) => match parts.as_ref() {
                [Node::Attribute(attribute), Node::Constants(list)]
                    if !list.items().contains(&Value::Null) =>
                {
                    test(attribute, Test::In(list.items().iter().collect()))?
                }
                [Node::Attribute(_), Node::List(_) | Node::Constants(_)] => {
                    return Err(Unsupported::ComputedList);
                }
                [Node::Value(Value::String(part)), Node::Attribute(haystack)] => {
                    test(haystack, Test::Contains(part))?
                }
                _ => return Err(Unsupported::ComputedMembership),
            },
            Node::Affix(side, parts) => match parts.as_ref() {
                [
                    Node::Attribute(attribute),
                    Node::Value(Value::String(affix)),
                ] => test(attribute, Test::Affix(*side, affix))?,
                _ => return Err(Unsupported::ComputedStrings),
            },
            Node::Version(versions) => version(versions)?,
            Node::Attribute(attribute) => {
                let name = plain_path(attribute).unwrap_or_default().join(".");
                return Err(Unsupported::BareAttribute(name));
            }
            Node::VariantOf(name) => return Err(Unsupported::Dependency(name.to_string())),
            _ => return Err(Unsupported::Operator),
        })
    }
}

fn shares<'a>(flag: &'a Flag, split: &Split, by: &'a str) -> Option<Shares<'a>> {
    let Weights::Constant(weights, total) = &split.weights else {
        return None;
    };
    let parts = split.variants.iter().zip(weights);
    let parts = parts.map(|(variant, weight)| Some((literal_variant(flag, variant)??, *weight)));
    // Libraries disagree on the result when all weights are 0.
    (*total > 0).then_some(())?;
    Some(Shares {
        by,
        parts: parts.collect::<Option<_>>()?,
        total: *total,
    })
}

/// Returns the variant that a rule names literally, or `Some(None)` for the default variant.
fn literal_variant<'a>(flag: &'a Flag, node: &Node) -> Option<Option<&'a str>> {
    match node {
        Node::Value(Value::Null) => Some(None),
        Node::Variant(index) => Some(Some(&flag.variants[*index].0)),
        // Shared rules belong to no flag.
        Node::Value(Value::String(name)) => Some(Some(flag.variant(name)?.0)),
        _ => None,
    }
}

fn value(node: &Node) -> Option<&Value> {
    match node {
        Node::Value(value) if !value.is_null() => Some(value),
        _ => None,
    }
}

/// Returns the path of an attribute that has no default value in the rule.
fn plain_path(attribute: &Attribute) -> Option<Vec<&str>> {
    match (&attribute.name, &attribute.or) {
        (Name::Constant(path), Node::Value(Value::Null)) if !path.is_empty() => {
            Some(path.iter().map(|name| &**name).collect())
        }
        _ => None,
    }
}

fn test<'a>(attribute: &'a Attribute, test: Test<'a>) -> Result<Condition<'a>, Unsupported> {
    let path = plain_path(attribute).ok_or(Unsupported::ComputedAttribute)?;
    Ok(Condition::Test(path.join("."), test))
}

fn compare<'a>(
    comparison: Comparison,
    left: &'a Node,
    other: &'a Node,
) -> Result<Condition<'a>, Unsupported> {
    let (attribute, constant, is_swapped) = match (left, other) {
        (Node::Attribute(attribute), constant) => (attribute, constant, false),
        (constant, Node::Attribute(attribute)) => (attribute, constant, true),
        (Node::Timestamp, _) | (_, Node::Timestamp) => {
            return Err(Unsupported::CurrentTime);
        }
        (Node::VariantOf(name), _) | (_, Node::VariantOf(name)) => {
            return Err(Unsupported::Dependency(name.to_string()));
        }
        _ => return Err(Unsupported::ComputedValues),
    };
    let constant = value(constant).ok_or(Unsupported::ComputedValues)?;
    let range = match (comparison, is_swapped) {
        (Comparison::Like | Comparison::Same, _) => Range::Same,
        (Comparison::Unlike | Comparison::Different, _) => Range::Other,
        (Comparison::Less, false) | (Comparison::More, true) => Range::Below,
        (Comparison::AtMost, false) | (Comparison::AtLeast, true) => Range::UpTo,
        (Comparison::More, false) | (Comparison::Less, true) => Range::Above,
        (Comparison::AtLeast, false) | (Comparison::AtMost, true) => Range::From,
    };
    let is_strict = matches!(comparison, Comparison::Same | Comparison::Different);
    let is_id = Val::from(constant).wide().is_some() && matches!(range, Range::Same);
    let number = constant.as_f64().filter(|_| !is_strict && !is_id);
    match (range, number) {
        (Range::Other, _) => {
            let same = if is_strict {
                Comparison::Same
            } else {
                Comparison::Like
            };
            Ok(Condition::Not(Box::new(compare(same, left, other)?)))
        }
        (range, Some(number)) => test(attribute, Test::Number(range, number)),
        (Range::Same, None) => {
            let same = test(attribute, Test::In(vec![constant]))?;
            // Also match the number that the string converts to.
            let number = Val::from(constant)
                .number()
                .filter(|_| !is_strict && !is_id && constant.is_string());
            match number {
                Some(number) => {
                    let number = test(attribute, Test::Number(Range::Same, number))?;
                    Ok(Condition::Any(vec![same, number]))
                }
                None => Ok(same),
            }
        }
        _ => Err(Unsupported::StringOrder),
    }
}

/// Expresses a version comparison with the three operators that all libraries support.
fn version(versions: &Versions) -> Result<Condition<'_>, Unsupported> {
    let (Node::Attribute(attribute), Other::Constant(operand)) = (&versions.left, &versions.other)
    else {
        return Err(Unsupported::ComputedVersions);
    };
    let is = |range, version: &Cow<'_, Version>| {
        let version = Cow::Owned(version.clone().into_owned());
        test(attribute, Test::Version(range, version))
    };
    let operand = Cow::Borrowed(operand);
    let any = |ranges: [Range; 2]| {
        let parts = ranges.map(|range| is(range, &operand)).into_iter();
        parts.collect::<Result<_, _>>().map(Condition::Any)
    };
    let between = |first: Version, end: Version| {
        // The lowest version with these numbers, pre-releases included.
        let lowest = |version: Version| {
            Cow::Owned(Version {
                pre: Prerelease::new("0").expect("a pre-release"),
                ..version
            })
        };
        let first = lowest(first);
        let from = Condition::Any(vec![is(Range::Same, &first)?, is(Range::Above, &first)?]);
        Ok(Condition::All(vec![from, is(Range::Below, &lowest(end))?]))
    };
    let Version { major, minor, .. } = *operand;
    match versions.range {
        Range::UpTo => any([Range::Same, Range::Below]),
        Range::From => any([Range::Same, Range::Above]),
        Range::Other => any([Range::Below, Range::Above]),
        Range::Major => between(Version::new(major, 0, 0), Version::new(major + 1, 0, 0)),
        Range::Minor => between(
            Version::new(major, minor, 0),
            Version::new(major, minor + 1, 0),
        ),
        range => is(range, &operand),
    }
}
