//! The steps of a job: validate, resume, run inference, write the output.

use crate::batch::{
    At, Error, Job, Progress, RequestError, Result, Served,
    checkpoint::{self, BatchResult, Checkpoint, Entries, Entry, Identity},
    features::{self, Feed},
    files,
    gather::{Gatherer, placed},
    output::{Format, Output, Width},
    source::changed,
    survey::Survey,
};
use holdfast_tensor::{Data, DataType, Spec, Tensor};
use std::path::{Path, PathBuf};

/// The maximum bytes of tensor data per request. The rest of the 4 MiB is for names and shapes.
const CALL_BYTES: usize = (4 << 20) - (64 << 10);
/// The maximum number of bad rows that are buffered for one request.
const MAX_BAD: usize = 10_000;

type Predict<'a> = &'a mut dyn FnMut(Vec<Tensor>) -> Result<Vec<Tensor>, RequestError>;

/// The counters and output widths of the results so far.
struct Tally {
    progress: Progress,
    widths: Vec<Width>,
}

impl Tally {
    fn new(model: &Served) -> Tally {
        let widths = vec![Width::Unseen; model.signature.outputs.len()];
        Tally {
            progress: Progress::default(),
            widths,
        }
    }

    fn add(&mut self, result: &BatchResult, model: &Served) {
        let mut has_nan = vec![false; result.rows];
        for (spec, (width, raw)) in model.signature.outputs.iter().zip(&result.outputs) {
            let floats = spec
                .datatype
                .is_float()
                .then(|| Data::from_raw(spec.datatype, raw));
            if let Some(data) = floats.flatten() {
                let indexes =
                    (0..data.len()).filter(|at| data.number(*at).is_some_and(f64::is_nan));
                indexes.for_each(|at| has_nan[(at / width).min(result.rows - 1)] = true);
            }
        }
        self.progress.nan_rows += has_nan.iter().filter(|has| **has).count() as u64;
        self.progress.rows += result.rows as u64;
        self.progress.bad_rows += result.bad.len() as u64;
        for (seen, (width, _)) in self.widths.iter_mut().zip(&result.outputs) {
            seen.see(*width);
        }
    }
}

/// One run of a job. It holds the checkpoint lock.
struct Run<'a> {
    job: &'a Job,
    model: &'a Served,
    checkpoint: Checkpoint,
    tally: Tally,
    /// Whether the checkpoint has results from which a later run can resume.
    is_resumable: bool,
}

impl Job {
    /// Returns the default output path for an input: `rows.predictions.csv` for `rows.csv` and for `rows.csv.gz`.
    pub fn default_output(input: &Path) -> PathBuf {
        let ending = |path: &Path| {
            path.extension()
                .unwrap_or_default()
                .to_string_lossy()
                .to_lowercase()
        };
        let plain = match ending(input).as_str() {
            "gz" | "zst" | "lz4" => input.with_extension(""),
            _ => input.to_owned(),
        };
        match ending(&plain).as_str() {
            extension if Format::of(&plain).is_some() => {
                plain.with_extension(format!("predictions.{extension}"))
            }
            "json" => plain.with_extension("predictions.jsonl"),
            "pq" | "parq" => plain.with_extension("predictions.parquet"),
            "txt" => plain.with_extension("predictions.csv"),
            _ => plain.with_added_extension("predictions.csv"),
        }
    }

    /// Returns the model and version that an interrupted run used. Returns `None` if `overwrite` is set.
    pub fn pinned(&self) -> Result<Option<(String, u64)>, Error> {
        if self.overwrite || !files::exists(&checkpoint::path_of(&self.output)) {
            return Ok(None);
        }
        let mut entries = Entries::open(&self.output)?;
        Ok(match entries.next()? {
            Some(Entry::Job(job)) if entries.next()?.is_some() => Some((job.model, job.version)),
            _ => None,
        })
    }

