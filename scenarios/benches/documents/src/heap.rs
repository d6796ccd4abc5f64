//! Measures the heap usage of a value.
#![allow(unsafe_code, reason = "the interface of an allocator is unsafe")]

use std::{
    alloc::{GlobalAlloc, Layout},
    sync::atomic::{AtomicBool, AtomicIsize, Ordering::Relaxed},
};

/// Enables byte counting. Counting adds overhead, so it is off during other measurements.
static IS_COUNTED: AtomicBool = AtomicBool::new(false);
static BYTES: AtomicIsize = AtomicIsize::new(0);

/// An allocator that counts the bytes allocated and freed while [`grown`] runs.
pub struct Counting<A>(pub A);

// SAFETY: every call is forwarded unchanged.
unsafe impl<A: GlobalAlloc> GlobalAlloc for Counting<A> {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as isize);
        unsafe { self.0.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as isize);
        unsafe { self.0.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(size as isize - layout.size() as isize);
        unsafe { self.0.realloc(pointer, layout, size) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        count(-(layout.size() as isize));
        unsafe { self.0.dealloc(pointer, layout) }
    }
}

fn count(bytes: isize) {
    if IS_COUNTED.load(Relaxed) {
        BYTES.fetch_add(bytes, Relaxed);
    }
}

/// Runs `work` and returns its result and the heap growth in bytes.
pub fn grown<T>(work: impl FnOnce() -> T) -> (T, f64) {
    BYTES.store(0, Relaxed);
    IS_COUNTED.store(true, Relaxed);
    let result = work();
    IS_COUNTED.store(false, Relaxed);
    (result, BYTES.load(Relaxed) as f64)
}
