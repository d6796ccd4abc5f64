//! Streaming join of events to each unit's first exposure.
//!
//! Memory is proportional to the number of units: 24 bytes per unit, plus 4 per count and 16 per sum. Sums are
//! fixed-point integers in billionths, so they do not depend on event order. Units are identified by an 80-bit hash and
//! always visited in hash order.

use crate::{
    Aliases, Design,
    design::{Fold, Measure},
    phases::Phases,
    quality::{Quality, midnights},
    quantity::{DAY, SECOND},
    resolution::Timestamps,
    segments::Profiles,
};
use holdfast_events::{Attributes, MAX_VALUE, Row};
use holdfast_planted::planted;
use std::{collections::BTreeMap, sync::Arc};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

/// The arm value of a unit that was exposed to several arms.
const MIXED: u16 = u16::MAX;
/// The fixed-point scale of sums.
const SCALE: f64 = 1e9;
/// The number of events whose units are looked up together, so that cache misses overlap.
const BATCH: usize = 512;
/// The memory limit for events with IDs. Events beyond it require further passes.
const MAX_BUFFERED_BYTES: usize = 256 << 20;

/// The time up to which the rows are complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Horizon {
    /// The rows are complete; no more will arrive.
    Whole,
    /// The experiment is running, and its rows are complete up to this time, in microseconds since the Unix epoch.
    Running(i64),
    /// The experiment was stopped at this time. Later rows are ignored.
    Stopped(i64),
}

