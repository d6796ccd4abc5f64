//! `together`: all services on one cluster. The `engine demo` shop runs throughout. Shortly before the faults end, the
//! other scenarios' workloads all start (the rush), each with its own checks.
//!
//! Seeds from [`DAYS_FROM`] on last a day, with faults every half hour. All others last for two fault bursts.

use futures_util::{
    FutureExt,
    future::{join_all, try_join},
};
use holdfast_cluster_scenario::{clocks, etcd};
use holdfast_data_scenario::{columns, experiments, search};
use holdfast_demo::{Fault, Shop, serve_site};
use holdfast_harness::{
    FullLane, Scenario,
    client::TestClient,
    cluster::{self, endpoints, name},
    events::EventMenu,
};
use holdfast_host::Host;
use holdfast_money_scenario::invoices;
use holdfast_node::config::EngineConfig;
use holdfast_product_scenario::{flags, models};
use holdfast_record::worker::ScenarioInfo;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
    plan::Plan,
};
use holdfast_web_scenario::crawler;
use holdfast_worker::info::describe;
use http::Method;
use serde_json::{Value, json};
use std::{
    net::{Ipv4Addr, SocketAddrV4},
    time::Duration,
};

/// The scenario.
pub struct Together;

const NAME: &str = "together";
const SECOND: u64 = 1_000_000_000;
/// The first seed that lasts a day.
pub const DAYS_FROM: u64 = 1_000_000_000_000;
const DAY_NS: u64 = 86_400 * SECOND;
/// The duration of a fault burst, and of the rush, which coincides with the last burst.
const BURST_NS: u64 = 20 * SECOND;
/// The interval between fault bursts in a day-long run.
const BURST_INTERVAL_NS: u64 = 1_800 * SECOND;
/// An upper bound on the number of clients in all workloads.
const CLIENTS: u32 = 100;
const NODES: u32 = 3;
/// The time allowed for the DHT and Gnutella to recover after the last fault.
const OVERLAYS_HEAL: Duration = Duration::from_secs(70);
const GNUTELLA_PORT: u16 = 6346;
/// The [`Domain::Workload`] RNG streams for fault bursts, node settings and the shop's delays.
const BURSTS: u64 = 1 << 58;
const SETTINGS: u64 = BURSTS + 1;
const SHOP: u64 = BURSTS + 2;

const MARKS: &[&str] = &["shop-traded-in-the-rush"];

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 2,
    marks: MARKS,
    clients: CLIENTS,
    faults: plan,
    events: EventMenu::cluster(&["invoices", "payouts", "ledger", "crawl"])
        .without_restore()
        .without_wrong_clock(),
    max_clock_error_ns: None,
    simulate: |world, _| Box::pin(simulate(world)),
};

impl Scenario for Together {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "all services on one cluster: a shop, plus the workloads and checkers of eleven scenarios",
            &[
                "interference between services",
                "orders that services disagree about",
            ],
            vec![FULL.info()],
        )
    }

    fn full_lane(&self) -> Option<&'static FullLane> {
        Some(&FULL)
    }
}

/// Generates fault bursts, each like the plan of another scenario: one at the start, and one during the rush.
fn plan(seed: u64) -> Plan {
    let mut menu = cluster::menu(NAME, BURST_NS, 600 * SECOND);
    // Use milder faults: each workload's deadlines assume a dedicated cluster, and clock steps accumulate over a day.
    menu.max_delay_ns = 2_000_000;
    menu.max_loss = 0.01;
    menu.max_step_ns = 20 * SECOND;
    menu.node_counts = vec![NODES];
    let mut plan = Plan::draw(seed, &menu);
    plan.network.bytes_per_second = None;
    plan.faults.clear();
    let short = plan.clone();
    let mut rng = SeededRng::new(seed, Domain::Workload, BURSTS);
    plan.horizon_ns = if seed < DAYS_FROM {
        2 * BURST_NS
    } else {
        DAY_NS
    };
    let rush = plan.horizon_ns - BURST_NS;
    for start in (0..rush).step_by(BURST_INTERVAL_NS as usize).chain([rush]) {
        for fault in short.vary(&menu, 0, rng.range(0, u64::MAX)).faults {
            let until = fault.kind.lasts().then(|| start + fault.ends(BURST_NS));
            plan.add(start + fault.at_ns, until, fault.kind);
        }
    }
    cluster::spare_clients(&mut plan);
    plan
}

