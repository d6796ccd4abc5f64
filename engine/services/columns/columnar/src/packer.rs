use crate::{Schema, Sizes, file::encode};
use holdfast_sql::{Batch, Result, order::sorted_order};
use std::sync::Arc;

/// Encodes the rows of a large insert as sorted files. The node that receives the insert does this once, for all
/// replicas.
#[derive(Debug)]
pub struct Packer {
    schema: Arc<Schema>,
    sizes: Sizes,
    batches: Vec<Batch>,
    size: usize,
}

impl Packer {
    /// Creates a packer for rows that have all columns of a table.
    pub fn new(schema: Arc<Schema>, sizes: Sizes) -> Packer {
        Packer {
            schema,
            sizes,
            batches: Vec::new(),
            size: 0,
        }
    }

    /// Returns the memory used by the buffered rows.
    pub fn size(&self) -> usize {
        self.size
    }

    /// Adds rows. Returns a file once enough rows are buffered.
    pub fn push(&mut self, batch: Batch) -> Result<Option<Vec<u8>>> {
        self.size += batch.size();
        self.batches.push(batch);
        if self.size < self.sizes.part_bytes {
            Ok(None)
        } else {
            self.file()
        }
    }

    /// Takes the buffered rows.
    pub fn rows(&mut self) -> Option<Batch> {
        self.size = 0;
        Some(std::mem::take(&mut self.batches))
            .filter(|batches| !batches.is_empty())
            .map(Batch::concat)
            .filter(|batch| batch.rows > 0)
    }

    /// Takes the buffered rows, encoded as a file.
    pub fn file(&mut self) -> Result<Option<Vec<u8>>> {
        let ids: Vec<u32> = self.schema.columns.iter().map(|column| column.id).collect();
        self.rows()
            .map(|batch| sorted_file(&ids, &batch, &self.schema.sort_by, self.sizes))
            .transpose()
    }
}

/// Writes a file whose rows are sorted by the columns with these ids.
pub(crate) fn sorted_file(
    ids: &[u32],
    batch: &Batch,
    sort_by: &[u32],
    sizes: Sizes,
) -> Result<Vec<u8>> {
    let keys: Vec<_> = sort_by
        .iter()
        .filter_map(|key| Some(batch.columns[ids.iter().position(|id| id == key)?].clone()))
        .collect();
    let order = (!keys.is_empty())
        .then(|| sorted_order(keys, batch.rows))
        .filter(|order| !order.is_sorted());
    encode(ids, batch, order.as_deref(), sizes.group_rows)
}
