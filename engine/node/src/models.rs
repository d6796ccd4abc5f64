//! Model serving at a node, in a Raft group that the first model founds.

use crate::{NodeError, api::Api, config::NodeConfig, services::MODELS_GROUP};
use holdfast_api::Planted;
use holdfast_cluster::{groups::Starter, table_group::TableGroup};
use holdfast_host::TaskHandle;
use holdfast_models::{Models, ModelsSection, Server, Settings, with_grpc};
use holdfast_onnx::Exact;
use holdfast_tables::Services;
use holdfast_tensor::Runtime;
use std::sync::Arc;

/// Returns the runtimes for neural networks.
#[cfg(feature = "neural")]
pub(crate) fn runtimes(section: &ModelsSection) -> Result<Vec<Arc<dyn Runtime>>, NodeError> {
    use holdfast_runtimes::{OnnxRuntime, Rten};
    let mut all: Vec<Arc<dyn Runtime>> = vec![Arc::new(Rten::new(section.threads))];
    if let Some(library) = section.onnxruntime.as_ref().filter(|_| section.enabled) {
        all.insert(
            0,
            Arc::new(OnnxRuntime::open(library, section.threads).map_err(NodeError::Models)?),
        );
    }
    Ok(all)
}

#[cfg(not(feature = "neural"))]
pub(crate) fn runtimes(section: &ModelsSection) -> Result<Vec<Arc<dyn Runtime>>, NodeError> {
    match section.onnxruntime {
        Some(_) => Err(NodeError::Models(
            "this program was built without the feature `neural`".to_owned(),
        )),
        None => Ok(Vec::new()),
    }
}

/// Adds model serving to the operations of a node. Returns the task that runs it, unless it is off.
pub(crate) fn start(
    api: Api,
    config: &NodeConfig,
    starter: &Starter,
    runtimes: Vec<Arc<dyn Runtime>>,
    planted: &Planted,
) -> (Api, Option<TaskHandle>) {
    if !config.models.enabled {
        return (api, None);
    }
    let mutant = planted.get();
    let group = TableGroup {
        name: MODELS_GROUP,
        title: "the store of models",
        remedy: "Restore a backup, or move `groups/models` out of the data folder and add the models again",
        since: 12,
        cache_bytes: 8 << 20,
        services: Arc::new(move || Services::new().with(Models { mutant })),
    };
    let (group, started) = group.start(starter);
    let settings = Settings {
        section: config.models.clone(),
        runtimes,
        exact: Exact {
            mutant: planted.get(),
        },
        mutant,
    };
    let server = Server::new(group, api.backend(), settings);
    api.register(server.clone());
    let own = server.clone();
    let task = starter.host.spawn("models", async move {
        if let Some(tables) = started.await {
            own.run(tables.changed()).await;
        }
    });
    (
        api.adding_grpc(|grpc| with_grpc(grpc, &server))
            .with_part(server),
        Some(task),
    )
}
