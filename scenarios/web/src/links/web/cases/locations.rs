//! Cases with a broken link in every location that can hold a link, and in locations that only appear to.

use super::{Case, CaseContext, CaseKind};
use crate::links::web::{
    Verdict,
    location::{DECOYS, LINK_LOCATIONS, LinkLocation, fill},
};

/// Returns one case per location.
pub(super) fn cases() -> Vec<Case> {
    let location_cases = LINK_LOCATIONS.iter().map(|(name, _)| Case {
        name,
        kind: CaseKind::Fault,
        is_slow: false,
        needs: None,
        build: in_place,
    });
    let decoys = DECOYS.iter().map(|(name, _)| Case {
        name,
        kind: CaseKind::Fine,
        is_slow: false,
        needs: None,
        build: as_decoy,
    });
    location_cases.chain(decoys).collect()
}

fn in_place(s: &mut CaseContext<'_>) {
    let href = s.path("");
    let location = LinkLocation::named(s.case());
    s.link(location, &href, &[Verdict::Dead]);
}

fn as_decoy(s: &mut CaseContext<'_>) {
    let href = s.path("");
    let mut decoys = DECOYS.iter();
    let (_, template) = decoys
        .find(|(name, _)| *name == s.case())
        .expect("cases are made of the list");
    s.insert(fill(template, &href));
    let host_page = s.host_page();
    s.expect(&host_page, LinkLocation::OwnPage, &href, &[]);
}
