//! Client operations: keys with siblings, and event logs.

pub use crate::scopes::{READS, WRITES};

use crate::{
    Clocks, Command, Event, Outcome, SERVICE_NAME, Stored,
    conditional::Conditional,
    counters::CounterDeletes,
    events::{self, LogPosition},
    extended::Extended,
    journal::JournalWrites,
    keys::{self, context},
    problem::to_problem,
    riak, service,
};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use holdfast_api::{
    Consistency, HandlerResult, Problem, ProblemKind as P, RequestContext, TypedResponse,
    backend::{COMMAND, READ},
    launch::Manifest,
    operations,
    page::{ListRequest, Position},
    table::{Operation, Parameter, Reply, Routes},
    typed, typed_paths,
};
use holdfast_causality::{Clock, token};
use holdfast_journal::{Merge, Merger, Quorum};
use holdfast_planted::planted;
use holdfast_tables::{Reader, TableService as _};
use holdfast_units::time;
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::{fmt::Write, time::Duration};

holdfast_api::export_service!(DEFINITION);

/// The service's routes, tables and tasks.
pub const MANIFEST: Manifest = Manifest {
    has_alarm: true,
    journal: Some(holdfast_journal::verify),
    ..Manifest::new(&SERVICE)
};

const DEFINITION: Routes = Routes {
    name: SERVICE_NAME,
    about: "Keys that keep concurrent writes as siblings, and event logs with vector clocks. A write replaces only the values \
     that the client has read, as identified by its `context`.",
    paths: typed_paths!("clocks":
        Keys;
        Get, Put, Resolve, Delete;
        List, Record;
        Order;
    ),
    foreign: riak::PATHS,
    tables: Some(|services| {
        let clocks = Clocks {};
        services
            .with(clocks)
            .with(Conditional(clocks))
            .with(Merger::<JournalWrites>::new())
            .with(Extended)
            .with(CounterDeletes(clocks))
            .coupled(&[
                SERVICE_NAME,
                Conditional::SCHEMA.name,
                JournalWrites::SCHEMA.name,
                Extended::SCHEMA.name,
                CounterDeletes::SCHEMA.name,
            ])
    }),
    begin: Some(keys::Keys::begin),
    page: Some(include_str!("console.js")),
};

/// The last event of a page.
#[derive(Serialize, Deserialize)]
struct EventPosition(LogPosition);

impl Position for EventPosition {
    const LIST: u8 = 8;
}

/// The last key of a page.
#[derive(Serialize, Deserialize)]
struct KeyPosition(String);

impl Position for KeyPosition {
    const LIST: u8 = 9;
}

/// A page of keys.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct KeysReply {
    /// The key names.
    pub keys: Vec<String>,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

