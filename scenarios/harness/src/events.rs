//! The menu of triggered faults, disk errors and operator actions that all full-lane scenarios share.

use holdfast_sim::{
    clock::ClockProfile,
    disk::DiskFault,
    draw::{Domain, SeededRng},
    plan::{
        Action, Corruption, DiskProfile, Event, GroupMember, MemberFault, NetworkProfile,
        NodeFilter, Partition, Plan, Reaction, Target, Trigger,
    },
};

const US: u64 = 1_000;
const MS: u64 = 1_000 * US;
const SECOND: u64 = 1_000 * MS;
/// The [`Domain::Plan`] entity of the first kind of event. Each kind draws independently of the others.
const FIRST_ENTITY: u64 = 1 << 32;
/// The share of a cluster's seeds whose only fault is a faulty member, and the entity that selects them.
const FAULTY_MEMBER_SHARE: f64 = 0.1;
const FAULTY_MEMBER_ENTITY: u64 = 1 << 35;
/// The data versions from which a rolling upgrade starts: before most services, before payouts, and the last release.
const OLD_VERSIONS: [u32; 4] = [4, 9, 16, 16];

/// The reactions that a fault point supports, besides faults of its node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Supports {
    Nothing,
    Delay,
    DelayAndFailure,
}

/// A fault point of the engine.
struct Point {
    name: &'static str,
    supports: Supports,
    /// The relative frequency of its triggers.
    weight: usize,
}

const fn point(name: &'static str, supports: Supports, weight: usize) -> Point {
    Point {
        name,
        supports,
        weight,
    }
}

static POINTS: [Point; 16] = [
    point("request", Supports::Delay, 1),
    point("acknowledge", Supports::Delay, 4),
    point("propose", Supports::DelayAndFailure, 8),
    point("commit", Supports::DelayAndFailure, 8),
    point("read", Supports::DelayAndFailure, 5),
    point("log-write", Supports::Delay, 2),
    point("log-synced", Supports::Delay, 2),
    point("apply", Supports::Delay, 5),
    point("backup", Supports::Delay, 1),
    point("campaign", Supports::Nothing, 1),
    point("elected", Supports::Nothing, 1),
    point("log-conflict", Supports::Nothing, 1),
    point("members-changed", Supports::Nothing, 1),
    point("snapshot-needed", Supports::Nothing, 1),
    point("snapshot-taken", Supports::Nothing, 1),
    point("snapshot-installed", Supports::Nothing, 2),
];

/// The points that the simulator provides for every program. Only chains use them.
static BUILTIN_POINTS: [Point; 3] = [
    point("restarted", Supports::Nothing, 4),
    point("disk-job", Supports::Delay, 4),
    point("external-write", Supports::Nothing, 4),
];

/// The points after which a node writes several files or records that must stay consistent with each other.
const PRECEDE_WRITES: [&str; 8] = [
    "apply",
    "disk-job",
    "log-write",
    "log-conflict",
    "restarted",
    "snapshot-needed",
    "snapshot-taken",
    "snapshot-installed",
];

fn all_points() -> impl Iterator<Item = &'static Point> {
    POINTS.iter().chain(&BUILTIN_POINTS)
}

/// Returns the names of the fault points.
pub fn point_names() -> impl Iterator<Item = &'static str> {
    all_points().map(|point| point.name)
}

/// The events that a scenario can perform.
#[derive(Clone, Copy)]
pub struct EventMenu {
    is_empty: bool,
    has_cluster: bool,
    restores: bool,
    /// Whether the workload can run with a faulty member.
    allows_member_fault: fn(MemberFault) -> bool,
    /// The share of seeds with a rolling upgrade.
    upgrades: f64,
    /// The share of seeds with partitions into three groups, and that of seeds whose partitions include clients.
    partitions: f64,
    /// Prefixes of the names of the background tasks that triggers single out.
    tasks: &'static [&'static str],
}

impl EventMenu {
    /// The menu for nodes that do not form a cluster: disk errors, corruption and slow nodes.
    pub const MACHINES: EventMenu = EventMenu {
        is_empty: false,
        has_cluster: false,
        restores: false,
        allows_member_fault: |_| false,
        upgrades: 0.0,
        partitions: 0.0,
        tasks: &[],
    };

