//! The bytes of a prediction in the log, and of a training sample.

use bytes::Bytes;
use holdfast_tensor::{Data, DataType, Tensor};
use serde::{Deserialize, Serialize};

/// Tensors in the order of a signature, in their raw form.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Packed(Vec<(DataType, Vec<usize>, Bytes)>);

impl Packed {
    pub fn of(tensors: &[Tensor]) -> Packed {
        let pack = |tensor: &Tensor| {
            let mut raw = Vec::with_capacity(tensor.data().raw_len());
            tensor.data().write_raw(&mut raw);
            (tensor.datatype(), tensor.shape().to_vec(), raw.into())
        };
        Packed(tensors.iter().map(pack).collect())
    }

    /// Returns the tensors, or none at all if the bytes are damaged.
    pub fn tensors(&self) -> Vec<Tensor> {
        let unpack = |(datatype, shape, raw): &(_, Vec<usize>, Bytes)| {
            Tensor::new(shape.clone(), Data::from_raw(*datatype, raw)?).ok()
        };
        self.0
            .iter()
            .map(unpack)
            .collect::<Option<_>>()
            .unwrap_or_default()
    }

    pub fn bytes(&self) -> usize {
        self.0.iter().map(|(.., raw)| raw.len()).sum()
    }

    /// The size of the first tensor's first dimension.
    pub fn rows(&self) -> usize {
        let first = self.0.first().and_then(|(_, shape, _)| shape.first());
        first.copied().unwrap_or(1)
    }
}

/// One prediction.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// Counts the predictions of its writer.
    pub number: u64,
    /// Nanoseconds since 1970.
    pub time: u64,
    pub version: u64,
    /// The id that the client gave its request.
    pub request: String,
    pub inputs: Packed,
    pub outputs: Packed,
    /// For the run of a shadow: the version that has answered the client, and its outputs.
    pub beside: Option<(u64, Packed)>,
}

impl Entry {
    pub fn append_to(&self, page: &mut Vec<u8>) {
        postcard::to_io(self, page).expect("a vector takes what is written");
    }

    /// Reads the entries of a page, in the order in which they were written.
    pub fn all(mut page: &[u8]) -> impl Iterator<Item = Entry> {
        std::iter::from_fn(move || {
            let entry;
            (entry, page) = postcard::take_from_bytes(page).ok()?;
            Some(entry)
        })
    }
}
