//! Checks that code gets I/O, time, tasks and randomness from the `Host`, not from the operating system or a runtime.
//!
//! Paths are matched segment by segment, including inside `use` trees. Comments, literals and test code are ignored.

use super::tokens::{Token, tokens};
use super::{Finding, files, read};
use crate::XtaskError;
use std::path::{Path, PathBuf};

/// Banned path segments, each with its replacement.
const BANNED: [(&[&str], &str); 21] = [
    (&["std", "fs"], FILES),
    (&["tokio", "fs"], FILES),
    (&["std", "net"], "use the `Host`'s network"),
    (&["tokio", "net"], "use the `Host`'s network"),
    (&["std", "thread"], TASKS),
    (&["tokio", "spawn"], TASKS),
    (&["tokio", "task", "spawn"], TASKS),
    (&["tokio", "task", "spawn_blocking"], TASKS),
    (&["tokio", "task", "spawn_local"], TASKS),
    (&["Instant", "now"], "use `Host::now`"),
    (&["SystemTime", "now"], "use `Host::unix_time`"),
    (&["tokio", "time"], "use `Host::sleep` or `Host::timeout`"),
    (&["thread_rng"], CHANCE),
    (&["rand", "rng"], CHANCE),
    (&["rand", "random"], CHANCE),
    (&["make_rng"], CHANCE),
    (&["SysRng"], CHANCE),
    (&["from_entropy"], CHANCE),
    (&["OsRng"], CHANCE),
    (&["getrandom"], CHANCE),
    (
        &["RandomState"],
        "use `BTreeMap`, or a hasher with a fixed key: iteration order must be deterministic",
    ),
];
/// Functions that can turn a run-time string into a static one, bypassing the rule that SQL statements are static.
const LEAKS: [&str; 2] = ["leak", "transmute"];
/// The directories that contain SQL statements.
const STATEMENTS: [&str; 7] = [
    "engine/blobs",
    "engine/cli",
    "engine/cluster",
    "engine/kv",
    "engine/services",
    "engine/node",
    "engine/replication/tables",
];
/// Plain data types that are allowed although their modules are banned.
const DATA: [&str; 8] = [
    "AddrParseError",
    "IpAddr",
    "Ipv4Addr",
    "Ipv6Addr",
    "Shutdown",
    "SocketAddr",
    "SocketAddrV4",
    "SocketAddrV6",
];
const FILES: &str = "use the `Disk` that `Host::blocking` provides";
const TASKS: &str = "use `Host::spawn` or `Host::blocking`";
const CHANCE: &str = "use the `Host`'s entropy, or a generator passed in by the caller";

/// Exemptions: a path prefix and the lifted ban (`*` for all), with the reason in a comment.
const EXEMPTIONS: &[(&str, &str)] = &[
    // The production host, which holds all operating system access so that no other code needs it.
    ("engine/host/src/tokio_host", "*"),
    // Builds the runtime, the host and the signals around a node; no simulation runs it.
    ("engine/cli/src/os/mod.rs", "*"),
    ("engine/cli/src/os/", "*"),
    ("engine/node/demo/cli/src/cluster.rs", "*"),
    ("engine/node/src/cli/process.rs", "*"),
    ("engine/node/src/main.rs", "*"),
    // Batch prediction works on the user's own files, from the command line; no simulation runs it.
    ("engine/services/models/cli/src/batch/files.rs", "*"),
    // Hyper's timer trait uses `Instant`, which needs an anchor in the host's time.
    ("engine/http/src/rt.rs", "Instant::now"),
    // Checks a shared library before the system's loader reads it; no simulation runs it.
    (
        "engine/services/models/runtimes/src/onnxruntime/library.rs",
        "std::fs",
    ),
    // Identifies rten's threads by name; no simulation runs it.
    (
        "engine/services/models/runtimes/src/native/mod.rs",
        "std::thread",
    ),
    // Reads and writes the pipes of a real browser; no simulation configures one.
    (
        "engine/services/crawl/src/chromium/process.rs",
        "std::thread",
    ),
    // A run needs its own thread, so that madsim can seed its hash maps.
    ("sim/src/full/run.rs", "std::thread"),
    // Runs many simulations in parallel, each of which needs its own thread anyway.
    ("sim/src/first.rs", "std::thread"),
    // Setup and reporting around a seed search, which run outside the simulation.
    ("sim/testing/src/found.rs", "std::fs"),
    ("sim/src/runner/child.rs", "*"),
    ("sim/src/runner/mod.rs", "Instant::now"),
    ("sim/hunt/src/bin", "*"),
    // Runs users' code on threads with a simulated clock, and searches for a failing seed around it.
    ("sim/os", "*"),
    ("sim/testing/src/runtime.rs", "*"),
    ("sim/testing/src/simulation.rs", "*"),
    // Ordinary tokio programs, as users write them.
    ("sim/testbed", "*"),
    // Replaces the system call that reads entropy from the kernel.
    ("sim/src/full/entropy.rs", "getrandom"),
    // Reads a plan for `--replay`, before anything is simulated.
    ("sim/src/plan/read.rs", "std::fs"),
    // Tests start nodes on the real host, and connect to them.
    ("engine/runtime/testing", "*"),
    // The worker reads plans, writes timelines and serves the explorer.
    ("scenarios/worker/src/cli", "*"),
    // Reads scenario files and writes reports.
    ("scenarios/simulator/src/command", "*"),
    // Runs real processes.
    ("scenarios/src/bin", "*"),
    // Reads its own peak memory usage after the simulation.
    ("scenarios/cluster/src/bin", "std::fs"),
    // The benchmarks measure real time on a real disk.
    ("scenarios/benches", "*"),
];

