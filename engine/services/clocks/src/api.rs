//! The operations for clients: keys with siblings, and logs of events.

use crate::{
    Clocks, Command, Event, Outcome, Refusal, Stored, Values,
    conditional::Conditional,
    events::{self, Place},
    riak,
    service::{self, values},
};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use holdfast_api::{
    Answer, Asked, Consistency, HandlerResult, Problem, ProblemKind as P, Scope,
    backend::{COMMAND, READ},
    operations,
    page::{ListRequest, Position},
    table::{Operation, Reply, Service},
    time, typed_paths,
};
use holdfast_causality::{Clock, token};
use holdfast_tables::Reader;
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::fmt::Write;

holdfast_api::export_service!(DEFINITION);

const DEFINITION: Service = Service {
    name: "clocks",
    about: "Keys that keep concurrent writes beside each other, and events with their vector clocks. A write replaces the \
            values that its author has read, as its `context` says, and no others.",
    paths: typed_paths!("clocks":
        Keys;
        Get, Put, Resolve, Delete;
        List, Record;
        Order;
    ),
    foreign: riak::PATHS,
    tables: Some(|services, planted| {
        let clocks = Clocks {
            mutant: planted.get(),
        };
        services
            .with(clocks)
            .with(Conditional(clocks))
            .coupled(&["clocks", "clocks-conditional"])
    }),
    ..Service::BARE
};

/// The scope of reads.
pub const READS: Scope = Scope::new("clocks:read");
/// The scope of changes.
pub const WRITES: Scope = Scope::new("clocks:write");

impl Position for Place {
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
    /// Their names.
    pub keys: Vec<String>,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

operations! {
    /// Lists the keys that have values.
    Keys: ListRequest => KeysReply, at "/v1/clocks/keys", by keys,
        Operation::read::<Self>("clocksKeys", READS, "List the keys", "A page of keys.")
            .refusing(&[&[P::InvalidCursor], READ])
            .verb("keys", &[]);

    /// Reads the values of a key.
    Get: GetRequest => KeyReply, at "/v1/clocks/keys/{+key}", by get,
        Operation::read::<Self>("clocksGet", READS, "Read the values of a key", "The values.")
            .verb("get", &[]),
        show: show_get;

    /// Writes a value.
    Put: PutRequest => WrittenReply, at Get::PATH, by put,
        Operation::change::<Self>(
            Method::PUT,
            "clocksPut",
            WRITES,
            "Write a value; it replaces those that its author has read",
            Reply::json::<WrittenReply>("It is written."),
        )
        .with_body::<Self>("The value, and what its author has read.")
        .refusing(&[&[P::QuotaReached], COMMAND])
        .verb("put", &[("value", "")]);

    /// Deletes the values that the author has read.
    Delete: DeleteRequest => WrittenReply, at Get::PATH, by delete,
        Operation::change::<Self>(
            Method::DELETE,
            "clocksDelete",
            WRITES,
            "Delete the values that were read",
            Reply::json::<WrittenReply>("They are deleted."),
        )
        .verb("delete", &[]);

    /// Replaces the values of a key by one.
    Resolve: ResolveRequest => WrittenReply, at Get::PATH, by handle_resolve,
        Operation::change::<Self>(
            Method::POST,
            "clocksResolve",
            WRITES,
            "Replace the values of a key by one",
            Reply::json::<WrittenReply>("Values that are written meanwhile stay."),
        )
        .with_body::<Self>("The rule.")
        .refusing(&[&[P::NotFound, P::WrongStatus], READ, COMMAND])
        .verb("resolve", &[("rule", "")]);

    /// Adds events to a log.
    Record: RecordRequest => RecordedReply, at "/v1/clocks/logs/{log}/events", by record,
        Operation::change::<Self>(
            Method::POST,
            "clocksRecord",
            WRITES,
            "Add events of another system, with their vector clocks",
            Reply::json::<RecordedReply>("They are recorded."),
        )
        .with_body::<Self>("The events, in any order.")
        .refusing(&[&[P::WrongStatus], COMMAND])
        .verb("record", &[("events", "")]);

    /// Lists the events of a log.
    List: EventsRequest => EventsReply, at Record::PATH, by list,
        Operation::read::<Self>(
            "clocksEvents",
            READS,
            "List the events of a log, each after its causes",
            "A page of events.",
        )
        .refusing(&[&[P::InvalidCursor], READ])
        .verb("log", &[]),
        show: show_list;

    /// Says whether one event can have caused another.
    Order: OrderRequest => OrderReply, at "/v1/clocks/logs/{log}/order", by order,
        Operation::read::<Self>(
            "clocksOrder",
            READS,
            "Say whether one event can have caused another",
            "Their order.",
        )
        .refusing(&[&[P::NotFound], READ])
        .verb("order", &[("first", ""), ("second", "")]);
}

async fn keys(asked: Asked<'_>, request: ListRequest) -> HandlerResult<KeysReply> {
    let read = |reader: Reader<'_>, from: Option<KeyPosition>, limit| {
        let after = from.map_or_else(String::new, |KeyPosition(key)| key);
        service::keys(reader, &after, limit)
    };
    let position = |key: &String| KeyPosition(key.clone());
    let found = asked
        .list(&request, service::MAX_KEYS, read, position)
        .await?;
    let (keys, next) = found;
    let reply = KeysReply {
        keys,
        next: next.clone(),
    };
    Ok(Answer::from(reply).then(next))
}

