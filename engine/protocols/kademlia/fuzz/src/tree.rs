//! Bencode as a tree that tests can mutate and compare.

use holdfast_kademlia::bencode::{Raw, Value};

/// A value. Integers are kept as digits because their size is unbounded. Dictionary entries keep their original order.
#[derive(Clone, Debug, PartialEq)]
pub enum Tree {
    /// The digits of an integer.
    Integer(String),
    /// A string.
    Bytes(Vec<u8>),
    /// A list.
    List(Vec<Tree>),
    /// A dictionary.
    Dictionary(Vec<(Vec<u8>, Tree)>),
}

impl Tree {
    /// Converts a value to a tree.
    pub fn of(value: Value<'_>) -> Tree {
        match value {
            Value::Integer(integer) => {
                Tree::Integer(String::from_utf8_lossy(integer.digits()).into_owned())
            }
            Value::Bytes(bytes) => Tree::Bytes(bytes.to_vec()),
            Value::List(raw) => {
                let mut decoder = raw.decoder();
                decoder.list().expect("it is a list");
                let next = || decoder.element().expect("it is well-formed").map(Tree::of);
                Tree::List(std::iter::from_fn(next).collect())
            }
            Value::Dictionary(raw) => {
                let mut decoder = raw.decoder();
                decoder.dictionary().expect("it is a dictionary");
                let next = || {
                    let key = decoder.key().expect("it is well-formed")?;
                    let value = decoder.value().expect("it is well-formed");
                    Some((key.to_vec(), Tree::of(value)))
                };
                Tree::Dictionary(std::iter::from_fn(next).collect())
            }
        }
    }

    /// Parses exactly one value into a tree.
    pub fn parse(bytes: &[u8]) -> Option<Tree> {
        let raw = Raw::parse(bytes).ok()?;
        raw.decoder().value().ok().map(Tree::of)
    }

    /// Encodes the tree verbatim, even if invalid, without using the crate's encoder.
    pub fn write(&self, out: &mut Vec<u8>) {
        let string = |out: &mut Vec<u8>, bytes: &[u8]| {
            out.extend_from_slice(format!("{}:", bytes.len()).as_bytes());
            out.extend_from_slice(bytes);
        };
        match self {
            Tree::Integer(digits) => out.extend_from_slice(format!("i{digits}e").as_bytes()),
            Tree::Bytes(bytes) => string(out, bytes),
            Tree::List(items) => {
                out.push(b'l');
                items.iter().for_each(|item| item.write(out));
                out.push(b'e');
            }
            Tree::Dictionary(entries) => {
                out.push(b'd');
                for (key, value) in entries {
                    string(out, key);
                    value.write(out);
                }
                out.push(b'e');
            }
        }
    }
}
