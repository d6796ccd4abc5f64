//! Deprecated aliases for released names.
#![allow(deprecated, missing_docs)]

use crate::{ModelsConfig, Mutant, Server, server::ServerOptions};
use holdfast_api::{Backend, LateGroup};
use holdfast_onnx::Exact;
use holdfast_tensor::Runtime;
use std::{path::PathBuf, sync::Arc, time::Duration};

holdfast_api::released_config! {
    #[deprecated(note = "use `ModelsConfig`")]
    ModelsSection => ModelsConfig {
        enabled: bool,
        file_bytes: u64,
        request_bytes: u64,
        timeout: Duration,
        threads: usize,
        onnxruntime: Option<PathBuf>,
        part_bytes: usize,
        load_time: Duration,
    }
}

impl ModelsSection {
    pub fn fault(&self) -> Option<String> {
        ModelsConfig::from(self.clone()).fault()
    }
}

#[deprecated(note = "start the service with `ModelsConfig`, which is its launcher")]
pub struct Settings {
    pub section: ModelsSection,
    pub runtimes: Vec<Arc<dyn Runtime>>,
    pub exact: Exact,
    pub mutant: Option<Mutant>,
}

impl Server {
    #[doc(hidden)]
    #[deprecated(note = "start the service with `ModelsConfig`, which is its launcher")]
    pub fn new(group: LateGroup, backend: Arc<Backend>, settings: Settings) -> Arc<Server> {
        let options = ServerOptions {
            section: settings.section.into(),
            runtimes: settings.runtimes,
            exact: settings.exact,
            mutant: settings.mutant,
            switch_mutant: None,
        };
        Server::with_options(group, backend, options)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `warnings`")]
    pub fn troubles(&self) -> Vec<String> {
        self.warnings()
    }
}
