//! Creates, lists and deletes data streams.

use super::{HandlerResult, Request, reply::acknowledged};
use holdfast_fulltext::{Absent, Error, ExtendedCommand, IndexInfo, options::fits};
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(super) async fn create(request: &Request<'_>, name: &str) -> HandlerResult {
    let command = ExtendedCommand::CreateDataStream(name.to_owned());
    request.access.propose_upgraded(command).await?;
    acknowledged()
}

pub(super) async fn delete(request: &Request<'_>, patterns: &str) -> HandlerResult {
    if patterns.split(',').any(|pattern| pattern.starts_with('-')) {
        return Err(
            format!("[{patterns}] cannot exclude data streams; list those to delete").into(),
        );
    }
    let command = ExtendedCommand::DeleteDataStreams(patterns.to_owned());
    request.access.propose_upgraded(command).await?;
    acknowledged()
}

/// Returns the number of a backing index in its stream.
pub(super) fn generation(index: &IndexInfo) -> u64 {
    let number = index.name.rsplit('-').next();
    number.and_then(|number| number.parse().ok()).unwrap_or(0)
}

pub(super) async fn list(request: &Request<'_>, patterns: &str) -> HandlerResult {
    let mut streams: BTreeMap<String, Vec<IndexInfo>> = BTreeMap::new();
    for index in request.access.describe(patterns, Absent::Rejected).await? {
        let is_listed = |name: &&str| patterns.split(',').any(|pattern| fits(pattern, name));
        if let Some(name) = index.definition.data_stream().filter(is_listed) {
            streams.entry(name.to_owned()).or_default().push(index);
        }
    }
    let mut exact = patterns
        .split(',')
        .filter(|name| !name.contains('*') && !name.starts_with('-'));
    if let Some(name) = exact.find(|name| !streams.contains_key(*name)) {
        return Err(Error::no_index(name).into());
    }

    let described = request.access.with_store(move |store, _| {
        let describe = |(name, indexes): (&String, &Vec<IndexInfo>)| {
            let backing = |index: &IndexInfo| json!({"index_name": index.name, "index_uuid": format!("{:x}", index.id)});
            json!({
                "name": name, "timestamp_field": {"name": "@timestamp"}, "status": "GREEN",
                "indices": indexes.iter().map(backing).collect::<Value>(),
                "generation": indexes.iter().map(generation).max(),
                "template": store.data_stream_template(name).map(|(template, _)| template),
            })
        };
        Ok(streams.iter().map(describe).collect::<Vec<_>>())
    });
    Ok(json!({"data_streams": described.await?.unwrap_or_default()}).into())
}
