//! The layout of fields in tantivy's schema.

use crate::{Field, Kind};
use holdfast_lucene::Number;
use tantivy::{
    TantivyDocument,
    schema::{
        self, FAST, IndexRecordOption, STORED, Schema, TextFieldIndexing, TextOptions, Value,
    },
    tokenizer::{Token, TokenStream, Tokenizer},
};

/// The id and the source of a document, and its routing if it has one.
pub(crate) const STORED_FIELD: schema::Field = schema::Field::from_field_id(0);
/// The version of the index that added a document.
pub(crate) const VERSION: schema::Field = schema::Field::from_field_id(1);
/// The number of times that a document was written.
pub(crate) const REVISION: schema::Field = schema::Field::from_field_id(2);
/// The name of [`Unpack`].
pub(super) const UNPACK: &str = "unpack";

pub(crate) fn routing(stored: &TantivyDocument) -> Option<String> {
    let value = stored.get_all(STORED_FIELD).nth(2)?;
    String::from_utf8(value.as_bytes()?.to_vec()).ok()
}

/// Returns the tantivy field for the terms of a slot. Keyword terms are also stored as a column.
pub(crate) fn terms(slot: usize) -> schema::Field {
    schema::Field::from_field_id(3 + 2 * slot as u32)
}

/// Returns the tantivy field for the numbers of a slot, or for its text lengths.
pub(crate) fn column(slot: usize) -> schema::Field {
    schema::Field::from_field_id(4 + 2 * slot as u32)
}

/// Returns the name of a tantivy field, which is its number.
pub(super) fn name(field: schema::Field) -> String {
    field.field_id().to_string()
}

pub(crate) fn schema(fields: &[Field]) -> Schema {
    let mut schema = Schema::builder();
    schema.add_bytes_field(&name(STORED_FIELD), STORED);
    schema.add_u64_field(&name(VERSION), FAST);
    schema.add_u64_field(&name(REVISION), FAST);
    let indexed = |indexing| TextOptions::default().set_indexing_options(indexing);
    let text = indexed(
        TextFieldIndexing::default()
            .set_tokenizer(UNPACK)
            .set_index_option(IndexRecordOption::WithFreqsAndPositions),
    );
    let raw = indexed(
        TextFieldIndexing::default()
            .set_tokenizer("raw")
            .set_fieldnorms(false),
    );
    for field in fields {
        let (of_terms, of_column): (_, schema::NumericOptions) = match field.kind {
            Kind::Text => (text.clone(), FAST.into()),
            Kind::Keyword if field.slot > 0 => (raw.clone().set_fast("raw"), ().into()),
            Kind::Keyword | Kind::Completion => (raw.clone(), ().into()),
            _ => (TextOptions::default(), FAST.into()),
        };
        schema.add_text_field(&name(terms(field.slot)), of_terms);
        schema.add_u64_field(&name(column(field.slot)), of_column);
    }
    schema.build()
}

/// Maps a number to an integer, preserving order.
pub(crate) fn code(number: Number) -> u64 {
    match number {
        Number::Whole(integer) => tantivy::i64_to_u64(integer),
        Number::Real(real) => tantivy::f64_to_u64(real),
    }
}

/// Analysed terms packed into one string. Each is prefixed by two characters that encode its length and its position
/// increment.
pub(crate) struct Terms {
    pub packed: String,
    pub count: u64,
    position: u32,
}

impl Terms {
    pub fn with_capacity(text_bytes: usize) -> Terms {
        Terms {
            packed: String::with_capacity(text_bytes * 5 / 4),
            count: 0,
            position: 0,
        }
    }

    #[inline]
    pub fn push(&mut self, term: &str, position: u32) {
        for number in [term.len() as u32, position - self.position] {
            self.packed
                .push(char::from_u32(number).unwrap_or(char::MAX));
        }
        self.packed.push_str(term);
        self.count += 1;
        self.position = position;
    }
}

/// A tokenizer that passes [`Terms`] to tantivy.
#[derive(Clone, Default)]
pub(super) struct Unpack(Token);

pub(super) struct Unpacking<'a>(&'a mut Token, &'a str);

impl Tokenizer for Unpack {
    type TokenStream<'a> = Unpacking<'a>;

    fn token_stream<'a>(&'a mut self, packed: &'a str) -> Unpacking<'a> {
        self.0.position = 0;
        Unpacking(&mut self.0, packed)
    }
}

impl TokenStream for Unpacking<'_> {
    fn advance(&mut self) -> bool {
        let mut packed = self.1.chars();
        let (Some(length), Some(distance)) = (packed.next(), packed.next()) else {
            return false;
        };
        let (term, rest) = packed.as_str().split_at(length as usize);
        self.0.text.clear();
        self.0.text.push_str(term);
        self.0.position += distance as usize;
        self.1 = rest;
        true
    }

    fn token(&self) -> &Token {
        self.0
    }

    fn token_mut(&mut self) -> &mut Token {
        self.0
    }
}
