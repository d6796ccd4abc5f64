//! Tests `engine links check` on ordinary sites, files and command lines that link checkers often get wrong.

use crate::process::engine::ENGINE;
use serde_json::Value;
use std::{
    collections::BTreeMap,
    io::{BufRead, BufReader, Write},
    net::TcpListener,
    path::Path,
    process::{Command, Output},
    sync::Arc,
};

/// A request to the test site.
struct Request {
    path: String,
    headers: BTreeMap<String, String>,
}

impl Request {
    fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }
}

/// An answer: status, headers and body.
type Response = (u16, Vec<(&'static str, String)>, Vec<u8>);

fn page(body: &str) -> Option<Response> {
    sent("text/html; charset=utf-8", body.as_bytes())
}

fn sent(media: &str, body: &[u8]) -> Option<Response> {
    Some((200, vec![("Content-Type", media.to_owned())], body.to_vec()))
}

fn status(status: u16, headers: &[(&'static str, &str)]) -> Option<Response> {
    let headers = headers
        .iter()
        .map(|(name, value)| (*name, (*value).to_owned()));
    Some((status, headers.collect(), Vec::new()))
}

/// Serves on loopback until the process ends; `None` is 404. Returns the URL without a trailing `/`.
fn serve(handler: impl Fn(&Request) -> Option<Response> + Send + Sync + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address");
    let handler = Arc::new(handler);
    std::thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            let handler = handler.clone();
            std::thread::spawn(move || {
                let mut reader = BufReader::new(stream);
                while let Some(request) = read(&mut reader) {
                    let (status, headers, body) =
                        handler(&request).unwrap_or((404, Vec::new(), b"nothing here".to_vec()));
                    let mut head =
                        format!("HTTP/1.1 {status} -\r\nContent-Length: {}\r\n", body.len());
                    for (name, value) in headers {
                        head.push_str(&format!("{name}: {value}\r\n"));
                    }
                    let bytes = [head.as_bytes(), b"\r\n", &body].concat();
                    if reader.get_mut().write_all(&bytes).is_err() {
                        return;
                    }
                }
            });
        }
    });
    format!("http://{address}")
}

fn read(reader: &mut impl BufRead) -> Option<Request> {
    let mut lines = Vec::new();
    loop {
        let mut line = String::new();
        if reader.read_line(&mut line).unwrap_or(0) == 0 {
            return None;
        }
        match line.trim_end() {
            "" => break,
            line => lines.push(line.to_owned()),
        }
    }
    let path = lines.first()?.split(' ').nth(1)?.to_owned();
    let headers = lines[1..].iter().filter_map(|line| line.split_once(": "));
    let headers = headers.map(|(name, value)| (name.to_ascii_lowercase(), value.to_owned()));
    Some(Request {
        path,
        headers: headers.collect(),
    })
}

fn engine(directory: &Path, arguments: &[&str]) -> Output {
    let mut command = Command::new(ENGINE);
    command.args(["links", "check"]).args(arguments);
    command.env_remove("SSL_CERT_FILE").current_dir(directory);
    command.output().expect("the binary runs")
}

/// Returns the exit code and the broken links as written.
fn broken(arguments: &[&str]) -> (Option<i32>, Vec<String>) {
    broken_in(Path::new("."), arguments)
}

fn broken_in(directory: &Path, arguments: &[&str]) -> (Option<i32>, Vec<String>) {
    let output = engine(
        directory,
        &[arguments, &["--json", "--retries", "0"]].concat(),
    );
    let report: Value = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|error| panic!("{arguments:?}: {error}: {output:?}"));
    let results = report["results"].as_array().expect("results").iter();
    let bad = [
        "dead",
        "fragment_missing",
        "soft404",
        "redirect_loop",
        "tls_problem",
    ];
    let bad = results.filter(|result| bad.iter().any(|bad| result["verdict"] == *bad));
    let mut raw: Vec<String> = bad
        .map(|result| result["raw"].as_str().expect("a text").to_owned())
        .collect();
    raw.sort();
    (output.status.code(), raw)
}

