//! A URLFrontier client whose every response is predicted by a [model].
//!
//! The protocol cannot repeat a call safely, so the client abandons a crawl when the outcome of a change is unknown.

mod model;
mod reads;
mod wire;

use futures_util::future::join;
use holdfast_harness::expect::{Checked, expect_equal, require};
use holdfast_host::Host;
use holdfast_sim::{draw::SeededRng, full::World, plan::FaultKind};
use model::{Crawl, Delay, Queue, State};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use wire::{Info, Message, integer, message, method, nested, string};

const KEYS: [&str; 3] = ["a.test", "b.test", "custom"];
/// A duration of decades, and a time that is decades away, in seconds.
const DECADES: u64 = 1_000_000_000;
const FAR_FUTURE: u64 = 9_000_000_000;
/// The status of a URL that may not have been stored.
const FAIL: u8 = 2;

/// The crawls whose state is known, by name.
#[derive(Default)]
pub(super) struct Crawls(BTreeMap<String, Crawl>);

struct Client {
    world: World,
    host: Host,
    node: u32,
    /// The name and the model of the crawl that the current step uses.
    name: String,
    crawl: Crawl,
    /// Whether a change to that crawl has had an unknown outcome.
    is_abandoned: bool,
}

/// Works on two crawls until the faults end.
pub(super) async fn run(world: &World, host: &Host) -> Checked<Crawls> {
    let mut crawls = Crawls::default();
    let mut generations = [0; 2];
    let mut steps = world.steps(10..500);
    while let Some(mut rng) = steps.next().await {
        let slot = usize::from(rng.chance(0.25));
        let name = format!("crawl-{slot}-{}", generations[slot]);
        let node = rng.range(0, world.plan().nodes.into()) as u32;
        let crawl = crawls.0.remove(&name).unwrap_or_default();
        let mut client = Client::new(world, host, node, &name, crawl);

        client.step(&mut rng, steps.number().into()).await?;
        if client.is_abandoned {
            generations[slot] += 1;
        } else {
            crawls.0.insert(name, client.crawl);
        }
    }
    Ok(crawls)
}

/// Adds URLs until the faults end, while two clients compete for them. No lease expires, so no URL may be received twice.
pub(super) async fn compete(world: &World, host: &Host) -> Checked {
    let mut leased = BTreeSet::new();
    let mut steps = world.steps(100..1_500);
    while let Some(mut rng) = steps.next().await {
        let [mut first, second] = [(); 2].map(|()| {
            let node = rng.range(0, world.plan().nodes.into()) as u32;
            Client::new(world, host, node, "contended", Crawl::new())
        });
        first
            .put(
                rng.pick::<&str>(&KEYS),
                steps.number().into(),
                State::New(0),
                "contended",
            )
            .await?;

        let request = message().integer(4, DECADES).bytes(6, "contended");
        let replies = join(
            first.call(method!("GetURLs"), request.clone()),
            second.call(method!("GetURLs"), request),
        )
        .await;
        for reply in [replies.0, replies.1].iter().flatten().flatten() {
            let url = Info::decode(reply).url;
            require(leased.insert(url.clone()), "exactly-once", || {
                format!("GetURLs: {url} was leased twice")
            })?;
        }
    }
    Ok(())
}

/// Checks that the crawls have survived the faults, and that leases expire.
pub(super) async fn audit(world: &World, host: &Host, crawls: Crawls) -> Checked {
    for (name, crawl) in crawls.0 {
        Client::new(world, host, 0, &name, crawl)
            .list_urls(0, 0)
            .await?;
    }

    let mut client = Client::new(world, host, 0, "leases", Crawl::new());
    if !client.has_one_clock() {
        return Ok(());
    }
    client.put(KEYS[0], 0, State::New(0), "lease").await?;
    // The wait, whether the frontier is active, and the number of URLs that it must yield.
    for (wait, is_active, expected) in [(0, false, 0), (0, true, 1), (2, true, 0), (6, true, 1)] {
        world.sleep(Duration::from_secs(wait)).await;
        client
            .change(method!("SetActive"), message().integer(1, is_active.into()))
            .await;
        let request = message().integer(4, 7).bytes(6, "leases");
        let taken = client.change(method!("GetURLs"), request).await;
        if let Some(taken) = taken.filter(|_| !client.is_abandoned) {
            let subject =
                format!("the URLs leased for 7 s, after {wait} s more, when active is {is_active}");
            expect_equal("answers", subject, expected, taken.len())?;
        }
    }
    Ok(())
}

impl Client {
    fn new(world: &World, host: &Host, node: u32, name: &str, crawl: Crawl) -> Client {
        Client {
            world: world.clone(),
            host: host.clone(),
            node,
            name: name.to_owned(),
            crawl,
            is_abandoned: false,
        }
    }

