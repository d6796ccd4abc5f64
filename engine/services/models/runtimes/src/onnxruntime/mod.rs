//! The runtime backed by Microsoft's ONNX Runtime shared library.

mod library;
mod values;

pub use library::switch_telemetry_off;

use crate::{guard::guarded, operator::MissingOperator, pool::IdlePool};
use holdfast_onnx::{Description, describe};
use holdfast_tensor::{Failed, Model, ModelError, Runtime, Signature, Tensor};
use ort::{ErrorCode, environment::Environment, logging::LogLevel, session::Session};
use std::path::Path;

const LIBRARY: &str = "ONNX Runtime";

/// The setting for the directory of a model's external weights. If it is unset, a model can reference files in the
/// working directory.
const WEIGHTS_DIRECTORY: &str = "session.model_external_initializers_file_folder_path";

/// Runs models with ONNX Runtime, which supports nearly every operator.
///
/// An `ort` session serves one run at a time, so a model keeps its file and loads another session whenever all are
/// busy. Its memory use grows with the number of concurrent callers.
#[derive(Clone, Debug)]
pub struct OnnxRuntime {
    environment: Environment,
    threads: usize,
}

impl OnnxRuntime {
    /// Opens the shared library. Each run uses up to `threads` threads, including the caller's.
    ///
    /// `library` is the library file or a directory: the file's directory, an unpacked release, the Python package, or
    /// a virtual environment with that package. A process can open only one library, but may do so repeatedly.
    ///
    /// Calls [`switch_telemetry_off`]. If other threads may run C code that reads environment variables, such as the
    /// DNS resolver, call that function before starting them.
    pub fn open(library: &Path, threads: usize) -> Result<OnnxRuntime, String> {
        let environment = guarded(LIBRARY, library::LibraryError::Panicked, || {
            library::open(library)
        });
        let environment = environment.map_err(|reason| {
            format!(
                "cannot use {} as {LIBRARY}: {reason}. Install version 1.{} or later, for example with `pip install \
                 onnxruntime`, and specify the path of its library or directory",
                library.display(),
                ort::MINOR_VERSION
            )
        })?;
        Ok(OnnxRuntime {
            environment,
            threads: threads.max(1),
        })
    }

    fn session(&self, file: &[u8]) -> ort::Result<Session> {
        Session::builder(&self.environment)?
            .with_log_level(LogLevel::Fatal)?
            .with_intra_threads(self.threads)?
            .with_intra_op_spinning(false)?
            .with_inter_op_spinning(false)?
            .with_config_entry(WEIGHTS_DIRECTORY, "/dev/null")?
            .commit_from_memory(file)
    }
}

impl Runtime for OnnxRuntime {
    fn name(&self) -> &'static str {
        "onnxruntime"
    }

    fn load(&self, file: &[u8]) -> Result<Box<dyn Model>, ModelError> {
        let description = describe(file)?;
        let session = guarded(LIBRARY, ModelError::Unsupported, || {
            (self.session(file)).map_err(|error| load_error(&error, &description))
        })?;
        Ok(Box::new(Sessions {
            idle: IdlePool::new(vec![session]),
            runtime: self.clone(),
            file: file.to_vec(),
            signature: description.signature,
        }))
    }
}

fn load_error(error: &ort::Error, description: &Description) -> ModelError {
    let reason = error.message().trim_end().to_owned();
    let operator = missing_operator(&reason)
        .and_then(|missing_operator| missing_operator.to_error(description));
    operator.unwrap_or(match error.code() {
        ErrorCode::InvalidProtobuf | ErrorCode::InvalidGraph | ErrorCode::NoModel => {
            ModelError::Malformed(reason)
        }
        _ if reason.starts_with("Invalid model") => ModelError::Malformed(reason),
        _ => ModelError::Unsupported(reason),
    })
}

/// Parses the three messages with which the library reports a missing operator.
fn missing_operator(reason: &str) -> Option<MissingOperator<'_>> {
    let between = |start: &str, end: &str| Some(reason.split_once(start)?.1.split_once(end)?.0);
    let (domain, name, node) = if let Some(name) = between("No Op registered for ", " ") {
        let domain = between(&format!(", {name}, \""), "\"");
        (domain, name, between("In Node, (\"", "\", "))
    } else if let Some(name) = between("Could not find an implementation for ", "(") {
        (None, name, between("node with name '", "'"))
    } else {
        let (before, _) = reason.split_once(") is not a registered function/op")?;
        let operator = before.rsplit_once('(')?.0.rsplit(' ').next()?;
        let (domain, name) = operator.rsplit_once(':')?;
        (Some(domain), name, None)
    };
    let domain = domain.unwrap_or_default();
    let node = node.unwrap_or_default();
    Some(MissingOperator { domain, name, node })
}

struct Sessions {
    idle: IdlePool<Session>,
    runtime: OnnxRuntime,
    file: Vec<u8>,
    signature: Signature,
}

impl Sessions {
    fn compute(&self, inputs: &[Tensor], session: &mut Session) -> ort::Result<Vec<Tensor>> {
        let about = |role: &str, name: &str, error: ort::Error| {
            ort::Error::new(format!("{role} `{name}`: {}", error.message()))
        };
        let mut feeds = Vec::with_capacity(inputs.len());
        for (spec, tensor) in self.signature.inputs.iter().zip(inputs) {
            let value = values::input(tensor).map_err(|error| about("input", &spec.name, error))?;
            feeds.push((spec.name.as_str(), value));
        }
        let results = session.run(feeds)?;
        let outputs = self.signature.outputs.iter().map(|spec| {
            let value = results.get(&spec.name);
            (value.ok_or_else(|| ort::Error::new("missing from the results")))
                .and_then(|value| values::output(spec, value))
                .map_err(|error| about("output", &spec.name, error))
        });
        outputs.collect()
    }
}

impl Model for Sessions {
    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn run(&self, inputs: &[Tensor]) -> Result<Vec<Tensor>, Failed> {
        guarded(LIBRARY, Failed, || {
            let outputs = self.idle.lend(
                || self.runtime.session(&self.file),
                |session| self.compute(inputs, session),
            );
            outputs.map_err(|error| Failed(error.message().trim_end().to_owned()))
        })
    }
}