/// Names a key.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GetRequest {
    /// The key.
    pub key: String,
    /// `linearizable` sees every write that was acknowledged before the read began; `stale` sees what the node asked has.
    #[serde(default)]
    pub consistency: Consistency,
}

/// The values of a key.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct KeyReply {
    /// One value, or several that were written without knowledge of each other. None when the key is not there.
    pub values: Vec<ValueReply>,
    /// Says what was read. A write that sends it back replaces these values.
    pub context: String,
}

/// A value.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ValueReply {
    /// The value: text, or base64 where `is_base64` says so.
    pub value: String,
    /// Whether `value` is base64, because it is no text.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_base64: bool,
    /// Its media type.
    pub content_type: String,
    /// When it was written.
    #[schemars(extend("format" = "date-time"))]
    pub written_at: String,
}

async fn get(asked: Asked<'_>, request: GetRequest) -> HandlerResult<KeyReply> {
    let found = read(&asked, &request.key, request.consistency).await?;
    let values = found.values().iter().map(|(_, stored)| told(stored));
    Ok(Answer::from(KeyReply {
        values: values.collect(),
        context: token::encode(request.key.as_bytes(), &found.context()),
    }))
}

fn show_get(reply: &KeyReply) -> String {
    let mut text: String = reply
        .values
        .iter()
        .map(|one| format!("{}\n", one.value))
        .collect();
    let _ = writeln!(text, "context {}", reply.context);
    text
}

async fn read(asked: &Asked<'_>, key: &str, consistency: Consistency) -> Result<Values, Problem> {
    let key = key.to_owned();
    let read = move |reader: Reader<'_>| values(reader, &key);
    asked.backend.read_tables(consistency, read).await
}

fn told(stored: &Stored) -> ValueReply {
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
    /// The value: text, or base64 where `is_base64` says so.
    pub value: String,
    /// Whether `value` is base64.
    #[serde(default)]
    pub is_base64: bool,
    /// Its media type, `text/plain` unless said otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    /// The `context` of a read. Without it the value is added beside those that are there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
}

/// What a write has led to.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct WrittenReply {
    /// How many values the key has now.
    pub count: u64,
    /// The context of a write that replaces this value. Where there are others that the author has not read, it is absent: read
    /// the key first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
}

async fn put(asked: Asked<'_>, request: PutRequest) -> HandlerResult<WrittenReply> {
    let bytes = match request.is_base64 {
        true => BASE64.decode(&request.value),
        false => Ok(request.value.into_bytes()),
    };
    let bytes = bytes.map_err(|error| Problem::bad_request(format!("value: {error}")))?;
    let value = Stored {
        bytes,
        content_type: request.content_type.unwrap_or("text/plain".to_owned()),
        headers: Vec::new(),
        written_at: 0,
    };
    let context = context(&request.key, request.context.as_deref())?;
    write(asked, request.key, context, Some(value)).await
}

