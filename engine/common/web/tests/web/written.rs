//! Sitemaps and archives that are written, and lists, sitemaps and archives that are read.

use holdfast_web::{
    sitemap::{
        BYTE_LIMIT, File, Gzip, Listing, News, Omission, Summary, Writer, check, read_list,
        w3c_date,
    },
    warc::{Reader, Record, record_id},
};
use proptest::{
    prelude::*,
    test_runner::{Config, RngAlgorithm, TestRng, TestRunner},
};
use url::Url;

fn write(pages: impl IntoIterator<Item = Listing>) -> (Vec<File>, Summary) {
    let mut writer = Writer::new(
        &Url::parse("https://a.example/").expect("a URL"),
        Gzip::Never,
    );
    let mut files: Vec<File> = pages
        .into_iter()
        .filter_map(|page| writer.add(page))
        .collect();
    let (rest, summary) = writer.finish();
    files.extend(rest);
    (files, summary)
}

fn page(url: impl Into<String>) -> Listing {
    Listing {
        url: url.into(),
        ..Listing::default()
    }
}

fn listed(mut bytes: &[u8]) -> std::io::Result<Vec<Listing>> {
    let mut all = Vec::new();
    let mut keep = |page| {
        all.push(page);
        Ok(())
    };
    read_list("list", &mut bytes, &mut keep).map(|()| all)
}

fn seeded<S: Strategy>(strategy: S, test: impl Fn(S::Value)) {
    let config = Config {
        failure_persistence: None,
        ..Config::default()
    };
    let mut runner =
        TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let passed = runner.run(&strategy, |value| {
        test(value);
        Ok(())
    });
    passed.unwrap_or_else(|error| panic!("{error}"));
}

fn record() -> Record {
    let block =
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n1;x\r\nc\r\n0\r\n\r\n";
    Record::new(
        "response",
        &record_id(7),
        "2026-03-01T00:00:00Z",
        "application/http",
        block.into(),
    )
    .with_payload(b"abc")
}

#[test]
fn files_are_split_by_their_bytes_after_escaping() {
    let (files, summary) =
        write((0..5400).map(|n| page(format!("https://a.example/?{n}{}", "&".repeat(2000)))));
    assert_eq!((files.len(), summary.urls), (3, 5400));
    assert!((BYTE_LIMIT - 11_000..=BYTE_LIMIT).contains(&files[0].xml.len()));
}

#[test]
fn a_file_has_at_most_a_thousand_articles() {
    let article = News {
        publication: "A".into(),
        language: "de-AT".into(),
        published: "2026-03-01".into(),
        title: "B".into(),
    };
    let (files, _) = write((0..1001).map(|n| Listing {
        news: Some(article.clone()),
        ..page(format!("/{n}"))
    }));
    let entries: Vec<usize> = files
        .iter()
        .map(|file| check(file.xml.as_bytes()).entries)
        .collect();
    assert_eq!(entries, [1000, 1, 2]);
}

#[test]
fn omitted_urls_are_counted_by_reason() {
    let urls = [
        "/a",
        "https://a.example/%61#b",
        "https://a.example.org/",
        "mailto:a@a.example",
        &"/long".repeat(500),
    ];
    let (_, summary) = write(urls.map(page));
    let reasons: Vec<Omission> = summary.omitted.into_keys().collect();
    assert_eq!(
        reasons,
        [
            Omission::Repeated,
            Omission::Outside,
            Omission::NoUrl,
            Omission::Length
        ]
    );
}

#[test]
fn common_date_formats_are_converted_to_w3c_dates() {
    for (text, date) in [
        ("2026-3-1", Some("2026-03-01")),
        ("1.3.2026 9:05", Some("2026-03-01T09:05:00Z")),
        (
            "2026/03/01 09:05:07.25 +0100",
            Some("2026-03-01T09:05:07+01:00"),
        ),
        (
            "Sun, 01 Mar 2026 12:00:00 GMT",
            Some("2026-03-01T12:00:00Z"),
        ),
        ("1/3/2026", None),
        ("2026-02-29", None),
        ("2026-03-01T25:00", None),
    ] {
        assert_eq!(w3c_date(text).as_deref(), date, "{text}");
    }
}

