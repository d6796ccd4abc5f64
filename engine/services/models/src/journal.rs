//! The prediction log. Each node buffers predictions in pages, and proposes them asynchronously, off the response path.

use crate::{entry::Entry, lock, store::Store};
use holdfast_api::{Consistency, Problem, ProblemKind};
use holdfast_models_state::apply::{Command, Page};
use holdfast_tables::params;
use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
    ops::ControlFlow,
    str::FromStr,
    sync::Mutex,
    time::Duration,
};
use tokio::sync::Notify;

/// The interval for which predictions are buffered.
const GATHERING: Duration = Duration::from_millis(250);
/// A page is closed at this size.
const PAGE_BYTES: usize = 512 << 10;
/// The maximum size of a logged prediction.
pub(crate) const MAX_ENTRY_BYTES: usize = 1 << 20;
/// The maximum number of buffered bytes. Further predictions are not logged, which bounds the log's disk bandwidth.
const MAX_WAITING_BYTES: usize = 4 << 20;
/// The bytes of pages fetched per read. The next constant limits a whole search.
const READ_BYTES: i64 = 1 << 20;
const SEARCH_BYTES: usize = 256 << 20;

/// A prediction ID.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Id {
    /// A random id, generated each time the node starts.
    pub writer: u64,
    pub number: u64,
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{}", self.writer, self.number)
    }
}

impl FromStr for Id {
    type Err = Problem;

    fn from_str(text: &str) -> Result<Id, Problem> {
        let id = text
            .split_once('-')
            .filter(|(writer, _)| writer.len() == 16)
            .and_then(|(writer, number)| {
                Some(Id {
                    writer: u64::from_str_radix(writer, 16).ok()?,
                    number: number.parse().ok()?,
                })
            });
        id.ok_or_else(|| {
            Problem::new(
                ProblemKind::NotFound,
                format!("`{text:.100}` is not a valid prediction ID. Use `parameters.prediction` from the response, or look it \
                 up by request ID with `engine models log NAME --request ID`"),
            )
        })
    }
}

#[derive(Default)]
struct PageBuffer {
    last_number: u64,
    /// The open page of each model: its first sequence number and its bytes.
    open: BTreeMap<String, (u64, Vec<u8>)>,
    /// Closed pages are immutable, so their proposals can be retried.
    closed: VecDeque<Page>,
    bytes: usize,
}

pub(crate) struct Journal {
    writer: u64,
    gathered: Mutex<PageBuffer>,
    /// Wakes the flush task when predictions are buffered.
    written: Notify,
    /// Held while pages are proposed.
    turn: tokio::sync::Mutex<()>,
}

impl Journal {
    pub fn new(writer: u64) -> Journal {
        Journal {
            writer,
            gathered: Mutex::default(),
            written: Notify::new(),
            turn: tokio::sync::Mutex::new(()),
        }
    }

    fn page(&self, name: String, (first, entries): (u64, Vec<u8>)) -> Page {
        Page {
            name,
            writer: self.writer,
            first,
            entries: entries.into(),
        }
    }

    /// Buffers a prediction and assigns its ID. Returns `None` if the buffer is full.
    pub fn write(&self, name: &str, mut entry: Entry) -> Option<Id> {
        let gathered = &mut *lock(&self.gathered);
        if gathered.bytes >= MAX_WAITING_BYTES {
            return None;
        }
        if gathered.bytes == 0 {
            self.written.notify_one();
        }
        gathered.last_number += 1;
        entry.number = gathered.last_number;
        let (_, page) = match gathered.open.get_mut(name) {
            Some(open) => open,
            None => gathered
                .open
                .entry(name.to_owned())
                .or_insert((entry.number, Vec::new())),
        };
        let before = page.len();
        entry.append_to(page);
        gathered.bytes += page.len() - before;
        if page.len() >= PAGE_BYTES
            && let Some((name, open)) = gathered.open.remove_entry(name)
        {
            gathered.closed.push_back(self.page(name, open));
        }
        Some(Id {
            writer: self.writer,
            number: entry.number,
        })
    }

