//! Faults that a client injects at a moment of its choice, beside the generated ones.
//!
//! ```no_run
//! use holdfast_testing::{Sim, faults};
//!
//! #[holdfast_testing::test(nodes = 0, faults = [])]
//! fn the_backup_takes_over(sim: &mut Sim) {
//!     // Add the machines `primary` and `backup`.
//!     sim.client("test", async {
//!         faults::partition("primary", ["backup", "test"]);
//!         // Use the backup.
//!         faults::repair_all();
//!     });
//! }
//! ```
//!
//! Each function takes effect before it returns. The Holdfast nodes are named `node-1`, `node-2` and so on. A fault that
//! has no effect in any seed fails the test.
//!
//! All faults end after the test's `seconds`; see [`faults_ended`](crate::faults_ended).
//!
//! # Panics
//! The functions panic unless a [client](crate::Sim::client) calls them before that time, with names that exist.

use crate::runtime::current;
use holdfast_record::TimelineEvent;
use holdfast_sim::{full::World, link::Disturbance};
use serde::{Deserialize, Serialize};
use std::{
    panic::Location,
    sync::{Mutex, PoisonError},
    time::Duration,
};

/// The id in the links of the first fault from this module. Those of a plan are lower.
const FIRST_LINK_FAULT: u32 = 1 << 30;

/// The name of a machine or client, or an array or vector of names.
pub trait Names: sealed::Names {}

impl<T: sealed::Names> Names for T {}

mod sealed {
    pub trait Names {
        fn names(&self) -> Vec<&str>;
    }

    impl Names for str {
        fn names(&self) -> Vec<&str> {
            vec![self]
        }
    }

    impl Names for String {
        fn names(&self) -> Vec<&str> {
            vec![self]
        }
    }

    impl<T: Names + ?Sized> Names for &T {
        fn names(&self) -> Vec<&str> {
            T::names(self)
        }
    }

    impl<T: Names> Names for [T] {
        fn names(&self) -> Vec<&str> {
            self.iter().flat_map(T::names).collect()
        }
    }

    impl<T: Names, const N: usize> Names for [T; N] {
        fn names(&self) -> Vec<&str> {
            self.as_slice().names()
        }
    }

    impl<T: Names> Names for Vec<T> {
        fn names(&self) -> Vec<&str> {
            self.as_slice().names()
        }
    }
}

/// Drops all packets between two groups, until they are [repaired](repair). Call it again to add further groups.
#[track_caller]
pub fn partition(side: impl Names, other: impl Names) {
    let call = Call::new("partition");
    let [side, other] = [call.group(side), call.group(other)];
    call.note(&[&side, &other], format!("{} | {}", side.text, other.text));
    call.cut(&side, &other);
    call.cut(&other, &side);
}

/// Drops the packets from one group to another, until they are [repaired](repair). The other direction works.
#[track_caller]
pub fn partition_one_way(from: impl Names, to: impl Names) {
    let call = Call::new("one_way");
    let [from, to] = [call.group(from), call.group(to)];
    let detail = format!("nothing gets from {} to {}", from.text, to.text);
    call.note(&[&from, &to], detail);
    call.cut(&from, &to);
}

/// Holds the packets that one group sends to another during `duration`, and then delivers them all.
#[track_caller]
pub fn hold(from: impl Names, to: impl Names, duration: Duration) {
    let call = Call::new("hold");
    let [from, to] = [call.group(from), call.group(to)];
    let until = call.world.now().saturating_add(duration);
    call.require_before_end(until);

    let detail = format!(
        "packets from {} to {} are held for {duration:?}",
        from.text, to.text
    );
    call.note(&[&from, &to], detail);
    call.disturb(Disturbance::Hold {
        from: from.machines,
        to: to.machines,
        until: until.as_nanos() as u64,
    });
}

/// Ends this module's partitions between two groups, in both directions. Generated faults continue.
#[track_caller]
pub fn repair(side: impl Names, other: impl Names) {
    let call = Call::new("repair");
    let [side, other] = [call.group(side), call.group(other)];
    let connects =
        |from: u32, to: u32| side.machines.contains(&from) && other.machines.contains(&to);
    let detail = format!("{} and {} are reconnected", side.text, other.text);
    call.repair(detail, |from, to| connects(from, to) || connects(to, from));
}

