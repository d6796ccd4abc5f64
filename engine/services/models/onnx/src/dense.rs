//! Multiplication of `f32` rows by a weight matrix.
//!
//! Each output is a chain of correctly rounded multiply-adds in input order, followed by one addition of the bias.
//! Vectorization is across outputs and tiling across rows, so neither affects the result.

use crate::{
    budget::{Budget, RunError},
    settings::Settings,
    values,
};
use fearless_simd::{Simd, dispatch, f32x16, prelude::*};
use holdfast_planted::planted;
use holdfast_tensor::{Data, Tensor};
use std::ops::Range;

/// The number of outputs per panel.
const LANES: usize = 16;
/// The number of rows per block. Each block passes through all panels before the next, so that it stays in the cache.
const BLOCK_ROWS: usize = 64;

/// One value per output of a panel, aligned to a cache line.
#[derive(Clone, Copy)]
#[repr(align(64))]
struct Line([f32; LANES]);

/// Packed weights, with an optional bias and ReLU.
pub struct Dense {
    inputs: usize,
    outputs: usize,
    /// The panels in order, each with one line per input.
    weights: Vec<Line>,
    /// A line for each panel; empty if there is no bias.
    bias: Vec<Line>,
    is_rectified: bool,
    /// The minimum rank of the result. Broadcasting a bias can raise it above the input's rank.
    min_rank: usize,
    settings: Settings,
}

impl Dense {
    /// Packs the weights that `weight(input, output)` returns.
    pub fn new(
        (inputs, outputs): (usize, usize),
        weight: &dyn Fn(usize, usize) -> f32,
        settings: Settings,
        budget: &Budget,
    ) -> Result<Dense, RunError> {
        let panels = outputs.div_ceil(LANES);
        budget.reserve(&[panels, inputs, LANES])?;
        let mut weights = vec![Line([0.0; LANES]); panels * inputs];
        for (at, line) in weights.iter_mut().enumerate() {
            for (lane, output) in line.0.iter_mut().zip(at / inputs * LANES..outputs) {
                *lane = weight(at % inputs, output);
            }
        }
        Ok(Dense {
            inputs,
            outputs,
            weights,
            bias: Vec::new(),
            is_rectified: false,
            min_rank: 0,
            settings,
        })
    }

    /// Returns the number of inputs.
    pub fn inputs(&self) -> usize {
        self.inputs
    }

    /// Returns the estimated cost in nanoseconds per row.
    pub fn cost(&self) -> usize {
        self.weights.len()
    }

    /// Sets the bias, which has a value for each output.
    pub fn set_bias(&mut self, bias: &[f32]) {
        let line = |part: &[f32]| Line(std::array::from_fn(|at| *part.get(at).unwrap_or(&0.0)));
        self.bias = bias.chunks(LANES).map(line).collect();
    }

    /// Fuses the addition of a constant, if the constant is a single row and nothing has been fused yet.
    pub fn take_bias(&mut self, bias: &Tensor) -> Option<()> {
        let is_row = bias.shape().last() == Some(&self.outputs);
        match bias.data() {
            Data::F32(row) if is_row && row.len() == self.outputs => {
                (self.bias.is_empty() && !self.is_rectified).then(|| {
                    self.set_bias(row);
                    self.min_rank = bias.shape().len();
                })
            }
            _ => None,
        }
    }

    /// Fuses a ReLU.
    pub fn rectify(&mut self) {
        self.is_rectified = true;
    }

    /// Multiplies a tensor whose last dimension holds the inputs.
    pub fn apply(&self, x: &Tensor, budget: &Budget) -> Result<Tensor, RunError> {
        let shape = x.shape();
        let inputs = self.inputs;
        if shape.last() != Some(&inputs) {
            let reason = format!("shape {shape:?} does not match weights for {inputs} columns");
            return Err(RunError::Shape(reason));
        }
        let (mut shape, last) = (shape.to_vec(), shape.len() - 1);
        let rows = shape[..last].iter().product();
        shape[last] = self.outputs;
        while shape.len() < self.min_rank {
            shape.insert(0, 1);
        }
        let y = self.multiply(&values::singles(x.data()), rows, budget)?;
        values::tensor(shape, Data::F32(y))
    }

    /// Multiplies `rows` rows of inputs.
    pub fn multiply(&self, x: &[f32], rows: usize, budget: &Budget) -> Result<Vec<f32>, RunError> {
        budget.spend(rows, 1 + self.cost())?;
        let count = budget.reserve(&[rows, self.outputs])?;
        let panels = self.outputs.div_ceil(LANES);
        if rows > 1 && planted!("sum-depends-on-batch") {
            let mut y = vec![0.0; count];
            self.multiply_backwards(x, &mut y);
            return Ok(y);
        }
        // Tiles write whole lines, so rows are padded first and compacted afterwards.
        let mut lines = vec![[0.0; LANES]; budget.reserve(&[rows, panels, LANES])? / LANES];
        dispatch!(self.settings.level, simd => self.blocks(simd, x, &mut lines, rows));
        let mut y = lines.into_flattened();
        let padded = panels * LANES;
        if padded != self.outputs {
            for row in 1..rows {
                y.copy_within(
                    row * padded..row * padded + self.outputs,
                    row * self.outputs,
                );
            }
            y.truncate(count);
        }
        Ok(y)
    }