fn text(output: &Output) -> String {
    [&output.stdout[..], &output.stderr]
        .concat()
        .escape_ascii()
        .to_string()
}

const GONE: &str = r#"<title>T</title><a href="/gone">gone</a>"#;

#[track_caller]
fn finds_gone(arguments: &[&str]) {
    assert_eq!(
        broken(arguments),
        (Some(1), vec!["/gone".to_owned()]),
        "{arguments:?}"
    );
}

#[track_caller]
fn finds_nothing(arguments: &[&str]) {
    assert_eq!(broken(arguments), (Some(0), Vec::new()), "{arguments:?}");
}

#[test]
fn spa_routes_and_post_only_endpoints_are_not_broken_links() {
    // An application of one page answers every path with the same shell.
    let shell = r#"<title>App</title><noscript>You need to enable JavaScript to run this app.</noscript>
        <a href="/p/1">1</a> <a href="/p/2">2</a> <a href="/p/3">3</a> <div id="root"></div>
        <footer>Founded by neighbours who like long summer evenings and strong coffee. All rights reserved.</footer>"#;
    finds_nothing(&[&serve(move |_| page(shell))]);
    let site = serve(|request| match &*request.path {
        "/" => page(
            r##"<title>T</title><link rel="pingback" href="/rpc"><a href="#/beds">beds</a>
            <a href="#!old">old</a> <a href="/api/#/list">API</a> <a href="/post-only">x</a>"##,
        ),
        "/api/" => page("<title>API</title>"),
        "/rpc" | "/post-only" => status(405, &[("Allow", "POST")]),
        _ => None,
    });
    finds_nothing(&[&site]);
}

