use super::{Connection, Failure, finish, print_json};
use crate::os::without_parents;
use crate::progress::with_spinner;
use clap::Args;
use holdfast_cluster::{Catalog, verify::verify};
use holdfast_host::Host;
use std::{path::PathBuf, process::ExitCode};

/// Verify the checksums of all data in a stopped node's directory
#[derive(Debug, Args)]
#[command(
    after_help = "Changes nothing. Exits with code 1 if a file is corrupt or missing. A running node verifies its files in the background."
)]
pub struct Verify {
    /// The data directory
    #[arg(long, value_name = "DIR", default_value = "holdfast-data")]
    data: PathBuf,
}

/// Verifies the directory, and prints each problem.
pub async fn run(
    host: Host,
    command: Verify,
    connection: Connection,
    catalog: &'static Catalog,
) -> ExitCode {
    finish(command.run(&host, &connection, catalog).await)
}

impl Verify {
    async fn run(
        self,
        host: &Host,
        connection: &Connection,
        catalog: &'static Catalog,
    ) -> Result<(), Failure> {
        let data = without_parents(&self.data)?;
        let report = host.blocking(move |disk| verify(disk, &data, catalog));
        let report = with_spinner(format!("verifying {}", self.data.display()), report).await;
        let report = report.map_err(|error| Failure::Invalid(error.to_string()))?;

        for file in &report.unverified {
            eprintln!("warning: {file} has no checksums yet; the next start computes them");
        }
        if connection.json {
            print_json(&report)?;
        } else if report.problems.is_empty() {
            println!(
                "{} is intact: {}",
                self.data.display(),
                report.parts.join(", ")
            );
        } else {
            report
                .problems
                .iter()
                .for_each(|problem| println!("{problem}"));
        }
        if report.problems.is_empty() {
            Ok(())
        } else {
            Err(Failure::Incomplete(format!(
                "{} is corrupt. A member of a healthy cluster repairs itself when it runs; for a single node, run \
                 `engine restore` with the latest backup",
                self.data.display()
            )))
        }
    }
}
