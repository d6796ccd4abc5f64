//! Depthwise convolutions, which run outside rten, compared with the formula.

use crate::files::{field, input, model, node, number, output};
use crate::runtimes;
use holdfast_tensor::{Data, DataType, Tensor};

const IMAGES: usize = 2;
const CHANNELS: usize = 3;

fn ints(name: &str, values: &[usize]) -> Vec<u8> {
    let values = values.iter().flat_map(|value| number(8, *value as u64));
    field(
        5,
        [field(1, name), values.collect(), number(20, 7)].concat(),
    )
}

/// Small whole numbers, whose sums are exact in any order.
fn numbers(count: usize) -> Vec<f32> {
    (0..count).map(|at| (at * at % 7) as f32 - 3.0).collect()
}

fn weights(name: &str, shape: &[usize]) -> Vec<u8> {
    let sizes = shape.iter().flat_map(|size| number(1, *size as u64));
    let raw = numbers(shape.iter().product()).into_iter();
    let raw = Vec::from_iter(raw.flat_map(f32::to_le_bytes));
    field(
        5,
        [sizes.collect(), number(2, 1), field(8, name), field(9, raw)].concat(),
    )
}

#[derive(Clone, Copy, Debug)]
struct Layer {
    kernel: [usize; 2],
    strides: [usize; 2],
    dilations: [usize; 2],
    pads: [usize; 4],
}

impl Layer {
    fn node(&self, inputs: &[&str], output: &str) -> Vec<u8> {
        let group = [field(1, "group"), number(3, CHANNELS as u64), number(20, 2)];
        let attributes = [
            field(5, group.concat()),
            ints("strides", &self.strides),
            ints("dilations", &self.dilations),
            ints("pads", &self.pads),
        ];
        node(output, "Conv", inputs, output, &attributes.concat())
    }

    fn expected(&self, size: [usize; 2]) -> Tensor {
        let Layer {
            kernel,
            strides,
            dilations,
            pads,
        } = *self;
        let [rows, columns] = [0, 1].map(|axis| {
            let padded = size[axis] + pads[axis] + pads[axis + 2];
            (padded - (kernel[axis] - 1) * dilations[axis] - 1) / strides[axis] + 1
        });
        let images = numbers(IMAGES * CHANNELS * size[0] * size[1]);
        let filters = numbers(CHANNELS * kernel[0] * kernel[1]);
        let filters = filters.chunks(kernel[0] * kernel[1]).zip(numbers(CHANNELS));

        let mut sums = Vec::new();
        for (image, (filter, bias)) in images.chunks(size[0] * size[1]).zip(filters.cycle()) {
            for at in 0..rows * columns {
                let term = |(tap, weight): (usize, &f32)| {
                    let row = at / columns * strides[0] + tap / kernel[1] * dilations[0];
                    let column = at % columns * strides[1] + tap % kernel[1] * dilations[1];
                    let row = row.checked_sub(pads[0]).filter(|row| *row < size[0])?;
                    let column = column
                        .checked_sub(pads[1])
                        .filter(|column| *column < size[1])?;
                    Some(weight * image[row * size[1] + column])
                };
                sums.push(bias + filter.iter().enumerate().filter_map(term).sum::<f32>());
            }
        }
        Tensor::new(vec![IMAGES, CHANNELS, rows, columns], Data::F32(sums)).unwrap()
    }
}

fn images(channels: usize, [height, width]: [usize; 2]) -> Tensor {
    let data = Data::F32(numbers(IMAGES * channels * height * width));
    Tensor::new(vec![IMAGES, channels, height, width], data).unwrap()
}

fn file(layer: &Layer, nodes: &[Vec<u8>]) -> Vec<u8> {
    model(&[
        nodes.concat(),
        weights("w", &[CHANNELS, 1, layer.kernel[0], layer.kernel[1]]),
        weights("b", &[CHANNELS]),
        input("x", DataType::F32, 4),
        output("y", DataType::F32, 4),
    ])
}

#[test]
fn all_strides_dilations_and_pads_follow_the_formula() {
    for (kernel, strides, dilations, pads) in [
        ([3, 3], [1, 1], [1, 1], [1, 1, 1, 1]),
        ([5, 5], [2, 2], [1, 1], [2, 2, 2, 2]),
        ([3, 3], [2, 2], [1, 1], [0, 0, 1, 1]),
        ([1, 4], [3, 2], [1, 2], [0, 5, 2, 1]),
        ([2, 1], [1, 7], [3, 1], [3, 0, 0, 0]),
    ] {
        let layer = Layer {
            kernel,
            strides,
            dilations,
            pads,
        };
        for runtime in runtimes() {
            let file = file(&layer, &[layer.node(&["x", "w", "b"], "y")]);
            let model = runtime.load(&file).unwrap();
            for size in [[2, 2], [7, 7], [6, 19]] {
                let actual = model.run(&[images(CHANNELS, size)]).unwrap();
                assert_eq!(actual, [layer.expected(size)], "{layer:?} on {size:?}");
            }
            let error = model.run(&[images(CHANNELS + 1, [7, 7])]).unwrap_err();
            // The message shows which kernel ran.
            let is_own_kernel = error.to_string().contains("a depthwise convolution");
            assert_eq!(is_own_kernel, runtime.name() == "rten", "{error}");
        }
    }
}

#[test]
fn values_stay_available_across_convolutions() {
    let layer = Layer {
        kernel: [3, 3],
        strides: [1, 1],
        dilations: [1, 1],
        pads: [1; 4],
    };
    // `same` equals x and `none` is zero, but both pass through earlier convolutions.
    let nodes = [
        node("n", "Neg", &["x"], "n", &[]),
        layer.node(&["n", "w"], "a"),
        layer.node(&["x", "w"], "c"),
        layer.node(&["a", "w"], "aa"),
        layer.node(&["c", "w"], "cc"),
        layer.node(&["c", "w"], "unused"),
        node("zero", "Add", &["aa", "cc"], "zero", &[]),
        node("same", "Add", &["zero", "x"], "same", &[]),
        layer.node(&["same", "w", "b"], "d"),
        node("none", "Add", &["n", "same"], "none", &[]),
        node("y", "Sub", &["d", "none"], "y", &[]),
    ];
    for runtime in runtimes() {
        let model = runtime.load(&file(&layer, &nodes)).unwrap();
        let actual = model.run(&[images(CHANNELS, [5, 4])]).unwrap();
        assert_eq!(actual, [layer.expected([5, 4])]);
    }
}
