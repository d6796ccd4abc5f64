//! Text in the encodings and spellings in which people save it.

use encoding_rs::{Encoding, UTF_16BE, UTF_16LE, WINDOWS_1252};
use std::{borrow::Cow, collections::BTreeMap, sync::LazyLock};
use unicode_normalization::{
    UnicodeNormalization,
    char::{decompose_compatible, is_combining_mark},
};

/// Decodes UTF-8 or UTF-16, with or without a byte order mark. Anything else is taken as windows-1252.
pub fn decode(bytes: &[u8]) -> Cow<'_, str> {
    let encoding = match (Encoding::for_bom(bytes), bytes) {
        (Some((encoding, _)), _) => encoding,
        (None, [1..=255, 0, _, 0, ..]) => UTF_16LE,
        (None, [0, 1..=255, 0, _, ..]) => UTF_16BE,
        (None, _) => match str::from_utf8(bytes) {
            Ok(text) => return text.into(),
            Err(_) => WINDOWS_1252,
        },
    };
    encoding.decode(bytes).0
}

/// The Latin spellings of small letters and of signs. Other letters lose their accents first.
const SPELLINGS: &str = "ä=ae ö=oe ü=ue ß=ss æ=ae œ=oe ø=o ł=l đ=d ð=d þ=th ħ=h ı=i ŋ=ng ŧ=t ə=e \
    α=a β=v γ=g δ=d ε=e ζ=z η=i θ=th ι=i κ=k λ=l μ=m ν=n ξ=x ο=o π=p ρ=r σ=s ς=s τ=t υ=y φ=f χ=ch ψ=ps ω=o \
    а=a б=b в=v г=g д=d е=e ж=zh з=z и=i й=y к=k л=l м=m н=n о=o п=p р=r с=s т=t у=u ф=f х=kh ц=ts ч=ch ш=sh щ=shch \
    ъ=a ы=y ь= э=e ю=yu я=ya є=ye і=i ґ=g ђ=dj ј=j љ=lj њ=nj ћ=c џ=dz ѕ=dz \
    ‘=' ’=' ‚=' ‛=' ʼ=' ʻ=' ´=' ′=' ‹=' ›=' “=\" ”=\" „=\" «=\" »=\" ‐=- ‒=- –=- —=- ―=- −=- •=- ·=. ⁄=/ ×=x °=o €=EUR £=GBP";

/// Returns true for a character that only steers the layout, such as a soft hyphen or a mark of direction.
pub fn is_invisible(c: char) -> bool {
    matches!(c, '\u{AD}' | '\u{200B}'..='\u{200F}' | '\u{202A}'..='\u{202E}' | '\u{2060}'..='\u{2069}' | '\u{FEFF}')
}

/// Spells a text in printable ASCII, as banks want it: `Jürgen Łoś` becomes `Juergen Los`.
///
/// A run of white space and control characters becomes one space, or nothing at either end. A character without a spelling becomes `?`.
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
        let (start, mut last) = (plain.len(), ' ');
        for c in word.nfc() {
            // The Greek ου is one sound.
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

/// Appends the spelling of a character. Returns false if it has none.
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

/// Splits a text into lower-case words without accents, for comparison with a vocabulary. `%` and `#` are words.
pub fn words(text: &str) -> Vec<String> {
    let mut plain = String::with_capacity(text.len());
    for c in text.nfkd().flat_map(char::to_lowercase) {
        match c {
            'ß' => plain += "ss",
            '%' | '#' => plain.extend([' ', c, ' ']),
            c if is_combining_mark(c) => {}
            c if c.is_alphanumeric() => plain.push(c),
            _ => plain.push(' '),
        }
    }
    let without_umlauts = |word: &str| {
        word.replace("ae", "a")
            .replace("oe", "o")
            .replace("ue", "u")
    };
    plain.split_whitespace().map(without_umlauts).collect()
}

/// Joins the [`words`] of a text, so that `Stück-Preis`, `STUECKPREIS` and `stuck_preis` are equal.
pub fn key(text: &str) -> String {
    words(text).concat()
}

/// The meanings of phrases, which are looked up by their [`key`].
pub struct Vocabulary<T>(BTreeMap<String, (T, usize)>);

impl<T: Copy> Vocabulary<T> {
    /// Takes each meaning with its phrases, separated by `|`.
    pub fn new(meanings: &[(T, &str)]) -> Vocabulary<T> {
        let mut known = BTreeMap::new();
        for (meaning, phrases) in meanings {
            for (rank, phrase) in phrases.split('|').enumerate() {
                known.entry(key(phrase)).or_insert((*meaning, rank));
            }
        }
        Vocabulary(known)
    }

    /// Returns the meaning of a [`key`].
    pub fn get(&self, key: &str) -> Option<T> {
        self.ranked(key).map(|(meaning, _)| meaning)
    }

    /// Returns the meaning, and the phrase's position among those of that meaning.
    pub fn ranked(&self, key: &str) -> Option<(T, usize)> {
        self.0.get(key).copied()
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn names_are_spelled_as_banks_want_them() {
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
