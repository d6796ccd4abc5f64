//! The read-only URLFrontier calls. Long reads run in chunks, and the frontier may change between chunks.

use super::{Frontier, crawl_of, info, key_of, messages::*};
use crate::{
    foreign,
    frontier::{BATCH_ROWS, DONE, Entry, NEW, Queue},
};
use holdfast_api::{Problem, ProblemKind};
use std::collections::{BTreeMap, VecDeque};

/// The default and maximum lengths of a list.
const LISTED: (usize, usize) = (100, 10_000);

fn length(size: u32) -> Result<usize, Problem> {
    match size as usize {
        0 => Ok(LISTED.0),
        size if size <= LISTED.1 => Ok(size),
        _ => Err(Problem::bad_request(
            "at most 10,000 items can be listed per request; use `start` to fetch the rest",
        )),
    }
}

/// An iterator over all queues of a crawl, or over the single queue with a given key.
pub(super) struct Walk {
    crawl: String,
    key: String,
    /// The last key that was read; `None` at the end.
    after: Option<String>,
    /// Buffered queues, each with its number of leased URLs as of `counts_at`, if that is set.
    read: VecDeque<(Queue, i64)>,
    counts_at: Option<i64>,
}

impl Walk {
    pub fn new(crawl: &str, key: String) -> Walk {
        Walk {
            crawl: crawl.to_owned(),
            key,
            after: Some(String::new()),
            read: VecDeque::new(),
            counts_at: None,
        }
    }

    pub async fn next(&mut self, frontier: &Frontier) -> Result<Option<Queue>, Problem> {
        Ok(self.next_counted(frontier).await?.map(|(queue, _)| queue))
    }

    async fn next_counted(&mut self, frontier: &Frontier) -> Result<Option<(Queue, i64)>, Problem> {
        if let Some(after) = self.after.take_if(|_| self.read.is_empty()) {
            let crawl = self.crawl.clone();
            let key = self.key.clone();
            let counts_at = self.counts_at;
            let read = frontier.read(move |reader| {
                let queues = match foreign::number(reader, &crawl)? {
                    Some(crawl) if key.is_empty() => {
                        Queue::after(reader, crawl, &after, BATCH_ROWS)?
                    }
                    Some(crawl) => Queue::find(reader, crawl, &key)?.into_iter().collect(),
                    None => Vec::new(),
                };
                let counted = |queue: Queue| {
                    counts_at
                        .map_or(Ok(0), |now| queue.leased(reader, now))
                        .map(|n| (queue, n))
                };
                queues.into_iter().map(counted).collect()
            });
            self.read = read.await?;
            self.after = self
                .read
                .back()
                .filter(|_| self.read.len() == BATCH_ROWS)
                .map(|(last, _)| last.key.clone());
        }
        Ok(self.read.pop_front())
    }
}

/// Returns a predicate that matches URLs containing `text`.
fn filter(text: &str, ignore_case: bool) -> impl Fn(&Entry) -> bool + use<> {
    let text = if ignore_case {
        text.to_lowercase()
    } else {
        text.to_owned()
    };
    move |entry| {
        if ignore_case {
            entry.url.to_lowercase().contains(&text)
        } else {
            entry.url.contains(&text)
        }
    }
}

fn url_item(crawl: &str, key: &str, entry: Entry) -> UrlItem {
    let refetch = match entry.state {
        DONE => 0,
        NEW => entry.created,
        _ => entry.rank,
    };
    let known = Known {
        info: Some(info(crawl, key, entry.url, &entry.note)),
        refetch: refetch as u64 / 1000,
    };
    UrlItem {
        known: Some(known),
        created: entry.created as u64 / 1000,
        ..UrlItem::default()
    }
}

impl Frontier {
    pub(super) async fn list_crawls(&self) -> Result<Texts, Problem> {
        Ok(Texts {
            values: self.read(foreign::crawls).await?,
        })
    }

    pub(super) async fn is_active(&self) -> Result<Flag, Problem> {
        let is_off = self.read(|reader| Ok(!foreign::is_active(reader)?)).await?;
        Ok(Flag {
            state: !is_off,
            local: false,
        })
    }