    /// Returns whether all times come from one steady clock. Otherwise a node may find a queue not ready yet.
    fn has_one_clock(&self) -> bool {
        let plan = self.world.plan();
        let mut faults = plan.faults.iter();
        plan.nodes == 1 && !faults.any(|fault| matches!(fault.kind, FaultKind::ClockStep { .. }))
    }

    async fn call(&self, method: &'static str, request: Message) -> Option<Vec<Vec<u8>>> {
        wire::call(&self.world, &self.host, self.node, method, request).await
    }

    async fn change(&mut self, method: &'static str, request: Message) -> Option<Vec<Vec<u8>>> {
        let replies = self.call(method, request).await;
        self.is_abandoned |= replies.is_none();
        replies
    }

    fn queue(&mut self, key: &str) -> &mut Queue {
        self.crawl.entry(key.to_owned()).or_default()
    }

    async fn step(&mut self, rng: &mut SeededRng, number: u64) -> Checked {
        let key = *rng.pick(&KEYS);
        let tag = format!("step {number}");
        match rng.range(0, 24) {
            0..4 => self.put_batch(rng, number).await,
            4..9 => {
                let state = *rng.pick(&[
                    State::New(10 * number),
                    State::Done,
                    State::Done,
                    State::Due,
                    State::Later,
                ]);
                self.put(key, rng.range(0, 5), state, &tag).await
            }
            9..14 => self.take(rng, key).await,
            14..17 => {
                self.configure(rng, key).await;
                Ok(())
            }
            17 => self.remove(rng, key).await,
            _ => self.read(rng, key).await,
        }
    }

    /// Returns a URL of a queue. Only a key that is not the URL's host is sent.
    fn info(&self, key: &str, page: u64, tag: &str) -> Info {
        let is_host = key.ends_with(".test");
        Info {
            url: format!("http://{}/Page{page}", if is_host { key } else { KEYS[0] }),
            key: if is_host {
                String::new()
            } else {
                key.to_owned()
            },
            tag: tag.to_owned(),
            crawl: self.name.clone(),
        }
    }

    async fn put(&mut self, key: &str, page: u64, state: State, tag: &str) -> Checked {
        let info = self.info(key, page, tag);
        let item = message().bytes(1, info.encode());
        let request = match state {
            State::New(_) => message().bytes(1, item),
            State::Done => message().bytes(2, item),
            State::Due => message().bytes(2, item.integer(2, 1)),
            _ => message().bytes(2, item.integer(2, FAR_FUTURE)),
        };
        let replies = self
            .change(method!("PutURLs"), request)
            .await
            .unwrap_or_default();
        let Some(ack) = replies
            .first()
            .filter(|ack| integer(ack, 2) != u64::from(FAIL))
        else {
            self.is_abandoned = true;
            return Ok(());
        };

        let status = u64::from(!self.queue(key).put(&info.url, state, tag));
        expect_equal(
            "answers",
            "the id and status from PutURLs",
            (info.url, status),
            (string(ack, 1), integer(ack, 2)),
        )
    }

    async fn put_batch(&mut self, rng: &mut SeededRng, number: u64) -> Checked {
        let mut request = message().bytes(1, "batch");
        let mut expected = Vec::new();
        for index in 0..rng.range(1, 7) {
            let key = *rng.pick(&KEYS);
            let mut info = self.info(
                key,
                rng.range(0, 8),
                &format!("step {number}, item {index}"),
            );
            let is_too_long = rng.chance(0.05);
            if is_too_long {
                info.url += &"x".repeat((8 << 10) + 1 - info.url.len());
            }
            let is_stored = !is_too_long
                && self
                    .queue(key)
                    .put(&info.url, State::New(10 * number + index), &info.tag);
            expected.push(u8::from(!is_stored));
            request = request.bytes(2, info.encode());
        }

        let replies = self
            .change(method!("PutDiscovered"), request)
            .await
            .unwrap_or_default();
        // Each status takes one byte of the packed field.
        let Some(statuses) = replies
            .first()
            .map(|ack| nested(ack, 2))
            .filter(|statuses| !statuses.contains(&FAIL))
        else {
            self.is_abandoned = true;
            return Ok(());
        };
        expect_equal(
            "answers",
            "the statuses from PutDiscovered",
            expected.as_slice(),
            statuses,
        )
    }