operations! {
    /// Lists the keys that have values.
    Keys: ListRequest => KeysReply, at "/v1/clocks/keys", by list_keys,
        Operation::read::<Self>("clocksKeys", READS, "List keys", "A page of keys.")
            .with_errors(&[&[P::InvalidCursor], READ])
            .verb("keys", &[]),
        header: "KEY";

    /// Reads the values of a key.
    Get: GetRequest => KeyReply, at "/v1/clocks/keys/{+key}", by get,
        Operation::read::<Self>("clocksGet", READS, "Get the values of a key", "The values.")
            .verb("get", &[]),
        show: show_get;

    /// Writes a value.
    Put: PutRequest => WrittenReply, at Get::PATH, by |ctx, request| put(ctx, request, Quorum::Majority),
        Operation::change::<Self>(
            Method::PUT,
            "clocksPut",
            WRITES,
            "Write a value, replacing the values that the client has read",
            Reply::json::<WrittenReply>("The value was written."),
        )
        .with_body::<Self>("The value, and the context of the client's read.")
        .with_errors(&[&[P::QuotaReached], READ, COMMAND])
        .taking(&[Parameter::IDEMPOTENCY_KEY, Quorum::PARAMETER])
        .by(|call| {
            let handler = |ctx, request, quorum| Box::pin(put(ctx, request, quorum)) as _;
            Box::pin(typed::run_with::<Put, _>(call, Quorum::of_query, handler))
        })
        .verb("put", &[("value", "")]);

    /// Deletes the values that the client has read.
    Delete: DeleteRequest => WrittenReply, at Get::PATH, by |ctx, request| delete(ctx, request, Quorum::Majority),
        Operation::change::<Self>(
            Method::DELETE,
            "clocksDelete",
            WRITES,
            "Delete the values that were read",
            Reply::json::<WrittenReply>("The values were deleted."),
        )
        .with_errors(&[READ, COMMAND])
        .taking(&[Parameter::IDEMPOTENCY_KEY, Quorum::PARAMETER])
        .by(|call| {
            let handler = |ctx, request, quorum| Box::pin(delete(ctx, request, quorum)) as _;
            Box::pin(typed::run_with::<Delete, _>(call, Quorum::of_query, handler))
        })
        .verb("delete", &[]);

    /// Resolves the values of a key into one.
    Resolve: ResolveRequest => WrittenReply, at Get::PATH, by handle_resolve,
        Operation::change::<Self>(
            Method::POST,
            "clocksResolve",
            WRITES,
            "Resolve the values of a key into one",
            Reply::json::<WrittenReply>("The key was resolved. Concurrently written values are kept."),
        )
        .with_body::<Self>("The resolution rule.")
        .with_errors(&[&[P::NotFound, P::WrongStatus], READ, COMMAND])
        .verb("resolve", &[("rule", "")]);

    /// Adds events to a log.
    Record: RecordRequest => RecordedReply, at "/v1/clocks/logs/{log}/events", by record,
        Operation::change::<Self>(
            Method::POST,
            "clocksRecord",
            WRITES,
            "Record events from another system, with their vector clocks",
            Reply::json::<RecordedReply>("The events were recorded."),
        )
        .with_body::<Self>("The events, in any order.")
        .with_errors(&[&[P::WrongStatus], COMMAND])
        .verb("record", &[("events", "")]);

    /// Lists the events of a log.
    List: EventsRequest => EventsReply, at Record::PATH, by list,
        Operation::read::<Self>(
            "clocksEvents",
            READS,
            "List the events of a log in causal order",
            "A page of events.",
        )
        .with_errors(&[&[P::InvalidCursor], READ])
        .verb("log", &[]),
        show: show_list;

    /// Returns the causal order of two events.
    Order: OrderRequest => OrderReply, at "/v1/clocks/logs/{log}/order", by order,
        Operation::read::<Self>(
            "clocksOrder",
            READS,
            "Show the causal order of two events",
            "The causal order.",
        )
        .with_errors(&[&[P::NotFound], READ])
        .verb("order", &[("first", ""), ("second", "")]);
}

async fn list_keys(
    context: RequestContext<'_>,
    mut request: ListRequest,
) -> HandlerResult<KeysReply> {
    if planted!("stale-key-list") {
        request.consistency = Consistency::Stale;
    }
    let read = |reader: Reader<'_>, from: Option<KeyPosition>, limit| {
        let after = from.map_or_else(String::new, |KeyPosition(key)| key);
        service::keys(reader, &after, limit)
    };
    let position = |key: &String| KeyPosition(key.clone());
    let found = context
        .list(&request, service::MAX_KEYS, read, position)
        .await?;
    let (keys, next) = found;
    let reply = KeysReply {
        keys,
        next: next.clone(),
    };
    Ok(TypedResponse::from(reply).then(next))
}

/// A request to read a key.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GetRequest {
    /// The key.
    pub key: String,
    /// `linearizable` sees every write that was committed before the read began; `stale` reads the receiving node's
    /// local state, including writes that are not committed yet.
    #[serde(default)]
    pub consistency: Consistency,
}

/// The values of a key.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct KeyReply {
    /// One value, or several if they were written concurrently. Empty if the key does not exist.
    pub values: Vec<ValueReply>,
    /// The causal context of this read. A write that includes it replaces these values.
    pub context: String,
}

/// A value.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ValueReply {
    /// The value: text, or base64 if `is_base64` is true.
    pub value: String,
    /// Whether `value` is base64-encoded because it is not text.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_base64: bool,
    /// The media type.
    pub content_type: String,
    /// The time at which the value was written.
    #[schemars(extend("format" = "date-time"))]
    pub written_at: String,
}

