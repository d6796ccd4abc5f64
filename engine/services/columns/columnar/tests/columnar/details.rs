//! The encoding of table definitions.

use holdfast_columnar::{Column, Schema};
use holdfast_sql::{Field, Subtype, Type, Value};

type WithoutDetails = (Vec<Column>, Vec<u32>, i64, u32);

#[test]
fn earlier_versions_read_a_definition_unless_it_has_details() {
    let mut schema = Schema::default();
    schema
        .add(Field::new("a", Type::Text), None, Value::Null)
        .unwrap();
    let plain: WithoutDetails = (schema.columns.clone(), Vec::new(), schema.history, 1);
    let bytes = postcard::to_vec(&plain).unwrap();
    assert_eq!(postcard::to_vec(&schema).unwrap(), bytes);
    assert_eq!(postcard::from_bytes::<Schema>(&bytes).unwrap(), schema);

    schema
        .details
        .change_column(1, |column| column.subtype = Subtype::Varchar(3));
    let bytes = postcard::to_vec(&(&schema, 7)).unwrap();
    assert_eq!(
        postcard::from_bytes::<(Schema, i32)>(&bytes).unwrap(),
        (schema, 7)
    );
    assert!(postcard::from_bytes::<WithoutDetails>(&bytes).is_err());
}

#[test]
fn a_partition_key_is_encoded_after_the_other_details() {
    let mut schema = Schema::default();
    schema.details.replacing = Some(None);
    let details = postcard::to_vec(&schema.details).unwrap();

    schema.details.partition_by = Some("day".into());
    assert_eq!(postcard::to_vec(&schema.details).unwrap(), details);
    let bytes = postcard::to_vec(&(&schema, 7)).unwrap();
    assert_eq!(
        postcard::from_bytes::<(Schema, i32)>(&bytes).unwrap(),
        (schema, 7)
    );
}
