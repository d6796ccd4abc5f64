//! Serves the faulty site on loopback in a separate process, for the benchmark and for manual inspection.
//!
//! Once listening, prints a [`Site`] as one line of JSON. Then prints one line of JSON per line of standard input:
//! `summary` reports the requests received, and `reset` clears them. Exits when standard input closes.

use crate::measure::Result;
use holdfast_host::tokio_host;
use holdfast_web_scenario::links::web::{
    StaticShape,
    serve::{Loopback, Summary},
};
use serde::{Deserialize, Serialize};
use std::{
    io::{BufRead, Write},
    path::PathBuf,
};
use tokio::runtime::Builder;

/// Options of the test site.
#[derive(clap::Args)]
pub struct Arguments {
    /// Port of the main site; defaults to any free port. The other origins always use free ports.
    #[arg(long, default_value_t = 0)]
    pub port: u16,
    /// Seed for generating the site.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Number of ordinary pages.
    #[arg(long, default_value_t = 2000)]
    pub pages: usize,
    /// Number of targets that a checker must report; defaults to one of each kind.
    #[arg(long)]
    pub faults: Option<usize>,
    /// Include faults that make a client wait.
    #[arg(long)]
    pub slow: bool,
    /// Output file for the PEM certificate of the CA that signed the valid certificates.
    #[arg(long, value_name = "FILE")]
    pub authority: Option<PathBuf>,
    /// Output file for the ground truth, in JSON.
    #[arg(long, value_name = "FILE")]
    pub truth: Option<PathBuf>,
}

/// A description of the served site.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Site {
    /// The start URL.
    pub root: String,
    /// Every HTML page that a crawl reaches.
    pub pages: Vec<String>,
    /// The number of links, counting every occurrence.
    pub links: u64,
    /// The number of distinct targets.
    pub targets: u64,
}

/// Serves until standard input ends.
pub fn serve(arguments: &Arguments) -> Result<()> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let host = tokio_host::host(std::env::temp_dir(), runtime.handle().clone());
    let shape = |addresses| StaticShape {
        pages: arguments.pages.max(1),
        faults: arguments
            .faults
            .unwrap_or_else(|| StaticShape::kinds(arguments.slow)),
        slow: arguments.slow,
        ..StaticShape::benchmark(addresses)
    };
    let starting = Loopback::start(&host, arguments.port, arguments.seed, shape);
    let site = runtime.block_on(starting)?;
    if let Some(file) = &arguments.authority {
        std::fs::write(file, &site.authority_pem)?;
    }
    if let Some(file) = &arguments.truth {
        std::fs::write(file, serde_json::to_string_pretty(&site.web.truth_of(0))?)?;
    }
    print_json(&Site {
        root: site.root().to_string(),
        pages: site.web.origins()[0].pages().to_vec(),
        links: site.web.links().count() as u64,
        targets: site.web.truth_of(0).iter().count() as u64,
    })?;
    let (ended, end) = tokio::sync::oneshot::channel();
    let observed = site.observed.clone();
    // Reading stdin blocks, so it runs on its own thread rather than the server's.
    std::thread::spawn(move || {
        for line in std::io::stdin()
            .lock()
            .lines()
            .map_while(std::result::Result::ok)
        {
            let result = match line.trim() {
                "reset" => {
                    observed.reset();
                    print_json(&Summary::default())
                }
                _ => print_json(&observed.summary()),
            };
            if result.is_err() {
                break;
            }
        }
        let _ = ended.send(());
    });
    // An error also means that the input has ended.
    let _ = runtime.block_on(end);
    Ok(())
}

fn print_json(document: &impl Serialize) -> Result<()> {
    let mut output = std::io::stdout().lock();
    writeln!(output, "{}", serde_json::to_string(document)?)?;
    Ok(output.flush()?)
}
