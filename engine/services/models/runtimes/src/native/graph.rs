//! Looks up the inferred types and shapes of nodes, for rten's rewrites and checks.

use holdfast_onnx::{Fact, File, Node};
use holdfast_tensor::{DataType, ModelError};
use std::collections::BTreeMap;

pub(super) struct Facts<'a> {
    values: BTreeMap<&'a str, Fact>,
    pub opset: i64,
}

impl<'a> Facts<'a> {
    pub fn of(file: &'a File<'a>) -> Result<Facts<'a>, ModelError> {
        let values = file.facts()?;
        let opset = file.opset;
        Ok(Facts { values, opset })
    }

    pub fn input(&self, node: &Node, at: usize) -> Option<&Fact> {
        self.values.get(*node.inputs.get(at)?)
    }

    pub fn datatype(&self, node: &Node, at: usize) -> Option<DataType> {
        self.input(node, at)?.datatype
    }

    pub fn shape(&self, node: &Node, at: usize) -> Option<&[Option<i64>]> {
        self.input(node, at)?.shape.as_deref()
    }

    pub fn rank(&self, node: &Node, at: usize) -> Option<usize> {
        Some(self.shape(node, at)?.len())
    }

    pub fn output_type(&self, node: &Node) -> Option<DataType> {
        self.values.get(*node.outputs.first()?)?.datatype
    }

    /// Whether a node's first output depends on the elements of the model's inputs.
    pub fn is_data(&self, node: &Node) -> bool {
        let output = node.outputs.first().and_then(|name| self.values.get(*name));
        output.is_none_or(|fact| fact.is_data)
    }

    /// Whether a node can turn inputs that fit 32 bits into an INT64 that does not.
    pub fn may_overflow(&self, node: &Node) -> bool {
        let can_grow = match node.operator {
            "Add" | "Sub" | "Sum" | "Mul" | "Pow" | "MatMul" | "CumSum" => true,
            "ReduceSum" | "ReduceL1" | "ReduceSumSquare" | "ReduceProd" => true,
            "Cast" | "CastLike" => self.datatype(node, 0).is_some_and(DataType::is_float),
            _ => false,
        };
        can_grow
            && !node.inputs.is_empty()
            && self.output_type(node) == Some(DataType::I64)
            && self.is_data(node)
    }

    /// Returns the window sizes of a convolution or pool.
    fn kernel(&self, node: &Node) -> Option<Vec<Option<i64>>> {
        if node.has("kernel_shape") {
            Some(
                node.ints("kernel_shape")
                    .ok()?
                    .into_iter()
                    .map(Some)
                    .collect(),
            )
        } else {
            Some(self.shape(node, 1)?.get(2..)?.to_vec())
        }
    }

    /// Returns the number of spatial dimensions of a convolution or pool.
    pub fn window_rank(&self, node: &Node) -> Option<usize> {
        let strides = || node.ints("strides").ok().filter(|all| !all.is_empty());
        (self.kernel(node).map(|kernel| kernel.len())).or_else(|| Some(strides()?.len()))
    }

    /// Returns the pads that `SAME_LOWER` stands for, if the node uses it and they are the same for all inputs.
    pub fn lower_pads(&self, node: &Node) -> Option<Vec<i64>> {
        if node.text("auto_pad") != Some(b"SAME_LOWER") || node.operator == "ConvTranspose" {
            return None;
        }
        let strides = node.ints("strides").ok()?;
        let dilations = node.ints("dilations").ok()?;
        let total = |(at, size): (usize, Option<i64>)| {
            let stride = *strides.get(at).unwrap_or(&1);
            let dilation = *dilations.get(at).unwrap_or(&1);
            let reach = size?.checked_sub(1)?.checked_mul(dilation)?;
            let unused = match stride {
                1 => 0,
                _ => ((*self.shape(node, 0)?.get(at + 2)?)? - 1).checked_rem(stride)?,
            };
            Some(reach.saturating_sub(unused).max(0))
        };
        let totals: Vec<i64> = self
            .kernel(node)?
            .into_iter()
            .enumerate()
            .map(total)
            .collect::<Option<_>>()?;
        let before = totals.iter().map(|all| all - all / 2);
        let after = totals.iter().map(|all| all / 2);
        Some(before.chain(after).collect())
    }
}
