//! Writers and readers against full nodes. A reader requests each page from a random node.

use super::{
    INDEX, NAME,
    model::{Change, History, Note, ORDERS, Question, Told, definition},
};
use crate::{
    FullLane, Run,
    cluster::{self, endpoints},
    events::EventMenu,
    record::own_bug,
};
use holdfast_host::Host;
use holdfast_node::{
    client::{Client, ClientConfig, ClientError},
    config::NodeConfig,
    http::ProblemKind,
};
use holdfast_search::{
    api::{Create, CreateRequest, Find, FindRequest, Put, Writes, WritesRequest},
    fulltext::Mutant,
};
use holdfast_sim::{
    draw::{Domain, Draws},
    full::World,
};
use serde_json::value::RawValue;
use std::{collections::BTreeMap, time::Duration};

pub(super) const MARKS: &[&str] = &[
    "paged-to-the-end",
    "search-unanswered",
    "unanswered-write-found",
];

const SECOND: u64 = 1_000_000_000;
const PEOPLE: u32 = 4;
const IDS: u64 = 30;
/// The request timeout.
const ATTEMPT: Duration = Duration::from_secs(3);
/// The first [`Domain::Workload`] RNG stream of the clients.
const SOMEBODY: u64 = 1 << 36;

pub(super) static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 40,
    marks: MARKS,
    // One more for the checker.
    clients: PEOPLE + 1,
    faults: |seed| cluster::faults(seed, &cluster::menu(NAME, 25 * SECOND, 90 * SECOND)),
    events: EventMenu::cluster(&["search"]),
    simulate: |world, run| Box::pin(simulate(world, run)),
};

/// The clients' observations.
#[derive(Default)]
struct Seen {
    /// Acknowledged changes with their versions.
    written: Vec<(u64, Change)>,
    /// Changes whose outcome is unknown.
    unanswered: Vec<Change>,
    /// The versions returned to clients, with the time of each response.
    known: Vec<(Duration, u64)>,
    /// Search results, with the time of each request.
    told: Vec<(Duration, Told)>,
}

async fn simulate(world: World, run: Run) -> u64 {
    cluster::start(
        &world,
        cluster::plant(own_bug(&run, &Mutant::ALL, |bug| bug as u8)),
        adapt,
    );
    work(world).await
}

/// Adjusts a node's configuration for this workload.
pub(crate) fn adapt(node: u32, config: &mut NodeConfig) {
    // Different buffer sizes give each node different segments.
    (config.search.enabled, config.search.buffer_bytes) = (true, 512 << (2 * node));
}

