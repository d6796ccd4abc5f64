//! Writers and readers against full nodes. A reader requests each page from a random node.
//!
//! Nested objects, vectors and deletions by query go through the Elasticsearch API.

use super::{
    INDEX, NAME,
    model::{Change, History, Note, ORDERS, Pages, Query, definition, extension},
};
use holdfast_api::ProblemKind;
use holdfast_client::{Call, Client, ClientConfig, ClientError, Effect};
use holdfast_harness::{
    FullLane,
    cluster::{self, endpoints},
    events::EventMenu,
};
use holdfast_host::Host;
use holdfast_runtime::ServiceList;
use holdfast_search::SearchSection;
use holdfast_search::api::{Create, CreateRequest, Find, FindRequest, Put, Writes, WritesRequest};
use holdfast_sim::{draw::SeededRng, full::World};
use http::Method;
use serde_json::{Value, json, value::RawValue};
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

pub(super) const MARKS: &[&str] = &[
    "deleted-by-query",
    "nearest-found",
    "nested-found",
    "paged-to-the-end",
    "search-unanswered",
    "unanswered-write-found",
];

const SECOND: u64 = 1_000_000_000;
const CLIENTS: u32 = 4;
const IDS: u64 = 30;
/// The request timeout.
const ATTEMPT: Duration = Duration::from_secs(3);

pub(super) static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 40,
    marks: MARKS,
    // One more for the checker.
    clients: CLIENTS + 1,
    faults: |seed| cluster::faults(seed, &cluster::menu(NAME, 25 * SECOND, 90 * SECOND)),
    events: EventMenu::cluster(&["search"]),
    max_clock_error_ns: None,
    simulate: |world, _| Box::pin(simulate(world)),
};

/// The clients' observations.
#[derive(Default)]
struct Observations {
    /// Acknowledged changes with their versions.
    written: Vec<(u64, Change)>,
    /// Changes whose outcome is unknown.
    unknown: Vec<Change>,
    /// The search results.
    results: Vec<Pages>,
    /// Search results that do not name their version. `version` is the highest one observed before the search.
    unversioned: Vec<Pages>,
    deletions: Vec<Deletion>,
}

/// A deletion by query.
struct Deletion {
    query: Query,
    /// The highest version observed before it.
    before: u64,
    /// A version that was read after it completed.
    after: Option<u64>,
}

async fn simulate(world: World) -> u64 {
    cluster::start(&world, |node, config| {
        let mut section = SearchSection::default();
        adapt(node, &mut section);
        config.set_services(ServiceList::new(&crate::search::CATALOG).with(section));
    });
    work(world).await
}

/// Adjusts a node's configuration for this workload.
pub fn adapt(node: u32, config: &mut SearchSection) {
    // Different buffer sizes give each node different segments.
    config.buffer_bytes = 512 << (2 * node);
    config.enabled = true;
}

/// Runs the clients and their checks. Returns the number of operations.
pub async fn work(world: World) -> u64 {
    let newest = Arc::new(AtomicU64::new(0));
    let start = |number| {
        let outside = world.clone();
        let newest = newest.clone();
        world.client(&format!("client-{}", number + 1), move |host| {
            Searcher::new(outside, &host, newest).run()
        })
    };
    let mut all = Observations::default();
    for client in Vec::from_iter((0..CLIENTS).map(start)) {
        let seen = client.await.unwrap_or_default();
        all.written.extend(seen.written);
        all.unknown.extend(seen.unknown);
        all.results.extend(seen.results);
        all.unversioned.extend(seen.unversioned);
        all.deletions.extend(seen.deletions);
    }

    cluster::settle(&world).await;
    let count = all.written.len() + all.results.len();
    let outside = world.clone();
    let checker = world.client("checker", move |host| async move {
        let newest = newest.load(Ordering::Relaxed);
        if let Err((property, message)) = check(&outside, &host, all, newest).await {
            outside.fail(property, message, None);
        }
    });
    checker.await;
    count as u64
}

async fn create(client: &Client) -> Result<(), ClientError> {
    let request = CreateRequest {
        index: INDEX.into(),
        language: None,
        definition: Some(definition("100000d")),
    };
    match client.ask::<Create>(&request).await {
        Err(error) if error.problem_kind() != Some(ProblemKind::WrongStatus) => Err(error),
        _ => Ok(()),
    }
}

