//! Chooses the analyzer for a page's language.

/// The languages that have a stemmer, each as its ISO 639-1 code and the name of its analyzer.
const ANALYZERS: &str = "ar:arabic ca:catalan cs:czech da:danish de:german el:greek en:english eo:esperanto es:spanish \
    et:estonian eu:basque fa:persian fi:finnish fr:french ga:irish hi:hindi hu:hungarian hy:armenian \
    id:indonesian it:italian lt:lithuanian nb:norwegian ne:nepali nl:dutch nn:norwegian no:norwegian pl:polish \
    pt:portuguese ro:romanian ru:russian sr:serbian sv:swedish ta:tamil tr:turkish yi:yiddish";

/// The number of bytes from which a language is detected.
const SAMPLE_BYTES: usize = 1000;

/// Returns the analyzer for a tag such as `en-GB`, or else for the language that is detected with confidence.
pub(crate) fn analyzer(tag: Option<&str>, text: &str) -> Option<&'static str> {
    let mut all = ANALYZERS
        .split(' ')
        .filter_map(|entry| entry.split_once(':'));
    let found = match tag.and_then(|tag| tag.split(['-', '_']).next()) {
        Some(code) => all.find(|(known, _)| known.eq_ignore_ascii_case(code)),
        None => {
            let detected = whatlang::detect(&text[..text.floor_char_boundary(SAMPLE_BYTES)]);
            let name = match detected.filter(whatlang::Info::is_reliable)?.lang() {
                whatlang::Lang::Nob => "norwegian",
                other => other.eng_name(),
            };
            all.find(|(_, known)| known.eq_ignore_ascii_case(name))
        }
    };
    Some(found?.1)
}