    /// Proposes the currently buffered predictions.
    pub async fn flush(&self, store: &Store) -> Result<(), Problem> {
        let _turn = self.turn.lock().await;
        let pages = {
            let gathered = &mut *lock(&self.gathered);
            let open = std::mem::take(&mut gathered.open).into_iter();
            gathered
                .closed
                .extend(open.map(|(name, open)| self.page(name, open)));
            gathered.closed.clone()
        };
        for page in pages {
            let bytes = page.entries.len();
            store.propose(&Command::Page(page)).await?;
            let mut gathered = lock(&self.gathered);
            gathered.closed.pop_front();
            gathered.bytes -= bytes;
        }
        Ok(())
    }

    /// Flushes predictions as they arrive. Never completes.
    pub async fn keep(&self, store: &Store) {
        loop {
            self.written.notified().await;
            while lock(&self.gathered).bytes > 0 {
                store.backend.host.sleep(GATHERING).await;
                if let Err(problem) = self.flush(store).await {
                    tracing::debug!(%problem, "cannot flush the prediction log; will retry");
                }
            }
        }
    }
}

impl Store {
    /// Finds a prediction and the position of its page. Retries briefly, in case another node still buffers it.
    pub async fn prediction(&self, name: &str, id: Id) -> Result<(i64, Entry), Problem> {
        for attempt in 0..4 {
            self.backend.host.sleep(GATHERING * attempt.min(1)).await;
            let name = name.to_owned();
            let page = self.read(Consistency::Linearizable, move |reader| {
                reader.first(
                    "SELECT place, entries FROM model_pages WHERE name = ?1 AND writer = ?2 AND first <= ?3 ORDER BY first DESC LIMIT 1",
                    params![name, id.writer as i64, id.number as i64],
                    |row| Ok((row.get(0)?, row.get::<_, Vec<u8>>(1)?)),
                )
            });
            let (position, page) = page.await?.unwrap_or_default();
            if let Some(entry) = Entry::all(&page).find(|entry| entry.number == id.number) {
                return Ok((position, entry));
            }
        }
        Err(Problem::new(
            ProblemKind::NotFound,
            format!(
                "prediction {id} not found in the log of `{name}`: it belongs to another model, was evicted by newer \
                 predictions, or could not be stored by its node"
            ),
        ))
    }

    /// Visits a model's predictions on this replica, backwards from the page at `position`, until `visit` breaks.
    pub async fn search(
        &self,
        name: &str,
        mut position: i64,
        mut visit: impl FnMut(Id, Entry) -> ControlFlow<()>,
    ) -> Result<(), Problem> {
        let mut searched = 0;
        while searched < SEARCH_BYTES {
            let name = name.to_owned();
            let pages = self.read(Consistency::Stale, move |reader| {
                reader.all(
                    "SELECT place, writer, entries FROM model_pages WHERE name = ?1 AND place <= ?2 \
                     AND place > (SELECT max(place) FROM model_pages WHERE name = ?1 AND place <= ?2) - ?3 ORDER BY place DESC",
                    params![name, position, READ_BYTES],
                    |row| Ok((row.get::<_, i64>(0)?, row.get::<_, i64>(1)? as u64, row.get::<_, Vec<u8>>(2)?)),
                )
            });
            let pages = pages.await?;
            let Some((oldest, ..)) = pages.last() else {
                break;
            };
            position = oldest - 1;
            for (_, writer, page) in pages {
                searched += page.len();
                for entry in Vec::from_iter(Entry::all(&page)).into_iter().rev() {
                    if visit(
                        Id {
                            writer,
                            number: entry.number,
                        },
                        entry,
                    )
                    .is_break()
                    {
                        return Ok(());
                    }
                }
            }
        }
        Ok(())
    }
}
