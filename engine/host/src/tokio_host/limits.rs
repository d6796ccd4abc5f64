use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::path::Path;

/// Raises the limit on open files and connections to the hard limit. Returns the resulting limit.
pub fn raise_open_files() -> u64 {
    let limit = getrlimit(Resource::Nofile);
    if limit.current != limit.maximum {
        let raised = Rlimit {
            current: limit.maximum,
            maximum: limit.maximum,
        };
        // On failure, the process continues with the lower limit.
        let _ = setrlimit(Resource::Nofile, raised);
    }
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// Sets the umask so that new files and directories are accessible only to the process's user.
pub fn make_files_private() {
    rustix::process::umask(rustix::fs::Mode::RWXG | rustix::fs::Mode::RWXO);
}

/// Returns the number of cores that the process may use.
pub fn available_cores() -> u64 {
    std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64)
}

/// Returns the memory that the process may use: the lowest limit of its cgroups, or else the machine's memory. Returns
/// `None` on systems other than Linux.
pub fn memory_limit() -> Option<u64> {
    memory_limit_in(|path| std::fs::read_to_string(path).ok())
}

fn memory_limit_in(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let machine = read(Path::new("/proc/meminfo"))?;
    let mut words = machine
        .split_whitespace()
        .skip_while(|word| *word != "MemTotal:");
    let mut limit = words.nth(1)?.parse::<u64>().ok()? << 10;

    let cgroups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    for line in cgroups.lines() {
        let (root, file, group) = match Vec::from_iter(line.splitn(3, ':'))[..] {
            [_, "", group] => ("/sys/fs/cgroup", "memory.max", group),
            [_, "memory", group] => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes", group),
            _ => continue,
        };
        // In a container, the process's own cgroup is mounted as the root.
        for ancestor in Path::new(group.trim_start_matches('/')).ancestors() {
            let text = read(&Path::new(root).join(ancestor).join(file));
            limit = limit.min(
                text.and_then(|text| text.trim().parse().ok())
                    .unwrap_or(limit),
            );
        }
    }
    Some(limit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_memory_limit_is_the_lowest_of_the_machine_and_the_cgroups() {
        let limit = |cgroup: &str, files: &[(&str, &str)]| {
            let proc = [
                ("/proc/meminfo", "MemTotal:  8 kB\n"),
                ("/proc/self/cgroup", cgroup),
            ];
            memory_limit_in(|path| {
                let mut all = proc.iter().chain(files);
                all.find(|file| Path::new(file.0) == path)
                    .map(|file| file.1.to_owned())
            })
        };

        let nested = [
            ("/sys/fs/cgroup/a/b/memory.max", "max\n"),
            ("/sys/fs/cgroup/a/memory.max", "500\n"),
        ];
        assert_eq!(limit("0::/a/b\n", &nested), Some(500));
        assert_eq!(limit("0::/c\n", &nested), Some(8192));
        let container = [("/sys/fs/cgroup/memory/memory.limit_in_bytes", "700\n")];
        assert_eq!(
            limit("3:cpu:/x\n2:memory:/docker/1\n", &container),
            Some(700)
        );
    }
}