/// Reads the context that a client sends back.
pub(crate) fn context(key: &str, token: Option<&str>) -> Result<Clock<u64>, Problem> {
    let Some(token) = token else {
        return Ok(Clock::default());
    };
    let context = token::decode(key.as_bytes(), token);
    context.map_err(|error| Problem::bad_request(error.to_string()).with("field", "context"))
}

async fn write(
    asked: Asked<'_>,
    key: String,
    context: Clock<u64>,
    value: Option<Stored>,
) -> Result<Answer<WrittenReply>, Problem> {
    let name = key.clone();
    // The author knows of no others than this one.
    let known = u64::from(value.is_some());
    let command = match value {
        None => Command::Delete { key, context },
        Some(value) => Command::Put {
            key,
            context,
            value,
            is_new: false,
        },
    };
    let carried = asked.propose::<Clocks>(&command).await?;
    let Outcome::Key { values, context } = carried.outcome.map_err(refusal)? else {
        unreachable!("a write of a key");
    };
    let reply = WrittenReply {
        count: values,
        context: (values <= known).then(|| token::encode(name.as_bytes(), &context)),
    };
    Ok(Answer::from(reply).replayed(carried.replayed))
}

/// Names the values to delete.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DeleteRequest {
    /// The key.
    pub key: String,
    /// The `context` of a read: the values that it gave are deleted, and no newer ones.
    pub context: String,
}

async fn delete(asked: Asked<'_>, request: DeleteRequest) -> HandlerResult<WrittenReply> {
    let context = context(&request.key, Some(&request.context))?;
    write(asked, request.key, context, None).await
}

/// How several values become one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Rule {
    /// The one that was written last.
    LastWriter,
    /// A JSON list of all.
    KeepAll,
    /// A JSON list of what any of them lists, each item once.
    Union,
    /// The greatest number, or the last text in the order of the alphabet.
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

async fn handle_resolve(asked: Asked<'_>, request: ResolveRequest) -> HandlerResult<WrittenReply> {
    let found = read(&asked, &request.key, Consistency::Linearizable).await?;
    let all: Vec<&Stored> = found.values().iter().map(|(_, stored)| stored).collect();
    let value = request.rule.resolve(&all)?;
    write(asked, request.key, found.context(), Some(value)).await
}

