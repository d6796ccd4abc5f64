//! The options that all importers share, as flags and as query parameters.

use crate::{DateOrder, Error, Mark, help};
use clap::{Args, ValueEnum};
use holdfast_text::{Encoding, encoding_for};

/// Settings that override detection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
#[group(skip)]
pub struct Options {
    /// The encoding of the text.
    #[arg(long, value_name = "LABEL", value_parser = encoding_for, help = help::ENCODING)]
    pub encoding: Option<&'static Encoding>,
    /// The ASCII character that separates cells.
    #[arg(long, alias = "separator", value_name = "CHARACTER", value_parser = delimiter, help = help::DELIMITER)]
    pub delimiter: Option<u8>,
    /// The decimal mark.
    #[arg(long, help = help::DECIMAL)]
    pub decimal: Option<Mark>,
    /// The order of day and month.
    #[arg(long, help = help::DATES)]
    pub dates: Option<DateOrder>,
    /// Pairs of a field and its column name in the file.
    #[arg(long, value_name = "FIELD=NAME", value_delimiter = ',', value_parser = mapping, help = help::COLUMNS)]
    pub columns: Vec<(String, String)>,
    /// The workbook sheet to read.
    #[arg(long, value_name = "NAME", help = help::SHEET)]
    pub sheet: Option<String>,
    /// The maximum decompressed size of a compressed file. An importer that does not stream must set it.
    #[arg(skip)]
    pub max_unpacked_bytes: Option<u64>,
}

fn delimiter(text: &str) -> Result<u8, Error> {
    match text.as_bytes() {
        b"\\t" | b"tab" => Ok(b'\t'),
        [only] if !b"\"\r\n".contains(only) => Ok(*only),
        _ => Err(Error::InvalidOption(
            "delimiter",
            text.to_owned(),
            "one ASCII character other than a quote or a line break",
        )),
    }
}

fn mapping(pair: &str) -> Result<(String, String), Error> {
    let (field, name) = pair.split_once('=').unwrap_or_default();
    if field.trim().is_empty() || name.trim().is_empty() {
        let expected = "pairs of FIELD=NAME, such as unit=customer";
        return Err(Error::InvalidOption("columns", pair.to_owned(), expected));
    }
    Ok((field.trim().to_owned(), name.trim().to_owned()))
}

fn choice<T: ValueEnum>(name: &'static str, text: &str, all: &'static str) -> Result<T, Error> {
    T::from_str(text, false).map_err(|_| Error::InvalidOption(name, text.to_owned(), all))
}

fn choice_name(choice: impl ValueEnum) -> Option<String> {
    Some(choice.to_possible_value()?.get_name().to_owned())
}

fn is_same(left: &str, other: &str) -> bool {
    left.trim().to_lowercase() == other.trim().to_lowercase()
}

impl Options {
    /// Parses query parameters. `take` returns a parameter's value, and `invalid` converts an error message.
    pub fn parse<E>(
        mut take: impl FnMut(&'static str) -> Result<Option<String>, E>,
        invalid: impl Fn(String) -> E,
    ) -> Result<Options, E> {
        let mut options = Options::default();
        for (name, _) in Options::default().values() {
            if let Some(value) = take(name)? {
                let set = options.set(name, &value);
                set.map_err(|error| invalid(error.to_string()))?;
            }
        }
        Ok(options)
    }

    fn set(&mut self, name: &'static str, value: &str) -> Result<(), Error> {
        match name {
            "encoding" => self.encoding = Some(encoding_for(value)?),
            "delimiter" => self.delimiter = Some(delimiter(value)?),
            "decimal" => self.decimal = Some(choice(name, value, "point or comma")?),
            "dates" => self.dates = Some(choice(name, value, "dmy or mdy")?),
            "columns" => self.columns = value.split(',').map(mapping).collect::<Result<_, _>>()?,
            "sheet" => self.sheet = Some(value.to_owned()),
            _ => unreachable!("`values` lists no other option"),
        }
        Ok(())
    }

    /// Returns each query parameter with its value, if it is set.
    pub fn values(&self) -> [(&'static str, Option<String>); 6] {
        let pairs = self.columns.iter();
        let pairs: Vec<_> = pairs
            .map(|(field, name)| format!("{field}={name}"))
            .collect();
        [
            ("encoding", self.encoding.map(|label| label.name().into())),
            ("delimiter", self.delimiter.map(|c| char::from(c).into())),
            ("decimal", self.decimal.and_then(choice_name)),
            ("dates", self.dates.and_then(choice_name)),
            ("columns", (!pairs.is_empty()).then(|| pairs.join(","))),
            ("sheet", self.sheet.clone()),
        ]
    }

    /// Returns these options with a limit on the decompressed size.
    #[must_use]
    pub fn with_limit(&self, max_unpacked_bytes: u64) -> Options {
        Options {
            max_unpacked_bytes: Some(max_unpacked_bytes),
            ..self.clone()
        }
    }

    /// Fails if any of the named options is set, because they do not apply to files of this `kind`.
    pub fn reject(&self, names: &[&str], kind: &'static str) -> Result<(), Error> {
        let mut values = self.values().into_iter();
        match values.find(|(name, value)| value.is_some() && names.contains(name)) {
            Some((name, _)) => Err(Error::Inapplicable(name, kind)),
            None => Ok(()),
        }
    }

    /// Returns the field that `columns` maps a column to, or the column's own name if it is unmapped.
    pub fn field<'a>(&'a self, column: &'a str) -> &'a str {
        let found = self.columns.iter().find(|(_, name)| is_same(name, column));
        found.map_or(column, |(field, _)| field)
    }

    /// Checks that a file's header has each column that `columns` names.
    pub fn check_header(&self, header: &[impl AsRef<str>]) -> Result<(), Error> {
        let is_absent = |name: &str| !header.iter().any(|own| is_same(own.as_ref(), name));
        match self.columns.iter().find(|(_, name)| is_absent(name)) {
            Some((_, name)) => Err(Error::UnknownColumn(name.clone())),
            None => Ok(()),
        }
    }

    /// Checks that no field of `columns` is among the columns that an importer has ignored.
    pub fn check_used(&self, ignored: &[String]) -> Result<(), Error> {
        let mut fields = self.columns.iter().map(|(field, _)| field);
        match fields.find(|field| ignored.contains(field)) {
            Some(field) => Err(Error::UnknownField(field.clone())),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Command, FromArgMatches};

    fn of_query(values: &[(&str, Option<String>)]) -> Result<Options, String> {
        let take = |name| Ok(values.iter().find(|(own, _)| *own == name));
        Options::parse(
            |name| take(name).map(|found| found.and_then(|(_, value)| value.clone())),
            |message| message,
        )
    }

    #[test]
    fn flags_and_query_parameters_give_the_same_options() {
        let flags = "x --encoding latin2 --delimiter tab --decimal comma --dates mdy --columns a=B,c=D --sheet May";
        let matches = Options::augment_args(Command::new("x")).get_matches_from(flags.split(' '));
        let options = Options::from_arg_matches(&matches).unwrap();

        assert!(options.values().iter().all(|(_, value)| value.is_some()));
        assert_eq!((options.field(" b"), options.field("e")), ("a", "e"));
        assert_eq!(of_query(&options.values()), Ok(options));
    }

    #[test]
    fn errors_identify_the_invalid_option_and_value() {
        for name in ["encoding", "delimiter", "decimal", "dates", "columns"] {
            let message = of_query(&[(name, Some("xyz".into()))]).unwrap_err();
            assert!(message.contains(name) && message.contains("xyz"));
        }
    }
}
