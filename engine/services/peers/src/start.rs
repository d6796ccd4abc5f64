use crate::{
    LocalNode, Settings, SettingsError,
    driver::Driver,
    handle::{COMMANDS, Command, DhtHandle, LocalInfo},
    local::{AddressFamily, FamilyState, Local},
    ready::Ready,
    saves,
    settings::split_address,
};
use holdfast_host::{BoxFuture, Host};
use holdfast_kademlia::{
    Config, Id, Nanos, Node, QUESTIONABLE_AFTER, Saved, krpc::Contact, secure_id,
};
use holdfast_planted::planted;
use rand_chacha::ChaCha8Rng;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};
use thiserror::Error;
use tokio::sync::mpsc;

/// Initial backoff after a failed name resolution.
const INITIAL_RESOLVE_BACKOFF: Duration = Duration::from_secs(10);
/// Maximum backoff after a failed name resolution.
const MAX_RESOLVE_BACKOFF: Duration = Duration::from_secs(600);

/// An error from starting the nodes.
#[derive(Debug, Error)]
pub enum StartError {
    /// The settings are invalid.
    #[error(transparent)]
    Settings(#[from] SettingsError),
    /// An address cannot be bound.
    #[error("cannot listen for the DHT on {address}: {error}")]
    Bind {
        /// The address.
        address: SocketAddr,
        /// The underlying error.
        error: io::Error,
    },
}

/// Starts local nodes.
pub struct Dht;

impl Dht {
    /// Binds the sockets, loads the saved state, and starts the task. Bootstrapping continues in the background; until
    /// a node has contacts, it accepts lookups but finds nothing.
    ///
    /// # Errors
    /// If an address cannot be bound, in which case no socket stays bound. An unreadable routing table is only logged.
    pub fn start(host: &Host, settings: Settings) -> BoxFuture<'_, Result<DhtHandle, StartError>> {
        Box::pin(Dht::start_here(host, settings))
    }

    async fn start_here(host: &Host, settings: Settings) -> Result<DhtHandle, StartError> {
        settings.validate()?;
        let config = Arc::new(settings.config.clone());
        let saved = match settings.directory.clone() {
            None => settings.nodes.iter().map(|_| None).collect(),
            Some(directory) => {
                let count = settings.nodes.len();
                host.blocking(move |disk| saves::load(disk, &directory, count))
                    .await
            }
        };
        let ready = Arc::new(Ready::default());
        let mut rng = host.rng("dht");
        let mut locals = Vec::with_capacity(settings.nodes.len());
        let mut ids = Ids::of(&settings.nodes);
        for (number, (node, saved)) in settings.nodes.iter().zip(saved).enumerate() {
            let mut start = Start {
                host,
                config: &config,
                ready: &ready,
                rng: &mut rng,
                ids: &mut ids,
                number: number as u32,
            };
            locals.push(start.local(node, saved).await?);
        }
        let known = locals.iter().map(|local| LocalInfo {
            id: Mutex::new(local.id),
            v4: local
                .v4
                .as_ref()
                .map(|family_state| family_state.address.into()),
            v6: local
                .v6
                .as_ref()
                .map(|family_state| family_state.address.into()),
        });
        let known: Arc<[LocalInfo]> = known.collect();
        let (commands, queue) = mpsc::channel(COMMANDS);
        let addresses = settings.bootstrap.clone();
        let mut driver = Driver::new(
            host.clone(),
            &settings,
            (locals, known.clone()),
            ready,
            queue,
            rng,
        );
        if !addresses.is_empty() {
            let resolving = resolve(host.clone(), addresses, commands.downgrade());
            driver.ends_with(host.spawn("dht-bootstrap", resolving));
        }
        drop(host.spawn("dht", driver.run()));
        Ok(DhtHandle { commands, known })
    }
}

/// The IDs of this host's nodes. They are distinct and far apart, so that a host failure does not take out a contiguous
/// part of the ID space (BEP 45, "Mandatory").
struct Ids {
    used: BTreeSet<Id>,
    /// Where possible, any two IDs share fewer leading bits than this.
    nearest: u32,
}

impl Ids {
    /// Maximum number of retries for an ID that is too close to another. An ID tied to an address has only eight
    /// possible prefixes (BEP 42).
    const TRIES: usize = 64;
    /// The leading bits that two IDs may share, beyond those that evenly spaced IDs would share.
    const SLACK: u32 = 3;

    /// Creates the set for these nodes, starting with their configured IDs.
    fn of(nodes: &[LocalNode]) -> Ids {
        Ids {
            used: nodes.iter().filter_map(|node| node.id).collect(),
            nearest: nodes.len().next_power_of_two().ilog2() + Ids::SLACK,
        }
    }

    fn has(&self, id: Id) -> bool {
        self.used.contains(&id)
    }

    fn add(&mut self, id: Id) {
        self.used.insert(id);
    }

    /// Generates an ID that is not close to the others.
    fn draw(&self, mut draw: impl FnMut() -> Id) -> Id {
        let is_near = |id: Id| {
            // The ID with the longest common prefix is the next one above or below.
            let below = self.used.range(..=id).next_back();
            let above = self.used.range(id..).next();
            let mut both = below.into_iter().chain(above);
            both.any(|other| other.shared_bits(id) >= self.nearest)
        };
        let mut id = draw();
        for _ in 0..Ids::TRIES {
            if !is_near(id) {
                break;
            }
            id = draw();
        }
        id
    }
}

/// The context for starting one node.
struct Start<'a> {
    host: &'a Host,
    config: &'a Arc<Config>,
    ready: &'a Arc<Ready>,
    rng: &'a mut ChaCha8Rng,
    ids: &'a mut Ids,
    number: u32,
}

