use crate::{
    NodeContact, RepublishKind, RepublishStatus, Status, Via,
    error::DhtError,
    pending::{Found, Outcome},
};
use holdfast_kademlia::{
    Id, PutRequest, Request, SignedPut,
    bencode::{Raw, write_bytes},
    item::{self, ItemError, SecretKey},
};
use std::{
    net::SocketAddr,
    num::NonZeroU16,
    sync::{Arc, Mutex},
};
use tokio::sync::{mpsc, oneshot};

/// Maximum number of commands queued for the task.
pub(crate) const COMMANDS: usize = 1_024;
/// Maximum number of a lookup's intermediate results buffered for its reader.
const FOUND: usize = 64;

/// A command for the driver task.
pub(crate) enum Command {
    Start(Start),
    Join(Vec<SocketAddr>),
    Status(oneshot::Sender<Status>),
    Contacts(usize, oneshot::Sender<Result<Vec<NodeContact>, DhtError>>),
    Republished(oneshot::Sender<Vec<RepublishStatus>>),
    Forget(Via, RepublishKind, Id, oneshot::Sender<bool>),
    Stop(oneshot::Sender<()>),
}

pub(crate) struct Start {
    pub via: Via,
    pub request: Request,
    pub keep: bool,
    pub reply: oneshot::Sender<Result<Outcome, DhtError>>,
    pub stream: Option<mpsc::Sender<Found>>,
}

/// A local node's ID and addresses, as visible to callers.
#[derive(Debug)]
pub(crate) struct LocalInfo {
    pub id: Mutex<Id>,
    pub v4: Option<SocketAddr>,
    pub v6: Option<SocketAddr>,
}

/// A handle to the task that drives the local nodes, which are identified by their index in
/// [`Settings::nodes`](crate::Settings::nodes). When the last handle is dropped, the task saves the routing tables and
/// ends.
#[derive(Clone)]
pub struct DhtHandle {
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) known: Arc<[LocalInfo]>,
}

impl DhtHandle {
    /// Returns the number of local nodes.
    pub fn nodes(&self) -> usize {
        self.known.len()
    }

    /// Returns the ID of a local node.
    ///
    /// # Panics
    /// If there is no node with this index.
    pub fn id(&self, node: usize) -> Id {
        *self.known[node]
            .id
            .lock()
            .expect("no panic under this lock")
    }

    /// Returns a local node's IPv4 and IPv6 listen addresses.
    ///
    /// # Panics
    /// If there is no node with this index.
    pub fn addresses(&self, node: usize) -> [Option<SocketAddr>; 2] {
        [self.known[node].v4, self.known[node].v6]
    }

    fn start(
        &self,
        via: Via,
        request: Request,
        keep: bool,
        stream: Option<mpsc::Sender<Found>>,
    ) -> Result<oneshot::Receiver<Result<Outcome, DhtError>>, DhtError> {
        let (reply, outcome) = oneshot::channel();
        self.send(Command::Start(Start {
            via,
            request,
            keep,
            reply,
            stream,
        }))?;
        Ok(outcome)
    }

    fn send(&self, command: Command) -> Result<(), DhtError> {
        self.commands
            .try_send(command)
            .map_err(|error| match error {
                mpsc::error::TrySendError::Full(_) => DhtError::Overloaded,
                mpsc::error::TrySendError::Closed(_) => DhtError::Stopped,
            })
    }

    async fn call<T>(
        &self,
        command: impl FnOnce(oneshot::Sender<T>) -> Command,
    ) -> Result<T, DhtError> {
        let (reply, response) = oneshot::channel();
        self.send(command(reply))?;
        response.await.map_err(|_| DhtError::Stopped)
    }

    /// Starts a request and streams its intermediate results. Dropping the returned handle cancels the lookup.
    pub fn begin(&self, node: usize, request: Request) -> Result<Lookup, DhtError> {
        let (stream, found) = mpsc::channel(FOUND);
        let outcome = self.start(Via::Node(node), request, false, Some(stream))?;
        Ok(Lookup { found, outcome })
    }

    /// Runs a request to completion.
    pub async fn run(&self, node: usize, request: Request) -> Result<Outcome, DhtError> {
        self.run_via(Via::Node(node), request).await
    }

    /// Runs a request through one or several local nodes.
    pub async fn run_via(&self, via: Via, request: Request) -> Result<Outcome, DhtError> {
        let outcome = self.start(via, request, false, None)?;
        outcome.await.map_err(|_| DhtError::Stopped)?
    }

    /// Stores an entry and republishes it before it expires, until [`forget`](DhtHandle::forget) is called or the task
    /// ends. Replaces any entry republished under the same target. Republishing of a mutable item stops once a newer
    /// version supersedes it.
    pub async fn keep(&self, node: usize, request: Request) -> Result<Outcome, DhtError> {
        self.keep_via(Via::Node(node), request).await
    }

    /// Like `keep`, through one or several local nodes. With [`Via::Each`], every node republishes its own entry; with
    /// [`Via::Any`], a node is chosen each time.
    pub async fn keep_via(&self, via: Via, request: Request) -> Result<Outcome, DhtError> {
        let outcome = self.start(via, request, true, None)?;
        outcome.await.map_err(|_| DhtError::Stopped)?
    }

    /// Finds the nodes closest to `target`.
    pub async fn lookup(&self, node: usize, target: Id) -> Result<Outcome, DhtError> {
        self.run(node, Request::FindNode { target }).await
    }

    /// Finds the peers of a torrent.
    pub async fn get_peers(&self, node: usize, info_hash: Id) -> Result<Outcome, DhtError> {
        let no_seeds = false;
        let request = Request::GetPeers {
            info_hash,
            no_seeds,
        };
        self.run(node, request).await
    }

