//! A machine that exchanges messages with others by name.

use crate::Log;
use holdfast_host::{Datagrams, Host};
use holdfast_sim::full::{Returned, World};
use rand_chacha::{ChaCha8Rng, rand_core::Rng};
use serde::{Serialize, de::DeserializeOwned};
use std::{
    fmt::{Debug, Display},
    marker::PhantomData,
    net::{Ipv4Addr, SocketAddr},
    ops::Range,
    sync::{Mutex, PoisonError},
    time::Duration,
};

const PORT: u16 = 7;
const MAX_DATAGRAM_BYTES: usize = 65_507;

/// A simulated machine that sends and receives messages of type `M`. Messages may be lost, duplicated, delayed and
/// reordered.
#[deprecated(note = "use `holdfast-testing`")]
pub struct Node<M> {
    /// The machine's name.
    pub name: String,
    /// The machine's number, counted from 0 in creation order.
    pub number: u32,
    /// The machine's clock, network, disk, tasks and random numbers.
    pub host: Host,
    /// The simulated world, for notes and properties. Programs must not base decisions on it.
    pub world: World,
    socket: Datagrams,
    random: Mutex<ChaCha8Rng>,
    messages: PhantomData<fn(M) -> M>,
}

impl<M: Serialize + DeserializeOwned + Debug + 'static> Node<M> {
    /// Creates a machine, and runs `program` on it now and after each restart.
    ///
    /// # Panics
    /// Panics if all of the plan's nodes exist already, or the name is taken.
    pub fn start<F>(
        world: &World,
        name: &str,
        program: impl Fn(Node<M>) -> F + Clone + Send + Sync + 'static,
    ) where
        F: Future<Output = ()> + Send + 'static,
    {
        let outside = world.clone();
        let own = name.to_owned();
        world.machine(name, move |host| {
            let world = outside.clone();
            let name = own.clone();
            let program = program.clone();
            async move { program(Node::new(world, name, host).await).await }
        });
    }

    /// Creates a fault-free client machine after all the plan's machines, and runs `program` on it once. Returns a
    /// future of its result.
    ///
    /// # Panics
    /// Panics if some of the plan's machines do not exist yet, or the name is taken.
    pub fn client<T, F>(
        world: &World,
        name: &str,
        program: impl FnOnce(Node<M>) -> F + Send + 'static,
    ) -> Returned<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let outside = world.clone();
        let own = name.to_owned();
        world.client(name, move |host| async move {
            program(Node::new(outside, own, host).await).await
        })
    }

    async fn new(world: World, name: String, host: Host) -> Self {
        world.describe_datagrams(|bytes| {
            let (_, message): (String, M) = postcard::from_bytes(bytes).ok()?;
            Some(format!("{message:?}"))
        });
        let any = SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), PORT);
        let socket = host.network.bind(any).await;
        Node {
            number: world.number(&name).expect("the machine exists"),
            socket: socket.expect("a machine that starts has all its ports"),
            random: Mutex::new(host.rng("node")),
            name,
            host,
            world,
            messages: PhantomData,
        }
    }

    /// Sends a message to the machine named `to`. Delivery is not guaranteed.
    ///
    /// # Panics
    /// Panics if there is no such machine, or the message is longer than 65,507 bytes.
    pub async fn send(&self, to: &str, message: &M) {
        let bytes = postcard::to_vec(&(&self.name, message)).expect("a message is plain data");
        let addresses = self.host.network.resolve(to, PORT).await;
        let Ok(addresses) = addresses else {
            panic!("machine `{to}` not found");
        };
        let sent = self.socket.send_to(&bytes, addresses[0]).await;
        let length = bytes.len();
        sent.unwrap_or_else(|error| {
            if length > MAX_DATAGRAM_BYTES {
                panic!(
                    "cannot send a message of {length} bytes: the maximum is {MAX_DATAGRAM_BYTES}"
                )
            } else {
                panic!("cannot send a message of {length} bytes: {error}")
            }
        });
    }

    /// Receives the next message, with the name of its sender.
    pub async fn receive(&self) -> (String, M) {
        let mut buffer = vec![0; MAX_DATAGRAM_BYTES];
        let received = self.socket.receive(&mut buffer).await;
        let (length, _) = received.expect("a socket lives as long as its machine");
        postcard::from_bytes(&buffer[..length]).expect("all machines use the same message type")
    }

    /// Receives the next message, or returns `None` once `timeout` expires.
    pub async fn receive_within(&self, timeout: Duration) -> Option<(String, M)> {
        self.host.timeout(timeout, self.receive()).await.ok()
    }

    /// Returns a random number in the range, determined by the seed.
    ///
    /// # Panics
    /// Panics if the range is empty.
    pub fn random(&self, range: Range<u64>) -> u64 {
        assert!(
            !range.is_empty(),
            "cannot draw a random number from an empty range"
        );
        let mut random = self.random.lock().unwrap_or_else(PoisonError::into_inner);
        // The modulo bias is negligible for ranges of practical size.
        range.start + random.next_u64() % (range.end - range.start)
    }

    /// Sleeps for `duration`, as measured by the machine's clock.
    pub async fn sleep(&self, duration: Duration) {
        self.host.sleep(duration).await;
    }

    /// Opens a log and reads its existing records. See [`Log`].
    pub async fn log<T>(&self, name: &str) -> (Log<T>, Vec<T>)
    where
        T: Serialize + DeserializeOwned + Send + 'static,
    {
        Log::open(&self.host, &self.world, self.number, name).await
    }

    /// Records a value that must never change, such as a decision, a vote or an acknowledged write. A different value
    /// for the same topic violates the property `promise`. Call it again after each restart with the recovered state,
    /// to detect lost values.
    pub fn promise(&self, topic: impl ToString, value: impl Debug) {
        self.world.promise(self.number, topic, value);
    }

    /// Reports a violation of `property` if `holds` is false.
    pub fn check(&self, property: &str, holds: bool, otherwise: impl Display) {
        if !holds {
            self.world
                .fail(property, otherwise.to_string(), Some(self.number));
        }
    }
}
