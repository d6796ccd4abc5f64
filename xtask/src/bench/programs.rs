//! Builds the programs of each benchmark and installs its baselines.

use crate::build::{Build, Level};
use crate::clients::{self, Client};
use crate::worker::Worker;
use crate::{Output, XtaskError, cargo, tools};
use std::path::{Path, PathBuf};

/// These packages are always selected together, so that they get the same features and the engine is compiled once.
const PACKAGES: [&str; 5] = [
    "holdfast-node",
    "holdfast-benches",
    "holdfast-etcd-bench",
    "holdfast-cluster-scenario",
    "holdfast-search-bench",
];

/// A command that prints its results as JSON.
pub(super) struct Program {
    pub worker: Worker,
    pub arguments: Vec<String>,
}

impl Program {
    fn new(path: PathBuf, arguments: &[&str]) -> Self {
        Program {
            worker: Worker::new(path),
            arguments: arguments.iter().map(ToString::to_string).collect(),
        }
    }

    fn with_option(mut self, name: &str, path: &Path) -> Self {
        self.arguments
            .extend([name.to_owned(), path.display().to_string()]);
        self
    }

    fn with_variable(mut self, name: &'static str, path: PathBuf) -> Self {
        self.worker = self.worker.with_variable(name, path);
        self
    }
}

pub(super) struct Builder<'a> {
    pub root: &'a Path,
    pub output: Output,
}

impl Builder<'_> {
    /// Returns the programs of a benchmark other than `links`.
    pub fn programs(&self, name: &str) -> Result<Vec<Program>, XtaskError> {
        let script = format!("scenarios/benches/{}.py", name.replace('-', "_"));
        let python = |client| self.with_engine(self.python(client, &script)?);
        let benches = || self.program("benches", &[name, "--json"]);
        let program = match name {
            "together" | "isolation" | "cost" => python(None)?,
            "columns" => python(Some(self.declared("sql")?))?,
            "crawl" => python(Some(clients::SCRAPY))?,
            // That client comes with onnx and onnxruntime.
            "convolutions" | "embeddings" => python(Some(self.declared("openai")?))?,
            "experiments" => python(Some(clients::POLARS))?,
            "invoices" => python(Some(self.declared("saxonche")?))?,
            "dense-links" => self.with_baseline(python(None)?, "--lychee", clients::LYCHEE)?,
            "ledger" => return Ok(vec![benches()?, python(None)?]),
            "models" => python(Some(self.declared("onnxruntime")?))?,
            "payouts" => python(Some(self.declared("wsgidav")?))?,
            "site-search" => python(Some(clients::PAGEFIND))?,
            "opensearch" => {
                let script = "engine/services/search/conformance/bench.py";
                let program = self.python(Some(clients::FAISS), script)?;
                self.with_engine(self.with_client(program, clients::OPENSEARCH)?)?
            }
            // Measures the build of a long `simulate`.
            "lanes" => {
                let workers = Build::All.compile(self.root, Level::Optimised, self.output)?;
                self.python(None, &script)?
                    .with_option("--current", workers[0].program())
            }
            "echo" => self.standalone("holdfast-echo-bench", "echo")?,
            "gnutella" => self.program("gnutella-overlay", &["bench"])?,
            "kademlia" => {
                let program = self.program("dht", &[name, "--json"])?;
                self.with_baseline(program, "--libtorrent", clients::LIBTORRENT)?
            }
            "etcd" => {
                let program = self.with_engine(self.program("etcd-bench", &["--json"])?)?;
                self.with_baseline(program, "--etcd", self.declared("etcd")?)?
            }
            "large" => self.with_engine(self.program("etcd-bench", &[name, "--json"])?)?,
            "search" => {
                tools::provide(&[tools::WORDNET], self.output)?;
                self.with_engine(self.program("wordnet", &[name, "--json"])?)?
            }
            "flags" => {
                let client = self.declared("openfeature-node")?;
                self.with_baseline(self.with_engine(benches()?)?, "--openfeature", client)?
            }
            "documents" => {
                let editors = self.with_client(benches()?, clients::Y_WEBSOCKET_SERVER)?;
                let traces = self.standalone("holdfast-documents-bench", "traces")?;
                return Ok(vec![traces, self.with_engine(editors)?]);
            }
            "job" | "operations" => self.with_engine(benches()?)?,
            _ => benches()?,
        };
        Ok(vec![program])
    }

    /// Builds a binary of [`PACKAGES`]. The release profile optimises our code and the baselines alike.
    pub fn release(&self, binary: &str) -> Result<PathBuf, XtaskError> {
        let mut command = cargo::command(self.root);
        command.args(["build", "--release", "--bin", binary]);
        command.args(PACKAGES.iter().flat_map(|package| ["--package", package]));
        let mut built = cargo::built(&mut command, &[binary], self.output)?;
        Ok(built.remove(binary).expect("the build checks"))
    }

    fn program(&self, binary: &str, arguments: &[&str]) -> Result<Program, XtaskError> {
        Ok(Program::new(self.release(binary)?, arguments))
    }

    /// Builds a program whose baselines enable features that the engine must not have.
    fn standalone(&self, package: &str, binary: &str) -> Result<Program, XtaskError> {
        let options = ["--features", "rivals", "--release"];
        let path = cargo::build_standalone(self.root, package, binary, &options, self.output)?;
        Ok(Program::new(path, &["--json"]))
    }

    fn python(&self, environment: Option<Client>, script: &str) -> Result<Program, XtaskError> {
        let python = match environment {
            Some(client) => clients::require(self.root, &client, self.output)?.join("bin/python3"),
            None => "python3".into(),
        };
        let script = self.root.join(script);
        Ok(Program::new(python, &["-B", &script.to_string_lossy()]))
    }

    fn with_engine(&self, program: Program) -> Result<Program, XtaskError> {
        Ok(program.with_variable(holdfast_fixtures::ENGINE, self.release("engine")?))
    }

    fn with_client(&self, program: Program, client: Client) -> Result<Program, XtaskError> {
        let location = clients::require(self.root, &client, self.output)?;
        Ok(program.with_variable(client.variable, location))
    }

    /// Adds a baseline that the program can run without.
    fn with_baseline(
        &self,
        program: Program,
        option: &str,
        client: Client,
    ) -> Result<Program, XtaskError> {
        let Some(location) = clients::ensure(self.root, &client, self.output)? else {
            eprintln!("SKIPPED: cannot install the baseline {}", client.package);
            return Ok(program);
        };
        Ok(program.with_option(option, &location))
    }

    /// Returns a client that a service declares in its manifest.
    fn declared(&self, name: &str) -> Result<Client, XtaskError> {
        let mut declared = clients::declared(self.root)?.into_iter();
        let client = declared.find(|client| client.program == name);
        Ok(client.expect("a service declares it"))
    }
}
