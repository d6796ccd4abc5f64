//! The one place that knows it runs on an operating system: runtime, logs, signals.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

pub mod child;
pub mod files;
pub mod service;

use crate::LogFormat;
use holdfast_host::{
    Host,
    race::{First, first},
    tokio_host,
};
use std::{
    collections::BTreeMap,
    future::Future,
    io::{self, BufWriter, IsTerminal, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Component, Path, PathBuf},
    process::ExitCode,
};
use tokio::{
    runtime::{Builder, Handle},
    signal::unix::{SignalKind, signal},
};
use tracing_subscriber::{EnvFilter, fmt::writer::BoxMakeWriter};

/// The stack of a thread, which deeply nested SQL needs. Only the pages that are used take memory.
const STACK_BYTES: usize = 32 << 20;

/// Runs `program` on a fresh runtime, with a host whose relative paths begin at the working directory.
pub fn run<F: Future<Output = ExitCode>>(program: impl FnOnce(Host) -> F) -> ExitCode {
    run_on(tokio_host::host, program)
}

/// Like [`run`], for a program whose files need not outlive it: nothing is synced.
pub fn run_scratch<F: Future<Output = ExitCode>>(program: impl FnOnce(Host) -> F) -> ExitCode {
    run_on(tokio_host::scratch_host, program)
}

fn run_on<F: Future<Output = ExitCode>>(
    host: fn(PathBuf, Handle) -> Host,
    program: impl FnOnce(Host) -> F,
) -> ExitCode {
    let runtime = match Builder::new_multi_thread()
        .thread_stack_size(STACK_BYTES)
        .enable_all()
        .build()
    {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("error: the runtime does not start: {error}");
            return ExitCode::FAILURE;
        }
    };
    let host = host(PathBuf::from("."), runtime.handle().clone());
    let code = runtime.block_on(program(host));
    // Detached tasks have nothing left to say; blocking jobs under way are waited for in vain.
    runtime.shutdown_background();
    code
}

/// The path without any `..`, which a host's disk does not take: it keeps its files under a root. What operators write
/// has none, and means what the operating system makes of it: the folder above the one that a link leads to.
pub fn without_parents(path: &Path) -> io::Result<PathBuf> {
    if !path.components().any(|part| part == Component::ParentDir) {
        return Ok(path.to_owned());
    }
    let mut resolved = std::env::current_dir()?;
    for part in path.components() {
        match part {
            Component::ParentDir => {
                resolved = resolved.canonicalize()?;
                resolved.pop();
            }
            part => resolved.push(part),
        }
    }
    Ok(resolved)
}

/// Returns the file of trusted certificates: the one that was named, or else the one that OpenSSL's variable names.
pub fn roots_file(named: Option<&Path>) -> io::Result<Option<PathBuf>> {
    let of_environment = environment("SSL_CERT_FILE").map(PathBuf::from);
    named
        .or(of_environment.as_deref())
        .map(without_parents)
        .transpose()
}

/// Returns the working directory.
pub fn working_directory() -> io::Result<PathBuf> {
    std::env::current_dir()
}

/// Makes a path absolute and removes `.` and `..`.
pub fn absolute(path: &Path) -> io::Result<PathBuf> {
    let path = std::path::absolute(without_parents(path)?)?;
    // A `/` at its end is none of its parts.
    Ok(path.components().collect())
}

/// A folder that is removed when it is dropped, or with [`tempfile::TempDir::close`] and a word about it.
pub fn scratch_folder() -> io::Result<tempfile::TempDir> {
    tempfile::Builder::new().prefix("holdfast-").tempdir()
}

/// Where a command writes what it was asked for.
pub struct Output {
    writer: BufWriter<Box<dyn Write + Send>>,
    is_coloured: bool,
}

impl Output {
    /// A file, which is created or written anew; without one, standard output.
    pub fn open(file: Option<&Path>) -> io::Result<Output> {
        let wrap = |writer: Box<dyn Write + Send>, is_coloured| Output {
            writer: BufWriter::new(writer),
            is_coloured,
        };
        let Some(path) = file else {
            let stdout = io::stdout();
            // See https://no-color.org.
            let is_coloured = stdout.is_terminal() && environment("NO_COLOR").is_none();
            return Ok(wrap(Box::new(stdout), is_coloured));
        };
        let created = std::fs::File::create(path);
        let named =
            |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", path.display()));
        Ok(wrap(Box::new(created.map_err(named)?), false))
    }

    /// Whether it goes to somebody's terminal, who likes colours.
    pub fn is_coloured(&self) -> bool {
        self.is_coloured
    }

    /// Writes.
    pub fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.writer.write_all(bytes)
    }

    /// Writes what still waits to be written.
    pub fn finish(&mut self) -> io::Result<()> {
        self.writer.flush()
    }
}

