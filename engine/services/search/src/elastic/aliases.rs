//! Lists and changes aliases, and rolls them over to new indexes.

use super::{
    HandlerResult, Reply, Request, data_streams::generation, query::check_alias_filters,
    reply::acknowledged,
};
use crate::error::SearchError;
use holdfast_fulltext::{
    Absent, AliasAction, Error, ErrorKind, ExtendedCommand, IndexInfo,
    date::duration,
    options::{Options, fits},
};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

/// The options of an alias, other than `is_write_index`.
const OPTIONS: [&str; 4] = ["filter", "routing", "index_routing", "search_routing"];

/// Returns the aliases of an index that match a list of patterns.
pub(crate) fn aliases(index: &IndexInfo, patterns: &str) -> Value {
    // The last matching pattern wins, and a leading `-` excludes.
    let is_listed = |alias: &str| {
        let last = patterns
            .rsplit(',')
            .find(|pattern| *pattern == "_all" || fits(pattern.trim_start_matches('-'), alias));
        last.is_some_and(|pattern| !pattern.starts_with('-'))
    };
    let describe = |(alias, takes_writes): (&String, &Option<bool>)| {
        let mut options = index
            .definition
            .alias_options(alias)
            .cloned()
            .unwrap_or_default();
        options.extend(takes_writes.map(|writes| ("is_write_index".to_owned(), writes.into())));
        (alias.clone(), options)
    };
    index
        .aliases
        .iter()
        // The only alias of a backing index is the name of its data stream.
        .filter(|(alias, _)| is_listed(alias) && index.definition.data_stream().is_none())
        .map(describe)
        .collect()
}

pub(super) async fn list(request: &Request<'_>, names: Option<&str>) -> HandlerResult {
    let indexes = request.indexes_in("all").await?;
    let found = indexes.iter().map(|index| {
        (
            &index.name,
            json!({"aliases": aliases(index, names.unwrap_or("*"))}),
        )
    });
    let mut found: Value = found
        .filter(|(_, found)| names.is_none() || found["aliases"] != json!({}))
        .collect();

    let patterns: Vec<&str> = names
        .into_iter()
        .flat_map(|names| names.split(','))
        .collect();
    // A leading `-` excludes only after a wildcard.
    let first_wildcard = patterns
        .iter()
        .position(|pattern| pattern.contains('*') || *pattern == "_all")
        .unwrap_or(patterns.len());
    let exact = patterns.iter().enumerate().filter(|(position, name)| {
        !name.contains('*')
            && **name != "_all"
            && (*position < first_wildcard || !name.starts_with('-'))
    });
    let missing: BTreeSet<&str> = exact
        .map(|(_, name)| *name)
        .filter(|name| {
            indexes
                .iter()
                .all(|index| !index.aliases.contains_key(*name))
        })
        .collect();
    if missing.is_empty() {
        return Ok(found.into());
    }
    let noun = if missing.len() == 1 {
        "alias"
    } else {
        "aliases"
    };
    found["error"] = format!("{noun} [{}] missing", Vec::from_iter(missing).join(",")).into();
    found["status"] = 404.into();
    Ok(Reply {
        status: 404,
        ..found.into()
    })
}

/// An action of a request.
enum Action {
    Add(String, String, Map<String, Value>),
    /// The flag is `must_exist`.
    Remove(String, String, bool),
    RemoveIndex(String),
}

