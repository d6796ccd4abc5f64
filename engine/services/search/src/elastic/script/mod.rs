//! A subset of Painless, without functions, regular expressions and exceptions.
//!
//! Limits on iterations and on the size of values make every script end. Scripts run on the node that receives the request,
//! and only their results enter the log.

mod date_text;
mod dates;
mod documents;
mod functions;
mod numbers;
mod parse;
mod run;
mod tokens;
mod value;

pub(super) use documents::{Columns, KeyType, update};
use holdfast_fulltext::{
    Error, ErrorKind,
    options::{Options, excerpt},
};
use parse::Program;
use serde_json::{Value as Json, json};
use std::sync::Arc;
pub(super) use value::MAX_BYTES;
use value::{Heap, Value};

/// The result of parsing or running a part of a script. [`Script`] adds the source to the error.
type Outcome<T> = Result<T, Error>;

fn fail<T>(message: impl Into<String>) -> Outcome<T> {
    Err(message.into().into())
}

#[derive(Clone, Debug)]
pub(super) struct Script {
    source: String,
    program: Arc<Program>,
    params: Json,
}

impl Script {
    /// Parses a string, or an object with `source` and `params`.
    pub fn read(script: &Json) -> Result<Script, Error> {
        let (source, params) = match script {
            Json::String(source) => (source.as_str(), None),
            _ => {
                let options = Options::of("script", script)?;
                options.choice("lang", &[("painless", ())])?;
                let source = options.either("source", "inline")?.as_str();
                let source = source
                    .ok_or_else(|| ErrorKind::Invalid.because("[script] requires [source]"))?;
                Options::of("params", options.value("params"))?;
                options.finish()?;
                (source, options.get("params"))
            }
        };
        let params = params.cloned().unwrap_or(json!({}));
        let program = parse::parse(source, &params).map_err(|error| {
            format!(
                "[script] supports a subset of Painless, and cannot run [{}]: {error}",
                excerpt(source)
            )
        })?;
        Ok(Script {
            source: source.to_owned(),
            program: Arc::new(program),
            params,
        })
    }

    /// Names the script in an error from running it.
    fn failed(&self, error: Error) -> Error {
        Error {
            message: format!("[script] [{}] failed: {error}", excerpt(&self.source)),
            ..error
        }
    }

    /// Runs the script on the numbers of a bucket, which it reads from `params`. A missing number is NaN.
    pub fn of_numbers(&self, numbers: &[(String, Option<f64>)]) -> Result<Json, Error> {
        let run = || {
            let mut heap = Heap::default();
            let params = heap.import(&self.params)?;
            let mut globals = vec![("params", params.clone())];
            for (name, number) in numbers {
                let number = Value::Double(number.unwrap_or(f64::NAN));
                functions::set_element(&mut heap, &params, &name.as_str().into(), number.clone())?;
                globals.push((name, number));
            }
            let result = self.program.run(&mut heap, &globals, None)?;
            heap.export(&result)
        };
        run().map_err(|error| self.failed(error))
    }

    /// Runs the script on the window of a moving function, which it reads from `values`.
    pub fn of_window(&self, window: &[f64]) -> Result<Json, Error> {
        let run = || {
            let mut heap = Heap::default();
            let values = heap.new_list(window.iter().copied().map(Value::Double).collect())?;
            let globals = [("params", heap.import(&self.params)?), ("values", values)];
            let result = self.program.run(&mut heap, &globals, None)?;
            heap.export(&result)
        };
        run().map_err(|error| self.failed(error))
    }
}
