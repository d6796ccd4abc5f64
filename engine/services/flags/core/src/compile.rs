//! Compiles rules: JSONLogic with flagd's operators.

use crate::{
    MAX_NAME_BYTES,
    depend::Dependency,
    list::ConstantList,
    logic::{
        Arithmetic, Attribute, Branch, Comparison, Name, Node, Other, Pass, Side, Split, Versions,
        Weights, sum_up,
    },
    source::{Fault, Members, Source, items},
    value::Val,
    version::{self, Range},
};
use serde_json::{Value, value::RawValue};
use std::collections::BTreeMap;

/// Maximum nesting depth of rules, including shared rules.
const MAX_DEPTH: usize = 60;

/// Every operator.
const OPERATORS: [&str; 40] = [
    "var",
    "missing",
    "missing_some",
    "if",
    "?:",
    "==",
    "!=",
    "===",
    "!==",
    "<",
    "<=",
    ">",
    ">=",
    "!",
    "!!",
    "and",
    "or",
    "+",
    "-",
    "*",
    "/",
    "%",
    "min",
    "max",
    "in",
    "cat",
    "substr",
    "merge",
    "map",
    "filter",
    "all",
    "some",
    "none",
    "reduce",
    "starts_with",
    "ends_with",
    "sem_ver",
    "fractional",
    "variant_of",
    "$ref",
];

/// The compiler for the rules of a set.
pub(crate) struct Compiler<'t> {
    pub source: Source<'t>,
    pub faults: Vec<Fault>,
    names: BTreeMap<String, Shared<'t>>,
    shared: Vec<Node>,
    /// The flags that the most recently compiled flag depends on.
    pub needs: Vec<Dependency>,
    /// The path of the member being compiled.
    field: String,
    depth: usize,
    /// The depth at which the shared rule that is being compiled was referred to.
    outer_depth: usize,
    /// The maximum depth reached since the last reset.
    deepest: usize,
}

/// A shared rule.
#[derive(Clone)]
enum Shared<'t> {
    Unread(&'t RawValue),
    Reading,
    /// A compiled rule: its index and its nesting depth.
    Read(usize, usize),
    Broken(String),
}

/// The message of an error that makes rules invalid.
type Broken = String;