fn read_actions(body: &Value) -> Result<Vec<Action>, Error> {
    let body = Options::of("request", body)?;
    let mut actions = Vec::new();
    for action in body.list("actions") {
        let (verb, options) = Options::of("actions", action)?.other("one action")?;
        let options = Options::of(verb, options)?;
        let indexes = [options.texts("index")?, options.texts("indices")?].concat();
        let aliases = [options.texts("alias")?, options.texts("aliases")?]
            .concat()
            .into_iter();
        let must_exist = options.flag("must_exist")? == Some(true);
        options.flag("is_write_index")?;
        match (verb, indexes.is_empty(), aliases.len()) {
            ("add", false, 1..) => {
                let own = OPTIONS.into_iter().chain(["is_write_index"]).filter_map(|name| Some((name.to_owned(), options.get(name)?.clone())));
                let own: Map<_, _> = own.collect();
                actions.extend(aliases.map(|alias| Action::Add(indexes.join(","), alias, own.clone())));
            }
            ("remove", false, 1..) => {
                actions.extend(aliases.map(|alias| Action::Remove(indexes.join(","), if alias == "_all" { "*".to_owned() } else { alias }, must_exist)));
            }
            ("remove_index", false, 0) => actions.extend(indexes.into_iter().map(Action::RemoveIndex)),
            _ => return Err(ErrorKind::Invalid.because("an action must be [add] or [remove] with [index] and [alias], or [remove_index] with [index]")),
        }
        options.finish()?;
    }
    body.finish()?;
    Ok(actions)
}

impl Action {
    /// Checks the filter, or that the alias exists.
    async fn validate(&self, request: &Request<'_>) -> Result<(), SearchError> {
        let access = request.access;
        match self {
            Action::Add(indexes, _, options) if options.contains_key("filter") => {
                let indexes = access.describe(indexes, Absent::Rejected).await?;
                let options = Value::from(options.clone());
                let now = access.now();
                access
                    .search(move || {
                        indexes.into_iter().try_for_each(|index| {
                            check_alias_filters(index.definition, [&options].into_iter(), now)
                        })
                    })
                    .await
            }
            Action::Remove(indexes, alias, true) => {
                let indexes = access.describe(indexes, Absent::Rejected).await?;
                let exists = indexes
                    .iter()
                    .flat_map(|index| index.aliases.keys())
                    .any(|known| fits(alias, known));
                Ok(exists.then_some(()).ok_or_else(|| {
                    ErrorKind::NoDocument.because(format!("aliases [{alias}] missing"))
                })?)
            }
            _ => Ok(()),
        }
    }

    fn into_command(self) -> AliasAction {
        match self {
            Action::Add(indexes, alias, options) => {
                AliasAction::Add(indexes, alias, Value::from(options).to_string())
            }
            Action::Remove(indexes, alias, _) => AliasAction::Remove(indexes, alias),
            Action::RemoveIndex(name) => AliasAction::RemoveIndex(name),
        }
    }
}

async fn apply(request: &Request<'_>, body: &Value) -> HandlerResult {
    let actions = read_actions(body)?;
    for action in &actions {
        action.validate(request).await?;
    }
    let actions = actions.into_iter().map(Action::into_command).collect();
    request
        .access
        .propose_upgraded(ExtendedCommand::Alias(actions))
        .await?;
    acknowledged()
}

pub(super) async fn change_many(request: &Request<'_>) -> HandlerResult {
    apply(request, &request.json()?).await
}

pub(super) async fn change(request: &Request<'_>, verb: &str, names: &str) -> HandlerResult {
    let mut options = request.json()?;
    for (key, in_path) in [("index", request.names()), ("alias", names)] {
        if !options[key].is_null() && options[key] != in_path {
            return Err(format!(
                "[{key}] is {} in the body but [{in_path}] in the path; specify only one",
                options[key]
            )
            .into());
        }
    }
    (options["index"], options["alias"]) = (request.names().into(), names.split(',').collect());
    apply(request, &json!({"actions": {verb: options}})).await
}

