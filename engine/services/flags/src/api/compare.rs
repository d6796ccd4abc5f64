//! Compares a flag file with the active version.

use super::{
    definition::read,
    sets::{default_set, newest},
};
use crate::{live::live, scopes::WRITES};
use holdfast_api::{
    HandlerResult, Problem, ProblemKind as P, RequestContext, TypedResponse,
    backend::READ,
    operations,
    table::{Operation, Reply},
};
use holdfast_flags::{Difference, FlagSet, difference};
use holdfast_flags_state::holds;
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::{borrow::Cow, fmt::Write};

/// Maximum number of contexts per comparison.
const MAX_CONTEXTS: usize = 10_000;
/// Number of users generated for a comparison without contexts.
const GENERATED_USERS: usize = 1_000;

/// A request to compare a flag file with the active version.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CompareRequest {
    /// The flag file.
    #[schemars(extend("format" = "file"))]
    pub definition: String,
    /// The flag set.
    #[serde(default = "default_set")]
    pub set: String,
    /// The evaluation contexts to compare. If empty, 1,000 targeting keys are generated.
    #[serde(default)]
    pub contexts: Vec<Map<String, Value>>,
}

/// The flags that differ.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ComparedReply {
    /// One entry per flag that differs.
    pub flags: Vec<DifferenceReply>,
    /// The number of contexts evaluated.
    pub contexts: u64,
}

/// A flag that differs.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct DifferenceReply {
    /// The flag key.
    pub flag: String,
    /// `added`, `removed` or `changed`.
    pub change: String,
    /// The contexts whose variant changes, grouped by old and new variant.
    pub moves: Vec<MoveReply>,
}

/// A group of contexts whose variant changes in the same way.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct MoveReply {
    /// The old variant, or the evaluation reason if there was none.
    pub from: String,
    /// The new variant, or the evaluation reason if there is none.
    pub to: String,
    /// The number of contexts in the group.
    pub count: u64,
    /// The first context in the group.
    pub example: Value,
}

operations! {
    /// Compares a flag file with the active version without applying it.
    Compare: CompareRequest => ComparedReply, at "/v1/flags/diff", by handle_compare,
        Operation::change::<Self>(
            Method::POST,
            "flagsDiff",
            WRITES,
            "Show how a flag file would change evaluations, without applying it",
            Reply::json::<ComparedReply>("The flags that differ."),
        )
        .with_body::<Self>("The flag file.")
        .taking(&[])
        .with_errors(&[READ])
        .verb("diff", &[("definition", "")]),
        show: show_compare;
}

async fn handle_compare(
    context: RequestContext<'_>,
    request: CompareRequest,
) -> HandlerResult<ComparedReply> {
    let CompareRequest {
        definition,
        set,
        contexts,
    } = request;
    compare(&context, &set, &definition, contexts)
        .await
        .map(TypedResponse::from)
}

fn show_compare(reply: &ComparedReply) -> String {
    if reply.flags.is_empty() {
        return "no difference\n".to_owned();
    }
    let mut text = String::new();
    for flag in &reply.flags {
        let _ = writeln!(text, "{} {}", flag.flag, flag.change);
        for movement in &flag.moves {
            let MoveReply {
                from,
                to,
                count,
                example,
            } = movement;
            let _ = writeln!(
                text,
                "  {count} of {} get {to} instead of {from}, such as {example}",
                reply.contexts
            );
        }
    }
    text
}

/// Compares a flag file with the active version, for the given contexts or for generated users.
pub(super) async fn compare(
    context: &RequestContext<'_>,
    set: &str,
    definition: &str,
    contexts: Vec<Map<String, Value>>,
) -> Result<ComparedReply, Problem> {
    context.check_name(set)?;
    if contexts.len() > MAX_CONTEXTS {
        let detail = format!("contexts: at most {MAX_CONTEXTS} are allowed");
        return Err(Problem::bad_request(detail).with("field", "contexts"));
    }
    let file = read(definition)?;
    let mut contexts: Vec<Value> = contexts.into_iter().map(Value::Object).collect();
    if contexts.is_empty() {
        let keys =
            (1..=GENERATED_USERS).map(|user| json!({"targetingKey": format!("user-{user}")}));
        contexts.extend(keys);
    }
    let old = match newest(context, set).await {
        Err(problem) if problem.kind == P::NotFound => None,
        old => Some(old?),
    };
    let (definition, mut new, _) = match &old {
        Some(old) => super::effects::with_shipped(old, file)?,
        None => file,
    };
    // Applying preserves the rules of running experiments. A file that changes their flags is compared unmodified.
    if let Some(Ok(Cow::Owned(with_holds))) = old
        .as_ref()
        .map(|old| holds::with_holds(&old.holds, &definition))
    {
        new = read(&with_holds)?.1;
    }
    let empty = FlagSet::default();
    let old = old.as_ref().map_or(&empty, |old| &old.flags);
    let time = live(context.parts).time();
    let flags = difference(old, &new, &contexts, time).into_iter();
    Ok(ComparedReply {
        flags: flags
            .map(|difference| difference_reply(difference, &contexts))
            .collect(),
        contexts: contexts.len() as u64,
    })
}

fn difference_reply(diff: Difference, contexts: &[Value]) -> DifferenceReply {
    let change = match (diff.was_there, diff.is_there) {
        (false, _) => "added",
        (_, false) => "removed",
        _ => "changed",
    };
    let moves = diff.moves.into_iter();
    DifferenceReply {
        flag: diff.flag,
        change: change.to_owned(),
        moves: moves
            .map(|diff| MoveReply {
                from: diff.from,
                to: diff.to,
                count: diff.contexts.len() as u64,
                example: contexts[diff.contexts[0]].clone(),
            })
            .collect(),
    }
}