/// Checks the engine, the simulator and the scenarios of the workspace at `root`.
pub fn check(root: &Path) -> Result<Vec<Finding>, XtaskError> {
    let mut findings = Vec::new();
    for directory in ["engine", "sim", "scenarios"] {
        if !root.join(directory).is_dir() {
            continue;
        }
        let mut sources = Vec::new();
        for file in files(root, Path::new(directory), &[".rs"])? {
            if !is_beside_sources(&file) {
                let tokens = tokens(&file, &read(root, &file)?)?;
                sources.push((file, tokens));
            }
        }
        let tests: Vec<PathBuf> = sources
            .iter()
            .flat_map(|(file, tokens)| test_modules(file, tokens))
            .collect();
        for (file, tokens) in sources {
            if !tests.iter().any(|test| belongs_to(&file, test)) {
                findings.extend(check_file(&file, &tokens));
            }
        }
    }
    Ok(findings)
}

/// Returns whether a file is a Cargo integration test or benchmark: under `tests` or `benches` next to `src`.
/// Directories with those names inside `src` do not count.
fn is_beside_sources(file: &Path) -> bool {
    let has = |name: &str| file.components().any(|part| part.as_os_str() == name);
    !has("src") && (has("tests") || has("benches"))
}

/// Returns the out-of-line modules that `file` declares under `#[cfg(test)]`, each as its file path without the
/// extension.
fn test_modules(file: &Path, tokens: &[Token]) -> Vec<PathBuf> {
    let stem = file.file_stem().unwrap_or_default();
    let is_root = ["lib", "main", "mod"].iter().any(|name| stem == *name);
    let directory = if is_root {
        file.parent().unwrap_or(Path::new("")).to_path_buf()
    } else {
        file.with_extension("")
    };
    let mut modules = Vec::new();
    for at in 0..tokens.len() {
        let Some(behind) = behind_marker(tokens, at) else {
            continue;
        };
        let word = |i: usize| {
            tokens
                .get(behind + i)
                .map_or("", |token| token.text.as_str())
        };
        if word(0) == "mod" && word(2) == ";" {
            modules.push(directory.join(word(1)));
        }
    }
    modules
}

/// Returns whether `file` is the module at `module` or is inside it.
fn belongs_to(file: &Path, module: &Path) -> bool {
    file.with_extension("") == module || file.starts_with(module)
}

/// Checks one file.
fn check_file(file: &Path, tokens: &[Token]) -> Vec<Finding> {
    let finding = |line, problem, instead: &str| Finding {
        file: file.to_path_buf(),
        line,
        rule: "host",
        problem,
        instead: instead.to_string(),
    };
    let tokens = without_tests(tokens);
    let mut findings: Vec<Finding> = Vec::new();
    for path in paths(&tokens) {
        if path.ends_with(&["tokio", "select"])
            && tokens.get(path.end).is_some_and(|t| t.text == "!")
        {
            let first = tokens.get(path.end + 2).map(|t| t.text.as_str());
            if first != Some("biased") {
                let problem = "`tokio::select!` polls in random order".to_string();
                findings.push(finding(path.line, problem, "start it with `biased;`"));
            }
        }
        let writes_sql = STATEMENTS.iter().any(|prefix| file.starts_with(prefix));
        if let Some(leak) = LEAKS.iter().find(|leak| path.ends_with(&[*leak]))
            && writes_sql
        {
            let instead =
                "SQL statements must be static strings; bind run-time values as parameters";
            findings.push(finding(path.line, format!("`{leak}`"), instead));
        }
        for (words, instead) in BANNED {
            if path.contains(words) && !is_exempt(file, words) {
                findings.push(finding(
                    path.line,
                    format!("`{}`", words.join("::")),
                    instead,
                ));
            }
        }
    }
    findings.dedup();
    findings
}

