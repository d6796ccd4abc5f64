//! The simulated [`Host`]: one process's view of the world.

use super::{
    core::Timer,
    decode::End,
    disk::NodeDisk,
    entropy,
    gate::Gate,
    ports::NOWHERE,
    stream::{SimDatagrams, SimListener, SimStream},
    tasks,
    world::World,
};
use holdfast_host::{
    BoxFuture, Clock, Datagrams, Entropy, Host, Injection, Job, Listener, Moment, Network, Probe,
    Sleep, Stream, TaskHandle, Tasks, UnixTime,
};
use rand_chacha::ChaCha8Rng;
use std::{
    future::{Future, pending, ready},
    io,
    net::{IpAddr, SocketAddr},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

impl World {
    /// Sleeps in simulated time, independently of any node's clock.
    pub async fn sleep(&self, duration: Duration) {
        let at = self.with(|core| core.after(duration));
        world_sleep(self, at).await;
    }

    /// Waits until simulated time is `at`.
    pub async fn sleep_until(&self, at: Duration) {
        let now = self.now();
        if let Some(rest) = at.checked_sub(now) {
            self.sleep(rest).await;
        }
    }
}

/// The implementation of the four [`Host`] traits for one process.
pub(super) struct Process {
    world: World,
    gate: Arc<Gate>,
    spawner: madsim::runtime::NodeHandle,
}

/// Returns the host of the process behind `gate`.
pub(super) fn host(world: &World, gate: &Arc<Gate>, spawner: &madsim::runtime::NodeHandle) -> Host {
    let process = Arc::new(Process {
        world: world.clone(),
        gate: gate.clone(),
        spawner: spawner.clone(),
    });
    Host {
        clock: process.clone(),
        network: process.clone(),
        tasks: process.clone(),
        entropy: process,
    }
}

impl Process {
    /// Returns a future that runs `act` on its first poll, or never completes if the process is dead.
    fn at_once<T: Send + 'static>(
        &self,
        act: impl FnOnce(World, Arc<Gate>) -> T + Send + 'static,
    ) -> BoxFuture<'static, T> {
        let world = self.world.clone();
        let gate = self.gate.clone();
        Box::pin(async move {
            if !gate.is_alive() {
                pending::<()>().await;
            }
            act(world, gate)
        })
    }
}

impl Clock for Process {
    fn now(&self) -> Moment {
        self.world.with(|core| core.node_now(self.gate.node))
    }

    fn unix_time(&self) -> UnixTime {
        self.world.with(|core| core.node_unix_time(self.gate.node))
    }

    fn sleep_until(&self, deadline: Moment) -> Sleep {
        Box::pin(SimSleep {
            world: self.world.clone(),
            gate: self.gate.clone(),
            deadline: Deadline::Node(deadline),
            timer: None,
        })
    }
}

/// The deadline of a sleep.
#[derive(Clone, Copy)]
enum Deadline {
    /// A reading of its node's monotonic clock.
    Node(Moment),
    /// A true time in nanoseconds, as used by devices.
    World(u64),
}

struct SimSleep {
    world: World,
    gate: Arc<Gate>,
    deadline: Deadline,
    timer: Option<Timer>,
}

