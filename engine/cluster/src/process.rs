//! The resources that this process uses, from `/proc`.

use holdfast_api::metrics::Page;
use holdfast_host::{Disk, Host, OpenMode};
use std::path::Path;

/// The unit of the times in `/proc`, which is the same on all Linux systems.
const TICKS_PER_SECOND: f64 = 100.0;
/// The size of the largest file that is read.
const MAX_FILE_BYTES: usize = 4096;

/// Returns the resident memory of this process, where the system reports it.
pub(crate) async fn resident_bytes(host: &Host) -> Option<u64> {
    measure(host, |disk| {
        Some(field(&read(disk, "status")?, "VmRSS:")? << 10)
    })
    .await
}

/// Writes the standard `process_*` metrics of Prometheus clients.
pub(crate) async fn write_metrics(host: &Host, page: &mut Page) {
    let read_all = |disk: &mut dyn Disk| {
        let descriptors = disk.list(Path::new("/proc/self/fd")).ok()?.len() as u64;
        Some((
            read(disk, "stat")?,
            read(disk, "status")?,
            read(disk, "limits")?,
            descriptors,
        ))
    };
    let Some((stat, status, limits, descriptors)) = measure(host, read_all).await else {
        return;
    };

    if let Some(ticks) = cpu_ticks(&stat) {
        let help = "User and system CPU time.";
        page.counter(
            "process_cpu_seconds_total",
            help,
            ticks as f64 / TICKS_PER_SECOND,
        );
    }
    let bytes = |name| field(&status, name).map(|kibibytes| kibibytes << 10);
    let gauges = [
        (
            "process_resident_memory_bytes",
            "Resident memory.",
            bytes("VmRSS:"),
        ),
        (
            "process_virtual_memory_bytes",
            "Virtual memory.",
            bytes("VmSize:"),
        ),
        (
            "process_threads",
            "Operating system threads.",
            field(&status, "Threads:"),
        ),
        (
            "process_open_fds",
            "Open file descriptors.",
            Some(descriptors),
        ),
        (
            "process_max_fds",
            "The limit on open file descriptors.",
            field(&limits, "Max open files"),
        ),
    ];
    for (name, help, value) in gauges {
        if let Some(value) = value {
            page.gauge(name, help, value as f64);
        }
    }
}

async fn measure<T: Send + 'static>(
    host: &Host,
    read: fn(&mut dyn Disk) -> Option<T>,
) -> Option<T> {
    // A simulated node has no process of its own.
    if host.probe().is_some() {
        return None;
    }
    host.blocking(read).await
}

/// Reads a file of `/proc/self`. These report a length of zero.
fn read(disk: &mut dyn Disk, name: &str) -> Option<String> {
    let file = disk
        .open(&Path::new("/proc/self").join(name), OpenMode::Read)
        .ok()?;
    let mut bytes = vec![0; MAX_FILE_BYTES];
    let length = disk.read_at(file, 0, &mut bytes);
    disk.close(file);
    Some(String::from_utf8_lossy(&bytes[..length.ok()?]).into_owned())
}

/// Returns the number that follows `name` at the start of a line.
fn field(text: &str, name: &str) -> Option<u64> {
    let value = text.lines().find_map(|line| line.strip_prefix(name))?;
    value.split_whitespace().next()?.parse().ok()
}

/// Returns the sum of `utime` and `stime`. They follow the program's name, which may contain spaces and parentheses.
fn cpu_ticks(stat: &str) -> Option<u64> {
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
    let mut next = || fields.next()?.parse::<u64>().ok();
    Some(next()? + next()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_is_found_after_any_program_name() {
        let stat = "7 (an (odd) name) S 1 7 7 0 -1 4194304 90 0 0 0 120 34 5 6 20 0 9";
        assert_eq!(cpu_ticks(stat), Some(154));
    }

    #[test]
    fn an_unlimited_limit_has_no_value() {
        let limits =
            "Max processes unlimited unlimited processes\nMax open files 1024 4096 files\n";
        assert_eq!(field(limits, "Max open files"), Some(1024));
        assert_eq!(field(limits, "Max processes"), None);
    }
}
