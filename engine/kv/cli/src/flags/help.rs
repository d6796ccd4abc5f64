//! The output of `--help` and `--version`.

use super::table::{Class, FLAGS, Kind};
use std::fmt::Write;

/// The etcd version whose API the node implements.
const ETCD_VERSION: &str = "3.5.13";
const WIDTH: usize = 116;

const USAGE: &str = "Run a Holdfast node with etcd's flags. Running this program through a link named `etcd` does the same.

Usage: engine etcd [FLAGS]
       engine etcd --config-file FILE
       engine etcd --version

Each flag can also be set as an environment variable: ETCD_DATA_DIR for --data-dir. For settings that have no etcd
flag, use variables such as HOLDFAST_LIMITS__CONNECTIONS. An existing data directory keeps its ID, token and members,
regardless of the --initial-* flags.
";

/// Returns the output of `--version`.
pub fn version() -> String {
    let engine_version = env!("CARGO_PKG_VERSION");
    format!(
        "etcd Version: {ETCD_VERSION}\nThis is Holdfast {engine_version}, which implements etcd's v3 API.\n"
    )
}

/// Returns the output of `--help`.
pub fn help() -> String {
    let mut text = format!("{USAGE}\nFlags [defaults]:\n");
    for flag in FLAGS {
        let Class::Taken(help) = flag.class else {
            continue;
        };
        let value = match flag.kind {
            Kind::Switch => "[=false]",
            Kind::Number => " NUMBER",
            Kind::Time => " DURATION",
            Kind::Text => " TEXT",
        };
        let _ = writeln!(text, "  --{}{value}\n        {help}", flag.name);
    }
    text += "\nAccepted but ignored:\n";
    text += &by_reason(|class| match class {
        Class::Idle(reason) => Some(reason),
        _ => None,
    });
    text += "\nRejected unless set to etcd's default:\n";
    text + &by_reason(|class| match class {
        Class::Rejected { reason, .. } => Some(reason),
        _ => None,
    })
}

/// Lists the flags that have a reason, with each reason below its flags.
fn by_reason(reason: fn(Class) -> Option<&'static str>) -> String {
    let mut text = String::new();
    for group in FLAGS.chunk_by(|left, other| reason(left.class) == reason(other.class)) {
        if let Some(reason) = reason(group[0].class) {
            text.extend(group.iter().map(|flag| format!("  --{}\n", flag.name)));
            text += &wrapped(reason, "        ");
        }
    }
    text
}

fn wrapped(text: &str, indent: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < WIDTH => *line += &format!(" {word}"),
            _ => lines.push(format!("{indent}{word}")),
        }
    }
    lines.join("\n") + "\n"
}
