//! Reads the prediction logs of all models in the order in which they were written, for publishing.

use crate::{Prediction, Server, entry::Entry, journal::Id};
use holdfast_api::{Consistency, Problem, ProblemKind};
use holdfast_host::BoxFuture;
use holdfast_tables::{Reader, SqlError, params};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The bytes of each model's pages that one call reads.
const READ_BYTES: i64 = 1 << 20;

/// The position and the identity of a page.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Position {
    #[serde(rename = "place")]
    position: i64,
    writer: i64,
    first: i64,
}

/// The last page that was read, by model.
type Cursor = BTreeMap<String, Position>;
type Page = (Position, Vec<u8>);

/// Returns the pages of a model that follow `last`.
fn pages_after(reader: Reader<'_>, name: &str, last: Position) -> Result<Vec<Page>, SqlError> {
    let read = |from: i64| {
        reader.all(
            "SELECT place, writer, first, entries FROM model_pages WHERE name = ?1 AND place >= ?2 AND place <= ?3 + \
             coalesce((SELECT min(place) FROM model_pages WHERE name = ?1 AND place > ?2), ?2) ORDER BY place",
            params![name, from, READ_BYTES],
            |row| {
                let position = row.get(0)?;
let writer = row.get(1)?;
let first = row.get(2)?;
                Ok((Position { position, writer, first }, row.get(3)?))
            },
        )
    };
    let mut pages: Vec<Page> = read(last.position)?;
    if pages.first().is_some_and(|(first, _)| *first == last) {
        return Ok(pages.split_off(1));
    }

    // That page was evicted with all older ones, or the log was emptied and has started again from place 0.
    if last != Position::default() {
        tracing::warn!(
            model = name,
            "the prediction log no longer reaches back to its last published entry; some may be missing"
        );
    }
    read(0)
}

fn read(reader: Reader<'_>, cursor: &Cursor) -> Result<Vec<(String, Vec<Page>)>, SqlError> {
    let names = reader.all("SELECT DISTINCT name FROM model_pages", params![], |row| {
        row.get::<_, String>(0)
    });
    let of_model = |name: String| {
        let pages = pages_after(
            reader,
            &name,
            cursor.get(&name).copied().unwrap_or_default(),
        )?;
        Ok((name, pages))
    };
    names?.into_iter().map(of_model).collect()
}

/// Predictions with the names of their models, and the cursor that follows them.
type Tail = (Vec<(String, Prediction)>, String);

impl Server {
    /// Returns the next predictions after a cursor that an earlier call has returned.
    pub fn predictions_after(
        &self,
        cursor: Option<String>,
    ) -> BoxFuture<'_, Result<Tail, Problem>> {
        Box::pin(async move {
            let cursor = serde_json::from_str(cursor.as_deref().unwrap_or("{}"));
            let mut cursor: Cursor = cursor.map_err(|error| {
                Problem::new(ProblemKind::Internal, format!("invalid cursor: {error}"))
            })?;
            let start = cursor.clone();
            let models = self.store().read(Consistency::Linearizable, move |reader| {
                read(reader, &start)
            });

            let mut predictions = Vec::new();
            for (name, pages) in models.await? {
                let mut signatures = BTreeMap::new();
                for (position, page) in pages {
                    for entry in Vec::from_iter(Entry::all(&page)) {
                        let writer = position.writer as u64;
                        let number = entry.number;
                        let id = Id { writer, number };
                        let prediction = self.view(&name, id, entry, &mut signatures).await;
                        predictions.push((name.clone(), prediction));
                    }
                    cursor.insert(name.clone(), position);
                }
            }
            let cursor = serde_json::to_string(&cursor).expect("a cursor encodes");
            Ok((predictions, cursor))
        })
    }
}