impl Rule {
    /// Makes one value of several, in the order in which they were written.
    ///
    /// # Errors
    /// When a list cannot hold a value because it is no text.
    pub fn resolve(self, all: &[&Stored]) -> Result<Stored, Problem> {
        let none = || Problem::new(P::NotFound, "the key has no value");
        let last = (*all.last().ok_or_else(none)?).clone();
        if all.len() == 1 || self == Rule::LastWriter {
            return Ok(last);
        }
        if self == Rule::Greatest {
            let number = |one: &Stored| {
                std::str::from_utf8(&one.bytes)
                    .ok()?
                    .trim()
                    .parse::<f64>()
                    .ok()
            };
            let numbers = all.iter().filter(|one| number(one).is_some()).count();
            if numbers != 0 && numbers != all.len() {
                let why = "some values are numbers and others are not, so none is the greatest";
                return Err(Problem::new(P::WrongStatus, why));
            }
            let greatest = all.iter().max_by(|a, b| {
                let numbers = number(a).partial_cmp(&number(b));
                let order = numbers.unwrap_or(std::cmp::Ordering::Equal);
                order.then_with(|| a.bytes.cmp(&b.bytes))
            });
            return Ok((*greatest.expect("there are several")).clone());
        }
        let mut list: Vec<String> = Vec::new();
        for one in all {
            let no_text = |_| Problem::bad_request("a value is no text, and no list can hold it");
            let text = std::str::from_utf8(&one.bytes).map_err(no_text)?;
            // What is JSON stays as it is written.
            let items = serde_json::from_str::<Vec<&RawValue>>(text);
            let is_json = one.content_type.starts_with("application/json") || items.is_ok();
            let whole = match serde_json::from_str::<&RawValue>(text) {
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
                _ if self == Rule::Union && list.contains(&whole) => {}
                _ => list.push(whole),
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
    /// The log. It begins with its first event.
    pub log: String,
    /// The events. One that the log has already is left out.
    pub events: Vec<Event>,
}

/// How many events were added.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct RecordedReply {
    /// How many were new.
    pub added: u64,
}

async fn record(asked: Asked<'_>, request: RecordRequest) -> HandlerResult<RecordedReply> {
    let RecordRequest { log, events } = request;
    let carried = asked
        .propose::<Clocks>(&Command::Record { log, events })
        .await?;
    let Outcome::Recorded(added) = carried.outcome.map_err(refusal)? else {
        unreachable!("events of a log");
    };
    Ok(Answer::from(RecordedReply { added }).replayed(carried.replayed))
}

/// Names a log and a page of it.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EventsRequest {
    /// The log.
    pub log: String,
    /// At most so many events; 0 for as many as the node allows.
    #[serde(default)]
    pub limit: u64,
    /// Go on from there: the `next` of the page before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
    /// `linearizable` sees every write that was acknowledged before the read began; `stale` sees what the node asked has.
    #[serde(default)]
    pub consistency: Consistency,
}

/// A page of events.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct EventsReply {
    /// The events, each after its causes.
    pub events: Vec<Event>,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

async fn list(asked: Asked<'_>, request: EventsRequest) -> HandlerResult<EventsReply> {
    let page = ListRequest {
        limit: request.limit,
        cursor: request.cursor,
        consistency: request.consistency,
    };
    let read =
        move |reader: Reader<'_>, from, limit| events::list(reader, &request.log, from, limit);
    let found = asked.list(&page, events::MAX_PAGE, read, Place::of).await?;
    let (events, next) = found;
    let reply = EventsReply {
        events,
        next: next.clone(),
    };
    Ok(Answer::from(reply).then(next))
}

/// The format that ShiViz reads by default.
fn show_list(reply: &EventsReply) -> String {
    let line = |event: &Event| {
        let clock = serde_json::to_string(&event.clock).expect("a clock encodes");
        format!("{}\n{} {clock}\n", event.text, event.host)
    };
    reply.events.iter().map(line).collect()
}

/// Names two events, each as `host:number`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OrderRequest {
    /// The log.
    pub log: String,
    /// An event, such as `web:3`: the host, and its own entry in the event's clock.
    pub first: String,
    /// Another event.
    pub second: String,
}

/// How two events are ordered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OrderReply {
    /// `before` (the first may have caused the second), `after`, `same`, or `concurrent` (neither can have caused the
    /// other).
    pub order: String,
}

async fn order(asked: Asked<'_>, request: OrderRequest) -> HandlerResult<OrderReply> {
    let first = event(&asked, &request.log, &request.first).await?;
    let second = event(&asked, &request.log, &request.second).await?;
    let order = match first.clock.partial_cmp(&second.clock) {
        Some(std::cmp::Ordering::Less) => "before",
        Some(std::cmp::Ordering::Greater) => "after",
        Some(std::cmp::Ordering::Equal) => "same",
        None => "concurrent",
    };
    Ok(Answer::from(OrderReply {
        order: order.to_owned(),
    }))
}

async fn event(asked: &Asked<'_>, log: &str, name: &str) -> Result<Event, Problem> {
    let parts = name.rsplit_once(':');
    let parts = parts.and_then(|(host, number)| Some((host.to_owned(), number.parse().ok()?)));
    let (host, number): (String, u64) = parts.ok_or_else(|| {
        Problem::bad_request(format!(
            "`{name}` is no event; write a host and a number, such as web:3"
        ))
    })?;
    let log = log.to_owned();
    let read = move |reader: Reader<'_>| events::find(reader, &log, &host, number);
    let found = asked
        .backend
        .read_tables(Consistency::Linearizable, read)
        .await?;
    found.ok_or_else(|| Problem::new(P::NotFound, format!("the log has no event {name}")))
}

/// Turns the service's refusal into a problem document.
pub(crate) fn refusal(refusal: Refusal) -> Problem {
    let kind = match &refusal {
        Refusal::Invalid { .. } => P::BadRequest,
        Refusal::Exists => P::PreconditionFailed,
        Refusal::TooManyValues => P::QuotaReached,
        Refusal::OtherEvent { .. } => P::WrongStatus,
    };
    Problem::new(kind, refusal.to_string())
}