fn request(pages: &Pages, size: u64) -> FindRequest {
    let q = Some(pages.query.to_string());
    let sort = Some(pages.order.to_owned());
    let size = Some(size as usize);
    FindRequest {
        index: INDEX.into(),
        q,
        sort,
        size,
        facets: Some("tag".into()),
        ..FindRequest::default()
    }
}

async fn turn_page(
    client: &Client,
    request: &mut FindRequest,
    pages: &mut Pages,
) -> Result<(), ClientError> {
    let page = client.ask::<Find>(request).await?;
    pages.version = page.version;
    pages.total = page.total;
    pages.is_whole = page.after.is_none();
    pages.tags = page
        .facets
        .into_values()
        .flatten()
        .map(|facet| (facet.value, facet.documents))
        .collect();
    pages.hits.extend(
        page.hits
            .into_iter()
            .map(|hit| (hit.id, hit.score, hit.document.to_string())),
    );
    request.after = page.after;
    Ok(())
}

/// Sends a request to the index through the Elasticsearch API. Returns the status and the body.
async fn elastic(
    client: &Client,
    method: Method,
    path: &str,
    body: &Value,
) -> Option<(u16, Value)> {
    let call = Call::new(
        method,
        format!("/elasticsearch/{INDEX}/{path}"),
        Effect::Command,
    )
    .json(body);
    let response = client.send(&call).await.ok()?;
    Some((
        response.status.as_u16(),
        serde_json::from_slice(&response.body).ok()?,
    ))
}

struct Searcher {
    world: World,
    /// One client per node.
    clients: Vec<Client>,
    /// The highest version that any client has observed.
    newest: Arc<AtomicU64>,
    /// Whether the index is known to have the fields of [`extension`].
    is_extended: bool,
    seen: Observations,
}

impl Searcher {
    fn new(world: World, host: &Host, newest: Arc<AtomicU64>) -> Searcher {
        let client = |endpoint| {
            let mut config = ClientConfig::single_attempt(vec![endpoint]);
            config.connect_timeout = ATTEMPT;
            config.attempt_timeout = ATTEMPT;
            Client::new(host, config)
        };
        Searcher {
            clients: endpoints(world.plan().nodes)
                .into_iter()
                .map(client)
                .collect(),
            world,
            newest,
            is_extended: false,
            seen: Observations::default(),
        }
    }

    async fn run(mut self) -> Observations {
        for client in self.clients.iter().cycle() {
            if self.world.now() >= self.world.horizon() {
                return self.seen;
            }
            if create(client).await.is_ok() {
                break;
            }
            self.world.sleep(Duration::from_millis(250)).await;
        }

        self.check_analysis().await;

        let mut steps = self.world.steps(5..500);
        while let Some(mut rng) = steps.next().await {
            let next = rng.range(0, 100);
            self.write(&mut rng).await;
            let checked = match next {
                0..45 => self.search(&mut rng).await,
                45..65 if self.is_extended => self.search_extended(&mut rng).await,
                45..65 => {
                    self.extend(&mut rng).await;
                    continue;
                }
                65..68 => {
                    self.delete_by_query(&mut rng).await;
                    continue;
                }
                _ => Ok(()),
            };
            if let Err((property, message)) = checked {
                self.world.fail(property, message, None);
            }
        }
        self.seen
    }

    /// Checks that the index has the current analysis.
    async fn check_analysis(&self) {
        let body = json!({"text": "🙂"});
        let response = elastic(&self.clients[0], Method::POST, "_analyze", &body).await;
        if response.is_some_and(|(status, body)| status == 200 && body["tokens"] == json!([])) {
            let message = "the index was created with the earlier analysis, which drops emoji";
            self.world.fail("model", message.to_owned(), None);
        }
    }

