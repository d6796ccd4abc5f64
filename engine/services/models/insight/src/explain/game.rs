//! Runs the model, in batches, on mixtures of the explained row and a background row.

use super::target::Target;
use holdfast_tensor::{Data, Model, Tensor};

/// The maximum number of rows per batch.
const MOST_ROWS: usize = 1024;

/// The maximum size of a batch's inputs and outputs, in bytes.
const MOST_BYTES: usize = 4 << 20;

/// A feature that can affect the prediction, as the index of its input and its index within a row of that input.
pub(super) type Player = (usize, usize);

/// Returns, in order, the features in which the row differs from any of the given background rows.
pub(super) fn players(row: &[Tensor], background: &[Tensor], rows: &[usize]) -> Vec<Player> {
    let mut players = Vec::new();
    for (input, (one, many)) in row.iter().zip(background).enumerate() {
        let width = one.row_len();
        for at in 0..width {
            let differs = |row: &usize| match (one.data(), many.data()) {
                (Data::Bytes(one), Data::Bytes(many)) => one[at] != many[row * width + at],
                (one, many) => one.show(at) != many.show(row * width + at),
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
    most_rows: usize,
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
            most_rows: if takes_batches { MOST_ROWS } else { 1 },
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
    ) -> Result<(), String> {
        let present = self
            .players
            .iter()
            .enumerate()
            .filter(|(player, _)| is_present(*player));
        let mut present = present.map(|(_, place)| *place).peekable();
        for (input, to) in self.batch.iter_mut().enumerate() {
            let (one, many) = (self.row[input].data(), self.background[input].data());
            let (start, mut done) = (background_row * one.len(), 0);
            while let Some((_, at)) = present.next_if(|place| place.0 == input) {
                to.extend_from(many, start + done..start + at);
                to.extend_from(one, at..at + 1);
                done = at + 1;
            }
            to.extend_from(many, start + done..start + one.len());
            self.bytes += match to {
                Data::Bytes(texts) => texts.iter().rev().take(one.len()).map(Vec::len).sum(),
                _ => one.raw_len(),
            };
        }
        self.rows += 1;
        self.bytes += self.target.row_bytes;
        if self.rows == self.most_rows || self.bytes >= MOST_BYTES {
            self.run()?;
        }
        Ok(())
    }

    /// Returns the target's value for every row, in the order in which they were added.
    pub fn finish(mut self) -> Result<Vec<f64>, String> {
        if self.rows > 0 {
            self.run()?;
        }
        Ok(self.values)
    }

    fn run(&mut self) -> Result<(), String> {
        let mut inputs = Vec::new();
        for (data, one) in self.batch.iter_mut().zip(self.row) {
            let data = std::mem::replace(data, Data::zeros(one.datatype(), 0));
            let shape = [&[self.rows], one.row_shape()].concat();
            inputs.push(Tensor::new(shape, data).map_err(|mismatch| mismatch.0)?);
        }
        let outputs = (self.model.run(&inputs))
            .map_err(|failed| format!("the model failed on background values: {failed}"))?;
        self.values.extend(self.target.read(&outputs, self.rows)?);
        (self.rows, self.bytes) = (0, 0);
        Ok(())
    }
}
