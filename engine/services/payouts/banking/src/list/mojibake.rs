//! Detects text that was decoded with the wrong character set.

/// Returns true for UTF-8 misdecoded as windows-1252, such as `MÃ¼ller`, and for text with a replacement character.
pub(super) fn is_garbled(text: &str) -> bool {
    // The windows-1252 characters that correspond to UTF-8 continuation bytes.
    let is_tail =
        |c: char| matches!(c, '\u{80}'..='\u{BF}') || "€‚ƒ„…†‡ˆ‰Š‹ŒŽ‘’“”•–—˜™š›œžŸ".contains(c);
    if text.is_ascii() {
        return false;
    }
    let chars: Vec<char> = text.chars().collect();
    // Other pairs occur in real names, such as `JOSÉ’S` and `Tomáš`.
    (0..chars.len()).any(|at| match chars[at..] {
        ['\u{FFFD}', ..] | ['â', '€', ..] | ['á', 'º' | '»', ..] | ['ï', '¿', '½', ..] => {
            true
        }
        ['È', '˜' | '™' | 'š' | '›', ..] => true,
        ['Â'..='Å' | 'Ì', next, ..] if is_tail(next) => true,
        [before, 'Ã'] | [before, 'Ã', ' ', ..] => before.is_lowercase(),
        ['Î'..='Ù', first, 'Î'..='Ù', second, ..] => is_tail(first) && is_tail(second),
        ['ã'..='í', first, second, 'ã'..='í', third, ..] => {
            [first, second, third].into_iter().all(is_tail)
        }
        _ => false,
    })
}