async fn get(context: RequestContext<'_>, request: GetRequest) -> HandlerResult<KeyReply> {
    let keys = keys::Keys::of(context.parts);
    let quorum = match request.consistency {
        Consistency::Linearizable => Quorum::Majority,
        Consistency::Stale if planted!("stale-read-needs-majority") => Quorum::Majority,
        Consistency::Stale => Quorum::Nodes(1),
    };
    let found = keys.values(&request.key, quorum).await?;
    let values = found.values().iter().map(|(_, stored)| to_reply(stored));
    Ok(TypedResponse::from(KeyReply {
        values: values.collect(),
        context: token::encode(request.key.as_bytes(), &found.context()),
    }))
}

fn show_get(reply: &KeyReply) -> String {
    let mut text: String = reply
        .values
        .iter()
        .map(|sibling| format!("{}\n", sibling.value))
        .collect();
    let _ = writeln!(text, "context {}", reply.context);
    text
}

fn to_reply(stored: &Stored) -> ValueReply {
    let text = String::from_utf8(stored.bytes.clone());
    ValueReply {
        is_base64: text.is_err(),
        value: text.unwrap_or_else(|error| BASE64.encode(error.as_bytes())),
        content_type: stored.content_type.clone(),
        written_at: time::format(stored.written_at),
    }
}

/// A value to write.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PutRequest {
    /// The key.
    pub key: String,
    /// The value: text, or base64 if `is_base64` is true.
    pub value: String,
    /// Whether `value` is base64-encoded.
    #[serde(default)]
    pub is_base64: bool,
    /// The media type. Defaults to `text/plain`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    /// The `context` from a read. If omitted, the value is added as a sibling of the existing values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
}

/// The result of a write.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct WrittenReply {
    /// The number of values that the key now has.
    pub count: u64,
    /// The context for a later write that replaces this value. Absent if the key has other values that the client has
    /// not read; read the key first in that case.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
}

async fn put(
    request_context: RequestContext<'_>,
    request: PutRequest,
    quorum: Quorum,
) -> HandlerResult<WrittenReply> {
    let bytes = if request.is_base64 {
        BASE64.decode(&request.value)
    } else {
        Ok(request.value.into_bytes())
    };
    let bytes = bytes.map_err(|error| Problem::bad_request(format!("value: {error}")))?;
    let value = Stored {
        bytes,
        content_type: request.content_type.unwrap_or("text/plain".to_owned()),
        headers: Vec::new(),
        written_at: 0,
    };
    let context = context(&request.key, request.context.as_deref())?;
    write(request_context, request.key, context, Some(value), quorum).await
}

async fn write(
    request_context: RequestContext<'_>,
    key: String,
    context: Clock<u64>,
    value: Option<Stored>,
    quorum: Quorum,
) -> Result<TypedResponse<WrittenReply>, Problem> {
    let name = key.clone();
    // The client has seen only the value that it writes, if any.
    let known = u64::from(value.is_some());
    let reply = |count: u64, context: Option<Clock<u64>>| {
        let context = context.map(|context| token::encode(name.as_bytes(), &context));
        TypedResponse::from(WrittenReply { count, context })
    };

    let keys = keys::Keys::of(request_context.parts);
    let has_idempotency_key = request_context
        .caller()
        .is_some_and(|caller| caller.idempotency.is_some());
    if keys.journal.serves(quorum).await && !has_idempotency_key {
        let written_dot = keys.replace(&key, context, value, quorum).await?;
        let values = keys.values(&key, Quorum::Nodes(1)).await?;
        let has_seen_all = values.values().iter().all(|(dot, _)| *dot == written_dot);
        return Ok(reply(
            values.values().len() as u64,
            has_seen_all.then(|| values.context()),
        ));
    }

    keys.check_context(&context).await?;
    let command = match value {
        None => Command::Delete { key, context },
        Some(value) => Command::Put {
            key,
            context,
            value,
            is_new: false,
        },
    };
    let proposed = request_context.propose::<Clocks>(&command).await?;
    let Outcome::Key { values, context } = proposed.outcome.map_err(to_problem)? else {
        unreachable!("a key write returns a key outcome");
    };
    Ok(reply(values, (values <= known).then_some(context)).replayed(proposed.replayed))
}