    async fn take(&mut self, rng: &mut SeededRng, key: &str) -> Checked {
        let key = if rng.chance(0.4) { key } else { "" };
        let max_urls = rng.range(0, 4);
        let max_queues = rng.range(0, 3);
        let request = message()
            .integer(1, max_urls)
            .integer(2, max_queues)
            .bytes(3, key);
        let request = request.integer(4, DECADES).bytes(6, &self.name);
        let Some(replies) = self.change(method!("GetURLs"), request).await else {
            return Ok(());
        };

        let bound = |max: u64| if max == 0 { usize::MAX } else { max as usize };
        let mut taken: BTreeMap<String, Vec<Info>> = BTreeMap::new();
        for info in replies.iter().map(|reply| Info::decode(reply)) {
            taken.entry(info.key.clone()).or_default().push(info);
        }
        let eligible = self
            .crawl
            .iter()
            .filter(|(own, _)| key.is_empty() || *own == key);
        let ready = eligible
            .filter(|(_, queue)| queue.yields(bound(max_urls)) > 0 && !queue.may_be_delayed);
        let at_least = if self.has_one_clock() {
            ready.count().min(bound(max_queues))
        } else {
            0
        };
        require(
            (at_least..=bound(max_queues)).contains(&taken.len()),
            "answers",
            || {
                format!(
                    "GetURLs with a limit of {max_queues} queues: expected at least {at_least}, got {taken:?}"
                )
            },
        )?;

        for (own, infos) in taken {
            require(key.is_empty() || own == key, "answers", || {
                format!("GetURLs: expected queue {key}, got {own}")
            })?;
            self.world.mark("frontier-url-leased");
            lease(self.queue(&own), &infos, bound(max_urls))?;
        }
        Ok(())
    }

    async fn configure(&mut self, rng: &mut SeededRng, key: &str) {
        let queue = self.queue(key);
        let (method, value) = match rng.range(0, 8) {
            0..3 => {
                queue.delay = Delay::Zero;
                queue.is_delayed = false;
                (method!("SetDelay"), 0)
            }
            3 => {
                queue.delay = Delay::Endless;
                queue.may_be_delayed = true;
                (method!("SetDelay"), DECADES)
            }
            4 | 5 => {
                queue.is_blocked = !queue.is_blocked;
                (
                    method!("BlockQueueUntil"),
                    u64::from(queue.is_blocked) * FAR_FUTURE,
                )
            }
            _ => {
                queue.limit = rng.range(0, 4) as usize;
                (method!("SetCrawlLimit"), queue.limit as u64)
            }
        };
        let request = message()
            .bytes(1, key)
            .integer(2, value)
            .bytes(3, &self.name);
        self.change(method, request).await;
    }

    async fn remove(&mut self, rng: &mut SeededRng, key: &str) -> Checked {
        let of_queue = message().bytes(1, key).bytes(2, &self.name);
        let (method, request, expected) = match rng.range(0, 6) {
            0 => {
                let removed = std::mem::take(&mut self.crawl).into_values();
                (
                    method!("DeleteCrawl"),
                    message().bytes(1, &self.name),
                    removed.map(|queue| queue.urls.len()).sum(),
                )
            }
            1 | 2 => (
                method!("DeleteQueue"),
                of_queue,
                self.crawl.remove(key).unwrap_or_default().urls.len(),
            ),
            3 => (method!("PurgeURLs"), of_queue.integer(3, 1_000), 0),
            _ => {
                let removed = self
                    .crawl
                    .get_mut(key)
                    .map(|queue| std::mem::take(&mut queue.urls));
                (
                    method!("PurgeURLs"),
                    of_queue,
                    removed.unwrap_or_default().len(),
                )
            }
        };
        let Some(replies) = self.change(method, request).await else {
            return Ok(());
        };
        expect_equal(
            "answers",
            method,
            expected as u64,
            integer(&replies.concat(), 1),
        )
    }
}

/// Checks the URLs that a queue has yielded, and marks them as leased.
fn lease(queue: &mut Queue, infos: &[Info], max: usize) -> Checked {
    expect_equal(
        "answers",
        format_args!("the number of leased URLs in {infos:?}"),
        queue.yields(max),
        infos.len(),
    )?;
    for info in infos {
        let first = queue.new_urls().first().map(|url| (*url).to_owned());
        let known = queue.urls.get(&info.url);
        let is_ready = first.as_ref() == Some(&info.url)
            || known.is_some_and(|known| known.state == State::Due);
        require(is_ready, "exactly-once", || {
            let state = known.map(|known| known.state);
            format!(
                "GetURLs: expected a due URL or {first:?}, got {} in state {state:?}",
                info.url
            )
        })?;
        expect_equal(
            "answers",
            format_args!("the metadata of {}", info.url),
            known.map(|known| &known.tag),
            Some(&info.tag),
        )?;
        queue.put(&info.url, State::Leased, &info.tag);
    }
    queue.is_delayed = queue.delay == Delay::Endless;
    queue.may_be_delayed |= queue.delay != Delay::Zero;
    Ok(())
}
