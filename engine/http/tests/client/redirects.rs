use crate::support::*;
use holdfast_host::BoxFuture;
use holdfast_http::{ClientConfig, CookieJar, FetchError, Gate, GateError, Hop, OpenGate, Request};
use http::Method;
use std::assert_matches;
use std::sync::{
    Arc, Mutex,
    atomic::{AtomicUsize, Ordering},
};
use url::Url;

/// A site whose paths redirect: `/301/there` answers 301 to `/there`, and anything else answers what was asked.
async fn site(env: &TestEnv) -> Site {
    env.serve(ServerProtocol::Http1, |request| {
        let mut parts = request.path[1..].splitn(2, '/');
        let status = parts.next().and_then(|part| part.parse().ok());
        match (status, parts.next()) {
            (Some(status), Some(rest)) => TestResponse::to(status, &format!("/{rest}")),
            _ => TestResponse::ok(format!(
                "{} {} {}",
                request.method,
                request.path,
                request.body.len()
            )),
        }
    })
    .await
}

#[test]
fn every_hop_is_reported() {
    run(|env| async move {
        let site = site(&env).await;
        let client = env.client(ClientConfig::default());
        let fetched = fetch(&client, site.url("/301/302/303/307/308/end?q#frag")).await;
        is_ok(&fetched.outcome, b"GET /end?q 0");
        let hops: Vec<_> = fetched
            .hops
            .iter()
            .map(|hop| (hop.status.as_u16(), hop.is_permanent))
            .collect();
        let expected = [
            (301, true),
            (302, false),
            (303, false),
            (307, false),
            (308, true),
        ];
        assert_eq!(hops, expected);
        assert_eq!(fetched.hops[0].location, "/302/303/307/308/end?q");
        // The fragment goes along: RFC 9110, section 10.2.2.
        for hop in &fetched.hops {
            let target = hop.target.as_ref().expect("a target");
            assert_eq!(target.fragment(), Some("frag"));
        }
        assert_eq!(fetched.url, site.url("/end?q#frag"));
        assert_eq!(site.connections(), 1);
    });
}

#[test]
fn redirect_status_determines_method_and_body() {
    run(|env| async move {
        let site = site(&env).await;
        let client = env.client(ClientConfig::default());
        for (status, method, expected) in [
            (301, Method::POST, "GET /x 0"),
            (302, Method::POST, "GET /x 0"),
            (303, Method::POST, "GET /x 0"),
            (307, Method::POST, "POST /x 4"),
            (308, Method::POST, "POST /x 4"),
            (303, Method::PUT, "GET /x 0"),
            (302, Method::PUT, "PUT /x 4"),
        ] {
            let url = site.url(&format!("/{status}/x"));
            let request = Request::new(method, url).body("body");
            let fetched = client.fetch(&request, &OpenGate, &all).await;
            is_ok(&fetched.outcome, expected.as_bytes());
        }
        let head = Request::head(site.url("/303/x"));
        let fetched = client.fetch(&head, &OpenGate, &all).await;
        is_ok(&fetched.outcome, b"");
    });
}

#[test]
fn non_redirect_status_or_missing_location_is_not_followed() {
    run(|env| async move {
        let site = env.serve(ServerProtocol::Http1, |request| {
            match request.path.as_str() {
                "/300" => TestResponse::to(300, "/x"),
                "/304" => TestResponse::to(304, "/x"),
                "/201" => TestResponse::to(201, "/x"),
                _ => TestResponse::new(302),
            }
        });
        let site = site.await;
        let client = env.client(ClientConfig::default());
        for (path, status) in [("/300", 300), ("/304", 304), ("/201", 201), ("/302", 302)] {
            let fetched = fetch(&client, site.url(path)).await;
            let response = fetched.outcome.expect("a response");
            assert_eq!(response.head.status.as_u16(), status);
            assert_eq!(fetched.hops.len(), 0);
        }
        // A single request follows nothing.
        let response = get(&client, site.url("/302")).await.expect("a response");
        assert_eq!(response.head.status.as_u16(), 302);
    });
}

