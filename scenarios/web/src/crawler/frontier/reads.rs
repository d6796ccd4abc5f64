//! URLFrontier's read-only calls. One that fails is not checked.

use super::{
    Client,
    model::{Queue, State, Url},
    wire::{Info, integer, message, method, nested, strings},
};
use holdfast_harness::expect::{Checked, expect_equal};
use holdfast_sim::draw::SeededRng;

/// A listed URL, and whether it is completed.
type Item = (Info, bool);

fn decode_item(message: &[u8]) -> Item {
    let known = nested(message, 2);
    (Info::decode(nested(known, 1)), integer(known, 2) == 0)
}

impl Client {
    pub(super) async fn read(&self, rng: &mut SeededRng, key: &str) -> Checked {
        let any_key = if rng.chance(0.5) { key } else { "" };
        match rng.range(0, 5) {
            0 => self.list_urls(rng.range(0, 6), rng.range(0, 6)).await,
            1 => self.list_queues(rng).await,
            2 => self.status(key, rng.range(0, 5)).await,
            3 => self.count(rng, any_key).await,
            _ => self.stats(any_key).await,
        }
    }

    /// Returns the queue with this key, or all queues for an empty one.
    fn queues(&self, key: &str) -> Vec<&Queue> {
        let selected = self
            .crawl
            .iter()
            .filter(|(own, _)| key.is_empty() || *own == key);
        selected.map(|(_, queue)| queue).collect()
    }

    fn item(&self, key: &str, url: &str, known: &Url) -> Item {
        let info = Info {
            url: url.to_owned(),
            key: key.to_owned(),
            tag: known.tag.clone(),
            crawl: self.name.clone(),
        };
        (info, known.state == State::Done)
    }

    pub(super) async fn list_urls(&self, start: u64, size: u64) -> Checked {
        let request = message()
            .integer(1, start)
            .integer(2, size)
            .bytes(4, &self.name);
        let Some(replies) = self.call(method!("ListURLs"), request).await else {
            return Ok(());
        };

        let all = self.crawl.iter().flat_map(|(key, queue)| {
            queue
                .urls
                .iter()
                .map(|(url, known)| self.item(key, url, known))
        });
        let expected = all
            .skip(start as usize)
            .take(if size == 0 { 100 } else { size as usize });
        let actual = replies.iter().map(|reply| decode_item(reply));
        expect_equal(
            "recall",
            format_args!("ListURLs from {start}"),
            Vec::from_iter(expected),
            Vec::from_iter(actual),
        )
    }

    async fn list_queues(&self, rng: &mut SeededRng) -> Checked {
        let start = rng.range(0, 2);
        let size = rng.range(1, 4);
        let includes_inactive = rng.chance(0.5);
        let request = message().integer(1, start).integer(2, size);
        let request = request
            .integer(3, includes_inactive.into())
            .bytes(4, &self.name);
        if let Some(replies) = self.call(method!("ListQueues"), request).await {
            let listed = self
                .crawl
                .iter()
                .filter(|(_, queue)| includes_inactive || (queue.open() > 0 && !queue.is_blocked));
            let expected = listed
                .map(|(key, _)| key.clone())
                .skip(start as usize)
                .take(size as usize);
            expect_equal(
                "answers",
                "ListQueues",
                Vec::from_iter(expected),
                strings(&replies.concat()),
            )?;
        }

        match self.call(method!("ListCrawls"), message()).await {
            Some(replies) if !self.crawl.is_empty() => {
                let is_listed = strings(&replies.concat()).contains(&self.name);
                expect_equal(
                    "answers",
                    format_args!("whether ListCrawls has {}", self.name),
                    true,
                    is_listed,
                )
            }
            _ => Ok(()),
        }
    }

    async fn status(&self, key: &str, page: u64) -> Checked {
        let info = self.info(key, page, "");
        let request = message()
            .bytes(1, &info.url)
            .bytes(2, &info.key)
            .bytes(3, &self.name);
        let Some(replies) = self.call(method!("GetURLStatus"), request).await else {
            return Ok(());
        };

        let known = self
            .crawl
            .get(key)
            .and_then(|queue| queue.urls.get(&info.url));
        let expected = known.map(|known| self.item(key, &info.url, known));
        expect_equal(
            "recall",
            "GetURLStatus",
            expected,
            replies.first().map(|reply| decode_item(reply)),
        )
    }

    async fn count(&self, rng: &mut SeededRng, key: &str) -> Checked {
        let filter = *rng.pick(&["", "Page1", "page2", "PAGE", "b.test"]);
        let ignores_case = rng.chance(0.5);
        let request = message()
            .bytes(1, key)
            .bytes(2, &self.name)
            .bytes(3, filter)
            .integer(4, ignores_case.into());
        let Some(replies) = self.call(method!("CountURLs"), request).await else {
            return Ok(());
        };

        let urls = self
            .queues(key)
            .into_iter()
            .flat_map(|queue| queue.urls.keys());
        let matching = urls.filter(|url| {
            url.contains(filter)
                || (ignores_case && url.to_uppercase().contains(&filter.to_uppercase()))
        });
        expect_equal(
            "answers",
            format_args!("CountURLs with `{filter}`"),
            matching.count() as u64,
            integer(&replies.concat(), 1),
        )
    }

    async fn stats(&self, key: &str) -> Checked {
        let request = message().bytes(1, key).bytes(2, &self.name);
        let Some(replies) = self.call(method!("GetStats"), request).await else {
            return Ok(());
        };

        let queues = self.queues(key);
        let sum = |count: fn(&Queue) -> usize| {
            queues.iter().map(|queue| count(queue) as u64).sum::<u64>()
        };
        let expected = [
            sum(Queue::open),
            sum(|queue| queue.count(State::Leased)),
            sum(|_| 1),
        ];
        let actual = [1, 2, 4].map(|number| integer(&replies.concat(), number));
        expect_equal(
            "answers",
            "the numbers of open URLs, leased URLs and queues",
            expected,
            actual,
        )
    }
}