/// Ends all of this module's partitions. Generated faults continue.
#[track_caller]
pub fn repair_all() {
    Call::new("repair").repair("the test's partitions end".to_owned(), |_, _| true);
}

/// Kills a machine's process. No destructor runs, its connections are reset, and its disk keeps all written data. It stays
/// down until it is [restarted](restart).
#[track_caller]
pub fn kill(machine: &str) {
    Call::new("kill").take_down(machine, World::kill);
}

/// Cuts a machine's power. It stops responding, and may lose unsynced data. It stays down until it is [restarted](restart).
#[track_caller]
pub fn power_cut(machine: &str) {
    Call::new("power_cut").take_down(machine, World::power_cut);
}

/// Starts a machine's program again, and kills it first if it is running.
#[track_caller]
pub fn restart(machine: &str) {
    let call = Call::new("restart");
    let number = call.machine(machine);
    call.draw(number, format!("{machine} is restarted"));
    call.record(Evidence::Known(None));

    let world = call.world.clone();
    current().on_simulator(move || world.restart(number));
}

/// Moves the wall clock of a machine or client forwards, or backwards if `milliseconds` is negative. `SystemTime` follows
/// it; `Instant` and timers do not.
#[track_caller]
pub fn step_clock(machine: &str, milliseconds: i64) {
    let call = Call::new("clock_step");
    let group = call.group(machine);
    let detail = format!("the clock of {machine} is stepped by {milliseconds} ms");
    call.note(&[&group], detail);
    call.record(Evidence::Known(
        (milliseconds == 0).then_some("the step is 0"),
    ));

    // The caller's own clocks are read again after such a job.
    let world = call.world.clone();
    let number = group.machines[0];
    let step_ns = milliseconds.saturating_mul(1_000_000);
    current().on_simulator(move || world.clock(number, |clock, _| clock.step(step_ns)));
}

/// Returns the name of the Holdfast node that leads the key-value store, if one does.
#[cfg(feature = "node")]
pub fn leader() -> Option<String> {
    current().world.leader().map(crate::node::name)
}

/// The effect of one injected fault or repair.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Outcome {
    /// The kind of fault and the location of the call.
    pub label: String,
    /// The reason that it had no effect, if it had none.
    pub no_effect_reason: Option<String>,
}

/// Returns the outcomes of all calls of a run.
pub(crate) fn outcomes(world: &World) -> Vec<Outcome> {
    let calls = Calls::with(|calls| std::mem::take(&mut calls.records));
    let outcome = |(label, evidence)| {
        let no_effect_reason = match evidence {
            Evidence::Known(no_effect_reason) => no_effect_reason,
            Evidence::Packets(fault) => (world.links(|links| links.affected_packets(fault)) == 0)
                .then_some("it affected no packet"),
        };
        Outcome {
            label,
            no_effect_reason: no_effect_reason.map(str::to_owned),
        }
    };
    calls.into_iter().map(outcome).collect()
}