#[test]
fn invalid_or_non_http_locations_fail_the_redirect() {
    run(|env| async move {
        let site = env.serve(ServerProtocol::Http1, |request| {
            match request.path.as_str() {
                "/bad" => TestResponse::to(301, "http://[::bad/"),
                "/mail" => TestResponse::to(301, "mailto:someone@a.test"),
                "/file" => TestResponse::to(301, "file:///etc/passwd"),
                "/two" => TestResponse::to(301, "/a").header("location", "/b"),
                "/twice" => TestResponse::to(301, "/a").header("location", "/a"),
                "/user" => {
                    TestResponse::to(301, &format!("http://me:pw@{}/a", request.header("host")))
                }
                "/a" => TestResponse::ok(request.header("authorization")),
                _ => TestResponse::ok("?"),
            }
        });
        let site = site.await;
        let client = env.client(ClientConfig::default());
        for (path, name) in [
            ("/bad", "bad-redirect"),
            ("/two", "bad-redirect"),
            ("/mail", "redirect-scheme"),
            ("/file", "redirect-scheme"),
        ] {
            let fetched = fetch(&client, site.url(path)).await;
            failed(fetched.outcome, name);
            assert_eq!(fetched.hops.len(), 1);
            assert_eq!(fetched.hops[0].target, None);
        }
        is_ok(&fetch(&client, site.url("/twice")).await.outcome, b"");
        let fetched = fetch(&client, site.url("/user")).await;
        is_ok(&fetched.outcome, b"");
        assert_eq!(fetched.url, site.url("/a"));
    });
}

#[test]
fn redirect_loops_and_overlong_chains_fail() {
    run(|env| async move {
        let count = Arc::new(AtomicUsize::new(0));
        let request_count = count.clone();
        let site = env.serve(ServerProtocol::Http1, move |request| {
            request_count.fetch_add(1, Ordering::SeqCst);
            match request.path.as_str() {
                "/self" => TestResponse::to(301, "/self"),
                "/one" => TestResponse::to(301, "/two#x"),
                "/two" => TestResponse::to(301, "/one#y"),
                path => {
                    let n: usize = path[1..].parse().expect("a number");
                    TestResponse::to(301, &format!("/{}", n + 1))
                }
            }
        });
        let site = site.await;
        let client = env.client(ClientConfig::default());
        let fetched = fetch(&client, site.url("/self#z")).await;
        failed(fetched.outcome, "redirect-loop");
        assert_eq!(count.swap(0, Ordering::SeqCst), 1);
        let fetched = fetch(&client, site.url("/one")).await;
        let error = failed(fetched.outcome, "redirect-loop");
        assert!(error.to_string().contains("/one"), "{error}");
        assert_eq!(count.swap(0, Ordering::SeqCst), 2);
        let fetched = fetch(&client, site.url("/0")).await;
        failed(fetched.outcome, "too-many-redirects");
        assert_eq!(count.swap(0, Ordering::SeqCst), 11);
        assert_eq!(fetched.hops.len(), 11);
    });
}

#[test]
fn redirect_to_the_same_url_with_a_new_cookie_is_not_a_loop() {
    run(|env| async move {
        let site = env.serve(ServerProtocol::Http1, |request| {
            let cookie = request.header("cookie");
            match (request.path.as_str(), cookie.contains("seen=1")) {
                // Passed at the second time, as many a front page does it.
                ("/door", false) => {
                    TestResponse::to(302, "/door").header("set-cookie", "seen=1; Path=/")
                }
                ("/door", true) => TestResponse::ok(cookie),
                // Never satisfied: it sets the same again.
                _ => TestResponse::to(302, "/trap").header("set-cookie", "same=1"),
            }
        });
        let site = site.await;
        let client = env.client(ClientConfig::default());
        let fetched = fetch(&client, site.url("/door")).await;
        is_ok(&fetched.outcome, b"seen=1");
        assert_eq!(fetched.cookies.cookies().len(), 1);
        let fetched = fetch(&client, site.url("/trap")).await;
        failed(fetched.outcome, "redirect-loop");
        assert_eq!(fetched.hops.len(), 2);
        // The next chain begins without cookies.
        let fetched = fetch(&client, site.url("/door")).await;
        assert_eq!(fetched.hops.len(), 1);
    });
}

#[test]
fn cross_origin_redirect_strips_credentials() {
    run(|env| async move {
        let other = env.serve(ServerProtocol::Http1, |request| {
            let echoed = [
                "authorization",
                "cookie",
                "if-none-match",
                "referer",
                "x-custom",
            ];
            let echoed: Vec<_> = echoed.iter().map(|name| request.header(name)).collect();
            TestResponse::ok(echoed.join("|"))
        });
        let other = other.await;
        // Another name of the same machine: cookies do not mind ports, but names.
        let elsewhere = format!("http://localhost:{}/", other.address.port());
        let target = elsewhere.clone();
        let site = env.serve(ServerProtocol::Http1, move |request| {
            match request.path.as_str() {
                "/out" => TestResponse::to(302, &target).header("set-cookie", "secret=1; Path=/"),
                "/in" => TestResponse::to(302, "/here").header("set-cookie", "secret=1; Path=/"),
                _ => TestResponse::ok(
                    request.header("authorization") + "|" + &request.header("cookie"),
                ),
            }
        });
        let site = site.await;
        let client = env.client(ClientConfig::default());
        let request = |path: &str| {
            Request::get(site.url(path))
                .header("authorization", "Bearer x")
                .and_then(|request| request.header("if-none-match", "\"x\""))
                .and_then(|request| request.header("referer", "http://a.test/"))
                .and_then(|request| request.header("x-custom", "y"))
                .expect("good headers")
        };
        let fetched = client.fetch(&request("/in"), &OpenGate, &all).await;
        is_ok(&fetched.outcome, b"Bearer x|secret=1");
        let fetched = client.fetch(&request("/out"), &OpenGate, &all).await;
        is_ok(&fetched.outcome, b"|||http://a.test/|y");
    });
}

