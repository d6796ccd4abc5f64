//! Hides search and the column store from a node on which they are disabled. A small build lacks them, and the members would
//! otherwise exchange other settings and another build id there. A seed thus gives the same trace in every build.

use holdfast_api::{
    budget::Capacity,
    launch::{LaunchError, Manifest},
};
use holdfast_cluster::{Catalog, config::Config};
use holdfast_host::{BoxFuture, Host};
use holdfast_node::config::EngineConfig;
use holdfast_runtime::{Launchers, Members, NodeConfig, Services};
use std::collections::BTreeMap;

/// The services that a build may lack, each with its configuration sections.
const OPTIONAL: [(&str, &[&str]); 2] = [
    ("search", &["search"]),
    ("columns", &["columns", "publish"]),
];

/// Returns the configuration for the runtime, without the optional services that are disabled.
pub fn for_runtime(engine: &EngineConfig) -> NodeConfig {
    let mut config = NodeConfig::from(engine.clone());
    let mut settings = config.services.shared_settings();
    let mut hidden = Vec::new();
    for (service, sections) in OPTIONAL {
        let enabled = settings.get(&format!("{service}.enabled"));
        if enabled.is_some_and(|value| value == "false") {
            hidden.push(service);
            settings.retain(|key, _| !sections.contains(&key.split('.').next().unwrap_or(key)));
        }
    }

    config.services = Box::new(Portable {
        catalog: without(config.services.catalog(), &hidden),
        settings,
        all: config.services,
    });
    config
}

/// Returns a catalog without the `hidden` services. It leaks a few kilobytes, in a process that runs one seed.
fn without(catalog: &Catalog, hidden: &[&str]) -> &'static Catalog {
    let manifests = catalog.manifests.iter();
    let manifests = manifests.filter(|manifest| !hidden.contains(&manifest.service.name));
    let manifests = Vec::from_iter(manifests.map(|manifest| Manifest { ..*manifest }));
    let services = Vec::from_iter(manifests.iter().map(|manifest| manifest.service));
    Box::leak(Box::new(Catalog {
        services: services.leak(),
        manifests: manifests.leak(),
        tables: catalog.tables,
    }))
}

struct Portable {
    all: Box<dyn Services>,
    catalog: &'static Catalog,
    settings: BTreeMap<String, String>,
}

impl Services for Portable {
    fn catalog(&self) -> &'static Catalog {
        self.catalog
    }

    // The launcher of a disabled service does nothing.
    fn launchers(&self, base: &Config) -> Launchers<'_> {
        self.all.launchers(base)
    }

    fn fit(&mut self, capacity: Capacity) {
        self.all.fit(capacity);
    }

    fn shared_settings(&self) -> BTreeMap<String, String> {
        self.settings.clone()
    }

    fn discovers_members(&self) -> bool {
        self.all.discovers_members()
    }

    fn find_members<'a>(
        &'a self,
        host: &'a Host,
        base: &'a Config,
    ) -> BoxFuture<'a, Result<Option<Members>, LaunchError>> {
        self.all.find_members(host, base)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disabled_services_are_absent_from_settings_and_catalog() {
        let services = for_runtime(&crate::engine_config()).services;
        let mut names = Vec::from_iter(services.shared_settings().into_keys());
        names.extend(
            services
                .catalog()
                .services
                .iter()
                .map(|service| service.name.into()),
        );

        let has = |prefix: &str| names.iter().any(|name| name.starts_with(prefix));
        assert!(has("invoices"));
        assert!(!has("search") && !has("columns") && !has("publish"));
    }
}
