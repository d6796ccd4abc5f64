//! The exact runtime and its loaded models.

use crate::{
    budget::{self, Budget, RunError},
    describe,
    file::File,
    plan::{self, Plan},
    settings::Settings,
    values,
};
use fearless_simd::Level;
use holdfast_tensor::{Data, Failed, Model, ModelError, Runtime, Signature, Spec, Tensor};

/// The maximum number of input elements generated for a trial run at load time.
const MAX_TRIAL_ELEMENTS: usize = 1 << 20;
/// The input element count used to compute the budget for loading and for each trial run.
const LOAD_ELEMENTS: usize = 4;

/// A runtime whose results are bit-identical on every machine and in any batch.
#[derive(Clone, Copy, Debug, Default)]
pub struct Exact;

impl Runtime for Exact {
    fn name(&self) -> &'static str {
        "exact"
    }

    fn is_exact(&self) -> bool {
        true
    }

    fn load(&self, bytes: &[u8]) -> Result<Box<dyn Model>, ModelError> {
        let file = File::read(bytes)?;
        plan::check_operators(&file.graph)?;
        let mut signature = describe::signature(&file.graph)?;
        let settings = Settings {
            opset: file.opset,
            level: Level::new(),
        };
        let types: Vec<_> = signature.inputs.iter().map(|spec| spec.datatype).collect();
        let budget = Budget::new(bytes.len(), LOAD_ELEMENTS);
        let plan = Plan::new(&file.graph, &types, settings, &budget)?;
        for (spec, datatype) in signature.outputs.iter_mut().zip(plan.types()) {
            spec.datatype = datatype;
        }
        let mut model = Loaded {
            signature,
            plan,
            file_bytes: bytes.len(),
        };
        model.try_out()?;
        Ok(Box::new(model))
    }
}

struct Loaded {
    signature: Signature,
    plan: Plan,
    file_bytes: usize,
}

impl Loaded {
    /// Returns zero-filled inputs, if the signature fixes every dimension except the row count.
    fn zeros(&self, rows: usize) -> Option<Vec<Tensor>> {
        let mut remaining = MAX_TRIAL_ELEMENTS;
        let zeros = |spec: &Spec| {
            let sizes = spec.shape.as_ref()?.iter().enumerate();
            let size =
                |(at, size): (_, &i64)| (usize::try_from(*size).ok()).or((at == 0).then_some(rows));
            let shape: Vec<usize> = sizes.map(size).collect::<Option<_>>()?;
            let count = budget::count(&shape).ok()?;
            remaining = remaining.checked_sub(count)?;
            Tensor::new(shape, Data::zeros(spec.datatype, count)).ok()
        };
        self.signature.inputs.iter().map(zeros).collect()
    }

    /// Runs the model on a few rows of zeros, to reject models whose shapes never match and to correct the output
    /// shapes.
    fn try_out(&mut self) -> Result<(), ModelError> {
        let run = |rows| {
            let budget = Budget::new(self.file_bytes, LOAD_ELEMENTS);
            Some(self.plan.run(&self.zeros(rows)?, &budget))
        };
        // A run on zeros is inconclusive if an input may be a shape or an axis.
        let is_table = |spec: &Spec| spec.shape.as_ref().is_some_and(|shape| shape.len() > 1);
        match (run(2), run(3)) {
            (Some(Ok(two)), Some(Ok(three))) => {
                let is_conclusive = self.signature.inputs.iter().all(is_table);
                for (spec, (two, three)) in self
                    .signature
                    .outputs
                    .iter_mut()
                    .zip(two.iter().zip(&three))
                {
                    let fits = spec.fits(two.shape()) && spec.fits(three.shape());
                    let lacks_rows = spec.has_rows() && three.rows() == 1;
                    if is_conclusive && (!fits || lacks_rows || spec.shape.is_none()) {
                        spec.shape = common_shape(two.shape(), three.shape());
                    }
                }
            }
            (Some(Err(RunError::Shape(_))), Some(Err(RunError::Shape(_))))
                if self.signature.inputs.iter().all(is_table) =>
            {
                if let Some(Err(RunError::Shape(reason))) = run(1) {
                    let reason =
                        format!("the model fails on inputs of the declared shapes: {reason}");
                    return Err(ModelError::Unsupported(reason));
                }
            }
            _ => {}
        }
        Ok(())
    }
}

/// Returns the most specific shape declaration that matches both shapes.
fn common_shape(a: &[usize], b: &[usize]) -> Option<Vec<i64>> {
    let size = |(a, b): (&usize, &usize)| if a == b { *a as i64 } else { -1 };
    (a.len() == b.len()).then(|| a.iter().zip(b).map(size).collect())
}

impl Model for Loaded {
    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn run(&self, inputs: &[Tensor]) -> Result<Vec<Tensor>, Failed> {
        Ok(self.run_with_warning(inputs)?.0)
    }

    fn run_with_warning(&self, inputs: &[Tensor]) -> Result<(Vec<Tensor>, Option<String>), Failed> {
        let planned = self.signature.inputs.iter().map(|spec| spec.datatype);
        if !planned.eq(inputs.iter().map(Tensor::datatype)) {
            return Err(Failed("the inputs do not match the signature".into()));
        }
        let run = || -> Result<_, RunError> {
            let sizes = inputs.iter().map(|input| budget::count(input.shape()));
            let budget = Budget::new(self.file_bytes, sizes.sum::<Result<usize, _>>()? + 1);
            let outputs = self.plan.run(inputs, &budget)?;
            let outputs = outputs
                .into_iter()
                .map(values::canonical)
                .collect::<Result<_, _>>()?;
            let unknown = budget.unknown_category.get();
            Ok((
                outputs,
                unknown.map(|value| format!("the model does not know the category `{value}`")),
            ))
        };
        run().map_err(|error| Failed(error.text()))
    }

    fn cost(&self) -> Option<u64> {
        Some(self.plan.cost as u64)
    }
}
