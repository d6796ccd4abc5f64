//! The built-in analyzers, and those that an index defines in `settings.analysis`.

use super::error::AnalysisError;
use super::{
    Analyzer, CharacterFilter, Filter, Tokenizer,
    filter::{FOLDED, languages, stop_words},
};
use crate::{legacy::Edition, options::Options};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

/// The maximum number of filters in an analyzer.
const MAX_FILTERS: usize = 32;

/// The words that `english` drops in addition to Lucene's, in indexes from before data version 29.
const QUESTION_WORDS: &str = "been being did do does doing from had has have having how its than them those were what when where which whom whose why";

/// Looks up analyzers by name, and caches them.
#[derive(Default)]
pub(crate) struct Analyzers {
    settings: Value,
    pub edition: Edition,
    built: Mutex<BTreeMap<String, Arc<Analyzer>>>,
}

impl Analyzers {
    pub fn unchecked(settings: &Value, edition: Edition) -> Analyzers {
        Analyzers {
            settings: settings.clone(),
            edition,
            built: Mutex::default(),
        }
    }

    /// Validates `settings.analysis`.
    pub fn new(settings: &Value, edition: Edition) -> Result<Analyzers, AnalysisError> {
        let analyzers = Analyzers::unchecked(settings, edition);
        let options = Options::of("analysis", settings)?;
        for (name, _) in Options::of("analyzer", options.value("analyzer"))?.others() {
            analyzers
                .named(name)
                .map_err(|cause| AnalysisError::InAnalyzer {
                    name: name.to_owned(),
                    cause: Box::new(cause),
                })?;
        }
        options.ignore(&["tokenizer", "filter", "char_filter", "normalizer"]);
        options.finish()?;
        Ok(analyzers)
    }

    pub fn defines(&self, name: &str) -> bool {
        !self.settings["analyzer"][name].is_null()
    }

    pub fn named(&self, name: &str) -> Result<Arc<Analyzer>, AnalysisError> {
        let mut built = self.built.lock().expect("no panic under this lock");
        if !built.contains_key(name) {
            let analyzer = match &self.settings["analyzer"][name] {
                Value::Null => self.build(&json!({"type": name}))?,
                definition => self.build(definition)?,
            };
            built.insert(name.to_owned(), Arc::new(analyzer));
        }
        Ok(built[name].clone())
    }

    /// Returns an analyzer that keeps a keyword as a single token.
    pub fn normalizer(&self, name: &str) -> Result<Arc<Analyzer>, AnalysisError> {
        let mut definition = match &self.settings["normalizer"][name] {
            definition @ Value::Object(_) => definition.clone(),
            _ if name == "lowercase" => json!({"filter": "lowercase"}),
            _ => {
                return Err(AnalysisError::UnknownNormalizer {
                    name: name.to_owned(),
                });
            }
        };
        definition["tokenizer"] = "keyword".into();
        self.build(&definition).map(Arc::new)
    }

    pub fn build(&self, definition: &Value) -> Result<Analyzer, AnalysisError> {
        let options = Options::of("analyzer", definition)?;
        if let Some(kind) = options.text("type")?.filter(|kind| kind != "custom") {
            let steps = self.built_in(&kind, &options)?;
            options.finish()?;
            return Analyzers::unchecked(&Value::Null, self.edition).build(&steps);
        }
        let mut tokenizer = options.value("tokenizer").clone();
        let mut filters = options.list("filter").to_vec();
        if self.edition.has_all_options() {
            options.choice("position_increment_gap", &[("100", ())])?;
            if tokenizer == json!({"type": "lowercase"}) {
                tokenizer = "lowercase".into();
            }
        }
        if tokenizer == "lowercase" {
            filters.insert(0, std::mem::replace(&mut tokenizer, "letter".into()));
        }
        if tokenizer.is_null() || filters.len() + options.list("char_filter").len() > MAX_FILTERS {
            return Err(AnalysisError::InvalidSteps { limit: MAX_FILTERS });
        }
        let mut recipe = String::new();
        let tokenizer = self.step("tokenizer", &tokenizer, &mut recipe, |kind, options| {
            Tokenizer::read(kind, options, self.edition)
        })?;
        let mut analyzer = Analyzer {
            characters: Vec::new(),
            tokenizer,
            filters: Vec::new(),
            recipe: String::new(),
            edition: self.edition,
        };
        for step in options.list("char_filter") {
            analyzer.characters.push(self.step(
                "char_filter",
                step,
                &mut recipe,
                |kind, options| CharacterFilter::read(kind, options, self.edition),
            )?);
        }
        for step in &filters {
            let filter = self.step("filter", step, &mut recipe, |kind, options| {
                Filter::read(kind, options, &analyzer)
            })?;
            analyzer.filters.push(filter);
        }
        options.finish()?;
        Ok(Analyzer { recipe, ..analyzer })
    }

