//! Provides the neural network runtimes for model serving.

use holdfast_api::launch::{LaunchError, Launcher, Setup, Step};
use holdfast_models::ModelsConfig;
use holdfast_tensor::Runtime;
use std::sync::Arc;

pub(crate) struct Runtimes<'a>(pub &'a ModelsConfig);

impl Launcher for Runtimes<'_> {
    fn load<'a>(&'a self, setup: &'a mut Setup) -> Step<'a> {
        let loaded = runtimes(self.0).map(|runtimes| setup.resources.insert(runtimes));
        Box::pin(std::future::ready(loaded))
    }
}

/// Returns the error for an ONNX Runtime library that cannot be used.
fn unusable(reason: &str) -> LaunchError {
    LaunchError::service(format!("models.onnxruntime: {reason}"))
}

#[cfg(feature = "neural")]
fn runtimes(section: &ModelsConfig) -> Result<Vec<Arc<dyn Runtime>>, LaunchError> {
    use holdfast_runtimes::{OnnxRuntime, Rten, TextRuntime};

    let mut runtimes: Vec<Arc<dyn Runtime>> = Vec::new();
    if let Some(library) = section.onnxruntime.as_ref().filter(|_| section.enabled) {
        let runtime =
            OnnxRuntime::open(library, section.threads).map_err(|reason| unusable(&reason))?;
        runtimes.push(Arc::new(runtime));
    }
    runtimes.push(Arc::new(Rten::new(section.threads)));

    let for_text = TextRuntime::for_each(&runtimes);
    runtimes.extend(for_text);
    Ok(runtimes)
}

#[cfg(not(feature = "neural"))]
fn runtimes(section: &ModelsConfig) -> Result<Vec<Arc<dyn Runtime>>, LaunchError> {
    match section.onnxruntime {
        Some(_) => Err(unusable(
            "this program was built without the feature `neural`",
        )),
        None => Ok(Vec::new()),
    }
}
