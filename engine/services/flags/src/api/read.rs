//! Flag files and their history.

use super::sets::default_set;
use crate::{
    definitions::{self, Applied, definition_of},
    live::{live, no_set},
    scopes::READS,
    service::MAX_VERSIONS,
};
use holdfast_api::{
    Consistency, HandlerResult, Problem, ProblemKind as P, RequestContext, TypedResponse,
    backend::READ, list_request, operations, page::Position, table::Operation,
};
use holdfast_tables::Reader;
use holdfast_units::time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt::Write;

/// A request that identifies a version of a flag set.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShowRequest {
    /// The flag set.
    #[serde(default = "default_set")]
    pub set: String,
    /// The version. Defaults to the active version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
}

/// A flag file as it was applied.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ShowReply {
    /// The flag set.
    pub set: String,
    /// The version.
    pub version: u64,
    /// The flag file.
    pub definition: String,
}

operations! {
    /// Reads a flag file.
    Show: ShowRequest => ShowReply, at "/v1/flags/definition", by handle_show,
        Operation::read::<Self>(
            "flagsShow",
            READS,
            "Show the flag file of a set",
            "The flag file.",
        )
        .with_errors(&[&[P::NotFound], READ])
        .verb("show", &[]),
        show: |reply| format!("{}\n", reply.definition.trim_end());

    /// Lists the flags of a set.
    List: ListFlagsRequest => FlagsReply, at "/v1/flags", by list,
        Operation::read::<Self>("flagsList", READS, "List the flags of a set", "The flags.")
            .with_errors(&[&[P::NotFound], READ])
            .verb("list", &[]),
        header: "FLAG\tSTATE\tDEFAULT\tVARIANTS",
        show: show_list;

    /// Lists the versions of a set.
    History: HistoryRequest => HistoryReply, at "/v1/flags/history", by history,
        Operation::read::<Self>(
            "flagsHistory",
            READS,
            "List the versions of a set, newest first",
            "A page of versions.",
        )
        .with_errors(&[&[P::InvalidCursor], READ])
        .verb("history", &[]),
        header: "VERSION\tAPPLIED\tAUTHOR\tNOTE",
        show: show_history;
}

async fn handle_show(
    context: RequestContext<'_>,
    request: ShowRequest,
) -> HandlerResult<ShowReply> {
    context.check_name(&request.set)?;
    let found = find(&context, &request.set, request.version).await?;
    Ok(TypedResponse::from(ShowReply {
        set: request.set,
        version: found.version,
        definition: found.definition,
    }))
}

/// Reads the given version of a set, or the latest.
pub(super) async fn find(
    context: &RequestContext<'_>,
    set: &str,
    version: Option<u64>,
) -> Result<Applied, Problem> {
    let name = set.to_owned();
    let read = move |reader: Reader<'_>| definition_of(reader, &name, version);
    let found = context.backend.read_tables(Consistency::Linearizable, read);
    found.await?.ok_or_else(|| match version {
        None => no_set(set),
        Some(version) => {
            let detail = format!("version {version} of flag set `{set}` not found");
            Problem::new(P::NotFound, detail)
        }
    })
}

/// A request that identifies a flag set.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListFlagsRequest {
    /// The flag set.
    #[serde(default = "default_set")]
    pub set: String,
}

/// The flags of a set.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct FlagsReply {
    /// The flags.
    pub flags: Vec<FlagReply>,
}

/// A flag.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct FlagReply {
    /// The flag key.
    pub flag: String,
    /// Whether the flag is enabled.
    pub is_on: bool,
    /// The variant names.
    pub variants: Vec<String>,
    /// The variant used when no rule selects another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_variant: Option<String>,
    /// Whether the flag has targeting rules.
    pub has_rules: bool,
}

async fn list(context: RequestContext<'_>, request: ListFlagsRequest) -> HandlerResult<FlagsReply> {
    context.check_name(&request.set)?;
    let set = live(context.parts).set(&request.set, None).await?;
    let flags = set.flags.flags().map(|flag| FlagReply {
        flag: flag.key().to_owned(),
        is_on: flag.is_on(),
        variants: flag.variants().map(|(name, _)| name.to_owned()).collect(),
        default_variant: flag.default_variant().map(str::to_owned),
        has_rules: flag.has_rules(),
    });
    Ok(TypedResponse::from(FlagsReply {
        flags: flags.collect(),
    }))
}

fn show_list(reply: &FlagsReply) -> String {
    let mut text = String::new();
    for flag in &reply.flags {
        let state = if flag.is_on { "on" } else { "off" };
        let default = flag.default_variant.as_deref().unwrap_or("-");
        let rules = if flag.has_rules { ", with rules" } else { "" };
        let variants = flag.variants.join(" ");
        let _ = writeln!(text, "{}\t{state}\t{default}{rules}\t{variants}", flag.flag);
    }
    text
}

list_request! {
    /// A request to list the versions of a flag set.
    pub struct HistoryRequest {
        /// The flag set.
        #[serde(default = "default_set")]
        pub set: String,
    }
}

/// A page of versions.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct HistoryReply {
    /// The versions, newest first.
    pub versions: Vec<VersionReply>,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// A version of a set.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct VersionReply {
    /// The version number.
    pub version: u64,
    /// The time at which the version was applied.
    #[schemars(extend("format" = "date-time"))]
    pub applied_at: String,
    /// The id of the API key that applied the version, and that of the approver if different.
    pub author: String,
    /// A description of the change.
    pub note: String,
}

/// The last version of a page.
#[derive(Serialize, Deserialize)]
struct VersionPosition(u64);

impl Position for VersionPosition {
    const LIST: u8 = 19;
}

async fn history(
    context: RequestContext<'_>,
    request: HistoryRequest,
) -> HandlerResult<HistoryReply> {
    context.check_name(&request.set)?;
    let set = request.set.clone();
    let read = move |reader: Reader<'_>, from: Option<VersionPosition>, limit| {
        definitions::history(reader, &set, from.map(|VersionPosition(last)| last), limit)
    };
    let position = |applied: &Applied| VersionPosition(applied.version);
    let limit = MAX_VERSIONS as usize;
    let (found, next) = context.list(&request.list(), limit, read, position).await?;
    let versions = found.into_iter().map(|applied| VersionReply {
        version: applied.version,
        applied_at: time::format(applied.at),
        author: applied.author,
        note: applied.note,
    });
    let reply = HistoryReply {
        versions: versions.collect(),
        next: next.clone(),
    };
    Ok(TypedResponse::from(reply).then(next))
}

fn show_history(reply: &HistoryReply) -> String {
    let mut text = String::new();
    for entry in &reply.versions {
        let VersionReply {
            version,
            applied_at,
            author,
            note,
        } = entry;
        let _ = writeln!(text, "{version}\t{applied_at}\t{author}\t{note}");
    }
    text
}
