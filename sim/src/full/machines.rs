//! Creates machines, and starts and ends their processes.

use super::{
    core::{Init, Machine},
    gate::Gate,
    host, tasks,
    world::{Returned, World},
};
use holdfast_host::{BoxFuture, Host};
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::oneshot;

impl World {
    /// Creates the next of the plan's machines and starts its process. `init` is called with the process's [`Host`],
    /// now and after each restart. When its future returns, the process exits with all its tasks, and is restarted
    /// after [`Settings::restart_after`](super::Settings). Every machine can resolve `name`.
    ///
    /// # Panics
    /// Panics if all of the plan's nodes exist already, or the name is taken.
    pub fn machine<F>(&self, name: &str, init: impl Fn(Host) -> F + Send + Sync + 'static) -> u32
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (number, planned) = self.with(|core| (core.nodes.len(), core.plan.nodes));
        assert!(
            number < planned as usize,
            "cannot create `{name}`: the plan is for {planned} machines"
        );
        self.create(name, Arc::new(move |host| Box::pin(init(host))))
    }

    /// Creates a client: a machine that the plan's faults do not target, although the plan's network conditions apply
    /// to its links. It runs `main` once and then exits. [`Returned`] resolves to the result of `main`.
    ///
    /// # Panics
    /// Panics if some of the plan's machines do not exist yet, the client limit in the settings is reached, or the name
    /// is taken.
    pub fn client<T, F>(
        &self,
        name: &str,
        main: impl FnOnce(Host) -> F + Send + 'static,
    ) -> Returned<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let (send, receive) = oneshot::channel();
        self.create_client(
            name,
            Box::new(move |host| {
                Box::pin(async move {
                    // The receiver may have been dropped.
                    let _ = send.send(main(host).await);
                })
            }),
        );
        Returned(receive)
    }

    fn create_client(
        &self,
        name: &str,
        main: Box<dyn FnOnce(Host) -> BoxFuture<'static, ()> + Send>,
    ) {
        let (number, first, clients) =
            self.with(|core| (core.nodes.len() as u32, core.plan.nodes, core.clients));
        assert!(
            number >= first,
            "the plan is for {first} machines, but only {number} were created before the first client; see `Menu::node_counts`"
        );
        assert!(
            number - first < clients,
            "cannot create `{name}`: the settings allow {clients} clients"
        );
        let once = Mutex::new(Some(main));
        let init: Init = Arc::new(move |host| {
            let mut once = once.lock().unwrap_or_else(PoisonError::into_inner);
            once.take().expect("a client is started once")(host)
        });
        match self.workload {
            Some(workload) => {
                self.add_name(name, vec![World::ip(number)]);
                self.create(&format!("{workload}-{name}"), init)
            }
            None => self.create(name, init),
        };
    }

    fn create(&self, name: &str, init: Init) -> u32 {
        let process = madsim::runtime::Handle::current().create_node().build();
        let node = self.with(|core| core.add_node(name, init, process));
        self.start(node);
        node
    }

    /// Returns the host of the node's current process, for scenarios that act as the process themselves. Once that
    /// process dies, operations on the handle never complete.
    pub fn host(&self, node: u32) -> Host {
        let (gate, process) = self.with(|core| {
            let node = &core.nodes[node as usize];
            (node.gate.clone(), node.process.clone())
        });
        host::host(self, &gate, &process)
    }

    fn start(&self, node: u32) {
        let (gate, process, init) = self.with(|core| {
            let node = &core.nodes[node as usize];
            (node.gate.clone(), node.process.clone(), node.init.clone())
        });
        let main = init(host::host(self, &gate, &process));
        let world = self.clone();
        let exiting = gate.clone();
        let process_main = Box::pin(async move {
            main.await;
            world.exit(&exiting);
        });
        drop(tasks::spawn(self, &gate, &process, "main", process_main));
    }

    /// Ends a process, with all its tasks, after its main future has returned.
    fn exit(&self, gate: &Gate) {
        if gate.is_alive() {
            self.end_process(gate.node, Machine::Dead);
            self.with(|core| core.process_exited(gate));
        }
    }

    /// Ends the node's process as if it had returned. It is restarted after
    /// [`Settings::restart_after`](super::Settings).
    pub fn exit_process(&self, node: u32) {
        let gate = self.gate(node);
        self.exit(&gate);
    }

    /// Kills the node's process immediately, as SIGKILL does. The kernel keeps running: it resets or closes the
    /// connections, refuses new ones, and keeps all written data. Does nothing if no process is running.
    pub fn kill(&self, node: u32) {
        if self.is_running(node) {
            self.with(|core| core.count_fault("kill"));
            self.end_process(node, Machine::Dead);
        }
    }

    /// Cuts the node's power. It stops responding, and the disk model decides which unsynced data survives. Does
    /// nothing if the node is already off.
    pub fn power_cut(&self, node: u32) {
        if self.with(|core| core.nodes[node as usize].machine) != Machine::Off {
            self.with(|core| core.count_fault("power_cut"));
            self.end_process(node, Machine::Off);
        }
    }

    pub(super) fn end_process(&self, node: u32, machine: Machine) {
        let (id, disk, gate) = self.with(|core| {
            core.end_process(node, machine);
            let node = &core.nodes[node as usize];
            (node.process.id(), node.disk.clone(), node.gate.clone())
        });
        gate.die();
        let counts = {
            let mut disk = disk.lock().unwrap_or_else(PoisonError::into_inner);
            match machine {
                Machine::Off => Some(disk.power_cut()),
                Machine::Dead | Machine::Running => {
                    disk.kill();
                    None
                }
            }
        };
        if let Some(counts) = counts {
            self.note(node, || counts.to_string());
        }
        madsim::runtime::Handle::current().kill(id);
    }

    /// Starts a new incarnation of the node's process, restoring power or killing the running process first if needed.
    pub fn restart(&self, node: u32) {
        self.kill(node);
        self.start_next_incarnation(node);
    }

    /// Starts a new incarnation of a process that has ended.
    pub(super) fn start_next_incarnation(&self, node: u32) {
        let madsim = madsim::runtime::Handle::current();
        let id = self.with(|core| core.nodes[node as usize].process.id());
        madsim.restart(id);
        let process = madsim.get_node(id).expect("a node is never removed");
        self.with(|core| core.begin_incarnation(node, process));
        self.start(node);
    }
}
