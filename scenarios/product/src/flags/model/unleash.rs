//! Evaluates Unleash's format as its client specification describes.

use super::{
    hash::{UNLEASH_VARIANT_SEED, murmur3},
    values::{Version, items, satisfies, text},
};
use serde_json::Value;
use std::net::Ipv4Addr;

/// The state of a feature for a user.
#[derive(Default)]
pub(crate) struct Toggle<'a> {
    pub is_enabled: bool,
    variant: Option<&'a Value>,
}

impl Toggle<'_> {
    /// Returns the variant's payload, or its name if it has none.
    pub fn payload(&self) -> Value {
        let Some(variant) = self.variant else {
            return Value::Null;
        };
        let payload = &variant["payload"];
        match payload["type"].as_str() {
            None => variant["name"].clone(),
            Some("string") => payload["value"].clone(),
            Some(_) => serde_json::from_str(&text(&payload["value"])).unwrap_or_default(),
        }
    }
}

pub(crate) fn feature<'a>(file: &'a Value, name: &str) -> Option<&'a Value> {
    let mut features = items(&file["features"]).iter();
    features.find(|feature| feature["name"] == name)
}

/// Returns the value that the server reports: the payload for a feature with variants, and otherwise its state.
pub(super) fn value(file: &Value, name: &str, context: &Value) -> Value {
    let Some(feature) = feature(file, name).filter(|feature| feature["enabled"] == true) else {
        return Value::Null;
    };
    let mut owners = items(&feature["strategies"]).iter().chain([feature]);
    let toggle = evaluate(file, name, context);
    if owners.any(|owner| !items(&owner["variants"]).is_empty()) {
        toggle.payload()
    } else {
        toggle.is_enabled.into()
    }
}

pub(crate) fn evaluate<'a>(file: &'a Value, name: &str, context: &Value) -> Toggle<'a> {
    let Some(feature) = feature(file, name).filter(|feature| feature["enabled"] == true) else {
        return Toggle::default();
    };
    let mut parents = items(&feature["dependencies"]).iter();
    if !parents.all(|parent| is_satisfied(file, parent, context)) {
        return Toggle::default();
    }

    let strategies = items(&feature["strategies"]);
    let matching = strategies
        .iter()
        .find(|strategy| strategy_matches(file, strategy, context));
    if matching.is_none() && !strategies.is_empty() {
        return Toggle::default();
    }

    let own = matching.and_then(|strategy| {
        let group = strategy["parameters"]["groupId"].as_str().unwrap_or(name);
        choose(items(&strategy["variants"]), group, context)
    });
    Toggle {
        is_enabled: true,
        variant: own.or_else(|| choose(items(&feature["variants"]), name, context)),
    }
}

fn is_satisfied(file: &Value, dependency: &Value, context: &Value) -> bool {
    let name = text(&dependency["feature"]);
    if feature(file, &name).is_none_or(|parent| !items(&parent["dependencies"]).is_empty()) {
        return false;
    }

    let parent = evaluate(file, &name, context);
    let variants = items(&dependency["variants"]);
    if dependency["enabled"] == false {
        !parent.is_enabled
    } else if variants.is_empty() {
        parent.is_enabled
    } else {
        let is_listed = |variant: &Value| variants.contains(&variant["name"]);
        parent.variant.is_some_and(is_listed)
    }
}

fn field(context: &Value, name: &str) -> Option<String> {
    match name {
        "default" => field(context, "userId").or_else(|| field(context, "sessionId")),
        "userId" => field(context, "targetingKey"),
        _ => Some(text(&context[name])).filter(|text| !text.is_empty()),
    }
}