/// Admits what does not lead to `/private`.
struct Robots(Mutex<Vec<String>>);

impl Gate for Robots {
    fn admit<'a>(&'a self, hop: &'a Url) -> BoxFuture<'a, Result<(), GateError>> {
        self.0.lock().expect("no panic").push(hop.path().to_owned());
        let admitted = if hop.path().starts_with("/private") {
            Err(GateError {
                name: "robots",
                detail: "robots.txt says so".into(),
            })
        } else {
            Ok(())
        };
        Box::pin(std::future::ready(admitted))
    }
}

#[test]
fn the_gate_is_consulted_before_every_hop() {
    run(|env| async move {
        let site = site(&env).await;
        let client = env.client(ClientConfig::default());
        let robots = Robots(Mutex::default());
        let request = Request::get(site.url("/301/302/private"));
        let fetched = client.fetch(&request, &robots, &all).await;
        let error = failed(fetched.outcome, "not-admitted");
        assert_matches!(
            error,
            FetchError::NotAdmitted(GateError { name: "robots", .. })
        );
        assert_eq!(fetched.hops.len(), 2);
        assert_eq!(fetched.url.path(), "/private");
        let queried = robots.0.lock().expect("no panic").clone();
        assert_eq!(queried, ["/301/302/private", "/302/private", "/private"]);
        let request = Request::get(site.url("/private"));
        let fetched = client.fetch(&request, &robots, &all).await;
        failed(fetched.outcome, "not-admitted");
    });
}

/// Follows redirects as long as there are no cookies, but never to `/other`.
struct CookielessGate;

impl Gate for CookielessGate {
    fn admit<'a>(&'a self, _hop: &'a Url) -> BoxFuture<'a, Result<(), GateError>> {
        Box::pin(std::future::ready(Ok(())))
    }

    fn follows(&self, hop: &Hop, cookies: &CookieJar) -> bool {
        let target = hop.target.as_ref().expect("asked where it leads somewhere");
        target.path() != "/other" && cookies.cookies().is_empty()
    }
}

#[test]
fn gate_can_decline_to_follow_a_redirect() {
    run(|env| async move {
        let site = env.serve(ServerProtocol::Http1, |request| {
            match request.path.as_str() {
                "/start" => TestResponse::to(302, "/next"),
                "/next" => TestResponse::to(301, "/other"),
                "/cookie" => TestResponse::to(302, "/start").header("set-cookie", "a=b"),
                "/mail" => TestResponse::to(302, "mailto:a@b.test"),
                _ => TestResponse::ok("there"),
            }
        });
        let site = site.await;
        let client = env.client(ClientConfig::default());
        let get = async |path: &str| {
            let request = Request::get(site.url(path));
            client.fetch(&request, &CookielessGate, &all).await
        };
        let left = get("/start").await;
        let response = left.outcome.expect("the redirect is the response");
        assert_eq!(response.head.status, 301);
        assert_eq!((left.hops.len(), left.url.path()), (2, "/next"));
        let target = left.hops[1].target.as_ref().map(Url::path);
        assert_eq!(target, Some("/other"), "where it would have led");
        let left = get("/cookie").await;
        assert_eq!((left.hops.len(), left.url.path()), (1, "/cookie"));
        assert_eq!(left.outcome.expect("a redirect").head.status, 302);
        failed(get("/mail").await.outcome, "redirect-scheme");
    });
}

#[test]
fn the_head_is_reported_where_the_body_cannot_be_read() {
    run(|env| async move {
        let site = env.serve(ServerProtocol::Http1, |request| {
            match request.path.as_str() {
                "/start" => TestResponse::to(302, "/page"),
                _ => TestResponse::ok("no gzip").header("content-encoding", "gzip"),
            }
        });
        let site = site.await;
        let client = env.client(ClientConfig::default());
        let fetched = fetch(&client, site.url("/start")).await;
        failed(fetched.outcome, "bad-content-coding");
        let head = fetched.head.expect("a head");
        assert_eq!((head.status.as_u16(), head.url.path()), (200, "/page"));
    });
}
