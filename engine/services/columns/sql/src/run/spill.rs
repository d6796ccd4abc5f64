//! Moves rows to temporary files when memory is scarce.

use super::{
    columns::eval_all,
    context::{BATCH_ROWS, Context},
    memory::{Reservation, check_rows},
    step::{Input, Step},
};
use crate::{
    Array, Batch, Bitmap, Builder, ErrorKind, Result, Scratch, Type,
    expr::{Expr, Var},
    hash::hash,
    value::ordered_bits,
};
use polars_arrow::array::PrimitiveArray;
use std::{
    collections::VecDeque,
    ops::Range,
    sync::{Arc, Mutex},
};
use xxhash_rust::xxh3::xxh3_64;

/// The number of partitions into which rows are divided at once.
const PARTITIONS: usize = 16;
/// How often a partition is divided again. Rows with the same key cannot be separated.
pub(super) const MAX_LEVELS: u64 = 4;

/// A temporary file that holds several runs.
#[derive(Clone)]
pub(super) struct SpillFile(Arc<Mutex<(Scratch, u64)>>);

/// A sequence of batches in a temporary file, each with its location and checksum.
pub(super) struct Run {
    file: SpillFile,
    blocks: VecDeque<(Range<u64>, u64)>,
}

impl SpillFile {
    pub fn create(context: &mut Context<'_>) -> Option<SpillFile> {
        Some(SpillFile(Arc::new(Mutex::new((
            context.files.create_scratch()?,
            0,
        )))))
    }

    pub fn run(&self) -> Run {
        Run {
            file: self.clone(),
            blocks: VecDeque::new(),
        }
    }
}

impl Run {
    pub fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    pub fn write(&mut self, batch: &Batch, context: &mut Context<'_>) -> Result<()> {
        let bytes = encode(batch);
        let (file, length) = &mut *self.file.0.lock().expect("a panic ends the query");
        context.files.write_scratch(file, &bytes)?;
        self.blocks
            .push_back((*length..*length + bytes.len() as u64, xxh3_64(&bytes)));
        *length += bytes.len() as u64;
        Ok(())
    }

    /// Reads the next batch, as it was written.
    pub fn read(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        if self.is_empty() {
            return Ok(None);
        }
        let batch = self.read_at(0, context)?;
        self.blocks.pop_front();
        Ok(Some(batch))
    }

    /// Reads one of the remaining batches, and leaves it in the run.
    pub fn read_at(&self, index: usize, context: &mut Context<'_>) -> Result<Batch> {
        let (range, checksum) = self.blocks[index].clone();
        let (file, _) = &*self.file.0.lock().expect("a panic ends the query");
        let bytes = context.files.read_scratch(file, range)?;
        if xxh3_64(&bytes) != checksum {
            return Err(ErrorKind::Storage.because("a temporary file of the query is corrupt"));
        }
        Ok(decode(&bytes))
    }

    pub fn into_input(self, columns: &[Var]) -> Input {
        Input {
            step: Box::new(self),
            columns: columns.to_vec(),
        }
    }
}

impl Step for Run {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        let mut batches = Vec::new();
        let mut rows = 0;
        while rows < BATCH_ROWS / 2
            && let Some(batch) = self.read(context)?
        {
            rows += batch.rows;
            batches.push(batch);
        }
        Ok((!batches.is_empty()).then(|| Batch::concat(batches)))
    }
}

/// Rows that are divided by the hash of their keys.
pub(super) struct Partitions {
    pub runs: Vec<Run>,
    /// The number of times that the rows have been divided before.
    level: u64,
}

impl Partitions {
    pub fn new(file: &SpillFile, level: u64) -> Partitions {
        Partitions {
            runs: (0..PARTITIONS).map(|_| file.run()).collect(),
            level,
        }
    }

    pub fn add(&mut self, batch: &Batch, keys: &[Array], context: &mut Context<'_>) -> Result<()> {
        let rows = divide(keys, batch.rows, self.level + 1, PARTITIONS);
        let mut filled = self
            .runs
            .iter_mut()
            .zip(rows)
            .filter(|(_, rows)| !rows.is_empty());
        filled.try_for_each(|(run, rows)| run.write(&batch.take(&rows), context))
    }
}

/// Divides rows into `count` lists by the hash of their keys.
pub(super) fn divide(keys: &[Array], rows: usize, seed: u64, count: usize) -> Vec<Vec<u32>> {
    let mut hashes = vec![seed; rows];
    for key in keys {
        let hashes = hashes.iter_mut();
        match key {
            Array::Int(numbers) if key.validity().is_none() => hashes
                .zip(numbers.values().iter())
                .for_each(|(all, number)| *all = hash(&[*all, *number as u64])),
            _ => hashes
                .enumerate()
                .for_each(|(row, all)| *all = hash(&[*all, word(key, row)])),
        }
    }

    let mut lists = vec![Vec::new(); count];
    for (hash, row) in hashes.into_iter().zip(0..) {
        lists[((hash >> 32) as u32 % count as u32) as usize].push(row);
    }
    lists
}

