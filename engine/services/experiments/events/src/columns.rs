//! Maps a file's columns to fields.

use crate::{
    Kind, Options,
    cells::{quote, shorten},
    zones::HeaderZone,
};
use holdfast_money::table::{Currencies, split_brackets};
use holdfast_text::{Vocabulary, key};
use std::sync::LazyLock;

/// The key under which PostHog has an object, which some of its exports write as JSON text.
pub const PROPERTIES: &str = "properties";

/// The keys of the option `columns`.
pub const SETTABLE: [&str; 8] = [
    "time",
    "unit",
    "variant",
    "experiment",
    "cluster",
    "event",
    "value",
    "id",
];

/// A field that a column can hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Field {
    Time,
    /// The date, if the time of day is in a separate column.
    Date,
    Unit,
    /// The variant or the event.
    Name,
    Value,
    Id,
    Currency,
    Experiment,
    Cluster,
    /// The id that the unit had before it logged in.
    Anonymous,
    /// The feature flag of an exposure.
    Flag,
    /// The event name in a file of exposures, which may also have other events.
    Trigger,
}

/// The number of fields.
pub const FIELDS: usize = 12;

impl Field {
    /// Returns the name of this field in messages and options.
    pub fn word(self, kind: Kind) -> &'static str {
        match (self, kind) {
            (Field::Time, _) => "time",
            (Field::Date, _) => "date",
            (Field::Unit, _) => "unit",
            (Field::Name, Kind::Exposures) => "variant",
            (Field::Name, Kind::Events) => "event",
            (Field::Value, _) => "value",
            (Field::Id, _) => "id",
            (Field::Currency, _) => "currency",
            (Field::Experiment, _) => "experiment",
            (Field::Cluster, _) => "cluster",
            (Field::Anonymous, _) => "anonymous id",
            (Field::Flag, _) => "flag",
            (Field::Trigger, _) => "event name",
        }
    }

    fn all_of(kind: Kind) -> &'static [Field] {
        use Field::*;
        match kind {
            Kind::Exposures => &[
                Time, Date, Unit, Anonymous, Name, Experiment, Cluster, Flag, Trigger,
            ],
            Kind::Events => &[Time, Date, Unit, Anonymous, Name, Value, Id, Currency],
        }
    }
}

// Each list is in order of preference.
const TIMES: &str = "timestamp|event_timestamp|event_time|exposure_timestamp|exposure_time|exposed_at|first_exposure|first_exposed_at|\
    assigned_at|assignment_time|occurred_at|datetime|event_datetime|date_and_time|ts|event_ts|zeitstempel|zeitpunkt|datum_uhrzeit|\
    datum_zeit|horodatage|date_heure|date_et_heure|marca_de_tiempo|marca_temporal|fecha_hora|fecha_y_hora|time|time_of_day|uhrzeit|zeit|\
    heure|hora|epoch|unix_time|unix_timestamp|at|when|original_timestamp|client_event_time|derived_tstamp|created_at|created|logged_at|\
    sent_at|collector_tstamp|received_at|temps|tiempo";
const DATES: &str = "date|event_date|exposure_date|datum|fecha|day|dt|jour|día";
const UNITS: &str = "unit|unit_id|user_id|user|targeting_key|user_key|uid|distinct_id|subject_id|subject|visitor_id|visitor|customer_id|\
    customer|person_id|member_id|participant_id|participant|nutzer_id|nutzer|benutzer_id|benutzer|kunden_id|kundennummer|kunde|besucher_id|\
    besucher|id_utilisateur|utilisateur_id|utilisateur|id_client|visiteur|id_usuario|id_de_usuario|usuario_id|usuario|id_cliente|cliente|\
    visitante|anonymous_id|anon_id|anon_distinct_id|previous_id|user_pseudo_id|client_id|device_id|stable_id|cookie_id|context_key|entity_id|account_id|user_name|\
    session_id";
/// The keys of the unit columns that identify a browser or a device.
const ANONYMOUS: [&str; 6] = [
    "anonymousid",
    "anonid",
    "anondistinctid",
    "previousid",
    "userpseudoid",
    "deviceid",
];
const FLAGS: &str =
    "feature_flag|flag_key|experiment_flag_key|feature_flag_key|feature_key|flag_name|flag";
