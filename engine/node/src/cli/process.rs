//! Sets up the process of a node.
#![allow(clippy::disallowed_methods)]

use holdfast_cli::{LogFormat, os};
use holdfast_host::Host;
use holdfast_node::config::Setting;
use std::process::ExitCode;

/// Runs a program that hosts a node. Logging must already be started.
pub fn run_node<F: Future<Output = ExitCode>>(
    format: LogFormat,
    program: impl FnOnce(Host) -> F,
) -> ExitCode {
    #[cfg(feature = "neural")]
    holdfast_runtimes::switch_telemetry_off();
    stop_on_panic(format);
    os::run_server(program)
}

/// Returns the configuration settings given by environment variables. Warns about variables that look like settings but
/// are not.
pub fn settings(warn: impl Fn(&str)) -> Vec<Setting> {
    let variables = os::variables();
    for (name, _) in &variables {
        if let Some(meant) = Setting::meant_by(name) {
            warn(&format!("{name} has no effect; did you mean {meant}?"));
        }
    }
    let settings = variables.iter();
    settings
        .filter_map(|(name, value)| Setting::of_variable(name, value))
        .collect()
}

/// Installs a hook that logs every panic. A panic that is not [contained](holdfast_host::contained) is in consensus or
/// in the node itself, and aborts the process.
fn stop_on_panic(format: LogFormat) {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if format == LogFormat::Text {
            report(panic);
        }
        #[cfg(feature = "neural")]
        if holdfast_runtimes::is_on_own_thread() {
            return tracing::error!(%panic, "a model failed");
        }
        if holdfast_host::is_contained() {
            return tracing::error!(%panic, "a request or service panicked");
        }
        tracing::error!(%panic, "invariant violated; aborting the node");
        std::process::abort();
    }));
}
