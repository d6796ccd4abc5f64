//! The services of a node, as the runtime sees them.

use holdfast_api::{
    budget::Capacity,
    launch::{LaunchError, Launcher},
};
use holdfast_cluster::{Catalog, agreement::Settings, config::Config};
use holdfast_host::{BoxFuture, Host};
use std::{collections::BTreeMap, future::ready, sync::Arc};

/// Services and bridges in start order, each after its dependencies.
pub type Launchers<'a> = Vec<Arc<dyn Launcher + 'a>>;

/// The peer address of each member.
pub type Members = BTreeMap<u64, String>;

/// A program's services with their configuration. [`ServiceList`] is the simplest implementation.
pub trait Services: Send + Sync {
    /// Returns the services' routes, tables and Raft groups.
    fn catalog(&self) -> &'static Catalog;

    /// Returns their launchers, in start order.
    fn launchers(&self, base: &Config) -> Launchers<'_>;

    /// Lowers their default sizes on a small machine.
    fn fit(&mut self, _capacity: Capacity) {}

    /// Returns their settings that must be equal on all members.
    fn shared_settings(&self) -> Settings {
        Settings::new()
    }

    /// Whether the members' addresses come from a service rather than from the configuration or the data directory.
    fn discovers_members(&self) -> bool {
        false
    }

    /// Returns the members, if a service has to find them before the node opens its data directory.
    fn find_members<'a>(
        &'a self,
        _host: &'a Host,
        _base: &'a Config,
    ) -> BoxFuture<'a, Result<Option<Members>, LaunchError>> {
        Box::pin(ready(Ok(None)))
    }
}

/// Services that need nothing but their launchers.
#[derive(Clone)]
pub struct ServiceList {
    catalog: &'static Catalog,
    launchers: Launchers<'static>,
}

impl ServiceList {
    /// Lists the services of a [catalog](crate::catalog!).
    pub fn new(catalog: &'static Catalog) -> ServiceList {
        ServiceList {
            catalog,
            launchers: Vec::new(),
        }
    }

    /// Adds a launcher, which starts after the earlier ones.
    #[must_use]
    pub fn with(mut self, launcher: impl Launcher + 'static) -> ServiceList {
        self.launchers.push(Arc::new(launcher));
        self
    }
}

impl Services for ServiceList {
    fn catalog(&self) -> &'static Catalog {
        self.catalog
    }

    fn launchers(&self, _base: &Config) -> Launchers<'_> {
        self.launchers.clone()
    }
}
