//! Operations that read the prediction log.

use super::reads::{on_server, reading};
use crate::insight::{DriftVerdict, OutputAgreement, PredictionExplanation};
use crate::{
    Drift, Prediction, Repeated, Server, Shadowing,
    watch::{Filter, ROWS},
};
use holdfast_api::{Problem, operations, show};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

const MAX_LISTED: usize = 1_000;
const MAX_ROWS: usize = 100_000;

/// A query for logged predictions.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ModelLogRequest")]
pub struct LogRequest {
    /// The model name.
    pub name: String,
    /// List only predictions made by this version.
    pub version: Option<String>,
    /// List only predictions with this request ID.
    pub request: Option<String>,
    /// List only predictions before this one, such as the last one of the previous page.
    pub before: Option<String>,
    /// The maximum number of predictions, up to 1,000; defaults to 20. Fewer are returned if they are large.
    pub last: Option<usize>,
}

/// A list of logged predictions.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelLog")]
pub struct Logged {
    /// The predictions, newest first. Predictions from different nodes may be out of order by up to 250 ms.
    pub items: Vec<Prediction>,
}

/// A request that identifies a prediction.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ModelPredictionName")]
pub struct PredictionName {
    /// The model name.
    pub name: String,
    /// The prediction ID from the inference response.
    pub prediction: String,
}

/// A request to rerun a prediction.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ModelRepeatRequest")]
pub struct RepeatRequest {
    /// The model name.
    pub name: String,
    /// The prediction ID from the inference response.
    pub prediction: String,
    /// Use this version instead of the one that made the prediction.
    pub version: Option<String>,
}

/// A request to explain a prediction.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ModelExplainRequest")]
pub struct ExplainRequest {
    /// The model name.
    pub name: String,
    /// The prediction ID from the inference response.
    pub prediction: String,
    /// The one-based row to explain; defaults to the first.
    pub row: Option<usize>,
    /// The output or class to explain; defaults to the largest value of the first float output, such as the most
    /// probable class.
    pub output: Option<String>,
}

/// The contribution of each feature to a prediction.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelExplained")]
pub struct Explained {
    /// The source of the background rows: `sample`, or `log` (the most recent rows) for a version without a sample.
    pub background: String,
    /// The explanation.
    #[serde(flatten)]
    pub explanation: PredictionExplanation,
}

/// A request to compare recent predictions with the training sample.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ModelDriftRequest")]
pub struct DriftRequest {
    /// The model name.
    pub name: String,
    /// The version; defaults to the live one.
    pub version: Option<String>,
    /// The approximate number of recent rows to compare; defaults to 2,000.
    pub rows: Option<usize>,
}

/// A request to compare the outputs of a shadow with the served ones.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ModelCompareRequest")]
pub struct CompareRequest {
    /// The model name.
    pub name: String,
    /// The approximate number of recent rows to compare; defaults to 2,000.
    pub rows: Option<usize>,
}

fn bounded(label: &str, value: Option<usize>, usual: usize, max: usize) -> Result<usize, Problem> {
    Some(value.unwrap_or(usual))
        .filter(|count| (1..=max).contains(count))
        .ok_or_else(|| Problem::bad_request(format!("{label} must be between 1 and {max}")))
}

async fn log(server: &Server, request: LogRequest) -> Result<Logged, Problem> {
    let filter = Filter {
        limit: bounded("last", request.last, 20, MAX_LISTED)?,
        before: request.before.map(|id| id.parse()).transpose()?,
        version: request.version,
        request: request.request,
    };
    Ok(Logged {
        items: server.predictions(&request.name, filter).await?,
    })
}

async fn get(server: &Server, request: PredictionName) -> Result<Prediction, Problem> {
    server
        .prediction(&request.name, request.prediction.parse()?)
        .await
}

async fn repeat(server: &Server, request: RepeatRequest) -> Result<Repeated, Problem> {
    server
        .repeat(&request.name, request.prediction.parse()?, request.version)
        .await
}

async fn explain(server: &Server, request: ExplainRequest) -> Result<Explained, Problem> {
    let explained = server.explain(
        &request.name,
        request.prediction.parse()?,
        request.row.unwrap_or(1),
        request.output,
    );
    let (explanation, has_sample) = explained.await?;
    Ok(Explained {
        background: if has_sample { "sample" } else { "log" }.to_owned(),
        explanation,
    })
}

