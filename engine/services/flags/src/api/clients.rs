//! Tells what client libraries that evaluate flags themselves are sent.

use super::{READS, live, read::ListFlagsRequest};
use holdfast_api::{
    Answer, Asked, HandlerResult, ProblemKind as P, backend::READ, operations, table::Operation,
};
use holdfast_flags::Library;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt::Write};

/// Most flags that are named beside a reason.
const SHOWN: usize = 10;

/// The flags of a set that some client libraries are not sent.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ClientsReply {
    /// Each flag and library.
    pub left_out: Vec<LeftOutReply>,
}

/// A flag that a client library is not sent, since it would give other values.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct LeftOutReply {
    /// The library.
    pub library: String,
    /// The flag.
    pub flag: String,
    /// The reason.
    pub reason: String,
}

operations! {
    /// Lists the flags that client libraries are not sent.
    Clients: ListFlagsRequest => ClientsReply, at "/v1/flags/clients", by clients,
        Operation::read::<Self>(
            "flagsClients",
            READS,
            "List the flags that client libraries cannot evaluate themselves, with the reasons",
            "The flags.",
        )
        .refusing(&[&[P::NotFound], READ])
        .verb("clients", &[]),
        show: show_clients;
}

async fn clients(asked: Asked<'_>, request: ListFlagsRequest) -> HandlerResult<ClientsReply> {
    let set = live(asked.parts).set(&request.set, None).await?;
    let libraries = Library::ALL.iter().flat_map(|library| {
        let left_out = set.written(*library).left_out.iter();
        left_out.map(|one| LeftOutReply {
            library: library.to_string(),
            flag: one.flag.clone(),
            reason: one.reason.clone(),
        })
    });
    Ok(Answer::from(ClientsReply {
        left_out: libraries.collect(),
    }))
}

fn show_clients(reply: &ClientsReply) -> String {
    let mut alike: BTreeMap<(&str, &str), Vec<&str>> = BTreeMap::new();
    for one in &reply.left_out {
        let flags = alike.entry((&one.library, &one.reason)).or_default();
        flags.push(&one.flag);
    }
    let mut text = String::new();
    for ((library, reason), flags) in alike {
        let more = match flags.len().saturating_sub(SHOWN) {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        let flags = flags[..flags.len().min(SHOWN)].join(" ");
        let _ = writeln!(text, "{library}\t{flags}{more}\t{reason}");
    }
    if text.is_empty() {
        text.push_str("every library is sent all flags\n");
    }
    text
}