/// Returns a word that is the same for equal values.
fn word(array: &Array, row: usize) -> u64 {
    match array {
        _ if array.is_null(row) => 0,
        Array::Bool(array) => array.value(row).into(),
        Array::Int(array) => array.value(row) as u64,
        Array::Wide(array) => array.value(row) as u64 ^ (array.value(row) >> 64) as u64,
        Array::Float(array) => ordered_bits(array.value(row)),
        Array::Text(array) => xxh3_64(array.value(row)),
    }
}

fn encode(batch: &Batch) -> Vec<u8> {
    let mut out = (batch.rows as u32).to_le_bytes().to_vec();
    for column in &batch.columns {
        out.push(column.validity().is_some().into());
        out.extend(column.validity().into_iter().flatten().map(u8::from));
        match column {
            Array::Bool(array) => {
                out.extend([0].into_iter().chain(array.values().iter().map(u8::from)))
            }
            Array::Int(array) => out.extend(
                [1].into_iter()
                    .chain(array.values().iter().flat_map(|value| value.to_le_bytes())),
            ),
            Array::Wide(array) => out.extend(
                [2].into_iter()
                    .chain(array.values().iter().flat_map(|value| value.to_le_bytes())),
            ),
            Array::Float(array) => out.extend(
                [3].into_iter()
                    .chain(array.values().iter().flat_map(|value| value.to_le_bytes())),
            ),
            Array::Text(array) => {
                out.push(4);
                for text in array.values_iter() {
                    out.extend((text.len() as u32).to_le_bytes());
                    out.extend_from_slice(text);
                }
            }
        }
    }
    out
}

/// Decodes a batch whose checksum is valid.
fn decode(mut bytes: &[u8]) -> Batch {
    fn take<'b>(bytes: &mut &'b [u8], length: usize) -> &'b [u8] {
        bytes.split_off(..length).expect("the batch is complete")
    }
    fn numbers<const N: usize, T>(
        bytes: &mut &[u8],
        count: usize,
        number: fn([u8; N]) -> T,
    ) -> Vec<T> {
        take(bytes, count * N)
            .as_chunks()
            .0
            .iter()
            .copied()
            .map(number)
            .collect()
    }
    let length = |bytes: &mut &[u8]| {
        u32::from_le_bytes(take(bytes, 4).try_into().expect("it has four bytes")) as usize
    };

    let bytes = &mut bytes;
    let rows = length(bytes);
    let mut columns = Vec::new();
    let bitmap =
        |bytes: &mut &[u8]| -> Bitmap { crate::bits(take(bytes, rows), |byte| *byte == 1) };
    while !bytes.is_empty() {
        let validity = (take(bytes, 1) == [1]).then(|| bitmap(bytes));
        let array = match take(bytes, 1)[0] {
            0 => Array::bools(bitmap(bytes)),
            1 => Array::ints(numbers(bytes, rows, i64::from_le_bytes)),
            2 => Array::Wide(PrimitiveArray::from_vec(numbers(
                bytes,
                rows,
                i128::from_le_bytes,
            ))),
            3 => Array::Float(PrimitiveArray::from_vec(numbers(
                bytes,
                rows,
                f64::from_le_bytes,
            ))),
            _ => {
                let mut texts = Builder::new(Type::Bytes);
                for _ in 0..rows {
                    let length = length(bytes);
                    texts.push_text(take(bytes, length));
                }
                texts.finish()
            }
        };
        columns.push(array.with_validity(validity));
    }
    Batch { rows, columns }
}

impl Input {
    /// Reads all rows into memory.
    pub fn collect(
        &mut self,
        context: &mut Context<'_>,
        memory: &mut Reservation,
        bytes_per_row: usize,
    ) -> Result<Batch> {
        let (batches, _) = self.read_all(context, memory, bytes_per_row, false)?;
        Ok(Batch::concat(batches))
    }

    /// Reads rows into memory. If `may_spill`, stops once memory is scarce, and returns a file for all rows.
    pub fn read_all(
        &mut self,
        context: &mut Context<'_>,
        memory: &mut Reservation,
        bytes_per_row: usize,
        may_spill: bool,
    ) -> Result<(Vec<Batch>, Option<SpillFile>)> {
        let mut batches = vec![self.empty()];
        let mut rows = 0;
        while let Some(batch) = self.next(context)? {
            rows += batch.rows;
            check_rows(rows)?;
            memory.grow(context.budget, batch.size() + batch.rows * bytes_per_row)?;
            batches.push(batch.compact());
            if may_spill
                && memory.should_spill(context.budget)
                && let Some(file) = SpillFile::create(context)
            {
                return Ok((batches, Some(file)));
            }
        }
        Ok((batches, None))
    }

    /// Divides some batches, and then the remaining rows, by the hash of their keys.
    pub fn partition(
        &mut self,
        batches: Vec<Batch>,
        keys: &[Expr],
        mut partitions: Partitions,
        context: &mut Context<'_>,
    ) -> Result<Vec<Input>> {
        let mut batches = batches.into_iter();
        while let Some(batch) = batches
            .next()
            .map_or_else(|| self.next(context), |batch| Ok(Some(batch)))?
        {
            partitions.add(&batch, &eval_all(keys, &batch)?, context)?;
        }
        Ok(partitions
            .runs
            .into_iter()
            .map(|run| run.into_input(&self.columns))
            .collect())
    }
}
