//! The categories of a model's features.
//!
//! A model that was trained on a data frame splits on codes: the positions of the values in a column's list of
//! categories. Its matrix input takes those codes, as in its own library. Named columns have the values instead.

use crate::{Data, DataType, Mismatch, Signature, Spec};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The key of a model's [`Categories`] in the metadata of its file, as JSON.
pub const CATEGORIES_KEY: &str = "holdfast.categories";

/// The categorical features of a model.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelCategories")]
pub struct Categories {
    /// The features, in the order of the model's columns.
    pub features: Vec<Feature>,
    /// Whether an unknown category counts as a missing value, as in LightGBM. Otherwise it is an error, as in XGBoost.
    pub unknown_is_missing: bool,
}

/// A categorical feature.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelCategoricalFeature")]
pub struct Feature {
    /// The index of the feature's column.
    pub index: usize,
    /// The categories, in the order of their codes. Absent if the model file does not determine them.
    pub values: Option<Values>,
}

/// A list of categories.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelCategoryValues")]
#[serde(untagged)]
pub enum Values {
    /// Numbers. Booleans count as 0 and 1.
    Numbers(Vec<f64>),
    /// Strings, or the digits of integers that a float cannot hold.
    Names(Vec<String>),
}

impl Categories {
    /// Returns one input for each column of the model's matrix, or `None` if it has no categories or no column names.
    pub fn column_inputs(&self, signature: &Signature, columns: &[String]) -> Option<Vec<Spec>> {
        let [matrix] = &signature.inputs[..] else {
            return None;
        };
        if self.features.is_empty() || !matrix.fits(&[1, columns.len()]) {
            return None;
        }

        let column = |name: &String| Spec {
            name: name.clone(),
            datatype: matrix.datatype,
            shape: Some(vec![-1, 1]),
            labels: Vec::new(),
        };
        let mut inputs = Vec::from_iter(columns.iter().map(column));
        for feature in &self.features {
            inputs.get_mut(feature.index)?.datatype = match feature.values {
                Some(Values::Numbers(_)) => DataType::F64,
                _ => DataType::Bytes,
            };
        }
        Some(inputs)
    }
}

/// Turns the values of named columns into codes.
#[derive(Debug, Default)]
pub struct Encoder {
    categories: Categories,
    /// The lookup table of each categorical feature, by the index of its column.
    tables: BTreeMap<usize, Table>,
}

#[derive(Debug)]
enum Table {
    Undetermined,
    /// The codes by [`number_key`].
    Numbers(BTreeMap<u64, usize>),
    Names {
        codes: BTreeMap<String, usize>,
        /// Whether no name is a number, so that a number can only be a code.
        accepts_codes: bool,
    },
}

/// The codes of a column, and a warning if they may not be what the client meant.
pub type Encoded = (Data, Option<String>);

/// Returns a key that is the same for equal numbers. The addition turns -0 into 0.
fn number_key(number: f64) -> u64 {
    (number + 0.0).to_bits()
}

impl Table {
    fn new(values: Option<&Values>) -> Table {
        match values {
            None => Table::Undetermined,
            Some(Values::Numbers(numbers)) => {
                Table::Numbers(numbers.iter().copied().map(number_key).zip(0..).collect())
            }
            Some(Values::Names(names)) => Table::Names {
                codes: names.iter().cloned().zip(0..).collect(),
                accepts_codes: !(names.iter())
                    .any(|name| name.parse::<f64>().is_ok_and(f64::is_finite)),
            },
        }
    }

    /// Returns the code of an element, NaN for a missing value, or `None` for an unknown category.
    fn code(&self, data: &Data, row: usize) -> Option<f64> {
        if let Table::Names { codes, .. } = self
            && let Some(code) = codes.get(&data.show(row))
        {
            return Some(*code as f64);
        }

        let number = data.number(row).or_else(|| match data.show(row).trim() {
            "" => Some(f64::NAN),
            text => text.parse().ok(),
        })?;
        match self {
            _ if number.is_nan() => Some(number),
            Table::Undetermined => Some(number),
            Table::Numbers(codes) => codes.get(&number_key(number)).map(|code| *code as f64),
            Table::Names {
                codes,
                accepts_codes,
            } => {
                // pandas gives a missing value the code -1.
                let is_code = number.fract() == 0.0 && (-1.0..codes.len() as f64).contains(&number);
                (*accepts_codes && is_code).then_some(if number < 0.0 { f64::NAN } else { number })
            }
        }
    }
}

