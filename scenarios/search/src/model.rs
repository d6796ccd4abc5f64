//! The reference model: documents, queries, and results computed by a scan. It shares no code with the index.

use holdfast_sim::draw::Draws;
use holdfast_worker::machine::{abbreviate, mismatch};
use serde_json::{Value, json};
use std::{collections::BTreeMap, fmt};

/// The vocabulary, most frequent words first.
const WORDS: [&str; 12] = [
    "sea", "sand", "salt", "wind", "wave", "kelp", "reef", "tide", "törn", "shell", "wreck",
    "whale",
];
/// The last field is rare, so that some segments predate it.
const FIELDS: [&str; 3] = ["text", "title", "remark"];
const TAGS: [&str; 4] = ["blue", "green", "grey", "red"];

/// Returns the index definition. The last field is added dynamically by the first document that has it.
pub(super) fn definition(history: &str) -> String {
    let fields = json!({"text": {"type": "text"}, "title": {"type": "text"}, "tag": {"type": "keyword"}, "size": {"type": "long"}});
    json!({"settings": {"history": history}, "mappings": {"properties": fields}}).to_string()
}

/// Returns the mappings that are added during a run. They require the current data version.
pub(super) fn extension() -> Value {
    let parts = json!({"type": "nested", "properties": {"tag": {"type": "keyword"}, "size": {"type": "long"}}});
    json!({"properties": {"parts": parts, "place": {"type": "dense_vector", "dims": 3, "similarity": "l2_norm"}}})
}

/// Draws a vector. Many are equally far apart, and those with a large coordinate lose the small ones when quantized.
fn place(draws: &mut Draws) -> [u64; 3] {
    [
        500 * draws.range(0, 3),
        draws.range(0, 4),
        draws.range(0, 4),
    ]
}

