//! The `engine models` commands that read files. The other commands are generated from the API operations.
#![allow(missing_docs, reason = "clap turns doc comments into help")]

#[cfg(feature = "columns")]
pub mod batch;
mod directory;
#[cfg(feature = "columns")]
mod predict;

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use clap::{Args, Subcommand};
use holdfast_cli::{
    Connection, Failure, finish,
    os::files::{is_directory, read_input, real_path},
    print_json,
    upload::{about, post},
};
use holdfast_host::Host;
use holdfast_inference::rest::{read_examples, tensor_json};
use holdfast_models::api::{self, Package, versions_path};
use holdfast_models_state::record::Changed;
use holdfast_objects::is_url;
use holdfast_tensor::Named;
use serde_json::value::RawValue;
use std::{
    io::{self, Write},
    path::{Component, Path, PathBuf},
    process::ExitCode,
};

/// The maximum size of an input file, in bytes.
const MAX_FILE_BYTES: u64 = 2 << 30;

#[derive(Debug, Subcommand)]
pub enum Models {
    Add(Add),
    #[cfg(feature = "columns")]
    Predict(predict::Predict),
}

/// Validate a model file and serve it as the model's next version, at /v2/models/NAME/infer
#[derive(Debug, Args)]
pub struct Add {
    /// Model name; the model is created with its first version
    name: String,
    /// ONNX, XGBoost (JSON or UBJSON) or LightGBM (text) file, or the directory of an embedding model; `-` reads
    /// standard input
    file: PathBuf,
    /// JSON file with `inputs` and the expected `outputs`, in the format of an inference request and response
    #[arg(long, value_name = "FILE")]
    golden: Option<PathBuf>,
    /// Absolute or relative tolerance for the golden outputs [default: 1e-5]
    #[arg(long, value_name = "NUMBER", requires = "golden")]
    tolerance: Option<String>,
    /// Training sample for drift detection and explanations: CSV, JSON lines, Parquet, or JSON with `inputs`. Up to
    /// 1,000 rows are kept [default: the live version's sample]
    #[arg(long, value_name = "FILE")]
    sample: Option<PathBuf>,
    /// Feature names, in the model's order [default: those of the sample, else those of the live version]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    columns: Vec<String>,
    /// Deploy as a canary that serves this percentage of requests
    #[arg(long, value_name = "PERCENT", group = "role")]
    canary: Option<String>,
    /// Deploy as a shadow that runs alongside the live version on this percentage of requests, for comparison only
    #[arg(long, value_name = "PERCENT", group = "role", num_args = 0..=1, default_missing_value = "100")]
    shadow: Option<String>,
    /// Serve only requests that specify this version
    #[arg(long, group = "role")]
    no_traffic: bool,
    /// Make the version live even if its inputs or outputs differ from those of the live version
    #[arg(long, group = "role")]
    force: bool,
    /// Runtime [default: the first of these that can run the file, unless exact is much slower than the next]
    #[arg(long, value_parser = ["exact", "onnxruntime", "rten"])]
    runtime: Option<String>,
    #[command(flatten)]
    embedding: directory::EmbeddingFlags,
}

impl Models {
    pub async fn run(self, host: Host, connection: Connection) -> ExitCode {
        finish(match self {
            Models::Add(add) => add.run(&host, &connection).await,
            #[cfg(feature = "columns")]
            Models::Predict(predict) => predict.run(&host, &connection).await,
        })
    }
}

fn read(file: &Path) -> Result<Vec<u8>, Failure> {
    read_input(file, MAX_FILE_BYTES).map_err(|error| about(file, error))
}

/// Reads a model file, with the external weights that it names.
fn read_model(file: &Path) -> Result<Vec<u8>, Failure> {
    let mut external = |location: &str| {
        let location = Path::new(location);
        let directory = file
            .parent()
            .filter(|_| real_path(file).is_some() || is_url(file));
        let is_inside = location
            .components()
            .all(|part| matches!(part, Component::Normal(_) | Component::CurDir));
        let path = directory
            .filter(|_| is_inside)
            .map(|directory| directory.join(location.strip_prefix(".").unwrap_or(location)));
        let path = path
            .filter(|path| real_path(path).is_some() || is_url(path))
            .ok_or("it must be a file in the model's directory")?;
        read_input(&path, MAX_FILE_BYTES).map_err(|error| error.to_string())
    };
    let model = read(file)?;
    let inlined =
        holdfast_onnx::inline_external_data(&model, MAX_FILE_BYTES as usize, &mut external);
    Ok(inlined
        .map_err(|reason| about(file, reason))?
        .unwrap_or(model))
}

fn examples(inputs: &[Named], outputs: &[Named]) -> Box<RawValue> {
    let list =
        |all: &[Named]| Vec::from_iter(all.iter().map(|(name, tensor)| tensor_json(name, tensor)));
    serde_json::value::to_raw_value(
        &serde_json::json!({"inputs": list(inputs), "outputs": list(outputs)}),
    )
    .expect("JSON encodes")
}

