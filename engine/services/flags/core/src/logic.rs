//! The rule syntax tree and its evaluator.

use crate::{
    Flag, FlagSet,
    bucket::{Algorithm, Salted},
    evaluate::Step,
    list::ConstantList,
    set::Rules,
    value::Val,
    version::{self, Range},
};
use semver::Version;
use serde_json::Value;
use std::{borrow::Cow, cmp::Ordering};

/// Maximum number of steps per evaluation.
pub(crate) const MAX_STEPS: u32 = 50_000;
/// Number of bytes that count as one step.
const STEP_BYTES: usize = 64;
/// Number of list items that count as one step.
pub(crate) const ITEMS_PER_STEP: usize = 8;

/// A rule, or a part of one.
#[derive(Debug)]
pub(crate) enum Node {
    Value(Value),
    /// A variant of the flag, by index.
    Variant(usize),
    List(Box<[Node]>),
    /// A list without computed items.
    Constants(Box<ConstantList>),
    Attribute(Box<Attribute>),
    FlagKey,
    Timestamp,
    If(Box<[Branch]>, Box<Node>),
    And(Box<[Node]>),
    Or(Box<[Node]>),
    Not(Box<Node>),
    Truth(Box<Node>),
    Compare(Comparison, Box<[Node]>),
    Count(Arithmetic, Box<[Node]>),
    In(Box<[Node; 2]>),
    Join(Box<[Node]>),
    Part(Box<[Node]>),
    Merge(Box<[Node]>),
    /// The names missing from the context. With a minimum count: empty if at least that many are present.
    Missing(Option<Box<Node>>, Box<[Node]>),
    Each(Pass, Box<[Node; 2]>),
    Fold(Box<[Node; 3]>),
    Affix(Side, Box<[Node; 2]>),
    Version(Box<Versions>),
    Split(Box<Split>),
    /// The variant of another flag in the same context.
    VariantOf(Box<str>),
    /// A shared rule, by index.
    Shared(usize),
}

/// A condition and its result.
#[derive(Debug)]
pub(crate) struct Branch {
    pub condition: Node,
    pub then: Node,
    /// The source text of the condition.
    pub source: Box<str>,
}

#[derive(Debug)]
pub(crate) struct Attribute {
    pub name: Name,
    /// The fallback for a missing or null attribute.
    pub or: Node,
}

#[derive(Debug)]
pub(crate) enum Name {
    /// Path segments, outermost first. An empty path selects the whole value.
    Constant(Box<[Box<str>]>),
    Computed(Node),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Comparison {
    Like,
    Unlike,
    Same,
    Different,
    Less,
    AtMost,
    More,
    AtLeast,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Arithmetic {
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
    Min,
    Max,
}

/// An operation on each item of a list.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Pass {
    Map,
    Filter,
    All,
    Some,
    None,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Side {
    Start,
    End,
}

#[derive(Debug)]
pub(crate) struct Versions {
    pub left: Node,
    pub range: Range,
    pub other: Other,
}

#[derive(Debug)]
pub(crate) enum Other {
    Constant(Version),
    Computed(Node),
}

/// A percentage rollout.
#[derive(Debug)]
pub(crate) struct Split {
    /// The bucketing unit. Defaults to the flag key followed by the targeting key.
    pub by: Option<Node>,
    pub variants: Box<[Node]>,
    pub weights: Weights,
}

/// The weights of the variants of a rollout.
#[derive(Debug)]
pub(crate) enum Weights {
    /// Constant weights and their sum.
    Constant(Box<[u32]>, u32),
    Computed(Box<[Node]>),
}

/// The scope in which a rule's variables are resolved.
#[derive(Clone, Copy)]
pub(crate) enum Data<'a, 'd> {
    Context(&'a Value),
    Item(&'d Val<'a>),
    Fold {
        accumulator: &'d Val<'a>,
        current: &'d Val<'a>,
    },
}

impl<'a> Data<'a, '_> {
    fn member(self, name: &str) -> Val<'a> {
        match self {
            Data::Context(context) => context.get(name).map_or(Val::Null, Val::from),
            Data::Item(item) => item.member(name),
            Data::Fold { accumulator, .. } if name == "accumulator" => accumulator.clone(),
            Data::Fold { current, .. } if name == "current" => current.clone(),
            Data::Fold { .. } => Val::Null,
        }
    }

    fn find<'n>(self, mut path: impl Iterator<Item = &'n str>) -> Val<'a> {
        let Some(first) = path.next() else {
            return match self {
                Data::Context(context) => Val::from(context),
                Data::Item(item) => item.clone(),
                Data::Fold { current, .. } => current.clone(),
            };
        };
        path.fold(self.member(first), |value, name| value.member(name))
    }
}

