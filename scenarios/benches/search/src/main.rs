//! Indexes and searches WordNet with Holdfast's index and with plain tantivy, and prints the measurements as JSON.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "what is measured is real time; nothing here is simulated"
)]

#[path = "../../src/measure.rs"]
#[allow(dead_code, reason = "other benchmarks use the rest")]
mod measure;
mod million;
mod sides;

use holdfast_fulltext::reading;
use holdfast_host::{Disk, tokio_host};
use holdfast_record::worker::BenchRow;
use measure::{Result, baseline_row, median, on_cpu};
use sides::{Bare, Ours, SearchMode};

/// The number of rounds per system. The systems alternate.
const ROUNDS: usize = 5;
const BASELINE: &str = "tantivy";
/// The query types: name, number of words, separator and enclosing delimiter.
const KINDS: [(&str, usize, &str, &str); 5] = [
    ("one word", 1, "", ""),
    ("a OR b", 2, " ", ""),
    ("five words with OR", 5, " ", ""),
    ("a AND b", 2, " AND ", ""),
    ("two-word phrase", 2, " ", "\""),
];

fn main() -> Result<()> {
    let mut entries = Vec::new();
    for kind in ["noun", "verb", "adj", "adv"] {
        let text = std::fs::read_to_string(format!("/usr/share/wordnet/data.{kind}"))
            .map_err(|error| format!("Debian's wordnet-base: {error}"))?;
        entries.extend(
            text.lines()
                .filter(|line| !line.starts_with(' '))
                .map(str::to_owned),
        );
    }
    let directory = tempfile::tempdir()?;
    let runtime = tokio::runtime::Runtime::new()?;
    let all = entries.clone();
    let host = tokio_host::host(directory.path().to_owned(), runtime.handle().clone());
    let mut rows = runtime.block_on(host.blocking(move |disk| compare(disk, &all)))?;
    rows.extend(million::rows(&entries)?);
    println!("{}", serde_json::to_string(&rows)?);
    Ok(())
}

/// Returns the definition and examples of an entry.
fn gloss(entry: &str) -> &str {
    entry
        .split_once(" | ")
        .map_or("", |(_, gloss)| gloss.trim())
}

/// Builds queries from consecutive words of every 150th gloss, so that words are queried as often as they occur.
fn queries(
    entries: &[String],
    (_, count, between, around): (&str, usize, &str, &str),
) -> Vec<String> {
    let query = |(number, entry): (usize, &String)| {
        let words: Vec<&str> = gloss(entry).split(' ').collect();
        let mut runs = words
            .windows(count)
            .filter(|run| {
                run.iter().all(|word| {
                    !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_lowercase())
                })
            })
            .cycle();
        Some(format!(
            "{around}{}{around}",
            runs.nth(number % 7)?.join(between)
        ))
    };
    entries
        .iter()
        .step_by(150)
        .enumerate()
        .filter_map(query)
        .collect()
}

/// Runs both systems alternately. Each returns a count, and the counts must agree approximately (the tokenizers differ
/// slightly).
fn race(
    name: &str,
    amount: (f64, &str),
    note: &str,
    mut ours: impl FnMut() -> Result<u64>,
    mut bare: impl FnMut() -> Result<u64>,
) -> Result<BenchRow> {
    let mut rates = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        let (ours, our_time) = on_cpu(&mut ours);
        let (bare, bare_time) = on_cpu(&mut bare);
        let ours = ours?;
        let bare = bare?;
        if ours.abs_diff(bare) > bare / 10 {
            return Err(format!(
                "{name}: result mismatch: {ours} with Holdfast, {bare} with {BASELINE}"
            )
            .into());
        }
        rates.0.push(amount.0 / our_time);
        rates.1.push(amount.0 / bare_time);
    }
    Ok(baseline_row(
        name,
        median(rates.0),
        amount.1,
        (BASELINE, median(rates.1)),
        note,
    ))
}

fn compare(disk: &mut dyn Disk, entries: &[String]) -> Result<Vec<BenchRow>> {
    let documents: Vec<(usize, String)> = entries
        .iter()
        .map(|text| serde_json::json!({"text": text}).to_string())
        .enumerate()
        .collect();
    let megabytes = entries.iter().map(String::len).sum::<usize>() as f64 / 1e6;
    let note = format!(
        "{} WordNet entries, {megabytes:.1} MB, as JSON with ids, positions and stored text. Holdfast looks up each \
         id, and checksums, fsyncs and merges its segments. tantivy only appends to one in-memory segment",
        entries.len()
    );
    let mut ours = None;
    let mut bare = None;
    let mut round = 0;
    let index_ours = || {
        round += 1;
        ours.insert(Ours::new(disk, &format!("round-{round}"))?)
            .write(disk, &documents)
    };
    let mut rows = vec![race(
        "indexing",
        (megabytes, "MB/CPU s"),
        &note,
        index_ours,
        || bare.insert(Bare::new()?).write(&documents),
    )?];
    let (mut ours, mut bare) = ours.zip(bare).ok_or("no rounds were run")?;
    let all: Vec<String> = KINDS
        .into_iter()
        .flat_map(|kind| queries(entries, kind))
        .collect();
    for kind in KINDS {
        rows.push(measure_queries(
            disk,
            &format!("top 10, {}", kind.0),
            (&ours, &bare),
            &queries(entries, kind),
            SearchMode::Best,
        )?);
    }
    rows.push(measure_queries(
        disk,
        "top 10, all query types",
        (&ours, &bare),
        &all,
        SearchMode::Best,
    )?);
    rows.push(measure_queries(
        disk,
        "top 10 and count, all query types",
        (&ours, &bare),
        &all,
        SearchMode::Counted,
    )?);
    let tenth: Vec<_> = documents.into_iter().step_by(10).collect();
    ours.write(disk, &tenth).and(bare.write(&tenth))?;
    rows.push(measure_queries(
        disk,
        "top 10, all query types, 10% replaced",
        (&ours, &bare),
        &all,
        SearchMode::Best,
    )?);
    rows[1].note = "measured from query text to hit locations; each system uses its own parser; caches are warm".into();
    Ok(rows)
}

fn measure_queries(
    disk: &mut dyn Disk,
    name: &str,
    (ours, bare): (&Ours, &Bare),
    queries: &[String],
    mode: SearchMode,
) -> Result<BenchRow> {
    let search_ours = || {
        reading(disk, || {
            queries.iter().map(|query| ours.search(query, mode)).sum()
        })
    };

    race(
        name,
        (queries.len() as f64, "queries/CPU s"),
        "",
        search_ours,
        || queries.iter().map(|query| bare.search(query, mode)).sum(),
    )
}
