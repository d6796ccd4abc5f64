use super::{
    Diagnostics, Segments,
    constraint::{Constraint, ConstraintFile, Context, Network, Text, is_in, networks},
};
use crate::{
    Flag, FlagEvaluation, FlagSet, Reason,
    bucket::{Algorithm, bucket},
    set::{Rules, Variant},
};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    sync::atomic::{AtomicU64, Ordering},
};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ToggleFile {
    pub name: String,
    #[serde(default)]
    pub enabled: bool,
    #[serde(default)]
    impression_data: Value,
    #[serde(default)]
    strategies: Option<Vec<StrategyFile>>,
    #[serde(default)]
    variants: Option<Vec<VariantFile>>,
    #[serde(default)]
    dependencies: Option<Vec<Parent>>,
}

#[derive(Deserialize)]
struct StrategyFile {
    name: String,
    #[serde(default)]
    parameters: Option<Map<String, Value>>,
    #[serde(default)]
    constraints: Option<Vec<ConstraintFile>>,
    #[serde(default)]
    segments: Option<Vec<i64>>,
    #[serde(default)]
    variants: Option<Vec<VariantFile>>,
}

#[derive(Deserialize)]
struct VariantFile {
    name: String,
    weight: u32,
    #[serde(default)]
    payload: Option<Payload>,
    #[serde(default)]
    stickiness: Option<String>,
    #[serde(default)]
    overrides: Option<Vec<Override>>,
}

#[derive(Deserialize)]
struct Payload {
    #[serde(rename = "type")]
    kind: String,
    value: Text,
}

/// Field values that force a variant.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Override {
    context_name: String,
    #[serde(default)]
    values: Vec<Text>,
}

/// A dependency on the state of another feature.
#[derive(Debug, Deserialize)]
struct Parent {
    feature: String,
    #[serde(default = "default_enabled")]
    enabled: bool,
    #[serde(default)]
    variants: Option<Vec<String>>,
}

fn default_enabled() -> bool {
    true
}

/// An Unleash feature.
#[derive(Debug)]
pub(crate) struct Toggle {
    /// Whether SDKs emit an event for each use.
    pub has_impressions: bool,
    parents: Vec<Parent>,
    strategies: Vec<Strategy>,
    variants: Draw,
}

/// An activation strategy, which enables a feature for some users.
#[derive(Debug)]
struct Strategy {
    constraints: Vec<Constraint>,
    audience: Audience,
    variants: Draw,
}

#[derive(Debug)]
enum Audience {
    Everybody,
    Users(BTreeSet<String>),
    Addresses(Vec<Network>),
    Share {
        of: String,
        group: String,
        percent: f64,
    },
    Nobody,
}

/// A weighted choice of variants.
#[derive(Debug, Default)]
struct Draw {
    group: String,
    by: String,
    total: u32,
    variants: Vec<(Variant, u32, Vec<Override>)>,
}

/// The state of a feature for a user.
pub(crate) enum State<'a> {
    Off,
    On(Option<&'a Variant>),
}

impl Toggle {
    /// Compiles a feature, and warns about parts that never match.
    pub(super) fn new(
        file: ToggleFile,
        segments: &Segments,
        diagnostics: &mut Diagnostics<'_>,
    ) -> Toggle {
        let name = &file.name;
        let strategies = file.strategies.unwrap_or_default().into_iter().enumerate();
        let strategies = strategies.map(|(at, strategy)| {
            let field = format!("features.{name}.strategies[{at}]");
            Strategy::new(strategy, name, segments, &field, diagnostics)
        });
        Toggle {
            has_impressions: file.impression_data == true,
            strategies: strategies.collect(),
            parents: file.dependencies.unwrap_or_default(),
            variants: Draw::new(file.variants, name, None),
        }
    }

    /// Returns the names and values of the variants of the feature and its strategies, or `on` and `off` if there are
    /// none.
    pub fn variants(&self) -> Box<[(Box<str>, Value)]> {
        let of_strategies = self.strategies.iter().map(|strategy| &strategy.variants);
        let of_strategies = of_strategies
            .chain([&self.variants])
            .flat_map(|draw| &draw.variants);
        let mut all: BTreeMap<Box<str>, Value> = of_strategies
            .map(|(variant, ..)| (variant.name.clone(), variant.value.clone()))
            .collect();
        if all.is_empty() {
            all = [("off".into(), json!(false)), ("on".into(), json!(true))].into();
        }
        all.into_iter().collect()
    }

    pub fn prerequisites(&self) -> impl Iterator<Item = &str> {
        self.parents.iter().map(|parent| parent.feature.as_str())
    }

