//! `engine models predict`: runs the rows of a file through one model version on a server.

use crate::batch::{Job, RequestError, Served};
use bytes::Bytes;
use clap::Args;
use holdfast_api::ProblemKind;
use holdfast_cli::{Connection, Failure, print_json, progress::Progress};
use holdfast_client::{Call, Client, Effect};
use holdfast_host::{
    Host,
    race::{First, first},
};
use holdfast_inference::{
    Parameter, Request,
    rest::{HEADER_LENGTH, read_reply, write_request},
};
use holdfast_models::api::{CategoriesRequest, Get, GetCategories, Named, Shown};
use holdfast_models_state::record::Version;
use holdfast_tensor::{Signature, Tensor};
use http::{HeaderName, Method};
use serde::de::IgnoredAny;
use std::{
    collections::BTreeSet,
    io::{self, Write},
    path::PathBuf,
    time::Duration,
};
use tokio::sync::{mpsc, oneshot};

/// The request priority. Interactive requests take precedence over batch prediction.
const PRIORITY: i64 = 100;
/// The timeout for one request to a node.
const TIMEOUT: Duration = Duration::from_secs(300);
/// The maximum number of different warnings to print.
const MAX_WARNINGS: usize = 10;

/// Run each row of a file through one model version exactly once. After a crash, rerun the command to resume
#[derive(Debug, Args)]
pub struct Predict {
    /// Model name
    name: String,
    /// CSV, JSON lines or Parquet
    file: PathBuf,
    /// Output file: .csv, .tsv, .jsonl or .parquet [default: rows.predictions.csv for rows.csv]
    #[arg(long, short, value_name = "FILE", alias = "output")]
    out: Option<PathBuf>,
    /// Version number or alias [default: the version that is live when the run starts]
    #[arg(long)]
    version: Option<String>,
    /// Feature columns, in the model's order [default: the model's feature names, else all columns]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    columns: Vec<String>,
    /// Columns to copy to the output; '' for none [default: all]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    keep: Option<Vec<String>>,
    /// Maximum rows per request [default: 4096 for the exact runtime, else 32]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    rows: Option<u32>,
    /// Continue after invalid rows, writing an `error` instead of outputs for each
    #[arg(long)]
    skip_bad_rows: bool,
    /// Start from the beginning and replace the output
    #[arg(long)]
    overwrite: bool,
}

fn failed(error: crate::batch::Error) -> Failure {
    Failure::Incomplete(error.0)
}

/// Returns the outputs. Prints the reply's warning unless it is in `warnings` already.
async fn infer(
    client: &Client,
    model: &Served,
    inputs: Vec<Tensor>,
    warnings: &mut BTreeSet<String>,
) -> Result<Vec<Tensor>, Failure> {
    let names = model.signature.inputs.iter().map(|spec| spec.name.clone());
    let body = write_request(&Request {
        inputs: names.zip(inputs).collect(),
        parameters: vec![
            ("priority".to_owned(), Parameter::Int(PRIORITY)),
            ("log".to_owned(), Parameter::Bool(false)),
        ],
        is_binary: true,
        ..Request::default()
    });
    let target = format!("/v2/models/{}/versions/{}/infer", model.name, model.version);
    let mut call = Call {
        body: Bytes::from(body.bytes).into(),
        ..Call::new(Method::POST, target, Effect::Read)
    };
    call.headers.extend(
        body.header_length
            .map(|length| (HeaderName::from_static(HEADER_LENGTH), length.to_string())),
    );
    let body = client.send(&call).await?.body;
    // The raw tensors start where the JSON ends.
    let mut json = serde_json::Deserializer::from_slice(&body).into_iter::<IgnoredAny>();
    let length = json.next().map(|_| json.byte_offset());
    let reply = read_reply(&body, length).map_err(|reason| Failure::Incomplete(reason.0))?;
    if let Some(warning) = reply.warning()
        && warnings.len() < MAX_WARNINGS
        && warnings.insert(warning.to_owned())
    {
        eprintln!(
            "warning: {}; other rows may be affected too",
            warning.replace(char::is_control, " ")
        );
    }
    Ok(reply
        .outputs
        .into_iter()
        .map(|output| output.tensor)
        .collect())
}

/// Returns the signature for the requests. A model with categories gets named columns, which the server encodes.
async fn request_signature(
    client: &Client,
    name: &str,
    version: &Version,
) -> Result<Signature, Failure> {
    let request = CategoriesRequest {
        name: name.to_owned(),
        version: Some(version.number.to_string()),
    };
    let categories = client.ask::<GetCategories>(&request).await?;

    let mut signature = version.signature.clone();
    if let Some(inputs) = categories.column_inputs(&signature, &version.columns) {
        signature.inputs = inputs;
    }
    Ok(signature)
}

