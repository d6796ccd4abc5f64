//! The run-time switch of the mutants. This text is appended to the copy of each crate that has any.
//!
//! `HOLDFAST_MUTATION` holds the id of the mutant to enable. If it is `record`, no mutant is enabled, and each one reports on
//! standard error when it is first reached and when it would first change a value.
#![allow(dead_code, reason = "a crate may not have every kind of mutant")]

use std::io::Write as _;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};

static SELECTED: LazyLock<String> =
    LazyLock::new(|| std::env::var("HOLDFAST_MUTATION").unwrap_or_default());

pub(crate) struct Switch {
    id: &'static str,
    is_reached: AtomicBool,
    has_differed: AtomicBool,
    is_selected: AtomicBool,
}

impl Switch {
    pub(crate) const fn new(id: &'static str) -> Switch {
        Switch {
            id,
            is_reached: AtomicBool::new(false),
            has_differed: AtomicBool::new(false),
            is_selected: AtomicBool::new(false),
        }
    }

    pub(crate) fn is_on(&self) -> bool {
        self.is_on_if(true)
    }

    /// Returns the result of the mutated comparison if this mutant is enabled, and otherwise the original one.
    pub(crate) fn choose(&self, original: bool, mutated: bool) -> bool {
        original != self.is_on_if(original != mutated)
    }

    pub(crate) fn swallows(&self, result: &impl Fallible) -> bool {
        self.is_on_if(result.has_failed())
    }

    fn is_on_if(&self, differs: bool) -> bool {
        if !self.is_reached.load(Ordering::Acquire) {
            self.is_selected
                .store(*SELECTED == self.id, Ordering::Relaxed);
            self.is_reached.store(true, Ordering::Release);
            self.record("reached");
        }
        if differs && !self.has_differed.load(Ordering::Relaxed) {
            self.has_differed.store(true, Ordering::Relaxed);
            self.record("differs");
        }
        differs && self.is_selected.load(Ordering::Relaxed)
    }

    #[cold]
    fn record(&self, event: &str) {
        if *SELECTED == "record" {
            let line = format!("mutant {event} {}\n", self.id);
            std::io::stderr()
                .write_all(line.as_bytes())
                .expect("standard error is writable");
        }
    }
}

pub(crate) trait Fallible {
    fn has_failed(&self) -> bool;
}

impl<T, E> Fallible for Result<T, E> {
    fn has_failed(&self) -> bool {
        self.is_err()
    }
}

impl<T> Fallible for Option<T> {
    fn has_failed(&self) -> bool {
        self.is_none()
    }
}
