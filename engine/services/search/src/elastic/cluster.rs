//! Describes the cluster as one node with one shard for each index.

use super::{
    HandlerResult, Reply, Request,
    reply::{Object, SHARDS},
};
use holdfast_fulltext::{
    Absent, Error, IndexInfo,
    options::{fits, instead},
};
use serde_json::{Value, json};

/// Reports the supported API version, which clients use to choose their requests.
pub(super) fn info() -> Reply {
    Reply::from(json!({
        "name": "holdfast", "cluster_name": "holdfast", "cluster_uuid": "_na_", "tagline": "You Know, for Search",
        "version": {
            "number": "9.1.0", "build_flavor": "default", "build_type": "holdfast", "build_hash": env!("CARGO_PKG_VERSION"),
            "build_date": "1970-01-01T00:00:00.000Z", "build_snapshot": false, "lucene_version": "10.2.2",
            "minimum_wire_compatibility_version": "8.19.0", "minimum_index_compatibility_version": "8.0.0",
        },
    }))
}

/// Reports green if a quorum responds, and fails otherwise.
pub(super) async fn health(request: &Request<'_>, names: &str) -> HandlerResult {
    let shards = request
        .access
        .describe(names, Absent::Rejected)
        .await?
        .len();
    Ok(Reply::from(json!({
        "cluster_name": "holdfast", "status": "green", "timed_out": false, "number_of_nodes": 1, "number_of_data_nodes": 1,
        "active_primary_shards": shards, "active_shards": shards, "relocating_shards": 0, "initializing_shards": 0,
        "unassigned_shards": 0, "unassigned_primary_shards": 0, "delayed_unassigned_shards": 0, "number_of_pending_tasks": 0,
        "number_of_in_flight_fetch": 0, "task_max_waiting_in_queue_millis": 0, "active_shards_percent_as_number": 100.0,
    })))
}

/// Reports whether indexes are open, which clients check before they change settings.
pub(super) async fn state(request: &Request<'_>, names: &str) -> HandlerResult {
    let indexes = request.access.describe(names, request.absent()).await?;
    let states: Value = indexes
        .iter()
        .map(|index| (&index.name, json!({"state": status(index)})))
        .collect();
    Ok(json!({"cluster_name": "holdfast", "metadata": {"indices": states}}).into())
}

fn status(index: &IndexInfo) -> &'static str {
    if index.definition.is_closed() {
        "close"
    } else {
        "open"
    }
}

/// Reports that no cluster setting has been changed. None can be.
pub(super) fn settings(request: &Request<'_>) -> Reply {
    request.flag("flat_settings");
    json!({"persistent": {}, "transient": {}}).into()
}

pub(super) async fn statistics(request: &Request<'_>) -> HandlerResult {
    let of = |indexes: &[IndexInfo]| {
        let sum = |of: fn(&IndexInfo) -> u64| indexes.iter().map(of).sum::<u64>();
        let sums = json!({
            "docs": {"count": sum(|index| index.documents), "deleted": sum(|index| index.deleted)},
            "store": {"size_in_bytes": sum(|index| index.bytes)},
            "segments": {"count": sum(|index| index.parts as u64)},
        });
        json!({"primaries": sums, "total": sums})
    };
    let indexes = request
        .access
        .describe(request.names(), request.absent())
        .await?;
    let per_index: Value = indexes
        .chunks(1)
        .map(|chunk| (chunk[0].name.clone(), of(chunk)))
        .collect();
    Ok(Object::default()
        .raw("_shards", SHARDS)
        .with("_all", of(&indexes))
        .with("indices", per_index)
        .into())
}

pub(super) async fn cat(request: &Request<'_>, table: &str, names: &str) -> HandlerResult {
    let indexes = request.access.describe(names, request.absent()).await?;
    let unit = match request.parameter("bytes") {
        None => "b",
        Some("b") => "",
        Some(_) => return Err("parameter [bytes] must be [b]".to_owned().into()),
    };
    let (header, rows): (&str, Vec<String>) = match table {
        "indices" => {
            let row = |index @ IndexInfo {
                           name,
                           id,
                           documents,
                           deleted,
                           bytes,
                           ..
                       }: &IndexInfo| {
                format!(
                    "green {} {name} {id:x} 1 0 {documents} {deleted} {bytes}{unit} {bytes}{unit}",
                    status(index)
                )
            };
            (
                "health status index uuid pri rep docs.count docs.deleted store.size pri.store.size",
                indexes.iter().map(row).collect(),
            )
        }
        "aliases" => {
            let pairs = indexes
                .iter()
                .filter(|index| index.definition.data_stream().is_none())
                .flat_map(|index| index.aliases.keys().map(move |alias| (alias, &index.name)));
            (
                "alias index",
                pairs
                    .filter(|(alias, _)| fits(names, alias))
                    .map(|(alias, index)| format!("{alias} {index}"))
                    .collect(),
            )
        }
        "count" => (
            "count",
            vec![
                indexes
                    .iter()
                    .map(|index| index.documents)
                    .sum::<u64>()
                    .to_string(),
            ],
        ),
        "health" => ("cluster status", vec!["holdfast green".to_owned()]),
        _ => {
            return Err(format!(
                "[_cat/{table}] is not supported{}",
                instead(table, &["aliases", "count", "health", "indices"])
            )
            .into());
        }
    };
    let header: Vec<&str> = header.split(' ').collect();
    Ok(tabulate(
        request,
        &header,
        rows.iter().map(|row| row.split(' ').collect()).collect(),
    )?)
}

fn tabulate<'a>(
    request: &Request<'_>,
    header: &[&'a str],
    mut rows: Vec<Vec<&'a str>>,
) -> Result<Reply, Error> {
    let column = |name: &str| {
        header
            .iter()
            .position(|known| *known == name)
            .ok_or_else(|| format!("unknown column [{name}]{}", instead(name, header)))
    };
    for level in request.list("s").into_iter().rev() {
        let by = column(level.split(':').next().unwrap_or(level))?;
        let key = |row: &[&'a str]| (row[by].trim_end_matches('b').parse::<u64>().ok(), row[by]);
        rows.sort_by(|left, other| {
            if level.ends_with(":desc") {
                key(other).cmp(&key(left))
            } else {
                key(left).cmp(&key(other))
            }
        });
    }
    let requested = Some(request.list("h"))
        .filter(|requested| !requested.is_empty())
        .unwrap_or(header.to_vec());
    let shown: Vec<usize> = requested
        .into_iter()
        .map(column)
        .collect::<Result<_, _>>()?;
    let has_header = request.flag("v");
    let format = request.parameter("format").unwrap_or("text");
    if !matches!(format, "json" | "text" | "txt") {
        return Err(format!("parameter [format] must be [json] or [text], not [{format}]").into());
    }
    if format == "json" {
        return Ok(rows
            .iter()
            .map(|row| {
                shown
                    .iter()
                    .map(|at| (header[*at], row[*at]))
                    .collect::<Value>()
            })
            .collect::<Value>()
            .into());
    }
    rows.splice(0..0, has_header.then(|| header.to_vec()));
    let widths: Vec<usize> = (0..header.len())
        .map(|at| rows.iter().map(|row| row[at].len()).max().unwrap_or(0))
        .collect();
    let line = |row: &Vec<&str>| {
        shown
            .iter()
            .map(|at| format!("{:1$} ", row[*at], widths[*at]))
            .collect::<String>()
            .trim_end()
            .to_owned()
            + "\n"
    };
    Ok(Reply::ok(rows.iter().map(line).collect()))
}
