//! Reads options of `links check` from a file.

use clap::{Arg, ArgAction, ArgMatches, Command, Parser, error::ErrorKind, parser::ValueSource};
use holdfast_cli::os;
use std::{ffi::OsString, path::PathBuf};
use toml::{Table, Value};

/// The file's key for the positional arguments.
const SITES: &str = "sites";

/// The reason why a file of options is invalid.
#[derive(Debug, thiserror::Error)]
enum OptionsError {
    #[error(transparent)]
    Syntax(#[from] toml::de::Error),
    #[error("unknown key `{key}` (known: {known})")]
    UnknownKey { key: String, known: String },
    #[error("`{key}` must be a string, a number, a boolean, or a list of these")]
    WrongType { key: String },
}

/// Parses the arguments from `arguments` and its `matches`, adding the options from the `--config` file. The command line
/// takes precedence, and repeatable options are combined.
pub fn completed<Arguments: Parser>(
    mut command: Command,
    matches: &ArgMatches,
    mut arguments: Vec<OsString>,
) -> Arguments {
    let links = matches.subcommand_matches("links");
    let check = links.and_then(|links| links.subcommand_matches("check"));
    let file = check.and_then(|check| check.get_one::<PathBuf>("config"));
    let Some((check, file)) = check.zip(file) else {
        let read = Arguments::from_arg_matches(matches);
        return read.unwrap_or_else(|error| error.format(&mut command).exit());
    };
    let text = os::read_text(file).map_err(|error| error.to_string());
    command.build();
    let known = command
        .find_subcommand("links")
        .and_then(|links| links.find_subcommand("check"))
        .expect("it was matched");
    let more = text.and_then(|text| {
        let more = to_arguments(&text, known, check);
        more.map_err(|reason| format!("{}: {reason}", file.display()))
    });
    match more {
        Ok(more) => {
            let end = arguments.iter().position(|word| word == "--");
            let end = end.unwrap_or(arguments.len());
            arguments.splice(end..end, more);
            Arguments::parse_from(arguments)
        }
        Err(reason) => command.error(ErrorKind::InvalidValue, reason).exit(),
    }
}

/// Converts the file's options to command-line arguments.
fn to_arguments(
    text: &str,
    known: &Command,
    matches: &ArgMatches,
) -> Result<Vec<OsString>, OptionsError> {
    let table: Table = text.parse()?;
    let mut words = Vec::new();
    for (key, value) in table {
        let name = key.replace('_', "-");
        let values = match value {
            Value::Array(values) => values,
            value => vec![value],
        };
        let option = known.get_arguments().find(|option| is_named(option, &name));
        let option = option.ok_or_else(|| unknown(&key, known))?;
        let is_explicit =
            matches.value_source(option.get_id().as_str()) == Some(ValueSource::CommandLine);
        let adds = matches!(option.get_action(), ArgAction::Append) && name != SITES;
        if is_explicit && !adds {
            continue;
        }
        for value in values {
            let value = match value {
                Value::Boolean(true) => None,
                Value::Boolean(false) => continue,
                Value::String(text) => Some(text),
                Value::Integer(number) => Some(number.to_string()),
                Value::Float(number) => Some(number.to_string()),
                _ => return Err(OptionsError::WrongType { key }),
            };
            words.push(match (option.get_long(), value) {
                (Some(long), Some(value)) => format!("--{long}={value}").into(),
                (Some(long), None) => format!("--{long}").into(),
                (None, value) => value.unwrap_or_default().into(),
            });
        }
    }
    Ok(words)
}

fn is_named(option: &Arg, name: &str) -> bool {
    match option.get_long() {
        Some(long) => long == name && name != "config",
        None => name == SITES,
    }
}

fn unknown(key: &str, known: &Command) -> OptionsError {
    let names = known.get_arguments().filter_map(Arg::get_long);
    let names = names.filter(|name| !matches!(*name, "config" | "help"));
    let names: Vec<&str> = [SITES].into_iter().chain(names).collect();
    OptionsError::UnknownKey {
        key: key.to_owned(),
        known: names.join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Subcommand;

    fn words(text: &str, line: &[&str]) -> Result<Vec<String>, OptionsError> {
        let links = crate::Links::augment_subcommands(Command::new("links"));
        let mut command = Command::new("engine").subcommand(links);
        command.build();
        let matches = command.clone().get_matches_from(line);
        let links = matches.subcommand_matches("links").expect("links");
        let check_matches = links.subcommand_matches("check").expect("check");
        let known = command.find_subcommand("links").expect("links");
        let known = known.find_subcommand("check").expect("check");
        let words = to_arguments(text, known, check_matches)?;
        Ok(words
            .into_iter()
            .map(|word| word.into_string().expect("a text"))
            .collect())
    }

    #[test]
    fn config_file_supplies_options_missing_from_the_command_line() {
        let line = [
            "engine",
            "links",
            "check",
            "--config=f",
            "--retries=0",
            "--exclude=a",
        ];
        let text = "sites = ['a.org', 'b.org']\nretries = 5\nper_host = 3\nno-external = true\nquiet = false\nexclude = ['b', 'c']\n";
        let expected = [
            "--exclude=b",
            "--exclude=c",
            "--no-external",
            "--per-host=3",
            "a.org",
            "b.org",
        ];
        let mut found = words(text, &line).expect("a good file");
        found.sort();
        assert_eq!(found, expected);
    }

    #[test]
    fn unknown_config_key_error_lists_valid_keys() {
        let line = ["engine", "links", "check", "--config=f"];
        let error = words("exclud = ['a']", &line)
            .expect_err("no such key")
            .to_string();
        assert!(
            error.contains("`exclud`") && error.contains("exclude"),
            "{error}"
        );
        assert!(words("gap = 1\ngap = 2", &line).is_err());
    }
}
