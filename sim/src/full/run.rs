//! Starts and ends a run, and drives its event loop (the pump).

use super::{
    core::{Core, Counts, Event, Machine},
    entropy, faults,
    logs::Capture,
    settings::Settings,
    tasks::remember_panics,
    world::{World, reset_access_count},
};
use crate::plan::Plan;
use holdfast_record::{Failure, Lane, SeedRecord, Timeline};
use std::{
    cell::Cell,
    collections::{BTreeMap, BTreeSet},
    future::{Future, poll_fn},
    pin::Pin,
    sync::Arc,
    task::Poll,
    time::Duration,
};

/// Stack size of a run's thread.
const STACK: usize = 16 << 20;

/// The results of a run. See [`Ended::record`] for a summary that can be stored.
#[derive(Clone, Debug)]
pub struct Ended<T> {
    /// The scenario's return value, or `None` if the run was stopped; `failures` then gives the reason.
    pub output: Option<T>,
    /// The fault plan of the run.
    pub plan: Arc<Plan>,
    /// The violations, in order.
    pub failures: Vec<Failure>,
    /// Elapsed simulated time.
    pub simulated: Duration,
    /// The run's counters.
    pub counts: Counts,
    /// The chained hash of all events.
    pub trace_hash: u64,
    /// Connections that were not freed when the scenario ended.
    pub live_connections: usize,
    /// The hit count of each declared mark.
    pub marks: BTreeMap<String, u64>,
    /// The timeline for the report page, if enabled in the settings.
    pub timeline: Option<Timeline>,
}

impl<T> Ended<T> {
    /// Summarises the run. The caller fills in the number of operations and the CPU time.
    pub fn record(&self) -> SeedRecord {
        let links = &self.counts.links;
        let faults = self.counts.faults.iter();
        let faults = faults
            .map(|(kind, count)| (kind.to_string(), *count))
            .chain([
                ("packet_lost".into(), links.lost),
                ("packet_duplicated".into(), links.duplicated),
                ("packet_held".into(), links.delayed),
            ])
            .filter(|(_, count)| *count > 0);
        SeedRecord {
            scenario: self.plan.scenario.clone(),
            lane: Lane::Full,
            seed: self.plan.seed,
            nodes: self.plan.nodes,
            simulated_ns: self.simulated.as_nanos() as u64,
            cpu_ns: 0,
            messages: self.counts.segments + self.counts.datagrams,
            operations: 0,
            unknown: 0,
            faults: faults.collect(),
            marks: self.marks.clone(),
            states: Default::default(),
            trace_hash: format!("{:016x}", self.trace_hash),
            failure: self.failures.first().cloned(),
        }
    }
}

