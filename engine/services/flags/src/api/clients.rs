//! Reports which flags are withheld from client libraries that evaluate locally.

use super::read::ListFlagsRequest;
use crate::{live::live, scopes::READS};
use holdfast_api::{
    HandlerResult, ProblemKind as P, RequestContext, TypedResponse, backend::READ, operations,
    table::Operation,
};
use holdfast_flags::Library;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt::Write};

/// Maximum number of flags listed per reason.
const MAX_LISTED: usize = 10;

/// The flags of a set that are withheld from some client libraries.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ClientsReply {
    /// One entry per flag and library.
    pub left_out: Vec<LeftOutReply>,
}

/// A flag, or an experiment's rule in it, that is withheld from a library that would evaluate it differently.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct LeftOutReply {
    /// The client library.
    pub library: String,
    /// The flag key.
    pub flag: String,
    /// The reason that the flag is withheld.
    pub reason: String,
}

operations! {
    /// Lists the flags that are withheld from client libraries.
    Clients: ListFlagsRequest => ClientsReply, at "/v1/flags/clients", by clients,
        Operation::read::<Self>(
            "flagsClients",
            READS,
            "List the flags that client libraries cannot evaluate locally, with reasons",
            "The flags.",
        )
        .with_errors(&[&[P::NotFound], READ])
        .verb("clients", &[]),
        show: show_clients;
}

async fn clients(
    context: RequestContext<'_>,
    request: ListFlagsRequest,
) -> HandlerResult<ClientsReply> {
    context.check_name(&request.set)?;
    let set = live(context.parts).set(&request.set, None).await?;
    let libraries = Library::ALL.iter().flat_map(|library| {
        let export = set.export(*library);
        let left_out = export.written.left_out.iter().chain(&export.simplified);
        left_out.map(|omitted| LeftOutReply {
            library: library.to_string(),
            flag: omitted.flag.clone(),
            reason: omitted.reason.clone(),
        })
    });
    Ok(TypedResponse::from(ClientsReply {
        left_out: libraries.collect(),
    }))
}

fn show_clients(reply: &ClientsReply) -> String {
    let mut alike: BTreeMap<(&str, &str), Vec<&str>> = BTreeMap::new();
    for omitted in &reply.left_out {
        let flags = alike
            .entry((&omitted.library, &omitted.reason))
            .or_default();
        flags.push(&omitted.flag);
    }
    let mut text = String::new();
    for ((library, reason), flags) in alike {
        let more = match flags.len().saturating_sub(MAX_LISTED) {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        let flags = flags[..flags.len().min(MAX_LISTED)].join(" ");
        let _ = writeln!(text, "{library}\t{flags}{more}\t{reason}");
    }
    if text.is_empty() {
        text.push_str("all libraries receive all flags\n");
    }
    text
}
