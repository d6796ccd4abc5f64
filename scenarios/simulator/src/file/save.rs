//! Writes a plan as a scenario file.

use super::{FileError, Scenario, syntax::Time};
use holdfast_sim::plan::{Event, Fault, Plan};
use serde_json::{Map, Value as Json};
use toml_edit::{Array, ArrayOfTables, DocumentMut, InlineTable, Item, Table, Value, value};

impl Scenario {
    /// Returns the text of a file that runs exactly `plan`: this file, with the plan's seed and faults.
    ///
    /// # Errors
    /// The plan does not fit the scenario, for example because it has other nodes.
    pub fn with_plan(&self, plan: &Plan) -> Result<String, FileError> {
        let mut document = self.document();
        for key in ["seeds", "random", "fault", "replay", "sweep"] {
            document.remove(key);
        }
        document["seed"] = value(plan.seed.cast_signed());
        document["duration"] = value(Time(plan.horizon_ns).to_string());
        let faults = plan.faults.iter().enumerate().map(fault);
        let tables = ArrayOfTables::from_iter(faults.chain(plan.events.iter().map(event)));
        document["fault"] = Item::ArrayOfTables(tables);

        // Whatever else shrinking has changed has no key of its own.
        let described = Scenario::parse(&self.path, &document.to_string())?.plan(plan.seed);
        let described = fields(&described);
        let mut replay = Table::new();
        for (key, field) in fields(&self.normalized(plan)) {
            if described.get(&key) != Some(&field) {
                replay[&key] = value(to_toml(field));
            }
        }
        if !replay.is_empty() {
            document["replay"] = Item::Table(replay);
        }
        Ok(document.to_string())
    }

    pub(super) fn document(&self) -> DocumentMut {
        self.text.parse().expect("the text has been parsed before")
    }
}

pub(super) fn fields(data: &impl serde::Serialize) -> Map<String, Json> {
    match serde_json::to_value(data) {
        Ok(Json::Object(fields)) => fields,
        _ => unreachable!("plans and their parts are JSON objects"),
    }
}

/// Returns the name and fields of an enum's variant.
fn variant(data: &Json) -> (&str, Map<String, Json>) {
    match data.as_object().and_then(|object| object.iter().next()) {
        Some((name, fields)) => (name, fields.as_object().cloned().unwrap_or_default()),
        None => (data.as_str().unwrap_or_default(), Map::new()),
    }
}

fn fault((index, fault): (usize, &Fault)) -> Table {
    let mut table = Table::new();
    table["at"] = value(Time(fault.at_ns).to_string());
    let data = fields(fault);
    let (name, fields) = variant(&data["kind"]);
    insert(
        &mut table,
        if name == "bridge" { "partition" } else { name },
        fields,
    );

    if let Some(until_ns) = fault.until_ns {
        table["for"] = value(Time(until_ns - fault.at_ns).to_string());
    }
    // The id decides which follower is chosen.
    if fault.id as usize != index {
        table["id"] = value(i64::from(fault.id));
    }
    table
}

fn event(event: &Event) -> Table {
    let mut table = Table::new();
    table["at"] = value(Time(event.at_ns).to_string());
    let data = fields(event);
    let (name, fields) = variant(&data["action"]);
    insert(&mut table, name, fields);
    table
}

/// Adds the fields of a fault called `name` to a table, under their keys in a scenario file.
fn insert(table: &mut Table, name: &str, fields: Map<String, Json>) {
    for (key, field) in fields {
        let time = || {
            let nanos = field.as_i64().unwrap_or_default();
            let sign = if nanos < 0 { "-" } else { "" };
            Value::from(format!("{sign}{}", Time(nanos.unsigned_abs())))
        };
        let (key, field) = match key.as_str() {
            "targets" | "side" | "from" | "node" => (name, targets(&field)),
            "groups" => {
                let groups = field.as_array().into_iter().flatten();
                let group = |group: &Json| {
                    Value::from_iter(group.as_array().into_iter().flatten().map(targets))
                };
                (name, groups.map(group).collect())
            }
            key @ ("to" | "bridge") => (key, targets(&field)),
            "then" => {
                let (reaction, fields) = variant(&field);
                table["then"] = value(reaction);
                insert(table, reaction, fields);
                continue;
            }
            "next" => {
                let mut next = Table::new();
                insert(
                    &mut next,
                    name,
                    field.as_object().cloned().unwrap_or_default(),
                );
                (key.as_str(), next.into_inline_table().into())
            }
            "loss" => continue,
            "max_ns" => (name, time()),
            "point" => ("on", to_toml(field)),
            "probability" => ("rate", to_toml(field)),
            "drift_ppm" => ("ppm", to_toml(field)),
            "lives_ns" => ("kill_new_leaders", time()),
            "delta_ns" => ("by", time()),
            key => match key.strip_suffix("_ns") {
                Some(key) => (key, time()),
                None => (key, to_toml(field)),
            },
        };
        table[key] = value(field);
    }
}

fn targets(data: &Json) -> Value {
    match data {
        Json::Array(list) if list.len() == 1 => targets(&list[0]),
        Json::Array(list) => list.iter().map(targets).collect(),
        Json::Object(target) => targets(target.get("region").unwrap_or_else(|| &target["node"])),
        Json::Number(index) => Value::from(index.as_i64().unwrap_or_default() + 1),
        role => to_toml(role.clone()),
    }
}

fn to_toml(data: Json) -> Value {
    match data {
        Json::Null => unreachable!("a plan omits absent fields"),
        Json::Bool(flag) => flag.into(),
        Json::Number(number) => match number.as_i64() {
            Some(integer) => integer.into(),
            None => number.as_f64().unwrap_or_default().into(),
        },
        Json::String(text) => text.into(),
        Json::Array(list) => Array::from_iter(list.into_iter().map(to_toml)).into(),
        Json::Object(fields) => {
            InlineTable::from_iter(fields.into_iter().map(|(key, field)| (key, to_toml(field))))
                .into()
        }
    }
}
