//! Text sanitising and line wrapping.

/// Returns true for a space at which a line may break.
fn is_gap(c: char) -> bool {
    c.is_whitespace() && !matches!(c, '\u{a0}' | '\u{2007}' | '\u{202f}')
}

/// Returns true for a character that must not reach a page or an email header: controls, noncharacters, and
/// bidirectional controls, which could reverse the digits after them.
fn is_unprintable(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
        || matches!(c, '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

/// Returns the text on one line, with single spaces and without unprintable characters.
pub(crate) fn one_line(text: &str) -> String {
    let mut line = String::with_capacity(text.len());
    for word in text.split(is_gap) {
        let mut chars = word.chars().filter(|c| !is_unprintable(*c)).peekable();
        if chars.peek().is_some() && !line.is_empty() {
            line.push(' ');
        }
        line.extend(chars);
    }
    line
}

/// Splits a text at its explicit line breaks, and sanitises each line with [`one_line`].
pub(crate) fn hard_lines(text: &str) -> impl Iterator<Item = String> {
    text.trim().lines().map(one_line)
}

/// Breaks a text into lines no wider than `width`. Only a word that is wider than a whole line is split.
pub(crate) fn wrap(text: &str, width: f32, measure: impl Fn(&str) -> f32) -> Vec<String> {
    let space = measure(" ");
    let mut lines = Vec::new();
    for hard_line in hard_lines(text) {
        let mut line = String::new();
        let mut used = 0.0;
        for word in hard_line.split(' ') {
            let needed = measure(word);
            if !line.is_empty() && used + space + needed > width {
                lines.push(std::mem::take(&mut line));
                used = 0.0;
            } else if !line.is_empty() {
                line.push(' ');
                used += space;
            }
            if needed <= width {
                line.push_str(word);
                used += needed;
                continue;
            }
            for c in word.chars() {
                let needed = measure(c.encode_utf8(&mut [0; 4]));
                if !line.is_empty() && used + needed > width {
                    lines.push(std::mem::take(&mut line));
                    used = 0.0;
                }
                line.push(c);
                used += needed;
            }
        }
        lines.push(line);
    }
    lines
}
