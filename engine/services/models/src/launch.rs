//! Starts model serving and its Raft group.

use crate::{ModelsConfig, Server, api::SERVICE, with_grpc};
use holdfast_api::{
    ConfigError,
    launch::{GroupSpec, Launcher, Manifest, NodeSettings, StartContext, StateKind, Step},
};
use holdfast_models_state::apply::Models;
use holdfast_tables::Services;
use holdfast_tensor::Runtime;
use std::sync::Arc;

/// The routes, Raft group and tasks of model serving.
pub const MANIFEST: Manifest = Manifest {
    group: Some(&GROUP),
    has_alarm: true,
    aliases: &["inference", "model"],
    request_tasks: &["model-shadow", "model-stream", "model-stream-request"],
    grpc_descriptors: holdfast_inference::grpc::DESCRIPTORS,
    admin_operations: &[
        "modelsAdd",
        "modelsAlias",
        "modelsCanary",
        "modelsDelete",
        "modelsDeploy",
        "modelsLoad",
        "modelsRollback",
        "modelsSet",
        "modelsShadow",
        "modelsUnload",
    ],
    ..Manifest::new(&SERVICE)
};

const GROUP: GroupSpec = GroupSpec {
    name: "models",
    title: "the model store",
    kind: StateKind::Tables,
    files: "tables",
    lazy_since: Some(12),
    remedy: "Restore a backup, or move `groups/models` and `replica/group-models` out of the data directory and add the models again",
};

const CACHE_BYTES: u64 = 8 << 20;

impl Launcher for ModelsConfig {
    fn validate(&self, _node: &NodeSettings) -> Result<(), ConfigError> {
        ModelsConfig::validate(self)
    }

    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        Box::pin(async move {
            if self.enabled {
                start(self, context);
            }
            Ok(())
        })
    }
}

fn start(section: &ModelsConfig, context: &mut StartContext) {
    let services = || Services::new().with(Models);
    let (group, mut local) = context.add_table_group(&GROUP, CACHE_BYTES, services);

    let mut runtimes: Vec<Arc<dyn Runtime>> = context.setup.resources.remove().unwrap_or_default();
    // Only the simulator adds a runtime in this way.
    let simulated: Option<fn() -> Arc<dyn Runtime>> = context.setup.overrides.get();
    runtimes.extend(simulated.map(|create| create()));

    let server = Server::new(group, context.backend(), section.clone(), runtimes);
    context.services.push(server.clone());
    context.add_grpc(|grpc| with_grpc(grpc, &server));
    context.add_part(server.clone());
    context.spawn("models", async move {
        while let Some((_replica, changed)) = local.start().await {
            local.run_until_restart(server.run(changed)).await;
        }
    });
}
