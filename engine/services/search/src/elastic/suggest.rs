//! The suggesters `term`, `phrase` and `completion`.

use super::{
    fields::SourceFilter, inspect::utf16_len, query::fuzziness, reply::Object, scope::Scope,
};
use holdfast_fulltext::{
    Error, Field, Kind, Similar, View,
    options::{Options, instead},
};
use holdfast_lucene::{Fuzziness, Fuzzy};
use serde_json::{Map, Value, json};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

/// The maximum length of a text to correct or complete.
const MAX_TEXT_BYTES: usize = 1024;

struct Suggester<'a> {
    /// The indexes that have the field.
    fields: Vec<(&'a View, &'a Field)>,
    options: Options<'a>,
    text: String,
    size: usize,
}

pub(super) fn of(
    scope: &Scope<'_>,
    all: &Value,
    selection: Option<&SourceFilter>,
) -> Result<Value, Error> {
    let all = Options::of("suggest", all)?;
    let common = all.text("text")?;
    let mut outputs = Map::new();
    for (name, entry) in all.others() {
        let entry = Options::of(name, entry)?;
        let text = entry
            .text("text")?
            .or(entry.text("prefix")?)
            .or(common.clone())
            .filter(|text| text.len() <= MAX_TEXT_BYTES);
        let text = text.ok_or_else(|| {
            format!("[{name}] requires a [text] or [prefix] of at most {MAX_TEXT_BYTES} bytes")
        })?;
        let (kind, options) = entry.other("one suggester")?;
        let options = Options::of(kind, options)?;
        let field = options.required("field")?;
        let fields: Vec<_> = scope
            .search
            .0
            .iter()
            .filter_map(|view| Some((&**view, view.definition.field(&field)?)))
            .collect();
        if scope.search.0.iter().any(|view| view.has_filter()) {
            return Err(
                "[suggest] cannot apply the filter of an alias; use the name of the index"
                    .to_owned()
                    .into(),
            );
        }
        if fields.is_empty()
            || fields
                .iter()
                .any(|(_, field)| (field.kind == Kind::Completion) != (kind == "completion"))
        {
            return Err(format!(
                "[{field}] must be a field of type [{}]",
                if kind == "completion" { kind } else { "text" }
            )
            .into());
        }
        let suggester = Suggester {
            fields,
            size: options.count("size")?.unwrap_or(5),
            options,
            text,
        };
        let entries = match kind {
            "term" => suggester.terms()?,
            "phrase" => vec![suggester.entry(0..suggester.text.len(), suggester.phrase()?)],
            "completion" => vec![suggester.entry(
                0..suggester.text.len(),
                suggester.completions(scope, selection)?,
            )],
            _ => {
                return Err(format!(
                    "unknown suggester [{kind}]{}",
                    instead(kind, &["term", "phrase", "completion"])
                )
                .into());
            }
        };
        suggester.options.finish()?;
        outputs.insert(scope.key(kind, name), entries.into());
    }
    Ok(outputs.into())
}

