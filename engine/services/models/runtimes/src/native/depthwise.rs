//! Depthwise convolutions, in which each channel has its own filter.
//!
//! rten computes them without vector instructions, which takes more than half of the time of a MobileNet. It has no
//! custom operators, so each one is cut out of the graph: its input becomes an output, and its output an input.

use super::graph::Facts;
use holdfast_onnx::{File, Node, Writer};
use holdfast_tensor::{DataType, Failed, Spec};
use rten::{NodeId, Value};
use rten_tensor::{AsView as _, Layout as _, Tensor};
use std::collections::BTreeSet;

/// The number of results that are summed together. They fit in vector registers.
const LANES: usize = 16;
/// The maximum stride, dilation and padding. Larger ones would waste memory here, and are left to rten.
const MAX_STEP: i64 = 8;

/// Returns whether a graph can run in stages. rten does not run an operator early if its result may vary.
pub(super) fn allows_cuts(file: &File) -> bool {
    const UNSTAGED: [&str; 7] = [
        "Random",
        "Bernoulli",
        "Multinomial",
        "Dropout",
        "If",
        "Loop",
        "Scan",
    ];
    let is_unstaged = |node: &&Node| UNSTAGED.iter().any(|name| node.operator.starts_with(name));
    !file.graph.all_nodes().iter().any(is_unstaged)
}

/// The attributes of a convolution, for the height and then the width.
#[derive(Clone, Copy)]
struct Window {
    strides: [usize; 2],
    dilations: [usize; 2],
    /// Those before the image, and then those after it.
    pads: [usize; 4],
}

/// A convolution that has been cut out of the graph.
pub(super) struct Cut {
    /// The names of the image, the filters and the bias, if there is one.
    inputs: Vec<String>,
    output: String,
    window: Window,
}

impl Cut {
    /// Cuts a node out of the graph, or returns `None` without writing if it is not such a convolution.
    /// `outputs` has the names of the graph's outputs, which rten requires to be unique.
    pub fn of(
        node: &Node,
        facts: &Facts,
        outputs: &mut BTreeSet<String>,
        out: &mut Writer,
    ) -> Option<Cut> {
        let is_depthwise = node.domain.is_empty()
            && node.operator == "Conv"
            && matches!(facts.shape(node, 1)?, [Some(channels @ 2..), Some(1), _, _] if node.int("group") == Some(*channels))
            && matches!(node.text("auto_pad"), None | Some(b"NOTSET"))
            && facts.datatype(node, 0) == Some(DataType::F32)
            && facts.input(node, 0)?.is_data
            && !facts.input(node, 1)?.is_data;
        is_depthwise.then_some(())?;
        let inputs = node.inputs.iter().filter(|name| !name.is_empty());
        let cut = Cut {
            inputs: inputs.map(|name| (*name).to_owned()).collect(),
            output: (*node.outputs.first()?).to_owned(),
            window: Window {
                strides: steps(node, "strides", 1)?,
                dilations: steps(node, "dilations", 1)?,
                pads: steps(node, "pads", 0)?,
            },
        };

        let spec = |name: &String| Spec {
            name: name.clone(),
            datatype: DataType::F32,
            shape: None,
            labels: Vec::new(),
        };
        for name in &cut.inputs {
            if outputs.insert(name.clone()) {
                out.output(&spec(name));
            }
        }
        out.input(&spec(&cut.output));
        Some(cut)
    }

    /// Finds the convolution's values in the loaded model. Returns `None` unless its weights are valid constants.
    pub fn resolve(&self, model: &rten::Model) -> Option<Depthwise> {
        let nodes = self.inputs.iter().map(|name| model.find_node(name));
        let nodes = nodes.collect::<Option<Vec<_>>>()?;
        let weights = model.run(Vec::new(), &nodes[1..], None).ok()?;
        let (filters, bias) = match &weights[..] {
            [Value::FloatTensor(filters)] => (filters, None),
            [Value::FloatTensor(filters), Value::FloatTensor(bias)] => (filters, Some(bias)),
            _ => return None,
        };
        let &[channels, 1, height @ (1..), width @ (1..)] = filters.shape() else {
            return None;
        };
        let bias = bias.map_or_else(|| vec![0.0; channels], |bias| bias.to_vec());
        (bias.len() == channels).then_some(Depthwise {
            input: nodes[0],
            output: model.find_node(&self.output)?,
            window: self.window,
            kernel: [height, width],
            filters: filters.to_vec(),
            bias,
        })
    }
}