impl Predict {
    pub(super) async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let client = connection.client_for(host, Some(TIMEOUT)).await?;
        let Shown { model, versions } = client
            .ask::<Get>(&Named {
                name: self.name.clone(),
            })
            .await?;
        let mut job = Job {
            output: self.out.unwrap_or_else(|| Job::default_output(&self.file)),
            input: self.file,
            columns: self.columns,
            keep: self
                .keep
                .map(|names| names.into_iter().filter(|name| !name.is_empty()).collect()),
            rows: 1,
            overwrite: self.overwrite,
            skip_bad_rows: self.skip_bad_rows,
        };
        let pinned = job
            .pinned()
            .map_err(failed)?
            .filter(|(name, _)| *name == self.name && !job.overwrite);
        // A resumed run keeps its version, even if the alias or role now points to another one.
        let is_number = self
            .version
            .as_ref()
            .is_some_and(|text| text.parse::<u64>().is_ok());
        let named = pinned
            .filter(|_| !is_number)
            .map(|(_, version)| version.to_string())
            .or(self.version);
        let number = model
            .resolve(&named.unwrap_or_default())
            .map_err(Failure::Incomplete)?;
        let version = versions
            .into_iter()
            .find(|version| version.number == number)
            .unwrap_or_default();
        job.rows = match (self.rows, version.is_batched, version.is_exact) {
            (Some(rows), ..) => rows as usize,
            // In a model that is not batched, rows may affect each other.
            (None, false, _) => 1,
            (None, true, true) => 4096,
            (None, true, false) => 32,
        };
        let served = Served {
            signature: request_signature(&client, &self.name, &version).await?,
            name: self.name,
            version: number,
            sha256: version.file.sha256,
            columns: version.columns,
        };
        let output = job.output.clone();
        let done = drive(host, &client, job, &served).await?;
        if connection.json {
            return Ok(print_json(&serde_json::json!({
                "model": served.name, "version": number, "output": output, "rows": done.rows, "resumed_rows": done.resumed_rows, "bad_rows": done.bad_rows,
                "nan_rows": done.nan_rows, "features": done.features,
            }))?);
        }
        let part = |count: u64, label: &str| {
            if count > 0 {
                format!("; {count} {label}")
            } else {
                String::new()
            }
        };
        let resumed = part(done.resumed_rows, "were processed by an earlier run");
        let bad = part(done.bad_rows, "have an error");
        let nan = part(
            done.nan_rows,
            "have NaN outputs, so their labels are meaningless; check that the model supports missing values",
        );
        let output = output.display();
        let rows = done.rows;
        let name = served.name;
        let features = done.features.join(", ");
        Ok(writeln!(
            io::stdout(),
            "{output}: {rows} rows predicted by version {number} of {name}{resumed}{bad}{nan}
features: {features:.400}"
        )?)
    }
}

/// Runs the job on a blocking thread, and sends its inference requests to the server.
async fn drive(
    host: &Host,
    client: &Client,
    job: Job,
    served: &Served,
) -> Result<crate::batch::Progress, Failure> {
    let (calls, mut requests) = mpsc::channel::<(
        Vec<Tensor>,
        oneshot::Sender<Result<Vec<Tensor>, RequestError>>,
    )>(1);
    let job_model = served.clone();
    let mut progress = Progress::every(host, Duration::from_secs(2));
    let work = host.blocking(move |_| {
        let mut predict = |inputs| {
            let (reply, outputs) = oneshot::channel();
            calls
                .blocking_send((inputs, reply))
                .map_err(|error| RequestError::Failed(error.to_string()))?;
            outputs
                .blocking_recv()
                .map_err(|_| RequestError::Failed("no response from the server".to_owned()))?
        };
        job.run_isolating(&job_model, &mut predict, &mut |done| {
            progress.report(format_args!("{} rows", done.rows))
        })
    });
    let mut failure = None;
    let mut warnings = BTreeSet::new();
    let respond = async {
        while let Some((inputs, reply)) = requests.recv().await {
            match infer(client, served, inputs, &mut warnings).await {
                Ok(outputs) => drop(reply.send(Ok(outputs))),
                Err(Failure::Client(error))
                    if error.problem_kind() == Some(ProblemKind::BadRequest) =>
                {
                    drop(reply.send(Err(RequestError::Rejected(error.to_string()))));
                }
                Err(error) => failure = Some(error),
            }
        }
        std::future::pending::<std::convert::Infallible>().await
    };
    let First::One(done) = first(work, respond).await;
    done.map_err(|error| match failure {
        Some(failure) => {
            eprintln!("{}", error.0);
            failure
        }
        None => failed(error),
    })
}