/// Whether a file or folder exists.
pub fn exists(path: &Path) -> bool {
    path.exists()
}

/// Reads a text file; errors name it.
pub fn read_text(path: &Path) -> io::Result<String> {
    let named =
        |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", path.display()));
    std::fs::read_to_string(path).map_err(named)
}

/// Copies standard input to a new file.
pub fn save_input(path: &Path) -> io::Result<()> {
    let mut file = std::fs::File::create_new(path)?;
    io::copy(&mut io::stdin().lock(), &mut file).map(drop)
}

/// Where a command puts a file that it was asked for.
pub enum Place {
    /// A regular file, which may not be there yet.
    File(PathBuf),
    /// A device or a pipe, which is written into.
    Stream,
}

impl Place {
    /// Finds out what `path` is. Adds `name` if it is a folder; follows a link.
    pub fn find(path: &mut PathBuf, name: &str) -> io::Result<Place> {
        if path.is_dir() {
            path.push(name);
        }
        match path.metadata() {
            Ok(found) if found.is_file() => path.canonicalize().map(Place::File),
            Ok(_) => Ok(Place::Stream),
            Err(_) => without_parents(path).map(Place::File),
        }
    }
}

/// Copies a file into a device or a pipe; without one, to standard output.
pub fn copy_file(path: &Path, stream: Option<&Path>) -> io::Result<()> {
    let mut output = Output::open(stream)?;
    io::copy(&mut std::fs::File::open(path)?, &mut output.writer)?;
    output.finish()
}

/// Makes a file that only its owner may read, on the platter when this returns. `AlreadyExists` when there is one.
pub fn write_secret(path: &Path, text: &str) -> io::Result<()> {
    let mut options = std::fs::OpenOptions::new();
    let made = options.write(true).create_new(true).mode(0o600).open(path);
    let written = made.and_then(|mut file| {
        file.write_all(text.as_bytes())?;
        file.sync_all()
    });
    written.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
}

/// A variable of the environment, unless it is empty; what is not UTF-8 in it is replaced.
pub fn environment(name: &str) -> Option<String> {
    let value = std::env::var_os(name)?.to_string_lossy().into_owned();
    (!value.is_empty()).then_some(value)
}

/// All variables of the environment, sorted by name; what is not UTF-8 in them is replaced.
pub fn variables() -> Vec<(String, String)> {
    let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    let variables = std::env::vars_os().map(|(name, value)| (text(name), text(value)));
    variables.collect::<BTreeMap<_, _>>().into_iter().collect()
}

/// A filter for [`start_logs`] as it was given, or what is wrong with it.
pub fn parse_log_filter(text: &str) -> Result<String, String> {
    match EnvFilter::try_new(text) {
        Ok(_) => Ok(text.to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

/// Writes logs to standard error: what `filter` lets through, as text or as one JSON object a line.
pub fn start_logs(filter: &str, format: LogFormat) {
    start_logs_to(filter, format, &LogOutput::Stderr).expect("no file is opened");
}

/// The place that logs go to.
pub enum LogOutput {
    Stderr,
    Stdout,
    /// The end of this file.
    File(PathBuf),
}

/// Like [`start_logs`], to any place.
pub fn start_logs_to(filter: &str, format: LogFormat, output: &LogOutput) -> io::Result<()> {
    let (writer, is_terminal) = match output {
        LogOutput::Stderr => (BoxMakeWriter::new(io::stderr), io::stderr().is_terminal()),
        LogOutput::Stdout => (BoxMakeWriter::new(io::stdout), io::stdout().is_terminal()),
        LogOutput::File(path) => {
            let file = std::fs::File::options()
                .create(true)
                .append(true)
                .open(path);
            (BoxMakeWriter::new(file?), false)
        }
    };
    let filter = EnvFilter::try_new(filter).expect("the command line was checked");
    let logs = tracing_subscriber::fmt()
        .with_env_filter(filter)
        // Reporting that standard error cannot be written, on standard error, would end the process.
        .log_internal_errors(false)
        .with_ansi(is_terminal)
        .with_writer(writer);
    match format {
        LogFormat::Text => logs.init(),
        LogFormat::Json => logs.json().init(),
    }
    Ok(())
}

/// Catches SIGTERM and SIGINT from this call on; completes at the first, with its name.
pub fn stop_signal() -> impl Future<Output = &'static str> {
    let listen = |kind| signal(kind).expect("the process may handle its signals");
    let mut terminate = listen(SignalKind::terminate());
    let mut interrupt = listen(SignalKind::interrupt());
    async move {
        match first(terminate.recv(), interrupt.recv()).await {
            First::One(_) => "SIGTERM",
            First::Other(_) => "SIGINT",
        }
    }
}
