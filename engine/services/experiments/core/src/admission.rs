//! Decides which rows of an exported file are exposures to an experiment.

use crate::{Design, format::count};
use holdfast_events::{Attributes, Row};
use holdfast_flags::Filter;
use std::collections::BTreeSet;

/// The parameter in which Google Analytics 4 has the testing tool, the experiment and the variant.
const GA4_VARIANT: &str = "exp_variant_string";

/// Excludes the rows of other flags, and of units outside the audience or the experiment.
#[derive(Debug)]
pub struct Admission {
    /// The names by which a row's flag may refer to the experiment.
    flags: Vec<String>,
    audience: Option<Filter>,
    has_own_flag: bool,
    /// The alphabetically first of the other flags.
    other_flags: BTreeSet<String>,
    of_other_flags: u64,
    outside_audience: u64,
    not_enrolled: u64,
}

impl Admission {
    /// Begins to read the exposures of a design. `flag` is another name for it, from [`sole_flag`](Self::sole_flag).
    pub fn new(design: &Design, flag: Option<&str>) -> Admission {
        Admission {
            flags: design
                .flags()
                .chain([design.plan.id.as_str()])
                .chain(flag)
                .map(str::to_owned)
                .collect(),
            audience: design
                .plan
                .audience
                .as_ref()
                .and_then(|audience| Filter::new(audience).ok()),
            has_own_flag: false,
            other_flags: BTreeSet::new(),
            of_other_flags: 0,
            outside_audience: 0,
            not_enrolled: 0,
        }
    }

    /// Returns the experience and the variant of `TOOL-EXPERIENCE-VARIANT`. Only the plan's names may contain hyphens.
    fn split_ga4<'r>(&self, text: &'r str) -> Option<(&'r str, &'r str)> {
        let (_, rest) = text.split_once('-')?;
        let matched = self.flags.iter().find_map(|flag| {
            let variant = rest.strip_prefix(flag.as_str())?.strip_prefix('-')?;
            Some((&rest[..flag.len()], variant))
        });
        matched.or_else(|| rest.rsplit_once('-'))
    }

    /// Returns the row, if it counts. Once its flag matches, its own name for the experiment is irrelevant.
    pub fn admit<'r>(
        &mut self,
        design: &Design,
        row: &Row<'r>,
        attributes: &Attributes<'_>,
    ) -> Option<Row<'r>> {
        let mut row = *row;
        let mut flag = attributes.flag();
        if design.arm_of(&row).is_err()
            && attributes.has_column(GA4_VARIANT)
            && let Some((experience, variant)) = self.split_ga4(row.name)
        {
            (flag, row.name) = (Some(experience), variant);
        }
        if let Some(flag) = flag.filter(|_| row.experiment != Some(&design.plan.id)) {
            if !self.flags.iter().any(|known| known == flag) {
                self.of_other_flags += 1;
                self.other_flags.insert(flag.to_owned());
                if self.other_flags.len() > 3 {
                    self.other_flags.pop_last();
                }
                return None;
            }
            self.has_own_flag = true;
            row.experiment = None;
            // PostHog reports this for users whom its flag does not enroll.
            if row.name == "false" && design.arm(row.name).is_err() {
                self.not_enrolled += 1;
                return None;
            }
        }

        // A file without the audience's attributes has only eligible units.
        let audience = self
            .audience
            .as_ref()
            .filter(|filter| filter.attributes().all(|name| attributes.has_column(name)));
        if audience.is_some_and(|filter| !filter.holds(|name| attributes.get(name))) {
            self.outside_audience += 1;
            return None;
        }
        Some(row)
    }

    /// Returns the flag of all rows, if the plan does not name it. The file must then be read again with it.
    ///
    /// # Errors
    /// Fails if the rows have several flags, of which the plan names none.
    pub fn sole_flag(&self) -> Result<Option<String>, String> {
        match Vec::from_iter(self.other_flags.iter().map(String::as_str))[..] {
            _ if self.has_own_flag => Ok(None),
            [] => Ok(None),
            [only] => Ok(Some(only.to_owned())),
            ref several => Err(format!(
                "the exposures are for several flags, such as `{}`: set the plan's `id` or `flag` to one of them",
                several.join("`, `")
            )),
        }
    }

    /// Describes the rows that were excluded.
    pub fn notes(&self) -> Vec<String> {
        let other = format!(
            "are for other flags, such as `{}`",
            self.other_flags.first().map_or("", String::as_str)
        );
        let reasons = [
            (self.of_other_flags, other.as_str()),
            (self.outside_audience, "are outside the audience"),
            (self.not_enrolled, "have no variant of the flag"),
        ];
        let found = reasons.into_iter().filter(|(number, _)| *number > 0);
        found
            .map(|(number, reason)| {
                format!("{} exposures {reason}, and are excluded.", count(number))
            })
            .collect()
    }
}