async fn drift(server: &Server, request: DriftRequest) -> Result<Drift, Problem> {
    let rows = bounded("rows", request.rows, ROWS, MAX_ROWS)?;
    server
        .drift(&request.name, &request.version.unwrap_or_default(), rows)
        .await
}

async fn compare(server: &Server, request: CompareRequest) -> Result<Shadowing, Problem> {
    server
        .shadowing(
            &request.name,
            bounded("rows", request.rows, ROWS, MAX_ROWS)?,
        )
        .await
}

/// Formats tensors, truncating each to `letters` characters.
fn tensors(all: &[Value], letters: usize) -> String {
    let describe = |tensor: &Value| {
        let data = tensor["data"].to_string();
        let cut = if data.chars().count() > letters {
            "..."
        } else {
            ""
        };
        format!(
            "{}={data:.letters$}{cut}",
            tensor["name"].as_str().unwrap_or_default()
        )
    };
    Vec::from_iter(all.iter().map(describe)).join(" ")
}

fn version(prediction: &Prediction) -> String {
    format!(
        "version {}{}",
        prediction.version,
        if prediction.shadow_of.is_some() {
            " (shadow)"
        } else {
            ""
        }
    )
}

fn listed(logged: &Logged) -> String {
    let line = |prediction: &Prediction| {
        format!(
            "{}\t{}\t{}\t{:?}\t{}\n",
            prediction.id,
            prediction.time,
            version(prediction),
            prediction.request,
            tensors(&prediction.outputs, 40)
        )
    };
    logged.items.iter().map(line).collect()
}

fn details(prediction: &Prediction) -> String {
    show::lines(&[
        (
            "made",
            format!("{} by {}", prediction.time, version(prediction)),
        ),
        ("request", format!("{:?}", prediction.request)),
        ("inputs", tensors(&prediction.inputs, 2_000)),
        ("outputs", tensors(&prediction.outputs, 2_000)),
    ])
}

fn agreement(outputs: &[OutputAgreement]) -> String {
    outputs
        .iter()
        .map(|output| format!("{}\n", output.to_string().trim_end()))
        .collect()
}

fn repeated(reply: &Repeated) -> String {
    let version = reply.version;
    let outputs = tensors(&reply.outputs, 2_000);
    if reply.is_identical {
        format!("version {version} returns bit-identical outputs: {outputs}\n")
    } else {
        format!(
            "version {version} returns {outputs}\n{}",
            agreement(&reply.comparison)
        )
    }
}

operations! {
    Log: LogRequest => Logged, at "/v1/models/{name}/predictions", by on_server(log),
        reading::<Self>("modelsLog", "List recent predictions").verb("log", &[]),
        header: "ID\tTIME\tVERSION\tREQUEST\tOUTPUTS",
        show: listed;

    GetPrediction: PredictionName => Prediction, at "/v1/models/{name}/predictions/{prediction}", by on_server(get),
        reading::<Self>("modelsPrediction", "Show the inputs and outputs of a prediction").verb("prediction", &[]), show: details;

    Repeat: RepeatRequest => Repeated, at "/v1/models/{name}/predictions/{prediction}/repeat", by on_server(repeat),
        reading::<Self>("modelsRepeat", "Rerun a prediction and compare the outputs").verb("repeat", &[]), show: repeated,
        fault: |reply| reply.is_wrong.then(|| "the same version returned different outputs".to_owned());

    Explain: ExplainRequest => Explained, at "/v1/models/{name}/predictions/{prediction}/explain", by on_server(explain),
        reading::<Self>("modelsExplain", "Show how much each feature contributed to a prediction").verb("explain", &[]),
        show: |reply| format!("{}\nbackground rows are from the {}\n", reply.explanation.to_string().trim_end(), reply.background);

    GetDrift: DriftRequest => Drift, at "/v1/models/{name}/drift", by on_server(drift),
        reading::<Self>("modelsDrift", "Compare recent inputs and outputs with the training sample; fails if they have drifted")
            .verb("drift", &[]), show: |reply| format!("version {}: {}\n", reply.version, reply.report.to_string().trim_end()),
        fault: |reply| (reply.report.verdict == DriftVerdict::Drifted).then(|| "the predictions have drifted from the sample".to_owned());

    Compare: CompareRequest => Shadowing, at "/v1/models/{name}/comparison", by on_server(compare),
        reading::<Self>("modelsCompare", "Compare the shadow's outputs with those served to clients").verb("compare", &[]),
        show: |reply| format!("version {} compared with version {}\n{}", reply.version, reply.beside, agreement(&reply.outputs));
}
