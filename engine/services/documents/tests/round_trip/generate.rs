//! Valid but unusual input for both protocols.

use holdfast_crdt::{put_buffer, put_number};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};

/// Parts of JSON strings. The first two are lone surrogates.
const STRING_PARTS: [&str; 10] = [
    r"\ud83c",
    r"\udf89",
    r"\ud83c\udf89",
    "🎉",
    "é",
    r"\u0000",
    r"\\",
    r#"\""#,
    "<a>",
    "a",
];
/// The first two are beyond the range of `f64`.
const SCALARS: [&str; 10] = [
    "1e999",
    "-1e999",
    "-0",
    "0.5",
    "1e20",
    "9007199254740993",
    "true",
    "null",
    r#"{"$number":"NaN"}"#,
    r#"{"$bytes":"/w=="}"#,
];

pub struct Generator(ChaCha8Rng);

impl Generator {
    pub fn new(seed: u64) -> Generator {
        Generator(ChaCha8Rng::seed_from_u64(seed))
    }

    fn below(&mut self, limit: usize) -> usize {
        self.0.next_u32() as usize % limit
    }

    /// HTTP rejects the first two choices, so it gets only the others.
    fn pick(&mut self, choices: &[&'static str], for_yjs: bool) -> &'static str {
        let choices = if for_yjs { choices } else { &choices[2..] };
        choices[self.below(choices.len())]
    }

    fn string(&mut self, for_yjs: bool) -> String {
        let parts = (0..=self.below(3)).map(|_| self.pick(&STRING_PARTS, for_yjs));
        format!("\"{}\"", parts.collect::<String>())
    }

    fn json(&mut self, for_yjs: bool) -> String {
        match self.below(8) {
            0 | 1 => self.pick(&SCALARS, for_yjs).to_owned(),
            2 => format!("[{},{}]", self.json(for_yjs), self.json(for_yjs)),
            3 => format!("{{{}:{}}}", self.string(for_yjs), self.json(for_yjs)),
            4 => {
                let levels = if for_yjs { 300 } else { 20 };
                format!("{}1{}", "[".repeat(levels), "]".repeat(levels))
            }
            _ => self.string(for_yjs),
        }
    }

    /// An update in which `client` appends to a root type, or sets a member of one.
    pub fn update(&mut self, client: u64) -> Vec<u8> {
        let json = self.json(true);
        let name = self.string(true);
        let buffers = |prefix: &[u8], strings: &[&str]| {
            let mut bytes = prefix.to_vec();
            strings
                .iter()
                .for_each(|string| put_buffer(&mut bytes, string.as_bytes()));
            bytes
        };
        let number = [f64::NAN, f64::NEG_INFINITY, -0.0, 0.25, 1e18][self.below(5)];
        let double = [&[1, 123][..], &number.to_be_bytes()].concat();

        // The content kinds of Yjs: 2 is legacy JSON, 3 binary, 4 text, 5 embed, 6 mark, 8 any value.
        let (root, key, kind, content) = match self.below(10) {
            0 => ("text", None, 4, buffers(&[], &["a🎉é"])),
            1 | 2 => ("text", None, 5, buffers(&[], &[&json])),
            3 | 4 => ("text", None, 6, buffers(&[], &["comment", &json])),
            5 => ("array", None, 2, buffers(&[1], &[&json])),
            6 => ("map", Some(name), 3, buffers(&[], &[&json])),
            7 => (
                "$sets",
                Some(format!("[\"s\",{name},{client}]")),
                8,
                vec![1, 120],
            ),
            8 => ("$counters", Some(format!("[{name},{client}]")), 8, double),
            _ => ("$trees", Some(format!("[\"t\",{name}]")), 8, double),
        };

        let mut update = vec![1, 1];
        put_number(&mut update, client);
        update.extend([0, if key.is_some() { kind | 0x20 } else { kind }, 1]);
        for string in [root].into_iter().chain(key.as_deref()) {
            put_buffer(&mut update, string.as_bytes());
        }
        update.extend(content);
        update.push(0);
        update
    }

    /// A change for the HTTP API, for a document whose text has this length.
    pub fn change(&mut self, length: u32) -> String {
        let value = self.json(false);
        let name = self.string(false);
        let at = self.below(length as usize + 1);
        let (operation, fields) = match self.below(9) {
            0 | 1 => (
                "write",
                format!(r#""at":{at},"text":{name},"marks":{{{name}:{value}}}"#),
            ),
            2 => (
                "delete",
                format!(r#""at":{at},"length":{}"#, (length as usize - at).min(2)),
            ),
            3 => ("insert", format!(r#""values":[{value}]"#)),
            4 => ("set", format!(r#""key":{name},"value":{value}"#)),
            5 => ("assign", format!(r#""register":{name},"value":{value}"#)),
            6 => ("add", format!(r#""to":"s","value":{value}"#)),
            7 => ("count", format!(r#""counter":{name}"#)),
            _ => ("place", format!(r#""in":"t","id":{name},"value":{value}"#)),
        };
        format!(r#"{{"{operation}":{{{fields}}}}}"#)
    }
}