    fn has_variants(&self) -> bool {
        let of_strategies = self.strategies.iter().map(|strategy| &strategy.variants);
        of_strategies
            .chain([&self.variants])
            .any(|draw| !draw.variants.is_empty())
    }

    /// Evaluates the feature for a context: to a variant, or to `on` or `off` if it has no variants.
    pub fn evaluate<'a>(
        &'a self,
        set: &'a FlagSet,
        flag: &'a Flag,
        context: &Value,
        time: u64,
        rng: Option<&AtomicU64>,
    ) -> FlagEvaluation<'a> {
        let reason = if self.strategies.is_empty() && !self.has_variants() {
            Reason::Static
        } else {
            Reason::TargetingMatch
        };
        let context = Context {
            all: context,
            time,
            rng,
        };
        match (self.state(set, context), self.has_variants()) {
            (State::On(Some(variant)), _) => variant.resolve(reason),
            (State::On(None), false) => flag.resolve("on", reason),
            (State::Off, false) => flag.resolve("off", Reason::Default),
            (_, true) => FlagEvaluation::nothing(Reason::Default),
        }
    }

    /// Returns whether the feature is enabled for a context, and its variant.
    pub fn state_for<'a>(
        &'a self,
        set: &'a FlagSet,
        context: &Value,
        time: u64,
        rng: &AtomicU64,
    ) -> State<'a> {
        self.state(
            set,
            Context {
                all: context,
                time,
                rng: Some(rng),
            },
        )
    }

    fn state<'a>(&'a self, set: &'a FlagSet, context: Context<'_>) -> State<'a> {
        if !self.parents.iter().all(|parent| parent.holds(set, context)) {
            return State::Off;
        }
        let mut strategies = self.strategies.iter();
        let of_strategy = if self.strategies.is_empty() {
            None
        } else {
            match strategies.find(|strategy| strategy.holds(context)) {
                Some(strategy) => strategy.variants.choose(context),
                None => return State::Off,
            }
        };
        State::On(of_strategy.or_else(|| self.variants.choose(context)))
    }
}

impl Parent {
    fn holds(&self, set: &FlagSet, context: Context<'_>) -> bool {
        let Some(flag) = set.get(&self.feature) else {
            return false;
        };
        let Rules::Unleash(toggle) = &flag.rules else {
            return false;
        };
        // Unleash does not support transitive dependencies.
        if !toggle.parents.is_empty() {
            return false;
        }
        let state = if flag.is_on {
            toggle.state(set, context)
        } else {
            State::Off
        };
        let expected = self.variants.as_ref().filter(|names| !names.is_empty());
        match (state, expected) {
            (State::Off, _) => !self.enabled,
            (State::On(_), _) if !self.enabled => false,
            (State::On(variant), Some(names)) => {
                let name = variant.map_or("disabled", |variant| &variant.name);
                names.iter().any(|expected| expected == name)
            }
            (State::On(_), None) => true,
        }
    }
}

impl Strategy {
    fn new(
        file: StrategyFile,
        feature: &str,
        segments: &Segments,
        field: &str,
        diagnostics: &mut Diagnostics<'_>,
    ) -> Strategy {
        let parameters = file.parameters.unwrap_or_default();
        let text = |name: &str| {
            let value = parameters.get(name).filter(|value| !value.is_null())?;
            let text = value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned);
            Some(text).filter(|text| !text.is_empty())
        };
        let list = |name: &str| {
            let names = text(name).unwrap_or_default();
            let names = names.split(',').map(|name| name.trim().to_owned());
            names.collect::<Vec<_>>()
        };
        // Some libraries treat a fractional percentage as zero.
        let percent = match file.name.as_str() {
            "flexibleRollout" => "rollout",
            _ => "percentage",
        };
        let is_right = |share: &f64| share.fract() == 0.0 && (0.0..=100.0).contains(share);
        let share: Option<f64> = text(percent).and_then(|text| text.trim().parse().ok());
        let share = share.filter(is_right);
        let rollout = |of: &str| Audience::Share {
            of: of.to_owned(),
            group: text("groupId").unwrap_or_else(|| feature.to_owned()),
            percent: share.unwrap_or(0.0),
        };
        let stickiness = text("stickiness").unwrap_or_else(|| "default".to_owned());
        let audience = match file.name.as_str() {
            "default" => Audience::Everybody,
            "userWithId" => Audience::Users(list("userIds").into_iter().collect()),
            "remoteAddress" => {
                Audience::Addresses(networks(list("IPs").iter().map(String::as_str)))
            }
            "gradualRolloutUserId" => rollout("userId"),
            "gradualRolloutSessionId" => rollout("sessionId"),
            "gradualRolloutRandom" => rollout("random"),
            "flexibleRollout" => rollout(&stickiness),
            unknown => {
                diagnostics.warn(
                    field,
                    format!("never matches: the server does not support strategy `{unknown}`"),
                );
                Audience::Nobody
            }
        };
        if share.is_none() && matches!(audience, Audience::Share { .. }) {
            let field = format!("{field}.parameters.{percent}");
            diagnostics.fault(&field, "must be an integer from 0 to 100");
        }
        let mut constraints =
            Constraint::all(file.constraints.unwrap_or_default(), field, diagnostics);
        let mut is_whole = true;
        for id in file.segments.unwrap_or_default() {
            match segments.get(&id) {
                Some(shared) => constraints.extend(shared.iter().cloned()),
                None => {
                    diagnostics.warn(field, format!("never matches: segment {id} not found"));
                    is_whole = false;
                }
            }
        }
        let group = text("groupId").unwrap_or_else(|| feature.to_owned());
        Strategy {
            constraints,
            audience: if is_whole { audience } else { Audience::Nobody },
            variants: Draw::new(file.variants, &group, Some(stickiness)),
        }
    }

    fn holds(&self, context: Context<'_>) -> bool {
        self.constraints
            .iter()
            .all(|constraint| constraint.holds(context))
            && match &self.audience {
                Audience::Everybody => true,
                Audience::Nobody => false,
                Audience::Users(names) => {
                    let user = context.get("userId");
                    user.is_some_and(|user| names.contains(&*user))
                }
                Audience::Addresses(networks) => {
                    let address = context.get("remoteAddress");
                    address.is_some_and(|address| is_in(&address, networks))
                }
                Audience::Share { of, group, percent } => {
                    unit(context, of, &["userId", "sessionId"]).is_some_and(|unit| {
                        let slot = bucket(Algorithm::Unleash, group, &unit, 100);
                        f64::from(slot + 1) <= *percent
                    })
                }
            }
    }
}

