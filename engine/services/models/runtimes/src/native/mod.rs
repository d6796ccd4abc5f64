//! The built-in runtime.

mod depthwise;
mod forms;
mod graph;
mod rewrite;
mod values;

use crate::{guard::guarded, operator::MissingOperator, pool::IdlePool};
use depthwise::{Cut, Depthwise};
use graph::Facts;
use holdfast_onnx::{Description, File, Node, Writer, describe};
use holdfast_tensor::{Failed, Model, ModelError, Runtime, Signature, Spec, Tensor};
use rten::{
    LoadError, LoadErrorKind, ModelOptions, NodeId, RunOptions, ThreadPool, Value, ValueOrView,
};
use rten_tensor::AsView as _;
use std::sync::Arc;

const NAME: &str = "rten";

/// Runs neural networks with the rten crate, which needs no external library.
///
/// rten computes INT64 and BOOL as 32-bit integers, and FP64 and FP16 as 32-bit floats. A run fails if an input or an
/// integer result does not fit, and [`Runtime::check`] rejects models that need FP64. It supports neither strings nor
/// the `ai.onnx.ml` operators.
pub struct Rten {
    pools: Arc<Pools>,
}

/// The thread pools shared by all models. rten never computes on the caller's thread, so each concurrent run gets its
/// own pool.
struct Pools {
    threads: usize,
    idle: IdlePool<Arc<ThreadPool>>,
}

impl Rten {
    /// Creates a runtime that uses up to `threads` threads per run, and at least one. Threads start lazily.
    ///
    /// `threads` does not limit loading: rten prepares weights on all cores.
    pub fn new(threads: usize) -> Rten {
        let threads = threads.max(1);
        let idle = IdlePool::new(Vec::new());
        let pools = Arc::new(Pools { threads, idle });
        Rten { pools }
    }

    fn prepare(&self, file: &[u8], description: &Description) -> Result<Network, ModelError> {
        let file = File::read(file)?;
        let facts = Facts::of(&file)?;
        let mut cuts = Vec::new();
        let may_cut = depthwise::allows_cuts(&file);
        let outputs = description.signature.outputs.iter();
        let mut outputs = outputs.map(|spec| spec.name.clone()).collect();
        let built = self.build(&file, &facts, description, &mut |node, out| {
            may_cut
                && Cut::of(node, &facts, &mut outputs, out)
                    .map(|cut| cuts.push(cut))
                    .is_some()
        });
        if cuts.is_empty() {
            return built;
        }

        let staged = built.ok().and_then(|network| {
            let stages = cuts.iter().map(|cut| cut.resolve(&network.model));
            let stages = stages.collect::<Option<_>>()?;
            Some(Network { stages, ..network })
        });
        // If some weights are not constant or the file is invalid, rten gets the whole graph.
        staged.map_or_else(
            || self.build(&file, &facts, description, &mut |_, _| false),
            Ok,
        )
    }

    /// Loads the graph without the nodes for which `cut` returns true.
    fn build(
        &self,
        file: &File,
        facts: &Facts,
        description: &Description,
        cut: &mut dyn FnMut(&Node, &mut Writer) -> bool,
    ) -> Result<Network, ModelError> {
        let mut watched = Vec::new();
        let file = file.rewrite(&mut |node, out| {
            if facts.may_overflow(node) && !out.is_subgraph() {
                let title = format!("node {} ({})", node.title(), node.operator);
                watched.push((rewrite::watch_magnitude(node, out), title));
            }
            cut(node, out) || rewrite::replace(node, facts, out).is_some()
        })?;
        let (magnitudes, watched): (Vec<_>, _) = watched.into_iter().unzip();

        let mut options = ModelOptions::with_all_ops();
        let model = options.prepack_weights(true).load(file);
        let model = model.map_err(|error| load_error(&error, description))?;
        let signature = description.signature.clone();
        let nodes = |specs: &[Spec]| -> Result<Vec<NodeId>, ModelError> {
            specs.iter().map(|spec| node(&model, spec)).collect()
        };
        Ok(Network {
            inputs: nodes(&signature.inputs)?,
            outputs: [nodes(&signature.outputs)?, nodes(&magnitudes)?].concat(),
            watched,
            stages: Vec::new(),
            model,
            signature,
            pools: self.pools.clone(),
        })
    }
}

impl Runtime for Rten {
    fn name(&self) -> &'static str {
        NAME
    }

    fn load(&self, file: &[u8]) -> Result<Box<dyn Model>, ModelError> {
        let description = describe(file)?;
        let network = guarded(NAME, ModelError::Unsupported, || {
            self.prepare(file, &description)
        })?;
        Ok(Box::new(network))
    }

    fn check(&self, file: &[u8]) -> Result<(), ModelError> {
        forms::check(&File::read(file)?)
    }
}

