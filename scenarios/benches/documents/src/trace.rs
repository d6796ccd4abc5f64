//! Editing traces: real writing sessions, recorded edit by edit.

use crate::measure::Result;
use flate2::read::GzDecoder;
use serde::Deserialize;
use std::{fs::File, ops::Range};

/// A trace and a valid order in which to replay it.
pub struct Trace {
    text: String,
    pub authors: usize,
    pub edits: Vec<Edit>,
    pub turns: Vec<Turn>,
}

/// One edit by one author. Positions and lengths are in characters, which are all ASCII.
#[derive(Deserialize)]
pub struct Edit {
    #[serde(default)]
    agent: usize,
    /// The latest edits that the author had seen. Absent in single-author traces.
    parents: Option<Vec<usize>>,
    /// The position, the number of deleted characters, and the inserted text.
    pub patches: Vec<(u32, u32, String)>,
}

/// The edits that an author makes between two updates from other authors.
pub struct Turn {
    pub author: usize,
    /// Edits by other authors to apply before this turn.
    pub seen: Vec<usize>,
    pub edits: Range<usize>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Written {
    end_content: String,
    txns: Vec<Edit>,
}

impl Trace {
    /// Reads a trace from the public data sets.
    pub fn read(path: &str) -> Result<Trace> {
        let Some(file) = holdfast_fixtures::public(path) else {
            return Err(format!("trace not found: shared/data/{path}").into());
        };
        let written: Written = serde_json::from_reader(GzDecoder::new(File::open(file)?))?;
        let authors = written.txns.iter().map(|edit| edit.agent + 1).max();
        let authors = authors.unwrap_or(0);
        Ok(Trace {
            text: written.end_content,
            authors,
            turns: turns(authors, &written.txns)?,
            edits: written.txns,
        })
    }

    /// Checks that `text` is the final text of the trace.
    pub fn check(&self, text: &str) -> Result<()> {
        if text == self.text {
            Ok(())
        } else {
            Err("the final text does not match the trace".into())
        }
    }
}

fn turns(authors: usize, edits: &[Edit]) -> Result<Vec<Turn>> {
    let mut turns: Vec<Turn> = Vec::new();
    // The edits of each author so far, and how many of them each other author has seen.
    let mut by_author = vec![Vec::new(); authors];
    let mut seen = vec![vec![0; authors]; authors];
    // For each edit, the number of edits per author that it depends on, including itself.
    let mut below: Vec<Vec<usize>> = Vec::new();
    for (number, edit) in edits.iter().enumerate() {
        let last = number.checked_sub(1).into_iter().collect();
        let mut known = vec![0; authors];
        for parent in edit.parents.as_ref().unwrap_or(&last) {
            for (known, below) in known.iter_mut().zip(&below[*parent]) {
                *known = (*known).max(*below);
            }
        }
        let has = &mut seen[edit.agent];
        if known.iter().zip(&*has).any(|(known, has)| known < has) {
            return Err(format!(
                "edit {number} does not depend on all edits that its author had already seen"
            )
            .into());
        }
        let new = between(&by_author, has, &known);
        match turns.last_mut() {
            Some(turn) if turn.author == edit.agent && new.is_empty() => turn.edits.end += 1,
            _ => turns.push(Turn {
                author: edit.agent,
                seen: new,
                edits: number..number + 1,
            }),
        }
        by_author[edit.agent].push(number);
        known[edit.agent] += 1;
        has.clone_from(&known);
        below.push(known);
    }
    // A final turn gives the first author the complete text.
    let all: Vec<usize> = by_author.iter().map(Vec::len).collect();
    turns.push(Turn {
        author: 0,
        seen: between(&by_author, &seen[0], &all),
        edits: edits.len()..edits.len(),
    });
    Ok(turns)
}

/// Returns the edits that are in `known` but not in `has` (both are edit counts per author), in causal order.
fn between(by_author: &[Vec<usize>], has: &[usize], known: &[usize]) -> Vec<usize> {
    let ranges = has.iter().zip(known).map(|(has, known)| *has..*known);
    let lacking = by_author
        .iter()
        .zip(ranges)
        .flat_map(|(by_author, range)| &by_author[range]);
    let mut lacking: Vec<usize> = lacking.copied().collect();
    lacking.sort_unstable();
    lacking
}