    async fn write(&mut self, rng: &mut SeededRng) {
        let id = format!("n{}", rng.range(0, IDS));
        let note = rng.chance(0.75).then(|| Note::draw(rng, self.is_extended));
        let put = note.iter().map(|note| Put {
            id: id.clone(),
            document: RawValue::from_string(note.json()).expect("it is JSON"),
        });
        let request = WritesRequest {
            index: INDEX.into(),
            put: put.collect(),
            delete: note.is_none().then(|| id.clone()).into_iter().collect(),
        };

        let reply = match rng.pick(&self.clients).ask::<Writes>(&request).await {
            Ok(reply) => reply,
            Err(error) if error.is_definite() => return,
            Err(_) => return self.seen.unknown.push((id, note)),
        };
        let Some(version) = reply.version else {
            let message = format!("expected {id} to be written, got {:?}", reply.rejected);
            return self.world.fail("refusal", message, None);
        };
        self.newest.fetch_max(version, Ordering::Relaxed);
        if note.is_some() || reply.deleted > 0 {
            self.seen.written.push((version, (id, note)));
        }
    }

    /// Adds the fields of [`extension`].
    async fn extend(&mut self, rng: &mut SeededRng) {
        let response = elastic(
            rng.pick(&self.clients),
            Method::PUT,
            "_mapping",
            &extension(),
        )
        .await;
        self.is_extended = matches!(response, Some((200, _)));
    }

    async fn delete_by_query(&mut self, rng: &mut SeededRng) {
        let from = rng.range(0, 20);
        let query = if self.is_extended && rng.chance(0.5) {
            Query::Parts("red", from)
        } else {
            Query::Sizes(from, from + 3)
        };
        let client = rng.pick(&self.clients);
        let before = self.newest.load(Ordering::Relaxed);
        let body = json!({"query": query.json()});
        let after = match elastic(
            client,
            Method::POST,
            "_delete_by_query?conflicts=proceed&scroll_size=2",
            &body,
        )
        .await
        {
            Some((200, response)) if response["failures"] == json!([]) => {
                everything(client, None).await.ok()
            }
            _ => None,
        };
        self.seen.deletions.push(Deletion {
            query,
            before,
            after: after.map(|pages| pages.version),
        });
    }

    async fn search_extended(&mut self, rng: &mut SeededRng) -> Result<(), PropertyViolation> {
        let mut pages = Pages::new(Query::draw_extended(rng), "_score");
        pages.version = self.newest.load(Ordering::Relaxed);
        let body = json!({"query": pages.query.json(), "size": IDS, "aggs": {"tags": {"terms": {"field": "tag"}}}});
        let response = match elastic(rng.pick(&self.clients), Method::POST, "_search", &body).await
        {
            Some((200, response)) => response,
            Some((400 | 404, error)) => {
                return Err((
                    "refusal",
                    format!("expected hits for {}, got: {error}", pages.query),
                ));
            }
            _ => return Ok(()),
        };

        let items = |pointer| {
            response
                .pointer(pointer)
                .and_then(Value::as_array)
                .into_iter()
                .flatten()
        };
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let score = |hit: &Value| hit["_score"].as_f64().unwrap_or(f64::NAN) as f32;
        let count = |value: &Value| value.as_u64().unwrap_or(u64::MAX);
        pages.hits = items("/hits/hits")
            .map(|hit| (text(&hit["_id"]), score(hit), hit["_source"].to_string()))
            .collect();
        pages.tags = items("/aggregations/tags/buckets")
            .map(|bucket| (text(&bucket["key"]), count(&bucket["doc_count"])))
            .collect();
        pages.total = count(&response["hits"]["total"]["value"]);
        pages.is_whole = true;
        if pages.total > 0 {
            self.world.mark(if matches!(pages.query, Query::Parts(..)) {
                "nested-found"
            } else {
                "nearest-found"
            });
        }
        self.seen.unversioned.push(pages);
        Ok(())
    }

    /// Fetches all pages of a random query.
    async fn search(&mut self, rng: &mut SeededRng) -> Result<(), PropertyViolation> {
        let observed = self.newest.load(Ordering::Relaxed);
        let mut pages = Pages::new(Query::draw(rng, 2, 2), rng.pick::<&str>(&ORDERS));
        let mut request = request(&pages, rng.range(3, 15));
        while !pages.is_whole {
            if let Err(error) = turn_page(rng.pick(&self.clients), &mut request, &mut pages).await {
                let kind = error.problem_kind();
                if kind.is_some_and(|kind| kind.status().is_client_error()) {
                    return Err((
                        "refusal",
                        format!("expected hits for {}, got: {error}", pages.query),
                    ));
                }
                self.world.mark("search-unanswered");
                return Ok(());
            }
            check_recent(&pages, observed)?;
            self.newest.fetch_max(pages.version, Ordering::Relaxed);
            self.seen.results.push(pages.clone());
            self.world
                .sleep(Duration::from_millis(rng.range(0, 200)))
                .await;
        }
        self.world.mark("paged-to-the-end");
        Ok(())
    }
}