impl<'t> Compiler<'t> {
    pub fn new(source: Source<'t>) -> Compiler<'t> {
        Compiler {
            source,
            faults: Vec::new(),
            names: BTreeMap::new(),
            shared: Vec::new(),
            needs: Vec::new(),
            field: String::new(),
            depth: 0,
            outer_depth: 0,
            deepest: 0,
        }
    }

    /// Compiles the shared rules, which other rules may refer to.
    pub fn share(&mut self, rules: &'t RawValue) -> Result<(), Fault> {
        let source = self.source;
        let fault = |reason: String| source.fault(rules, "$evaluators", reason);
        let Some(members) = Members::of(rules) else {
            return Err(fault("must be an object".to_owned()));
        };
        if let Some(name) = members.repeated() {
            return Err(fault(format!("duplicate key `{name}`")));
        }
        if members
            .0
            .iter()
            .any(|(name, _)| name.len() > MAX_NAME_BYTES)
        {
            return Err(fault(format!(
                "a name must be at most {MAX_NAME_BYTES} bytes long"
            )));
        }
        let rules = members.0.into_iter();
        self.names = rules
            .map(|(name, rule)| (name.into_owned(), Shared::Unread(rule)))
            .collect();
        let names: Vec<String> = self.names.keys().cloned().collect();
        for name in names {
            // The error is already recorded.
            let _ = self.shared_rule(&name);
        }
        Ok(())
    }

    /// Compiles the rules of a flag.
    pub fn rules(
        &mut self,
        field: &str,
        rules: &'t RawValue,
        index_of: impl Fn(&str) -> Option<usize>,
    ) -> Result<Node, Broken> {
        field.clone_into(&mut self.field);
        if !rules.get().starts_with('{') {
            return Err(self.fault(rules, "must be an object: a rule, or {}"));
        }
        let mut node = self.node(rules)?;
        if let Some(unknown) = settle(&mut node, &index_of) {
            let reason = format!("can select `{unknown}`, which is not a variant of the flag");
            self.fault(rules, reason);
            self.faults.last_mut().expect("it was noted").is_doubt = true;
        }
        Ok(node)
    }

    pub fn finish(self) -> (Vec<Node>, Vec<Fault>) {
        (self.shared, self.faults)
    }

    /// Records an error and returns its message.
    fn fault(&mut self, location: &RawValue, reason: impl Into<String>) -> Broken {
        let fault = self.source.fault(location, self.field.as_str(), reason);
        let message = fault.to_string();
        self.faults.push(fault);
        message
    }

    /// Records an error for which flagd evaluates the rule to null.
    fn nothing(&mut self, location: &RawValue, reason: impl Into<String>) -> Result<Node, Broken> {
        self.fault(location, reason);
        Ok(Node::Value(Value::Null))
    }

    /// Compiles a subrule, with `name` (a key or an index) appended to the field path.
    fn part(&mut self, name: &str, rule: &'t RawValue) -> Result<Node, Broken> {
        let length = self.field.len();
        self.field.push_str(name);
        let node = self.node(rule);
        self.field.truncate(length);
        node
    }

    fn node(&mut self, rule: &'t RawValue) -> Result<Node, Broken> {
        self.depth += 1;
        self.deepest = self.deepest.max(self.depth);
        let node = if self.depth > MAX_DEPTH {
            Err(self.fault(rule, too_deep()))
        } else {
            self.read(rule)
        };
        self.depth -= 1;
        node
    }

    fn read(&mut self, rule: &'t RawValue) -> Result<Node, Broken> {
        if let Some(items) = items(rule) {
            if !items.iter().any(|item| item.get().starts_with(['{', '['])) {
                let list = ConstantList::new(items.into_iter().map(value).collect());
                return Ok(Node::Constants(Box::new(list)));
            }
            let items = items.into_iter().enumerate();
            let items = items.map(|(at, item)| self.part(&format!("[{at}]"), item));
            return Ok(Node::List(items.collect::<Result<_, _>>()?));
        }
        let Some(members) = Members::of(rule) else {
            return Ok(Node::Value(value(rule)));
        };
        match members.0.as_slice() {
            [] => Ok(Node::Value(value(rule))),
            [(operator, arguments)] => {
                let length = self.field.len();
                self.field.push('.');
                self.field.push_str(operator);
                let node = self.operation(operator, arguments);
                self.field.truncate(length);
                node
            }
            several => {
                let reason = format!(
                    "has {} keys; a rule must have exactly one, its operator",
                    several.len()
                );
                Err(self.fault(rule, reason))
            }
        }
    }

    fn parts(&mut self, parts: &[&'t RawValue]) -> Result<Box<[Node]>, Broken> {
        let parts = parts.iter().enumerate();
        let parts = parts.map(|(at, part)| self.part(&format!("[{at}]"), part));
        parts.collect()
    }

    fn operation(&mut self, operator: &str, raw: &'t RawValue) -> Result<Node, Broken> {
        let list = items(raw);
        let arguments = match &list {
            Some(list) => list.as_slice(),
            None => &[raw],
        };
        let compare = |op| move |parts| Node::Compare(op, parts);
        let arithmetic = |op| move |parts| Node::Count(op, parts);
        match operator {
            "var" => self.attribute(arguments),
            "missing" => Ok(Node::Missing(None, self.parts(arguments)?)),
            "missing_some" => {
                let [enough, names] = self.exactly(raw, arguments)?;
                Ok(Node::Missing(Some(Box::new(enough)), Box::new([names])))
            }
            "if" | "?:" => self.conditions(arguments),
            "==" => self.at_least(2, raw, arguments, compare(Comparison::Like)),
            "!=" => self.at_least(2, raw, arguments, compare(Comparison::Unlike)),
            "===" => self.at_least(2, raw, arguments, compare(Comparison::Same)),
            "!==" => self.at_least(2, raw, arguments, compare(Comparison::Different)),
            "<" => self.at_least(2, raw, arguments, compare(Comparison::Less)),
            "<=" => self.at_least(2, raw, arguments, compare(Comparison::AtMost)),
            ">" => self.at_least(2, raw, arguments, compare(Comparison::More)),
            ">=" => self.at_least(2, raw, arguments, compare(Comparison::AtLeast)),
            "!" | "!!" => {
                let [inner] = self.exactly(raw, arguments)?;
                let inner = Box::new(inner);
                Ok(match operator {
                    "!" => Node::Not(inner),
                    _ => Node::Truth(inner),
                })
            }
            "and" => self.at_least(1, raw, arguments, Node::And),
            "or" => self.at_least(1, raw, arguments, Node::Or),
            "+" => self.at_least(1, raw, arguments, arithmetic(Arithmetic::Add)),
            "-" => self.at_least(1, raw, arguments, arithmetic(Arithmetic::Subtract)),
            "*" => self.at_least(1, raw, arguments, arithmetic(Arithmetic::Multiply)),
            "/" => self.at_least(2, raw, arguments, arithmetic(Arithmetic::Divide)),
            "%" => self.at_least(2, raw, arguments, arithmetic(Arithmetic::Remainder)),
            "min" => self.at_least(1, raw, arguments, arithmetic(Arithmetic::Min)),
            "max" => self.at_least(1, raw, arguments, arithmetic(Arithmetic::Max)),
            "in" => Ok(Node::In(Box::new(self.exactly(raw, arguments)?))),
            "cat" => Ok(Node::Join(self.parts(arguments)?)),
            "substr" => self.at_least(2, raw, arguments, Node::Part),
            "merge" => Ok(Node::Merge(self.parts(arguments)?)),
            "map" => self.iteration(Pass::Map, raw, arguments),
            "filter" => self.iteration(Pass::Filter, raw, arguments),
            "all" => self.iteration(Pass::All, raw, arguments),
            "some" => self.iteration(Pass::Some, raw, arguments),
            "none" => self.iteration(Pass::None, raw, arguments),
            "reduce" => Ok(Node::Fold(Box::new(self.exactly(raw, arguments)?))),
            "starts_with" => self.affix(Side::Start, raw, arguments),
            "ends_with" => self.affix(Side::End, raw, arguments),
            "sem_ver" => self.versions(raw, arguments),
            "fractional" => self.split(raw, arguments),
            "variant_of" => self.other_flag(raw),
            "$ref" => match value(raw) {
                Value::String(name) => match self.shared_rule(&name) {
                    Ok(index) => Ok(Node::Shared(index)),
                    // The error was already recorded at the shared rule.
                    Err(fault) if matches!(self.names.get(&name), Some(Shared::Broken(_))) => {
                        Err(fault)
                    }
                    Err(fault) => Err(self.fault(raw, fault)),
                },
                _ => Err(self.fault(raw, "must be the name of a rule in `$evaluators`")),
            },
            unknown => {
                let plain = |name: &str| name.replace(['_', '-'], "").to_lowercase();
                let meant = OPERATORS
                    .iter()
                    .find(|known| plain(known) == plain(unknown));
                Err(self.fault(
                    raw,
                    match meant {
                        Some(meant) => format!("unknown operator; did you mean `{meant}`?"),
                        None => "unknown operator".to_owned(),
                    },
                ))
            }
        }
    }

    fn at_least(
        &mut self,
        min: usize,
        raw: &'t RawValue,
        arguments: &[&'t RawValue],
        make: impl FnOnce(Box<[Node]>) -> Node,
    ) -> Result<Node, Broken> {
        if arguments.len() < min {
            Err(self.fault(raw, format!("requires at least {min} arguments")))
        } else {
            Ok(make(self.parts(arguments)?))
        }
    }

    fn exactly<const N: usize>(
        &mut self,
        raw: &'t RawValue,
        arguments: &[&'t RawValue],
    ) -> Result<[Node; N], Broken> {
        if arguments.len() != N {
            let reason = format!("requires {N} arguments, found {}", arguments.len());
            return Err(self.fault(raw, reason));
        }
        let parts = self.parts(arguments)?.into_vec();
        Ok(parts.try_into().expect("there are so many"))
    }

    fn attribute(&mut self, arguments: &[&'t RawValue]) -> Result<Node, Broken> {
        let or = match arguments.get(1) {
            Some(or) => self.part("[1]", or)?,
            None => Node::Value(Value::Null),
        };
        let name = match arguments.first() {
            None => Name::Constant(Box::new([])),
            Some(name) => match self.part("[0]", name)? {
                Node::Value(name) => {
                    let name = Val::from(&name).into_text().into_owned();
                    match name.as_str() {
                        "$flagd.flagKey" => return Ok(Node::FlagKey),
                        "$flagd.timestamp" => return Ok(Node::Timestamp),
                        _ => {}
                    }
                    let parts = name.split('.').filter(|part| !part.is_empty());
                    Name::Constant(parts.map(Box::from).collect())
                }
                computed => Name::Computed(computed),
            },
        };
        Ok(Node::Attribute(Box::new(Attribute { name, or })))
    }

    fn conditions(&mut self, arguments: &[&'t RawValue]) -> Result<Node, Broken> {
        let (pairs, rest) = arguments.as_chunks::<2>();
        let mut branches = Vec::new();
        for (at, [condition, then]) in pairs.iter().enumerate() {
            let source = serde_json::from_str::<Value>(condition.get());
            branches.push(Branch {
                condition: self.part(&format!("[{}]", 2 * at), condition)?,
                then: self.part(&format!("[{}]", 2 * at + 1), then)?,
                source: match source {
                    Ok(source) => source.to_string().into(),
                    Err(_) => condition.get().into(),
                },
            });
        }
        let otherwise = match rest.first() {
            Some(otherwise) => self.part(&format!("[{}]", arguments.len() - 1), otherwise)?,
            None => Node::Value(Value::Null),
        };
        Ok(Node::If(branches.into(), Box::new(otherwise)))
    }

    fn iteration(
        &mut self,
        pass: Pass,
        raw: &'t RawValue,
        arguments: &[&'t RawValue],
    ) -> Result<Node, Broken> {
        Ok(Node::Each(pass, Box::new(self.exactly(raw, arguments)?)))
    }

    fn affix(
        &mut self,
        side: Side,
        raw: &'t RawValue,
        arguments: &[&'t RawValue],
    ) -> Result<Node, Broken> {
        let parts: [Node; 2] = match arguments.len() {
            2 => self.exactly(raw, arguments)?,
            _ => return self.nothing(raw, "requires a string and a prefix or suffix"),
        };
        let is_text = |part: &Node| !matches!(part, Node::Value(value) if !value.is_string());
        if parts.iter().all(is_text) {
            Ok(Node::Affix(side, Box::new(parts)))
        } else {
            self.nothing(raw, "requires string arguments")
        }
    }

    fn versions(&mut self, raw: &'t RawValue, arguments: &[&'t RawValue]) -> Result<Node, Broken> {
        let [left, range, other] = arguments else {
            return self.nothing(raw, "requires a version, an operator and another version");
        };
        let range = match value(range) {
            Value::String(name) => Range::named(&name),
            _ => None,
        };
        let Some(range) = range else {
            return self.nothing(raw, format!("the supported operators are {}", Range::NAMES));
        };
        let left = self.part("[0]", left)?;
        let other = self.part("[2]", other)?;
        let known = |node: &Node| match node {
            Node::Value(value) => Some(version::read(&Val::from(value).into_text())),
            _ => None,
        };
        if known(&left) == Some(None) || known(&other) == Some(None) {
            return self.nothing(raw, "an argument is not a valid version, such as 1.2.3");
        }
        let other = match known(&other).flatten() {
            Some(version) => Other::Constant(version),
            None => Other::Computed(other),
        };
        Ok(Node::Version(Box::new(Versions { left, range, other })))
    }

    fn split(&mut self, raw: &'t RawValue, arguments: &[&'t RawValue]) -> Result<Node, Broken> {
        let (by, parts) = match arguments.split_first() {
            Some((first, parts)) if !first.get().starts_with('[') => {
                (Some(self.part("[0]", first)?), parts)
            }
            _ => (None, arguments),
        };
        if parts.is_empty() {
            return self.nothing(raw, "requires variants with weights, such as [\"on\", 10]");
        }
        let mut variants = Vec::new();
        let mut weights = Vec::new();
        let first = arguments.len() - parts.len();
        for (at, part) in parts.iter().enumerate() {
            let items = items(part).unwrap_or_default();
            let field = format!("[{}]", first + at);
            let (variant, weight) = match items.as_slice() {
                [variant] => (variant, Node::Value(1.into())),
                [variant, weight] => (variant, self.part(&format!("{field}[1]"), weight)?),
                _ => return self.nothing(part, "must be a variant and its weight: [\"on\", 10]"),
            };
            let is_weight = match &weight {
                Node::Value(weight) => {
                    weight.is_u64()
                        || weight
                            .as_f64()
                            .is_some_and(|w| w >= 0.0 && w.fract() == 0.0)
                }
                Node::List(_) | Node::Constants(_) => false,
                _ => true,
            };
            if !is_weight {
                return self.nothing(part, "a weight must be a non-negative integer");
            }
            variants.push(self.part(&format!("{field}[0]"), variant)?);
            weights.push(weight);
        }
        let known: Option<Vec<Val<'_>>> = weights.iter().map(known).collect();
        let weights = match known {
            None => Weights::Computed(weights.into()),
            Some(known) => match sum_up(&known) {
                Some((known, total)) => Weights::Constant(known.into(), total),
                None => {
                    return self.nothing(raw, "the sum of the weights exceeds 2147483647");
                }
            },
        };
        if let [only] = parts {
            self.fault(only, "is the only variant, so all users get it; add the other variants and their weights");
            self.faults.last_mut().expect("it was noted").is_doubt = true;
        }
        Ok(Node::Split(Box::new(Split {
            by,
            variants: variants.into(),
            weights,
        })))
    }

    fn other_flag(&mut self, raw: &'t RawValue) -> Result<Node, Broken> {
        let list = items(raw);
        let name = match list.as_deref() {
            Some([name]) => value(name),
            _ => value(raw),
        };
        match name {
            // Shared rules are compiled first, and belong to no flag.
            _ if self.field.starts_with("$evaluators") => Err(self.fault(
                raw,
                "is allowed only in a flag's rules, not in `$evaluators`",
            )),
            Value::String(name) => {
                let name: Box<str> = name.into();
                self.needs.push(Dependency {
                    flag: name.clone(),
                    location: self.source.fault(raw, self.field.as_str(), ""),
                });
                Ok(Node::VariantOf(name))
            }
            _ => Err(self.fault(raw, "must be the name of a flag")),
        }
    }

    /// Returns the index of a shared rule, compiling it if necessary.
    fn shared_rule(&mut self, name: &str) -> Result<usize, Broken> {
        match self.names.get(name).cloned() {
            None => Err(format!("rule `{name}` not found in `$evaluators`")),
            Some(Shared::Broken(fault)) => Err(fault),
            Some(Shared::Reading) => Err(format!("shared rule `{name}` refers to itself")),
            Some(Shared::Read(index, height)) => {
                self.deepest = self.deepest.max(self.depth + height);
                if self.depth + height > MAX_DEPTH {
                    Err(too_deep())
                } else {
                    Ok(index)
                }
            }
            Some(Shared::Unread(_)) if self.outer_depth + self.depth > MAX_DEPTH => Err(too_deep()),
            Some(Shared::Unread(rule)) => {
                self.names.insert(name.to_owned(), Shared::Reading);
                self.outer_depth += self.depth;
                let outer = (
                    std::mem::replace(&mut self.field, format!("$evaluators.{name}")),
                    std::mem::take(&mut self.depth),
                    std::mem::take(&mut self.deepest),
                );
                let node = self.node(rule);
                let height = self.deepest;
                (self.field, self.depth, self.deepest) = outer;
                self.outer_depth -= self.depth;
                let read = match node {
                    Ok(node) => {
                        self.shared.push(node);
                        Shared::Read(self.shared.len() - 1, height)
                    }
                    Err(fault) => Shared::Broken(fault),
                };
                self.names.insert(name.to_owned(), read);
                self.shared_rule(name)
            }
        }
    }
}

/// Replaces literal variant names with variant indexes. Returns the first unknown name.
fn settle(node: &mut Node, index_of: &impl Fn(&str) -> Option<usize>) -> Option<String> {
    let name = match node {
        Node::Value(Value::String(name)) => name.clone(),
        Node::Value(Value::Bool(value)) => value.to_string(),
        Node::If(branches, otherwise) => {
            let parts = branches.iter_mut().map(|branch| &mut branch.then);
            let mut unknown = parts
                .chain([&mut **otherwise])
                .map(|part| settle(part, index_of));
            return unknown.by_ref().fold(None, Option::or);
        }
        Node::Split(split) => {
            let mut unknown = split.variants.iter_mut().map(|part| settle(part, index_of));
            return unknown.by_ref().fold(None, Option::or);
        }
        // These evaluate to true or false, which selects the variant of that name.
        Node::Compare(..) | Node::In(_) | Node::Not(_) | Node::Affix(..) | Node::Version(_) => {
            return index_of("true").is_none().then(|| "true".to_owned());
        }
        _ => return None,
    };
    match index_of(&name) {
        Some(index_of) => {
            *node = Node::Variant(index_of);
            None
        }
        None => Some(name),
    }
}

fn too_deep() -> String {
    format!("rules are nested more than {MAX_DEPTH} levels deep")
}

fn known(weight: &Node) -> Option<Val<'_>> {
    match weight {
        Node::Value(weight) => Some(Val::from(weight)),
        _ => None,
    }
}

/// Parses a literal value.
fn value(text: &RawValue) -> Value {
    serde_json::from_str(text.get()).unwrap_or_default()
}
