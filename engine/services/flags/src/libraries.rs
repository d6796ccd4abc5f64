//! The endpoints from which Unleash and GrowthBook client libraries fetch features to evaluate locally.
//!
//! Each library receives only the flags that it evaluates the same way as the server. The set is selected by Unleash's
//! `project` or GrowthBook's client key.

use crate::{
    api::live,
    audience::{News, listen},
    ofrep::{self, finish, operation, selected, tagged},
};
use holdfast_api::{
    Problem, ProblemKind, Query, ReplyBody,
    events::last_event_id,
    table::{Call, Path},
};
use holdfast_flags::Library;
use http::{HeaderValue, Method, Response, StatusCode};
use serde_json::Value;

/// The paths of all third-party protocols.
pub const PATHS: &[Path] = &[
    ofrep::ONE,
    ofrep::ALL,
    ofrep::EVENTS,
    Path {
        template: "/api/client/features",
        operations: &[operation("unleashFeatures", Method::GET, |call| {
            Box::pin(unleash(call))
        })],
        ..PATH
    },
    Path {
        template: "/api/client/register",
        operations: &[operation("unleashRegister", Method::POST, |call| {
            Box::pin(taken(call))
        })],
        ..PATH
    },
    Path {
        template: "/api/client/metrics",
        operations: &[operation("unleashMetrics", Method::POST, |call| {
            Box::pin(taken(call))
        })],
        ..PATH
    },
    Path {
        template: "/api/features/{set}",
        operations: &[operation("growthbookFeatures", Method::GET, |call| {
            Box::pin(growthbook(call))
        })],
        ..PATH
    },
    Path {
        template: "/sub/{set}",
        operations: &[operation("growthbookEvents", Method::GET, |call| {
            Box::pin(growthbook_events(call))
        })],
        ..PATH
    },
];

const PATH: Path = Path {
    template: "",
    label: "flags-libraries",
    parameters: &[],
    operations: &[],
};

async fn unleash(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let mut query = Query::parse(call.head.uri.query())?;
    let project = query.text("project")?;
    let prefix = query.text("namePrefix")?;
    finish(query)?;

    let headers = &call.head.headers;
    let name = selected(headers, project.as_deref().unwrap_or_default());
    call.check_name(name)?;
    let set = live(call.parts).set(name, None).await?;
    let text = &set.written(Library::Unleash).text;
    let text = prefix.map_or_else(|| text.clone(), |prefix| with_prefix(text, &prefix));
    Ok(tagged(headers, text))
}

/// Keeps the features of Unleash whose names start with `prefix`.
fn with_prefix(text: &str, prefix: &str) -> String {
    let mut file: Value = serde_json::from_str(text).expect("it was written as JSON");
    if let Some(features) = file["features"].as_array_mut() {
        features.retain(|feature| {
            feature["name"]
                .as_str()
                .is_some_and(|name| name.starts_with(prefix))
        });
    }
    file.to_string()
}

/// Accepts and discards the registrations and usage metrics of Unleash clients.
async fn taken(_: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let mut reply = Response::new(ReplyBody::Full(None));
    *reply.status_mut() = StatusCode::ACCEPTED;
    Ok(reply)
}

async fn growthbook(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    finish(Query::parse(call.head.uri.query())?)?;
    let name = String::from_utf8_lossy(&call.path.get("set")).into_owned();
    call.check_name(&name)?;
    let set = live(call.parts).set(&name, None).await?;
    let text = set.written(Library::GrowthBook).text.clone();
    let mut reply = tagged(&call.head.headers, text);
    let headers = reply.headers_mut();
    headers.insert("x-sse-support", HeaderValue::from_static("enabled"));
    Ok(reply)
}

async fn growthbook_events(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    finish(Query::parse(call.head.uri.query())?)?;
    let name = String::from_utf8_lossy(&call.path.get("set")).into_owned();
    call.check_name(&name)?;
    // Browsers never reconnect after an error response, so a transient failure must not produce one.
    if let Err(problem) = live(call.parts).set(&name, None).await
        && problem.kind == ProblemKind::NotFound
    {
        return Err(problem);
    }
    let news = News {
        name: Some("features-updated"),
        data: |_| String::new(),
    };
    // The set may have changed since the client fetched its features, so a new stream starts with one notification.
    let known = last_event_id(&call.head.headers)?.unwrap_or(0);
    listen(live(call.parts), name, known, news)
}
