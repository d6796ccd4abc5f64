//! Decides which suites with third-party programs, and which planted bugs, a run leaves out.

use super::Arguments;
use crate::changes::Changes;
use crate::{Output, XtaskError, build, cargo};
use std::path::Path;

pub(super) enum LeftOut {
    All,
    /// The names of packages and scenarios.
    Suites(Vec<String>),
}

impl LeftOut {
    pub(super) fn new(root: &Path, arguments: &Arguments) -> Result<LeftOut, XtaskError> {
        if !arguments.all && !arguments.apt {
            return Ok(LeftOut::All);
        }
        if !arguments.suite.is_empty() {
            return LeftOut::all_but(root, &arguments.suite);
        }
        let Some(commit) = &arguments.since else {
            return Ok(LeftOut::Suites(Vec::new()));
        };

        let changes = Changes::since(root, commit)?;
        let packages = cargo::members(root)?;
        let mut suites = Vec::new();
        for package in &packages {
            if !changes.affects(&package.name) {
                suites.push(package.name.to_string());
            }
        }

        let mut scenarios = changes.scenarios();
        scenarios.retain(|scenario| !changes.affects_scenario(scenario));
        if !scenarios.is_empty() {
            Output::of(arguments.json).note(&format!(
                "leaving out the planted bugs of scenarios without a change since {commit}: {}",
                scenarios.join(", ")
            ));
        }
        suites.extend(scenarios.into_iter().map(str::to_owned));
        Ok(LeftOut::Suites(suites))
    }

    /// Leaves out every package but those of `names`, with its scenarios.
    fn all_but(root: &Path, names: &[String]) -> Result<LeftOut, XtaskError> {
        let packages = cargo::members(root)?;
        for name in names {
            cargo::find(&packages, name)?;
        }

        let mut suites = Vec::new();
        for package in packages
            .iter()
            .filter(|package| !names.contains(&package.name))
        {
            suites.push(package.name.to_string());
            suites.extend(build::scenarios(package).map(str::to_owned));
        }
        Ok(LeftOut::Suites(suites))
    }

    pub(super) fn contains(&self, suite: &str) -> bool {
        match self {
            LeftOut::All => true,
            LeftOut::Suites(suites) => suites.iter().any(|listed| listed == suite),
        }
    }

    /// Returns the value of [`holdfast_fixtures::LEFT_OUT`].
    pub(super) fn variable(&self) -> String {
        match self {
            LeftOut::All => "*".to_owned(),
            LeftOut::Suites(suites) => suites.join(" "),
        }
    }

    /// Says why tests are left out, and how to run them.
    pub(super) fn reason(&self) -> &'static str {
        match self {
            LeftOut::All => {
                "they use third-party programs, search for planted bugs or run many seeds; --all runs them"
            }
            LeftOut::Suites(_) => {
                "they are not selected; --all without --since and --suite runs them"
            }
        }
    }
}
