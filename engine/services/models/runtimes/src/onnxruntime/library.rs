//! Finds and opens the shared library.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the system's loader reads the library from the real disk, and no simulation gets here"
)]

use ort::{environment::Environment, logging::LogLevel};
use std::{
    env,
    error::Error as _,
    fs::File,
    io::{self, Read as _},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};

/// The environment variable that is the only way to stop the library from sending telemetry to Microsoft. The API
/// setting takes effect too late for the first event and for the identifier stored in the user's home directory.
const NO_TELEMETRY: &str = "ORT_DISABLE_TELEMETRY";

/// The library loaded in this process. `ort` allows only one library and one environment.
static OPENED: Mutex<Option<(PathBuf, Environment)>> = Mutex::new(None);

/// The reason why the library cannot be opened.
#[derive(Debug, thiserror::Error)]
pub(super) enum LibraryError {
    #[error("{} is truncated", .file.display())]
    Truncated { file: PathBuf },
    #[error("this process has already loaded {}", .file.display())]
    AlreadyLoaded { file: PathBuf },
    #[error("the path is neither a file nor a directory")]
    SpecialFile,
    #[error("the directory does not contain libonnxruntime")]
    NotFound,
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Environment(#[from] ort::Error),
    #[error("{0}")]
    Load(String),
    #[error("{0}")]
    Panicked(String),
}

/// Opens the library at `path` or in that directory, unless it is already open.
pub(super) fn open(path: &Path) -> Result<Environment, LibraryError> {
    let file = find(path)?;
    if is_cut_short(&file) == Some(true) {
        return Err(LibraryError::Truncated { file });
    }
    let mut opened = OPENED.lock().unwrap_or_else(PoisonError::into_inner);
    match &*opened {
        Some((first, environment)) if *first == file => Ok(environment.clone()),
        Some((first, _)) => Err(LibraryError::AlreadyLoaded {
            file: first.clone(),
        }),
        None => Ok(opened.insert((file.clone(), start(&file)?)).1.clone()),
    }
}

fn start(file: &Path) -> Result<Environment, LibraryError> {
    switch_telemetry_off();
    let builder = ort::init_from(file).map_err(|error| {
        LibraryError::Load(match &error {
            ort::LoadDynamicError::Dlopen { error, .. } => {
                error.source().unwrap_or(error).to_string()
            }
            _ => error.to_string(),
        })
    })?;
    // Every failure is also returned as an error, so the log is redundant.
    let builder = builder.with_logger(Arc::new(|_, _, _, _, _| {}));
    let environment = builder.with_telemetry(false).build()?;
    environment.set_log_level(LogLevel::Fatal);
    Ok(environment)
}

/// Disables ONNX Runtime telemetry by setting `ORT_DISABLE_TELEMETRY`. Call it before the program starts threads.
#[allow(
    unsafe_code,
    reason = "the library reads this switch only from a variable"
)]
pub fn switch_telemetry_off() {
    if env::var_os(NO_TELEMETRY).is_none_or(|value| value != "1") {
        // SAFETY: Rust code reads the environment under the same lock that this call takes. C code does not, so
        // `OnnxRuntime::open` requires this function to be called before any such code runs.
        unsafe { env::set_var(NO_TELEMETRY, "1") };
    }
}

fn find(path: &Path) -> Result<PathBuf, LibraryError> {
    let path = path.canonicalize()?;
    if path.is_file() {
        return Ok(path);
    }
    // The loader would block forever on a pipe.
    if !path.is_dir() {
        return Err(LibraryError::SpecialFile);
    }
    let pythons = entries(&path.join("lib"), "python");
    let packages = (pythons.iter()).map(|python| python.join("site-packages/onnxruntime/capi"));
    let directories = [path.clone(), path.join("lib"), path.join("capi")];
    let files = (directories.into_iter().chain(packages))
        .flat_map(|directory| entries(&directory, "libonnxruntime."));
    let mut libraries = files.filter(|file| is_shared_library(file));
    let file = libraries.next().ok_or(LibraryError::NotFound)?;
    Ok(file.canonicalize()?)
}

/// Whether it is a file such as `libonnxruntime.so.1.32.0` or `libonnxruntime.1.32.0.dylib`.
fn is_shared_library(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    file.is_file()
        && name
            .split('.')
            .any(|part| part == env::consts::DLL_EXTENSION)
}

/// Whether an ELF file ends before its section table, as after an incomplete download. The loader would crash on it.
fn is_cut_short(file: &Path) -> Option<bool> {
    let mut file = File::open(file).ok()?;
    let mut header = [0; 48];
    file.read_exact(&mut header).ok()?;
    // 64-bit little-endian ELF.
    let is_elf = header.starts_with(b"\x7fELF\x02\x01");
    let sections = u64::from_le_bytes(*header.last_chunk()?);
    Some(is_elf && file.metadata().ok()?.len() < sections)
}

/// Returns the sorted directory entries that start with `prefix`; empty if the directory cannot be read.
fn entries(directory: &Path, prefix: &str) -> Vec<PathBuf> {
    let all = directory.read_dir().into_iter().flatten().flatten();
    let mut found: Vec<PathBuf> = all
        .filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix))
        .map(|entry| entry.path())
        .collect();
    found.sort();
    found
}