/// Checks that a search reflects the version that was observed before it began.
fn check_recent(pages: &Pages, observed: u64) -> Result<(), PropertyViolation> {
    if pages.version >= observed {
        return Ok(());
    }
    let message = format!(
        "expected a search to see at least version {observed}, which was observed before it, got version {}",
        pages.version
    );
    Err(("real-time-order", message))
}

type PropertyViolation = (&'static str, String);

async fn everything(client: &Client, version: Option<u64>) -> Result<Pages, PropertyViolation> {
    let mut pages = Pages::new(Query::All, "_doc");
    let turned = turn_page(
        client,
        &mut FindRequest {
            version,
            ..request(&pages, IDS)
        },
        &mut pages,
    )
    .await;
    turned.map(|()| pages).map_err(|error| {
        (
            "liveness",
            format!("expected to read the index long after the last fault, got: {error}"),
        )
    })
}

/// Reconstructs the change behind each version, and checks all search results against them.
async fn check(
    world: &World,
    host: &Host,
    mut seen: Observations,
    newest: u64,
) -> Result<(), PropertyViolation> {
    let client = Client::new(host, ClientConfig::new(endpoints(world.plan().nodes)));
    // Create the index if no client managed to. The next step detects a failure.
    let _ = create(&client).await;
    let last = everything(&client, None).await?;
    check_recent(&last, newest)?;

    let mut written = BTreeMap::new();
    for (version, change) in &seen.written {
        if let Some((other, _)) = written.insert(*version, change) {
            let id = &change.0;
            let message = format!("expected one change in version {version}, got {other} and {id}");
            return Err(("register", message));
        }
    }

    let mut history = History::default();
    for version in 1..=last.version {
        if let Some(change) = written.get(&version) {
            history.0.push(Change::clone(change));
            continue;
        }
        let pages = everything(&client, Some(version)).await?;
        let explains = |change: &Change| {
            let changes = [&history.0[..], std::slice::from_ref(change)].concat();
            History(changes).check(&pages).is_ok()
        };
        // A deletion by query may only delete a document that matches at that moment.
        let deletions = seen.deletions.iter().filter(|deletion| {
            deletion.before < version && deletion.after.is_none_or(|after| version <= after)
        });
        let mut matching = deletions
            .flat_map(|deletion| history.survivors(&deletion.query, version - 1, version - 1));
        let deleted = matching
            .find(|id| explains(&((*id).to_owned(), None)))
            .map(str::to_owned);
        if let Some(id) = deleted {
            history.0.push((id, None));
            world.mark("deleted-by-query");
            continue;
        }
        let Some(index) = seen.unknown.iter().position(explains) else {
            let ids = Vec::from_iter(seen.unknown.iter().map(|(id, _)| id));
            let message = format!(
                "expected version {version} to result from a write to one of {ids:?}, got {pages}"
            );
            return Err(("never-put", message));
        };
        history.0.push(seen.unknown.remove(index));
        world.mark("unanswered-write-found");
    }

    for Deletion {
        query,
        before,
        after,
    } in &seen.deletions
    {
        let left = after
            .map(|after| history.survivors(query, *before, after))
            .unwrap_or_default();
        if !left.is_empty() {
            return Err((
                "model",
                format!(
                    "expected the deletion of {query} after version {before} to delete {left:?}"
                ),
            ));
        }
    }
    for mut pages in seen.unversioned {
        let error = history.check(&pages).err();
        let fits_later = error.is_some()
            && (pages.version + 1..=last.version).any(|version| {
                pages.version = version;
                history.check(&pages).is_ok()
            });
        if let Some(error) = error.filter(|_| !fits_later) {
            return Err((
                "model",
                format!("{error}; no later version has these hits either"),
            ));
        }
    }
    let mut results = seen.results.iter().chain([&last]);
    results.try_for_each(|pages| history.check(pages).map_err(|message| ("model", message)))
}