impl Future for SimSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if !self.gate.is_alive() {
            return Poll::Pending;
        }
        let this = &mut *self;
        this.world.with(|core| {
            let at = match this.deadline {
                Deadline::World(at) => at,
                Deadline::Node(deadline) => core.instant_of(this.gate.node, deadline),
            };
            if core.poll_sleep(this.gate.node, at, &mut this.timer, cx) {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
    }
}

impl Drop for SimSleep {
    fn drop(&mut self) {
        if let Some(timer) = self.timer.take() {
            self.world.with(|core| core.cancel_sleep(timer));
        }
    }
}

/// Sleeps until a true time, independently of any node.
async fn world_sleep(world: &World, at: u64) {
    SimSleep {
        world: world.clone(),
        gate: Arc::new(Gate::new(NOWHERE, 0)),
        deadline: Deadline::World(at),
        timer: None,
    }
    .await;
}

impl Network for Process {
    fn bind(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Datagrams>> {
        self.at_once(move |world, gate| {
            let address = world.with(|core| core.bind_datagrams(gate.node, address))?;
            let socket: Datagrams = Box::new(SimDatagrams {
                world,
                gate,
                address,
            });
            Ok(socket)
        })
    }

    fn listen(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Listener>> {
        self.at_once(move |world, gate| {
            let address = world.with(|core| core.listen(gate.node, address))?;
            let listener: Listener = Box::new(SimListener {
                world,
                gate,
                address,
            });
            Ok(listener)
        })
    }

    fn connect(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Stream>> {
        let request = self.at_once(move |world, gate| {
            let (key, local) = world.with(|core| core.open_connection(gate.node, address))?;
            Ok::<_, io::Error>(SimStream {
                world,
                gate,
                key,
                end: End::Client,
                local,
                remote: address,
            })
        });
        Box::pin(async move { request.await?.connected().await })
    }

    fn resolve(&self, name: &str, port: u16) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        let found = self.world.with(|core| core.resolve(name, port));
        Box::pin(ready(found))
    }
}

impl Tasks for Process {
    fn spawn(&self, name: &'static str, future: BoxFuture<'static, ()>) -> TaskHandle {
        tasks::spawn(&self.world, &self.gate, &self.spawner, name, future)
    }

    fn blocking(&self, job: Job) -> BoxFuture<'static, ()> {
        let world = self.world.clone();
        let gate = self.gate.clone();
        Box::pin(async move {
            // Keep the job alive: other tasks would notice if it were dropped before the process ends.
            if !gate.is_alive() || world.with(|core| core.nodes[gate.node as usize].power_failing) {
                pending::<()>().await;
            }
            let Some(done_at) = NodeDisk::run(&world, &gate, |disk| job(disk)) else {
                return pending().await;
            };
            let delay = world.with(|core| core.task_delay(gate.node));
            let sleep_until = |at| SimSleep {
                world: world.clone(),
                gate: gate.clone(),
                deadline: Deadline::World(at),
                timer: None,
            };
            sleep_until(done_at + delay.unwrap_or(0)).await;

            let injection = world.with(|core| core.reach_builtin_point(gate.node, "disk-job"));
            if let Injection::Delay(delay) = injection {
                sleep_until(world.with(|core| core.after(delay))).await;
            }
        })
    }

    fn probe(&self) -> Option<&dyn Probe> {
        Some(self)
    }
}

impl Probe for Process {
    fn reach(&self, point: &'static str) -> Injection {
        // A client may call into a node directly. Such calls are not part of the node's work.
        if !self.gate.is_alive() || entropy::current_machine() != Some(self.gate.node) {
            return Injection::None;
        }
        let node = self.gate.node;
        let task = entropy::current_task();
        self.world.with(|core| core.reach_point(node, task, point))
    }

    fn served(&self, operation: &'static str, status: u16) {
        self.world.with(|core| core.served(operation, status));
    }

    fn called(&self, sent_at: Moment, describe: &dyn Fn() -> String) {
        let node = self.gate.node;
        self.world.with(|core| {
            if core.trace.is_drawn() && core.nodes[node as usize].is_in_step {
                core.log_call(node, core.instant_of(node, sent_at), describe());
            }
        });
    }

    fn data_version(&self) -> Option<u32> {
        self.world
            .with(|core| core.nodes[self.gate.node as usize].data_version)
    }

    fn group_stall(&self, group: u64, peer: IpAddr) -> Option<Duration> {
        self.world
            .with(|core| core.group_stall(group, peer, self.gate.node))
    }

    fn fails_statement(&self, sql: &'static str, position: u32, attempt: u32) -> bool {
        self.world
            .with(|core| (core.events.statements).fails(core.seed, sql, position, attempt))
    }
}

impl Entropy for Process {
    fn rng(&self, purpose: &str) -> ChaCha8Rng {
        self.world
            .with(|core| core.generator(self.gate.node, self.gate.incarnation, purpose))
    }
}