impl Add {
    /// Packages the ONNX file with its golden examples, sample and columns. `known` lists the live version's columns.
    fn package(&self, onnx: &[u8], known: &[String]) -> Result<Package, Failure> {
        let mut package = Package {
            onnx: BASE64.encode(onnx),
            golden: None,
            sample: None,
            columns: self.columns.clone(),
        };
        if let Some(file) = &self.golden {
            let (inputs, outputs) =
                read_examples(&read(file)?).map_err(|reason| about(file, reason))?;
            package.golden = Some(examples(&inputs, &outputs));
        }
        if let Some(file) = &self.sample {
            let is_json = file
                .extension()
                .is_some_and(|ending| ending.eq_ignore_ascii_case("json"));
            let parsed = is_json
                .then(|| read(file))
                .transpose()?
                .and_then(|bytes| read_examples(&bytes).ok());
            let inputs = match parsed {
                Some((inputs, _)) => inputs,
                None => self
                    .table(onnx, file, &mut package.columns)
                    .or_else(|failure| {
                        package.columns = known.to_vec();
                        let again = (!known.is_empty())
                            .then(|| self.table(onnx, file, &mut package.columns));
                        again.and_then(Result::ok).ok_or(failure)
                    })?,
            };
            package.sample = Some(examples(&inputs, &[]));
        }
        Ok(package)
    }

    /// Reads the sample from a tabular file, and stores the columns it used in `columns`.
    #[cfg(feature = "columns")]
    fn table(
        &self,
        onnx: &[u8],
        file: &Path,
        columns: &mut Vec<String>,
    ) -> Result<Vec<Named>, Failure> {
        use holdfast_tensor::categories::{CATEGORIES_KEY, Categories};

        const SAMPLE_ROWS: usize = 1_000;
        let converted =
            holdfast_boosters::convert(onnx).map_err(|reason| about(&self.file, reason))?;
        let onnx = converted.as_ref().map_or(onnx, |converted| &converted.onnx);
        let mut described =
            holdfast_onnx::describe(onnx).map_err(|reason| about(&self.file, reason))?;
        if described
            .metadata
            .contains_key(holdfast_tensor::text::TOKENIZER_KEY)
        {
            described.signature.inputs = vec![holdfast_tensor::text::input()];
        }
        let features: Vec<String> = (described.metadata.get("feature_names"))
            .and_then(|names| serde_json::from_str(names).ok())
            .unwrap_or_default();
        if columns.is_empty() {
            columns.clone_from(&features);
        }
        let mut is_split = false;
        if let Some(json) = described.metadata.get(CATEGORIES_KEY) {
            let categories: Categories =
                serde_json::from_str(json).map_err(|reason| about(&self.file, reason))?;
            if let Some(inputs) = categories.column_inputs(&described.signature, columns) {
                described.signature.inputs = inputs;
                is_split = true;
            }
        }

        let download = holdfast_cli::os::s3::Download::of(file);
        let download = download.map_err(|error| about(file, error))?;
        let file = download.as_ref().map_or(file, |copy| &copy.path);
        let read = crate::batch::read_sample(file, &described.signature, columns, SAMPLE_ROWS);
        let tensors;
        (tensors, *columns) = read.map_err(|error| Failure::Incomplete(error.0))?;

        // The version's columns are spelled as in the sample's header, if it has one.
        let names = match (is_split, columns.is_empty()) {
            (true, true) => features,
            (true, false) => columns.clone(),
            (false, _) => {
                Vec::from_iter(described.signature.inputs.into_iter().map(|spec| spec.name))
            }
        };
        Ok(names.into_iter().zip(tensors).collect())
    }

    #[cfg(not(feature = "columns"))]
    fn table(&self, _: &[u8], file: &Path, _: &mut Vec<String>) -> Result<Vec<Named>, Failure> {
        Err(about(
            file,
            "this binary was built without the `columns` feature and accepts only JSON with `inputs`",
        ))
    }

    /// Fetches the live version's columns if a sample is given without `--columns`.
    async fn live_columns(
        &self,
        host: &Host,
        connection: &Connection,
    ) -> Result<Vec<String>, Failure> {
        if self.sample.is_none() || !self.columns.is_empty() {
            return Ok(Vec::new());
        }
        let named = api::Named {
            name: self.name.clone(),
        };
        match connection.client(host).await?.ask::<api::Get>(&named).await {
            Ok(shown) => Ok(shown
                .versions
                .into_iter()
                .filter(|version| Some(version.number) == shown.model.live)
                .flat_map(|live| live.columns)
                .collect()),
            Err(error) if error.problem_kind().is_some() => Ok(Vec::new()),
            Err(error) => Err(error.into()),
        }
    }

    async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let role = match (&self.canary, &self.shadow) {
            (Some(_), _) => Some("canary"),
            (_, Some(_)) => Some("shadow"),
            _ => self.no_traffic.then_some("none"),
        };
        let parameters = [
            ("role", role),
            ("percent", self.canary.as_deref().or(self.shadow.as_deref())),
            ("force", self.force.then_some("true")),
            ("runtime", self.runtime.as_deref()),
            ("tolerance", self.tolerance.as_deref()),
        ];
        let mut body = match is_directory(&self.file) {
            true => self.embedding.read(&self.file)?,
            false if self.embedding.is_given() => {
                return Err(about(
                    &self.file,
                    "--onnx, --pooling and --max-tokens require a model directory",
                ));
            }
            false => read_model(&self.file)?,
        };
        let mut media_type = None;
        if self.golden.is_some() || self.sample.is_some() || !self.columns.is_empty() {
            let known = self.live_columns(host, connection).await?;
            body = serde_json::to_vec(&self.package(&body, &known)?).expect("a package encodes");
            media_type = Some("application/json");
        }
        let changed: Changed = post(
            host,
            connection,
            (body, media_type),
            &versions_path(&self.name),
            &parameters,
        )
        .await?;
        if connection.json {
            return Ok(print_json(&changed)?);
        }
        let about = changed
            .version
            .as_ref()
            .map(|version| version.text())
            .unwrap_or_default();
        Ok(write!(io::stdout(), "{}{about}", changed.text())?)
    }
}