/// Returns whether an index meets each condition of a rollover, by its description.
fn check_conditions(
    index: &IndexInfo,
    conditions: &Value,
    now: i64,
) -> Result<Map<String, Value>, Error> {
    let options = Options::of("conditions", conditions)?;
    let mut results = Map::new();
    if let Some(count) = options.parsed::<u64>("max_docs", "a number")? {
        results.insert(
            format!("[max_docs: {count}]"),
            (index.documents >= count).into(),
        );
    }
    if let Some(age) = options.text("max_age")? {
        results.insert(
            format!("[max_age: {age}]"),
            (now - index.created() >= duration(&age)?).into(),
        );
    }
    for name in ["max_size", "max_primary_shard_size"] {
        let Some(size) = options.text(name)? else {
            continue;
        };
        let mut units = ["b", "kb", "mb", "gb", "tb"].into_iter().zip(0..);
        let bytes = units.find_map(|(unit, power)| {
            Some(
                size.to_lowercase()
                    .strip_suffix(unit)?
                    .parse::<f64>()
                    .ok()?
                    * 1024_f64.powi(power),
            )
        });
        let bytes = bytes.ok_or_else(|| options.wrong(name, "a size such as 5gb"))?;
        results.insert(
            format!("[{name}: {size}]"),
            (index.bytes as f64 >= bytes).into(),
        );
    }
    options.finish()?;
    Ok(results)
}

fn next_name(index: &str) -> Result<String, Error> {
    let numbered = index.rsplit_once('-').and_then(|(prefix, number)| {
        Some(format!(
            "{prefix}-{:06}",
            u64::from(number.parse::<u32>().ok()?) + 1
        ))
    });
    numbered.ok_or_else(|| format!("index name [{index}] does not end with - and a number; specify the name of the new index").into())
}

/// Returns the actions that make a new index the write index of an alias.
fn move_alias(alias: &str, old: &IndexInfo, new: &str) -> Vec<AliasAction> {
    let mut options = aliases(old, alias)[alias].take();
    let addition = AliasAction::Add(new.to_owned(), alias.to_owned(), options.to_string());
    let demotion = match options.get_mut("is_write_index") {
        Some(flag) => {
            *flag = false.into();
            AliasAction::Add(old.name.clone(), alias.to_owned(), options.to_string())
        }
        None => AliasAction::Remove(old.name.clone(), alias.to_owned()),
    };
    vec![addition, demotion]
}

/// Creates the next index for an alias or a data stream, and makes it the write index.
pub(super) async fn rollover(request: &Request<'_>, name: Option<&str>) -> HandlerResult {
    let access = request.access;
    let alias = request.names();
    let is_dry_run = request.flag("dry_run");
    let mut definition = request.json()?;
    let conditions = definition
        .as_object_mut()
        .and_then(|members| members.remove("conditions"))
        .unwrap_or_default();
    let indexes = access.describe(alias, Absent::Rejected).await?;
    let takes_writes = |index: &&IndexInfo| {
        index
            .aliases
            .get(alias)
            .is_some_and(|flag| flag.unwrap_or(indexes.len() == 1))
    };
    let old = indexes.iter().find(takes_writes).ok_or_else(|| {
        Error::from(format!(
            "rollover target [{alias}] is not an alias with a write index"
        ))
    })?;
    let results = check_conditions(old, &conditions, access.now())?;
    let rolls_over =
        !is_dry_run && (results.is_empty() || results.values().any(|is_met| *is_met == true));

    let new = if old.definition.data_stream().is_some() {
        if name.is_some() || definition != json!({}) {
            return Err(
                format!("the rollover of data stream [{alias}] accepts only [conditions]").into(),
            );
        }
        if rolls_over {
            let command = ExtendedCommand::RollOverDataStream(alias.to_owned(), old.name.clone());
            access.propose_upgraded(command).await?;
        }
        format!(".ds-{alias}-{:06}", generation(old) + 1)
    } else {
        let new = name.map_or_else(|| next_name(&old.name), |name| Ok(name.to_owned()))?;
        access.validate_creation(&new, &definition).await?;
        if rolls_over {
            let actions = move_alias(alias, old, &new);
            let command = ExtendedCommand::Rollover(new.clone(), definition.to_string(), actions);
            access.propose_upgraded(command).await?;
        }
        new
    };
    Ok(json!({
        "acknowledged": rolls_over, "shards_acknowledged": rolls_over, "old_index": old.name, "new_index": new,
        "rolled_over": rolls_over, "dry_run": is_dry_run, "conditions": results,
    })
    .into())
}