/// Runs the clients and their checks. Returns the number of operations.
pub(crate) async fn work(world: World) -> u64 {
    let person = |number| {
        let outside = world.clone();
        world.client(&format!("person-{}", number + 1), move |host| {
            Person::new(outside, host, number).work()
        })
    };
    let mut all = Seen::default();
    for person in (0..PEOPLE).map(person).collect::<Vec<_>>() {
        let seen = person.await.unwrap_or_default();
        all.written.extend(seen.written);
        all.unanswered.extend(seen.unanswered);
        all.known.extend(seen.known);
        all.told.extend(seen.told);
    }
    cluster::settle(&world).await;
    let (count, outside) = (all.known.len() as u64, world.clone());
    let judged = world.client("judge", move |host| async move {
        if let Err((property, message)) = judge(&outside, &host, all).await {
            outside.fail(property, message, None);
        }
    });
    judged.await;
    count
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

fn request(told: &Told, size: u64) -> FindRequest {
    let (q, sort, size) = (
        Some(told.question.to_string()),
        Some(told.order.to_owned()),
        Some(size as usize),
    );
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
    told: &mut Told,
) -> Result<(), ClientError> {
    let page = client.ask::<Find>(request).await?;
    (told.version, told.total, told.is_whole) = (page.version, page.total, page.after.is_none());
    told.tags = page
        .facets
        .into_values()
        .flatten()
        .map(|facet| (facet.value, facet.documents))
        .collect();
    told.hits.extend(
        page.hits
            .into_iter()
            .map(|hit| (hit.id, hit.score, hit.document.to_string())),
    );
    request.after = page.after;
    Ok(())
}

struct Person {
    world: World,
    host: Host,
    draws: Draws,
    /// One client per node.
    clients: Vec<Client>,
    seen: Seen,
}

impl Person {
    fn new(world: World, host: Host, number: u32) -> Person {
        let client = |endpoint| {
            let mut config = ClientConfig::single_attempt(vec![endpoint]);
            (config.connect_timeout, config.attempt_timeout) = (ATTEMPT, ATTEMPT);
            Client::new(&host, config)
        };
        let draws = Draws::new(
            world.plan().seed,
            Domain::Workload,
            SOMEBODY + u64::from(number),
        );
        Person {
            clients: endpoints(world.plan().nodes)
                .into_iter()
                .map(client)
                .collect(),
            world,
            host,
            draws,
            seen: Seen::default(),
        }
    }

    async fn work(mut self) -> Seen {
        let mut has_index = false;
        while self.world.now() < self.world.horizon() {
            self.host
                .sleep(Duration::from_millis(self.draws.range(5, 500)))
                .await;
            if !has_index {
                has_index = create(self.draws.pick(&self.clients)).await.is_ok();
                continue;
            }
            self.write().await;
            if self.draws.chance(0.5) {
                self.read().await;
            }
        }
        self.seen
    }

    async fn write(&mut self) {
        let (id, note) = (
            format!("n{}", self.draws.range(0, IDS)),
            self.draws.chance(0.75).then(|| Note::draw(&mut self.draws)),
        );
        let put = note
            .iter()
            .map(|note| Put {
                id: id.clone(),
                document: RawValue::from_string(note.json()).expect("it is JSON"),
            })
            .collect();
        let request = WritesRequest {
            index: INDEX.into(),
            put,
            delete: note.is_none().then(|| id.clone()).into_iter().collect(),
        };
        match self.draws.pick(&self.clients).ask::<Writes>(&request).await {
            Ok(reply) => {
                let Some(version) = reply.version else {
                    return self
                        .world
                        .fail("refusal", format!("{:?}", reply.refused), None);
                };
                self.seen.known.push((self.world.now(), version));
                self.seen
                    .written
                    .extend((note.is_some() || reply.deleted > 0).then_some((version, (id, note))));
            }
            Err(error) => self
                .seen
                .unanswered
                .extend((!error.is_definite()).then_some((id, note))),
        }
    }

    async fn read(&mut self) {
        let (asked, mut told) = (
            self.world.now(),
            Told::new(
                Question::draw(&mut self.draws, 2, 2),
                self.draws.pick::<&str>(&ORDERS),
            ),
        );
        let mut request = request(&told, self.draws.range(3, 15));
        while !told.is_whole {
            match turn_page(self.draws.pick(&self.clients), &mut request, &mut told).await {
                Ok(()) => self.seen.known.push((self.world.now(), told.version)),
                Err(error)
                    if error
                        .problem_kind()
                        .is_some_and(|kind| kind.status().is_client_error()) =>
                {
                    return self
                        .world
                        .fail("refusal", format!("{}: {error}", told.question), None);
                }
                Err(_) => return self.world.mark("search-unanswered"),
            }
            self.seen.told.push((asked, told.clone()));
            self.host
                .sleep(Duration::from_millis(self.draws.range(0, 200)))
                .await;
        }
        self.world.mark("paged-to-the-end");
    }
}

type Broken = (&'static str, String);

async fn everything(client: &Client, version: Option<u64>) -> Result<Told, Broken> {
    let mut told = Told::new(Question::All, "_doc");
    let turned = turn_page(
        client,
        &mut FindRequest {
            version,
            ..request(&told, IDS)
        },
        &mut told,
    )
    .await;
    turned.map(|()| told).map_err(|error| {
        (
            "liveness",
            format!("the index cannot be read long after the last fault: {error}"),
        )
    })
}

async fn judge(world: &World, host: &Host, mut seen: Seen) -> Result<(), Broken> {
    let client = Client::new(host, ClientConfig::new(endpoints(world.plan().nodes)));
    // Create the index if no client managed to. The next step detects a failure.
    let _ = create(&client).await;
    let (asked, last) = (world.now(), everything(&client, None).await?);
    let written: BTreeMap<u64, Change> = seen.written.iter().cloned().collect();
    if written.len() < seen.written.len() {
        return Err((
            "register",
            "two changes were acknowledged with the same version".to_owned(),
        ));
    }
    let mut history = History::default();
    for version in 1..=last.version {
        if let Some(change) = written.get(&version) {
            history.0.push(change.clone());
            continue;
        }
        let told = everything(&client, Some(version)).await?;
        let explains = |change: &Change| {
            History([&history.0[..], std::slice::from_ref(change)].concat())
                .judge(&told)
                .is_ok()
        };
        let place = seen
            .unanswered
            .iter()
            .position(explains)
            .ok_or_else(|| ("never-put", format!("no write explains version {version}")))?;
        history.0.push(seen.unanswered.remove(place));
        world.mark("unanswered-write-found");
    }
    for (asked, told) in seen.told.iter().chain([&(asked, last)]) {
        if let Some((at, version)) = seen
            .known
            .iter()
            .find(|(at, version)| at <= asked && *version > told.version)
        {
            return Err((
                "real-time-order",
                format!(
                    "version {version} was observed at {at:?}, but a search at {asked:?} saw version {}",
                    told.version
                ),
            ));
        }
        history.judge(told).map_err(|message| ("model", message))?;
    }
    Ok(())
}
