//! The binary encoding of logged predictions and training samples.

use bytes::Bytes;
use holdfast_tensor::{Data, DataType, Tensor};
use serde::{Deserialize, Serialize};

/// Raw-encoded tensors, in signature order.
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

    /// Decodes the tensors. Returns an empty list if the bytes are corrupt.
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

    /// Returns the size of the first tensor's first dimension.
    pub fn rows(&self) -> usize {
        let first = self.0.first().and_then(|(_, shape, _)| shape.first());
        first.copied().unwrap_or(1)
    }
}

/// One prediction.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// The sequence number among its writer's predictions.
    pub number: u64,
    /// Nanoseconds since the Unix epoch.
    pub time: u64,
    pub version: u64,
    /// The client's request id.
    pub request: String,
    pub inputs: Packed,
    pub outputs: Packed,
    /// For a shadow run, the version that served the client and its outputs.
    pub beside: Option<(u64, Packed)>,
}

impl Entry {
    pub fn append_to(&self, page: &mut Vec<u8>) {
        postcard::to_extend(self, page).expect("a vector takes what is written");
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
