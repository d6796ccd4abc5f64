//! Batch prediction, with a closure as the model.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the tests work on real files"
)]

mod formats;
mod inputs;
mod rejected;
mod resume;

use holdfast_models_cli::batch::{Error, Job, Progress, Served};
use holdfast_tensor::{Data, DataType, Signature, Spec, Tensor};
use std::fs;
use tempfile::TempDir;

fn spec(name: &str, datatype: DataType, shape: &[i64]) -> Spec {
    Spec {
        name: name.into(),
        datatype,
        shape: Some(shape.to_vec()),
        labels: Vec::new(),
    }
}

/// A model that returns its inputs, as `y`, `z` and so on.
fn echo(inputs: Vec<Spec>) -> Served {
    let output = |(spec, name): (&Spec, &str)| Spec {
        name: name.into(),
        ..spec.clone()
    };
    let outputs = inputs.iter().zip(["y", "z"]).map(output).collect();
    Served {
        name: "m".into(),
        version: 3,
        sha256: "abc".into(),
        signature: Signature { inputs, outputs },
        columns: Vec::new(),
    }
}

/// A model that takes and returns two floats in a row.
fn pair() -> Served {
    echo(vec![spec("x", DataType::F32, &[-1, 2])])
}

fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

/// A job in a directory of its own.
struct Case {
    directory: TempDir,
    job: Job,
}

impl Case {
    fn new(input: impl AsRef<[u8]>, output: &str) -> Case {
        let directory = tempfile::tempdir().unwrap();
        let job = Job {
            input: directory.path().join("rows"),
            output: directory.path().join(output),
            columns: Vec::new(),
            keep: None,
            rows: 2,
            overwrite: false,
            skip_bad_rows: false,
        };
        fs::write(&job.input, input).unwrap();
        Case { directory, job }
    }

    /// A job that copies no columns.
    fn bare(input: impl AsRef<[u8]>) -> Case {
        let mut case = Case::new(input, "out.csv");
        case.job.keep = Some(Vec::new());
        case
    }

    fn run(&self, model: &Served) -> Result<Progress, Error> {
        self.job.run(model, &mut Ok, &mut |_| {})
    }

    fn text(&self, model: &Served) -> String {
        self.run(model).unwrap();
        fs::read_to_string(&self.job.output).unwrap()
    }

    /// The outputs of a bare job, with a space between rows.
    fn values(&self, model: &Served) -> String {
        let text = self.text(model);
        let outputs = |line: &str| line.split_once(',').unwrap().1.replace(",m,3", "");
        text.lines()
            .skip(1)
            .map(outputs)
            .collect::<Vec<_>>()
            .join(" ")
    }

    #[track_caller]
    fn assert_rejected(&self, model: &Served, expected: &[&str]) {
        let error = self.run(model).unwrap_err().0;
        assert!(expected.iter().all(|part| error.contains(part)), "{error}");
    }

    fn files(&self) -> Vec<String> {
        let entries = fs::read_dir(self.directory.path()).unwrap();
        let mut all: Vec<_> = entries
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        all.sort();
        all
    }
}