#[test]
fn redirect_fragment_overrides_the_link_fragment() {
    let site = serve(|request| match &*request.path {
        "/" => page(r#"<title>T</title><a href="/old#sec">x</a>"#),
        "/old" => status(302, &[("Location", "/new#part")]),
        "/new" => page(r#"<title>B</title><p id="part">"#),
        _ => None,
    });
    finds_nothing(&[&site]);
}

#[test]
fn pages_behind_a_cookie_are_read() {
    for gated in ["/", "/roses"] {
        let site = serve(move |request| match &*request.path {
            path if path == gated && !request.header("cookie").contains("seen=1") => status(
                302,
                &[("Location", gated), ("Set-Cookie", "seen=1; Path=/")],
            ),
            "/" => page(r#"<title>Shop</title><a href="/roses">roses</a>"#),
            "/roses" => page(GONE),
            _ => None,
        });
        finds_gone(&[&site]);
    }
}

#[test]
fn query_strings_use_the_page_encoding() {
    let site = serve(|request| match &*request.path {
        "/" => sent(
            "text/html; charset=iso-8859-1",
            b"<title>T</title><a href='/?q=\xe4'>x</a>",
        ),
        "/?q=%E4" => page("found"),
        _ => None,
    });
    finds_nothing(&[&site]);
}

#[test]
fn xhtml_self_closing_tags_are_parsed() {
    let site = serve(|request| {
        match &*request.path {
        "/" => sent(
            "application/xhtml+xml",
            br#"<html xmlns="http://www.w3.org/1999/xhtml"><head><title>T</title><script src="/a.js"/></head>
            <body><a href="/gone">x</a></body></html>"#,
        ),
        "/a.js" => sent("text/javascript", b""),
        _ => None,
    }
    });
    finds_gone(&[&site]);
}

#[test]
fn long_pages_and_gzipped_sitemaps_are_read_completely() {
    let rows: String = (0..15_000)
        .map(|n| format!("<a href='#n' title='{n} of the great encyclopedia of garden plants, with pictures'>x</a>"))
        .collect();
    let long = format!("<title>T</title><p id=n>{rows}<a href='/gone'>gone</a>");
    finds_gone(&[&serve(move |request| match &*request.path {
        "/" => page(&long),
        _ => None,
    })]);
    // What `gzip` makes of `<urlset><url><loc>http://127.0.0.1:1/gone</loc></url></urlset>` depends on the port, so the
    // sitemap is of stored blocks.
    let site = serve(|request| {
        let host = request.header("host").to_owned();
        let map = format!(
            r#"<urlset xmlns="http://www.sitemaps.org/schemas/sitemap/0.9"><url><loc>http://{host}/gone</loc></url></urlset>"#
        );
        match &*request.path {
            "/" => page("<title>T</title>"),
            "/robots.txt" => {
                let robots = format!("Sitemap: http://{host}/map.xml.gz\n");
                sent("text/plain", robots.as_bytes())
            }
            "/map.xml.gz" => sent("application/gzip", &stored(map.as_bytes())),
            _ => None,
        }
    });
    let (code, raw) = broken(&[&site]);
    assert_eq!((code, raw), (Some(1), vec![format!("{site}/gone")]));
}

/// gzip without compression (RFC 1951, section 3.2.4; RFC 1952).
fn stored(bytes: &[u8]) -> Vec<u8> {
    let len = u16::try_from(bytes.len()).expect("one block");
    let mut crc = !0u32;
    for byte in bytes {
        crc ^= u32::from(*byte);
        for _ in 0..8 {
            crc = (crc >> 1) ^ (0xedb8_8320 & (crc & 1).wrapping_neg());
        }
    }
    let head = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 255, 1];
    let len_bytes = len.to_le_bytes();
    let complement = (!len).to_le_bytes();
    let tail = [(!crc).to_le_bytes(), u32::from(len).to_le_bytes()].concat();
    [&head[..], &len_bytes, &complement, bytes, &tail].concat()
}

#[test]
fn password_does_not_leak_to_other_sites_or_reports() {
    let other = serve(|request| {
        if request.header("referer").contains("rose7") {
            None
        } else {
            page("a stranger")
        }
    });
    let site = serve(move |request| {
        // anna:rose7
        if request.header("authorization") != "Basic YW5uYTpyb3NlNw==" {
            return status(401, &[("WWW-Authenticate", "Basic realm=\"staging\"")]);
        }
        let host = request.header("host");
        match &*request.path {
            "/" => page(&format!(
                r#"<title>T</title><a href="http://{host}/two">two</a> <a href="{other}/">other</a>"#
            )),
            "/two" => page(GONE),
            _ => None,
        }
    });
    let with_password = site.replace("http://", "http://anna:rose7@");
    finds_gone(&[&with_password]);
    finds_gone(&[&site, "--user", "anna:rose7"]);
    finds_gone(&[&site, "--header", "Authorization: Basic YW5uYTpyb3NlNw=="]);
    for form in ["text", "json", "html", "csv", "sarif", "junit"] {
        let output = engine(Path::new("."), &[&with_password, "--format", form]);
        assert!(!text(&output).contains("rose7"), "{form}");
    }
    let output = engine(Path::new("."), &[&site]);
    assert_eq!(output.status.code(), Some(2));
    assert!(text(&output).contains("401"), "{}", text(&output));
}

#[test]
fn a_page_that_a_script_builds_counts_as_not_read() {
    let site = serve(|request| match &*request.path {
        "/" => page(r#"<div id="root"></div><a href="/app">app</a>"#),
        "/app" => page(r#"<div id="root"></div><script>build()</script>"#),
        _ => None,
    });
    let shown = text(&engine(Path::new("."), &[&site]));
    assert!(
        shown.contains("not read: 1 link to pages that need JavaScript"),
        "{shown}"
    );
}

#[test]
fn report_mentions_unread_pages_and_crawl_delay() {
    let site = serve(|request| match &*request.path {
        "/robots.txt" => sent(
            "text/plain",
            b"User-agent: *\nDisallow: /no\nCrawl-delay: 1\n",
        ),
        "/" => page(r#"<title>T</title><a href="/no">no</a> <a href="/members">m</a>"#),
        "/no" => page(GONE),
        "/members" => status(401, &[]),
        _ => None,
    });
    let output = engine(Path::new("."), &[&site]);
    let shown = text(&output);
    let first =
        "not read: 1 link disallowed by robots.txt, 1 link to pages that require authentication";
    for part in [
        first,
        "slowed down: robots.txt",
        "no broken links in the pages that were read",
    ] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    finds_gone(&[&site, "--ignore-robots"]);
}

#[test]
fn links_are_excluded_and_accepted_according_to_options() {
    let site = serve(|request| match &*request.path {
        "/" => page(
            r#"<title>T</title><a href="/gone">1</a> <a href="/archive/1">2</a> <a href="/teapot">3</a>"#,
        ),
        "/teapot" => status(418, &[]),
        _ => None,
    });
    let all = ["/archive/1", "/gone", "/teapot"];
    let check = |options: &[&str], left: &[&str]| {
        let (code, raw) = broken(&[&[&*site], options].concat());
        assert_eq!(raw, left, "{options:?}");
        assert_eq!(code, Some(i32::from(!left.is_empty())));
    };
    check(&[], &all);
    check(&["--exclude", "/archive/"], &["/gone", "/teapot"]);
    check(&["--exclude", "127", "--include", "gone$"], &["/gone"]);
    check(&["--accept", "404,418"], &[]);
    let directory = tempfile::tempdir().expect("a folder");
    let file = directory.path().join("links.toml");
    let options = format!("sites = ['{site}']\nexclude = ['/archive/', 'gone']\naccept = 418\n");
    std::fs::write(&file, options).expect("a file");
    let file = file.to_str().expect("a path");
    assert_eq!(broken(&["--config", file]), (Some(0), Vec::new()));
    let of_both = broken(&["--config", file, "--accept", "404"]);
    assert_eq!(of_both, (Some(0), Vec::new()));
    for (invalid, expected) in [
        (["--exclude", "("], "not a valid regular expression"),
        (["--accept", "ok"], "invalid status"),
        (["--header", "Host: x"], "host"),
        (["--header", "x"], "NAME: VALUE"),
        (["--config", "/nowhere"], "/nowhere"),
    ] {
        let output = engine(Path::new("."), &[&[&*site], &invalid[..]].concat());
        assert_eq!(output.status.code(), Some(2), "{invalid:?}");
        assert!(
            text(&output).contains(expected),
            "{invalid:?}: {}",
            text(&output)
        );
    }
}

#[test]
fn a_directory_is_checked_as_if_it_were_published() {
    let directory = tempfile::tempdir().expect("a folder");
    for (name, content) in [
        (
            "public/index.html",
            "<title>Home</title>\n<a href=/blog/>b</a> <a href=about>a</a> <a href=/index.html#x>x</a>
            <a href=https://example.invalid/blog/>own</a><link rel=stylesheet href='/my style.css'>",
        ),
        ("public/about.html", "<title>About</title><a href=lost>x</a>"),
        ("public/blog/index.html", "<title>Blog</title><a href=../gone>x</a>"),
        ("public/nobody links here.html", "<title>O</title><a href=orphan>x</a>"),
        ("public/my style.css", "a{background:url(no.png)}"),
        (
            "README.md",
            "# Hello *there*\n[a](docs/guide.md#top-1) [b](docs/guide.md#no) [c](docs) [d](x.md)\n",
        ),
        ("docs/guide.md", "# Top\n# Top\n[up](../README.md#hello-there)\n"),
    ] {
        let path = directory.path().join(name);
        std::fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
        std::fs::write(path, content).expect("a file");
    }
    let check = |arguments: &[&str], left: &[&str]| {
        let found = broken_in(directory.path(), arguments);
        assert_eq!(found.1, left, "{arguments:?}");
        assert_eq!(found.0, Some(i32::from(!left.is_empty())));
    };
    let site = ["../gone", "/index.html#x", "lost", "no.png", "orphan"];
    check(&["public/", "--site", "https://example.invalid"], &site);
    check(&["public", "--no-external"], &site);
    check(&["public/about.html"], &["lost"]);
    check(&["docs"], &[]);
    check(
        &["README.md", "docs/guide.md"],
        &["docs/guide.md#no", "x.md"],
    );
    let output = engine(directory.path(), &["public", "--no-external"]);
    let shown = text(&output);
    let location = "public/nobody links here.html:1:17  dead ";
    assert!(shown.contains(location), "{shown}");
    assert!(!shown.contains("127.0.0.1"), "{shown}");
}

/// Creates a directory with these files.
fn directory(files: &[(&str, &str)]) -> tempfile::TempDir {
    let directory = tempfile::tempdir().expect("a folder");
    for (name, content) in files {
        let path = directory.path().join(name);
        std::fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
        std::fs::write(path, content).expect("a file");
    }
    directory
}

#[test]
fn report_of_a_directory_mentions_the_pages_that_need_javascript() {
    let site = directory(&[
        ("index.html", r#"<a href="app.html">App</a>"#),
        (
            "app.html",
            r#"<div id="root"></div><script>render()</script>"#,
        ),
    ]);
    let output = engine(site.path(), &["."]);
    let report = String::from_utf8_lossy(&output.stdout);
    let expected = "not read: 1 link to pages that need JavaScript";
    assert!(report.contains(expected), "{report}");
}

#[test]
fn extensionless_link_finds_html_file_despite_a_same_named_directory() {
    let site = directory(&[
        (
            "index.html",
            r#"<a href="/blog#latest">a</a> <a href="/docs#index">b</a> <a href="/img">c</a>"#,
        ),
        ("blog.html", r#"<h1 id="latest">Blog</h1>"#),
        ("blog/first.html", "first"),
        ("docs.html", "docs"),
        ("docs/index.html", r#"<h1 id="index">Docs</h1>"#),
        ("img/a.png", ""),
    ]);
    assert_eq!(
        broken_in(site.path(), &["."]),
        (Some(1), vec!["/img".to_owned()])
    );
}

#[test]
fn an_undefined_reference_is_broken_unless_excluded() {
    let texts = directory(&[("README.md", "See [the guide][guide], not rows[0][1].\n")]);
    let undefined = (Some(1), vec!["[the guide][guide]".to_owned()]);
    assert_eq!(broken_in(texts.path(), &["."]), undefined);
    assert_eq!(
        broken_in(texts.path(), &[".", "--exclude", r"\[guide\]"]),
        (Some(0), Vec::new())
    );
}

#[test]
fn a_403_is_broken_only_on_the_checked_site() {
    let other = serve(|_| status(403, &[]));
    let site = serve(move |request| match &*request.path {
        "/" => page(&format!(
            r#"<a href="/files/">a</a> <a href="/wall">b</a> <a href="{other}/x">c</a>"#
        )),
        "/files/" => status(403, &[]),
        "/wall" => status(403, &[("cf-mitigated", "challenge")]),
        _ => None,
    });
    let forbidden = (Some(1), vec!["/files/".to_owned()]);
    assert_eq!(broken(&[&site]), forbidden);
    assert_eq!(broken(&[&site, "--depth", "0"]), forbidden);
    finds_nothing(&[&site, "--accept", "403"]);
}

#[test]
fn user_content_prefixed_ids_match_fragments() {
    let site = serve(|request| match &*request.path {
        "/" => page(
            r##"<h1 id="user-content-usage">U</h1><a href="#usage">a</a> <a href="#use">b</a>"##,
        ),
        _ => None,
    });
    assert_eq!(broken(&[&site]), (Some(1), vec!["#use".to_owned()]));
}

/// Enough words to be recognised as the same text.
const APOLOGY: &str = "<p>We looked in every drawer and behind every chair of this house, but the thing that you came for \
    is somewhere else today, so please try the search or come back another day.</p>";

#[test]
fn a_soft_404_is_a_warning_unless_its_title_confirms_it() {
    let site_with = |title: &'static str| {
        serve(move |request| match &*request.path {
            "/" => page(GONE),
            _ => page(&format!("<title>{title}</title>{APOLOGY}")),
        })
    };
    finds_gone(&[&site_with("Page not found | Shop")]);

    let output = engine(Path::new("."), &[&site_with("Shop")]);
    let report = text(&output);
    assert_eq!(output.status.code(), Some(0), "{report}");
    assert!(report.contains("suspected_soft_404"), "{report}");
    assert!(
        report.contains("no broken links, 1 with a warning;"),
        "{report}"
    );
}

#[test]
fn the_page_that_unknown_paths_redirect_to_is_read() {
    let site = serve(|request| match &*request.path {
        "/en/" => page(&format!(
            r##"{APOLOGY}<a href="/">a</a> <a href="/old">b</a> <a href="#no">c</a>"##
        )),
        _ => status(302, &[("Location", "/en/")]),
    });
    assert_eq!(broken(&[&site]), (Some(1), vec!["#no".to_owned()]));

    let report = text(&engine(Path::new("."), &[&site]));
    assert!(
        report.contains(&format!("suspected_soft_404  {site}/old")),
        "{report}"
    );
    assert!(report.contains("1 with a warning"), "{report}");
}

#[test]
fn a_failed_check_keeps_the_previous_report() {
    let reports = directory(&[("report.txt", "previous")]);
    let read = |name: &str| std::fs::read_to_string(reports.path().join(name)).ok();
    let check = |site: &str| {
        let output = engine(
            reports.path(),
            &[site, "--retries", "0", "-o", "report.txt"],
        );
        output.status.code()
    };

    assert_eq!(check(&serve(|_| status(500, &[]))), Some(2));
    assert_eq!(read("report.txt").as_deref(), Some("previous"));
    assert!(
        read("report.txt.partial").is_some_and(|report| report.contains("nothing was checked"))
    );

    assert_eq!(check(&serve(|_| page("<title>T</title>"))), Some(0));
    assert!(read("report.txt").is_some_and(|report| report.contains("no broken links")));
    assert_eq!(read("report.txt.partial"), None);
}

#[test]
fn a_report_is_synced_before_it_replaces_the_previous_one() {
    let reports = directory(&[("report.txt", "previous")]);
    // This device accepts writes, but not syncs.
    std::os::unix::fs::symlink("/dev/null", reports.path().join("report.txt.partial")).unwrap();

    let site = serve(|_| page("<title>T</title>"));
    let output = engine(reports.path(), &[&site, "-o", "report.txt"]);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(error.starts_with("error: cannot sync "), "{error}");
    assert_eq!(output.status.code(), Some(2));
    let report = std::fs::read(reports.path().join("report.txt")).unwrap();
    assert_eq!(report, b"previous");
}

#[test]
fn unread_pages_count_on_the_host_to_which_the_start_page_redirects() {
    let site = serve(|request| match &*request.path {
        "/" => page("<title>T</title><a href=/admin>a</a>"),
        "/admin" => status(401, &[]),
        _ => None,
    });
    let start = serve(move |request| match &*request.path {
        "/" => status(301, &[("Location", &site)]),
        _ => None,
    });

    let output = engine(directory(&[]).path(), &[&start]);
    let report = String::from_utf8_lossy(&output.stdout);
    let expected = "not read: 1 link to pages that require authentication";
    assert!(report.contains(expected), "{report}");
}

#[test]
fn markdown_links_resolve_from_any_working_directory() {
    let texts = directory(&[
        ("README.md", "# Here\nAsk <anna@example.invalid>.\n"),
        (
            "docs/a.md",
            "\u{feff}# A\n[up](../README.md#here) [own](#a) [top](/docs/b.md) [no](/docs/c.md)\n",
        ),
        ("docs/b.md", "text"),
    ]);
    let docs = texts.path().join("docs");
    let gone = (Some(1), vec!["/docs/c.md".to_owned()]);
    assert_eq!(broken_in(texts.path(), &["."]), gone);
    assert_eq!(broken_in(texts.path(), &["docs/a.md"]), gone);
    // Where the top is only a repository tells.
    std::fs::create_dir(texts.path().join(".git")).expect("a folder");
    assert_eq!(broken_in(&docs, &["."]), gone);
    assert_eq!(broken_in(&docs, &["a.md", "../README.md"]), gone);
}

#[test]
fn include_and_exclude_patterns_match_local_files_by_path() {
    let site = serve(|_| None);
    let text = format!("[a](gone.md) [b]({site}/nope) [c](old/c.md)");
    let texts = directory(&[("v/a.md", &text)]);
    let nope = format!("{site}/nope");
    for (options, left) in [
        (&["--exclude", "^http://"][..], &["gone.md", "old/c.md"][..]),
        (&["--exclude", "^v/old/"], &["gone.md", &nope]),
        (&["--exclude", "v/a"], &["gone.md", &nope, "old/c.md"]),
        (&["--include", "^http:"], &[&nope]),
    ] {
        let found = broken_in(texts.path(), &[&["v"], options].concat());
        assert_eq!(found.1, left, "{options:?}");
    }
}

#[test]
fn links_outside_the_published_directory_are_checked_on_the_live_site() {
    let neighbor = serve(|request| match &*request.path {
        "/ok" => page("<title>ok</title>"),
        _ => None,
    });
    let host = neighbor.trim_start_matches("http://").to_owned();
    let map = format!(
        r#"<urlset xmlns="http://www.sitemaps.org/schemas/sitemap/0.9"><url><loc>{neighbor}/blog/lost/</loc></url></urlset>"#
    );
    let robots = format!("User-agent: *\nDisallow: /\nSitemap: {neighbor}/blog/sitemap.xml\n");
    let site = directory(&[
        (
            "p/index.html",
            "<title>T</title><a href=/ok>x</a> <a href=/blog>y</a> <a href=/no>z</a>",
        ),
        (
            "p/deep/a.html",
            "<title>T</title><a href=/blog/>x</a> <a href=../>y</a>",
        ),
        ("p/robots.txt", &robots),
        ("p/sitemap.xml", &map),
    ]);
    let base = format!("{neighbor}/blog/");
    let lost = format!("{neighbor}/blog/lost/");
    let found = broken_in(site.path(), &["p", "--site", &base]);
    assert_eq!(found, (Some(1), vec!["/no".to_owned(), lost]));
    let single = broken_in(site.path(), &["p/deep/a.html", "--site", &base]);
    assert_eq!(single, (Some(0), Vec::new()));
    let output = engine(site.path(), &["p", "--site", &base, "--format", "junit"]);
    let shown = text(&output);
    let is_foreign = |at: &str| !at.starts_with(&host);
    let addresses = shown
        .split("http://")
        .skip(1)
        .filter(|at| at.starts_with("127."));
    assert_eq!(addresses.filter(|at| is_foreign(at)).count(), 0, "{shown}");
}

#[test]
fn schemeless_hosts_are_accepted_and_mistyped_targets_are_explained() {
    let site = serve(|request| match &*request.path {
        "/" => page(GONE),
        _ => None,
    });
    let port = site.rsplit(':').next().expect("a port");
    finds_gone(&[&format!("localhost:{port}")]);
    finds_gone(&[&format!("127.0.0.1:{port}/")]);
    for (typed, expected) in [
        ("README.md", "file `README.md` not found"),
        ("./public", "file or directory `./public` not found"),
        ("htp://a.test", "did you mean http://a.test"),
        ("https//a.test", "did you mean https://a.test"),
    ] {
        let directory = tempfile::tempdir().expect("a folder");
        let output = engine(directory.path(), &[typed]);
        assert_eq!(output.status.code(), Some(2), "{typed}");
        assert!(
            text(&output).contains(expected),
            "{typed}: {}",
            text(&output)
        );
    }
}
