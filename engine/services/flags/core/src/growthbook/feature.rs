//! Evaluates GrowthBook's features.

use super::condition::{Condition, Groups, Scope};
use crate::{
    Flag, FlagEvaluation, FlagSet, Reason,
    bucket::growthbook_hash,
    depend::MAX_CHAIN,
    logic::MAX_STEPS,
    set::{Rules, Variant},
    value::Val,
};
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};
use std::{borrow::Cow, cell::Cell, collections::BTreeMap};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct FeatureFile {
    #[serde(default)]
    default_value: Value,
    #[serde(default)]
    rules: Option<Vec<RuleFile>>,
    /// An extension that marks disabled features. GrowthBook's own files contain only enabled ones.
    #[serde(default = "is_on")]
    pub enabled: bool,
}

fn is_on() -> bool {
    true
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RuleFile {
    #[serde(default)]
    condition: Option<Value>,
    #[serde(default)]
    parent_conditions: Option<Vec<ParentFile>>,
    #[serde(default)]
    filters: Option<Vec<Filter>>,
    /// An explicit null is distinct from an absent member.
    #[serde(default, deserialize_with = "present")]
    force: Option<Value>,
    coverage: Option<f64>,
    range: Option<[f64; 2]>,
    #[serde(alias = "contextualVariations")]
    variations: Option<Vec<Value>>,
    weights: Option<Vec<f64>>,
    ranges: Option<Vec<[f64; 2]>>,
    namespace: Option<(String, f64, f64)>,
    meta: Option<Vec<Meta>>,
    key: Option<String>,
    seed: Option<String>,
    hash_attribute: Option<String>,
    hash_version: Option<u64>,
}

fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

#[derive(Deserialize)]
struct ParentFile {
    id: String,
    #[serde(default)]
    condition: Option<Value>,
    #[serde(default)]
    gate: bool,
}

#[derive(Deserialize)]
struct Meta {
    #[serde(default)]
    passthrough: bool,
    #[serde(default)]
    key: Value,
}

/// Matches users whose hash under `seed` is in one of `ranges`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Filter {
    seed: String,
    ranges: Vec<[f64; 2]>,
    #[serde(default)]
    attribute: Option<String>,
    #[serde(default)]
    hash_version: Option<u64>,
}

/// A GrowthBook feature.
#[derive(Debug)]
pub(crate) struct Feature {
    /// The default value, or `None` to use the caller's default.
    default: Option<Variant>,
    rules: Vec<Rule>,
}

#[derive(Debug)]
struct Rule {
    parents: Vec<Parent>,
    filters: Vec<Filter>,
    condition: Condition,
    unit: Unit,
    then: Then,
}

/// A prerequisite: another feature whose value must match a condition.
#[derive(Debug)]
struct Parent {
    feature: Box<str>,
    condition: Condition,
    /// Whether a mismatch ends evaluation, skipping later rules and the default.
    is_gate: bool,
}

/// The attribute and the seed used to bucket a user.
#[derive(Debug)]
struct Unit {
    attribute: Box<str>,
    seed: Box<str>,
    version: u64,
}

#[derive(Debug)]
enum Then {
    Force(Option<Variant>, Share),
    Draw(Draw),
    /// The rule has no effect.
    Pass,
}

/// The fraction of users that a rule covers.
#[derive(Clone, Copy, Debug)]
enum Share {
    All,
    UpTo(f64),
    Range([f64; 2]),
}

/// An experiment: variants and the hash range of each.
#[derive(Debug)]
struct Draw {
    namespace: Option<(String, f64, f64)>,
    ranges: Vec<[f64; 2]>,
    variants: Vec<Option<Variant>>,
    /// For each variant, whether its users fall through to the next rule.
    passing: Vec<bool>,
}

/// The value of a feature for a user.
enum Found<'a> {
    /// The feature has a circular dependency.
    Circle,
    /// Null: callers use their own default.
    Nothing,
    Variant(&'a Variant, Reason),
}

