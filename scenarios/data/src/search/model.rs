//! The reference model: documents, queries, and results computed by a scan. It shares no code with the index.

use holdfast_sim::draw::SeededRng;
use holdfast_worker::step_log::{abbreviate, mismatch};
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
fn random_vector(rng: &mut SeededRng) -> [u64; 3] {
    [500 * rng.range(0, 3), rng.range(0, 4), rng.range(0, 4)]
}

fn word(rng: &mut SeededRng) -> &'static str {
    WORDS[(rng.unit().powi(2) * WORDS.len() as f64) as usize]
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Note {
    /// The values of each field. A field has at most 40 words, above which BM25 rounds lengths.
    texts: [Vec<Vec<&'static str>>; 3],
    tag: Option<&'static str>,
    pub size: Option<u64>,
    /// Nested objects, each with a tag and a size.
    parts: Vec<(&'static str, u64)>,
    vector: Option<[u64; 3]>,
}

impl Note {
    /// Generates a note. It has the fields of [`extension`] only if `is_extended`.
    pub fn draw(rng: &mut SeededRng, is_extended: bool) -> Note {
        let counts = [rng.range(1, 3), rng.range(0, 2), rng.chance(0.03).into()];
        Note {
            texts: counts.map(|count| {
                (0..count)
                    .map(|_| (0..rng.magnitude(1, 20)).map(|_| word(rng)).collect())
                    .collect()
            }),
            tag: rng.chance(0.8).then(|| *rng.pick(&TAGS)),
            size: rng.chance(0.8).then(|| rng.range(0, 20)),
            parts: (0..if is_extended { rng.range(0, 4) } else { 0 })
                .map(|_| (*rng.pick(&TAGS), rng.range(0, 20)))
                .collect(),
            vector: (is_extended && rng.chance(0.8)).then(|| random_vector(rng)),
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
        if let Some(vector) = self.vector {
            note["place"] = json!(vector);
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
    pub fn draw(rng: &mut SeededRng, fields: u64, depth: u32) -> Query {
        let field = if rng.chance(0.7) {
            0
        } else {
            rng.range(0, fields) as usize
        };
        match rng.range(0, 16 + 8 * u64::from(depth)) {
            0..9 => Query::Words(field, vec![word(rng)]),
            9..12 => Query::Words(field, (0..rng.range(2, 4)).map(|_| word(rng)).collect()),
            12 => Query::Prefix(rng.pick::<&str>(&["s", "sa", "w", "tö"])),
            13 => Query::Tag(rng.pick::<&str>(&TAGS)),
            14 => Query::Sizes(rng.range(0, 15), rng.range(5, 25)),
            15 => Query::All,
            _ => {
                let clauses = (0..rng.range(1, 5)).map(|_| {
                    (
                        *rng.pick(&["", "", "", "", "+", "-"]),
                        Query::draw(rng, fields, depth - 1),
                    )
                });
                Query::Group(clauses.collect(), rng.range(1, 4))
            }
        }
    }

    /// Generates a random query on the fields of [`extension`]. Lucene's syntax cannot express it.
    pub fn draw_extended(rng: &mut SeededRng) -> Query {
        if rng.chance(0.5) {
            return Query::Parts(rng.pick::<&str>(&TAGS), rng.range(0, 20));
        }
        let filter = if rng.chance(0.5) {
            Query::All
        } else {
            Query::draw(rng, 2, 1)
        };
        Query::Nearest(
            random_vector(rng),
            rng.magnitude(1, 30) as usize,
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
            Query::Nearest(vector, k, filter) => {
                json!({"knn": {"field": "place", "query_vector": vector, "k": k, "filter": filter.json()}})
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
                let square = |vector: [u64; 3]| -> u64 {
                    vector
                        .iter()
                        .zip(target)
                        .map(|(left, other)| left.abs_diff(*other).pow(2))
                        .sum()
                };
                let allowed = filter.scores(notes).into_iter().zip(notes).enumerate();
                let mut nearest = Vec::from_iter(allowed.filter_map(|(index, (score, note))| {
                    Some((square(score.and(note.vector)?), index))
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
                            count(&|note| note.words(*field).any(|left| left == *word)),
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
                    let clause_scores =
                        || scored.iter().map(|(sign, scores)| (*sign, scores[note]));
                    let is_allowed = clause_scores()
                        .all(|clause| !matches!(clause, ("+", None) | ("-", Some(_))));
                    let is_match = clause_scores().any(|(_, score)| score.is_some())
                        || clause_scores().all(|(sign, _)| sign == "-");
                    (is_allowed && is_match).then(|| {
                        clause_scores().filter_map(|(_, score)| score).sum::<f64>() * *boost as f64
                    })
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
        last.extend(changes.clone().map(|(index, (id, _))| (id, index)));
        changes
            .filter(|(index, (id, _))| last[id] == *index)
            .filter_map(|(_, (id, note))| Some((id.as_str(), note.as_ref()?)))
            .unzip()
    }

    /// Compares a search result with a scan.
    pub fn check(&self, pages: &Pages) -> Result<(), String> {
        let fail = |message: String| {
            Err(format!(
                "{} sorted by {} at version {}: {message}",
                pages.query, pages.order, pages.version
            ))
        };
        let (ids, notes) = self.at(pages.version);
        let mut matches: Vec<(usize, f64)> = (0..)
            .zip(pages.query.scores(&notes))
            .filter_map(|(index, score)| Some((index, score?)))
            .collect();
        let mut tags = BTreeMap::new();
        for tag in matches.iter().filter_map(|(index, _)| notes[*index].tag) {
            *tags.entry(tag.to_owned()).or_default() += 1;
        }
        if pages.total != matches.len() as u64 {
            return fail(format!(
                "expected {} matches, got {}",
                matches.len(),
                pages.total
            ));
        }
        if pages.tags != tags {
            return fail(format!("matches by tag: {}", mismatch(&tags, &pages.tags)));
        }
        for (id, score, json) in &pages.hits {
            match matches
                .iter_mut()
                .find(|(index, _)| ids[*index] == id && notes[*index].json() == *json)
            {
                // Use the rounded score from here on, because it decides near ties.
                Some((_, exact)) if (*exact - f64::from(*score)).abs() <= 1e-5 * *exact => {
                    *exact = (*score).into()
                }
                Some((_, exact)) => {
                    return fail(format!("expected score {exact:.6} for {id}, got {score}"));
                }
                None => {
                    let index = ids.iter().position(|known| known == id);
                    return fail(match index.map(|index| notes[index].json()) {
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
            .filter(|(index, _)| pages.hits.iter().all(|(id, ..)| id != ids[*index]))
        {
            *score *= 1.0 - 3e-5;
        }
        sort(&mut matches, &notes, pages.order);
        let expected: Vec<&str> = matches
            .iter()
            .map(|(index, _)| ids[*index])
            .take(if pages.is_whole {
                usize::MAX
            } else {
                pages.hits.len()
            })
            .collect();
        let found: Vec<&str> = pages.hits.iter().map(|(id, ..)| id.as_str()).collect();
        if found == expected {
            Ok(())
        } else {
            fail(format!("hits: {}", mismatch(&expected, &found)))
        }
    }
}

/// Sorts pairs of note index and score. The sort is stable.
fn sort(matches: &mut [(usize, f64)], notes: &[&Note], order: &str) {
    let tag = |index: usize| (notes[index].tag.is_none(), notes[index].tag);
    let size = |index: usize| std::cmp::Reverse(notes[index].size);
    match order {
        "_score" => matches.sort_by(|(_, left), (_, other)| (other + 0.0).total_cmp(&(left + 0.0))),
        "tag,size:desc" => matches.sort_by_key(|(index, _)| (tag(*index), size(*index))),
        "size:desc,tag" => matches.sort_by_key(|(index, _)| (size(*index), tag(*index))),
        _ => {}
    }
}
