//! Operations on document versions.

use super::escape_name;
use crate::{
    Command, Documents, DocumentsError,
    access::{READS, WRITES},
    content,
    load::{COMPARED, DocumentRequest},
    problem::to_problem,
    store, versions,
};
use holdfast_api::{
    Consistency, HandlerResult, Problem, ProblemKind as P, RequestContext, TypedResponse,
    backend::{COMMAND, READ},
    operations,
    table::{Operation, Reply},
};
use holdfast_crdt::{Changed, Document, Shape};
use holdfast_tables::Reader;
use holdfast_units::time;
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::{collections::BTreeMap, fmt::Write};

/// A request to list the versions of a document.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct VersionsRequest {
    /// The document.
    pub name: String,
    /// `linearizable` sees every change that was acknowledged before the read began; `stale` reads the receiving node's
    /// local state.
    #[serde(default)]
    pub consistency: Consistency,
}

/// The versions of a document.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct VersionsReply {
    /// The versions, oldest first.
    pub versions: Vec<VersionInfo>,
}

/// A summary of a version.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct VersionInfo {
    /// The version's name.
    pub version: String,
    /// The time at which the version was saved.
    #[schemars(extend("format" = "date-time"))]
    #[serde(rename = "kept_at")]
    pub saved_at: String,
    /// The stored size in bytes.
    pub bytes: u64,
}

operations! {
    /// Lists the versions of a document.
    Versions: VersionsRequest => VersionsReply, at "/v1/versions/{+name}", by handle_versions,
        Operation::read::<Self>(
            "documentsVersions",
            READS,
            "List the versions of a document",
            "All versions.",
        )
        .with_errors(&[&[P::NotFound], READ])
        .verb("versions", &[]),
        header: "VERSION\tBYTES\tSAVED",
        show: show_versions;

    /// Saves the current state of a document as a version.
    Keep: VersionRequest => (), at Versions::PATH, by keep,
        Operation::change::<Self>(
            Method::POST,
            "documentsKeep",
            WRITES,
            "Save the current state of a document as a version",
            Reply::nothing("The version was saved."),
        )
        .with_body::<Self>("The name of the version.")
        .with_errors(&[&[P::NotFound, P::WrongStatus, P::QuotaReached], COMMAND])
        .verb("keep", &[("version", "")]),
        show: |()| "kept\n".to_owned();

    /// Deletes a version.
    Forget: VersionRequest => (), at Versions::PATH, by forget,
        Operation::change::<Self>(
            Method::DELETE,
            "documentsForget",
            WRITES,
            "Delete a version of a document",
            Reply::nothing("The version was deleted."),
        )
        .with_errors(&[&[P::NotFound], COMMAND])
        .verb("forget", &[("version", "")]),
        show: |()| "deleted\n".to_owned();

    /// Compares two states of a document.
    Compare: CompareRequest => CompareReply, at "/v1/comparisons/{+name}", by handle_compare,
        Operation::read::<Self>(
            "documentsCompare",
            READS,
            "Show the changes to a document since a version",
            "The changes.",
        )
        .with_errors(&[&[P::NotFound], READ])
        .verb("compare", &[("from", "")]),
        show: show_compare;
}

async fn handle_versions(
    context: RequestContext<'_>,
    request: VersionsRequest,
) -> HandlerResult<VersionsReply> {
    let found = list(&context, request).await?;
    let info = |version: versions::Version| VersionInfo {
        version: version.version,
        saved_at: time::format(version.saved_at),
        bytes: version.bytes,
    };
    let versions = found.into_iter().map(info).collect();
    Ok(VersionsReply { versions }.into())
}

pub(super) async fn list(
    ctx: &RequestContext<'_>,
    request: VersionsRequest,
) -> Result<Vec<versions::Version>, Problem> {
    let read = move |reader: Reader<'_>| {
        let exists = store::stored(reader, &request.name)?.is_some();
        // The edits that lost against a delete are a version of a document that may not exist.
        let versions = versions::list(reader, &request.name)?;
        Ok((exists || !versions.is_empty()).then_some(versions))
    };
    let found = ctx.backend.read_tables(request.consistency, read).await?;
    found.ok_or_else(|| to_problem(DocumentsError::NotFound))
}