impl Suggester<'_> {
    fn entry(&self, bytes: Range<usize>, options: Vec<Value>) -> Value {
        let text = &self.text[bytes.clone()];
        json!({"text": text, "offset": utf16_len(&self.text[..bytes.start]), "length": utf16_len(text), "options": options})
    }

    fn terms(&self) -> Result<Vec<Value>, Error> {
        let options = &self.options;
        // A suggestion must be more frequent than the word itself by more than this factor.
        let factor = options
            .choice(
                "suggest_mode",
                &[("missing", u64::MAX), ("popular", 1), ("always", 0)],
            )?
            .unwrap_or(u64::MAX);
        let edits = options
            .choice("max_edits", &[("1", 1), ("2", 2)])?
            .unwrap_or(2);
        let prefix = options.count("prefix_length")?.unwrap_or(1);
        let shortest = options.count("min_word_length")?.unwrap_or(4);
        let is_by_count = options
            .choice("sort", &[("score", false), ("frequency", true)])?
            .unwrap_or(false);
        let mut entries = Vec::new();
        for (word, token) in self.fields[0].1.search_analyzer.tokens(&self.text).iter() {
            let mut all = BTreeMap::new();
            for (view, field) in self
                .fields
                .iter()
                .filter(|_| word.chars().count() >= shortest)
            {
                for similar in view.similar(
                    field,
                    &Fuzzy {
                        text: word.to_owned(),
                        edits,
                        prefix,
                        closest: None,
                    },
                )? {
                    all.entry(similar.term.clone())
                        .and_modify(|known: &mut Similar| known.documents += similar.documents)
                        .or_insert(similar);
                }
            }
            let min_documents =
                factor.saturating_mul(all.remove(word).map_or(0, |own| own.documents));
            let mut good: Vec<Similar> = all
                .into_values()
                .filter(|similar| similar.documents > min_documents && similar.score >= 0.5)
                .collect();
            good.sort_by_key(|candidate| {
                Reverse((
                    is_by_count.then_some(candidate.documents),
                    candidate.score.to_bits(),
                    candidate.documents,
                ))
            });
            let best = good
                .iter()
                .take(self.size)
                .map(|candidate| json!({"text": candidate.term, "score": candidate.score, "freq": candidate.documents}));
            entries.push(self.entry(token.bytes(), best.collect()));
        }
        Ok(entries)
    }

    /// Returns the `min_word_length` and the `prefix_length` that restrict the corrections of a phrase. There is no language
    /// model, so the options that would tune one are rejected.
    fn generator(&self) -> Result<(usize, usize), Error> {
        self.options.choice("gram_size", &[("1", ())])?;
        let generator = match self.options.list("direct_generator") {
            [] => return Ok((0, 0)),
            [generator] => Options::of("direct_generator", generator)?,
            _ => {
                return Err(self
                    .options
                    .wrong("direct_generator", "one generator")
                    .into());
            }
        };
        if generator.text("field")? != self.options.text("field")? {
            return Err(generator
                .wrong("field", "the field of the suggester")
                .into());
        }
        generator.choice("suggest_mode", &[("missing", ())])?;
        generator.choice("max_edits", &[("2", ())])?;
        // Only the best candidate for each word is used.
        generator.count("size")?;
        let min_length = generator.count("min_word_length")?.unwrap_or(4);
        let prefix_length = generator.count("prefix_length")?.unwrap_or(1);
        generator.finish()?;
        Ok((min_length, prefix_length))
    }

    /// Corrects each word that does not occur in the field.
    fn phrase(&self) -> Result<Vec<Value>, Error> {
        let (min_length, prefix_length) = self.generator()?;
        let prefix = |word: &str| {
            word.to_lowercase()
                .chars()
                .take(prefix_length)
                .collect::<String>()
        };
        let max_errors = match self.options.number("max_errors")? {
            Some(share @ ..1.0) => (share * self.text.split_whitespace().count() as f64)
                .round()
                .max(1.0) as usize,
            count => count.map_or(usize::MAX, |count| count as usize),
        };

        let tags = Options::of("highlight", self.options.value("highlight"))?;
        let before = tags.text("pre_tag")?.unwrap_or_default();
        let after = tags.text("post_tag")?.unwrap_or_default();
        tags.finish()?;
        let mut options = Vec::new();
        for (view, field) in &self.fields {
            let mut text = self.text.clone();
            let mut marked = self.text.clone();
            let mut corrections = view.corrections(&[field], &self.text, &|word| {
                word.chars().count() >= min_length
            })?;
            corrections.retain(|(bytes, word)| prefix(&self.text[bytes.clone()]) == prefix(word));
            corrections.truncate(max_errors);
            for (bytes, word) in corrections.iter().rev() {
                text.replace_range(bytes.clone(), word);
                marked.replace_range(bytes.clone(), &format!("{before}{word}{after}"));
            }
            let option = json!({"text": text, "highlighted": marked, "score": 1.0 / (1 + corrections.len()) as f64});
            if !corrections.is_empty() && !options.contains(&option) && options.len() < self.size {
                options.push(option);
            }
        }
        Ok(options)
    }

    fn typed(&self) -> Result<Fuzzy, Error> {
        let fuzzy = match self.options.value("fuzzy") {
            Value::Null | Value::Bool(false) => {
                return Ok(Fuzziness::Edits(0).of(self.text.clone()));
            }
            Value::Bool(true) => Options::of("fuzzy", &Value::Null)?,
            fuzzy => Options::of("fuzzy", fuzzy)?,
        };
        let allowed = fuzziness(&fuzzy)?.unwrap_or(Fuzziness::Edits(1));
        let allowed = if self.text.chars().count() < fuzzy.count("min_length")?.unwrap_or(3) {
            Fuzziness::Edits(0)
        } else {
            allowed
        };
        let prefix = fuzzy.count("prefix_length")?.unwrap_or(1);
        fuzzy.choice("transpositions", &[("true", ())])?;
        // Edits are always counted in characters.
        fuzzy.ignore(&["unicode_aware"]);
        fuzzy.finish()?;
        Ok(Fuzzy {
            prefix,
            ..allowed.of(self.text.clone())
        })
    }

    fn completions(
        &self,
        scope: &Scope<'_>,
        selection: Option<&SourceFilter>,
    ) -> Result<Vec<Value>, Error> {
        let typed = self.typed()?;
        let skips_duplicates = self.options.flag("skip_duplicates")?.unwrap_or(false);
        let mut found = Vec::new();
        let mut texts = BTreeSet::new();
        for (view, field) in &self.fields {
            let mut completions = view.completions(field, &typed)?;
            let mut ids = BTreeSet::new();
            while ids.len() < self.size
                && let Some(completion) = completions.next().transpose()?
            {
                if !ids.contains(&completion.document.id)
                    && (texts.insert(completion.text.clone()) || !skips_duplicates)
                {
                    let option = Object::naming(&view.name, &completion.document.id)
                        .with("text", &completion.text)
                        .with("_score", f64::from(completion.weight));
                    let option =
                        option.with_source(&view.definition, &completion.document, selection);
                    let option = scope.budget.spend(option)?;
                    found.push((completion.weight, scope.budget.parse(&option)?));
                    ids.insert(completion.document.id);
                }
            }
        }
        found.sort_by_key(|(weight, _)| Reverse(*weight));
        Ok(found
            .into_iter()
            .take(self.size)
            .map(|(_, option)| option)
            .collect())
    }
}
