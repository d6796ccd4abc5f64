//! The decoder of `DELTA_BINARY_PACKED` pages.

use holdfast_columnar::differences::decode;
use polars_arrow::array::PrimitiveArray;
use polars_parquet::{parquet::page::Page, write::*};

/// The page that polars writes for these numbers.
fn page_of(numbers: &[i64]) -> Vec<u8> {
    let options = WriteOptions {
        statistics: StatisticsOptions::empty(),
        version: Version::V1,
        compression: CompressionOptions::Uncompressed,
        data_page_size: None,
    };
    let field = polars_arrow::datatypes::Field::new(
        "n".into(),
        polars_arrow::datatypes::ArrowDataType::Int64,
        false,
    );
    let array = PrimitiveArray::from_slice(numbers).boxed();
    let ty = to_parquet_type(&field).expect("it has a type");
    let columns = array_to_columns(array, ty, options, &[Encoding::DeltaBinaryPacked]);
    match columns.expect("they are written").remove(0).next() {
        Some(Ok(Page::Data(page))) => page.buffer().to_vec(),
        _ => panic!("there is no page"),
    }
}

#[test]
fn numbers_of_every_bit_width_round_trip() {
    for (width, count) in (0..62).flat_map(|width| [1, 2, 65, 257, 700].map(|n| (width, n))) {
        let number = |n: i64| (n.wrapping_mul(0x1e37_79b9_7f4a_7c15) & ((1 << width) - 1)) - 9;
        let numbers: Vec<i64> = (0..count).map(number).collect();
        let bytes = page_of(&numbers);
        assert_eq!(decode(&bytes, numbers.len() + 1), None);
        assert_eq!(decode(&bytes, numbers.len()), Some(numbers));
    }
}