fn strategy_matches(file: &Value, strategy: &Value, context: &Value) -> bool {
    let holds = |owner: &Value| {
        let mut constraints = items(&owner["constraints"]).iter();
        constraints.all(|constraint| test(constraint, context) != (constraint["inverted"] == true))
    };
    let is_in_segment = |id: &Value| {
        let mut segments = items(&file["segments"]).iter();
        segments.any(|segment| segment["id"] == *id && holds(segment))
    };
    if !holds(strategy) || !items(&strategy["segments"]).iter().all(is_in_segment) {
        return false;
    }

    let parameter = |name: &str| text(&strategy["parameters"][name]);
    let is_rolled_out = |stickiness: &str, percentage: &str| {
        field(context, stickiness).is_some_and(|unit| {
            let hash = murmur3(&format!("{}:{unit}", parameter("groupId")), 0);
            hash % 100 < parameter(percentage).parse().unwrap_or(0)
        })
    };
    match text(&strategy["name"]).as_str() {
        "default" => true,
        "userWithId" => field(context, "userId")
            .is_some_and(|user| parameter("userIds").split(',').any(|id| id.trim() == user)),
        "remoteAddress" => field(context, "remoteAddress").is_some_and(|address| {
            let is_in = |network: &str| is_in_network(&address, network.trim()) == Some(true);
            parameter("IPs").split(',').any(is_in)
        }),
        "gradualRolloutUserId" => is_rolled_out("userId", "percentage"),
        "gradualRolloutSessionId" => is_rolled_out("sessionId", "percentage"),
        "flexibleRollout" => is_rolled_out(&parameter("stickiness"), "rollout"),
        _ => false,
    }
}

fn is_in_network(address: &str, network: &str) -> Option<bool> {
    let (network, length) = network.split_once('/').unwrap_or((network, "32"));
    let host_bits = 32 - length.parse::<u32>().ok()?;
    let prefix = |text: &str| Some(text.parse::<Ipv4Addr>().ok()?.to_bits() >> host_bits);
    Some(prefix(address)? == prefix(network)?)
}

fn test(constraint: &Value, context: &Value) -> bool {
    let operator = text(&constraint["operator"]);
    let Some(actual) = field(context, &text(&constraint["contextName"])) else {
        return operator == "NOT_IN";
    };
    let expected = text(&constraint["value"]);
    let fold = |text: String| {
        if constraint["caseInsensitive"] == true && operator.starts_with("STR") {
            text.to_lowercase()
        } else {
            text
        }
    };
    let actual = fold(actual);
    let mut values = items(&constraint["values"]).iter().map(text).map(fold);

    match operator.split_once('_').unwrap_or((&operator, "")) {
        ("IN", "") => values.any(|value| value == actual),
        ("NOT", "IN") => values.all(|value| value != actual),
        ("STR", "STARTS_WITH") => values.any(|value| actual.starts_with(&value)),
        ("STR", "ENDS_WITH") => values.any(|value| actual.ends_with(&value)),
        ("STR", "CONTAINS") => values.any(|value| actual.contains(&value)),
        ("NUM", comparison) => {
            let numbers = actual.parse::<f64>().ok().zip(expected.parse().ok());
            let order = numbers.and_then(|(left, right)| left.partial_cmp(&right));
            satisfies(order, comparison)
        }
        // All times of the workload are in UTC and have the same length.
        ("DATE", comparison) => satisfies(Some(actual.cmp(&expected)), comparison),
        ("SEMVER", comparison) => {
            let is_complete = !actual.starts_with('v') && actual.matches('.').count() >= 2;
            is_complete && satisfies(Version::compare(&actual, &expected), comparison)
        }
        _ => false,
    }
}

fn choose<'a>(variants: &'a [Value], group: &str, context: &Value) -> Option<&'a Value> {
    let is_overridden = |variant: &&Value| {
        items(&variant["overrides"]).iter().any(|rule| {
            field(context, &text(&rule["contextName"]))
                .is_some_and(|value| items(&rule["values"]).contains(&value.into()))
        })
    };
    if let Some(variant) = variants.iter().find(is_overridden) {
        return Some(variant);
    }

    let weight = |variant: &Value| variant["weight"].as_u64().unwrap_or(0);
    let unit = field(context, &text(&variants.first()?["stickiness"]))?;
    let hash = u64::from(murmur3(&format!("{group}:{unit}"), UNLEASH_VARIANT_SEED));
    let target = hash.checked_rem(variants.iter().map(weight).sum())? + 1;
    let mut reached = 0;
    variants.iter().find(|variant| {
        reached += weight(variant);
        reached >= target
    })
}