#[test]
fn url_lists_are_parsed_from_text_csv_and_json() {
    let wide: Vec<u8> = "\u{feff}/a\r\n/b"
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    for list in [
        &b"\xef\xbb\xbf# pages\n/a\n\n  /b  \n"[..],
        b"/a\r/b # new\r",
        b"Top pages,Clicks\n/a,3\n/b,4",
        b"ID,Title,Permalink\n1,\"x, y\",/a\n2,z,/b",
        b"# pages\n{\"url\": \"/a\", \"priority\": \"0.8\"}\n\"/b\"",
        &wide,
        b"URL\n/a\n/b",
        b"Export\nTitle;Address;Priority\n\"x; y\";/a;0,5\n;;\nz;/b;\n",
        b"{\"url\": \"/a\"}\n{\"loc\": \"/b\"}",
        b"[\"/a\", {\"url\": \"/b\"}]",
    ] {
        let urls: Vec<String> = listed(list)
            .expect("a list")
            .into_iter()
            .map(|page| page.url)
            .collect();
        assert_eq!(urls, ["/a", "/b"], "{}", list.escape_ascii());
    }
    assert!(
        listed(b"/a,2026-03-01\n")
            .is_err_and(|error| error.to_string().contains("several columns"))
    );
}

#[test]
fn arbitrary_listings_produce_a_valid_sitemap() {
    let text = || "[/a-c%&<>\"'\\[\\]. ?#\u{0}-\u{20}é\u{ffff}😀]{0,12}";
    let listing = (
        text(),
        "[0-9T:Z. +-]{0,22}|2026-03-01[ T][0-9:.Z+-]{0,14}",
        -0.5..1.5,
        text(),
        text(),
    );
    seeded(prop::collection::vec(listing, 1..6), |all| {
        let pages = all
            .into_iter()
            .map(|(path, date, priority, image, title)| Listing {
                lastmod: Some(date.clone()),
                priority: Some(priority),
                images: vec![image],
                news: Some(News {
                    publication: title.clone(),
                    language: "en".into(),
                    published: date,
                    title,
                }),
                ..page(format!("https://a.example/{path}"))
            });
        for file in write(pages).0 {
            assert_eq!(check(file.xml.as_bytes()).faults, [], "{}", file.xml);
        }
    });
}

#[test]
fn warc_record_round_trips() {
    let bytes = [record().to_gzip(), record().to_gzip()].concat();
    let read: Result<Vec<Record>, _> = Reader::new(&bytes[..]).expect("memory").collect();
    assert_eq!(read.expect("it is whole"), [record(), record()]);
    assert_eq!(record().validate(), Ok(()));
    assert_eq!(*record().message().expect("HTTP").unchunked(), *b"abc");
}

#[test]
fn corrupt_input_does_not_panic_and_block_corruption_is_detected() {
    let sitemap = write([Listing {
        images: vec!["/é".into()],
        ..page("/a")
    }])
    .0
    .remove(0)
    .xml;
    let samples = [
        sitemap.into_bytes(),
        record().to_bytes(),
        record().to_gzip(),
        "url;lastmod\n/é;1.3.2026 9:05+01\n".into(),
    ];
    let corruption = prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4);
    seeded((0..samples.len(), corruption), |(sample, corruption)| {
        let mut bytes = samples[sample].clone();
        corruption
            .into_iter()
            .for_each(|(index, byte)| *index.get_mut(&mut bytes) = byte);
        check(&bytes);
        write(listed(&bytes).unwrap_or_default());
        for read in Reader::new(&bytes[..]).expect("memory").flatten() {
            let has_digest = read
                .field("WARC-Block-Digest")
                .is_some_and(|digest| digest.starts_with("sha1:"));
            assert!(read.validate().is_err() || !has_digest || read.block == record().block);
        }
    });
}