    /// Runs the job, or resumes an interrupted run.
    ///
    /// `predict` takes the inputs and returns the outputs, both in signature order. `progress` is called after each
    /// response.
    pub fn run(
        &self,
        model: &Served,
        predict: &mut dyn FnMut(Vec<Tensor>) -> Result<Vec<Tensor>, String>,
        progress: &mut dyn FnMut(&Progress),
    ) -> Result<Progress, Error> {
        self.run_isolating(
            model,
            &mut |inputs| predict(inputs).map_err(RequestError::Failed),
            progress,
        )
    }

    /// As [`Job::run`], but finds the rows that the model rejects, and treats them as bad rows.
    pub fn run_isolating(
        &self,
        model: &Served,
        predict: &mut dyn FnMut(Vec<Tensor>) -> Result<Vec<Tensor>, RequestError>,
        progress: &mut dyn FnMut(&Progress),
    ) -> Result<Progress, Error> {
        let format = self.check()?;
        let checkpoint = Checkpoint::lock(&self.output)?;
        let mut entries = Entries::open(&self.output)?;
        let is_resumable = entries.next()?.is_some() && entries.next()?.is_some();
        let mut run = Run {
            job: self,
            model,
            checkpoint,
            tally: Tally::new(model),
            is_resumable,
        };
        let result = run.complete(format, predict, progress);
        let cleaned = files::remove(&self.partial()).and(if run.is_resumable {
            run.checkpoint.sync()
        } else {
            run.checkpoint.remove()
        });
        result.and(cleaned).map(|()| run.tally.progress)
    }

    /// Returns the path of the temporary file to which the output is written before the rename.
    fn partial(&self) -> PathBuf {
        files::sibling_path(&self.output, "partial")
    }

    fn check(&self) -> Result<Format> {
        files::open(&self.input)?;
        let written = [
            self.output.clone(),
            self.partial(),
            checkpoint::path_of(&self.output),
        ];
        let rejection = match Format::of(&self.output) {
            _ if written.iter().any(|path| files::is_same(path, &self.input)) => {
                "the output would replace the input; choose another output"
            }
            _ if files::is_directory(&self.output) => "the output is a directory; specify a file",
            _ if self.rows == 0 => "a request must have at least one row",
            None => "the output file name must end in .csv, .tsv, .jsonl, .ndjson or .parquet",
            Some(format) => return Ok(format),
        };
        Err(Error::at(&self.output, rejection))
    }

    fn check_absent(&self) -> Result<()> {
        if files::exists(&self.output) && !self.overwrite {
            Err(Error::at(
                &self.output,
                "the file already exists; choose another output, or replace it with --overwrite",
            ))
        } else {
            Ok(())
        }
    }
}