    /// Announces a peer for a torrent on this host, at `port` or else at the node's DHT port.
    pub async fn announce(
        &self,
        node: usize,
        info_hash: Id,
        port: Option<NonZeroU16>,
    ) -> Result<Outcome, DhtError> {
        let is_seed = false;
        let request = Request::Announce {
            info_hash,
            port,
            is_seed,
        };
        self.run(node, request).await
    }

    /// Gets an item by its target. A mutable item is found only with the `salt` that it was stored with.
    pub async fn get(&self, node: usize, target: Id, salt: &[u8]) -> Result<Outcome, DhtError> {
        let request = Request::Get {
            target,
            salt: salt.to_vec(),
            is_mutable: false,
        };
        self.run(node, request).await
    }

    /// Stores an item.
    pub async fn put(&self, node: usize, item: NewItem) -> Result<Outcome, DhtError> {
        self.run(node, Request::Put(item.0)).await
    }

    /// Samples the info-hashes known to the nodes near `target`.
    pub async fn sample(&self, node: usize, target: Id) -> Result<Outcome, DhtError> {
        self.run(node, Request::Sample { target }).await
    }

    /// Lists the republished entries, ordered by node, kind and target.
    pub async fn republished(&self) -> Result<Vec<RepublishStatus>, DhtError> {
        self.call(Command::Republished).await
    }

    /// Stops republishing an entry and returns whether it was registered. Other nodes keep it until it expires.
    pub async fn forget(
        &self,
        node: usize,
        kind: RepublishKind,
        target: Id,
    ) -> Result<bool, DhtError> {
        self.forget_via(Via::Node(node), kind, target).await
    }

    /// Stops republishing an entry registered through `via`. [`Via::Each`] removes it however it was registered.
    pub async fn forget_via(
        &self,
        via: Via,
        kind: RepublishKind,
        target: Id,
    ) -> Result<bool, DhtError> {
        self.call(|reply| Command::Forget(via, kind, target, reply))
            .await
    }

    /// Returns the status of all local nodes.
    pub async fn status(&self) -> Result<Status, DhtError> {
        self.call(Command::Status).await
    }

    /// Returns the contacts in a node's routing tables, IPv4 first, including bad ones.
    pub async fn contacts(&self, node: usize) -> Result<Vec<NodeContact>, DhtError> {
        self.call(|reply| Command::Contacts(node, reply)).await?
    }

    /// Gives all local nodes these bootstrap addresses.
    pub fn join(&self, addresses: Vec<SocketAddr>) -> Result<(), DhtError> {
        self.send(Command::Join(addresses))
    }

    /// Saves the routing tables and ends the task. Lookups in flight are cancelled.
    pub async fn shutdown(&self) {
        let (reply, stopped) = oneshot::channel();
        if self.commands.send(Command::Stop(reply)).await.is_ok() {
            // An error means that the task was aborted, so it has ended too.
            let _ = stopped.await;
        }
    }
}

/// A lookup in flight.
pub struct Lookup {
    found: mpsc::Receiver<Found>,
    outcome: oneshot::Receiver<Result<Outcome, DhtError>>,
}

impl Lookup {
    /// Returns the next intermediate result, or `None` when the lookup has ended.
    pub async fn next(&mut self) -> Option<Found> {
        self.found.recv().await
    }

    /// Waits for the final outcome.
    pub async fn finish(self) -> Result<Outcome, DhtError> {
        self.outcome.await.map_err(|_| DhtError::Stopped)?
    }
}

/// An item to store, in a form that nodes accept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewItem(PutRequest);

impl NewItem {
    /// Creates an immutable item from the bencoded `value`.
    pub fn immutable(value: Vec<u8>) -> Result<NewItem, ItemError> {
        let raw = Raw::parse(&value).map_err(|_| ItemError::NotCanonical)?;
        item::check_value(raw)?;
        let mutable = None;
        Ok(NewItem(PutRequest { value, mutable }))
    }

    /// Creates a mutable item, signed with the key derived from `seed`. With `cas`, it is stored only on nodes whose
    /// current item has that sequence number.
    pub fn signed(
        seed: &[u8; 32],
        salt: &[u8],
        sequence: i64,
        value: Vec<u8>,
        cas: Option<i64>,
    ) -> Result<NewItem, ItemError> {
        let key = SecretKey::from_seed(seed);
        let raw = Raw::parse(&value).map_err(|_| ItemError::NotCanonical)?;
        let signature = key.sign(salt, sequence, raw)?;
        let mutable = Some(SignedPut {
            key: *key.public(),
            salt: salt.to_vec(),
            sequence,
            signature,
            cas,
        });
        Ok(NewItem(PutRequest { value, mutable }))
    }

    /// Wraps an existing request. Its signature is verified when it is stored.
    pub fn of(request: PutRequest) -> NewItem {
        NewItem(request)
    }

    /// Encodes bytes as a bencode string, since all values are bencode.
    pub fn text(bytes: &[u8]) -> Vec<u8> {
        let mut value = Vec::with_capacity(bytes.len() + 4);
        write_bytes(&mut value, bytes);
        value
    }

    /// Returns the target under which the item is stored.
    pub fn target(&self) -> Id {
        match (&self.0.mutable, Raw::parse(&self.0.value)) {
            (Some(signed), _) => item::mutable_target(&signed.key, &signed.salt),
            (None, Ok(value)) => item::immutable_target(value),
            // Storing this item will fail.
            (None, Err(_)) => Id::ZERO,
        }
    }

    /// Converts the item into a request.
    pub fn into_request(self) -> Request {
        Request::Put(self.0)
    }
}