/// Creates a world and runs `scenario` in it, on a dedicated thread, which takes over the caller's
/// [planted bug](holdfast_planted::select).
///
/// # Panics
/// Propagates a panic of the scenario itself, but not those of a node's tasks.
#[allow(
    clippy::disallowed_methods,
    reason = "a run needs a thread whose hash maps madsim can seed; nothing simulated runs beside it"
)]
pub fn run<T, F>(settings: Settings, scenario: impl FnOnce(World) -> F + Send + 'static) -> Ended<T>
where
    T: Send + 'static,
    F: Future<Output = T>,
{
    remember_panics();
    entropy::ensure_interposed();
    let bug = holdfast_planted::selected();
    let thread = std::thread::Builder::new()
        .name(format!("seed {}", settings.plan.seed))
        .stack_size(STACK)
        .spawn(move || {
            let _bug = holdfast_planted::select(bug);
            run_here(settings, scenario)
        })
        .expect("the simulation thread can be spawned");
    match thread.join() {
        Ok(ended) => ended,
        Err(payload) => std::panic::resume_unwind(payload),
    }
}

/// A scenario without output. [`run_here`] keeps the output, so that [`run_boxed`] is compiled once for all types.
type Boxed<'a> = Box<dyn FnOnce(World) -> Pin<Box<dyn Future<Output = ()> + 'a>> + 'a>;

fn run_here<T, F>(settings: Settings, scenario: impl FnOnce(World) -> F) -> Ended<T>
where
    F: Future<Output = T>,
{
    let output = Cell::new(None);
    let to = &output;
    let ended = run_boxed(
        settings,
        Box::new(move |world| Box::pin(async move { to.set(Some(scenario(world).await)) })),
    );
    Ended {
        output: output.take(),
        plan: ended.plan,
        failures: ended.failures,
        simulated: ended.simulated,
        counts: ended.counts,
        trace_hash: ended.trace_hash,
        live_connections: ended.live_connections,
        marks: ended.marks,
        timeline: ended.timeline,
    }
}

fn run_boxed(settings: Settings, scenario: Boxed<'_>) -> Ended<()> {
    let seed = settings.plan.seed;
    let runtime = madsim::runtime::Runtime::with_seed_and_config(seed, madsim::Config::default());
    runtime.block_on(async move {
        let world = World::new(Core::new(settings));
        let pump = madsim::task::spawn(pump(world.clone()));
        let injector = madsim::task::spawn(faults::injector(world.clone()));
        world.schedule_events();
        let output = until_stopped(&world, scenario(world.clone())).await;
        // The results are taken before the shutdown, whose teardown is not part of the run.
        let ended = Ended {
            output,
            plan: world.plan(),
            failures: world.failures(),
            simulated: world.now(),
            counts: world.counts(),
            trace_hash: world.trace_hash(),
            live_connections: world.live_connections(),
            marks: world.with(|core| core.marks.counts()),
            timeline: world.finish_timeline(),
        };
        pump.abort();
        injector.abort();
        world.shut_down();
        // The executor drops dead tasks when it next polls them, which is before its clock advances.
        madsim::time::sleep(Duration::from_millis(1)).await;
        ended
    })
}

/// Runs the scenario's future. Returns `None` if the pump stops the run first.
async fn until_stopped(
    world: &World,
    mut scenario: Pin<Box<dyn Future<Output = ()> + '_>>,
) -> Option<()> {
    let mut capture = Capture::start(world);
    poll_fn(|cx| {
        // Checked before the scenario is polled, so that a stopped run makes no further progress.
        if world.with(|core| core.poll_stopped(cx)) {
            return Poll::Ready(None);
        }
        let mut poll = || scenario.as_mut().poll(cx).map(Some);
        match &mut capture {
            Some(capture) => capture.suspended(poll),
            None => poll(),
        }
    })
    .await
}

/// Dispatches all events in order.
///
/// madsim advances its clock only when no task can run, so its shortest sleep acts as a barrier: after it, all effects
/// of the previous instant have been processed. The barrier is the only timer registered with madsim, whose queue does
/// not support cancellation.
async fn pump(world: World) {
    let madsim = madsim::time::TimeHandle::current();
    let mut effects = super::core::Effects::default();
    loop {
        madsim.sleep(Duration::ZERO).await;
        reset_access_count();
        let Some(now) = world.advance(&mut effects) else {
            effects.run();
            return;
        };
        // Libraries that read the clock directly see time run steadily, but a thousand times too fast: each barrier
        // costs madsim a millisecond, and each instant is a microsecond.
        let shown = Duration::from_micros(now);
        if let Some(lag) = shown.checked_sub(madsim.elapsed()) {
            madsim.advance(lag);
        }
        // Outside `advance`, because waking a task or dropping a value may access the world again.
        effects.run();
    }
}

impl World {
    /// Dispatches events until the end of an instant at which one affects a task. Returns `None` when the run is over.
    fn advance(&self, effects: &mut super::core::Effects) -> Option<u64> {
        self.quietly(|core| {
            std::mem::swap(&mut core.effects, effects);
            let mut next = core.step();
            while next.is_some() && core.effects.is_empty() {
                next = core.step();
            }
            std::mem::swap(&mut core.effects, effects);
            next
        })
    }
}

impl Core {
    fn step(&mut self) -> Option<u64> {
        let Some(next) = self.event_queue.next_at() else {
            self.stop_waiting(
                "deadlock",
                "all tasks are blocked and no events are pending",
            );
            return None;
        };
        if next > self.limit {
            self.stop_waiting("time-limit", "the scenario exceeded its time limit");
            return None;
        }
        self.now = self.now.max(next);
        // This includes events that the handlers schedule for the same instant.
        while let Some(event) = self.event_queue.pop_due(self.now) {
            self.events_left = self.events_left.saturating_sub(1);
            self.handle_event(event);
        }
        // An endless loop at one instant never reaches the time limit, so events are counted too.
        if self.events_left == 0 {
            self.stop(
                "endless",
                "event limit exceeded: messages may be multiplying, or a loop may be sleeping for zero time",
            );
            return None;
        }
        Some(self.now)
    }

    /// Stops a run that does not end, and names the clients that have not returned.
    fn stop_waiting(&mut self, property: &str, reason: &str) {
        let running = (self.plan.nodes..self.nodes.len() as u32)
            .filter(|client| self.nodes[*client as usize].machine == Machine::Running);
        let running = Vec::from_iter(running);
        let clients = Vec::from_iter(running.into_iter().map(|client| self.describe_wait(client)));
        if clients.is_empty() {
            return self.stop(property, reason);
        }
        let clients = clients.join(", ");
        let message = format!("{reason}; clients that had not returned: {clients}");
        self.stop(property, &message);
    }

    /// Returns the name of a client, with the machines on whose streams it is blocked.
    fn describe_wait(&mut self, client: u32) -> String {
        let mut peers = BTreeSet::new();
        for (key, end) in self.connections.on_node(client) {
            let sides = &self.connections.get(key).expect("it was just listed").sides;
            let side = &sides[end as usize];
            if side.reader.is_some() || side.writer.is_some() {
                let peer = self.nodes.get(sides[end.other() as usize].node as usize);
                peers
                    .insert(peer.map_or_else(|| side.remote.to_string(), |node| node.name.clone()));
            }
        }
        let name = &self.nodes[client as usize].name;
        if peers.is_empty() {
            return format!("`{name}`");
        }
        let peers = Vec::from_iter(peers).join(" and ");
        format!("`{name}` (waiting on a connection to {peers})")
    }

    fn handle_event(&mut self, event: Event) {
        use super::core::Packet;
        match event {
            Event::Wake { waker, .. } => self.effects.wake(Some(waker)),
            Event::Packet(Packet::Segment { key, from, number }) => {
                self.segment_arrived(key, from, number);
            }
            Event::Packet(Packet::Ack { key, from, ack }) => {
                self.receipt_arrived(key, from, ack);
            }
            Event::Packet(Packet::Control { key, from, control }) => {
                self.control_arrived(key, from, control);
            }
            Event::Datagram(datagram) => self.datagram_arrived(*datagram),
            Event::Retransmit { key, end } => self.retransmit(key, end),
            Event::DelayedReceipt { key, end } => self.delayed_receipt(key, end),
            Event::Keepalive { key, end } => self.check_keepalive(key, end),
            Event::Command(command) => self.enqueue_command(command),
        }
    }
}