impl Encoder {
    /// Builds the lookup tables.
    pub fn new(categories: Categories) -> Encoder {
        let table = |feature: &Feature| (feature.index, Table::new(feature.values.as_ref()));
        Encoder {
            tables: categories.features.iter().map(table).collect(),
            categories,
        }
    }

    /// Returns the categories.
    pub fn categories(&self) -> &Categories {
        &self.categories
    }

    /// Encodes the column with this index and name. Returns `None` if it is not categorical.
    pub fn encode(
        &self,
        index: usize,
        name: &str,
        data: &Data,
    ) -> Result<Option<Encoded>, Mismatch> {
        let Some(table) = self.tables.get(&index) else {
            return Ok(None);
        };
        let is_undetermined = matches!(table, Table::Undetermined);
        let mut warning = is_undetermined.then(|| {
            format!(
                "the model file does not determine the categories of column `{name}`; if it was a pandas category in \
                 training, it must have the codes and not the values"
            )
        });

        let mut codes = Vec::with_capacity(data.len());
        for row in 0..data.len() {
            if let Some(code) = table.code(data, row) {
                codes.push(code);
                continue;
            }
            let unknown = format!(
                "column `{name}` has the unknown category `{:.100}`",
                data.show(row)
            );
            match &warning {
                Some(reason) if is_undetermined => {
                    return Err(Mismatch(format!("{unknown}: {reason}")));
                }
                _ if !self.categories.unknown_is_missing => return Err(Mismatch(unknown)),
                Some(_) => {}
                None => warning = Some(unknown + ", which counts as a missing value"),
            }
            codes.push(f64::NAN);
        }
        Ok(Some((Data::F64(codes), warning)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(all: &[&str]) -> Data {
        Data::Bytes(all.iter().map(|text| text.as_bytes().to_vec()).collect())
    }

    /// Returns the codes followed by the warning, or the error.
    fn encode(values: &str, unknown_is_missing: bool, data: &Data) -> String {
        let values = serde_json::from_str(values).unwrap();
        let encoder = Encoder::new(Categories {
            features: vec![Feature { index: 1, values }],
            unknown_is_missing,
        });
        assert_eq!(encoder.encode(0, "fee", data), Ok(None));
        match encoder.encode(1, "store", data) {
            Ok(encoded) => {
                let (codes, warning) = encoded.unwrap();
                let codes = (0..codes.len()).map(|row| codes.show(row));
                Vec::from_iter(codes.chain(warning)).join(" ")
            }
            Err(error) => error.0,
        }
    }

    #[test]
    fn category_values_are_encoded_as_their_indices() {
        for (values, data, codes) in [
            (
                r#"["west", "east"]"#,
                texts(&["east", "", "NaN"]),
                "1 NaN NaN",
            ),
            (r#"["NaN", ""]"#, texts(&["NaN", ""]), "0 1"),
            (r#"["1", "0", "007"]"#, texts(&["0", "007"]), "1 2"),
            (r#"["1", "0"]"#, Data::I64(vec![0, 1]), "1 0"),
            (
                r#"["9007199254740993"]"#,
                Data::I64(vec![(1 << 53) + 1]),
                "0",
            ),
            ("[3, 1, 0]", Data::F32(vec![1.0, -0.0, f32::NAN]), "1 2 NaN"),
            ("[3, 1, 0.5]", texts(&["1.0", "0.5"]), "1 2"),
            ("[1, 0]", Data::Bool(vec![true, false]), "0 1"),
        ] {
            assert_eq!(encode(values, false, &data), codes, "{values}");
        }
    }

    #[test]
    fn a_number_is_a_code_only_if_no_category_is_a_number() {
        let words = r#"["west", "east"]"#;
        assert_eq!(encode(words, false, &Data::I8(vec![1, -1])), "1 NaN");
        for (values, data) in [
            (words, Data::I8(vec![2])),
            (words, Data::F64(vec![0.5])),
            (r#"["west", "7"]"#, Data::I8(vec![1])),
            ("[5, 6]", Data::I8(vec![1])),
        ] {
            assert!(encode(values, false, &data).starts_with("column `store` has the unknown"));
        }
    }

    #[test]
    fn an_unknown_category_can_count_as_missing() {
        assert_eq!(
            encode(r#"["east"]"#, true, &texts(&["East", "east", "x"])),
            "NaN 0 NaN column `store` has the unknown category `East`, which counts as a missing value"
        );
    }

    #[test]
    fn column_without_a_category_list_accepts_codes_with_a_warning() {
        assert!(encode("null", true, &Data::I8(vec![4])).starts_with("4 the model file does not"));
        assert!(encode("null", true, &texts(&["east"])).starts_with("column `store` has"));
    }
}
