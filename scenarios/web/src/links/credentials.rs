//! Gives sites passwords and secret headers, and checks that they reach neither other sites nor the results.

use crate::links::{
    expect::PropertyViolation,
    jobs::JobSpec,
    web::{
        Origin, Web,
        serve::{Observed, SECRET},
    },
};
use base64::{Engine, prelude::BASE64_STANDARD};
use holdfast_links::SiteSection;
use holdfast_sim::draw::{Domain, SeededRng};
use std::{collections::BTreeMap, fmt::Debug};

/// The entity of the RNG stream that decides whether a seed has credentials.
const CREDENTIALS: u64 = 1 << 48;

fn is_enabled(seed: u64) -> bool {
    SeededRng::new(seed, Domain::Workload, CREDENTIALS).chance(0.3)
}

/// Returns a site's secret. It names the site, so that any server can recognize a foreign one.
fn secret(origin: &Origin) -> String {
    format!("{SECRET}{}-", origin.authority().replace(':', "."))
}

/// Returns the start URLs to submit. In some seeds, the first one of the first job has its site's password.
pub(super) fn start_urls(web: &Web, seed: u64, spec: &JobSpec) -> Vec<String> {
    let mut starts = spec.new.start_urls.clone();
    if spec.number > 0 || !is_enabled(seed) {
        return starts;
    }
    let mut origins = web.origins().iter();
    let origin = origins.find(|origin| starts[0].starts_with(origin.base()));
    let password = secret(origin.expect("a start URL is on the web"));
    starts[0] = starts[0].replacen("://", &format!("://anna:{password}@"), 1);
    starts
}

/// In some seeds, configures a secret header for every other site.
pub(super) fn site_sections(web: &Web, seed: u64) -> BTreeMap<String, SiteSection> {
    if !is_enabled(seed) {
        return BTreeMap::new();
    }
    let section = |origin: &Origin| {
        let section = SiteSection {
            headers: [("X-Token".to_owned(), secret(origin))].into(),
            ..SiteSection::default()
        };
        (origin.base().trim_end_matches('/').to_owned(), section)
    };
    let sites = web
        .origins()
        .iter()
        .filter(|origin| !origin.pages().is_empty());
    sites.step_by(2).map(section).collect()
}

/// Checks that no server has received another site's secret.
pub(super) fn check_requests(web: &Web, observed: &Observed) -> Result<(), PropertyViolation> {
    for (origin, value) in observed.credentials() {
        let origin = &web.origins()[origin];
        let basic = value
            .strip_prefix("Basic ")
            .and_then(|text| BASE64_STANDARD.decode(text).ok());
        let value = basic.map_or(value, |bytes| String::from_utf8_lossy(&bytes).into_owned());
        if !value.contains(&secret(origin)) {
            return Err((
                "credentials-sent",
                format!("{} received {value}", origin.base()),
            ));
        }
    }
    Ok(())
}

/// Checks that no field of a job or a result contains a secret.
pub(super) fn check_redacted(shown: &impl Debug) -> Result<(), PropertyViolation> {
    let text = format!("{shown:?}");
    if text.contains(SECRET) {
        return Err(("password-reported", format!("a password appears in {text}")));
    }
    Ok(())
}