    /// The menu of a scenario that injects all of its faults itself.
    pub const NONE: EventMenu = EventMenu {
        is_empty: true,
        ..EventMenu::MACHINES
    };

    /// Returns the whole menu. `tasks` lists name prefixes of the background tasks that matter most to the scenario.
    pub const fn cluster(tasks: &'static [&'static str]) -> EventMenu {
        EventMenu {
            is_empty: false,
            has_cluster: true,
            restores: true,
            allows_member_fault: |_| true,
            upgrades: 0.1,
            partitions: 0.0,
            tasks,
        }
    }

    /// Excludes restores, for a scenario whose checks cannot follow the cluster back to the time of a backup.
    pub const fn without_restore(mut self) -> EventMenu {
        self.restores = false;
        self
    }

    /// Excludes a member with a wrong clock, for a workload that steps the clocks itself.
    pub const fn without_wrong_clock(self) -> EventMenu {
        self.with_member_faults(|fault| !matches!(fault, MemberFault::WrongClock(_)))
    }

    /// Limits the faults of a faulty member to those that `allows` accepts.
    pub const fn with_member_faults(mut self, allows: fn(MemberFault) -> bool) -> EventMenu {
        self.allows_member_fault = allows;
        self
    }

    /// Makes rolling upgrades frequent, for a scenario that tests a migration.
    pub const fn with_frequent_upgrades(mut self) -> EventMenu {
        self.upgrades = 0.5;
        self
    }

    /// Adds partitions into three groups, and lets partitions include clients.
    pub const fn with_more_partitions(mut self) -> EventMenu {
        self.partitions = 0.2;
        self
    }

    /// Adds the events of the plan's seed. Each kind is enabled in only some seeds.
    pub fn draw(&self, plan: &mut Plan) {
        type Draw = fn(&EventMenu, &mut SeededRng, u32) -> Action;
        // The share of seeds, the maximum number of events, and the action, given a random node.
        let kinds: [(f64, u64, Draw); 21] = [
            (0.75, 10, |menu, rng, _| {
                let point = pick_point(rng, POINTS.iter());
                Action::On(menu.trigger(rng, point))
            }),
            (0.15, 3, |_, _, node| Action::WriteError { node }),
            (0.1, 1, |_, rng, node| Action::SlowNode {
                node,
                factor: rng.magnitude(2, 12) as u32,
                delay_ns: rng.magnitude(MS, 15 * MS),
            }),
            (0.3, 3, |_, _, node| Action::Restart { node }),
            (0.3, 3, |_, _, node| Action::TransferLeadership { node }),
            (0.15, 1, |_, _, node| Action::ReplaceMember { node }),
            (0.3, 2, |_, _, node| Action::Backup { node }),
            (0.25, 1, |_, _, node| Action::Restore { node }),
            (self.upgrades, 1, |_, rng, _| Action::Upgrade {
                from: *rng.pick(&OLD_VERSIONS),
            }),
            (0.15, 3, |_, _, node| Action::ReadError { node }),
            (0.4, 4, |_, rng, node| Action::Corrupt {
                node,
                kind: *rng.pick(Corruption::ALL),
            }),
            (0.12, 2, |_, rng, node| Action::FullDisk {
                node,
                for_ns: rng.magnitude(10 * MS, 5 * SECOND),
            }),
            (0.15, 2, |_, rng, node| Action::NearlyFullDisk {
                node,
                for_ns: rng.magnitude(SECOND, 8 * SECOND),
            }),
            (0.12, 1, |_, _, node| Action::Diverge { node }),
            (0.3, 4, |menu, rng, _| Action::On(menu.chain(rng))),
            (0.25, 1, |_, rng, _| Action::SlowTasks {
                one_in: rng.magnitude(5, 500) as u32,
                max_ns: rng.magnitude(MS, 100 * MS),
            }),
            (0.12, 2, |_, rng, node| Action::FailingDisk {
                node,
                operation: *rng.pick(&[DiskFault::Read, DiskFault::Write, DiskFault::Sync]),
                for_ns: rng.magnitude(100 * MS, 5 * SECOND),
            }),
            // A scenario's first service with its own group has group 1.
            (0.2, 3, |_, rng, node| Action::StallGroup {
                node,
                group: *rng.pick(&[0, 0, 1, 1, 2]),
                for_ns: rng.magnitude(200 * MS, 8 * SECOND),
            }),
            (0.25, 1, |_, _, _| Action::ProbeRestarts),
            (self.partitions, 2, |_, rng, _| three_way_partition(rng)),
            (self.partitions, 1, |_, _, _| Action::PartitionClients),
        ];
        // Such a plan tests a cluster's first moments without faults.
        if plan.horizon_ns < 5 * SECOND || self.draw_faulty_member(plan) {
            return;
        }

        for ((share, max, draw), entity) in kinds.into_iter().zip(FIRST_ENTITY..) {
            let mut rng = SeededRng::new(plan.seed, Domain::Plan, entity);
            let count = u64::from(rng.chance(share)) * rng.range(1, max + 1);
            let mut victim = None;
            for _ in 0..count {
                let node = rng.range(0, plan.nodes.into()) as u32;
                let mut action = draw(self, &mut rng, node);
                if let Action::Corrupt { node, .. } = &mut action {
                    *node = if self.has_cluster {
                        // Only a minority of the disks may be corrupted.
                        *victim.get_or_insert(*node)
                    } else {
                        // The first machines have the most data.
                        rng.magnitude(1, u64::from(plan.nodes) + 1) as u32 - 1
                    }
                    .min(plan.nodes - 1);
                }
                // Leave time for procedures of several steps, and for triggers to fire.
                let latest = match action {
                    Action::Upgrade { .. } | Action::ReplaceMember { .. } => plan.horizon_ns / 2,
                    // These change the rest of the run.
                    Action::SlowTasks { .. } | Action::ProbeRestarts | Action::PartitionClients => {
                        plan.horizon_ns / 4
                    }
                    _ => plan.horizon_ns / 10 * 9,
                };
                let at_ns = rng.range(SECOND, latest);
                if self.supports(&action) {
                    plan.add_event(at_ns, action);
                }
            }
        }
    }

    /// In some seeds, replaces all faults with one faulty member, so that the majority stays healthy. Returns whether it did.
    fn draw_faulty_member(&self, plan: &mut Plan) -> bool {
        let mut rng = SeededRng::new(plan.seed, Domain::Plan, FAULTY_MEMBER_ENTITY);
        let is_chosen = rng.chance(FAULTY_MEMBER_SHARE);
        let hours = rng.magnitude(1, i16::MAX as u64) as i16;
        let faults = [
            MemberFault::Absent,
            MemberFault::FullDisk,
            MemberFault::WrongClock(if rng.chance(0.7) { hours } else { -hours }),
            MemberFault::Removed,
        ];
        let node = rng.range(0, plan.nodes.into()) as u32;
        let fault = *rng.pick(&faults);
        let action = Action::FaultyMember { node, fault };
        if !is_chosen || plan.nodes < 3 || !self.supports(&action) {
            return false;
        }

        remove_faults(plan);
        let at_ns = rng.magnitude(100 * MS, plan.horizon_ns / 2);
        if rng.chance(0.5) {
            plan.add_event(at_ns / 2, Action::TransferLeadership { node });
        }
        plan.add_event(at_ns, action);
        true
    }

    /// Draws up to three triggers, each of which arms the next. They put a fault into the window that an earlier one has
    /// opened, which independent times would rarely hit.
    fn chain(&self, rng: &mut SeededRng) -> Trigger {
        let link = |rng: &mut SeededRng| {
            let point = pick_point(rng, all_points());
            let mut trigger = self.trigger(rng, point);
            trigger.times = trigger.times.min(2);
            trigger
        };

        let mut chain = link(rng);
        for _ in 0..rng.range(0, 3) {
            chain.nodes = *rng.pick(&[NodeFilter::Any, NodeFilter::Same, NodeFilter::Other]);
            let mut previous = link(rng);
            if rng.chance(0.25) {
                previous.then = Reaction::Continue;
            }
            previous.next = Some(Box::new(chain));
            chain = previous;
        }
        chain
    }

    fn trigger(&self, rng: &mut SeededRng, point: &Point) -> Trigger {
        let is_torn = PRECEDE_WRITES.contains(&point.name) && rng.chance(0.4);
        let drawn = rng.range(0, 5);
        let (then, max_times) = if drawn <= 1 && point.supports == Supports::DelayAndFailure {
            (Reaction::Fail, 6)
        } else if is_torn {
            let operations = rng.magnitude(1, 60) as u32 - 1;
            let for_ns = rng.magnitude(10 * MS, SECOND);
            (Reaction::PowerCutDuringIo { operations, for_ns }, 6)
        } else if drawn <= 2 && point.supports >= Supports::Delay {
            let for_ns = rng.magnitude(MS, 3 * SECOND);
            // Short delays come in long series.
            (Reaction::Delay { for_ns }, (3 * SECOND / for_ns).min(40))
        } else {
            (node_fault(rng), 2)
        };
        let mut trigger = Trigger::new(point.name, then);
        trigger.times = rng.magnitude(1, max_times + 1) as u32;
        if point.supports != Supports::Nothing {
            trigger.skip = rng.magnitude(1, 8) as u32 - 1;
        }
        // Only these points are reached by the tasks of services.
        if point.supports == Supports::DelayAndFailure && !self.tasks.is_empty() && rng.chance(0.6)
        {
            trigger.task = (*rng.pick(self.tasks)).to_owned();
        }
        trigger
    }

    fn supports(&self, action: &Action) -> bool {
        if self.is_empty {
            return false;
        }
        match action {
            Action::Restore { .. } => self.restores,
            Action::FaultyMember { fault, .. } => (self.allows_member_fault)(*fault),
            Action::On(_) | Action::StallGroup { .. } | Action::ProbeRestarts => self.has_cluster,
            Action::Corrupt { .. } => true,
            action => self.has_cluster || !action.needs_operator(),
        }
    }

    /// Checks that the scenario can perform all of `events`.
    pub fn check(&self, events: &[Event]) -> Result<(), String> {
        let is_member_fault = |event: &Event| matches!(event.action, Action::FaultyMember { .. });
        for (index, Event { action, .. }) in events.iter().enumerate() {
            let checked =
                if is_member_fault(&events[index]) && events[..index].iter().any(is_member_fault) {
                    Err("a plan can have only one `faulty_member`".to_owned())
                } else if !self.supports(action) {
                    Err(format!(
                        "this scenario does not support `{}`",
                        action.name()
                    ))
                } else if let Action::On(trigger) = action {
                    trigger.chain().try_for_each(check_trigger)
                } else {
                    Ok(())
                };
            checked.map_err(|problem| format!("events[{index}].action: {problem}"))?;
        }
        Ok(())
    }
}