    pub(super) async fn list_queues(&self, request: Paging) -> Result<Queues, Problem> {
        let crawl = crawl_of(request.crawl);
        let limit = length(request.size)?;
        let now = self.now();
        let mut queues = Walk::new(&crawl, String::new());
        let mut values = Vec::new();
        let mut index = 0;
        while values.len() < limit
            && let Some(queue) = queues.next(self).await?
        {
            if request.include_inactive || (queue.open > 0 && queue.blocked_until <= now) {
                values.extend((index >= request.start).then_some(queue.key));
                index += 1;
            }
        }
        Ok(Queues {
            size: values.len() as u32,
            values,
            total: 0,
            start: request.start,
            crawl,
        })
    }

    pub(super) async fn stats(&self, request: QueueName) -> Result<Stats, Problem> {
        let mut stats = Stats {
            crawl: crawl_of(request.crawl),
            ..Stats::default()
        };
        let mut queues = Walk {
            counts_at: Some(self.now()),
            ..Walk::new(&stats.crawl, request.key)
        };
        let mut completed = 0;
        let mut active = 0;
        while let Some((queue, leased)) = queues.next_counted(self).await? {
            stats.size += queue.open as u64;
            stats.in_process += leased as u32;
            stats.queues += 1;
            completed += (queue.known - queue.open) as u64;
            active += u64::from(queue.open > 0);
        }
        stats.counts = BTreeMap::from([
            ("completed".to_owned(), completed),
            ("active_queues".to_owned(), active),
        ]);
        Ok(stats)
    }

    pub(super) async fn status(&self, request: UrlName) -> Result<UrlItem, Problem> {
        let crawl = crawl_of(request.crawl);
        let key = key_of(request.key, &request.url).unwrap_or_default();
        let found = self.read(move |reader| {
            let entry = foreign::queue(reader, &crawl, &key)?
                .map(|queue| queue.entry(reader, &request.url));
            Ok(entry
                .transpose()?
                .flatten()
                .map(|entry| url_item(&crawl, &key, entry)))
        });
        found
            .await?
            .ok_or_else(|| Problem::new(ProblemKind::NotFound, "URL not found in the frontier"))
    }

    /// Calls `visit` for the URLs of a queue until it returns false.
    async fn scan(
        &self,
        queue: &Queue,
        mut visit: impl FnMut(Entry) -> bool,
    ) -> Result<(), Problem> {
        let mut next = Some(String::new());
        while let Some(after) = next.take() {
            let queue = queue.clone();
            let entries = self
                .read(move |reader| queue.entries_after(reader, &after, BATCH_ROWS))
                .await?;
            next = entries
                .last()
                .filter(|_| entries.len() == BATCH_ROWS)
                .map(|last| last.url.clone());
            if !entries.into_iter().all(&mut visit) {
                break;
            }
        }
        Ok(())
    }

    pub(super) async fn list_urls(&self, request: ListUrls) -> Result<Vec<UrlItem>, Problem> {
        let crawl = crawl_of(request.crawl);
        let limit = length(request.size)?;
        let mut skip = i64::from(request.start);
        let mut queues = Walk::new(&crawl, request.key);
        let mut items = Vec::new();
        let is_match = filter(&request.filter, request.ignore_case);
        while items.len() < limit
            && let Some(queue) = queues.next(self).await?
        {
            if request.filter.is_empty() && queue.known <= skip {
                skip -= queue.known;
                continue;
            }
            let visit = |entry| {
                match is_match(&entry) {
                    true if skip > 0 => skip -= 1,
                    true => items.push(url_item(&crawl, &queue.key, entry)),
                    false => {}
                }
                items.len() < limit
            };
            self.scan(&queue, visit).await?;
        }
        Ok(items)
    }

    pub(super) async fn count(&self, request: CountUrls) -> Result<Count, Problem> {
        let mut queues = Walk::new(&crawl_of(request.crawl), request.key);
        let mut value = 0;
        let is_match = filter(&request.filter, request.ignore_case);
        while let Some(queue) = queues.next(self).await? {
            if request.filter.is_empty() {
                value += queue.known as u64;
                continue;
            }
            let visit = |entry| {
                value += u64::from(is_match(&entry));
                true
            };
            self.scan(&queue, visit).await?;
        }
        Ok(Count { value })
    }
}