impl Run<'_> {
    fn complete(
        &mut self,
        format: Format,
        predict: Predict<'_>,
        progress: &mut dyn FnMut(&Progress),
    ) -> Result<()> {
        let job = self.job;
        let model = self.model;
        if !self.is_resumable {
            job.check_absent()?;
        }
        let input = files::hash(&job.input)?;
        let survey = Survey::of(
            &job.input,
            features::expected(&model.signature, &job.columns, &model.columns),
        )?;
        let feeds = survey.feeds(&model.signature, &job.columns, &model.columns)?;
        let features = feeds.iter().flat_map(|feed| &feed.columns);
        self.tally.progress.features = features.map(|column| column.name.clone()).collect();
        let passthrough = match &job.keep {
            Some(names) => survey.find_all(names, "--keep").at(&job.input)?,
            None => survey.columns.iter().collect(),
        };
        let is_written = self.resume(Identity {
            model: model.name.clone(),
            version: model.version,
            sha256: model.sha256.clone(),
            input,
            features: feeds
                .iter()
                .flat_map(|feed| &feed.columns)
                .map(|column| column.at)
                .collect(),
            passthrough: passthrough.iter().map(|column| column.at).collect(),
            rows: job.rows,
            skip_bad_rows: job.skip_bad_rows,
        })?;
        // If an earlier run crashed at the very end, the existing output is its own.
        let check_absent = || {
            if is_written {
                Ok(())
            } else {
                job.check_absent()
            }
        };
        check_absent()?;
        self.send_all(&survey, &feeds, predict, progress)?;
        self.checkpoint.sync()?;
        let survey = &survey;
        let passthrough = &passthrough[..];
        let widths = &self.tally.widths[..];
        Output {
            job,
            format,
            model,
            survey,
            passthrough,
            widths,
        }
        .write(&job.partial())?;
        if files::hash(&job.input)? != input {
            self.is_resumable = false;
            return Err(changed(&job.input));
        }
        check_absent()?;
        self.checkpoint.append(&Entry::Written)?;
        self.checkpoint.sync()?;
        files::rename(&job.partial(), &job.output)?;
        self.is_resumable = false;
        Ok(())
    }

    /// Loads the results of earlier runs, or starts a new checkpoint. Returns whether the output was already written.
    fn resume(&mut self, identity: Identity) -> Result<bool> {
        let mut entries = Entries::open(&self.job.output)?;
        let difference = match entries.next()? {
            Some(Entry::Job(earlier)) if self.is_resumable => earlier.difference(&identity),
            _ => None,
        };
        if let Some(difference) = &difference
            && !self.job.overwrite
        {
            let message = format!(
                "an interrupted run {difference}; repeat that run, or start over with --overwrite"
            );
            return Err(Error::at(&self.job.output, message));
        }
        if difference.is_some() || !self.is_resumable {
            self.is_resumable = false;
            self.checkpoint.cut(0)?;
            return self
                .checkpoint
                .append(&Entry::Job(identity))
                .map(|()| false);
        }
        let mut is_written = false;
        while let Some(entry) = entries.next()? {
            match entry {
                Entry::Outputs(result) => self.tally.add(&result, self.model),
                Entry::Job(_) | Entry::Written => is_written = true,
            }
        }
        self.tally.progress.resumed_rows = self.tally.progress.rows;
        self.checkpoint.cut(entries.end).map(|()| is_written)
    }

    /// Sends the rows that have no result yet. Batching depends only on the rows, so a resumed run sends the same
    /// requests.
    fn send_all(
        &mut self,
        survey: &Survey,
        feeds: &[Feed<'_>],
        predict: Predict<'_>,
        progress: &mut dyn FnMut(&Progress),
    ) -> Result<()> {
        let is_fixed = |feed: &Feed<'_>| feed.spec.shape.is_some() && !feed.spec.has_rows();
        let max_rows = if feeds.iter().any(is_fixed) {
            1
        } else {
            self.job.rows
        };
        let mut source = survey.source()?;
        let mut gatherer = Gatherer::new(feeds);
        let mut bad = Vec::new();
        for number in self.tally.progress.rows + 1..=survey.rows {
            source.go_to(number)?;
            match gatherer.read(&source) {
                Ok(()) => {
                    if !gatherer.has_room(CALL_BYTES) {
                        progress(self.send(&mut gatherer, &mut bad, predict)?);
                    }
                    gatherer.add();
                }
                Err(reason) if self.job.skip_bad_rows => {
                    bad.push((gatherer.rows + bad.len(), reason.to_string()))
                }
                Err(reason) => {
                    // Either fix changes the job's identity, so the checkpoint cannot be reused.
                    self.is_resumable = false;
                    let message =
                        placed(&source, &reason) + "; correct the row, or pass --skip-bad-rows";
                    return Err(Error::at(&self.job.input, message));
                }
            }
            if gatherer.rows == max_rows || bad.len() == MAX_BAD || number == survey.rows {
                progress(self.send(&mut gatherer, &mut bad, predict)?);
            }
        }
        Ok(())
    }

    /// Sends the gathered rows, and appends the result to the checkpoint. Rejected rows are found by bisection.
    fn send(
        &mut self,
        gatherer: &mut Gatherer<'_>,
        bad: &mut Vec<(usize, String)>,
        predict: Predict<'_>,
    ) -> Result<&Progress> {
        let good = gatherer.rows;
        let done = self.tally.progress.rows;
        let mut result = BatchResult {
            rows: good + bad.len(),
            bad: std::mem::take(bad),
            outputs: Vec::new(),
        };
        if good > 0 {
            let location = format!("rows {} to {}", done + 1, done + result.rows as u64);
            let advice = if done > 0 {
                "; run the same command again to resume"
            } else {
                ""
            };
            let is_bad = |at: &usize| result.bad.binary_search_by_key(at, |(at, _)| *at).is_ok();
            let positions = Vec::from_iter((0..result.rows).filter(|at| !is_bad(at)));
            let mut pending = vec![(&positions[..], gatherer.take())];
            while let Some((positions, inputs)) = pending.pop() {
                let rows = positions.len();
                let half = positions.len() / 2;
                match predict(inputs.clone()) {
                    Ok(tensors) => append_outputs(
                        &mut result.outputs,
                        &self.model.signature.outputs,
                        &tensors,
                        rows,
                    )
                    .map_err(|reason| format!("{location}: {reason}"))
                    .at(&self.job.input)?,
                    Err(RequestError::Failed(reason)) => {
                        return Err(Error::at(
                            &self.job.input,
                            format!("{location}: {reason}{advice}"),
                        ));
                    }
                    Err(RequestError::Rejected(_)) if rows > 1 => {
                        pending.extend([half..rows, 0..half].map(|part| {
                            let inputs = inputs
                                .iter()
                                .map(|input| input.slice(part.clone()))
                                .collect();
                            (&positions[part], inputs)
                        }))
                    }
                    Err(RequestError::Rejected(reason)) if self.job.skip_bad_rows => {
                        result.bad.push((positions[0], reason))
                    }
                    Err(RequestError::Rejected(reason)) => {
                        self.is_resumable = false;
                        let row = done + positions[0] as u64 + 1;
                        return Err(Error::at(
                            &self.job.input,
                            format!(
                                "row {row}: {reason}; correct the row, or pass --skip-bad-rows"
                            ),
                        ));
                    }
                }
            }
            result.bad.sort();
        }
        self.tally.add(&result, self.model);
        self.checkpoint.append(&Entry::Outputs(result))?;
        self.is_resumable = true;
        Ok(&self.tally.progress)
    }
}