const TRIGGERS: &str = "event|event_name|event_type|type";
const VARIANTS: &str = "variant|variant_name|variant_key|variant_id|variation|variation_name|variation_key|variation_id|experiment_variant|\
    feature_flag_response|exp_variant_string|variante|arm|treatment|treatment_group|test_group|experiment_group|ab_group|group|group_name|assignment|bucket|\
    condition|branch|testgruppe|gruppe|groupe|traitement|grupo|tratamiento|cohort";
const EVENTS: &str = "event_name|event|metric_name|metric|event_key|metric_key|event_type|ereignisname|ereignis|metrik|kennzahl|\
    nom_événement|nom_de_l'événement|événement|métrique|nombre_evento|nombre_del_evento|evento|métrica|goal|action|aktion|acción|name|type";
const VALUES: &str = "value|event_value|metric_value|amount|revenue|wert|betrag|umsatz|valeur|montant|revenu|valor|importe|monto|ingresos|\
    order_value|total|price|preis|prix|precio";
const IDS: &str =
    "event_id|message_id|insert_id|event_uuid|uuid|ereignis_id|id_événement|id_evento|id";
const CURRENCIES: &str = "currency|currency_code|währung|devise|moneda|divisa";
const EXPERIMENTS: &str = "experiment_key|experiment_id|experiment_name|experiment|test_key|test_id|test_name|expérience|experimento";
const CLUSTERS: &str = "cluster_id|cluster_key|cluster|grappe|conglomerado";

/// The JSON objects, and prefixes of flattened columns, whose members are treated as top-level columns.
const CONTAINERS: [&str; 8] = [
    "eventparams",
    "properties",
    "eventproperties",
    "props",
    "params",
    "attributes",
    "data",
    "payload",
];
/// Names that have a different meaning inside such an object, such as a product ID.
const VAGUE: [&str; 5] = ["id", "uuid", "name", "type", "action"];
/// The unit suffixes allowed in the name of a time column.
const TIME_UNITS: [&str; 11] = [
    "s", "sec", "seconds", "ms", "millis", "us", "micros", "ns", "nanos", "iso", "unix",
];
/// The rank offset for members of a nested object.
const INNER_RANK: usize = 1_000;

fn vocabulary(kind: Kind) -> &'static Vocabulary<Field> {
    use Field::*;
    static OF_EXPOSURES: LazyLock<Vocabulary<Field>> = LazyLock::new(|| {
        Vocabulary::new(&[
            (Time, TIMES),
            (Date, DATES),
            (Unit, UNITS),
            (Name, VARIANTS),
            (Experiment, EXPERIMENTS),
            (Cluster, CLUSTERS),
            (Flag, FLAGS),
            (Trigger, TRIGGERS),
        ])
    });
    static OF_EVENTS: LazyLock<Vocabulary<Field>> = LazyLock::new(|| {
        Vocabulary::new(&[
            (Time, TIMES),
            (Date, DATES),
            (Unit, UNITS),
            (Name, EVENTS),
            (Value, VALUES),
            (Id, IDS),
            (Currency, CURRENCIES),
        ])
    });
    match kind {
        Kind::Exposures => &OF_EXPOSURES,
        Kind::Events => &OF_EVENTS,
    }
}

/// Returns the field that a column's name suggests, and its rank among the names of that field.
fn meaning(kind: Kind, name: &str) -> Option<(Field, usize)> {
    let look_up = |name: &str| vocabulary(kind).ranked(&key(name));
    let bare = split_brackets(name).0;
    if let Some(found) = look_up(name).or_else(|| look_up(bare)) {
        return Some(found);
    }
    if let Some((outer, inner)) = bare.split_once('.')
        && CONTAINERS.contains(&key(outer).as_str())
    {
        // Amplitude's names begin with brackets, as in `event_properties.[Experiment] Variant`.
        let inner = if inner.is_empty() {
            name.split_once('.')?.1
        } else {
            inner
        };
        let (field, rank) = look_up(inner).filter(|_| !VAGUE.contains(&key(inner).as_str()))?;
        return Some((field, INNER_RANK + rank));
    }
    let (stem, suffix) = split_suffix(name)?;
    look_up(stem).filter(|(field, _)| match field {
        Field::Time | Field::Date => {
            TIME_UNITS.contains(&key(suffix).as_str())
                || !matches!(HeaderZone::of(suffix), HeaderZone::None)
        }
        Field::Value => Currencies::of_sign(suffix).is_some(),
        _ => false,
    })
}

