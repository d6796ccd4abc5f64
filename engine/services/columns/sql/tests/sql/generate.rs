//! Generates tables and queries from a grammar. The documented differences from PostgreSQL are not part of it.

use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};

/// Each rule has a name and alternatives, one per line. In them, `<name>` applies a rule, `[a|b]` picks a text, and
/// `@` is the table in scope. `<y:name>` applies a rule with table `y` in scope. The alternatives before a line with
/// `-` are not recursive. `⟦`, `⟧`, `¦` and `©` stand for `[`, `]`, `|` and `@`.
const GRAMMAR: &str = include_str!("grammar.txt");
const COLUMNS: &str = "id int, k int, n bigint, m numeric(9,2), f float8, t text, d date, ts timestamp, tz timestamptz, b bool, r int[], j jsonb, u numeric";
/// Some of them are equal, but have different scales.
const NUMERICS: [&str; 10] = [
    "1.5", "1.50", "'1.500'", "0", "0.00", "-2.250", "100", "100.0", "0.001", "-7.10",
];
const ARRAYS: [&str; 5] = ["{}", "{1}", "{2,1,2}", "{NULL,3}", "{10,-1}"];
const DOCUMENTS: [&str; 6] = [
    r#"{"a": 1, "bb": {"a": [1, "x", null]}}"#,
    r#"{"bb": 2.50, "a": null, "c": "é\"t"}"#,
    "[1, [2], {\"a\": true}]",
    "{}",
    "7",
    r#""a""#,
];
const ZONES: [&str; 5] = [
    "UTC",
    "America/Los_Angeles",
    "Europe/Berlin",
    "Asia/Kathmandu",
    "-3",
];
const WORDS: [&str; 9] = [
    "",
    "a",
    "ab c",
    "Bär",
    "straße",
    " x,y ",
    "50%_",
    "it''s",
    "a text of more than 12 bytes",
];
/// Days near the end of a month or year, or near a change of daylight saving time.
const DAYS: [&str; 10] = [
    "2024-02-29",
    "2024-03-09",
    "2024-03-10",
    "2024-03-31",
    "2024-10-27",
    "2024-11-03",
    "2024-12-30",
    "2025-01-01",
    "2025-01-31",
    "1969-12-31",
];

pub struct Generator {
    rng: StdRng,
}

impl Generator {
    pub fn new(seed: u64) -> Generator {
        Generator {
            rng: StdRng::seed_from_u64(seed),
        }
    }

    fn pick(&mut self, choices: &[&'static str]) -> &'static str {
        choices.choose(&mut self.rng).unwrap()
    }

    /// Returns the statements that choose a time zone and fill the tables. Table `e` stays empty.
    pub fn setup(&mut self) -> Vec<String> {
        let mut statements = vec![format!("SET TIME ZONE '{}'", self.pick(&ZONES))];
        for (table, batches) in [("a", 4), ("b", 2), ("e", 0)] {
            statements.push(format!("CREATE TABLE {table} ({COLUMNS})"));
            for batch in 0..batches {
                let rows: Vec<String> = (0..8).map(|row| self.row(8 * batch + row)).collect();
                statements.push(format!("INSERT INTO {table} VALUES {}", rows.join(", ")));
            }
        }
        statements.push("CREATE TABLE w (id int PRIMARY KEY, n bigint DEFAULT 5, m numeric(9,2) CHECK (m < 1e5), t varchar(20) UNIQUE, c char(4), u numeric DEFAULT 1.10)".into());
        statements
    }

    fn row(&mut self, id: usize) -> String {
        let mut time = || {
            let [hour, minute] = [24, 60].map(|end| self.rng.random_range(0..end));
            let seconds = self.pick(&["00", "07.25", "59"]);
            format!("'{} {hour}:{minute:02}:{seconds}'", self.pick(&DAYS))
        };
        let ts = time();
        let tz = time();
        let values = [
            self.rng.random_range(-2..6).to_string(),
            self.rng.random_range(-50..50).to_string(),
            format!(
                "{:.2}",
                f64::from(self.rng.random_range(-9999..9999)) / 100.0
            ),
            (f64::from(self.rng.random_range(-40..40)) / 8.0).to_string(),
            format!("'{}'", self.pick(&WORDS)),
            format!("'{}'", self.pick(&DAYS)),
            ts,
            tz,
            self.rng.random_bool(0.5).to_string(),
            format!("'{}'", self.pick(&ARRAYS)),
            format!("'{}'", self.pick(&DOCUMENTS)),
            self.pick(&NUMERICS).to_owned(),
        ];
        let values = values.map(|value| {
            if self.rng.random_bool(0.15) {
                "NULL".into()
            } else {
                value
            }
        });
        format!("({id}, {})", values.join(", "))
    }

    pub fn query(&mut self) -> String {
        self.apply("query", "x", 4)
    }

    /// Returns a statement that changes table `w`, or a setting.
    pub fn change(&mut self) -> String {
        self.apply("change", "x", 3)
    }

    fn apply(&mut self, rule: &str, table: &str, depth: u32) -> String {
        let mut rules = GRAMMAR.split("\n\n");
        let body = rules
            .find_map(|text| text.strip_prefix(rule)?.strip_prefix(":\n"))
            .expect(rule);
        let (leaves, others) = body.split_once("\n-\n").unwrap_or((body, body));
        let is_leaf = depth == 0 || self.rng.random_bool(0.35);
        let alternatives: Vec<&str> = if is_leaf { leaves } else { others }.lines().collect();
        // A rule that only chooses between other rules does not count as a level.
        let alternative = self.pick(&alternatives).trim();
        let is_choice =
            alternative.starts_with('<') && alternative.find('>') == Some(alternative.len() - 1);
        self.expand(
            alternative,
            table,
            depth.saturating_sub((!is_choice).into()),
        )
    }

    fn expand(&mut self, mut rest: &'static str, table: &str, depth: u32) -> String {
        let mut sql = String::new();
        while let Some(first) = rest.chars().next() {
            rest = &rest[first.len_utf8()..];
            match first {
                '@' => sql += table,
                '⟦' => sql.push('['),
                '⟧' => sql.push(']'),
                '¦' => sql.push('|'),
                '©' => sql.push('@'),
                '<' if rest.starts_with(char::is_alphabetic) => {
                    let reference;
                    (reference, rest) = rest.split_once('>').unwrap();
                    let (table, rule) = reference.split_once(':').unwrap_or((table, reference));
                    sql += &self.apply(rule, table, depth);
                }
                '[' => {
                    let choices;
                    (choices, rest) = rest.split_once(']').unwrap();
                    let choice = self.pick(&choices.split('|').collect::<Vec<_>>());
                    sql += &self.expand(choice, table, depth);
                }
                _ => sql.push(first),
            }
        }
        sql
    }
}