/// Enables all services, with the settings that the workloads need. Raft uses its production timing.
fn configure(seed: u64, node: u32, config: &mut EngineConfig) {
    let mut rng = SeededRng::new(seed, Domain::Workload, SETTINGS + (u64::from(node) << 8));
    holdfast_ledger_scenario::full::adapt(node, &mut config.ledger);
    invoices::adapt(node, config);
    search::full::adapt(node, &mut config.search);
    columns::full::adapt(node, config);
    models::adapt(node, config);
    crawler::adapt(node, config);
    config.change_base(|base| etcd::adapt(base, &mut rng));
    let usual = EngineConfig::default();
    config.raft = usual.raft;
    config.limits = usual.limits;
    config.raft.snapshot_entries = rng.magnitude(300, 3_000);
    config.raft.keep_entries = rng.magnitude(10, 300);
    config.payouts.enabled = true;
    config.experiments.enabled = true;
    config.dht.enabled = true;
    config.blobs.enabled = true;
    let nodes = config.cluster.peers.len() as u32;
    let others = || (0..nodes).filter(|other| *other != node).map(name);
    let dht_port = config.dht.listen.port();
    config.dht.bootstrap = others().map(|peer| format!("{peer}:{dht_port}")).collect();
    config.gnutella.listen = Some(SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, GNUTELLA_PORT));
    config.gnutella.peers = others()
        .map(|peer| format!("{peer}:{GNUTELLA_PORT}"))
        .collect();
}

async fn simulate(world: World) -> u64 {
    let seed = world.plan().seed;
    holdfast_node_harness::start(&world, move |node, config| configure(seed, node, config));
    cluster::repair_member_early(&world);
    let own = world.clone();
    let shop = world.client("shop", move |host| async move {
        let result = keep_shop(&own, &host).await;
        result.unwrap_or_else(|fault| {
            let property = match fault {
                Fault::Wrong(_) => "books-agree",
                Fault::Rejected(_) => "refusal",
                Fault::Unanswered(_) | Fault::Stage(_) => "liveness",
            };
            own.fail(property, format!("shop: {fault}"), None);
            0
        })
    });
    world.sleep_until(rush(&world)).await;
    let of = |name| world.for_workload(name);
    let workloads = [
        // Creating etcd users would lock clients without keys out of the other interfaces.
        etcd::work(of("etcd"), None).boxed_local(),
        clocks::full::work(of("clocks")).boxed_local(),
        holdfast_documents_scenario::full::work(of("documents")).boxed_local(),
        flags::work(of("flags")).boxed_local(),
        experiments::analyse(of("experiments")).boxed_local(),
        holdfast_ledger_scenario::full::work(of("ledger")).boxed_local(),
        invoices::work(of("invoices")).boxed_local(),
        search::full::work(of("search")).boxed_local(),
        columns::full::work(of("columns")).boxed_local(),
        models::work(of("models")).boxed_local(),
        crawler::work(of("crawler")).boxed_local(),
        look_at_overlays(of("overlays")).boxed_local(),
    ];
    join_all(workloads).await.into_iter().sum::<u64>() + shop.await.unwrap_or(0)
}

/// Returns the time at which the other scenarios' workloads start.
fn rush(world: &World) -> Duration {
    world
        .horizon()
        .saturating_sub(Duration::from_nanos(BURST_NS))
}

