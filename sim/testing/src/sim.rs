//! The machines of one run.

use crate::runtime;
use holdfast_host::{BoxFuture, Host};
use holdfast_os::Machine;
use holdfast_sim::full::World;
use std::collections::BTreeSet;

/// The maximum number of clients.
pub(crate) const MAX_CLIENTS: u32 = 32;

type Program = Box<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

/// Collects the programs of one run. They start together with the cluster, when the test function returns.
pub struct Sim {
    machines: Vec<(String, Program)>,
    clients: Vec<(String, BoxFuture<'static, ()>)>,
}

impl Sim {
    /// Adds a machine for the code under test. It suffers faults like the cluster's nodes. `program` is called again
    /// after each crash, and when its future has returned.
    pub fn machine<F>(&mut self, name: &str, program: impl Fn() -> F + Send + Sync + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let program = std::sync::Arc::new(program);
        // The call itself may use the runtime.
        let start: Program = Box::new(move || {
            let program = program.clone();
            Box::pin(async move { program().await })
        });
        self.machines.push((name.to_owned(), start));
    }

    /// Adds a machine that never crashes or pauses, for the workload and its assertions. Partitions may separate it from
    /// the other machines. The run ends when all clients have returned.
    pub fn client(&mut self, name: &str, program: impl Future<Output = ()> + Send + 'static) {
        self.clients.push((name.to_owned(), Box::pin(program)));
    }

    /// Calls a test function.
    ///
    /// # Panics
    /// Panics unless it adds a valid number of clients, and all names differ.
    pub(crate) fn new(setup: &dyn Fn(&mut Sim)) -> Sim {
        let mut sim = Sim {
            machines: Vec::new(),
            clients: Vec::new(),
        };
        setup(&mut sim);
        assert!(
            (1..=MAX_CLIENTS as usize).contains(&sim.clients.len()),
            "a test needs 1 to {MAX_CLIENTS} clients: see `Sim::client`"
        );

        let machines = sim.machines.iter().map(|(name, _)| name);
        let mut names = BTreeSet::new();
        for name in machines.chain(sim.clients.iter().map(|(name, _)| name)) {
            assert!(names.insert(name), "the name `{name}` is used twice");
        }
        sim
    }

    pub(crate) fn machine_count(&self) -> u32 {
        self.machines.len() as u32
    }

    /// Starts the programs in a world that has the cluster's nodes, and waits for the clients.
    pub(crate) async fn run(self, world: &World) {
        let next_machine = |name: &str| {
            let world = world.clone();
            let name = name.to_owned();
            let number = world.next_number();
            move |host: Host| {
                world.log_calls_of(number);
                Machine {
                    world: world.clone(),
                    host,
                    name: name.clone(),
                    number,
                    outbox: Default::default(),
                }
            }
        };
        for (name, program) in self.machines {
            let machine = next_machine(&name);
            world.machine(&name, move |host| runtime::run(machine(host), program()));
        }

        let mut clients = Vec::new();
        for (name, program) in self.clients {
            let machine = next_machine(&name);
            clients.push(world.client(&name, move |host| runtime::run(machine(host), program)));
        }
        for client in clients {
            client.await;
        }
    }
}
