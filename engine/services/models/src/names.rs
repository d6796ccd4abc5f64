//! Checks the names of models and aliases in requests.

use holdfast_api::Problem;
use holdfast_models_state::{apply::RegistryError, record::is_reserved};

pub(crate) fn no_model(name: &str) -> Problem {
    RegistryError::no_model(name).into()
}

/// Checks the name of a model or an alias.
pub(crate) fn check_name(label: &str, name: &str) -> Result<(), Problem> {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "_-.".contains(letter);
    if name.len() > 100 || !name.chars().all(is_plain) || name.is_empty() || name.starts_with('.') {
        return Err(Problem::bad_request(format!(
            "the name of {label} must be 1 to 100 characters from a-z, A-Z, 0-9, `_`, `-` and `.`, and must not start \
             with `.`; got `{name:.100}`"
        )));
    }
    Ok(())
}

/// Checks that an alias cannot be mistaken for a version number or a role.
pub(crate) fn check_alias(alias: &str) -> Result<(), Problem> {
    check_name("an alias", alias)?;
    if is_reserved(alias) {
        return Err(Problem::bad_request(format!(
            "`{alias}` is reserved because it already refers to a version; use an alias such as `staging`"
        )));
    }
    Ok(())
}
