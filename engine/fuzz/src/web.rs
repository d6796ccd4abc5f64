//! Responses that the crawler fetches.

use holdfast_web::{
    Limits, Robots, charset, css, header, markdown, page, robots::ProductToken, sitemap, warc,
};
use url::Url;

fn base() -> Url {
    Url::parse("https://site.example/a/b?c").expect("a valid URL")
}

pub fn html(input: &[u8]) -> Option<()> {
    let base = base();
    let options = page::Options::default();
    let limits = Limits::default();
    let page = page::read_with_content(input, None, &base, &options);
    sitemap::Facts::of(&page, input, &base, &[]);

    let text = String::from_utf8_lossy(input);
    markdown::parse(&text, &base, &options);
    charset::decode_css(input, Some(&text));
    css::parse(&text, &base, &limits);
    header::links(&text, &base, 0, &limits);
    header::refresh(&text);
    page.canonical().map(drop)
}

pub fn robots(input: &[u8]) -> Option<()> {
    let crawler = ProductToken::new("holdfast").expect("a valid token");
    let robots = Robots::parse(input, &crawler);

    let last_line = input.rsplit(|byte| *byte == b'\n').next()?;
    robots.allows(&String::from_utf8_lossy(last_line));
    (!robots.allows("/private/a%2fb?é")).then_some(())
}

pub fn sitemap(input: &[u8]) -> Option<()> {
    sitemap::check(input);
    for name in ["urls.txt", "urls.csv"] {
        let _ = sitemap::read_list(name, &mut &*input, &mut |_| Ok(()));
    }
    let sitemap = sitemap::read(input, None, &base(), &Limits::default());
    sitemap.entries.first().map(drop)
}

pub fn warc(input: &[u8]) -> Option<()> {
    for record in warc::Reader::new(input).ok()? {
        let record = record.ok()?;
        let _ = record.validate();
        record.to_bytes();
        if let Some(message) = record.message() {
            message.unchunked();
        }
    }
    Some(())
}