/// The reason why a model's outputs do not match the rows of a request.
#[derive(Debug, thiserror::Error)]
enum OutputError {
    #[error("the model returned {actual} outputs instead of {expected}")]
    Count { actual: usize, expected: usize },
    #[error("the model returned {datatype} for output {spec}")]
    Type { datatype: DataType, spec: Box<Spec> },
    #[error("output `{name}` has the shape {shape:?} for {rows} rows; send one row per request")]
    Shape {
        name: String,
        shape: Vec<usize>,
        rows: usize,
    },
    #[error("output `{name}` differs in size between rows; send one row per request")]
    VaryingSize { name: String },
}

/// Checks that the model returned outputs for every row, and appends them in the checkpoint format.
fn append_outputs(
    outputs: &mut Vec<(usize, Vec<u8>)>,
    specs: &[Spec],
    tensors: &[Tensor],
    rows: usize,
) -> Result<(), OutputError> {
    if tensors.len() != specs.len() {
        return Err(OutputError::Count {
            actual: tensors.len(),
            expected: specs.len(),
        });
    }
    for (at, (spec, tensor)) in specs.iter().zip(tensors).enumerate() {
        if tensor.datatype() != spec.datatype {
            return Err(OutputError::Type {
                datatype: tensor.datatype(),
                spec: Box::new(spec.clone()),
            });
        }
        if rows > 1 && tensor.rows() != rows {
            return Err(OutputError::Shape {
                name: spec.name.clone(),
                shape: tensor.shape().to_vec(),
                rows,
            });
        }
        let width = tensor.data().len() / rows;
        outputs.extend((at == outputs.len()).then(|| (width, Vec::new())));
        if outputs[at].0 != width {
            return Err(OutputError::VaryingSize {
                name: spec.name.clone(),
            });
        }
        tensor.data().write_raw(&mut outputs[at].1);
    }
    Ok(())
}