impl Horizon {
    pub(crate) fn time(self) -> Option<i64> {
        match self {
            Horizon::Whole => None,
            Horizon::Running(time) | Horizon::Stopped(time) => Some(time),
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Unit {
    key: u64,
    check: u16,
    pub arm: u16,
    /// The unit's cluster or, in a plan with segments, its [profile](Profiles).
    pub cluster: u32,
    /// The time of the unit's first exposure.
    pub time: i64,
}

/// The hash that identifies a unit.
pub(crate) type Key = (u64, u16);

pub(crate) fn key(unit: &str) -> Key {
    let hash = xxh3_128(unit.as_bytes());
    (hash as u64, (hash >> 64) as u16)
}

/// Counts of input rows, including excluded and anomalous ones.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tally {
    pub exposure_rows: u64,
    pub event_rows: u64,
    /// Exposures before the start, after the planned end, of other experiments, and in a different variant than the
    /// rules assign.
    pub early: u64,
    pub late: u64,
    pub foreign: u64,
    pub misassigned: u64,
    /// The alphabetically first of the other experiments.
    pub other: Option<String>,
    pub mixed_units: u64,
    pub repeated_events: u64,
    /// For each event of the plan, the number of rows: in total, of known units, and counted but without a value.
    pub events: Vec<[u64; 3]>,
    /// For each event of the plan, the number of rows of known units in the day before and the day after their
    /// exposure.
    pub around: Vec<[u64; 2]>,
    /// The alphabetically first name that differs from an event of the plan only in case.
    pub miscased: Option<String>,
    pub last_event: Option<i64>,
    pub quality: Vec<Quality>,
}

impl Tally {
    /// Resets the counts of events, and keeps those of exposures.
    fn without_events(self, design: &Design) -> Tally {
        Tally {
            quality: vec![Quality::default(); design.events.len()],
            events: vec![[0; 3]; design.events.len()],
            around: vec![[0; 2]; design.events.len()],
            event_rows: 0,
            ..self
        }
    }
}

/// A function that returns the arm that the rules assign to an ID.
type AssignArm = Box<dyn Fn(&str) -> usize + Send + Sync>;

/// The first step of an analysis, which collects the exposures.
pub struct Exposed {
    design: Arc<Design>,
    horizon: Horizon,
    units: Vec<Unit>,
    /// The length at which exposures are next deduplicated.
    compact_at: usize,
    /// The index of each cluster, keyed by hash, and the arm of each cluster.
    clusters: BTreeMap<u128, u32>,
    cluster_arms: Vec<u16>,
    assign_arm: Option<AssignArm>,
    aliases: Aliases,
    profiles: Profiles,
    tally: Tally,
}

impl Exposed {
    /// Begins an analysis.
    pub fn new(design: Arc<Design>, horizon: Horizon) -> Exposed {
        Exposed {
            horizon,
            units: Vec::new(),
            compact_at: 1 << 20,
            clusters: BTreeMap::new(),
            cluster_arms: Vec::new(),
            assign_arm: design
                .has_flags()
                .then(|| Box::new(design.arm_assigner()) as _),
            aliases: Aliases::default(),
            profiles: Profiles::default(),
            tally: Tally::default().without_events(&design),
            design,
        }
    }

    /// Returns the links between anonymous ids and user ids, which apply to all exposures and events.
    pub fn aliases(&mut self) -> &mut Aliases {
        &mut self.aliases
    }

    /// Adds an exposure.
    ///
    /// # Errors
    /// Fails if the plan has no such variant, or if a required cluster is missing.
    pub fn take(&mut self, row: &Row<'_>) -> Result<(), String> {
        self.take_with(row, &Attributes::default())
    }

    /// Like [`take`](Self::take), with the attributes that segments need.
    ///
    /// # Errors
    /// Fails if the plan has no such variant, or if a required cluster is missing.
    pub fn take_with(&mut self, row: &Row<'_>, attributes: &Attributes<'_>) -> Result<(), String> {
        let design = &self.design;
        let tally = &mut self.tally;
        tally.exposure_rows += 1;
        if let Some(other) = row.experiment.filter(|id| *id != design.plan.id) {
            tally.foreign += 1;
            if tally.other.as_deref().is_none_or(|known| other < known) {
                tally.other = Some(other.to_owned());
            }
            return Ok(());
        }
        let arm = design.arm_of(row).map_err(|error| error.to_string())? as u16;
        let is_early = design.start.is_some_and(|start| row.time < start);
        let is_late = design
            .start
            .zip(design.plan.duration)
            .is_some_and(|(start, span)| row.time >= start + span.0);
        (tally.early, tally.late) = (
            tally.early + u64::from(is_early),
            tally.late + u64::from(is_late),
        );
        if is_early || is_late || self.horizon.time().is_some_and(|end| row.time >= end) {
            return Ok(());
        }
        let named = row.cluster.filter(|_| design.plan.cluster.is_some());
        let drawn = self
            .assign_arm
            .as_ref()
            .map(|draw| draw(named.unwrap_or(row.unit)));
        tally.misassigned += u64::from(drawn.is_some_and(|drawn| drawn != usize::from(arm)));
        let cluster = match named {
            Some(name) => self.cluster(name, arm),
            None if design.segments().is_empty() => 0,
            None => self.profiles.intern(design.segments(), attributes),
        };
        let (key, check) = key(row.unit);
        self.units.push(Unit {
            key,
            check,
            arm,
            cluster,
            time: row.time,
        });
        if self.units.len() >= self.compact_at {
            self.compact();
            self.compact_at = self.compact_at.max(self.units.len() * 2);
        }
        Ok(())
    }

    fn cluster(&mut self, name: &str, arm: u16) -> u32 {
        let next = self.cluster_arms.len() as u32;
        let index = *self
            .clusters
            .entry(xxh3_128(name.as_bytes()))
            .or_insert(next);
        match self.cluster_arms.get_mut(index as usize) {
            Some(known) if *known != arm => *known = MIXED,
            Some(_) => {}
            None => self.cluster_arms.push(arm),
        }
        index
    }

    /// Sorts the units, and keeps one exposure of each.
    fn compact(&mut self) {
        let design = &self.design;
        let profiles = &self.profiles;
        self.units
            .sort_unstable_by_key(|unit| (unit.key, unit.check));
        self.units.dedup_by(|again, first| {
            let is_same = (again.key, again.check) == (first.key, first.check);
            if is_same && !design.segments().is_empty() {
                let earlier = std::cmp::min_by_key(*first, *again, |unit| {
                    (unit.time, profiles.get(unit.cluster))
                });
                (first.cluster, again.cluster) = (earlier.cluster, earlier.cluster);
            }
            if is_same && !planted!("arrival-decides") {
                first.time = first.time.min(again.time);
            }
            if is_same
                && (again.arm, again.cluster) != (first.arm, first.cluster)
                && !planted!("mixed-units-kept")
            {
                first.arm = MIXED;
            }
            is_same
        });
    }

    /// Returns the memory in use, plus the memory that the next step will allocate for the units.
    pub fn bytes(&self) -> usize {
        self.units.len() * (size_of::<Unit>() + 4 + 4 * offsets(&self.design.measures).1)
            + self.cluster_arms.len() * 48
            + self.aliases.bytes()
            + self.profiles.bytes()
    }

    /// Finishes collecting exposures and starts the join.
    pub fn join(mut self) -> Join {
        let users = self.aliases.resolved();
        let mut has_joined_ids = false;
        for unit in self.units.iter_mut().filter(|_| !users.is_empty()) {
            if let Some(user) = users.get(&(unit.key, unit.check)) {
                ((unit.key, unit.check), has_joined_ids) = (*user, true);
            }
        }
        self.compact();
        let design = self.design;
        let mut units = self.units;
        let mut tally = self.tally;
        let first = units.iter().map(|unit| unit.time).min().unwrap_or(0);
        let origin = design
            .start
            .unwrap_or(first - first.rem_euclid(design.look_every()));
        let end = design
            .plan
            .duration
            .map_or(i64::MAX, |span| origin + span.0);
        let mut ranks = vec![0; self.cluster_arms.len()];
        self.clusters
            .values()
            .zip(0..)
            .for_each(|(index, rank)| ranks[*index as usize] = rank);
        units.retain_mut(|unit| {
            let is_mixed =
                unit.arm == MIXED || self.cluster_arms.get(unit.cluster as usize) == Some(&MIXED);
            unit.cluster = ranks
                .get(unit.cluster as usize)
                .copied()
                .unwrap_or(unit.cluster);
            tally.late += u64::from(unit.time >= end);
            tally.mixed_units += u64::from(is_mixed && unit.time < end);
            !is_mixed && unit.time < end
        });
        units.shrink_to_fit();
        let shift = 64 - units.len().max(2).ilog2();
        let mut directory = vec![0; (1 << (64 - shift)) + 1];
        units
            .iter()
            .for_each(|unit| directory[(unit.key >> shift) as usize + 1] += 1);
        (1..directory.len()).for_each(|at| directory[at] += directory[at - 1]);
        let (offsets, width) = offsets(&design.measures);
        Join {
            phases: Phases::of(&design, origin, &units, ranks.len()),
            profiles: self.profiles,
            midnights: midnights(&design),
            currencies: Vec::new(),
            users,
            has_joined_ids,
            aggregates: None,
            caps: design
                .plan
                .metrics
                .iter()
                .map(|metric| metric.fixed_cap())
                .collect(),
            timestamps: Timestamps::of(&design),
            horizon: self.horizon,
            origin,
            clusters: ranks.len(),
            cells: vec![0; units.len() * width],
            values: vec![Vec::new(); design.measures.len()],
            pass: 0..units.len() as u32,
            is_first_pass: true,
            waiting: Vec::new(),
            buffered: Vec::new(),
            max_buffered: MAX_BUFFERED_BYTES / size_of::<BufferedEvent>(),
            design,
            units,
            shift,
            directory,
            offsets,
            width,
            tally,
        }
    }
}

/// Returns the offset of each measure in a unit's words, and the number of words per unit.
fn offsets(measures: &[Measure]) -> (Vec<usize>, usize) {
    let mut width = 0;
    let offsets = measures.iter().map(|measure| {
        let words = match measure.fold {
            Fold::Count => 1,
            Fold::Sum => 4,
            Fold::Values => 0,
        };
        width += words;
        width - words
    });
    (offsets.collect(), width)
}

fn sum_in(words: &[u32]) -> i128 {
    words[..4]
        .iter()
        .rev()
        .fold(0, |sum, word| sum << 32 | i128::from(*word))
}

/// A buffered event. A missing value is NaN, and a missing ID is 0.
#[derive(Clone, Copy, Debug)]
struct BufferedEvent {
    unit: u32,
    event: u16,
    /// The position of its currency in [`Join::currencies`] plus one, or 0.
    currency: u16,
    id: u64,
    time: i64,
    value: f64,
}

/// The second step of an analysis, which reads the events in one or more passes.
pub struct Join {
    pub(crate) design: Arc<Design>,
    pub(crate) horizon: Horizon,
    /// The time from which looks are counted.
    pub(crate) origin: i64,
    pub(crate) units: Vec<Unit>,
    pub(crate) clusters: usize,
    /// For each quantile measure, the values with their units.
    pub(crate) values: Vec<Vec<(f64, u32)>>,
    pub(crate) tally: Tally,
    pub(crate) phases: Phases,
    pub(crate) profiles: Profiles,
    /// Whether some exposure or event was attributed through an anonymous id.
    pub(crate) has_joined_ids: bool,
    /// The results of the metrics' queries in another engine, which then stand for the units.
    pub(crate) aggregates: Option<crate::sums::Aggregates>,
    /// The cap of each metric. Percentiles are known after the last pass.
    pub(crate) caps: Vec<Option<f64>>,
    /// The times of each event that CUPED uses, by event, until the end of the first pass.
    timestamps: BTreeMap<usize, Timestamps>,
    /// The user of each anonymous id.
    users: BTreeMap<Key, Key>,
    midnights: [i64; 3],
    currencies: Vec<[u8; 3]>,
    /// The index of the first unit for each key prefix.
    directory: Vec<u32>,
    shift: u32,
    cells: Vec<u32>,
    offsets: Vec<usize>,
    width: usize,
    waiting: Vec<((u64, u16), BufferedEvent)>,
    /// The buffered events that have an ID and belong to the units of this pass.
    buffered: Vec<BufferedEvent>,
    max_buffered: usize,
    pass: std::ops::Range<u32>,
    is_first_pass: bool,
}

impl Join {
    /// Sets the memory limit for events with IDs.
    pub fn hold_at_most(&mut self, bytes: usize) {
        self.max_buffered = (bytes / size_of::<BufferedEvent>()).max(4);
    }

    /// Adds an event.
    pub fn take(&mut self, row: &Row<'_>) {
        self.take_with(row, &Attributes::default());
    }

    /// Like [`take`](Self::take), with the event's currency and the attributes that filters need.
    pub fn take_with(&mut self, row: &Row<'_>, attributes: &Attributes<'_>) {
        let mut is_known = false;
        for event in 0..self.design.sources.len() {
            if self.design.sources[event].name == row.name {
                is_known = true;
                if self.passes(event, row, attributes) {
                    self.take_as(event, row, attributes);
                }
            }
        }
        if self.is_first_pass {
            self.tally.event_rows += 1;
            let mut sources = self.design.sources.iter();
            let is_miscased =
                !is_known && sources.any(|source| source.name.eq_ignore_ascii_case(row.name));
            if is_miscased
                && self
                    .tally
                    .miscased
                    .as_deref()
                    .is_none_or(|known| row.name < known)
            {
                self.tally.miscased = Some(row.name.to_owned());
            }
            self.tally.last_event = self.tally.last_event.max(Some(row.time));
        }
    }

    /// Applies the filter of an event of the plan.
    fn passes(&mut self, event: usize, row: &Row<'_>, attributes: &Attributes<'_>) -> bool {
        let Some(filter) = &self.design.sources[event].filter else {
            return true;
        };
        let find = |name: &str| match name {
            "value" => row.value.map(|value| value.to_string()),
            _ => attributes.get(name),
        };
        let quality = &mut self.tally.quality[event];
        quality.filtered += 1;
        for name in filter.attributes() {
            if !quality.attributes.contains(name) && find(name).is_some() {
                quality.attributes.insert(name.to_owned());
            }
        }
        filter.holds(find)
    }

    fn take_as(&mut self, event: usize, row: &Row<'_>, attributes: &Attributes<'_>) {
        self.tally.events[event][0] += u64::from(self.is_first_pass);
        let id = row.id.filter(|_| !planted!("repeated-events-counted"));
        if !self.is_first_pass && id.is_none() {
            return;
        }
        let code = attributes
            .currency()
            .map(|code| std::array::from_fn(|letter| code.as_bytes()[letter].to_ascii_uppercase()));
        let buffered = BufferedEvent {
            unit: 0,
            event: event as u16,
            currency: code.map_or(0, |code| {
                crate::design::intern(&mut self.currencies, code) as u16 + 1
            }),
            id: id.map_or(0, |id| xxh3_64(id.as_bytes()).max(1)),
            time: row.time,
            // Adding 0 normalizes -0 to 0.
            value: row
                .value
                .filter(|value| value.abs() <= MAX_VALUE)
                .map_or(f64::NAN, |value| value + 0.0),
        };
        let unit_key = key(row.unit);
        let user = self.users.get(&unit_key);
        self.has_joined_ids |= user.is_some();
        self.waiting.push((*user.unwrap_or(&unit_key), buffered));
        if self.waiting.len() == BATCH {
            self.resolve_waiting();
        }
    }

    /// Counts what [`Quality`] needs of an event that is `since` after its unit's exposure.
    fn inspect(&mut self, buffered: &BufferedEvent, since: i64) {
        let is_amount =
            |measure: &Measure| measure.fold != Fold::Count && self.counts(measure, buffered);
        let has_amount = buffered.currency > 0
            && !buffered.value.is_nan()
            && self.design.measures.iter().any(is_amount);
        if let Some(timestamps) = self.timestamps.get_mut(&usize::from(buffered.event)) {
            timestamps.add(buffered.time);
        }
        let quality = &mut self.tally.quality[usize::from(buffered.event)];
        if has_amount {
            quality
                .currencies
                .insert(self.currencies[usize::from(buffered.currency) - 1]);
        }
        quality.zeros += u64::from(buffered.value == 0.0);
        if self.midnights.contains(&buffered.time.rem_euclid(DAY)) {
            quality.midnights += 1;
            quality.midnights_before += u64::from((1 - DAY..0).contains(&since));
        }
    }

    fn resolve_waiting(&mut self) {
        let mut waiting = std::mem::take(&mut self.waiting);
        for ((key, _), buffered) in &mut waiting {
            buffered.unit = self.directory[(*key >> self.shift) as usize];
        }
        // A branch-free step that loads the units into the CPU cache in parallel.
        for ((key, _), buffered) in &mut waiting {
            buffered.unit += u32::from(
                self.units
                    .get(buffered.unit as usize)
                    .is_some_and(|unit| unit.key < *key),
            );
        }
        waiting.retain_mut(|(target, buffered)| {
            let mut units = self.units[buffered.unit as usize..]
                .iter()
                .map(|unit| (unit.key, unit.check))
                .zip(buffered.unit..);
            let found = units
                .find(|(key, _)| key >= target)
                .filter(|(key, _)| key == target);
            found.inspect(|(_, index)| buffered.unit = *index).is_some()
        });
        for (_, buffered) in waiting.drain(..) {
            self.tally.events[usize::from(buffered.event)][1] += u64::from(self.is_first_pass);
            let since = buffered
                .time
                .saturating_sub(self.units[buffered.unit as usize].time);
            if self.is_first_pass && (-DAY..DAY).contains(&since) {
                self.tally.around[usize::from(buffered.event)][usize::from(since >= 0)] += 1;
            }
            if self.is_first_pass {
                self.inspect(&buffered, since);
            }
            match buffered.id {
                0 => self.add(buffered),
                _ => self.hold(buffered),
            }
        }
        self.waiting = waiting;
    }

    fn counts(&self, measure: &Measure, buffered: &BufferedEvent) -> bool {
        let since = buffered
            .time
            .saturating_sub(self.units[buffered.unit as usize].time);
        let to = measure.to + i64::from(planted!("window-end-included"));
        let is_known = self.horizon.time().is_none_or(|end| buffered.time < end);
        measure.event == usize::from(buffered.event)
            && (measure.from..to).contains(&since)
            && is_known
    }

    fn hold(&mut self, buffered: BufferedEvent) {
        if !self.pass.contains(&buffered.unit)
            || !self
                .design
                .measures
                .iter()
                .any(|measure| self.counts(measure, &buffered))
        {
            return;
        }
        self.buffered.push(buffered);
        if self.buffered.len() >= self.max_buffered {
            // Defer the last quarter of the units to the next pass. All events of one unit must fit.
            let cut = self.buffered.len() / 4 * 3;
            let end = self
                .buffered
                .select_nth_unstable_by_key(cut, |buffered| buffered.unit)
                .1
                .unit;
            self.pass.end = end.max(self.pass.start + 1);
            self.buffered
                .retain(|buffered| buffered.unit < self.pass.end);
            self.max_buffered = self.max_buffered.max(self.buffered.len() / 3 * 4);
        }
    }

    fn add(&mut self, buffered: BufferedEvent) {
        let mut lacks_value = false;
        for (at, measure) in self.design.measures.iter().enumerate() {
            if !self.counts(measure, &buffered) {
                continue;
            }
            let words = &mut self.cells[buffered.unit as usize * self.width + self.offsets[at]..];
            match measure.fold {
                Fold::Count => words[0] = words[0].saturating_add(1),
                _ if buffered.value.is_nan() => lacks_value = true,
                Fold::Sum => {
                    let integer = buffered.value as i64;
                    let parts = ((buffered.value - integer as f64) * SCALE
                        + 0.5_f64.copysign(buffered.value)) as i64;
                    let sum = if planted!("float-sums") {
                        ((sum_in(words) as f64 / SCALE + buffered.value) * SCALE) as i128
                    } else {
                        sum_in(words) + i128::from(integer) * SCALE as i128 + i128::from(parts)
                    };
                    (0..4).for_each(|word| words[word] = (sum >> (32 * word)) as u32);
                }
                Fold::Values => self.values[at].push((buffered.value, buffered.unit)),
            }
        }
        self.tally.events[usize::from(buffered.event)][2] += u64::from(lacks_value);
    }

    /// Returns the design, whose pre-exposure periods may have been moved by the end of a pass.
    pub fn design(&self) -> &Design {
        &self.design
    }

    /// Moves CUPED's periods back by the resolution of their events, so that each row in them ends before the exposure.
    /// If one moves, it discards the events so far and returns true.
    fn align_periods(&mut self) -> bool {
        let mut resolutions = BTreeMap::new();
        for (event, timestamps) in std::mem::take(&mut self.timestamps) {
            let resolution = timestamps.resolution(self.midnights);
            let is_aligned =
                resolution <= SECOND && self.units.iter().all(|unit| unit.time % resolution == 0);
            if !is_aligned {
                resolutions.insert(event, resolution);
            }
        }
        if resolutions.is_empty() {
            return false;
        }

        for measure in &mut Arc::make_mut(&mut self.design).measures {
            if let Some(resolution) = resolutions.get(&measure.event).filter(|_| measure.from < 0) {
                measure.from -= resolution - 1;
                measure.to -= resolution - 1;
            }
        }
        self.tally = std::mem::take(&mut self.tally).without_events(&self.design);
        self.cells.fill(0);
        self.values.iter_mut().for_each(Vec::clear);
        self.buffered.clear();
        self.pass = 0..self.units.len() as u32;
        true
    }

    /// Ends a pass over all events. Returns whether another pass is needed.
    pub fn end_pass(&mut self) -> bool {
        self.resolve_waiting();
        if self.align_periods() {
            return true;
        }

        let mut buffered = std::mem::take(&mut self.buffered);
        let identity = |event: &BufferedEvent| (event.unit, event.event, event.id);
        if planted!("float-sums") {
            let read = Vec::from_iter(buffered.iter().map(identity));
            buffered.sort_by_cached_key(|event| read.iter().position(|id| *id == identity(event)));
        } else {
            buffered.sort_unstable_by_key(identity);
        }
        for copies in buffered.chunk_by(|a, b| identity(a) == identity(b)) {
            self.tally.repeated_events += copies.len() as u64 - 1;
            let earliest = |left: BufferedEvent, other: &BufferedEvent| BufferedEvent {
                time: left.time.min(other.time),
                value: left.value.min(other.value),
                ..left
            };
            self.add(copies.iter().fold(copies[0], earliest));
        }
        (self.pass, self.is_first_pass) = (self.pass.end..self.units.len() as u32, false);
        if self.pass.is_empty() {
            let order = |a: &(f64, u32), b: &(f64, u32)| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1));
            self.values
                .iter_mut()
                .for_each(|values| values.sort_unstable_by(order));
            self.caps = (0..self.caps.len()).map(|index| self.cap(index)).collect();
        }
        !self.pass.is_empty()
    }

    /// Returns the memory in use.
    pub fn bytes(&self) -> usize {
        let values: usize = self
            .values
            .iter()
            .map(|values| size_of_val(&values[..]))
            .sum();
        size_of_val(&self.units[..])
            + 4 * (self.directory.len() + self.cells.len())
            + size_of_val(&self.buffered[..])
            + values
            + 64 * self.users.len()
            + self.profiles.bytes()
    }

    /// Returns the count or the sum of a measure for a unit.
    pub(crate) fn measured(&self, unit: usize, measure: usize) -> f64 {
        let words = &self.cells[unit * self.width + self.offsets[measure]..];
        match self.design.measures[measure].fold {
            Fold::Count => f64::from(words[0]),
            Fold::Sum => {
                let sum = sum_in(words);
                i64::try_from(sum).map_or_else(|_| sum as f64, |sum| sum as f64) / SCALE
            }
            Fold::Values => 0.0,
        }
    }
}
