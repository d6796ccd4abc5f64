//! The model of a URLFrontier queue. Its times are either long past or decades away, so no node's clock matters.

use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// With its position in the order of arrival.
    New(u64),
    Due,
    Later,
    Leased,
    Done,
}

#[derive(Clone)]
pub(super) struct Url {
    pub state: State,
    /// The value of its only metadata key.
    pub tag: String,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Delay {
    /// One second.
    #[default]
    Default,
    Zero,
    Endless,
}

#[derive(Clone, Default)]
pub(super) struct Queue {
    pub urls: BTreeMap<String, Url>,
    /// The number of completed URLs after which the queue yields no more, or 0.
    pub limit: usize,
    pub is_blocked: bool,
    pub delay: Delay,
    /// Whether a delay certainly holds the queue back, and whether one may.
    pub is_delayed: bool,
    pub may_be_delayed: bool,
    /// The number of completed URLs, including purged ones.
    completed: usize,
}

/// The queues of a crawl, by key.
pub(super) type Crawl = BTreeMap<String, Queue>;

impl Queue {
    /// Stores a URL. Returns false if it was submitted as discovered but is already known.
    pub fn put(&mut self, url: &str, state: State, tag: &str) -> bool {
        let before = self.urls.get(url).map(|known| known.state);
        if before.is_some() && matches!(state, State::New(_)) {
            return false;
        }
        self.completed += usize::from(state == State::Done);
        self.completed -= usize::from(before == Some(State::Done));
        let tag = tag.to_owned();
        self.urls.insert(url.to_owned(), Url { state, tag });
        true
    }

    pub fn count(&self, state: State) -> usize {
        self.urls.values().filter(|url| url.state == state).count()
    }

    pub fn open(&self) -> usize {
        self.urls.len() - self.count(State::Done)
    }

    /// Returns the new URLs in order of arrival.
    pub fn new_urls(&self) -> Vec<&str> {
        let positions = self
            .urls
            .iter()
            .filter_map(|(url, known)| match known.state {
                State::New(position) => Some((position, url.as_str())),
                _ => None,
            });
        BTreeMap::from_iter(positions).into_values().collect()
    }

    /// Returns the number of URLs that the queue yields to a client that allows `max` leases per queue.
    pub fn yields(&self, max: usize) -> usize {
        if self.is_blocked || self.is_delayed {
            return 0;
        }
        let allowed = match self.limit {
            0 => max,
            limit => max.min(limit.saturating_sub(self.completed)),
        };
        let ready = self.new_urls().len() + self.count(State::Due);
        ready.min(allowed.saturating_sub(self.count(State::Leased)))
    }
}
