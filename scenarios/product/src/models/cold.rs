//! A runtime that reveals a missing warm-up. Computation takes no simulated time, so a model's first run is marked instead
//! of being slow.

use holdfast_onnx::Exact;
use holdfast_tensor::{Data, Failed, Model, ModelError, Runtime, Signature, Tensor};
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

pub(super) const NAME: &str = "cold";
/// Replaces the last output, the tags, in a first run.
const FIRST_RUN: f32 = -1.0;

pub(super) fn runtime() -> Arc<dyn Runtime> {
    Arc::new(ColdRuntime)
}

/// Returns whether these outputs come from the first run of a loaded model.
pub(super) fn is_first_run(outputs: &[Tensor]) -> bool {
    matches!(outputs.last().map(Tensor::data), Some(Data::F32(tags)) if tags.contains(&FIRST_RUN))
}

struct ColdRuntime;

impl Runtime for ColdRuntime {
    fn name(&self) -> &'static str {
        NAME
    }

    fn is_exact(&self) -> bool {
        true
    }

    fn load(&self, file: &[u8]) -> Result<Box<dyn Model>, ModelError> {
        let _correct = holdfast_planted::select(None);
        Ok(Box::new(ColdModel {
            exact: Exact.load(file)?,
            has_run: AtomicBool::new(false),
        }))
    }
}

struct ColdModel {
    exact: Box<dyn Model>,
    has_run: AtomicBool,
}

impl Model for ColdModel {
    fn signature(&self) -> &Signature {
        self.exact.signature()
    }

    fn run(&self, inputs: &[Tensor]) -> Result<Vec<Tensor>, Failed> {
        let _correct = holdfast_planted::select(None);
        let mut outputs = self.exact.run(inputs)?;
        if !self.has_run.swap(true, Ordering::Relaxed)
            && let Some(tags) = outputs.last_mut()
        {
            let rows = tags.shape()[0];
            let marked = Tensor::new(vec![rows], Data::F32(vec![FIRST_RUN; rows]));
            *tags = marked.expect("the shape fits");
        }
        Ok(outputs)
    }

    fn cost(&self) -> Option<u64> {
        self.exact.cost()
    }
}