/// A request to delete values.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DeleteRequest {
    /// The key.
    pub key: String,
    /// The `context` from a read. Only the values returned by that read are deleted, not newer ones.
    pub context: String,
}

async fn delete(
    request_context: RequestContext<'_>,
    request: DeleteRequest,
    quorum: Quorum,
) -> HandlerResult<WrittenReply> {
    let context = context(&request.key, Some(&request.context))?;
    write(request_context, request.key, context, None, quorum).await
}

/// The rule for resolving several values into one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Rule {
    /// The most recently written value.
    LastWriter,
    /// A JSON array of all values.
    KeepAll,
    /// A JSON array with the union of the values' items, without duplicates.
    Union,
    /// The greatest number, or the lexicographically greatest string.
    Greatest,
}

/// A key to resolve.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ResolveRequest {
    /// The key.
    pub key: String,
    /// The rule.
    pub rule: Rule,
}

async fn handle_resolve(
    context: RequestContext<'_>,
    request: ResolveRequest,
) -> HandlerResult<WrittenReply> {
    let found = keys::Keys::of(context.parts)
        .values(&request.key, Quorum::Majority)
        .await?;
    let mut all: Vec<&Stored> = found.values().iter().map(|(_, stored)| stored).collect();
    // Values from a journal are merged later than they were written.
    all.sort_by_key(|stored| stored.written_at);
    let value = request.rule.resolve(&all)?;
    write(
        context,
        request.key,
        found.context(),
        Some(value),
        Quorum::Majority,
    )
    .await
}

impl Rule {
    /// Resolves several values, given in write order, into one.
    ///
    /// # Errors
    /// If there is no value, `Greatest` is given a mix of numbers and other values, or a value for a list is not text.
    pub fn resolve(self, all: &[&Stored]) -> Result<Stored, Problem> {
        let none = || Problem::new(P::NotFound, "the key has no value");
        let last = (*all.last().ok_or_else(none)?).clone();
        if all.len() == 1 || self == Rule::LastWriter {
            return Ok(last);
        }
        if self == Rule::Greatest {
            let number = |stored: &Stored| {
                std::str::from_utf8(&stored.bytes)
                    .ok()?
                    .trim()
                    .parse::<f64>()
                    .ok()
            };
            let numbers = all.iter().filter(|stored| number(stored).is_some()).count();
            if numbers != 0 && numbers != all.len() {
                let reason =
                    "cannot choose the greatest value: some values are numbers and others are not";
                return Err(Problem::new(P::WrongStatus, reason));
            }
            let greatest = all.iter().max_by(|a, b| {
                let numbers = number(a).partial_cmp(&number(b));
                let order = numbers.unwrap_or(std::cmp::Ordering::Equal);
                order.then_with(|| a.bytes.cmp(&b.bytes))
            });
            return Ok((*greatest.expect("there are several")).clone());
        }
        let mut list: Vec<String> = Vec::new();
        for stored in all {
            let no_text = |_| {
                Problem::bad_request("a value is not text, so it cannot be put in a JSON array")
            };
            let text = std::str::from_utf8(&stored.bytes).map_err(no_text)?;
            // What is JSON stays as it is written.
            let items = serde_json::from_str::<Vec<&RawValue>>(text);
            let is_json = stored.content_type.starts_with("application/json") || items.is_ok();
            let encoded = match serde_json::from_str::<&RawValue>(text) {
                Ok(json) if is_json => json.get().to_owned(),
                _ => serde_json::Value::from(text).to_string(),
            };
            match items {
                Ok(items) if self == Rule::Union => {
                    for item in items {
                        if !list.iter().any(|known| known == item.get()) {
                            list.push(item.get().to_owned());
                        }
                    }
                }
                _ if self == Rule::Union && list.contains(&encoded) => {}
                _ => list.push(encoded),
            }
        }
        Ok(Stored {
            bytes: format!("[{}]", list.join(",")).into_bytes(),
            content_type: "application/json".to_owned(),
            ..last
        })
    }
}

/// Events to add to a log.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordRequest {
    /// The log. It is created when its first event is recorded.
    pub log: String,
    /// The events. Those that the log already contains are skipped.
    pub events: Vec<Event>,
}

/// The result of recording events.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct RecordedReply {
    /// The number of new events.
    pub added: u64,
}