impl<'a> Found<'a> {
    fn new(variant: Option<&'a Variant>, reason: Reason) -> Found<'a> {
        variant.map_or(Found::Nothing, |variant| Found::Variant(variant, reason))
    }
}

fn variant(value: Value) -> Option<Variant> {
    let name = match &value {
        Value::Null => return None,
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    Some(Variant {
        name: name.into(),
        value,
        details: Value::Null,
    })
}

/// Returns the arguments of the SDK's tracking callback for a variation, without the user's `hashValue`.
pub(crate) fn track(
    feature: &str,
    (experiment, variations): (&str, &[Value]),
    (index, key): (usize, &str),
    attribute: &str,
) -> Value {
    json!({
        "experiment": {"key": experiment, "variations": variations},
        "result": {
            "featureId": feature, "key": key, "variationId": index, "value": variations[index],
            "inExperiment": true, "hashUsed": true, "hashAttribute": attribute,
        },
    })
}

/// Returns whether a hash is in a range, which excludes its end.
pub fn is_in(hash: f64, [start, end]: [f64; 2]) -> bool {
    (start..end).contains(&hash)
}

impl Feature {
    /// Compiles a feature. Warnings about its conditions are recorded in `groups`.
    pub(super) fn new(key: &str, file: FeatureFile, groups: &mut Groups) -> Feature {
        let rules = file.rules.unwrap_or_default().into_iter();
        Feature {
            default: variant(file.default_value),
            rules: rules.map(|rule| Rule::new(key, rule, groups)).collect(),
        }
    }

    pub fn prerequisites(&self) -> impl Iterator<Item = &str> {
        self.rules
            .iter()
            .flat_map(|rule| &rule.parents)
            .map(|parent| &*parent.feature)
    }

    /// Returns the name of the default value.
    pub fn default_name(&self) -> Option<Box<str>> {
        self.default.as_ref().map(|variant| variant.name.clone())
    }

    /// Returns all possible values, each named by its string form.
    pub fn variants(&self) -> Box<[(Box<str>, Value)]> {
        let of_rules = self.rules.iter().flat_map(|rule| match &rule.then {
            Then::Force(variant, _) => std::slice::from_ref(variant),
            Then::Draw(draw) => draw.variants.as_slice(),
            Then::Pass => &[],
        });
        let all = of_rules.chain([&self.default]).flatten();
        let all: BTreeMap<Box<str>, Value> = all
            .map(|variant| (variant.name.clone(), variant.value.clone()))
            .collect();
        all.into_iter().collect()
    }

    /// Evaluates the feature for a context.
    pub fn evaluate<'a>(
        &'a self,
        set: &'a FlagSet,
        flag: &'a Flag,
        context: &Value,
    ) -> FlagEvaluation<'a> {
        let steps = Cell::new(MAX_STEPS);
        let scope = Scope {
            attributes: context,
            steps: &steps,
        };
        let found = self.find(set, &mut vec![&flag.key], scope);
        match found {
            _ if steps.get() == 0 => FlagEvaluation::too_long(),
            Found::Variant(variant, reason) => variant.resolve(reason),
            Found::Circle | Found::Nothing => FlagEvaluation::nothing(Reason::Default),
        }
    }

    /// Returns the tracking data of the experiment that gives a context its value, if one does.
    pub fn tracking(&self, set: &FlagSet, flag: &Flag, context: &Value) -> Option<Value> {
        let scope = Scope {
            attributes: context,
            steps: &Cell::new(MAX_STEPS),
        };
        let Found::Variant(variant, _) = self.find(set, &mut vec![&flag.key], scope) else {
            return None;
        };
        let user = scope.get(variant.details["result"]["hashAttribute"].as_str()?);
        let mut track = variant.details.clone();
        track["result"]["hashValue"] = user.clone();
        Some(track)
    }

    /// Evaluates the rules. `above` is the dependency path, ending with this feature.
    fn find<'a>(
        &'a self,
        set: &'a FlagSet,
        above: &mut Vec<&'a str>,
        scope: Scope<'_>,
    ) -> Found<'a> {
        'rules: for rule in &self.rules {
            for parent in &rule.parents {
                let value = match parent.find(set, above, scope) {
                    Found::Circle => return Found::Circle,
                    Found::Nothing => Value::Null,
                    Found::Variant(variant, _) => variant.value.clone(),
                };
                let value = json!({ "value": value });
                let of_parent = Scope {
                    attributes: &value,
                    ..scope
                };
                match parent.condition.holds(of_parent) {
                    true => {}
                    false if parent.is_gate => return Found::Nothing,
                    false => continue 'rules,
                }
            }
            if let Some(variant) = rule.choose(scope) {
                return Found::new(variant.as_ref(), Reason::TargetingMatch);
            }
        }
        let reason = if self.rules.is_empty() {
            Reason::Static
        } else {
            Reason::Default
        };
        Found::new(self.default.as_ref(), reason)
    }
}

impl Parent {
    fn find<'a>(&self, set: &'a FlagSet, above: &mut Vec<&'a str>, scope: Scope<'_>) -> Found<'a> {
        let is_circle = above.contains(&&*self.feature) || above.len() > MAX_CHAIN;
        if is_circle || !scope.spend(1) {
            return Found::Circle;
        }
        let Some(flag) = set.get(&self.feature).filter(|flag| flag.is_on) else {
            return Found::Nothing;
        };
        let Rules::GrowthBook(feature) = &flag.rules else {
            return Found::Nothing;
        };
        above.push(&flag.key);
        let found = feature.find(set, above, scope);
        above.pop();
        found
    }
}

