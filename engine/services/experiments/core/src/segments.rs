//! Groups units by the attributes of their first exposure.

use crate::{Join, format::count};
use holdfast_events::Attributes;
use std::collections::BTreeMap;

/// The maximum number of values of one attribute that get a result.
const MAX_VALUES: usize = 10;

/// The distinct combinations of attribute values.
#[derive(Default)]
pub(crate) struct Profiles {
    all: Vec<Vec<Option<String>>>,
    indexes: BTreeMap<Vec<Option<String>>, u32>,
}

/// The units that have one value of an attribute.
pub(crate) struct Segment {
    pub name: String,
    /// Whether each profile has the value.
    pub profiles: Vec<bool>,
}

impl Profiles {
    /// Returns the index of an exposure's profile.
    pub fn intern(&mut self, names: &[String], attributes: &Attributes<'_>) -> u32 {
        let values = names.iter().map(|name| attributes.get(name)).collect();
        *self.indexes.entry(values).or_insert_with_key(|values| {
            self.all.push(values.clone());
            self.all.len() as u32 - 1
        })
    }

    pub fn get(&self, index: u32) -> &[Option<String>] {
        &self.all[index as usize]
    }

    pub fn bytes(&self) -> usize {
        self.all.len() * 400
    }
}

impl Join {
    /// Returns the largest segments of each attribute, and warnings about the units in none.
    pub(crate) fn segments(&self) -> (Vec<Segment>, Vec<String>) {
        let mut segments = Vec::new();
        let mut warnings = Vec::new();
        for (index, attribute) in self.design.segments().iter().enumerate() {
            let mut sizes: BTreeMap<&str, u64> = BTreeMap::new();
            for value in self
                .units
                .iter()
                .filter_map(|unit| self.profiles.get(unit.cluster)[index].as_deref())
            {
                *sizes.entry(value).or_default() += 1;
            }
            let mut sizes = Vec::from_iter(sizes);
            sizes.sort_by_key(|(_, size)| std::cmp::Reverse(*size));
            sizes.truncate(MAX_VALUES);

            let others = self.units.len() as u64 - sizes.iter().map(|(_, size)| size).sum::<u64>();
            if others > 0 {
                warnings.push(format!(
                    "{} units are in no segment of `{attribute}`: they have no value, or not one of the {MAX_VALUES} most common.",
                    count(others)
                ));
            }
            segments.extend(sizes.into_iter().map(|(value, _)| {
                Segment {
                    name: format!("{attribute} = {value}"),
                    profiles: self
                        .profiles
                        .all
                        .iter()
                        .map(|profile| profile[index].as_deref() == Some(value))
                        .collect(),
                }
            }));
        }
        (segments, warnings)
    }
}