/// Checks that the nodes have reconnected in the DHT and in Gnutella after the last fault. Returns the number of
/// requests.
async fn look_at_overlays(world: World) -> u64 {
    world.sleep_until(world.horizon() + OVERLAYS_HEAL).await;
    let own = world.clone();
    let looked = world.client("inspector", move |host| async move {
        let mut client = TestClient::new(own, host, 0);
        let healthy_nodes = client.clients.len();
        let mut call = async |node, method, target: &str, body: String| {
            let response = client.send(Some(node), method, target, body).await?;
            serde_json::from_slice::<Value>(&response).ok()
        };
        let item = json!({"text": NAME}).to_string();
        let stored = call(0, Method::POST, "/v1/dht/items", item).await?;
        let target = format!("/v1/dht/items/{}", stored["target"].as_str()?);
        let mut reports = Vec::new();
        for node in 0..healthy_nodes {
            let item = call(node, Method::GET, &target, String::new()).await?;
            let peers = call(node, Method::GET, "/v1/gnutella/peers", String::new()).await?;
            reports.push((item, peers));
        }
        for (item, peers) in reports {
            client.check(item["text"] == NAME, "item-found", || item.to_string())?;
            client.check(peers["links"] != json!([]), "liveness", || {
                peers.to_string()
            })?;
        }
        Some(client.requests)
    });
    looked.await.flatten().unwrap_or(0)
}

/// Opens the shop, serves visitors until the last fault ends, and audits it. Returns its request count.
async fn keep_shop(world: &World, host: &Host) -> Result<u64, Fault> {
    let listener = host.network.listen((Ipv4Addr::UNSPECIFIED, 80).into());
    let _site = serve_site(host, listener.await?);
    let settings = holdfast_demo::Settings {
        endpoints: endpoints(world.plan().nodes),
        site: "http://shop".to_owned(),
        // The invoices workload uses euros and francs.
        currency: "DKK",
        timeout: Duration::from_secs(120),
    };
    let shop = Shop::new(host, settings);
    Box::pin(shop.open()).await?;
    let visits = async {
        let mut pauses = Pauses::new(world, 0);
        while pauses.next().await {
            Box::pin(shop.visit()).await?;
            if (rush(world)..world.horizon()).contains(&world.now()) {
                world.mark("shop-traded-in-the-rush");
            }
        }
        Ok::<_, Fault>(())
    };
    let notes = async {
        let mut pauses = Pauses::new(world, 1);
        while pauses.next().await {
            shop.note(format!("It is {:?}.", world.now())).await?;
        }
        Ok(())
    };
    try_join(visits, notes).await?;
    Box::pin(shop.audit()).await?;
    Ok(shop.requests())
}

/// The delays between a shop client's actions: short during a fault burst, and a minute on average between bursts.
struct Pauses<'a> {
    world: &'a World,
    rng: SeededRng,
    /// The minimum number of remaining actions, so that a shop that opens late is still exercised.
    owed: u32,
}

impl Pauses<'_> {
    fn new(world: &World, client: u64) -> Pauses<'_> {
        Pauses {
            world,
            rng: SeededRng::new(world.plan().seed, Domain::Workload, SHOP + client),
            owed: 20,
        }
    }

    /// Waits until the next action is due. Returns `false` if there is none.
    async fn next(&mut self) -> bool {
        let now = self.world.now().as_nanos() as u64;
        let rush = rush(self.world).as_nanos() as u64;
        let is_calm = now < rush && now % BURST_INTERVAL_NS > BURST_NS;
        let pause = if is_calm {
            let next_burst = now.next_multiple_of(BURST_INTERVAL_NS).min(rush);
            self.rng.range(1, 120 * SECOND).min(next_burst - now)
        } else {
            self.rng.range(1, SECOND)
        };
        self.world.sleep(Duration::from_nanos(pause)).await;
        self.owed = self.owed.saturating_sub(1);
        self.owed > 0 || self.world.now() < self.world.horizon()
    }
}