    /// Parses a step given by name or by definition, and appends it to the recipe.
    fn step<T>(
        &self,
        section: &str,
        step: &Value,
        recipe: &mut String,
        read: impl Fn(&str, &Options<'_>) -> Result<T, AnalysisError>,
    ) -> Result<T, AnalysisError> {
        let definition = match step.as_str() {
            Some(name) => self.settings[section]
                .get(name)
                .cloned()
                .unwrap_or_else(|| json!({"type": name})),
            None => step.clone(),
        };
        recipe.push_str(&definition.to_string());
        let options = Options::of(step.as_str().unwrap_or(section), &definition)?;
        let step = read(&options.required("type")?, &options)?;
        options.finish()?;
        Ok(step)
    }

    /// Returns the steps of a built-in analyzer that data version 22 added, or to which it added options.
    fn later_built_in(
        &self,
        kind: &str,
        options: &Options<'_>,
    ) -> Result<Option<Value>, AnalysisError> {
        let stop = |default: &str| json!({"type": "stop", "stopwords": options.get("stopwords").unwrap_or(&default.into())});
        let step = |kind: &str, keys: &[&'static str]| {
            let present = keys
                .iter()
                .filter_map(|key| Some((*key, options.get(key)?.clone())));
            present.chain([("type", kind.into())]).collect::<Value>()
        };
        let has = |keys: &[&'static str]| keys.iter().any(|key| options.get(key).is_some());
        let (tokenizer, filters) = match kind {
            _ if !self.edition.has_all_options() => return Ok(None),
            "cjk" => (
                json!("standard"),
                json!(["cjk_width", "lowercase", "cjk_bigram", stop("_english_")]),
            ),
            "thai" => (
                json!("thai"),
                json!(["lowercase", "decimal_digit", stop("_none_")]),
            ),
            "fingerprint" => (
                json!("standard"),
                json!([
                    "lowercase",
                    "asciifolding",
                    stop("_none_"),
                    step("fingerprint", &["separator", "max_output_size"])
                ]),
            ),
            "pattern" if has(&["pattern", "flags", "lowercase", "stopwords"]) => {
                let lowercase =
                    (options.flag("lowercase")? != Some(false)).then(|| json!("lowercase"));
                (
                    step("pattern", &["pattern", "flags"]),
                    lowercase.into_iter().chain([stop("_none_")]).collect(),
                )
            }
            _ => return Ok(None),
        };
        Ok(Some(json!({"tokenizer": tokenizer, "filter": filters})))
    }

    /// Returns the steps of a built-in analyzer.
    fn built_in(&self, kind: &str, options: &Options<'_>) -> Result<Value, AnalysisError> {
        let stop = |usual: &str| json!({"type": "stop", "stopwords": options.get("stopwords").unwrap_or(&usual.split(' ').collect())});
        if let Some(steps) = self.later_built_in(kind, options)? {
            return Ok(steps);
        }
        let language = match kind {
            "standard" | "default" if options.get("stopwords").is_none() => {
                return Ok(json!({"tokenizer": "standard", "filter": "lowercase"}));
            }
            "standard" => {
                return Ok(
                    json!({"tokenizer": "standard", "filter": ["lowercase", stop("_none_")]}),
                );
            }
            "pattern" => return Ok(json!({"tokenizer": "pattern", "filter": "lowercase"})),
            "simple" => return Ok(json!({"tokenizer": "lowercase"})),
            "stop" => {
                return Ok(json!({"tokenizer": "lowercase", "filter": stop("_english_")}));
            }
            "whitespace" | "keyword" => return Ok(json!({"tokenizer": kind})),
            "snowball" => options
                .text("language")?
                .map_or("english".to_owned(), |name| name.to_lowercase()),
            "brazilian" => "portuguese".to_owned(),
            _ if languages().contains(&kind) => kind.to_owned(),
            _ => {
                let mut known = [
                    languages(),
                    vec![
                        "standard",
                        "simple",
                        "pattern",
                        "stop",
                        "whitespace",
                        "keyword",
                        "cjk",
                        "thai",
                        "fingerprint",
                    ],
                ]
                .concat();
                known.extend(
                    self.settings["analyzer"]
                        .as_object()
                        .into_iter()
                        .flatten()
                        .map(|(name, _)| name.as_str()),
                );
                return Err(AnalysisError::unknown("analyzer", kind, &known));
            }
        };
        let italian = [
            "agl", "all", "c", "d", "dagl", "dall", "degl", "dell", "gl", "l", "m", "nell", "s",
            "sull", "t", "un", "v",
        ];
        let mut filters = match language.as_str() {
            "english" => vec![json!({"type": "stemmer", "language": "possessive_english"})],
            "french" | "catalan" => vec![json!("elision")],
            "italian" => {
                vec![json!({"type": "elision", "articles": italian, "articles_case": true})]
            }
            _ => Vec::new(),
        };
        let words = match stop_words(&language) {
            Some(_) if language == "english" && self.edition < Edition::Current => {
                format!("_english_ {QUESTION_WORDS}")
            }
            Some(_) => format!("_{language}_"),
            None if language == "czech" && self.edition >= Edition::Version22 => {
                "_czech_".to_owned()
            }
            None => "_none_".to_owned(),
        };
        filters.extend([
            json!({"type": "lowercase", "language": language}),
            stop(&words),
        ]);
        if let Some(words) = self
            .edition
            .has_all_options()
            .then(|| options.get("stem_exclusion"))
            .flatten()
        {
            filters.push(json!({"type": "keyword_marker", "keywords": words}));
        }
        let folds = self.edition >= Edition::Version22
            && kind != "snowball"
            && FOLDED.contains(&language.as_str());
        filters.push(json!({"type": "stemmer", "language": if folds { format!("folded_{language}") } else { language }}));
        Ok(json!({"tokenizer": "standard", "filter": filters}))
    }
}