fn show_versions(reply: &VersionsReply) -> String {
    let row = |version: &VersionInfo| {
        let name = escape_name(&version.version);
        format!("{name}\t{}\t{}\n", version.bytes, version.saved_at)
    };
    reply.versions.iter().map(row).collect()
}

/// A reference to a version of a document.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct VersionRequest {
    /// The document.
    pub name: String,
    /// The version.
    pub version: String,
}

async fn keep(
    ctx: RequestContext<'_>,
    VersionRequest { name, version }: VersionRequest,
) -> HandlerResult<()> {
    let size = crate::load::stored_size(&ctx, &name, Consistency::Stale).await?;
    holdfast_api::budget::admit_write(&ctx.backend.host, crate::SERVICE_NAME, size).await?;
    propose(ctx, &Command::Keep { name, version }).await
}

async fn forget(
    context: RequestContext<'_>,
    VersionRequest { name, version }: VersionRequest,
) -> HandlerResult<()> {
    propose(context, &Command::Forget { name, version }).await
}

async fn propose(ctx: RequestContext<'_>, command: &Command) -> Result<TypedResponse<()>, Problem> {
    let proposed = ctx.propose::<Documents>(command).await?;
    proposed.outcome.map_err(to_problem)?;
    Ok(TypedResponse::from(()).replayed(proposed.replayed))
}

/// A request to compare two states of a document.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CompareRequest {
    /// The document.
    pub name: String,
    /// The earlier version.
    pub from: String,
    /// The later version. Defaults to the current state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// `linearizable` sees every change that was acknowledged before the read began; `stale` reads the receiving node's
    /// local state.
    #[serde(default)]
    pub consistency: Consistency,
}

/// The changes between two states of a document.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CompareReply {
    /// The changed texts, by name. Each is given in full, split into kept, inserted and deleted spans.
    pub texts: BTreeMap<String, Vec<DiffSpan>>,
    /// All other changed values, by name.
    pub values: BTreeMap<String, Values>,
}

/// A span in a text diff.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "Piece")]
pub enum DiffSpan {
    /// Unchanged text.
    #[serde(rename = "kept")]
    Unchanged(String),
    /// Inserted text.
    Inserted(String),
    /// Deleted text.
    Deleted(String),
}

/// A value that changed.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Values {
    /// The earlier value; `null` if there was none.
    pub from: Value,
    /// The later value; `null` if there is none.
    pub to: Value,
}

async fn handle_compare(
    context: RequestContext<'_>,
    request: CompareRequest,
) -> HandlerResult<CompareReply> {
    let CompareRequest {
        name,
        from,
        to,
        consistency,
    } = request;
    let load = |version| {
        DocumentRequest {
            name: name.clone(),
            version,
            consistency,
        }
        .load(&context, COMPARED)
    };
    let earlier = load(Some(from)).await?;
    let later = load(to).await?;
    Ok(compare(earlier.document(), later.document()).into())
}

fn show_compare(reply: &CompareReply) -> String {
    let mut shown = String::new();
    for (name, spans) in &reply.texts {
        let _ = writeln!(shown, "{}:", escape_name(name));
        for (index, span) in spans.iter().enumerate() {
            let _ = match span {
                DiffSpan::Unchanged(text) => {
                    let is_last = index + 1 == spans.len();
                    write!(shown, "{}", around(text, index == 0, is_last))
                }
                DiffSpan::Inserted(text) => write!(shown, "{{+{text}+}}"),
                DiffSpan::Deleted(text) => write!(shown, "[-{text}-]"),
            };
        }
        shown.push('\n');
    }
    for (name, values) in &reply.values {
        let name = escape_name(name);
        let _ = writeln!(shown, "{name}:\n[-{}-]\n{{+{}+}}", values.from, values.to);
    }
    shown
}

/// The number of unchanged characters shown on each side of a change.
const CONTEXT: usize = 60;

/// Shortens unchanged text to the parts adjacent to the previous and next changes.
fn around(text: &str, is_first: bool, is_last: bool) -> String {
    let begin = text.char_indices().nth(CONTEXT).filter(|_| !is_first);
    let end = text
        .char_indices()
        .nth_back(CONTEXT - 1)
        .filter(|_| !is_last);
    let head = if is_first {
        ""
    } else {
        &text[..begin.map_or(text.len(), |(at, _)| at)]
    };
    let tail = if is_last {
        ""
    } else {
        &text[end.map_or(0, |(at, _)| at)..]
    };
    if head.len() + tail.len() < text.len() {
        format!("{head} … {tail}")
    } else {
        text.to_owned()
    }
}

