//! Maps language tags to analyzers.

/// The languages that have a stemmer, each as its ISO 639-1 code and the name of its analyzer.
const ANALYZERS: &str = "ar:arabic ca:catalan cs:czech da:danish de:german el:greek en:english eo:esperanto es:spanish \
    et:estonian eu:basque fa:persian fi:finnish fr:french ga:irish hi:hindi hu:hungarian hy:armenian \
    id:indonesian it:italian lt:lithuanian nb:norwegian ne:nepali nl:dutch nn:norwegian no:norwegian pl:polish \
    pt:portuguese ro:romanian ru:russian sr:serbian sv:swedish ta:tamil tr:turkish yi:yiddish";

/// Returns the analyzer for a tag such as `en-GB`.
pub(super) fn analyzer(tag: &str) -> Option<&'static str> {
    let code = tag.split(['-', '_']).next()?;
    let mut all = ANALYZERS
        .split(' ')
        .filter_map(|entry| entry.split_once(':'));
    Some(all.find(|(known, _)| known.eq_ignore_ascii_case(code))?.1)
}
