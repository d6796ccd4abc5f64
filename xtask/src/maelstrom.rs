//! `cargo xtask maelstrom`: runs nodes written in any language on our network harness.

use crate::{Output, Verdict, XtaskError, cargo};
use std::path::Path;
use std::process::Command;

/// Run a node written for Maelstrom, in any language, and check its responses
///
/// The node uses Maelstrom's protocol over standard input and output. The flags are those of `maelstrom test`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  cargo xtask maelstrom -w echo --bin ./node.py
  cargo xtask maelstrom -w broadcast --bin ./node --node-count 5 --time-limit 20 --nemesis partition --latency 100
  cargo xtask maelstrom -w lin-kv --bin ./node --node-count 3 --concurrency 4n --rate 100

Workloads: echo, unique-ids, broadcast, g-set, g-counter, pn-counter, lin-kv, txn-list-append, txn-rw-register.
Flags: --node-count, --concurrency, --time-limit, --rate, --latency (ms), --loss (percent, between nodes),
--nemesis partition, --nemesis-interval, --seed. Arguments after `--` are passed to the node.
Nodes may use the services lin-kv, seq-kv and lww-kv.")]
pub struct Arguments {
    /// Flags, as for `maelstrom test`
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
    pub flags: Vec<String>,
}

/// Runs the command.
pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let program = cargo::build_standalone(root, "holdfast-hunt", "maelstrom", &[], Output::Text)?;
    let status = Command::new(program).args(&arguments.flags).status();
    match status
        .map_err(XtaskError::io("start the Maelstrom runner"))?
        .code()
    {
        Some(0) => Ok(Verdict::Passed),
        Some(1) => Ok(Verdict::Failed),
        // The runner has already printed the reason.
        _ => Err(XtaskError::Usage("the workload could not be run".into())),
    }
}
