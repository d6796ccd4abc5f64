//! `cargo xtask conformance`: test suites that install a large third-party program and start it on loopback.

mod scripts;
mod search;
pub(crate) mod testbed;
mod upgrade;

use crate::{Verdict, XtaskError, test};
use std::path::Path;

/// Run a test suite against a third-party program or an earlier release
///
/// Each suite installs what it needs and starts it on loopback. A missing prerequisite fails the suite instead of
/// skipping it.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    #[command(subcommand)]
    suite: Suite,
}

#[derive(Debug, clap::Subcommand)]
enum Suite {
    /// Compare the key-value store with a real etcd, and run etcd's clients against it
    #[command(visible_alias = "kv")]
    Etcd,
    Search(search::Arguments),
    /// Run unmodified crates from crates.io in the simulator, and compare its speed with turmoil's
    Testbed,
    Upgrade(upgrade::Arguments),
    #[command(flatten)]
    Script(scripts::Suite),
}

/// Runs the command.
pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    match &arguments.suite {
        Suite::Etcd => {
            let tests = test::Arguments {
                package: vec!["holdfast-kv-conformance".into()],
                all: true,
                strict: true,
                ..test::Arguments::default()
            };
            test::run(root, &tests)
        }
        Suite::Search(arguments) => search::run(root, arguments),
        Suite::Testbed => testbed::run(root),
        Suite::Upgrade(arguments) => upgrade::run(root, arguments),
        Suite::Script(suite) => scripts::run(root, suite),
    }
}