    fn multiply_backwards(&self, x: &[f32], y: &mut [f32]) {
        for (at, y) in y.iter_mut().enumerate() {
            let row = at / self.outputs;
            let output = at % self.outputs;
            let panel = output / LANES;
            let lane = output % LANES;
            for input in (0..self.inputs).rev() {
                let weight = self.weights[panel * self.inputs + input].0[lane];
                *y += x[row * self.inputs + input] * weight;
            }
            *y += self.bias.get(panel).map_or(0.0, |bias| bias.0[lane]);
            if self.is_rectified && *y < 0.0 {
                *y = 0.0;
            }
        }
    }

    /// Splits the result into the largest tiles whose accumulators fit in registers.
    #[inline(always)]
    fn blocks<S: Simd>(&self, simd: S, x: &[f32], y: &mut [[f32; LANES]], rows: usize) {
        let panels = self.outputs.div_ceil(LANES);
        let fours = panels / 4 * 4;
        for first in (0..rows).step_by(BLOCK_ROWS) {
            let block = first..rows.min(first + BLOCK_ROWS);
            let (left, right) = if S::f32s::LEN == LANES {
                (
                    self.tiles::<S, 4, 4>(simd, x, y, block.clone(), 0..fours),
                    self.tiles::<S, 8, 1>(simd, x, y, block, fours..panels),
                )
            } else {
                let rest = self.tiles::<S, 4, 1>(simd, x, y, block, 0..panels);
                (rest.clone(), rest)
            };
            self.tiles::<S, 1, 4>(simd, x, y, left, 0..fours);
            self.tiles::<S, 1, 1>(simd, x, y, right, fours..panels);
        }
    }

    /// Computes tiles of `R` rows and `P` panels, and returns the remaining rows.
    #[inline(always)]
    fn tiles<S: Simd, const R: usize, const P: usize>(
        &self,
        simd: S,
        x: &[f32],
        y: &mut [[f32; LANES]],
        rows: Range<usize>,
        panels: Range<usize>,
    ) -> Range<usize> {
        let end = rows.end - rows.len() % R;
        let width = self.outputs.div_ceil(LANES);
        for panel in panels.step_by(P) {
            for row in (rows.start..end).step_by(R) {
                let sums = self.tile::<S, R, P>(simd, &x[row * self.inputs..], panel);
                let sums = self.finish(simd, sums, panel);
                for (r, sums) in sums.iter().enumerate() {
                    let lines = &mut y[(row + r) * width + panel..][..P];
                    for p in 0..P {
                        lines[p] = sums[p].to_array();
                    }
                }
            }
        }
        end..rows.end
    }

    #[inline(always)]
    fn tile<S: Simd, const R: usize, const P: usize>(
        &self,
        simd: S,
        x: &[f32],
        panel: usize,
    ) -> [[f32x16<S>; P]; R] {
        let inputs = self.inputs;
        let mut rows = [&x[..inputs]; R];
        let mut panels = [&self.weights[..inputs]; P];
        for (r, row) in rows.iter_mut().enumerate() {
            *row = &x[r * inputs..][..inputs];
        }
        for (p, lines) in panels.iter_mut().enumerate() {
            *lines = &self.weights[(panel + p) * inputs..][..inputs];
        }
        let mut sums = [[f32x16::splat(simd, 0.0); P]; R];
        for input in 0..inputs {
            for p in 0..P {
                let weights = f32x16::load_array(simd, panels[p][input].0);
                for r in 0..R {
                    let value = f32x16::splat(simd, rows[r][input]);
                    sums[r][p] = simd.mul_add_precise_f32x16(value, weights, sums[r][p]);
                }
            }
        }
        sums
    }

    /// Applies the bias and the ReLU, if any.
    #[inline(always)]
    fn finish<S: Simd, const R: usize, const P: usize>(
        &self,
        simd: S,
        mut sums: [[f32x16<S>; P]; R],
        panel: usize,
    ) -> [[f32x16<S>; P]; R] {
        if let Some(bias) = self.bias.get(panel..panel + P) {
            for row in &mut sums {
                for p in 0..P {
                    row[p] += f32x16::load_array(simd, bias[p].0);
                }
            }
        }
        if self.is_rectified {
            let zero = f32x16::splat(simd, 0.0);
            for row in &mut sums {
                for sum in row {
                    *sum = sum.simd_lt(zero).select(zero, *sum);
                }
            }
        }
        sums
    }
}