/// Splits `Time (UTC)`, `time_utc`, `timeUtc` or `Revenue €` into the name and the suffix.
fn split_suffix(name: &str) -> Option<(&str, &str)> {
    match split_brackets(name) {
        (_, "") => name
            .rsplit_once([' ', '_'])
            .or_else(|| name.strip_suffix("Utc").map(|stem| (stem, "UTC"))),
        (stem, rest) => Some((stem, rest.trim_end_matches([')', ']']).trim())),
    }
}

/// The columns of a header, or the members of a JSON object, by field.
#[derive(Clone)]
pub struct Layout {
    pub kind: Kind,
    names: Vec<String>,
    columns: [Option<usize>; FIELDS],
    /// The fields and their columns.
    pub used: Vec<(Field, usize)>,
    /// The fields whose columns are set in the options.
    pub chosen: Vec<Field>,
    /// The columns that match a field but rank below the chosen column.
    pub alternatives: Vec<(Field, usize)>,
    /// Additional columns with the same name as a field's column. Their cells must match that column's.
    pub twins: Vec<(Field, usize)>,
    pub zone: HeaderZone,
    /// The currency named in the value column's header, or an empty string.
    pub currency: String,
    pub notes: Vec<String>,
}

impl Layout {
    /// Chooses a column for each field that has one.
    pub fn new(kind: Kind, options: &Options, names: Vec<String>) -> Layout {
        let mut layout = Layout {
            kind,
            names,
            columns: [None; FIELDS],
            used: Vec::new(),
            chosen: Vec::new(),
            alternatives: Vec::new(),
            twins: Vec::new(),
            zone: HeaderZone::None,
            currency: String::new(),
            notes: Vec::new(),
        };
        layout.follow(options);
        let meanings: Vec<_> = layout
            .names
            .iter()
            .map(|name| meaning(kind, name))
            .collect();
        for &field in Field::all_of(kind) {
            layout.guess(field, &meanings);
        }
        layout.read_suffixes();
        for &field in Field::all_of(kind) {
            let Some(column) = layout.column(field) else {
                continue;
            };
            layout.used.push((field, column));
            let is_twin = |other: &usize| {
                *other != column && layout.names[*other].eq_ignore_ascii_case(&layout.names[column])
            };
            layout.twins.extend(
                (0..layout.names.len())
                    .filter(is_twin)
                    .map(|twin| (field, twin)),
            );
        }
        layout
    }

    /// Assigns the columns that are set in the options.
    fn follow(&mut self, options: &Options) {
        for &field in Field::all_of(self.kind) {
            let word = field.word(self.kind);
            let Some(requested) = options.columns.get(word) else {
                continue;
            };
            let requested_key = key(requested);
            let is_like = |name: &str| !requested_key.is_empty() && key(name) == requested_key;
            let is_inner = |name: &String| {
                name.split_once('.')
                    .is_some_and(|(_, inner)| is_like(inner))
            };
            let names = || self.names.iter();
            let found = names()
                .position(|name| name == requested.trim())
                .or_else(|| names().position(|name| is_like(name)))
                .or_else(|| names().position(is_inner));
            self.columns[field as usize] = found;
            if found.is_some() {
                self.chosen.push(field);
            } else {
                self.notes.push(format!(
                    "Column {}, set in `columns.{word}`, is missing from some or all rows.",
                    quote(requested)
                ));
            }
        }
    }