/// Returns the string used to bucket a user: a field, or the first of `usual` that is present. Where Unleash's
/// libraries would pick at random, returns the next counter value, or the whole context if evaluation must be
/// repeatable. Returns `None` if the field is missing.
fn unit<'c>(context: Context<'c>, by: &str, usual: &[&str]) -> Option<Cow<'c, str>> {
    let usual = match by {
        "default" => usual.iter().find_map(|name| context.get(name)),
        "random" => None,
        field => return context.get(field),
    };
    Some(usual.unwrap_or_else(|| match context.rng {
        Some(rng) => rng.fetch_add(1, Ordering::Relaxed).to_string().into(),
        None => context.all.to_string().into(),
    }))
}

impl Draw {
    fn new(files: Option<Vec<VariantFile>>, group: &str, by: Option<String>) -> Draw {
        let files = files.unwrap_or_default();
        let stickiness = files.first().and_then(|file| file.stickiness.clone());
        let variants = files.into_iter().map(|file| {
            let details = file
                .payload
                .as_ref()
                .map(|payload| json!({"type": payload.kind, "value": payload.value.0}));
            let value = match file.payload {
                None => file.name.as_str().into(),
                Some(Payload {
                    kind,
                    value: Text(value),
                }) => match kind.as_str() {
                    "json" | "number" => serde_json::from_str(&value).unwrap_or(value.into()),
                    _ => value.into(),
                },
            };
            let variant = Variant {
                name: file.name.into(),
                value,
                details: details.into(),
            };
            (variant, file.weight, file.overrides.unwrap_or_default())
        });
        let variants: Vec<_> = variants.collect();
        Draw {
            group: group.to_owned(),
            by: stickiness.or(by).unwrap_or_else(|| "default".to_owned()),
            total: variants
                .iter()
                .fold(0, |sum: u32, (_, weight, _)| sum.saturating_add(*weight)),
            variants,
        }
    }

    fn choose(&self, context: Context<'_>) -> Option<&Variant> {
        if self.total == 0 {
            return None;
        }
        let is_meant = |entry: &Override| {
            let value = context.get(&entry.context_name);
            value.is_some_and(|value| entry.values.iter().any(|expected| expected.0 == value))
        };
        let meant = self
            .variants
            .iter()
            .find(|(.., all)| all.iter().any(is_meant));
        if let Some((variant, ..)) = meant {
            return Some(variant);
        }
        let usual = ["userId", "sessionId", "remoteAddress"];
        let unit = unit(context, &self.by, &usual).or_else(|| unit(context, "random", &[]))?;
        let slot = bucket(Algorithm::UnleashVariants, &self.group, &unit, self.total);
        let mut end = 0;
        let chosen = self.variants.iter().find(|(_, weight, _)| {
            end = weight.saturating_add(end);
            slot < end
        });
        chosen.map(|(variant, ..)| variant)
    }
}
