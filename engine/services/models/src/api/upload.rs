//! The operation that uploads a new version.

use super::{WRITE_PROBLEMS, WRITES, body, changes::check_percent};
use crate::{Server, upload::Upload};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use holdfast_api::{
    Problem, Query, ReplyBody,
    call::{decode, json_reply, note_replay},
    percent_encode,
    table::{
        Access, BodyLimit, Call, Content, Effect, Head, Kind, Operation, Parameter,
        ParameterLocation, Path, Reply, RequestBody,
    },
};
use holdfast_inference::rest::read_examples;
use holdfast_models_state::{
    apply::Placing,
    record::{Changed, Role},
};
use holdfast_tensor::Named;
use http::{Method, Response, header};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// Returns the path to which the versions of a model are posted.
pub fn versions_path(name: &str) -> String {
    format!(
        "/v1/models/{}/versions",
        percent_encode(name.as_bytes()).replace('/', "%2F")
    )
}

/// A JSON upload: an ONNX file with its golden examples, sample and columns.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Package {
    /// The model file in base64: ONNX, XGBoost or LightGBM.
    pub onnx: String,
    /// `inputs` and their expected `outputs`, as Open Inference Protocol tensors.
    pub golden: Option<Box<RawValue>>,
    /// `inputs` with rows of the training data.
    pub sample: Option<Box<RawValue>>,
    /// The names of the features in order.
    #[serde(default)]
    pub columns: Vec<String>,
}

pub(super) const PATHS: &[Path] = &[Path {
    template: "/v1/models/{name}/versions",
    label: "models",
    parameters: &[Parameter {
        name: "name",
        location: ParameterLocation::Path,
        kind: Kind::Text,
        about: "The model name. The model is created with its first version.",
    }],
    operations: &[Operation {
        method: Method::POST,
        head: Head::No,
        id: "modelsAdd",
        summary: "Validate a model file, store it on all nodes, and publish it as a version",
        access: Access::Scope(WRITES),
        effect: Effect::Change,
        parameters: &[
            Parameter::query(
                "role",
                Kind::Choice(&["live", "canary", "shadow", "none"]),
                "The initial role of the version. Defaults to live.",
            ),
            Parameter::query(
                "percent",
                Kind::Text,
                "The percentage of requests. Required for a canary; defaults to 100 for a shadow.",
            ),
            Parameter::query(
                "force",
                Kind::Switch,
                "Make the version live even if its inputs or outputs differ from those of the live version.",
            ),
            Parameter::query(
                "runtime",
                Kind::Text,
                "`exact`, `onnxruntime` or `rten`. Defaults to the first of these that can run the file, unless `exact` is much slower than the next.",
            ),
            Parameter::query(
                "tolerance",
                Kind::Text,
                "The absolute or relative tolerance for the golden outputs. Defaults to 1e-5.",
            ),
        ],
        types: None,
        request: Some(RequestBody {
            content: Content::Bytes,
            limit: BodyLimit::Stream("models.file_bytes"),
            about: "The ONNX, XGBoost or LightGBM file or, as application/json, an object with base64-encoded `onnx` and optional `golden`, \
             `sample` and `columns`.",
        }),
        reply: Reply::json::<Changed>("The model and its version."),
        errors: WRITE_PROBLEMS,
        run: |call| Box::pin(add(call)),
    }],
}];

fn number(query: &mut Query, name: &'static str) -> Result<Option<f64>, Problem> {
    let read = |text: String| {
        let number = text
            .trim_end_matches('%')
            .parse()
            .ok()
            .filter(|number: &f64| *number >= 0.0);
        number.ok_or_else(|| {
            Problem::bad_request(format!(
                "{name} must be a non-negative number, not `{text:.100}`"
            ))
        })
    };
    query.text(name)?.map(read).transpose()
}

fn placing(query: &mut Query) -> Result<Placing, Problem> {
    let role = query
        .text("role")?
        .map(|role| serde_json::from_value(role.into()));
    let role = role
        .transpose()
        .map_err(|_| Problem::bad_request("role must be live, canary, shadow or none"))?;
    let role = role.unwrap_or_default();
    let is_forced = query.switch("force")?;
    let percent = match (role, number(query, "percent")?) {
        (Role::Canary, None) => return Err(Problem::bad_request("a canary requires `percent`")),
        (Role::Live | Role::None, Some(_)) => {
            return Err(Problem::bad_request(
                "`percent` requires role=canary or role=shadow",
            ));
        }
        (_, percent) => check_percent(percent.unwrap_or(100.0))?,
    };
    Ok(Placing {
        role,
        percent,
        is_forced,
    })
}

fn unpack(json: &[u8]) -> Result<Upload, Problem> {
    type Examples = Option<(Vec<Named>, Vec<Named>)>;
    let Package {
        onnx,
        golden,
        sample,
        columns,
    } = decode(json)?;
    let examples = |label: &str, json: Option<Box<RawValue>>| -> Result<Examples, Problem> {
        let read = json
            .map(|json| read_examples(json.get().as_bytes()))
            .transpose();
        read.map_err(|malformed| Problem::bad_request(format!("{label}: {malformed}")))
    };
    let file = BASE64
        .decode(onnx.replace(['\r', '\n'], ""))
        .map_err(|_| Problem::bad_request("onnx: invalid base64"))?;
    Ok(Upload {
        file: file.into(),
        golden: examples("golden", golden)?,
        sample: examples("sample", sample)?.map(|(inputs, _)| inputs),
        columns,
        ..Upload::default()
    })
}

async fn add(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let server = Server::of(call.parts)?;
    let mut query = Query::parse(call.head.uri.query())?;
    let placement = placing(&mut query)?;
    let runtime = query.text("runtime")?;
    let tolerance = number(&mut query, "tolerance")?;
    query.finish()?;
    let media_type = call.head.headers.get(header::CONTENT_TYPE);
    let declares_json =
        media_type.is_some_and(|value| value.as_bytes().starts_with(b"application/json"));
    let max_bytes = server.section.file_bytes;
    let limit = if declares_json {
        max_bytes / 3 * 4 + server.section.request_bytes
    } else {
        max_bytes
    };
    let bytes = body(&mut call, limit, "models.file_bytes").await?;
    // The file is parsed and loaded for a trial run.
    call.reserve(3 * bytes.len() as u64).await?;
    let caller = call.caller(&bytes)?;
    let name = String::from_utf8_lossy(&call.path.get("name")).into_owned();
    // An ONNX file starts with the byte 8.
    let upload =
        if declares_json && bytes.first() != Some(&8) && !holdfast_boosters::is_native(&bytes) {
            server.host.blocking(move |_| unpack(&bytes)).await?
        } else {
            Upload {
                file: bytes,
                ..Upload::default()
            }
        };
    let (changed, is_replayed) = server
        .add(
            caller,
            &name,
            Upload {
                runtime,
                tolerance,
                ..upload
            },
            placement,
            0,
        )
        .await?;
    let mut response = json_reply(&changed);
    note_replay(&mut response, is_replayed);
    Ok(response)
}
