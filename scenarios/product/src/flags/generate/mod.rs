//! Generates flag files and evaluation contexts. Rules and contexts share their constants, so comparisons often meet
//! their boundaries.

mod flagd;
mod foreign;

pub(super) use flagd::{UNKNOWN_VARIANT, edit, invalid};

use super::model::{Format, sets::Content, values::members};
use holdfast_sim::draw::SeededRng;
use serde_json::{Value, json};

/// The entry of [`Content::reformatted`] for a file that is sent as YAML.
pub(super) const YAML: &str = "(YAML)";
/// The names of all flags. A flag depends only on earlier ones.
pub(super) const FLAGS: [&str; 6] = [
    "banner",
    "checkout",
    "layout",
    "ratio",
    "team/limit",
    "theme",
];
const PLANS: [&str; 3] = ["free", "pro", "team"];
const GROUPS: [&str; 3] = ["staff", "sales", "ops"];
const EMAILS: [&str; 5] = [
    "ann@example.org",
    "Ann@Example.org",
    "joann@example.org.test",
    "bob@exampleXorg",
    "zoë@other.test",
];
const VERSIONS: [&str; 8] = [
    "1.2.3",
    "1.2.4",
    "1.3.0",
    "1.10.0",
    "2.0.0-rc.2",
    "2.0.0-rc.10",
    "2.0.0",
    "1.2.0-beta",
];
const AGES: [u64; 6] = [0, 17, 18, 19, 65, 66];
const TIMES: [&str; 3] = [
    "2026-01-01T00:00:00Z",
    "2026-01-01T00:00:01Z",
    "2027-06-01T12:00:00Z",
];

pub(super) fn file(rng: &mut SeededRng, format: Format) -> Value {
    match format {
        Format::Flagd => flagd::file(rng),
        Format::Unleash => foreign::unleash(rng),
        Format::GrowthBook => foreign::growthbook(rng),
    }
}

fn user(rng: &mut SeededRng) -> String {
    let prefix = rng.pick(&["user-", "user-", "user-", "u", "josé-"]);
    format!("{prefix}{}", rng.magnitude(1, 1_000))
}

fn subset<T: Clone>(rng: &mut SeededRng, all: &[T], share: f64) -> Vec<T> {
    all.iter().filter(|_| rng.chance(share)).cloned().collect()
}

/// Returns a context that all client libraries evaluate alike. Any attribute that a rule can test may be missing.
pub(super) fn context(rng: &mut SeededRng) -> Value {
    let mut context = json!({
        "targetingKey": if rng.chance(0.03) { String::new() } else { user(rng) },
        "email": rng.pick(&EMAILS),
        "plan": rng.pick(&PLANS),
        "age": rng.pick(&AGES),
        "beta": rng.chance(0.5),
        "version": rng.pick(&VERSIONS),
        "groups": subset(rng, &GROUPS, 0.5),
        "scores": subset(rng, &AGES, 0.3),
        "address": {"country": rng.pick(&["de", "fr"])},
        "remoteAddress": rng.pick(&["192.0.2.1", "192.0.2.127", "192.0.2.128", "198.51.100.7"]),
    });
    if let Some(attributes) = context.as_object_mut() {
        attributes.retain(|_, _| rng.chance(0.88));
    }

    // Without these, Unleash uses a random bucket and the node's clock.
    context["sessionId"] = user(rng).into();
    context["currentTime"] = json!(rng.pick(&TIMES));
    context
}

/// Returns a context with a value that only flagd's format on the server has a defined result for.
pub(super) fn irregular_context(rng: &mut SeededRng) -> Value {
    let mut context = context(rng);
    if rng.chance(0.5) {
        context["version"] = json!(rng.pick(&["v1.2.3", "1.3", "2", "1.2.3+7", "latest"]));
    } else {
        context["age"] = json!(rng.pick(&["18", "9", "old"]));
    }
    context
}

/// Returns the text in which a file is sent.
pub(super) fn definition(content: &Content) -> String {
    if content.reformatted.contains(YAML) {
        yaml(&content.file, 0)
    } else {
        content.file.to_string()
    }
}

/// Writes objects as YAML block mappings, and other values in flow style.
pub(super) fn yaml(value: &Value, indent: usize) -> String {
    let member = |(name, value): (&String, &Value)| {
        let key = format!("{:indent$}{}:", "", json!(name));
        if members(value).next().is_some() {
            format!("{key} # a comment\n{}", yaml(value, indent + 2))
        } else {
            format!("{key} {value}\n")
        }
    };
    members(value).map(member).collect()
}
