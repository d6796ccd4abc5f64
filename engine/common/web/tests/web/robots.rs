//! What robots.txt files say, from `fixtures/robots`, and the limits of their reader.

use holdfast_web::robots::{
    CRAWL_DELAY_LIMIT_SECONDS, LINE_LIMIT_BYTES, PARSE_LIMIT_BYTES, ProductToken, Robots,
    SITEMAP_LIMIT, StatusRule,
};
use serde::Deserialize;

const CASES: &str = include_str!("../../../../../fixtures/robots/cases.json");

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    name: String,
    #[serde(default)]
    before: Vec<u8>,
    file: Option<String>,
    #[serde(default)]
    lines: Vec<String>,
    crawler: String,
    #[serde(default)]
    allow: Vec<String>,
    #[serde(default)]
    disallow: Vec<String>,
    #[serde(default)]
    sitemaps: Vec<String>,
    crawl_delay: Option<f64>,
}

fn foo_bot() -> ProductToken {
    ProductToken::new("FooBot").unwrap()
}

#[test]
fn robots_txt_parsing_follows_the_rfc() {
    let cases: Vec<Case> = serde_json::from_str(CASES).unwrap();
    assert!(cases.len() > 80, "{}", cases.len());
    for case in cases {
        let mut file = case.before;
        file.extend(case.file.unwrap_or_else(|| case.lines.join("\n")).bytes());
        let crawler = ProductToken::new(&case.crawler).unwrap();
        let robots = Robots::parse(&file, &crawler);
        for path in &case.allow {
            assert!(robots.allows(path), "{}: {path} is allowed", case.name);
        }
        for path in &case.disallow {
            assert!(!robots.allows(path), "{}: {path} is not allowed", case.name);
        }
        assert_eq!(robots.sitemaps(), case.sitemaps, "{}", case.name);
        assert_eq!(robots.crawl_delay(), case.crawl_delay, "{}", case.name);
        assert!(!robots.is_cut());
    }
}

#[test]
fn http_status_takes_precedence_over_file_content() {
    let file = b"User-agent: *\nDisallow: /x";
    let check = |status, rule, allows_x: bool, allows_y: bool| {
        assert_eq!(StatusRule::of(status), rule, "{status:?}");
        let robots = Robots::for_status(status, file, &foo_bot());
        assert_eq!(
            (robots.allows("/x"), robots.allows("/y")),
            (allows_x, allows_y),
            "{status:?}"
        );
        assert!(robots.allows("/robots.txt"));
    };
    check(Some(200), StatusRule::Parse, false, true);
    check(Some(204), StatusRule::Parse, false, true);
    check(Some(302), StatusRule::Follow, true, true);
    for gone in [400, 401, 403, 404, 410, 451] {
        check(Some(gone), StatusRule::AllowAll, true, true);
    }
    for failed in [Some(429), Some(500), Some(503), Some(600), Some(100), None] {
        check(failed, StatusRule::DisallowAll, false, false);
    }
}

#[test]
fn product_tokens_are_checked() {
    for token in ["Foobot", "Foobot-Bar", "Foo_Bar", "a"] {
        assert_eq!(
            ProductToken::new(token).unwrap().as_str(),
            token.to_lowercase()
        );
    }
    for token in [
        "",
        "\u{30c4}",
        "Foobot*",
        " Foobot ",
        "Foobot/2.1",
        "Foobot Bar",
        "Foo1",
    ] {
        assert_eq!(ProductToken::new(token).unwrap_err().token, token);
    }
}

#[test]
fn a_long_file_is_read_up_to_the_limit() {
    let mut file = b"User-agent: *\nDisallow: /first\n".to_vec();
    file.resize(PARSE_LIMIT_BYTES - 10, b'\n');
    // The limit cuts `Disallow: /a/b` so that it would forbid more than it does.
    file.extend(b"Disallow: /a/b\nDisallow: /late\n");
    let robots = Robots::parse(&file, &foo_bot());
    assert!(robots.is_cut() && !robots.allows("/first"));
    assert!(robots.allows("/a") && robots.allows("/late"));
    file.truncate(PARSE_LIMIT_BYTES);
    assert!(!Robots::parse(&file, &foo_bot()).is_cut());
}

#[test]
fn long_lines_and_many_lines_are_bounded() {
    let long = "a".repeat(LINE_LIMIT_BYTES);
    let robots = Robots::parse(
        format!("User-agent: *\nDisallow: /{long}b").as_bytes(),
        &foo_bot(),
    );
    assert!(robots.allows("/a") && !robots.allows(&format!("/{long}")));
    let robots = Robots::parse(
        "Sitemap: x\n".repeat(SITEMAP_LIMIT + 1).as_bytes(),
        &foo_bot(),
    );
    assert_eq!(robots.sitemaps().len(), SITEMAP_LIMIT);
    let robots = Robots::parse(b"User-agent: *\nCrawl-delay: inf", &foo_bot());
    assert_eq!(robots.crawl_delay(), Some(CRAWL_DELAY_LIMIT_SECONDS));
}

#[test]
fn worst_case_wildcard_rule_terminates() {
    let rule = "*a".repeat(LINE_LIMIT_BYTES / 2 - 8);
    let file = format!("User-agent: *\nDisallow: /{rule}b");
    let robots = Robots::parse(file.as_bytes(), &foo_bot());
    assert!(robots.allows(&format!("/{}", "a".repeat(8_000))));
}

#[test]
fn product_token_is_derived_from_the_user_agent() {
    let token = |header| {
        let own = holdfast_web::robots::ProductToken::new("holdfast").expect("it is valid");
        own.for_user_agent(header)
    };
    let browser = "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/120.0 Safari/537.36";
    let suffixed = format!("{browser} AcmeBot/2");
    for (header, name) in [
        ("AcmeBot/1.0 (+https://example.org/bot)", "acmebot"),
        ("acme-site_bot", "acme-site_bot"),
        (
            "Mozilla/5.0 (compatible; AcmeBot/2.1; +https://example.org)",
            "acmebot",
        ),
        (
            "Mozilla/5.0 AppleWebKit/537.36 (KHTML, like Gecko; compatible; AcmeBot/1)",
            "acmebot",
        ),
        (&suffixed, "acmebot"),
        (browser, "holdfast"),
        ("(é) 1.0", "holdfast"),
        ("", "holdfast"),
    ] {
        assert_eq!(token(header).as_str(), name, "{header}");
    }

    let any = "User-agent: *\nDisallow: /any\n";
    let product = format!("{any}User-agent: holdfast\nDisallow: /product\n");
    let own = format!("{product}User-agent: ACMEBOT\nDisallow: /own\n");
    for (file, disallowed) in [(any, "/any"), (&product, "/product"), (&own, "/own")] {
        let robots = holdfast_web::Robots::parse(file.as_bytes(), &token("AcmeBot/1.0"));
        for path in ["/any", "/product", "/own"] {
            assert_eq!(robots.allows(path), path != disallowed, "{path} in {file}");
        }
    }
}
