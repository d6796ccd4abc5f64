//! The standard tokenizer.

use holdfast_fulltext::{Analyzer, Definition, Edition};
use serde_json::json;
use std::sync::{Arc, LazyLock};
use unicode_segmentation::UnicodeSegmentation;

/// The tokenizer alone, under the rules by which emoji are not words.
static ANALYZER: LazyLock<Arc<Analyzer>> = LazyLock::new(|| {
    let definition = json!({"tokenizer": "standard"});
    Definition::empty(Edition::Original)
        .analyzer(&definition)
        .expect("it is valid")
});

proptest::proptest! {
    #![proptest_config(crate::seeded())]

    #[test]
    fn tokenizer_fast_path_matches_unicode_word_segmentation(text in "[aZ19 \n._,;:'’\"(é日カ-]{0,24}") {
        let tokens = ANALYZER.tokens(&text);
        let found: Vec<&str> = tokens.iter().map(|(term, _)| term).collect();
        assert_eq!(found, text.unicode_words().collect::<Vec<_>>());
    }
}