    /// Assigns the best unused column to a field that has none.
    fn guess(&mut self, field: Field, meanings: &[Option<(Field, usize)>]) {
        if self.column(field).is_some() {
            return;
        }
        let is_free = |column: &usize| !self.columns.contains(&Some(*column));
        let free = || (0..meanings.len()).filter(is_free);
        let fitting = |target: Field| {
            let mut found: Vec<usize> = free()
                .filter(|column| meanings[*column].is_some_and(|(field, _)| field == target))
                .collect();
            found.sort_by_key(|column| meanings[*column].map(|(_, rank)| rank));
            found
        };
        let mut candidates = fitting(field);
        match field {
            Field::Time if candidates.is_empty() => candidates = fitting(Field::Date),
            Field::Unit => {
                candidates.extend(free().filter(|column| key(&self.names[*column]) == "id"))
            }
            // Amplitude's `event_id` is a counter on each device.
            Field::Id if self.names.iter().any(|name| name == "amplitude_id") => {
                candidates.retain(|column| self.names[*column] != "event_id");
            }
            _ => {}
        }
        let is_anonymous = |column: &usize| {
            let name = self.names[*column].rsplit('.').next().unwrap_or_default();
            field == Field::Unit && ANONYMOUS.contains(&key(name).as_str())
        };
        if candidates.first().is_some_and(|best| !is_anonymous(best)) {
            let anonymous: Vec<usize> = candidates
                .extract_if(.., |column| is_anonymous(column))
                .collect();
            if let Some(column) = anonymous.first() {
                self.columns[Field::Anonymous as usize] = Some(*column);
                let [user, anonymous] =
                    [candidates[0], *column].map(|column| quote(&self.names[column]));
                self.notes.push(format!("The unit is read from {user}, or else from {anonymous}. Rows with both link the two IDs."));
            }
        }
        let Some((&best, others)) = candidates.split_first() else {
            return;
        };
        self.columns[field as usize] = Some(best);
        self.alternatives
            .extend(others.iter().map(|other| (field, *other)));
        let is_id = |column: usize| key(&self.names[column]) == "id";
        let is_competing = |other: &&usize| !(field == Field::Unit && is_id(**other));
        let alternatives: Vec<String> = others
            .iter()
            .filter(is_competing)
            .take(5)
            .map(|other| quote(&self.names[*other]))
            .collect();
        let word = field.word(self.kind);
        let name = quote(&self.names[best]);
        if SETTABLE.contains(&word) && (is_id(best) || !alternatives.is_empty()) {
            let alternatives = if alternatives.is_empty() {
                String::new()
            } else {
                format!(", not from {}", alternatives.join(" or "))
            };
            self.notes.push(format!(
                "The {word} is read from {name}{alternatives}: set `columns.{word}` to use another column."
            ));
        }
    }

    /// Parses the time zone and currency suffixes of column names.
    fn read_suffixes(&mut self) {
        let suffix =
            |field| split_suffix(&self.names[self.column(field)?]).map(|(_, suffix)| suffix);
        let zones = [Field::Time, Field::Date].into_iter().filter_map(suffix);
        // The suffix of a name such as `exposed_AT` is not a time zone.
        let mut zones = zones
            .filter(|suffix| !suffix.eq_ignore_ascii_case("at"))
            .map(HeaderZone::of);
        let zone = zones.find(|zone| !matches!(zone, HeaderZone::None));
        let currency = suffix(Field::Value)
            .filter(|sign| Currencies::of_sign(sign).is_some())
            .map(str::to_owned);
        self.zone = zone.unwrap_or(HeaderZone::None);
        if let Some(currency) = currency {
            // The values are already converted, so a currency column holds only the original currencies.
            self.columns[Field::Currency as usize] = None;
            self.currency = currency;
        }
    }

    #[inline]
    pub fn column(&self, field: Field) -> Option<usize> {
        self.columns[field as usize]
    }

    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// Returns the name of a field's column, for a message.
    pub fn name(&self, field: Field) -> Option<String> {
        self.column(field)
            .map(|column| shorten(&self.names[column]))
    }

    /// Returns whether a column describes its row in a way that no field does. Times of delivery and unnamed columns,
    /// such as row numbers, differ between exports.
    pub fn is_attribute(&self, column: usize) -> bool {
        let is_time = self.alternatives.contains(&(Field::Time, column));
        !is_time && !self.names[column].is_empty() && !self.columns.contains(&Some(column))
    }

    /// Returns the column in which a table from PostHog has the other fields, as JSON text.
    pub fn embedded(&self) -> Option<usize> {
        let position = |target: &str| self.names.iter().position(|name| name == target);
        position("distinct_id").and(position(PROPERTIES))
    }

    /// Returns the first required field that has no column.
    pub fn missing(&self) -> Option<Field> {
        [Field::Time, Field::Unit, Field::Name]
            .into_iter()
            .filter(|field| {
                *field != Field::Name || self.column(Field::Trigger).and(self.embedded()).is_none()
            })
            .find(|field| self.column(*field).is_none())
    }

    /// Returns a note if events have no value column, but an unused column might hold the values.
    pub fn note_on_values(&self) -> Option<String> {
        let is_unread = |column: &usize| {
            !self.columns.contains(&Some(*column)) && !self.names[*column].is_empty()
        };
        let unread: Vec<String> = (0..self.names.len())
            .filter(is_unread)
            .take(5)
            .map(|column| quote(&self.names[column]))
            .collect();
        let lacks_values = self.kind == Kind::Events
            && self.column(Field::Value).or(self.embedded()).is_none()
            && !unread.is_empty();
        lacks_values.then(|| {
            format!(
                "No value column was detected: set `columns.value` if it is {}.",
                unread.join(" or ")
            )
        })
    }
}
