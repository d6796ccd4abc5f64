//! The few machines that serve all host names of the web.

use super::{jobs::Chosen, shared::SharedState};
use crate::links::web::{
    Web,
    serve::{Observed, Server, Speaks},
};
use holdfast_host::Host;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
    link::Disturbance,
};
use std::{
    net::SocketAddr,
    sync::{Arc, Mutex, OnceLock, PoisonError},
    time::Duration,
};

/// The number of machines in the web: the servers, plus one with no listener.
pub(super) const WEB_MACHINES: u32 = SERVING + 1;
/// The number of machines that serve requests.
const SERVING: u32 = 2;
/// The ports on which the model's hosts listen.
const PORTS: [u16; 2] = [80, 8080];
/// The [`Domain::Workload`] entity of the RNG stream for partitions.
const CUTS: u64 = 1 << 45;
/// The mean time between partitions, and their maximum duration.
const CUT_PAUSE_NS: u64 = 8_000_000_000;
const LONGEST_CUT_NS: u64 = 5_000_000_000;
/// The first id for faults that are not part of the plan.
const FAULT: u32 = 1 << 20;

/// The web as served in one run. Clones refer to the same state.
#[derive(Clone)]
pub(super) struct Sites {
    shared: SharedState,
    /// The model.
    pub(super) web: Web,
    /// The log of its requests.
    pub(super) observed: Observed,
    /// The periods, in simulated time, in which nodes could not reach part of it.
    cuts: Arc<Mutex<Vec<(Duration, Duration)>>>,
    /// The offset by which simulated time is ahead of the servers' clocks.
    epoch: Arc<OnceLock<Duration>>,
}

impl Sites {
    pub(super) fn new(shared: &SharedState, web: &Web) -> Self {
        Sites {
            shared: shared.clone(),
            web: web.clone(),
            observed: Observed::by_a_cluster(web),
            cuts: Arc::default(),
            epoch: Arc::default(),
        }
    }

    /// Returns the periods in which nodes could not reach part of the web, excluding faults in the plan.
    pub(super) fn cuts(&self) -> Vec<(Duration, Duration)> {
        self.cuts
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Returns the offset by which simulated time is ahead of the servers' clocks, which do not drift.
    pub(super) fn epoch(&self) -> Duration {
        self.epoch.get().copied().unwrap_or_default()
    }

    /// Registers every host name and starts the web's servers.
    pub(super) fn serve(&self, chosen: &Chosen) {
        let world = &self.shared.world;
        let first = world.plan().nodes;
        for machine in first..first + WEB_MACHINES {
            let latency = chosen.latency.as_nanos() as u64;
            world.links(|links| links.steady(machine, latency));
        }
        for (index, origin) in self.web.origins().iter().enumerate() {
            if !origin.exists() {
                continue;
            }
            let machine = if origin.listens() {
                first + index as u32 % SERVING
            } else {
                first + SERVING
            };
            let authority = origin.authority();
            let name = authority
                .split_once(':')
                .map_or(authority, |(name, _)| name);
            world.add_name(name, vec![World::ip(machine)]);
        }
        for machine in 0..SERVING {
            let sites = self.clone();
            // Serves until the simulation ends.
            drop(
                world.client(&format!("web-{}", machine + 1), move |host| async move {
                    let _servers = sites.listen(&host, first + machine).await;
                    std::future::pending::<()>().await;
                }),
            );
        }
        let sites = self.clone();
        let is_cut = chosen.is_cut;
        drop(world.client("web-nobody", move |_| async move {
            if is_cut {
                sites.cut_now_and_then(first).await;
            }
            std::future::pending::<()>().await;
        }));
    }

    async fn listen(&self, host: &Host, machine: u32) -> Vec<Server> {
        let clock = Duration::from_nanos(host.now().as_nanos());
        let _ = self
            .epoch
            .set(self.shared.world.now().saturating_sub(clock));
        let mut servers = Vec::new();
        for port in PORTS {
            let address = SocketAddr::new(World::ip(machine), port);
            let listener = host.network.listen(address).await;
            let listener = listener.expect("a new machine's ports are free");
            let server = Server::start(
                host,
                listener,
                &self.observed,
                Speaks::ForAll,
                &self.web,
                None,
            );
            servers.push(server.expect("no certificate is to be made"));
        }
        servers
    }

    /// Repeatedly partitions some nodes from part of the web, until the faults end.
    async fn cut_now_and_then(&self, nodes: u32) {
        let world = &self.shared.world;
        let mut rng = SeededRng::new(world.plan().seed, Domain::Workload, CUTS);
        for number in 0.. {
            let pause = rng.exponential(CUT_PAUSE_NS);
            world.sleep(Duration::from_nanos(pause)).await;
            let lasts = Duration::from_nanos(rng.magnitude(50_000_000, LONGEST_CUT_NS));
            let from = world.now();
            let until = world.now() + lasts;
            if until >= world.horizon() {
                return;
            }
            let machine = nodes + rng.range(0, u64::from(SERVING)) as u32;
            let some: Vec<u32> = if rng.chance(0.5) {
                (0..nodes).collect()
            } else {
                vec![rng.range(0, u64::from(nodes)) as u32]
            };
            let (from_side, to_side) = if rng.chance(0.5) {
                (some, vec![machine])
            } else {
                (vec![machine], some)
            };
            let cut = Disturbance::OneWay {
                from: from_side,
                to: to_side,
            };
            world.mark("web-cut-off");
            world.links(|links| links.disturb(FAULT + number, cut));
            self.cuts
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .push((from, until));
            world.sleep(lasts).await;
            world.links(|links| links.heal(FAULT + number));
        }
    }
}