/// The evaluation exceeded the step limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StepLimitExceeded;

/// The state of one evaluation.
pub(crate) struct Run<'a, 'n> {
    pub set: &'a FlagSet,
    pub flag: &'a Flag,
    pub context: &'a Value,
    /// Seconds since the epoch.
    pub time: u64,
    pub steps: u32,
    /// The evaluation trace, if requested.
    pub notes: Option<&'n mut Vec<Step>>,
}

type Evaluated<'a> = Result<Val<'a>, StepLimitExceeded>;

impl<'a> Run<'a, '_> {
    fn spend(&mut self, steps: usize) -> Result<(), StepLimitExceeded> {
        let steps = u32::try_from(steps).unwrap_or(u32::MAX);
        self.steps = self.steps.checked_sub(steps).ok_or(StepLimitExceeded)?;
        Ok(())
    }

    /// Follows conditions and percentage splits to a leaf rule. Returns `None` if none applies to this context.
    pub fn follow(
        &mut self,
        mut node: &'a Node,
        data: Data<'a, '_>,
    ) -> Result<Option<&'a Node>, StepLimitExceeded> {
        loop {
            self.spend(1)?;
            node = match node {
                Node::If(branches, otherwise) => self.choose(branches, otherwise, data)?,
                Node::Shared(index) => &self.set.shared[*index],
                Node::Split(split) => match self.split(split, data)? {
                    Some(variant) => variant,
                    None => return Ok(None),
                },
                leaf => return Ok(Some(leaf)),
            };
        }
    }

    pub fn evaluate(&mut self, node: &'a Node, data: Data<'a, '_>) -> Evaluated<'a> {
        match self.follow(node, data)? {
            Some(leaf) => self.value(leaf, data),
            None => Ok(Val::Null),
        }
    }

    pub fn value(&mut self, leaf: &'a Node, data: Data<'a, '_>) -> Evaluated<'a> {
        Ok(match leaf {
            Node::Value(value) => Val::from(value),
            Node::Variant(index) => Val::Text(Cow::Borrowed(&self.flag.variants[*index].0)),
            Node::List(items) => Val::List(self.all(items, data)?),
            Node::Constants(list) => {
                self.spend(list.items().len() / ITEMS_PER_STEP)?;
                Val::from(list.array())
            }
            Node::Attribute(attribute) => self.attribute(attribute, data)?,
            Node::FlagKey => Val::Text(Cow::Borrowed(&self.flag.key)),
            Node::Timestamp => Val::Number(self.time as f64),
            Node::And(parts) | Node::Or(parts) => {
                let ends_with = matches!(leaf, Node::Or(_));
                let mut last = Val::Null;
                for part in parts {
                    last = self.evaluate(part, data)?;
                    if last.is_true() == ends_with {
                        break;
                    }
                }
                last
            }
            Node::Not(inner) => Val::Bool(!self.evaluate(inner, data)?.is_true()),
            Node::Truth(inner) => Val::Bool(self.evaluate(inner, data)?.is_true()),
            Node::Compare(op, parts) => self.compare(*op, parts, data)?,
            Node::Count(op, parts) => count(*op, &self.all(parts, data)?),
            Node::In(parts) => Val::Bool(self.contains(parts, data)?),
            Node::Join(parts) => {
                let mut text = String::new();
                for part in parts {
                    self.evaluate(part, data)?.write(&mut text);
                    self.spend(text.len() / STEP_BYTES)?;
                }
                Val::Text(text.into())
            }
            Node::Part(parts) => part_of(&self.all(parts, data)?),
            Node::Merge(parts) => {
                let mut merged = Vec::new();
                for value in self.all(parts, data)? {
                    if value.is_list() {
                        merged.extend(value.items().iter().cloned());
                    } else {
                        merged.push(value);
                    }
                    self.spend(merged.len())?;
                }
                Val::List(merged)
            }
            Node::Missing(enough, names) => self.missing(enough.as_deref(), names, data)?,
            Node::Each(pass, parts) => self.iteration(*pass, parts, data)?,
            Node::Fold(parts) => {
                let [list, rule, start] = parts.as_ref();
                let list = self.evaluate(list, data)?;
                let mut accumulator = self.evaluate(start, data)?;
                for current in list.items().iter() {
                    let data = Data::Fold {
                        accumulator: &accumulator,
                        current,
                    };
                    accumulator = self.evaluate(rule, data)?;
                }
                accumulator
            }
            Node::Affix(side, parts) => {
                let [text, affix] = parts.as_ref();
                let text = self.evaluate(text, data)?;
                let affix = self.evaluate(affix, data)?;
                match (text.text(), affix.text(), side) {
                    (Some(text), Some(affix), Side::Start) => Val::Bool(text.starts_with(affix)),
                    (Some(text), Some(affix), Side::End) => Val::Bool(text.ends_with(affix)),
                    _ => Val::Null,
                }
            }
            Node::Version(versions) => self.versions(versions, data)?,
            Node::VariantOf(name) => self.variant_of(name)?,
            Node::If(..) | Node::Split(_) | Node::Shared(_) => return self.evaluate(leaf, data),
        })
    }

    fn all(
        &mut self,
        nodes: &'a [Node],
        data: Data<'a, '_>,
    ) -> Result<Vec<Val<'a>>, StepLimitExceeded> {
        nodes.iter().map(|node| self.evaluate(node, data)).collect()
    }

    fn note(&mut self, note: impl FnOnce() -> Step) {
        if let Some(notes) = &mut self.notes {
            notes.push(note());
        }
    }

    fn attribute(&mut self, attribute: &'a Attribute, data: Data<'a, '_>) -> Evaluated<'a> {
        let (value, name) = match &attribute.name {
            Name::Constant(path) => (data.find(path.iter().map(|name| &**name)), None),
            Name::Computed(name) => {
                let name = self.evaluate(name, data)?.into_text();
                (find(data, &name), Some(name))
            }
        };
        if self.notes.is_some() && matches!(data, Data::Context(_)) {
            let name = match (&attribute.name, name) {
                (Name::Constant(path), _) => path.join("."),
                (_, name) => name.unwrap_or_default().into_owned(),
            };
            let mut text = String::new();
            match &value {
                Val::Text(value) => text = format!("{value:?}"),
                other => other.write(&mut text),
            }
            let is_missing = matches!(value, Val::Null);
            self.note(|| Step::Attribute {
                name,
                value: (!is_missing).then_some(text),
            });
        }
        match value {
            Val::Null => self.evaluate(&attribute.or, data),
            value => Ok(value),
        }
    }

    fn choose(
        &mut self,
        branches: &'a [Branch],
        otherwise: &'a Node,
        data: Data<'a, '_>,
    ) -> Result<&'a Node, StepLimitExceeded> {
        for branch in branches {
            let holds = self.evaluate(&branch.condition, data)?.is_true();
            self.note(|| Step::Condition {
                rule: branch.source.to_string(),
                holds,
            });
            if holds {
                return Ok(&branch.then);
            }
        }
        Ok(otherwise)
    }

    fn compare(
        &mut self,
        comparison: Comparison,
        parts: &'a [Node],
        data: Data<'a, '_>,
    ) -> Evaluated<'a> {
        let mut last: Option<Val<'a>> = None;
        for part in parts {
            let next = self.evaluate(part, data)?;
            if let Some(last) = &last {
                let order = || last.order(&next);
                let holds = match comparison {
                    Comparison::Like => last.is_like(&next),
                    Comparison::Unlike => !last.is_like(&next),
                    Comparison::Same => last.is_same(&next),
                    Comparison::Different => !last.is_same(&next),
                    Comparison::Less => order() == Some(Ordering::Less),
                    Comparison::More => order() == Some(Ordering::Greater),
                    Comparison::AtMost => order().is_some_and(Ordering::is_le),
                    Comparison::AtLeast => order().is_some_and(Ordering::is_ge),
                };
                if !holds {
                    return Ok(Val::Bool(false));
                }
            }
            last = Some(next);
        }
        Ok(Val::Bool(true))
    }

    fn contains(
        &mut self,
        parts: &'a [Node; 2],
        data: Data<'a, '_>,
    ) -> Result<bool, StepLimitExceeded> {
        let part = self.evaluate(&parts[0], data)?;
        let haystack = match self.follow(&parts[1], data)? {
            Some(Node::Constants(list)) => return Ok(list.contains(&part)),
            Some(leaf) => self.value(leaf, data)?,
            None => Val::Null,
        };
        Ok(match (&haystack, &part) {
            (Val::Text(haystack), Val::Text(part)) => {
                self.spend(haystack.len() / STEP_BYTES)?;
                haystack.contains(part.as_ref())
            }
            (Val::Json(Value::Array(items)), part) => {
                self.spend(items.len() / ITEMS_PER_STEP)?;
                items.iter().any(|item| Val::from(item).is_same(part))
            }
            (haystack, part) => haystack.items().iter().any(|item| item.is_same(part)),
        })
    }

    fn missing(
        &mut self,
        enough: Option<&'a Node>,
        names: &'a [Node],
        data: Data<'a, '_>,
    ) -> Evaluated<'a> {
        let enough = match enough {
            Some(enough) => self.evaluate(enough, data)?.number(),
            None => None,
        };
        let mut missing = Vec::new();
        let mut known = 0.0;
        for names in self.all(names, data)? {
            let names = if names.is_list() {
                names.items().into_owned()
            } else {
                vec![names]
            };
            for name in names {
                self.spend(1)?;
                let is_missing = match find(data, &name.clone().into_text()) {
                    Val::Null => true,
                    Val::Text(text) => text.is_empty(),
                    _ => false,
                };
                if is_missing {
                    missing.push(name)
                } else {
                    known += 1.0;
                }
            }
        }
        Ok(if enough.is_some_and(|enough| known >= enough) {
            Val::List(Vec::new())
        } else {
            Val::List(missing)
        })
    }

    fn iteration(&mut self, pass: Pass, parts: &'a [Node; 2], data: Data<'a, '_>) -> Evaluated<'a> {
        let [list, rule] = parts;
        let list = self.evaluate(list, data)?;
        let mut results = Vec::new();
        for item in list.items().iter() {
            let result = self.evaluate(rule, Data::Item(item))?;
            match (pass, result.is_true()) {
                (Pass::Map, _) => results.push(result),
                (Pass::Filter, true) => results.push(item.clone()),
                (Pass::All, false) | (Pass::None, true) => return Ok(Val::Bool(false)),
                (Pass::Some, true) => return Ok(Val::Bool(true)),
                _ => {}
            }
        }
        Ok(match pass {
            Pass::Map | Pass::Filter => Val::List(results),
            Pass::All => Val::Bool(!list.items().is_empty()),
            Pass::Some => Val::Bool(false),
            Pass::None => Val::Bool(true),
        })
    }

    fn versions(&mut self, versions: &'a Versions, data: Data<'a, '_>) -> Evaluated<'a> {
        let read = |value: Val<'a>| version::read(&value.into_text());
        let left = read(self.evaluate(&versions.left, data)?);
        let computed;
        let other = match &versions.other {
            Other::Constant(version) => Some(version),
            Other::Computed(node) => {
                computed = read(self.evaluate(node, data)?);
                computed.as_ref()
            }
        };
        Ok(match (left, other) {
            (Some(left), Some(other)) => Val::Bool(versions.range.holds(&left, other)),
            _ => Val::Null,
        })
    }

    /// Returns the name of the variant that another flag evaluates to, or null if there is none.
    fn variant_of(&mut self, name: &str) -> Evaluated<'a> {
        let Some(other) = self.set.get(name).filter(|other| other.is_on) else {
            return Ok(Val::Null);
        };
        let chosen = match &other.rules {
            Rules::Logic(rules) => {
                let outer_flag = std::mem::replace(&mut self.flag, other);
                let chosen = self.evaluate(rules, Data::Context(self.context));
                self.flag = outer_flag;
                chosen?
            }
            _ => Val::Null,
        };
        let default = || {
            other
                .default
                .as_deref()
                .map_or(Val::Null, |name| Val::Text(name.into()))
        };
        let variant = match chosen {
            Val::Null => default(),
            chosen => Val::Text(chosen.into_text()),
        };
        self.note(|| Step::Flag {
            name: name.to_owned(),
            variant: variant.text().map(str::to_owned),
        });
        Ok(variant)
    }

    fn split(
        &mut self,
        split: &'a Split,
        data: Data<'a, '_>,
    ) -> Result<Option<&'a Node>, StepLimitExceeded> {
        let is_flagds = self.set.algorithm == Algorithm::Murmur3;
        let unsalted;
        let (salted, salt, unit) = match &split.by {
            None => match targeting_key(self.context) {
                Some(key) => (&self.flag.salted, &*self.flag.key, key),
                None => return Ok(None),
            },
            Some(by) => match self.evaluate(by, data)? {
                unit @ (Val::Text(_) | Val::Number(_)) if is_flagds => {
                    unsalted = Salted::new(Algorithm::Murmur3, "");
                    (&unsalted, "", unit.into_text())
                }
                unit @ (Val::Text(_) | Val::Number(_)) if !is_flagds && unit.is_true() => {
                    (&self.flag.salted, &*self.flag.key, unit.into_text())
                }
                _ => return Ok(None),
            },
        };
        let (weights, total) = match &split.weights {
            Weights::Constant(weights, total) => (Cow::Borrowed(&**weights), *total),
            Weights::Computed(nodes) => match sum_up(&self.all(nodes, data)?) {
                Some((weights, total)) => (Cow::Owned(weights), total),
                None => return Ok(None),
            },
        };
        let bucket = salted.bucket(&unit, total);
        let mut end = 0;
        for (variant, weight) in split.variants.iter().zip(weights.as_ref()) {
            end += weight;
            if bucket < end {
                self.note(|| Step::Bucket {
                    unit: format!("{salt}{unit}"),
                    bucket,
                    total,
                });
                return Ok(Some(variant));
            }
        }
        Ok(None)
    }
}

