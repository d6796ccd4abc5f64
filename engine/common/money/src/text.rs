//! Transliteration to ASCII.

use holdfast_text::is_invisible;
use std::{collections::BTreeMap, sync::LazyLock};
use unicode_normalization::{
    UnicodeNormalization,
    char::{decompose_compatible, is_combining_mark},
};

/// ASCII transliterations of lower-case letters and symbols. Other letters are stripped of accents first.
const SPELLINGS: &str = "ä=ae ö=oe ü=ue ß=ss æ=ae œ=oe ø=o ł=l đ=d ð=d þ=th ħ=h ı=i ŋ=ng ŧ=t ə=e \
    α=a β=v γ=g δ=d ε=e ζ=z η=i θ=th ι=i κ=k λ=l μ=m ν=n ξ=x ο=o π=p ρ=r σ=s ς=s τ=t υ=y φ=f χ=ch ψ=ps ω=o \
    а=a б=b в=v г=g д=d е=e ж=zh з=z и=i й=y к=k л=l м=m н=n о=o п=p р=r с=s т=t у=u ф=f х=kh ц=ts ч=ch ш=sh щ=shch \
    ъ=a ы=y ь= э=e ю=yu я=ya є=ye і=i ґ=g ђ=dj ј=j љ=lj њ=nj ћ=c џ=dz ѕ=dz \
    ‘=' ’=' ‚=' ‛=' ʼ=' ʻ=' ´=' ′=' ‹=' ›=' “=\" ”=\" „=\" «=\" »=\" ‐=- ‒=- –=- —=- ―=- −=- •=- ·=. ⁄=/ ×=x °=o €=EUR £=GBP";

/// Transliterates text to printable ASCII, as banks require: `Jürgen Łoś` becomes `Juergen Los`.
///
/// Runs of whitespace and control characters are collapsed to one space, and trimmed at both ends. A character without
/// a transliteration becomes `?`.
pub fn latin(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let is_space = |c: char| c.is_whitespace() || c.is_control();
    let is_blank = |word: &&str| word.chars().all(is_invisible);
    for word in text.split(is_space).filter(|word| !is_blank(word)) {
        if !plain.is_empty() {
            plain.push(' ');
        }
        if word.is_ascii() {
            plain += word;
            continue;
        }
        let is_in_capitals = !word.contains(|c: char| c.is_lowercase() && c != 'ß');
        let start = plain.len();
        let mut last = ' ';
        for c in word.nfc() {
            // The Greek ου is a digraph.
            match (last, c) {
                ('ο' | 'Ο', 'υ' | 'ύ' | 'Υ' | 'Ύ') => {
                    plain.push(if c.is_uppercase() { 'U' } else { 'u' })
                }
                _ if spell(c, &mut plain) => {}
                _ => decompose_compatible(c, |part| {
                    if !spell(part, &mut plain) {
                        plain.push('?');
                    }
                }),
            }
            last = c;
        }
        if is_in_capitals && word.contains(char::is_uppercase) {
            plain[start..].make_ascii_uppercase();
        }
    }
    plain
}

/// Appends the transliteration of a character. Returns false if it has none.
fn spell(c: char, plain: &mut String) -> bool {
    static KNOWN: LazyLock<BTreeMap<char, &str>> = LazyLock::new(|| {
        let entry = |pair: &'static str| Some((pair.chars().next()?, pair.split_once('=')?.1));
        SPELLINGS.split(' ').filter_map(entry).collect()
    });
    if c.is_ascii() {
        plain.push(c);
    } else if let Some(spelling) = c.to_lowercase().next().and_then(|small| KNOWN.get(&small)) {
        let start = plain.len();
        plain.push_str(spelling);
        if let Some(first) = plain.get_mut(start..=start).filter(|_| c.is_uppercase()) {
            first.make_ascii_uppercase();
        }
    } else {
        return is_combining_mark(c) || is_invisible(c);
    }
    true
}

#[cfg(test)]
mod tests {
    #[test]
    fn names_are_transliterated_to_ascii() {
        for (text, expected) in [
            (" Ju\u{308}rgen\t\n Łoś\u{AD} ", "Juergen Los"),
            ("MÜLLER Öl Straße", "MUELLER Oel Strasse"),
            ("Þór Ærø Đặng İpek", "Thor Aero Dang Ipek"),
            ("Παπαδόπουλος Жуков", "Papadopoulos Zhukov"),
            ("„O’Neil“ – 5 €… 李", "\"O'Neil\" - 5 EUR... ?"),
        ] {
            assert_eq!(super::latin(text), expected);
        }
    }
}
