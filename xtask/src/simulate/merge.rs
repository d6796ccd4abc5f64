//! `cargo xtask merge`: one report and one verdict from the shards of a run.

use super::{Outcome, RunDirectory, Shard, Target};
use crate::{Output, Verdict, XtaskError, parse_json, read_text};
use holdfast_record::SeedRecord;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const MANIFEST: &str = "shard.json";

/// Merge the reports of `simulate --shard I/N` into one, in reports/runs
///
/// Requires every shard of one run exactly once. The exit code is that of the whole run.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The report directory of each shard
    #[arg(required = true)]
    directories: Vec<PathBuf>,
    /// Print one JSON document instead of text
    #[arg(long)]
    json: bool,
}

/// Identifies a shard. It is written last, so an interrupted shard has none.
#[derive(Serialize, Deserialize)]
struct Manifest {
    shard: Shard,
    run: String,
    /// `None` outside a git checkout.
    commit: Option<String>,
    #[serde(rename = "places")]
    targets: Vec<Target>,
}

pub(super) fn write_manifest(
    root: &Path,
    run: String,
    shard: Shard,
    outcome: &Outcome,
) -> Result<(), XtaskError> {
    let commit = crate::stdout_of(
        Command::new("git")
            .current_dir(root)
            .args(["rev-parse", "HEAD"]),
    );
    let manifest = Manifest {
        shard,
        run,
        commit: commit.ok().map(|line| line.trim().to_owned()),
        targets: outcome.targets().to_vec(),
    };
    outcome
        .directory
        .write(MANIFEST, crate::json(&manifest).as_bytes())
        .map(drop)
}

/// Runs the command.
pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let outcome = merge(root, &arguments.directories)?;
    let output = Output::of(arguments.json);
    outcome.write_parquet(root, output)?;
    match output {
        Output::Json => println!("{}", crate::json(&outcome)),
        Output::Text => print!("{}", outcome.brief()),
    }
    Ok(Verdict::of(outcome.passed))
}

/// Merges the shards in `directories`, and writes the report of the whole run.
pub fn merge(root: &Path, directories: &[PathBuf]) -> Result<Outcome, XtaskError> {
    let manifests = read_manifests(directories)?;
    let Manifest { run, targets, .. } = &manifests[0].0;
    let run_dir = RunDirectory::create(root, &format!("{run}-merged"))?;

    let mut records = Vec::new();
    let mut shards = Vec::new();
    for (manifest, directory) in &manifests {
        let shard = import(directory, &run_dir, manifest.shard)?;
        records.extend(read_records(directory, shard.seeds)?);
        shards.push(shard);
    }

    // Coverage marks are checked over the seeds of all shards.
    let mut merged = Outcome::new(run_dir, shards[0].mutant.clone());
    for target in targets {
        let own = records.extract_if(.., |record| target.holds(&record.scenario, record.lane));
        merged.add(target, own.collect(), merged.mutant.is_none());
    }

    // Use the shards' own failures, which also include the shrunk plans.
    merged.failures.clear();
    let mut longest = Duration::ZERO;
    for shard in shards {
        merged.inventory.extend(shard.inventory);
        merged.failures.extend(shard.failures);
        merged.determinism.extend(shard.determinism);
        merged.searches.extend(shard.searches);
        merged.pages.extend(shard.pages);
        longest = longest.max(Duration::try_from_secs_f64(shard.seconds).unwrap_or_default());
    }
    merged.finish(longest)
}

/// Returns the manifests in order, if they are all shards of one run.
fn read_manifests(directories: &[PathBuf]) -> Result<Vec<(Manifest, &PathBuf)>, XtaskError> {
    let mut manifests: Vec<(Manifest, _)> = Vec::new();
    for directory in directories {
        let path = directory.join(MANIFEST);
        manifests.push((parse_json(&path, &read_text(&path)?)?, directory));
    }
    manifests.sort_by_key(|(manifest, _)| manifest.shard.index);

    let reject = |message| Err(XtaskError::Usage(message));
    let Some((first, first_directory)) = manifests.first() else {
        return reject("no shards to merge".into());
    };
    let count = first.shard.count;
    for (manifest, directory) in &manifests {
        if (
            &manifest.run,
            &manifest.commit,
            &manifest.targets,
            manifest.shard.count,
        ) != (&first.run, &first.commit, &first.targets, count)
        {
            return reject(format!(
                "{} and {} are shards of different runs: their options or commits differ",
                first_directory.display(),
                directory.display()
            ));
        }
    }
    for index in 1..=count {
        match manifests
            .iter()
            .filter(|(manifest, _)| manifest.shard.index == index)
            .count()
        {
            0 => return reject(format!("shard {index}/{count} is missing")),
            1 => {}
            _ => return reject(format!("shard {index}/{count} is given more than once")),
        }
    }
    Ok(manifests)
}

/// Copies a shard's pages and plans into `merged`, and returns its summary with the new paths.
fn import(directory: &Path, merged: &RunDirectory, shard: Shard) -> Result<Outcome, XtaskError> {
    let summary = directory.join("summary.json");
    let text = read_text(&summary)?;
    let original: Outcome = parse_json(&summary, &text)?;

    let prefix = format!("shard-{}-", shard.index);
    let old_path = format!("{}/", original.directory.relative().display());
    let new_path = format!("{}/{prefix}", merged.relative().display());
    for page in &original.pages {
        for name in page
            .plan
            .iter()
            .chain([&page.page])
            .filter_map(|path| path.file_name())
        {
            let content = read_text(&directory.join(name))?.replace(&old_path, &new_path);
            merged.write(&format!("{prefix}{}", name.display()), content.as_bytes())?;
        }
    }
    parse_json(&summary, &text.replace(&old_path, &new_path))
}

fn read_records(directory: &Path, expected: u64) -> Result<Vec<SeedRecord>, XtaskError> {
    let path = directory.join("records.jsonl");
    let text = read_text(&path)?;
    let found = text.lines().count() as u64;
    if found != expected {
        return Err(XtaskError::Usage(format!(
            "{} has {found} records, but its shard ran {expected} seeds",
            path.display()
        )));
    }
    text.lines().map(|line| parse_json(&path, line)).collect()
}
