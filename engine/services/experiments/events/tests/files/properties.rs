//! Properties that hold for all inputs.

use super::*;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

const SAMPLES: [&str; 4] = [
    "sep=;\nTitel\nDatum;Uhrzeit (CET);Nutzer;Ereignis;Wert;id\r\n02.03.2026;14:05;ü;\"a\"\"b\";1.234,5 €;7.0\r\n3/13/26;2:05 PM;b;c;;\r\n",
    "time,user,event,value\n2026-03-02T14:05:06.5+01:00[Europe/Paris],a,b,1e3\n1.772460306e9,a,b,\"1,5\"\nMon Mar 2 14:05:06 CET 2026,a,b,\n",
    "{\"time\":1772460306.5,\"user\":\"\\u00fc\",\"event\":\"é\",\"properties\":{\"value\":1,\"a\":[1.5,{}]}}\n{\"ts\":46083.5,\"id\":1,\"name\":true}\n",
    "{\"n\":1,\"events\":[\n{\"time\":\"20260302T140506Z\",\"user\":{\"id\":1},\"event\":\"b\"},\n{}],\"m\":null}",
];

/// A source that gives its bytes in pieces of random sizes.
struct ChunkedReader<'a>(&'a [u8], ChaCha8Rng);

impl Read for ChunkedReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        let length = self.1.random_range(1..40).min(buffer.len());
        self.0.read(&mut buffer[..length])
    }
}

#[test]
fn corrupt_files_never_panic_and_chunking_does_not_matter() {
    let mut rng = ChaCha8Rng::seed_from_u64(3);
    let skip = options(r#"{"on_error":"skip"}"#);
    for round in 0..20_000 {
        let mut bytes = SAMPLES[round % SAMPLES.len()].as_bytes().to_vec();
        let changes = if round % 50 == 0 {
            400
        } else {
            rng.random_range(0..5)
        };
        for _ in 0..changes {
            let at = rng.random_range(0..bytes.len());
            let other = bytes[rng.random_range(0..bytes.len())];
            match rng.random_range(0..4) {
                0 => bytes[at] = rng.random(),
                1 => bytes[at] = other,
                2 => bytes.insert(at, other),
                _ => drop(bytes.remove(at)),
            }
        }
        let unchunked = run(Kind::Events, &mut bytes.as_slice(), &skip);
        let chunked = run(Kind::Events, &mut ChunkedReader(&bytes, rng.clone()), &skip);
        assert_eq!(format!("{unchunked:?}"), format!("{chunked:?}"));
    }
}

/// Rows of varying sizes put the ends of the reader's windows at all places within a row.
#[test]
fn long_files_keep_every_row_and_line() {
    for (start, row, end, lines) in [
        (
            "time,user,event,note\r\n",
            "@,ü#,\"€\"\"\",\"x\r\ny\"\r\n",
            "",
            2,
        ),
        (
            "\n",
            "{\"time\":\"@\",\"user\":\"\\u00fc#\",\"event\":\"€\\\"\",\"x\":[-1.5e3],\"y\":1e-2}\r\n",
            "",
            1,
        ),
        (
            "{\"events\":[\n",
            "{\"time\":\"@\",\n\"user\":\"ü#\",\"event\":\"€\\\"\",\"x\":{\"y\":[true]}},\r\n",
            "]}",
            2,
        ),
    ] {
        let row = row.replace('@', T);
        let rows: String = (0..400_000)
            .map(|number| row.replace('#', &(number % 1_013).to_string()))
            .collect();
        let mut count = 0;
        let summary = read(
            Kind::Events,
            &mut [start, &rows, end].concat().as_bytes(),
            &Options::default(),
            &mut |row| {
                assert_eq!(
                    (row.line, row.unit, row.name),
                    (2 + count * lines, &*format!("ü{}", count % 1_013), "€\"")
                );
                count += 1;
                Ok(())
            },
        );
        assert_eq!(summary.map(|summary| summary.rows), Ok(400_000));
    }
}
