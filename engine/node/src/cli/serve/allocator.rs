//! Returns freed memory to the operating system.
//!
//! An allocator keeps freed memory for the thread that used it. Large requests run on different threads, so the process
//! would grow by the sum of their sizes even though the memory budget runs them one at a time.

use holdfast_host::{Disk, Host, OpenMode};
use std::{path::Path, time::Duration};

/// The growth in resident pages above which the heap is trimmed: 32 MiB with pages of 4 KiB.
const GROWTH_PAGES: u64 = 8192;
/// The number of trims after which memory that is still resident mostly counts as the new baseline.
const SETTLING_TRIMS: u64 = 64;
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
const BUSY_INTERVAL: Duration = Duration::from_millis(250);

/// Trims the heap while the process is larger than it recently was. Returns at once without glibc.
pub async fn trim_heap(host: Host) {
    if !cfg!(all(target_os = "linux", target_env = "gnu")) {
        return;
    }
    let mut baseline = u64::MAX;
    loop {
        let Some(resident) = host.blocking(resident_pages).await else {
            return;
        };
        baseline = baseline.min(resident);
        if resident - baseline < GROWTH_PAGES {
            host.sleep(IDLE_INTERVAL).await;
            continue;
        }

        host.blocking(|_| trim()).await;
        baseline += (resident - baseline) / SETTLING_TRIMS;
        host.sleep(BUSY_INTERVAL).await;
    }
}

/// Returns the number of resident pages that no file backs.
fn resident_pages(disk: &mut dyn Disk) -> Option<u64> {
    let file = disk
        .open(Path::new("/proc/self/statm"), OpenMode::Read)
        .ok()?;
    let mut text = [0; 128];
    let read = disk.read_at(file, 0, &mut text);
    disk.close(file);

    let fields = str::from_utf8(&text[..read.ok()?]).ok()?.split(' ');
    let mut pages = fields.skip(1).map(|field| field.parse::<u64>().ok());
    let resident = pages.next()??;
    let shared = pages.next()??;
    Some(resident.saturating_sub(shared))
}

fn trim() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    {
        #[allow(
            unsafe_code,
            reason = "the standard library does not expose this function"
        )]
        // SAFETY: this is glibc's signature, and the function has no preconditions.
        unsafe extern "C" {
            safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
        }
        malloc_trim(0);
    }
}