/// Shows whether a call had an effect.
enum Evidence {
    /// The reason that it had none, if it had none.
    Known(Option<&'static str>),
    /// It had one if the link fault with this id has affected a packet.
    Packets(u32),
}

/// The calls of a run.
#[derive(Default)]
struct Calls {
    records: Vec<(String, Evidence)>,
    /// The links that are cut: the fault's id, the sender and the receiver.
    cuts: Vec<(u32, u32, u32)>,
}

impl Calls {
    /// Accesses the calls of this process's only run.
    fn with<T>(change: impl FnOnce(&mut Calls) -> T) -> T {
        static CALLS: Mutex<Calls> = Mutex::new(Calls {
            records: Vec::new(),
            cuts: Vec::new(),
        });
        change(&mut CALLS.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

struct Group {
    machines: Vec<u32>,
    /// Their names.
    text: String,
}

/// A call of one of this module's functions.
struct Call {
    world: &'static World,
    kind: &'static str,
    location: &'static Location<'static>,
}

impl Call {
    #[track_caller]
    fn new(kind: &'static str) -> Call {
        let machine = current();
        assert!(machine.is_client(), "only a client can inject faults");
        let call = Call {
            world: &machine.world,
            kind,
            location: Location::caller(),
        };
        call.require_before_end(call.world.now());
        call
    }

    #[track_caller]
    fn require_before_end(&self, time: Duration) {
        let end = self.world.horizon();
        assert!(
            time < end,
            "`{}` at {time:.3?} is too late: all faults end at {end:?}; raise `seconds`",
            self.kind
        );
    }

    #[track_caller]
    fn group(&self, names: impl Names) -> Group {
        let names = names.names();
        assert!(!names.is_empty(), "a group must not be empty");
        let mut machines = Vec::new();
        for name in &names {
            let Some(number) = self.world.number(name) else {
                panic!("there is no machine or client `{name}`");
            };
            machines.push(number);
        }
        Group {
            machines,
            text: names.join(", "),
        }
    }

    #[track_caller]
    fn machine(&self, name: &str) -> u32 {
        let number = self.group(name).machines[0];
        let is_machine = number < self.world.plan().nodes;
        assert!(is_machine, "`{name}` is a client, which never crashes");
        number
    }

    fn record(&self, evidence: Evidence) {
        let label = format!("`{}` at {}", self.kind, self.location);
        Calls::with(|calls| calls.records.push((label, evidence)));
    }

    /// Counts the fault, and adds it to the timeline.
    fn note(&self, groups: &[&Group], detail: String) {
        let machines = groups.iter().flat_map(|group| group.machines.clone());
        self.world
            .note_fault(self.kind, &Vec::from_iter(machines), || detail);
    }

    /// Adds a fault that the world counts itself to the timeline.
    fn draw(&self, machine: u32, detail: String) {
        self.world.timeline(|at, timeline| {
            timeline.push(TimelineEvent::Fault {
                at,
                until: None,
                lanes: vec![machine],
                fault: self.kind.to_owned(),
                detail,
            });
        });
    }

    /// Starts a link fault, and returns its id.
    fn disturb(&self, disturbance: Disturbance) -> u32 {
        let fault = FIRST_LINK_FAULT + Calls::with(|calls| calls.records.len() as u32);
        self.record(Evidence::Packets(fault));
        self.world.links(|links| links.disturb(fault, disturbance));
        fault
    }

    /// Gives each link a fault of its own, so that it can be repaired alone.
    #[track_caller]
    fn cut(&self, senders: &Group, receivers: &Group) {
        for &from in &senders.machines {
            for &to in &receivers.machines {
                assert!(from != to, "the two groups must not share a machine");
                let fault = self.disturb(Disturbance::OneWay {
                    from: vec![from],
                    to: vec![to],
                });
                Calls::with(|calls| calls.cuts.push((fault, from, to)));
            }
        }
    }

    fn repair(&self, detail: String, is_repaired: impl Fn(u32, u32) -> bool) {
        let cuts = Calls::with(|calls| {
            let cuts = calls
                .cuts
                .extract_if(.., |(_, from, to)| is_repaired(*from, *to));
            Vec::from_iter(cuts)
        });
        if cuts.is_empty() {
            return self.record(Evidence::Known(Some("the test had not cut those links")));
        }

        self.record(Evidence::Known(None));
        self.note(&[], detail);
        for (fault, ..) in cuts {
            self.world.links(|links| links.heal(fault));
        }
    }

    #[track_caller]
    fn take_down(&self, name: &str, stop: fn(&World, u32)) {
        let number = self.machine(name);
        let world = self.world.clone();
        let has_effect = current().on_simulator(move || {
            // The world counts only faults that have an effect, such as a power cut after a kill.
            let before = world.counts().faults;
            stop(&world, number);
            world.keep_down(number);
            world.counts().faults != before
        });

        if has_effect {
            self.draw(number, name.to_owned());
        }
        self.record(Evidence::Known(
            (!has_effect).then_some("the machine was already down"),
        ));
    }
}
