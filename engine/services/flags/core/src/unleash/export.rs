//! The files that Unleash's "Export" button writes.

use crate::Fault;
use serde_json::{Map, Value, json};

/// The members that distinguish an export from a client API response.
const EXPORT_MEMBERS: [&str; 2] = ["featureStrategies", "featureEnvironments"];

/// Converts an export to Unleash's client API format. Returns `None` if the text is not an export.
///
/// # Errors
/// Fails if the export lacks information needed for targeting.
pub fn for_clients(text: &str) -> Option<Result<String, Fault>> {
    if !EXPORT_MEMBERS.iter().any(|name| text.contains(name)) {
        return None;
    }
    let mut file: Map<String, Value> = serde_json::from_str(text).ok()?;
    let features = file.remove("features")?;
    if !EXPORT_MEMBERS.iter().any(|name| file.contains_key(*name)) {
        return None;
    }
    let features = features.as_array()?;
    let features: Result<Vec<Value>, Fault> =
        features.iter().map(|entry| feature(&file, entry)).collect();
    let segments = file.get("segments").cloned().unwrap_or(json!([]));
    let written =
        features.map(|features| json!({"version": 2, "features": features, "segments": segments}));
    Some(written.map(|file| file.to_string()))
}

fn fault(field: String, reason: impl Into<String>) -> Fault {
    Fault {
        line: 1,
        field,
        reason: reason.into(),
        is_doubt: false,
    }
}

/// Returns the entries of `list` that belong to a feature.
fn parts<'f>(file: &'f Map<String, Value>, list: &str, key: &str, name: &Value) -> Vec<&'f Value> {
    let all = file.get(list).and_then(Value::as_array);
    let entries = all.into_iter().flatten();
    entries.filter(|entry| entry[key] == *name).collect()
}

fn feature(file: &Map<String, Value>, exported: &Value) -> Result<Value, Fault> {
    let name = &exported["name"];
    let field = format!("features.{}", name.as_str().unwrap_or_default());
    let environments = parts(file, "featureEnvironments", "featureName", name);
    if environments.len() > 1 {
        let reason = "contains multiple environments: export only one";
        return Err(fault(field, reason));
    }
    let environment = environments.first().copied().unwrap_or(&Value::Null);
    let all = parts(file, "featureStrategies", "featureName", name);
    let (disabled, used): (Vec<&Value>, Vec<&Value>) =
        all.into_iter().partition(|entry| entry["disabled"] == true);
    let mut strategies = Vec::new();
    for entry in &used {
        for segment in entry["segments"].as_array().into_iter().flatten() {
            let known = file.get("segments").and_then(Value::as_array);
            let mut known = known.into_iter().flatten();
            if !known.any(|known| known["id"] == *segment && known["constraints"].is_array()) {
                let reason = format!(
                    "uses segment {segment}, whose constraints are not in the export: apply the response of \
                     /api/client/features instead"
                );
                return Err(fault(field, reason));
            }
        }
        let mut strategy = (*entry).clone();
        if let Some(members) = strategy.as_object_mut() {
            members.retain(|name, value| {
                let is_read = ["name", "parameters", "constraints", "segments", "variants"];
                is_read.contains(&name.as_str()) && !value.is_null()
            });
        }
        strategies.push(strategy);
    }
    // A feature without strategies is on for all users. One with only disabled strategies is off.
    let is_on = environment["enabled"] == true && (disabled.is_empty() || !used.is_empty());
    let variants = match &environment["variants"] {
        Value::Array(variants) if !variants.is_empty() => json!(variants),
        _ => exported.get("variants").cloned().unwrap_or(json!([])),
    };
    let dependencies = parts(file, "dependencies", "feature", name);
    let dependencies = dependencies
        .iter()
        .flat_map(|entry| entry["dependencies"].as_array());
    let dependencies: Vec<&Value> = dependencies.flatten().collect();
    let mut feature = exported.as_object().cloned().unwrap_or_default();
    feature.extend([
        ("enabled".to_owned(), is_on.into()),
        ("strategies".to_owned(), strategies.into()),
        ("variants".to_owned(), variants),
        ("dependencies".to_owned(), json!(dependencies)),
    ]);
    Ok(feature.into())
}
