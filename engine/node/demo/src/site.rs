//! The shop's web site: a home page and a page for each product.

use crate::catalog::{GONE, PRODUCTS};
use holdfast_api::{Handler, HttpLimits, ReplyBody, Server};
use holdfast_host::{BoxFuture, Host, Listener};
use http::{Request, Response, StatusCode, header::CONTENT_TYPE};
use hyper::body::Incoming;
use std::{net::SocketAddr, sync::Arc, time::Duration};

/// Serves the site until the returned server is dropped.
pub fn serve_site(host: &Host, listener: Listener) -> Server {
    let timeout = Duration::from_secs(60);
    let limits = HttpLimits {
        max_connections: 256,
        max_head_bytes: 16 << 10,
        head_timeout: timeout,
        write_timeout: timeout,
    };
    Server::start(host, listener, None, limits, Arc::default(), Arc::new(Site))
}

struct Site;

impl Handler for Site {
    fn handle(
        &self,
        request: Request<Incoming>,
        _: SocketAddr,
    ) -> BoxFuture<'_, Response<ReplyBody>> {
        let (status, html) = match page(request.uri().path()) {
            Some(html) => (StatusCode::OK, html),
            None => (StatusCode::NOT_FOUND, layout("Not found", "")),
        };
        let response = Response::builder()
            .status(status)
            .header(CONTENT_TYPE, "text/html; charset=utf-8")
            .body(ReplyBody::full(html));
        Box::pin(std::future::ready(response.expect("its parts are valid")))
    }
}

fn page(path: &str) -> Option<String> {
    if path == "/" {
        let links = PRODUCTS
            .iter()
            .map(|product| (product.path(), product.name));
        let links = links.chain([(GONE.to_owned(), "Lava lamp")]);
        let items = links.map(|(path, name)| format!("<li><a href=\"{path}\">{name}</a></li>\n"));
        let list = format!("<ul>\n{}</ul>", items.collect::<String>());
        return Some(layout("The demo shop", &list));
    }
    let product = PRODUCTS.iter().find(|product| product.path() == path)?;
    let price = product.price;
    let rating = product.rating;
    let text = format!(
        "<p>It costs {price} before VAT. Its reviews give it {rating} of 5.</p>\n<p><a href=\"/\">All products</a></p>"
    );
    Some(layout(product.name, &text))
}

fn layout(title: &str, body: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<title>{title}</title>\n<h1>{title}</h1>\n{body}\n"
    )
}