fn is_exempt(file: &Path, words: &[&str]) -> bool {
    let ban = words.join("::");
    let applies = |(prefix, lifted): &(&str, &str)| {
        file.starts_with(prefix) && [ban.as_str(), "*"].contains(lifted)
    };
    EXEMPTIONS.iter().any(applies)
}

/// Drops every item under `#[cfg(test)]`.
fn without_tests(tokens: &[Token]) -> Vec<Token> {
    let mut retained = Vec::with_capacity(tokens.len());
    let mut at = 0;
    while at < tokens.len() {
        if let Some(behind) = behind_marker(tokens, at) {
            at = item_end(tokens, behind);
        } else {
            retained.push(tokens[at].clone());
            at += 1;
        }
    }
    retained
}

/// Returns the index after the `#[cfg(test)]` attribute that starts at `at`, if there is one.
fn behind_marker(tokens: &[Token], at: usize) -> Option<usize> {
    let marker = ["#", "[", "cfg", "(", "test", ")", "]"];
    let upcoming = tokens[at..].iter().map(|token| token.text.as_str());
    upcoming
        .take(marker.len())
        .eq(marker)
        .then_some(at + marker.len())
}

/// Returns the index after the `;` or block that ends the item starting at `at`.
fn item_end(tokens: &[Token], at: usize) -> usize {
    let mut depth = 0usize;
    for (i, token) in tokens.iter().enumerate().skip(at) {
        match token.text.as_str() {
            "{" | "(" | "[" => depth += 1,
            "}" | ")" | "]" => {
                depth = depth.saturating_sub(1);
                if depth == 0 && token.text == "}" {
                    return i + 1;
                }
            }
            ";" if depth == 0 => return i + 1,
            _ => {}
        }
    }
    tokens.len()
}

/// A path such as `std::fs::File`, including its prefix from an enclosing `use` tree.
#[derive(Debug)]
struct CodePath<'a> {
    words: Vec<&'a str>,
    line: usize,
    /// The index of the token after the path.
    end: usize,
}

impl CodePath<'_> {
    /// Returns whether the path contains `words` consecutively, not followed by an allowed data type.
    fn contains(&self, words: &[&str]) -> bool {
        let mut windows = self.words.windows(words.len()).enumerate();
        windows.any(|(i, window)| {
            let next = self.words.get(i + words.len());
            window == words && !next.is_some_and(|name| DATA.contains(name))
        })
    }

    fn ends_with(&self, words: &[&str]) -> bool {
        self.words.ends_with(words)
    }
}

/// Returns all paths in a file, expanding `use a::{b, c::d}` to `a::b` and `a::c::d`.
fn paths<'a>(tokens: &'a [Token]) -> Vec<CodePath<'a>> {
    let mut found = Vec::new();
    // The path prefix of each open brace.
    let mut trees: Vec<Vec<&'a str>> = Vec::new();
    let mut at = 0;
    while at < tokens.len() {
        let token = &tokens[at];
        match token.text.as_str() {
            "{" => trees.push(Vec::new()),
            "}" => drop(trees.pop()),
            text if text.starts_with(|c: char| c == '_' || c.is_alphabetic()) => {
                let mut words = trees.last().cloned().unwrap_or_default();
                words.push(text);
                let next = |i: usize| tokens.get(i).map_or("", |t| t.text.as_str());
                while next(at + 1) == "::"
                    && next(at + 2).starts_with(|c: char| c == '_' || c.is_alphabetic())
                {
                    words.push(&tokens[at + 2].text);
                    at += 2;
                }
                if next(at + 1) == "::" && next(at + 2) == "{" {
                    trees.push(words);
                    at += 2;
                } else {
                    found.push(CodePath {
                        words,
                        line: token.line,
                        end: at + 1,
                    });
                }
            }
            _ => {}
        }
        at += 1;
    }
    found
}
