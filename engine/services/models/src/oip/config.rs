//! Parses Triton model configurations.

use crate::server::PRIORITY;
use holdfast_api::Problem;
use holdfast_models_state::apply::Retuning;
use serde_json::Value;

/// Settings that cannot affect a result, including all their nested fields.
const WITHOUT_EFFECT: &[&str] = &[
    // Descriptive settings, which duplicate the model file.
    "name",
    "platform",
    "backend",
    "runtime",
    "default_model_filename",
    "metric_tags",
    "input.name",
    "input.data_type",
    "input.dims",
    "input.format",
    "output.name",
    "output.data_type",
    "output.dims",
    // Performance tuning.
    "optimization",
    "parameters",
    "model_warmup",
    "response_cache",
    "instance_group.name",
    "instance_group.kind",
    "instance_group.gpus",
    "dynamic_batching.preferred_batch_size",
];

/// Reads the batching settings, and rejects unsupported settings.
pub fn read_triton_config(config: &str) -> Result<Retuning, Problem> {
    let config: Value = serde_json::from_str(config).map_err(|error| {
        Problem::bad_request(format!("parameter `config` is not valid JSON: {error}"))
    })?;
    let mut retuning = Retuning::default();
    visit("", &config, &mut retuning)?;
    retuning.check()?;
    Ok(retuning)
}

fn visit(path: &str, value: &Value, retuning: &mut Retuning) -> Result<(), Problem> {
    // Protobuf's JSON mapping encodes large integers as strings.
    let number = || {
        let number = value.as_u64().or_else(|| value.as_str()?.parse().ok());
        number.ok_or_else(|| {
            Problem::bad_request(format!("config: `{path}` must be a non-negative integer"))
        })
    };
    match (path, value) {
        (_, Value::Null) => {}
        _ if WITHOUT_EFFECT.contains(&path) => {}
        ("max_batch_size", _) => retuning.batch_rows = Some(number()?.max(1) as usize),
        ("dynamic_batching.max_queue_delay_microseconds", _) => {
            retuning.delay_micros = Some(number()?)
        }
        ("dynamic_batching.default_priority_level", _) if number()? == PRIORITY => {}
        ("instance_group.count", _) => {
            let count = number()?.max(1) as usize;
            retuning.instances = Some(count.saturating_add(retuning.instances.unwrap_or(0)));
        }
        (_, Value::Array(items)) => {
            for item in items {
                visit(path, item, retuning)?;
            }
        }
        (
            "" | "input" | "output" | "dynamic_batching" | "instance_group",
            Value::Object(fields),
        ) => {
            for (name, field) in fields {
                let path = format!("{path}.{}", snake_case(name));
                visit(path.trim_start_matches('.'), field, retuning)?;
            }
        }
        // In Protobuf, a default value means that the setting is absent.
        _ if *value == false || *value == 0 || *value == "" => {}
        _ => {
            return Err(Problem::bad_request(format!(
                "config: `{path:.100}` is not supported; remove it"
            )));
        }
    }
    Ok(())
}

/// Converts a name to snake case, since Protobuf's JSON mapping also allows `maxBatchSize`.
fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
}