fn word(draws: &mut Draws) -> &'static str {
    WORDS[(draws.unit().powi(2) * WORDS.len() as f64) as usize]
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Note {
    /// The values of each field. A field has at most 40 words, above which BM25 rounds lengths.
    texts: [Vec<Vec<&'static str>>; 3],
    tag: Option<&'static str>,
    pub size: Option<u64>,
    /// Nested objects, each with a tag and a size.
    parts: Vec<(&'static str, u64)>,
    place: Option<[u64; 3]>,
}

impl Note {
    /// Generates a note. It has the fields of [`extension`] only if `is_extended`.
    pub fn draw(draws: &mut Draws, is_extended: bool) -> Note {
        let counts = [
            draws.range(1, 3),
            draws.range(0, 2),
            draws.chance(0.03).into(),
        ];
        Note {
            texts: counts.map(|count| {
                (0..count)
                    .map(|_| (0..draws.magnitude(1, 20)).map(|_| word(draws)).collect())
                    .collect()
            }),
            tag: draws.chance(0.8).then(|| *draws.pick(&TAGS)),
            size: draws.chance(0.8).then(|| draws.range(0, 20)),
            parts: (0..if is_extended { draws.range(0, 4) } else { 0 })
                .map(|_| (*draws.pick(&TAGS), draws.range(0, 20)))
                .collect(),
            place: (is_extended && draws.chance(0.8)).then(|| place(draws)),
        }
    }

    pub fn json(&self) -> String {
        let mut note = json!({"tag": self.tag, "size": self.size});
        for (field, values) in FIELDS.iter().zip(&self.texts) {
            note[field] = values.iter().map(|words| words.join(" ")).collect();
        }
        if !self.parts.is_empty() {
            note["parts"] = self
                .parts
                .iter()
                .map(|(tag, size)| json!({"tag": tag, "size": size}))
                .collect();
        }
        if let Some(place) = self.place {
            note["place"] = json!(place);
        }
        note.to_string()
    }

    fn words(&self, field: usize) -> impl Iterator<Item = &'static str> {
        self.texts[field].iter().flatten().copied()
    }
}

#[derive(Clone, Debug)]
pub(super) enum Query {
    All,
    /// One word, or a phrase, in a field.
    Words(usize, Vec<&'static str>),
    Prefix(&'static str),
    Tag(&'static str),
    Sizes(u64, u64),
    /// Clauses with `+`, `-` or no sign, and a boost.
    Group(Vec<(&'static str, Query)>, u64),
    /// Notes with parts that have both the tag and at least the size. The score is the number of such parts.
    Parts(&'static str, u64),
    /// The given number of matches of a filter that are nearest to a vector.
    Nearest([u64; 3], usize, Box<Query>),
}

impl Query {
    /// Generates a random query on the first `fields` fields.
    pub fn draw(draws: &mut Draws, fields: u64, depth: u32) -> Query {
        let field = if draws.chance(0.7) {
            0
        } else {
            draws.range(0, fields) as usize
        };
        match draws.range(0, 16 + 8 * u64::from(depth)) {
            0..9 => Query::Words(field, vec![word(draws)]),
            9..12 => Query::Words(field, (0..draws.range(2, 4)).map(|_| word(draws)).collect()),
            12 => Query::Prefix(draws.pick::<&str>(&["s", "sa", "w", "tö"])),
            13 => Query::Tag(draws.pick::<&str>(&TAGS)),
            14 => Query::Sizes(draws.range(0, 15), draws.range(5, 25)),
            15 => Query::All,
            _ => {
                let clauses = (0..draws.range(1, 5)).map(|_| {
                    (
                        *draws.pick(&["", "", "", "", "+", "-"]),
                        Query::draw(draws, fields, depth - 1),
                    )
                });
                Query::Group(clauses.collect(), draws.range(1, 4))
            }
        }
    }

    /// Generates a random query on the fields of [`extension`]. Lucene's syntax cannot express it.
    pub fn draw_extended(draws: &mut Draws) -> Query {
        if draws.chance(0.5) {
            return Query::Parts(draws.pick::<&str>(&TAGS), draws.range(0, 20));
        }
        let filter = if draws.chance(0.5) {
            Query::All
        } else {
            Query::draw(draws, 2, 1)
        };
        Query::Nearest(
            place(draws),
            draws.magnitude(1, 30) as usize,
            Box::new(filter),
        )
    }

    /// Returns the query in Elasticsearch's syntax.
    pub fn json(&self) -> Value {
        match self {
            Query::Parts(tag, size) => {
                let filter =
                    json!([{"term": {"parts.tag": tag}}, {"range": {"parts.size": {"gte": size}}}]);
                let query = json!({"constant_score": {"filter": {"bool": {"filter": filter}}}});
                json!({"nested": {"path": "parts", "score_mode": "sum", "query": query}})
            }
            Query::Nearest(place, k, filter) => {
                json!({"knn": {"field": "place", "query_vector": place, "k": k, "filter": filter.json()}})
            }
            _ => json!({"query_string": {"query": self.to_string()}}),
        }
    }

    pub fn matches(&self, note: &Note) -> bool {
        self.scores(&[note])[0].is_some()
    }

    /// Returns the score of each note, or `None` if it does not match.
    fn scores(&self, notes: &[&Note]) -> Vec<Option<f64>> {
        let count =
            |has: &dyn Fn(&Note) -> bool| notes.iter().filter(|note| has(note)).count() as f64;
        let idf = |with: f64, all: f64| (1.0 + (all - with + 0.5) / (with + 0.5)).ln();
        let constant = |score, has: &dyn Fn(&Note) -> bool| {
            notes
                .iter()
                .map(|note| has(note).then_some(score))
                .collect()
        };
        match self {
            Query::All => constant(1.0, &|_| true),
            Query::Parts(tag, size) => {
                let counts = notes.iter().map(|note| {
                    note.parts
                        .iter()
                        .filter(|part| part.0 == *tag && part.1 >= *size)
                        .count()
                });
                counts
                    .map(|count| (count > 0).then_some(count as f64))
                    .collect()
            }
            Query::Nearest(target, k, filter) => {
                let square = |place: [u64; 3]| -> u64 {
                    place
                        .iter()
                        .zip(target)
                        .map(|(one, other)| one.abs_diff(*other).pow(2))
                        .sum()
                };
                let allowed = filter.scores(notes).into_iter().zip(notes).enumerate();
                let mut nearest = Vec::from_iter(allowed.filter_map(|(index, (score, note))| {
                    Some((square(score.and(note.place)?), index))
                }));
                nearest.sort_unstable();
                let mut scores = vec![None; notes.len()];
                for (square, index) in nearest.into_iter().take(*k) {
                    scores[index] = Some(1.0 / (1.0 + square as f64));
                }
                scores
            }
            Query::Prefix(prefix) => constant(1.0, &|note| {
                note.words(0).any(|word| word.starts_with(prefix))
            }),
            Query::Sizes(from, to) => constant(1.0, &|note| {
                note.size.is_some_and(|size| (*from..*to).contains(&size))
            }),
            Query::Tag(tag) => {
                let has = |note: &Note| note.tag == Some(tag);
                constant(
                    idf(count(&has), count(&|note| note.tag.is_some())) / 2.2,
                    &has,
                )
            }
            Query::Words(field, words) => {
                let all = count(&|note| !note.texts[*field].is_empty());
                let average = notes.iter().flat_map(|note| note.words(*field)).count() as f64 / all;
                let weight: f64 = words
                    .iter()
                    .map(|word| {
                        idf(
                            count(&|note| note.words(*field).any(|one| one == *word)),
                            all,
                        )
                    })
                    .sum();
                let score = |note: &&Note| {
                    let times = note.texts[*field]
                        .iter()
                        .flat_map(|value| value.windows(words.len()))
                        .filter(|run| run == words)
                        .count() as f64;
                    (times > 0.0).then(|| {
                        weight * times
                            / (times
                                + 1.2 * (0.25 + 0.75 * note.words(*field).count() as f64 / average))
                    })
                };
                notes.iter().map(score).collect()
            }
            Query::Group(clauses, boost) => {
                let scored: Vec<_> = clauses
                    .iter()
                    .map(|(sign, query)| (*sign, query.scores(notes)))
                    .collect();
                let score = |note: usize| {
                    let each = || scored.iter().map(|(sign, scores)| (*sign, scores[note]));
                    let is_allowed =
                        each().all(|clause| !matches!(clause, ("+", None) | ("-", Some(_))));
                    let is_wanted = each().any(|(_, score)| score.is_some())
                        || each().all(|(sign, _)| sign == "-");
                    (is_allowed && is_wanted)
                        .then(|| each().filter_map(|(_, score)| score).sum::<f64>() * *boost as f64)
                };
                (0..notes.len()).map(score).collect()
            }
        }
    }
}

impl fmt::Display for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Query::All => write!(f, "*:*"),
            Query::Parts(..) | Query::Nearest(..) => write!(f, "{}", self.json()),
            Query::Words(field, words) => {
                write!(f, "{}:\"{}\"", FIELDS[*field], words.join(" "))
            }
            Query::Prefix(prefix) => write!(f, "text:{prefix}*"),
            Query::Tag(tag) => write!(f, "tag:{tag}"),
            Query::Sizes(from, to) => write!(f, "size:[{from} TO {to}}}"),
            Query::Group(clauses, boost) => {
                let clauses: Vec<String> = clauses
                    .iter()
                    .map(|(sign, query)| format!("{sign}{query}"))
                    .collect();
                write!(f, "({})^{boost}", clauses.join(" "))
            }
        }
    }
}

/// The sort orders to request, in REST API syntax.
pub(super) const ORDERS: [&str; 5] = ["_score", "_score", "_doc", "tag,size:desc", "size:desc,tag"];

/// The result pages that a client has received for a query.
#[derive(Clone, Debug)]
pub(super) struct Pages {
    pub query: Query,
    pub order: &'static str,
    pub version: u64,
    pub total: u64,
    /// The id, the score and the JSON of each hit.
    pub hits: Vec<(String, f32, String)>,
    /// The number of matches with each tag.
    pub tags: BTreeMap<String, u64>,
    /// Whether the last page has been received.
    pub is_whole: bool,
}

impl Pages {
    pub fn new(query: Query, order: &'static str) -> Pages {
        Pages {
            query,
            order,
            version: 0,
            total: 0,
            hits: Vec::new(),
            tags: BTreeMap::new(),
            is_whole: false,
        }
    }
}

impl fmt::Display for Pages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hits = abbreviate(self.hits.iter().map(|(id, ..)| id.clone()));
        write!(f, "{} matches, hits so far {hits}", self.total)
    }
}

/// The id and the new content of a document.
pub(super) type Change = (String, Option<Note>);

/// The change that created each version, starting at version 1.
#[derive(Default)]
pub(super) struct History(pub Vec<Change>);

impl History {
    pub fn newest(&self) -> u64 {
        self.0.len() as u64
    }

    pub fn get(&self, id: &str) -> Option<&Note> {
        self.0.iter().rfind(|(known, _)| known == id)?.1.as_ref()
    }

    /// Returns the ids in a version that match a query and were last written up to version `written`.
    pub fn survivors(&self, query: &Query, written: u64, version: u64) -> Vec<&str> {
        let later = &self.0[written as usize..version as usize];
        let (ids, notes) = self.at(written);
        let matching = ids
            .into_iter()
            .zip(notes)
            .filter(|(_, note)| query.matches(note));
        matching
            .map(|(id, _)| id)
            .filter(|id| later.iter().all(|(changed, _)| changed != id))
            .collect()
    }

    /// Returns the documents of a version, in write order.
    fn at(&self, version: u64) -> (Vec<&str>, Vec<&Note>) {
        let changes = self.0.iter().take(version as usize).enumerate();
        let mut last = BTreeMap::new();
        last.extend(changes.clone().map(|(place, (id, _))| (id, place)));
        changes
            .filter(|(place, (id, _))| last[id] == *place)
            .filter_map(|(_, (id, note))| Some((id.as_str(), note.as_ref()?)))
            .unzip()
    }

    /// Compares a search result with a scan.
    pub fn check(&self, pages: &Pages) -> Result<(), String> {
        let wrong = |what: String| {
            Err(format!(
                "{} sorted by {} at version {}: {what}",
                pages.query, pages.order, pages.version
            ))
        };
        let (ids, notes) = self.at(pages.version);
        let mut matches: Vec<(usize, f64)> = (0..)
            .zip(pages.query.scores(&notes))
            .filter_map(|(place, score)| Some((place, score?)))
            .collect();
        let mut tags = BTreeMap::new();
        for tag in matches.iter().filter_map(|(place, _)| notes[*place].tag) {
            *tags.entry(tag.to_owned()).or_default() += 1;
        }
        if pages.total != matches.len() as u64 {
            return wrong(format!(
                "expected {} matches, got {}",
                matches.len(),
                pages.total
            ));
        }
        if pages.tags != tags {
            return wrong(format!("matches by tag: {}", mismatch(&tags, &pages.tags)));
        }
        for (id, score, json) in &pages.hits {
            match matches
                .iter_mut()
                .find(|(place, _)| ids[*place] == id && notes[*place].json() == *json)
            {
                // Use the rounded score from here on, because it decides near ties.
                Some((_, exact)) if (*exact - f64::from(*score)).abs() <= 1e-5 * *exact => {
                    *exact = (*score).into()
                }
                Some((_, exact)) => {
                    return wrong(format!("expected score {exact:.6} for {id}, got {score}"));
                }
                None => {
                    let place = ids.iter().position(|known| known == id);
                    return wrong(match place.map(|place| notes[place].json()) {
                        None => format!("expected no document {id}, got {json}"),
                        Some(own) if own == *json => {
                            format!("expected {id} not to match, got {json}")
                        }
                        Some(own) => format!("expected {id} to be {own}, got {json}"),
                    });
                }
            }
        }
        // A match on a later page may score higher within the rounding error.
        for (_, score) in matches
            .iter_mut()
            .filter(|(place, _)| pages.hits.iter().all(|(id, ..)| id != ids[*place]))
        {
            *score *= 1.0 - 3e-5;
        }
        sort(&mut matches, &notes, pages.order);
        let wanted: Vec<&str> = matches
            .iter()
            .map(|(place, _)| ids[*place])
            .take(if pages.is_whole {
                usize::MAX
            } else {
                pages.hits.len()
            })
            .collect();
        let found: Vec<&str> = pages.hits.iter().map(|(id, ..)| id.as_str()).collect();
        if found == wanted {
            Ok(())
        } else {
            wrong(format!("hits: {}", mismatch(&wanted, &found)))
        }
    }
}

/// Sorts pairs of note index and score. The sort is stable.
fn sort(matches: &mut [(usize, f64)], notes: &[&Note], order: &str) {
    let (tag, size) = (
        |place: usize| (notes[place].tag.is_none(), notes[place].tag),
        |place: usize| std::cmp::Reverse(notes[place].size),
    );
    match order {
        "_score" => matches.sort_by(|(_, one), (_, other)| (other + 0.0).total_cmp(&(one + 0.0))),
        "tag,size:desc" => matches.sort_by_key(|(place, _)| (tag(*place), size(*place))),
        "size:desc,tag" => matches.sort_by_key(|(place, _)| (size(*place), tag(*place))),
        _ => {}
    }
}
