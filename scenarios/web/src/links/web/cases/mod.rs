//! Test cases for links that are broken or only appear so, with one small function per case.

mod documents;
mod fragments;
mod locations;
mod redirects;
mod responses;
mod robots;
mod urls;

pub(super) use robots::{Policy, set as set_robots};

use super::{
    build::{Case, CaseContext, CaseKind, Role},
    response::Reply,
};

const fn case(name: &'static str, kind: CaseKind, build: fn(&mut CaseContext<'_>)) -> Case {
    Case {
        name,
        kind,
        is_slow: false,
        needs: None,
        build,
    }
}

const fn fault(name: &'static str, build: fn(&mut CaseContext<'_>)) -> Case {
    case(name, CaseKind::Fault, build)
}

const fn healthy(name: &'static str, build: fn(&mut CaseContext<'_>)) -> Case {
    case(name, CaseKind::Fine, build)
}

const fn open(name: &'static str, build: fn(&mut CaseContext<'_>)) -> Case {
    case(name, CaseKind::Open, build)
}

impl Case {
    const fn slow(mut self) -> Self {
        self.is_slow = true;
        self
    }

    const fn needing(mut self, role: Role) -> Self {
        self.needs = Some(role);
        self
    }
}

/// Returns the simplest fault, used as filler.
pub(super) fn plain() -> Case {
    responses::CASES[0]
}

/// The name of the case [`script_page`].
pub(crate) const SCRIPT_PAGE: &str = "page-built-by-script";

/// Returns a page whose content a script builds. It has no link to find, so it is not among [`all`] cases.
pub(super) fn script_page() -> Case {
    healthy(SCRIPT_PAGE, |s| {
        let page = s.path(".html");
        let html =
            "<!doctype html><title>App</title><div id=\"root\"></div><script>render()</script>";
        s.own_page(&page, Reply::html(200, html));
    })
}

/// Returns all cases.
pub(super) fn all() -> Vec<Case> {
    let mut all = Vec::new();
    all.extend(responses::CASES);
    all.extend(documents::CASES);
    all.extend(fragments::CASES);
    all.extend(redirects::CASES);
    all.extend(urls::CASES);
    all.extend(robots::CASES);
    all.extend(locations::cases());
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::links::web::{StaticShape, Web, build::Builder};
    use std::collections::BTreeSet;

    #[test]
    fn names_are_unique() {
        let names: BTreeSet<&str> = all().iter().map(|case| case.name).collect();
        assert_eq!(names.len(), all().len());
    }

    #[test]
    fn each_case_has_the_fault_count_of_its_declared_kind() {
        for case in all() {
            let mut builder = Builder::new(1);
            crate::links::web::shape::lay_out(&mut builder, &StaticShape::for_tests(), 3);
            builder.set(0, &case, 0);
            let web = Web::from(builder.finish(8));
            let expected = usize::from(case.kind == CaseKind::Fault);
            let ground_truth = web.truth();
            assert_eq!(ground_truth.faults(), expected, "{}", case.name);
            let of_case = |e: &&crate::links::web::Expectation| e.case == case.name;
            let open = ground_truth
                .iter()
                .filter(of_case)
                .any(|e| !e.is_fine() && !e.is_fault());
            assert_eq!(open, case.kind == CaseKind::Open, "{}", case.name);
        }
    }
}
