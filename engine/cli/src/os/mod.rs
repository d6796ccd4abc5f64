//! The only module with direct access to the operating system: runtime, logging and signals.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

pub mod child;
pub mod files;
pub mod s3;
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
    mem,
    os::unix::fs::OpenOptionsExt,
    path::{Component, Path, PathBuf},
    process::ExitCode,
    thread,
};
use tokio::{
    runtime::{Builder, Handle, Runtime},
    signal::unix::{SignalKind, signal},
};
use tracing_subscriber::{EnvFilter, fmt::writer::BoxMakeWriter};

/// Thread stack size, large enough for deeply nested SQL. Only touched pages use memory.
const STACK_BYTES: usize = 32 << 20;

/// Runs `program` on a new runtime, with a host that resolves relative paths against the working directory.
pub fn run<F: Future<Output = ExitCode>>(program: impl FnOnce(Host) -> F) -> ExitCode {
    run_on(Builder::new_multi_thread(), tokio_host::host, program)
}

/// Like [`run`], for a node. Only half of the cores run its tasks; the others are left to the threads that write logs
/// and apply commands. Each further worker is woken whenever two tasks are ready, which costs more than most tasks do.
pub fn run_server<F: Future<Output = ExitCode>>(program: impl FnOnce(Host) -> F) -> ExitCode {
    let mut runtime = Builder::new_multi_thread();
    if environment("TOKIO_WORKER_THREADS").is_none() {
        runtime.worker_threads((tokio_host::available_cores() as usize / 2).max(1));
    }
    run_on(runtime, tokio_host::host, program)
}

/// Like [`run`], for a program whose files need not outlive it: nothing is synced.
pub fn run_scratch<F: Future<Output = ExitCode>>(program: impl FnOnce(Host) -> F) -> ExitCode {
    run_on(
        Builder::new_multi_thread(),
        tokio_host::scratch_host,
        program,
    )
}

/// Returns a host that syncs its files, for the output of a program under [`run_scratch`].
pub fn durable_host() -> Host {
    tokio_host::host(PathBuf::from("."), Handle::current())
}

fn run_on<F: Future<Output = ExitCode>>(
    mut runtime: Builder,
    host: fn(PathBuf, Handle) -> Host,
    program: impl FnOnce(Host) -> F,
) -> ExitCode {
    let runtime = match runtime.thread_stack_size(STACK_BYTES).enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("error: cannot start the runtime: {error}");
            return ExitCode::FAILURE;
        }
    };
    let host = host(PathBuf::from("."), runtime.handle().clone());
    let code = runtime.block_on(program(host));
    shut_down_in_background(runtime);
    code
}

/// Stops a runtime without waiting for its blocking jobs, and without detaching a thread.
///
/// `Runtime::shutdown_background` detaches the threads while they exit. glibc's `pthread_detach` can then read a stack
/// that is already unmapped (its bug 19951), and a command that has succeeded ends with SIGSEGV.
fn shut_down_in_background(runtime: Runtime) {
    mem::forget(thread::Builder::new().spawn(move || drop(runtime)));
}

/// Resolves every `..` in a path. A host's disk rejects `..` because it confines files to a root. User-supplied paths
/// have no such root and follow the operating system's rules: `..` after a symlink is the parent of the link's target.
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

/// Returns the trusted certificates file: `named` if given, otherwise the file in OpenSSL's `SSL_CERT_FILE` variable.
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
    // Collecting the components drops a trailing `/`.
    Ok(path.components().collect())
}

/// Creates a temporary directory that is removed on drop. Use [`tempfile::TempDir::close`] to observe removal errors.
pub fn scratch_dir() -> io::Result<tempfile::TempDir> {
    tempfile::Builder::new().prefix("holdfast-").tempdir()
}

/// The destination of a command's output.
pub struct Output {
    writer: BufWriter<Box<dyn Write + Send>>,
    is_coloured: bool,
}

impl Output {
    /// Creates or truncates `file`, or uses standard output if it is `None`.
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

    /// Whether the output is a terminal with colours enabled.
    pub fn is_coloured(&self) -> bool {
        self.is_coloured
    }

    /// Writes all of `bytes`.
    pub fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.writer.write_all(bytes)
    }

    /// Flushes buffered output.
    pub fn finish(&mut self) -> io::Result<()> {
        self.writer.flush()
    }
}

/// Whether a file or directory exists.
pub fn exists(path: &Path) -> bool {
    path.exists()
}

/// Reads a text file. Errors include the path.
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