/// Returns whether the current thread belongs to rten. A panic there reaches the caller as an error, so a panic hook
/// need not abort the process.
pub fn is_on_own_thread() -> bool {
    let thread = std::thread::current();
    thread.name().is_some_and(|name| name.starts_with("rten-"))
}

/// Finds an input or output. Fails if rten does not support its type.
fn node(model: &rten::Model, spec: &Spec) -> Result<NodeId, ModelError> {
    if !values::is_supported(spec.datatype) {
        let name = &spec.name;
        let datatype = spec.datatype;
        let reason = format!("`{name}` has the type {datatype}, which rten does not support");
        return Err(ModelError::Unsupported(reason));
    }
    let node = model.find_node(&spec.name);
    node.ok_or_else(|| ModelError::Malformed(format!("the graph has no value `{}`", spec.name)))
}

fn load_error(error: &LoadError, description: &Description) -> ModelError {
    let reason = error.to_string();
    let operator = missing_operator(error, &reason)
        .and_then(|missing_operator| missing_operator.to_error(description));
    operator.unwrap_or(match error.kind() {
        LoadErrorKind::ParseError
        | LoadErrorKind::ShapeInferenceFailed
        | LoadErrorKind::UnknownFileType
        | LoadErrorKind::FormatNotEnabled => ModelError::Malformed(reason),
        _ => ModelError::Unsupported(reason),
    })
}

/// Parses "domain/Name operator not supported" or "not enabled". rten reports the operator only in its message.
fn missing_operator<'a>(error: &'a LoadError, reason: &'a str) -> Option<MissingOperator<'a>> {
    let (before, _) = reason.rsplit_once(" operator not ")?;
    let operator = before.rsplit(' ').next()?;
    let (domain, name) = operator.rsplit_once('/').unwrap_or(("", operator));
    let node = error.node().unwrap_or_default();
    Some(MissingOperator { domain, name, node })
}

struct Network {
    model: rten::Model,
    signature: Signature,
    inputs: Vec<NodeId>,
    /// The outputs of the signature, then the largest result of each watched node.
    outputs: Vec<NodeId>,
    /// The nodes whose integer results may overflow.
    watched: Vec<String>,
    /// The convolutions that have been cut out of the model, in the order of the graph.
    stages: Vec<Depthwise>,
    pools: Arc<Pools>,
}

impl Network {
    fn run_stages(
        &self,
        mut values: Vec<(NodeId, ValueOrView<'_>)>,
        options: &RunOptions,
    ) -> Result<Vec<Value>, Failed> {
        let failed = |error: rten::RunError| Failed(error.to_string());
        for (number, stage) in self.stages.iter().enumerate() {
            let later = self.stages[number..].iter().map(|stage| stage.input);
            let mut needed = Vec::from_iter(later.chain(self.outputs.iter().copied()));
            needed.sort_unstable();
            needed.dedup();
            // This computes what it can, and returns the values that the rest of the graph reads.
            let computed = self
                .model
                .partial_run(values, &needed, Some(options.clone()));
            let mut computed = computed.map_err(failed)?;

            let input = computed.iter().find(|(node, _)| *node == stage.input);
            let (_, input) = input.ok_or_else(|| Failed("a convolution has no input".into()))?;
            computed.push((stage.output, stage.run(input)?));
            values = Vec::from_iter(
                computed
                    .into_iter()
                    .map(|(node, value)| (node, value.into())),
            );
        }
        let results = self.model.run(values, &self.outputs, Some(options.clone()));
        results.map_err(failed)
    }

    fn compute(&self, inputs: &[Tensor], pool: Arc<ThreadPool>) -> Result<Vec<Tensor>, Failed> {
        let feeds = self.inputs.iter().zip(&self.signature.inputs).zip(inputs);
        let feeds = feeds
            .map(|((node, spec), tensor)| Ok((*node, values::input(spec, tensor)?)))
            .collect::<Result<_, Failed>>()?;
        let options = RunOptions::default().with_thread_pool(Some(pool.clone()));
        // All stages run in the pool, so that they need no further changes of thread.
        let mut results = pool.run(|| self.run_stages(feeds, &options))?;
        let magnitudes = results.split_off(self.signature.outputs.len());
        for (magnitude, node) in magnitudes.into_iter().zip(&self.watched) {
            if matches!(magnitude, Value::FloatTensor(all) if all.iter().any(|value| *value >= i32::MAX as f32))
            {
                return Err(Failed(format!(
                    "a result of {node} does not fit the 32 bits that rten uses for INT64"
                )));
            }
        }
        (self.signature.outputs.iter().zip(results))
            .map(|(spec, value)| values::output(spec, value))
            .collect()
    }
}

impl Model for Network {
    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn run(&self, inputs: &[Tensor]) -> Result<Vec<Tensor>, Failed> {
        let Pools { threads, idle } = &*self.pools;
        idle.lend(
            || Ok(Arc::new(ThreadPool::with_num_threads(*threads))),
            |pool| guarded(NAME, Failed, || self.compute(inputs, pool.clone())),
        )
    }
}
