//! `[sweep]`: variants of a file that differ in one setting.

use super::{
    FileError, Scenario,
    error::{Checked, invalid, require},
};
use toml::{Table, Value};
use toml_edit::Item;

/// The number of series that a chart can show.
const MAX_VALUES: usize = 5;

/// The variants of a file.
pub(crate) struct Variants {
    /// The dotted path of the setting.
    pub setting: String,
    /// Each value as it is shown, with its scenario.
    pub scenarios: Vec<(String, Scenario)>,
}

impl Scenario {
    /// Returns the variants, if the file has a sweep.
    pub(crate) fn variants(&self) -> Result<Option<Variants>, FileError> {
        if self.file.sweep.is_empty() {
            return Ok(None);
        }
        let locate = |invalid: super::error::Invalid| invalid.locate(&self.path, &self.text);
        let (setting, values) = setting(&self.file.sweep).map_err(locate)?;

        let variant = |value: &Value| {
            let text = self.with_setting(&setting, value)?;
            let scenario = Scenario::parse(&self.path, &text);
            let scenario = scenario.map_err(|error| {
                invalid(
                    "sweep",
                    format!("with {setting} = {value}: {}", error.message),
                )
            })?;
            Ok((
                value.as_str().map_or(value.to_string(), str::to_owned),
                scenario,
            ))
        };
        let scenarios = values
            .iter()
            .map(variant)
            .collect::<Checked<_>>()
            .map_err(locate)?;
        Ok(Some(Variants { setting, scenarios }))
    }

    fn with_setting(&self, setting: &str, value: &Value) -> Checked<String> {
        let mut document = self.document();
        document.remove("sweep");

        let mut item = document.as_item_mut();
        for step in setting.split('.') {
            // The tables of an array are numbered from 1.
            let child = if let Ok(number) = step.parse::<usize>()
                && item.is_array_of_tables()
            {
                item.get_mut(number.wrapping_sub(1))
            } else if item.is_none() || item.is_table_like() {
                item.get_mut(step)
            } else {
                None
            };
            let message = format!(
                "`{setting}` is not a setting. Number the tables of a list, as in workload.1.clients"
            );
            item = child.ok_or_else(|| invalid("sweep", message))?;
        }
        *item = Item::Value(value.to_string().parse().expect("a TOML value"));
        Ok(document.to_string())
    }
}

/// Returns the only key of a table, with its values.
fn setting(table: &Table) -> Checked<(String, &[Value])> {
    require(
        table.len() == 1,
        "sweep",
        "a sweep varies exactly one setting",
    )?;
    let (key, value) = table.iter().next().expect("the table has one key");
    match value {
        Value::Table(inner) => {
            setting(inner).map(|(rest, values)| (format!("{key}.{rest}"), values))
        }
        Value::Array(values) if (2..=MAX_VALUES).contains(&values.len()) => {
            let is_repeated =
                (1..values.len()).any(|index| values[..index].contains(&values[index]));
            require(
                !is_repeated,
                "sweep",
                format!("`{key}` lists a value twice"),
            )?;
            Ok((key.clone(), values))
        }
        _ => Err(invalid(
            "sweep",
            format!("`{key}` needs a list of 2 to {MAX_VALUES} values"),
        )),
    }
}
