//! Reads through flagd's gRPC services.

use super::{
    exports,
    model::{Format, evaluate, flags, values::text},
    observation::{Observation, Query, expect_result},
    transport::NodeClient,
};
use holdfast_harness::{
    expect::{Checked, expect_equal},
    protobuf::{Field, decode_map, encode_struct, field, fields, find},
};
use holdfast_sim::draw::SeededRng;
use serde_json::{Value, json};

pub(super) const SYNC_FLAGS: &str = "/flagd.sync.v1.FlagSyncService/SyncFlags";

const OK: u16 = 0;
const UNKNOWN: u16 = 2;
const INVALID_ARGUMENT: u16 = 3;
const NOT_FOUND: u16 = 5;

/// A method that resolves flags of one type.
struct Resolver {
    /// The method's path in versions 1 and 2 of the service.
    paths: [&'static str; 2],
    accepts: fn(&Value) -> bool,
    decode: fn(Field<'_>) -> Value,
}

macro_rules! resolver {
    ($method:literal, $accepts:expr, $decode:expr) => {
        Resolver {
            paths: [
                concat!("/flagd.evaluation.v1.Service/", $method),
                concat!("/flagd.evaluation.v2.Service/", $method),
            ],
            accepts: $accepts,
            decode: $decode,
        }
    };
}

static RESOLVERS: [Resolver; 5] = [
    resolver!("ResolveBoolean", Value::is_boolean, |field| field.boolean()),
    resolver!("ResolveObject", Value::is_object, |field| field.object()),
    resolver!("ResolveFloat", Value::is_number, |field| field.double()),
    resolver!("ResolveInt", Value::is_i64, |field| json!(
        field.bits.cast_signed()
    )),
    resolver!("ResolveString", Value::is_string, |field| field.string()),
];

pub(super) async fn resolve(
    client: &NodeClient,
    rng: &mut SeededRng,
    query: Query,
) -> Option<Observation> {
    let resolver = match query.flag {
        _ if rng.chance(0.3) => rng.pick(&RESOLVERS),
        "banner" | "checkout" => &RESOLVERS[0],
        "layout" => &RESOLVERS[1],
        "ratio" => &RESOLVERS[2],
        "team/limit" => &RESOLVERS[3],
        _ => &RESOLVERS[4],
    };
    let is_v2 = rng.chance(0.5);
    let request = [
        field(1, query.flag.as_bytes()),
        field(2, &encode_struct(&query.context)),
    ]
    .concat();
    let result = client
        .grpc(&query.set, resolver.paths[usize::from(is_v2)], &request)
        .await?;

    let (status, reply) = split(result);
    let actual = json!({
        "value": find(&reply, 1).map(resolver.decode),
        "reason": find(&reply, 2).map(Field::string),
        "variant": find(&reply, 3).map(Field::string),
    });
    Some(
        Observation::new(version(&reply, 4), move |file| {
            let expected = file.and_then(|file| evaluate(file, query.flag, &query.context));
            let Some(expected) = expected else {
                return expect_status(query.flag, NOT_FOUND, status);
            };
            let expected_status = match &expected["value"] {
                _ if expected["reason"] == "ERROR" => UNKNOWN,
                // In version 1, only an error makes a client use its own default.
                Value::Null if !is_v2 => NOT_FOUND,
                value if !value.is_null() && !(resolver.accepts)(value) => INVALID_ARGUMENT,
                _ => OK,
            };
            expect_status(query.flag, expected_status, status)?;
            if status != OK {
                return Ok(());
            }
            expect_result(file, query.flag, &query.context, &expected, &actual)
        })
        .needing_version(status == OK),
    )
}

pub(super) async fn resolve_all(client: &NodeClient, query: Query) -> Option<Observation> {
    let request = field(1, &encode_struct(&query.context));
    let result = client
        .grpc(
            &query.set,
            "/flagd.evaluation.v1.Service/ResolveAll",
            &request,
        )
        .await?;

    let (status, reply) = split(result);
    let results = decode_map(&reply, decode_any_flag);
    Some(
        Observation::new(version(&reply, 2), move |file| {
            expect_status(
                "the set",
                if file.is_some() { OK } else { NOT_FOUND },
                status,
            )?;
            let Some(file) = file else { return Ok(()) };
            for key in flags(file).keys() {
                let mut expected = evaluate(file, key, &query.context).unwrap_or_default();
                if expected["value"].is_null() {
                    expected = json!({"value": null, "reason": null});
                }
                expect_result(Some(file), key, &query.context, &expected, &results[key])?;
            }
            Ok(())
        })
        .needing_version(status == OK),
    )
}

pub(super) async fn fetch(client: &NodeClient, query: Query) -> Option<Observation> {
    // The selector in the request takes precedence over the header.
    let request = field(2, query.set.as_bytes());
    let result = client
        .grpc(
            "other",
            "/flagd.sync.v1.FlagSyncService/FetchAllFlags",
            &request,
        )
        .await?;

    Some(observe_definition(result, query.samples))
}

/// For a message of the sync service, or its error.
pub(super) fn observe_definition(result: Result<Vec<u8>, u16>, samples: Vec<Value>) -> Observation {
    let (status, reply) = split(result);
    let mut export = decode_definition(&reply);
    // flagd's evaluators ignore what remains of a file in another format.
    if let Some(members) = export.as_object_mut() {
        members.remove("features");
    }
    Observation::new(None, move |file| {
        expect_status(
            "the set",
            if file.is_some() { OK } else { NOT_FOUND },
            status,
        )?;
        file.map_or(Ok(()), |file| {
            expect_equal(
                "answers",
                "whether there is a file",
                true,
                export.is_object(),
            )?;
            exports::check(file, Format::Flagd, &export, "", &samples)
        })
    })
}

/// Returns the flag file in a message of the sync service.
pub(super) fn decode_definition(message: &[u8]) -> Value {
    let definition = find(message, 1).map(Field::string).unwrap_or_default();
    serde_json::from_str(&text(&definition)).unwrap_or_default()
}

fn decode_any_flag(message: &[u8]) -> Value {
    let members = fields(message).map(|field| match field.number {
        1 => ("reason", field.string()),
        2 => ("variant", field.string()),
        3 => ("value", field.boolean()),
        4 => ("value", field.string()),
        5 => ("value", field.double()),
        6 => ("value", field.object()),
        _ => ("metadata", field.object()),
    });
    members.collect()
}

fn split(result: Result<Vec<u8>, u16>) -> (u16, Vec<u8>) {
    result.map_or_else(|status| (status, Vec::new()), |reply| (OK, reply))
}

fn version(reply: &[u8], metadata_field: u64) -> Option<u64> {
    find(reply, metadata_field)?.object()["flagSetVersion"].as_u64()
}

fn expect_status(subject: &str, expected: u16, actual: u16) -> Checked {
    expect_equal(
        "answers",
        format_args!("the gRPC status for {subject}"),
        expected,
        actual,
    )
}