impl Start<'_> {
    async fn local(&mut self, node: &LocalNode, saved: Option<Saved>) -> Result<Local, StartError> {
        let fits = |id: Id| node.external.is_none_or(|ip| secure_id::is_valid(id, ip));
        let saved_id = saved.as_ref().map(|saved| saved.id).filter(|id| fits(*id));
        let forgets = planted!("id-forgotten");
        // Two nodes' files may be copies of each other, with the same ID.
        let saved_id = saved_id.filter(|id| !forgets && !self.ids.has(*id));
        let id = match node.id.or(saved_id) {
            Some(id) => id,
            None => self.ids.draw(|| match node.external {
                Some(ip) => secure_id::generate(ip, self.rng),
                None => Id::random(self.rng),
            }),
        };
        self.ids.add(id);
        let saved = saved.unwrap_or_default();
        let v4 = match node.v4 {
            Some(address) => Some(self.family_state(id, address, &saved.v4).await?),
            None => None,
        };
        let v6 = match node.v6 {
            Some(address) => Some(self.family_state(id, address, &saved.v6).await?),
            None => None,
        };
        Ok(Local {
            id,
            takes_id: node.id.is_none() && node.external.is_none(),
            v4,
            v6,
            wakes_at: Nanos::MAX,
            is_touched: false,
        })
    }

    async fn family_state<A: AddressFamily>(
        &mut self,
        id: Id,
        address: A,
        saved: &[Contact<A>],
    ) -> Result<FamilyState<A>, StartError> {
        let address = address.into();
        let bound = self.host.network.bind(address).await;
        let socket = bound.map_err(|error| StartError::Bind { address, error })?;
        let local = socket.local_addr();
        let bound = A::of(local).ok_or_else(|| StartError::Bind {
            address,
            error: io::Error::other(format!(
                "the socket was bound to unexpected address {local}"
            )),
        })?;
        let now = self.host.now().as_nanos();
        let mut node = Node::new(id, self.config.clone(), now, self.rng);
        node.listens_at(local.port());
        // Saved contacts last responded at an unknown time, so mark them questionable until they respond again.
        let responded_at = now.saturating_sub(QUESTIONABLE_AFTER + 1);
        for contact in saved {
            node.adopt(responded_at, *contact);
        }
        Ok(FamilyState {
            node,
            socket,
            address: bound,
            ticket: self.ready.ticket(self.number * 2 + A::FAMILY as u32),
            lookups: BTreeMap::new(),
        })
    }
}

/// Resolves the bootstrap addresses and sends them to the task, retrying until every name has resolved.
async fn resolve(host: Host, addresses: Vec<String>, commands: mpsc::WeakSender<Command>) {
    let mut left = addresses;
    let mut pause = INITIAL_RESOLVE_BACKOFF;
    loop {
        let mut again = Vec::new();
        let mut found = Vec::new();
        for address in left {
            let Ok((name, port)) = split_address(&address) else {
                continue;
            };
            match host.network.resolve(name, port).await {
                Ok(resolved) => found.extend(resolved),
                Err(error) => {
                    tracing::warn!(address, %error, "failed to resolve bootstrap address");
                    again.push(address);
                }
            }
        }
        if !found.is_empty() {
            let Some(commands) = commands.upgrade() else {
                return;
            };
            if commands.send(Command::Join(found)).await.is_err() {
                return;
            }
        }
        if again.is_empty() {
            return;
        }
        left = again;
        host.sleep(pause).await;
        pause = (pause * 2).min(MAX_RESOLVE_BACKOFF);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_kademlia::secure_id;
    use rand_chacha::rand_core::SeedableRng;
    use std::net::IpAddr;

    /// The most first bits that two of these ids share.
    fn nearest(ids: &Ids) -> u32 {
        let used: Vec<Id> = ids.used.iter().copied().collect();
        let near = used.windows(2).map(|two| two[0].shared_bits(two[1]));
        near.max().unwrap_or(0)
    }

    fn drawn(count: usize, mut draw: impl FnMut(usize, &mut ChaCha8Rng) -> Id) -> Ids {
        let mut rng = ChaCha8Rng::seed_from_u64(7);
        let mut ids = Ids::of(&vec![LocalNode::default(); count]);
        for number in 0..count {
            let id = ids.draw(|| draw(number, &mut rng));
            ids.add(id);
        }
        assert_eq!(ids.used.len(), count, "each has its own");
        ids
    }

    #[test]
    fn ids_of_a_host_are_far_from_each_other() {
        for (count, bits) in [(2, 4), (16, 7), (256, 11), (1_000, 13)] {
            let ids = drawn(count, |_, rng| Id::random(rng));
            assert!(nearest(&ids) < bits, "{count}: {}", nearest(&ids));
        }
        // At random some are nearer, which is what the drawing is for.
        let mut rng = ChaCha8Rng::seed_from_u64(7);
        let mut plain = Ids::of(&[]);
        (0..256).for_each(|_| plain.add(Id::random(&mut rng)));
        assert!(nearest(&plain) >= 11, "{}", nearest(&plain));
    }

    #[test]
    fn secure_ids_are_spread_as_far_as_their_addresses_allow() {
        let ip = |number: usize| IpAddr::from([203, 0, 113, number as u8]);
        let ids = drawn(40, |number, rng| secure_id::generate(ip(number), rng));
        assert!(nearest(&ids) < 9, "{}", nearest(&ids));
        // More than one address has room for.
        drawn(20, |_, rng| secure_id::generate(ip(1), rng));
    }
}