impl Rule {
    fn new(feature: &str, file: RuleFile, groups: &mut Groups) -> Rule {
        let parents = file.parent_conditions.unwrap_or_default().into_iter();
        let parents = parents.map(|parent| Parent {
            feature: parent.id.into(),
            condition: Condition::read(&parent.condition.unwrap_or(json!({})), groups),
            is_gate: parent.gate,
        });
        let parents = parents.collect();
        let experiment = file.key.clone().unwrap_or_else(|| feature.to_owned());
        let attribute = file.hash_attribute.unwrap_or_else(|| "id".to_owned());
        let seed = match &file.force {
            Some(_) => file.seed,
            None => file.seed.or(file.key),
        };
        let then = match (file.force, file.variations) {
            (Some(value), _) => {
                let share = match (file.range, file.coverage) {
                    (Some(range), _) => Share::Range(range),
                    (None, Some(coverage)) => Share::UpTo(coverage),
                    (None, None) => Share::All,
                };
                Then::Force(variant(value), share)
            }
            (None, Some(variations)) if variations.len() > 1 => {
                let weights = file.weights.as_deref();
                let ranges = || ranges(variations.len(), file.coverage.unwrap_or(1.0), weights);
                let tracked = |(index, value): (usize, &Value)| {
                    let declared_key = file
                        .meta
                        .iter()
                        .flatten()
                        .nth(index)
                        .and_then(|meta| meta.key.as_str());
                    let key = declared_key.map_or_else(|| index.to_string(), str::to_owned);
                    let details = track(
                        feature,
                        (&experiment, &variations),
                        (index, &key),
                        &attribute,
                    );
                    Some(Variant {
                        details,
                        ..variant(value.clone())?
                    })
                };
                Then::Draw(Draw {
                    namespace: file.namespace.filter(|_| file.filters.is_none()),
                    ranges: file.ranges.unwrap_or_else(ranges),
                    variants: variations.iter().enumerate().map(tracked).collect(),
                    passing: file
                        .meta
                        .iter()
                        .flatten()
                        .map(|meta| meta.passthrough)
                        .collect(),
                })
            }
            _ => Then::Pass,
        };
        Rule {
            parents,
            filters: file.filters.unwrap_or_default(),
            condition: Condition::read(&file.condition.unwrap_or(json!({})), groups),
            unit: Unit {
                attribute: attribute.into(),
                seed: seed.unwrap_or_else(|| feature.to_owned()).into(),
                version: file.hash_version.unwrap_or(1),
            },
            then,
        }
    }

    /// Returns the rule's value for a user, or `None` if the rule does not apply.
    fn choose(&self, scope: Scope<'_>) -> Option<&Option<Variant>> {
        let is_let_in = self.filters.iter().all(|filter| filter.admits(scope));
        if !is_let_in || !self.condition.holds(scope) {
            return None;
        }
        match &self.then {
            Then::Pass => None,
            Then::Force(variant, share) => {
                let hash = || self.unit.hash(scope);
                let is_in = match share {
                    Share::All => true,
                    Share::UpTo(0.0) => false,
                    Share::UpTo(end) => hash()? <= *end,
                    Share::Range(range) => is_in(hash()?, *range),
                };
                is_in.then_some(variant)
            }
            Then::Draw(draw) => {
                let hash = self.unit.hash(scope)?;
                if let Some((name, start, end)) = &draw.namespace {
                    let user = hashed(scope, &self.unit.attribute)?;
                    let hash = growthbook_hash(&format!("__{name}"), &user, 1)?;
                    if !is_in(hash, [*start, *end]) {
                        return None;
                    }
                }
                let chosen = draw.ranges.iter().position(|range| is_in(hash, *range))?;
                let is_passing = draw.passing.get(chosen).copied().unwrap_or(false);
                draw.variants.get(chosen).filter(|_| !is_passing)
            }
        }
    }
}

/// Returns the string to hash for a bucketing attribute.
fn hashed<'c>(scope: Scope<'c>, attribute: &str) -> Option<Cow<'c, str>> {
    let value = Val::from(scope.get(attribute));
    let is_usable = value.is_true() && !matches!(value, Val::Json(_));
    is_usable.then(|| value.into_text())
}

impl Unit {
    fn hash(&self, scope: Scope<'_>) -> Option<f64> {
        growthbook_hash(&self.seed, &hashed(scope, &self.attribute)?, self.version)
    }
}

impl Filter {
    fn admits(&self, scope: Scope<'_>) -> bool {
        let attribute = self.attribute.as_deref().unwrap_or("id");
        let hash = hashed(scope, attribute)
            .and_then(|user| growthbook_hash(&self.seed, &user, self.hash_version.unwrap_or(2)));
        hash.is_some_and(|hash| self.ranges.iter().any(|range| is_in(hash, *range)))
    }
}

/// Returns the hash range of each variation. Weights that do not sum to 1 are replaced by equal weights.
pub fn ranges(count: usize, coverage: f64, weights: Option<&[f64]>) -> Vec<[f64; 2]> {
    let equal = vec![1.0 / count as f64; count];
    let sum = |weights: &[f64]| weights.iter().sum::<f64>();
    let weights = weights
        .filter(|weights| weights.len() == count && (0.99..=1.01).contains(&sum(weights)))
        .unwrap_or(&equal);
    let mut end = 0.0;
    let ranges = weights.iter().map(|weight| {
        let start = end;
        end += weight;
        [start, start + coverage.clamp(0.0, 1.0) * weight]
    });
    ranges.collect()
}