async fn record(
    context: RequestContext<'_>,
    request: RecordRequest,
) -> HandlerResult<RecordedReply> {
    let RecordRequest { log, events } = request;
    let command = Command::Record { log, events };
    if planted!("events-acknowledged-early") {
        let commit = Box::pin(context.propose::<Clocks>(&command));
        let _ = context
            .backend
            .host
            .timeout(Duration::from_millis(250), commit)
            .await;
        return Ok(RecordedReply { added: 1 }.into());
    }
    let proposed = context.propose::<Clocks>(&command).await?;
    let Outcome::Recorded(added) = proposed.outcome.map_err(to_problem)? else {
        unreachable!("recording events returns a count");
    };
    Ok(TypedResponse::from(RecordedReply { added }).replayed(proposed.replayed))
}

/// A request for a page of a log.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EventsRequest {
    /// The log.
    pub log: String,
    /// The maximum number of events to return; 0 means the node's limit.
    #[serde(default)]
    pub limit: u64,
    /// The cursor to continue from: the `next` field of the previous page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
    /// `linearizable` sees every write that was acknowledged before the read began; `stale` reads the receiving node's
    /// local state.
    #[serde(default)]
    pub consistency: Consistency,
}

/// A page of events.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct EventsReply {
    /// The events, in causal order.
    pub events: Vec<Event>,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

async fn list(context: RequestContext<'_>, request: EventsRequest) -> HandlerResult<EventsReply> {
    let page = ListRequest {
        limit: request.limit,
        cursor: request.cursor,
        consistency: request.consistency,
    };
    let read = move |reader: Reader<'_>, from: Option<EventPosition>, limit| {
        events::list(reader, &request.log, from.map(|from| from.0), limit)
    };
    let position = |event: &Event| EventPosition(LogPosition::of(event));
    let found = context
        .list(&page, events::MAX_PAGE, read, position)
        .await?;
    let (events, next) = found;
    let reply = EventsReply {
        events,
        next: next.clone(),
    };
    Ok(TypedResponse::from(reply).then(next))
}

/// Formats the events in ShiViz's default input format.
fn show_list(reply: &EventsReply) -> String {
    let line = |event: &Event| {
        let clock = serde_json::to_string(&event.clock).expect("a clock encodes");
        format!("{}\n{} {clock}\n", event.text, event.host)
    };
    reply.events.iter().map(line).collect()
}

/// A request to compare two events, each given as `host:number`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OrderRequest {
    /// The log.
    pub log: String,
    /// An event, such as `web:3`: the host, and that host's entry in the event's clock.
    pub first: String,
    /// The event to compare it with.
    pub second: String,
}

/// The causal order of two events.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OrderReply {
    /// `before` (the first may have caused the second), `after`, `same`, or `concurrent` (neither can have caused the
    /// other).
    pub order: String,
}

async fn order(context: RequestContext<'_>, request: OrderRequest) -> HandlerResult<OrderReply> {
    let first = event(&context, &request.log, &request.first).await?;
    let second = event(&context, &request.log, &request.second).await?;
    let order = match first.clock.partial_cmp(&second.clock) {
        Some(std::cmp::Ordering::Less) => "before",
        Some(std::cmp::Ordering::Greater) => "after",
        Some(std::cmp::Ordering::Equal) => "same",
        None => "concurrent",
    };
    Ok(TypedResponse::from(OrderReply {
        order: order.to_owned(),
    }))
}

async fn event(context: &RequestContext<'_>, log: &str, name: &str) -> Result<Event, Problem> {
    let parts = name.rsplit_once(':');
    let parts = parts.and_then(|(host, number)| Some((host.to_owned(), number.parse().ok()?)));
    let (host, number): (String, u64) = parts.ok_or_else(|| {
        Problem::bad_request(format!(
            "invalid event `{name}`: expected a host and a number, such as web:3"
        ))
    })?;
    let log = log.to_owned();
    let read = move |reader: Reader<'_>| events::find(reader, &log, &host, number);
    let found = context
        .backend
        .read_tables(Consistency::Linearizable, read)
        .await?;
    found.ok_or_else(|| Problem::new(P::NotFound, format!("event {name} not found in the log")))
}