/// Removes a plan's timed faults, and makes its network, disks and clocks healthy.
pub fn remove_faults(plan: &mut Plan) {
    plan.faults.clear();
    plan.network = NetworkProfile::default();
    plan.disk = DiskProfile::default();
    plan.clocks.fill(ClockProfile::default());
}

fn pick_point(rng: &mut SeededRng, points: impl Iterator<Item = &'static Point>) -> &'static Point {
    let weighted = points.flat_map(|point| std::iter::repeat_n(point, point.weight));
    rng.pick::<&Point>(&Vec::from_iter(weighted))
}

/// Draws a partition between the leader, a follower and the other nodes.
fn three_way_partition(rng: &mut SeededRng) -> Action {
    let groups = [Target::Leader, Target::Follower].map(|node| vec![GroupMember::Target(node)]);
    Action::Partition(Partition {
        groups: groups.into(),
        for_ns: Some(rng.magnitude(500 * MS, 5 * SECOND)),
        ..Partition::default()
    })
}

/// Draws a fault that starts at the point itself, or just after it.
fn node_fault(rng: &mut SeededRng) -> Reaction {
    let after_ns = u64::from(rng.chance(0.6)) * rng.magnitude(10 * US, 50 * MS);
    let for_ns = rng.magnitude(10 * MS, 3 * SECOND);
    match rng.range(0, 9) {
        0 | 1 => Reaction::Kill { after_ns, for_ns },
        2 | 3 => Reaction::PowerCut { after_ns, for_ns },
        4 => Reaction::Blackout { after_ns, for_ns },
        8 => Reaction::LoseDisk { after_ns, for_ns },
        // These must outlast an election timeout to cause a failover.
        5 => Reaction::Pause {
            after_ns,
            for_ns: for_ns + SECOND,
        },
        _ => Reaction::Partition {
            after_ns,
            for_ns: for_ns + SECOND,
        },
    }
}

fn check_trigger(trigger: &Trigger) -> Result<(), String> {
    let name = &trigger.point;
    let Some(point) = all_points().find(|point| point.name == name) else {
        let available = Vec::from_iter(point_names()).join(", ");
        return Err(format!(
            "fault point `{name}` not found (available: {available})"
        ));
    };
    match trigger.then {
        Reaction::Fail if point.supports < Supports::DelayAndFailure => {
            Err(format!("nothing can fail at `{name}`"))
        }
        Reaction::Delay { .. } if point.supports < Supports::Delay => {
            Err(format!("nothing can be delayed at `{name}`"))
        }
        _ => Ok(()),
    }
}

/// Returns the run's faulty member and its fault, if it has one.
pub fn faulty_member(world: &holdfast_sim::full::World) -> Option<(u32, MemberFault)> {
    let mut events = world.events().into_iter();
    let faulty = events.find_map(|event| match event.action {
        Action::FaultyMember { node, fault } => Some((node, fault)),
        _ => None,
    });
    faulty.filter(|_| world.plan().nodes >= 3)
}

/// Returns the number of errors and delays that triggers have injected so far.
pub fn injections(world: &holdfast_sim::full::World) -> u64 {
    let faults = world.counts().faults;
    let kinds = ["injected_error", "delay"];
    kinds.iter().filter_map(|kind| faults.get(kind)).sum()
}

/// Whether a node's disk is full or nearly full at some time in the run.
pub fn fills_a_disk(world: &holdfast_sim::full::World) -> bool {
    world.events().iter().any(|event| {
        matches!(
            event.action,
            Action::FullDisk { .. }
                | Action::NearlyFullDisk { .. }
                | Action::FaultyMember {
                    fault: MemberFault::FullDisk,
                    ..
                }
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn drawn(menu: EventMenu, seed: u64) -> Plan {
        let mut plan = Plan::quiet("events", seed, 3, 20 * SECOND);
        menu.draw(&mut plan);
        plan
    }

    #[test]
    fn seeds_generate_valid_events_of_every_kind_and_trigger_point() {
        let menu = EventMenu::cluster(&["mail"]).with_more_partitions();
        let mut kinds = BTreeSet::new();
        let mut points = BTreeSet::new();
        for plan in (0..300).map(|seed| drawn(menu, seed)) {
            assert_eq!((plan.check(), menu.check(&plan.events)), (Ok(()), Ok(())));
            for event in plan.events {
                kinds.insert(event.action.name());
                if let Action::On(trigger) = event.action {
                    points.extend(trigger.chain().map(|link| link.point.clone()));
                }
            }
        }
        assert_eq!((kinds.len(), points.len()), (21, all_points().count()));
    }

    #[test]
    fn an_event_that_would_have_no_effect_is_rejected() {
        let error = |menu: EventMenu, action| {
            let mut plan = Plan::quiet("events", 0, 3, SECOND);
            plan.add_event(0, action);
            menu.check(&plan.events).unwrap_err()
        };
        let cluster = EventMenu::cluster(&[]);
        let fail_at = |point| Action::On(Trigger::new(point, Reaction::Fail));

        assert!(error(cluster, fail_at("comit")).contains("`comit` not found"));
        assert!(error(cluster, fail_at("elected")).contains("nothing can fail"));
        assert!(
            error(cluster.without_restore(), Action::Restore { node: 0 }).contains("`restore`")
        );
        assert!(error(EventMenu::MACHINES, Action::Backup { node: 0 }).contains("`backup`"));
    }
}
