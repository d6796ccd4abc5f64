//! Turns a request into one that violates its operation's schemas.

use super::{
    catalog::Catalog,
    request::{Body, Request},
    schema::elements,
};
use holdfast_sim::draw::SeededRng;
use serde_json::{Value, json};

const UNKNOWN: &str = "no_such_name";

/// Makes one change that the schemas forbid, and describes it. Returns `None` if it has changed nothing.
pub(super) fn invalidate(
    catalog: &Catalog,
    request: &mut Request<'_>,
    rng: &mut SeededRng,
) -> Option<String> {
    let endpoint = request.endpoint;
    if let (Body::Json(body), Some(schema)) = (&mut request.body, endpoint.body_schema())
        && rng.chance(0.8)
    {
        let mut changed = body.clone();
        change_part(&mut changed, rng);
        let mismatch = catalog.schemas.check(schema, &changed).err()?;
        *body = changed;
        return Some(format!("a body that violates its schema ({mismatch})"));
    }

    let parameters = endpoint.parameters.iter();
    let parameters: Vec<&Value> = parameters
        .filter(|parameter| parameter["in"] == "query")
        .collect();
    if !parameters.is_empty() && rng.chance(0.6) {
        let parameter = *rng.pick(&parameters);
        let name = parameter["name"].as_str()?;
        if parameter["required"] == true {
            request.remove_parameter(name);
            return Some(format!("a request without the parameter `{name}`"));
        }
        if !catalog
            .schemas
            .allows(&parameter["schema"], &json!(UNKNOWN))
        {
            request.set_parameter(name, UNKNOWN);
            return Some(format!("an invalid value of the parameter `{name}`"));
        }
    }

    let exempt = &catalog.profile(endpoint).exempt;
    if exempt.unknown_parameter.contains(endpoint.id()) {
        return None;
    }
    request.set_parameter(UNKNOWN, "1");
    Some("an unknown parameter".to_owned())
}

/// Adds, removes or replaces a field at a random depth.
fn change_part(value: &mut Value, rng: &mut SeededRng) {
    let length = elements(value).len() as u64;
    match value {
        Value::Object(fields) if fields.is_empty() || rng.chance(0.25) => {
            fields.insert(UNKNOWN.to_owned(), json!(1));
        }
        Value::Object(fields) => {
            let names: Vec<String> = fields.keys().cloned().collect();
            let name = rng.pick(&names);
            if rng.chance(0.3) {
                fields.remove(name);
            } else {
                change_part(&mut fields[name], rng);
            }
        }
        Value::Array(items) if length > 0 && rng.chance(0.8) => {
            change_part(&mut items[rng.range(0, length) as usize], rng);
        }
        Value::Bool(_) => *value = json!(UNKNOWN),
        _ => *value = json!(true),
    }
}
