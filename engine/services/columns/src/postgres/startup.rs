//! The parameters of the startup message.

use crate::{session::Session, settings::REPORTED};
use holdfast_sql::{Error, Result};

/// Applies each parameter, or rejects the connection.
pub(super) fn apply(session: &mut Session, parameters: &[(&str, &str)]) -> Result<()> {
    // As in PostgreSQL, a separate parameter overrides `options`.
    for (_, options) in parameters.iter().filter(|(name, _)| *name == "options") {
        for (name, value) in settings_in(options)? {
            session.settings.set_initial(&name, &value)?;
        }
    }

    for (name, value) in parameters {
        // Protocol extensions were declined by `NegotiateProtocolVersion`.
        if *name == "options" || name.starts_with("_pq_.") {
            continue;
        }
        match session.settings.set_initial(name, value) {
            // Drivers send their host's encoding and date style by default. `ParameterStatus` reports the values in
            // effect.
            Err(error)
                if REPORTED
                    .iter()
                    .any(|(reported, _)| reported.eq_ignore_ascii_case(name)) =>
            {
                session
                    .notices
                    .push(format!("ignored a startup parameter: {error}"));
            }
            result => result?,
        }
    }
    Ok(())
}

/// Parses `-c name=value` and `--name=value`.
fn settings_in(options: &str) -> Result<Vec<(String, String)>> {
    let mut arguments = split(options).into_iter();
    let mut settings = Vec::new();
    while let Some(argument) = arguments.next() {
        let setting = match argument.strip_prefix("-c").or(argument.strip_prefix("--")) {
            Some("") => arguments.next().unwrap_or_default(),
            setting => setting.unwrap_or_default().to_owned(),
        };
        let Some((name, value)) = setting.split_once('=') else {
            return Err(Error::unsupported(
                format!("startup option {argument} {setting}").trim_end(),
            ));
        };
        settings.push((name.replace('-', "_"), value.to_owned()));
    }
    Ok(settings)
}

/// Splits at unescaped whitespace.
fn split(options: &str) -> Vec<String> {
    let mut arguments = Vec::new();
    let mut argument = String::new();
    let mut characters = options.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => argument.extend(characters.next()),
            _ if character.is_whitespace() => arguments.push(std::mem::take(&mut argument)),
            _ => argument.push(character),
        }
    }
    arguments.push(argument);
    arguments.retain(|argument| !argument.is_empty());
    arguments
}
