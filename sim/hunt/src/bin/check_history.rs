//! Checks the consistency of a history in a file. Built and run by `cargo xtask check`.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a command-line tool reads the file that it is given"
)]

use holdfast_hunt::history::{Level, Outcome, check, read};
use holdfast_text::{Charset, decode};
use std::{io::Read, process::ExitCode};

const USAGE: &str = "Arguments: FILE [LEVEL]\n\nFILE contains one event per line, in JSON or EDN; `-` is standard input. Levels: linearizable, \
 sessions, serializable, snapshot-isolation, read-committed.";

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let file = arguments.next();
    let level = arguments.next();
    match run(file.as_deref(), level.as_deref()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(1),
        Err(problem) => {
            eprintln!("error: {problem}");
            ExitCode::from(2)
        }
    }
}

/// Returns whether the history satisfies the consistency level.
fn run(file: Option<&str>, level: Option<&str>) -> Result<bool, String> {
    let file = file.ok_or(USAGE)?;
    let level = level.map_or(Ok(Level::Strict), str::parse)?;
    if matches!(file, "-h" | "--help" | "help") {
        println!("{USAGE}");
        return Ok(true);
    }
    let mut bytes = Vec::new();
    let read_all = match file {
        "-" => std::io::stdin().read_to_end(&mut bytes),
        _ => std::fs::File::open(file).and_then(|mut file| file.read_to_end(&mut bytes)),
    };
    read_all.map_err(|error| format!("{file}: {error}"))?;
    let text = decode(&bytes, Charset::Utf8).map_err(|problem| format!("{file}, {problem}"))?;
    let operations = read(&text).map_err(|malformed| format!("{file}, {malformed}"))?;
    if operations.is_empty() {
        return Err(format!("{file}: the history contains no client operations"));
    }
    if operations
        .iter()
        .all(|operation| operation.outcome != Outcome::Done)
    {
        return Err(format!(
            "{file}: no operation completed with `ok`, so there is nothing to check"
        ));
    }
    let result = check(&operations);
    let judgement = result.map_err(|malformed| format!("{file}, {malformed}"))?;
    print!("{judgement}");
    Ok(judgement.level.is_some_and(|holds| holds >= level))
}