fn compare(earlier: &Document, later: &Document) -> CompareReply {
    let mut before = content::of(earlier);
    let mut after = content::of(later);
    // A root that has been emptied is omitted from the content.
    for (name, from) in &before {
        let is_list = earlier.shape_of(name) == Some(Shape::Array);
        let empty = || {
            if is_list {
                Value::Array(Vec::new())
            } else {
                "".into()
            }
        };
        if !from.is_object() {
            after.entry(name).or_insert_with(empty);
        }
    }
    let mut reply = CompareReply {
        texts: BTreeMap::new(),
        values: BTreeMap::new(),
    };
    for (name, to) in after {
        let from = before.remove(&name).unwrap_or_default();
        if from == to {
            continue;
        }
        let shape = later.shape_of(&name).or(earlier.shape_of(&name));
        if shape == Some(Shape::Text) {
            let spans = later.changes_since(earlier, &name[..].into());
            let has_new_text = spans
                .iter()
                .any(|span| !matches!(span, Changed::Unchanged(_)));
            if has_new_text {
                let spans = spans.into_iter().map(|span| match span {
                    Changed::Unchanged(text) => DiffSpan::Unchanged(text),
                    Changed::Inserted(text) => DiffSpan::Inserted(text),
                    Changed::Deleted(text) => DiffSpan::Deleted(text),
                });
                reply.texts.insert(name.clone(), spans.collect());
            }
            // The text diff shows neither marks nor embeds.
            if has_new_text && marks_and_embeds(&from) == marks_and_embeds(&to) {
                continue;
            }
        }
        let (from, to) = differing(from, to);
        reply.values.insert(name, Values { from, to });
    }
    reply
}

/// Returns the marks and embeds of a rich text's spans, in order.
fn marks_and_embeds(text: &Value) -> Vec<&Value> {
    let spans = text.as_array().into_iter().flatten();
    let parts = spans.flat_map(|span| [&span["insert"], &span["attributes"]]);
    parts
        .filter(|part| !part.is_string() && !part.is_null())
        .collect()
}

/// Strips the common parts from two values.
fn differing(from: Value, to: Value) -> (Value, Value) {
    match (from, to) {
        (Value::Object(from), Value::Object(mut to)) => {
            let mut before = Map::new();
            let mut after = Map::new();
            for (name, old) in from {
                match to.remove(&name) {
                    Some(new) if new == old => {}
                    Some(new) => {
                        let (old, new) = differing(old, new);
                        before.insert(name.clone(), old);
                        after.insert(name, new);
                    }
                    None => drop(before.insert(name, old)),
                }
            }
            after.extend(to);
            (before.into(), after.into())
        }
        (Value::Array(mut from), Value::Array(mut to)) => {
            let same = |(old, new): &(&Value, &Value)| old == new;
            let head = from.iter().zip(&to).take_while(same).count();
            from.drain(..head);
            to.drain(..head);
            let tail = from
                .iter()
                .rev()
                .zip(to.iter().rev())
                .take_while(same)
                .count();
            from.truncate(from.len() - tail);
            to.truncate(to.len() - tail);
            (from.into(), to.into())
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_differences_are_reported() {
        let from = json!({"a": 1, "b": {"c": [1, 2, 3, 4], "d": 1}, "gone": true});
        let to = json!({"a": 1, "b": {"c": [1, 5, 4], "d": 1}, "new": null});
        let expected = (
            json!({"b": {"c": [2, 3]}, "gone": true}),
            json!({"b": {"c": [5]}, "new": null}),
        );
        assert_eq!(differing(from, to), expected);
    }

    #[test]
    fn long_texts_are_elided_to_the_context_around_changes() {
        let text = "ä".repeat(200);
        let side = "ä".repeat(CONTEXT);
        assert_eq!(around(&text, true, false), format!(" … {side}"));
        assert_eq!(around(&text, false, true), format!("{side} … "));
        assert_eq!(around(&text, false, false), format!("{side} … {side}"));
        assert_eq!(around("short", true, false), "short");
        assert_eq!(around(&"ä".repeat(90), false, false), "ä".repeat(90));
    }
}