/// The kind of destination for a command's output file.
pub enum Destination {
    /// A regular file, which may not exist yet.
    File(PathBuf),
    /// A device or a pipe, written to directly.
    Stream,
}

impl Destination {
    /// Classifies `path`, following symlinks. Appends `name` if it is a directory.
    pub fn find(path: &mut PathBuf, name: &str) -> io::Result<Destination> {
        if path.is_dir() {
            path.push(name);
        }
        match path.metadata() {
            Ok(found) if found.is_file() => path.canonicalize().map(Destination::File),
            Ok(_) => Ok(Destination::Stream),
            Err(_) => without_parents(path).map(Destination::File),
        }
    }
}

/// Copies a file to a device or a pipe, or to standard output if `stream` is `None`.
pub fn copy_file(path: &Path, stream: Option<&Path>) -> io::Result<()> {
    let mut output = Output::open(stream)?;
    io::copy(&mut std::fs::File::open(path)?, &mut output.writer)?;
    output.finish()
}

/// Creates and fsyncs a file that only its owner can read. Fails with `AlreadyExists` if the file exists.
pub fn write_secret(path: &Path, text: &str) -> io::Result<()> {
    let mut options = std::fs::OpenOptions::new();
    let created = options.write(true).create_new(true).mode(0o600).open(path);
    let written = created.and_then(|mut file| {
        file.write_all(text.as_bytes())?;
        file.sync_all()
    });
    written.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
}

/// Returns an environment variable unless it is empty. Invalid UTF-8 is replaced.
pub fn environment(name: &str) -> Option<String> {
    let value = std::env::var_os(name)?.to_string_lossy().into_owned();
    (!value.is_empty()).then_some(value)
}

/// Returns all environment variables, sorted by name. Invalid UTF-8 is replaced.
pub fn variables() -> Vec<(String, String)> {
    let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    let variables = std::env::vars_os().map(|(name, value)| (text(name), text(value)));
    variables.collect::<BTreeMap<_, _>>().into_iter().collect()
}

/// Validates a filter for [`start_logs`] and returns it unchanged.
pub fn parse_log_filter(text: &str) -> Result<String, String> {
    match EnvFilter::try_new(text) {
        Ok(_) => Ok(text.to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

/// Starts logging the events that match `filter` to standard error, as text or as one JSON object per line.
pub fn start_logs(filter: &str, format: LogFormat) {
    start_logs_to(filter, format, &LogOutput::Stderr).expect("no file is opened");
}

/// A log destination.
pub enum LogOutput {
    Stderr,
    Stdout,
    /// A file, opened for appending.
    File(PathBuf),
}

/// Like [`start_logs`], with a configurable destination.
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
        // Reporting a write failure of standard error to standard error would terminate the process.
        .log_internal_errors(false)
        .with_ansi(is_terminal)
        .with_writer(writer);
    match format {
        LogFormat::Text => logs.init(),
        LogFormat::Json => logs.json().init(),
    }
    Ok(())
}

/// Installs handlers for SIGTERM and SIGINT immediately. The future resolves to the name of the first signal received.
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

#[cfg(all(test, target_os = "linux", target_env = "gnu"))]
mod tests {
    use super::*;
    use std::{cell::Cell, ffi::c_int, os::unix::thread::RawPthread, sync::mpsc};

    thread_local! {
        static DETACHED: Cell<usize> = const { Cell::new(0) };
    }

    /// Replaces glibc's function in this test binary. The thread stays joinable, which only leaks its stack.
    #[allow(unsafe_code, reason = "nothing else reveals a detached thread")]
    // SAFETY: the signature is that of the replaced function.
    #[unsafe(no_mangle)]
    extern "C" fn pthread_detach(_: RawPthread) -> c_int {
        DETACHED.set(DETACHED.get() + 1);
        0
    }

    #[test]
    fn a_program_ends_without_detaching_threads_or_waiting_for_blocking_jobs() {
        let (release, blocked) = mpsc::channel();
        let code = run(async |_| {
            let (start, started) = mpsc::channel();
            tokio::task::spawn_blocking(move || (start.send(()), blocked.recv()));
            started.recv().unwrap();
            ExitCode::SUCCESS
        });
        assert_eq!(code, ExitCode::SUCCESS);
        assert_eq!(DETACHED.get(), 0);
        release.send(()).unwrap();

        drop(thread::spawn(|| ()));
        assert_eq!(DETACHED.get(), 1, "the replacement is not in use");
    }
}