/// Reads an attribute whose default is its smallest valid value.
fn steps<const N: usize>(node: &Node, name: &str, min: i64) -> Option<[usize; N]> {
    let all: [i64; N] = if node.has(name) {
        node.ints(name).ok()?.try_into().ok()?
    } else {
        [min; N]
    };
    let is_valid = all.iter().all(|step| (min..=MAX_STEP).contains(step));
    is_valid.then(|| all.map(|step| step as usize))
}

/// A convolution that runs between two stages of a model.
pub(super) struct Depthwise {
    pub input: NodeId,
    pub output: NodeId,
    window: Window,
    kernel: [usize; 2],
    filters: Vec<f32>,
    bias: Vec<f32>,
}

impl Depthwise {
    /// Convolves a batch of images.
    ///
    /// Each channel is padded, and split into one plane for each position within the strides. Every filter weight then
    /// applies to consecutive elements of one plane, across its rows, so even a small image fills the vectors.
    pub fn run(&self, images: &Value) -> Result<Value, Failed> {
        let Window {
            strides,
            dilations,
            pads,
        } = self.window;
        let mismatch = || {
            let shape = images.shape().to_vec();
            Failed(format!(
                "a depthwise convolution does not fit its input of shape {shape:?}"
            ))
        };
        let Value::FloatTensor(images) = images else {
            return Err(mismatch());
        };
        let &[count, channels, height @ (1..), width @ (1..)] = images.shape() else {
            return Err(mismatch());
        };
        let padded = [height + pads[0] + pads[2], width + pads[1] + pads[3]];
        let reach = [0, 1].map(|axis| (self.kernel[axis] - 1) * dilations[axis] + 1);
        if channels != self.bias.len() || padded[0] < reach[0] || padded[1] < reach[1] {
            return Err(mismatch());
        }

        let [rows, columns] = [0, 1].map(|axis| (padded[axis] - reach[axis]) / strides[axis] + 1);
        let [plane_rows, pitch] = [0, 1].map(|axis| padded[axis].div_ceil(strides[axis]));
        let plane = plane_rows * pitch;
        let offset = |row: usize, column: usize| {
            let number = row % strides[0] * strides[1] + column % strides[1];
            number * plane + row / strides[0] * pitch + column / strides[1]
        };
        let taps = (0..self.kernel[0]).flat_map(|row| {
            (0..self.kernel[1]).map(move |column| offset(row * dilations[0], column * dilations[1]))
        });
        let taps = Vec::from_iter(taps);
        // Where the image's first columns go, and with them every column that is a whole number of strides further.
        let phases = 0..strides[1].min(width);
        let starts = (0..height).flat_map(|row| {
            (phases.clone()).map(move |column| {
                (
                    row * width + column,
                    row,
                    offset(row + pads[0], column + pads[1]),
                )
            })
        });
        let starts = Vec::from_iter(starts);

        // The sums between the rows, and after the last one, are computed and dropped.
        let mut planes = vec![0.0; strides[0] * strides[1] * plane + pitch + LANES];
        let mut sums = vec![0.0; (rows * pitch).next_multiple_of(LANES)];
        let mut results = Vec::with_capacity(count * channels * rows * columns);
        let filters = self.filters.chunks(taps.len()).zip(&self.bias).cycle();
        for (image, (filter, bias)) in images.to_slice().chunks(height * width).zip(filters) {
            for (from, row, to) in &starts {
                let pixels = &image[*from..(row + 1) * width];
                if strides[1] == 1 {
                    planes[*to..][..width].copy_from_slice(pixels);
                } else {
                    let pixels = pixels.iter().step_by(strides[1]);
                    planes[*to..]
                        .iter_mut()
                        .zip(pixels)
                        .for_each(|(to, from)| *to = *from);
                }
            }
            convolve(&planes, &taps, filter, *bias, &mut sums);
            for row in sums.chunks(pitch).take(rows) {
                results.extend_from_slice(&row[..columns]);
            }
        }
        Ok(Tensor::from_data(&[count, channels, rows, columns], results).into())
    }
}

/// Sets each sum to the bias plus the weighted elements of `planes` at its own index plus each tap.
fn convolve(planes: &[f32], taps: &[usize], filter: &[f32], bias: f32, sums: &mut [f32]) {
    for (number, chunk) in sums.as_chunks_mut::<LANES>().0.iter_mut().enumerate() {
        let planes = &planes[number * LANES..];
        let mut lanes = [bias; LANES];
        for (tap, weight) in taps.iter().zip(filter) {
            let inputs: &[f32; LANES] = planes[*tap..].first_chunk().expect("planes are padded");
            for (sum, input) in lanes.iter_mut().zip(inputs) {
                *sum += weight * input;
            }
        }
        *chunk = lanes;
    }
}
