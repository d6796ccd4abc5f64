//! The API keys of the clients. Some seeds run without authentication.

use holdfast_runtime::NodeConfig;
use holdfast_secrets::api_key::ApiKey;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
};
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
use std::time::Duration;

/// The [`Domain::Workload`] entity that decides whether the nodes require keys.
const AUTHENTICATION: u64 = super::ENTITY + 1;
/// `auth.cache_ttl`
pub(super) const CACHE_TTL: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum User {
    Admin,
    Writer,
    Reader,
}

pub(super) fn has_keys(world: &World) -> bool {
    let mut rng = SeededRng::new(world.plan().seed, Domain::Workload, AUTHENTICATION);
    !world.is_shared_by_workloads() && rng.chance(0.75)
}

pub(super) fn require_keys(config: &mut NodeConfig) {
    config.has_auth = true;
    config.logs_audit = true;
    config.keys.cache_ttl = CACHE_TTL;
    for user in User::ALL {
        let scopes: &[&str] = match user {
            User::Admin => &["*"],
            User::Writer => &["flags:read", "flags:write"],
            User::Reader => &["flags:read"],
        };
        let grants = scopes.iter().map(|scope| scope.parse().expect("a scope"));
        config.keys.add(&user.generate_key(), grants);
    }
}

impl User {
    pub const ALL: [User; 3] = [User::Admin, User::Writer, User::Reader];

    pub fn key(self, world: &World) -> Option<ApiKey> {
        has_keys(world).then(|| self.generate_key())
    }

    /// Returns the user's name in histories and drafts.
    pub fn author(self, world: &World) -> String {
        let key = self.key(world);
        key.map_or("anonymous".to_owned(), |key| key.id().to_string())
    }

    fn generate_key(self) -> ApiKey {
        ApiKey::generate(&mut ChaCha8Rng::seed_from_u64(self as u64))
    }
}