/// Returns the targeting key, which is a string or a number, unless it is missing or empty.
fn targeting_key(context: &Value) -> Option<Cow<'_, str>> {
    let key = context
        .get("targetingKey")
        .filter(|key| key.is_string() || key.is_number())?;
    Some(Val::from(key).into_text()).filter(|key| !key.is_empty())
}

/// Returns the attribute at a dotted path.
fn find<'a>(data: Data<'a, '_>, name: &str) -> Val<'a> {
    let path = name.split('.').filter(|part| !part.is_empty());
    data.find(path)
}

/// Returns the weights and their sum, with negative weights as 0. Returns `None` if a weight is not an integer or the
/// sum is too large.
pub(crate) fn sum_up(weights: &[Val<'_>]) -> Option<(Vec<u32>, u32)> {
    let mut total = 0_u32;
    let parsed = weights.iter().map(|weight| {
        let Val::Number(weight) = weight else {
            return None;
        };
        let is_whole = weight.fract() == 0.0;
        let weight = is_whole.then_some(weight.clamp(0.0, f64::from(u32::MAX)) as u32)?;
        total = total
            .checked_add(weight)
            .filter(|total| *total <= i32::MAX as u32)?;
        Some(weight)
    });
    let weights = parsed.collect::<Option<Vec<u32>>>()?;
    Some((weights, total))
}

fn count<'a>(op: Arithmetic, values: &[Val<'a>]) -> Val<'a> {
    let numbers: Option<Vec<f64>> = values.iter().map(Val::number).collect();
    let result = numbers.and_then(|numbers| {
        let (first, others) = numbers.split_first()?;
        let others = others.iter().copied();
        Some(match op {
            Arithmetic::Add => others.fold(*first, |sum, number| sum + number),
            Arithmetic::Subtract if numbers.len() == 1 => -first,
            Arithmetic::Subtract => others.fold(*first, |sum, number| sum - number),
            Arithmetic::Multiply => others.fold(*first, |sum, number| sum * number),
            Arithmetic::Divide => others.fold(*first, |sum, number| sum / number),
            Arithmetic::Remainder => others.fold(*first, |sum, number| sum % number),
            Arithmetic::Min => others.fold(*first, f64::min),
            Arithmetic::Max => others.fold(*first, f64::max),
        })
    });
    match result.filter(|number| number.is_finite()) {
        Some(number) => Val::Number(number),
        None => Val::Null,
    }
}

/// Implements `substr`. A negative start counts from the end; a negative length omits that many trailing characters.
fn part_of<'a>(values: &[Val<'a>]) -> Val<'a> {
    let Some(text) = values.first() else {
        return Val::Null;
    };
    let text: Vec<char> = text.clone().into_text().chars().collect();
    let offset = |value: Option<&Val<'_>>| value.and_then(Val::number).map(|number| number as i64);
    let length = text.len() as i64;
    let start = match offset(values.get(1)).unwrap_or(0) {
        start if start < 0 => (length + start).max(0),
        start => start.min(length),
    };
    let end = match offset(values.get(2)) {
        None => length,
        Some(count) if count < 0 => (length + count).max(start),
        Some(count) => start.saturating_add(count).min(length),
    };
    let part: String = text[start as usize..end as usize].iter().collect();
    Val::Text(part.into())
}
