//! Runs the model, in batches, on mixtures of the explained row and a background row.

use super::{error::ExplainError, target::Target};
use holdfast_tensor::{Data, Model, Tensor};

/// The maximum number of rows per batch.
const MAX_ROWS: usize = 1024;

/// The maximum size of a batch's inputs and outputs, in bytes.
const MAX_BYTES: usize = 4 << 20;

/// A feature that can affect the prediction, as the index of its input and its index within a row of that input.
pub(super) type Player = (usize, usize);

/// Returns, in order, the features in which the row differs from any of the given background rows.
pub(super) fn players(row: &[Tensor], background: &[Tensor], rows: &[usize]) -> Vec<Player> {
    let mut players = Vec::new();
    for (input, (instance, reference)) in row.iter().zip(background).enumerate() {
        let width = instance.row_len();
        for at in 0..width {
            let differs = |row: &usize| match (instance.data(), reference.data()) {
                (Data::Bytes(instance), Data::Bytes(reference)) => {
                    instance[at] != reference[row * width + at]
                }
                (instance, reference) => instance.show(at) != reference.show(row * width + at),
            };
            if rows.iter().any(differs) {
                players.push((input, at));
            }
        }
    }
    players
}

/// Batches mixed rows and collects the target's value for each.
pub(super) struct Game<'a> {
    model: &'a dyn Model,
    target: &'a Target,
    row: &'a [Tensor],
    background: &'a [Tensor],
    players: &'a [Player],
    max_rows: usize,
    batch: Vec<Data>,
    rows: usize,
    bytes: usize,
    values: Vec<f64>,
}

impl<'a> Game<'a> {
    pub fn new(
        model: &'a dyn Model,
        target: &'a Target,
        row: &'a [Tensor],
        background: &'a [Tensor],
        players: &'a [Player],
    ) -> Self {
        let mut inputs = model.signature().inputs.iter();
        let takes_batches = inputs.all(|spec| spec.shape.is_none() || spec.has_rows());
        Game {
            model,
            target,
            row,
            background,
            players,
            max_rows: if takes_batches { MAX_ROWS } else { 1 },
            batch: row
                .iter()
                .map(|tensor| Data::zeros(tensor.datatype(), 0))
                .collect(),
            rows: 0,
            bytes: 0,
            values: Vec::new(),
        }
    }

    /// Adds a background row, with values from the explained row for the players where `is_present` holds.
    pub fn push(
        &mut self,
        background_row: usize,
        is_present: impl Fn(usize) -> bool,
    ) -> Result<(), ExplainError> {
        let present = self
            .players
            .iter()
            .enumerate()
            .filter(|(player, _)| is_present(*player));
        let mut present = present.map(|(_, feature)| *feature).peekable();
        for (input, to) in self.batch.iter_mut().enumerate() {
            let instance = self.row[input].data();
            let reference = self.background[input].data();
            let start = background_row * instance.len();
            let mut done = 0;
            while let Some((_, at)) = present.next_if(|feature| feature.0 == input) {
                to.extend_from(reference, start + done..start + at);
                to.extend_from(instance, at..at + 1);
                done = at + 1;
            }
            to.extend_from(reference, start + done..start + instance.len());
            self.bytes += match to {
                Data::Bytes(texts) => texts.iter().rev().take(instance.len()).map(Vec::len).sum(),
                _ => instance.raw_len(),
            };
        }
        self.rows += 1;
        self.bytes += self.target.row_bytes;
        if self.rows == self.max_rows || self.bytes >= MAX_BYTES {
            self.run()?;
        }
        Ok(())
    }

    /// Returns the target's value for every row, in the order in which they were added.
    pub fn finish(mut self) -> Result<Vec<f64>, ExplainError> {
        if self.rows > 0 {
            self.run()?;
        }
        Ok(self.values)
    }

    fn run(&mut self) -> Result<(), ExplainError> {
        let mut inputs = Vec::new();
        for (data, instance) in self.batch.iter_mut().zip(self.row) {
            let data = std::mem::replace(data, Data::zeros(instance.datatype(), 0));
            let shape = [&[self.rows], instance.row_shape()].concat();
            inputs.push(Tensor::new(shape, data)?);
        }
        let outputs = self
            .model
            .run(&inputs)
            .map_err(ExplainError::BackgroundFailed)?;
        self.values.extend(self.target.read(&outputs, self.rows)?);
        self.rows = 0;
        self.bytes = 0;
        Ok(())
    }
}
