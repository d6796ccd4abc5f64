//! A machine behaves like a real one: its clocks, threads and crashes.

use holdfast_testing::{OpenMode, Recipe, Sim, Simulation, faults, faults_ended, host, note};
use std::{
    collections::HashSet,
    fs::{File, OpenOptions},
    net::UdpSocket,
    os::{
        fd::AsRawFd,
        unix::{net::UnixListener, process::CommandExt},
    },
    path::Path,
    process::Command,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering::SeqCst},
        mpsc,
    },
    thread,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};
use tokio::{
    task::{block_in_place, spawn_blocking},
    time::sleep,
};

const MS: Duration = Duration::from_millis(1);

#[holdfast_testing::test(nodes = 0, seeds = 10, faults = [Recipe::Pause, Recipe::ClockDrift, Recipe::ClockStep])]
fn std_time_reads_the_clocks_of_the_machine(sim: &mut Sim) {
    sim.machine("reader", || async {
        let std_start = Instant::now();
        let host_start = host().now();
        loop {
            let deadline = Instant::now() + 70 * MS;
            tokio::time::sleep_until(deadline.into()).await;
            assert!(Instant::now() >= deadline);
            assert_eq!(std_start.elapsed(), host().now().since(host_start));
            let wall = UNIX_EPOCH.elapsed().unwrap();
            // SAFETY: the pointer may be null.
            #[allow(unsafe_code, reason = "C libraries read the time this way")]
            let seconds = unsafe { libc::time(std::ptr::null_mut()) };
            assert_eq!(seconds as u64, wall.as_secs());
            assert_eq!(wall.as_nanos(), u128::from(host().unix_time().as_nanos()));
        }
    });
    sim.client("test", faults_ended());
}

#[holdfast_testing::test(nodes = 0, seeds = 1, faults = [])]
fn a_clock_step_moves_only_one_wall_clock(sim: &mut Sim) {
    static STEPS_SEEN: AtomicUsize = AtomicUsize::new(0);
    sim.machine("stepped", || async {
        loop {
            let wall = SystemTime::now();
            let monotonic = Instant::now();
            sleep(10 * MS).await;
            assert!(monotonic.elapsed() < 12 * MS);
            STEPS_SEEN.fetch_add(wall.elapsed().is_err().into(), SeqCst);
        }
    });
    sim.client("test", async {
        let start = SystemTime::now();
        sleep(25 * MS).await;
        faults::step_clock("stepped", -60_000);
        sleep(25 * MS).await;
        assert_eq!(STEPS_SEEN.load(SeqCst), 1);
        assert!(start.elapsed().unwrap() < 55 * MS);
    });
}

#[test]
fn log_lines_have_the_time_of_their_machine_and_are_in_the_report() {
    use tracing_subscriber::fmt::{
        format::Writer,
        time::{FormatTime, SystemTime},
    };

    let name = concat!(
        module_path!(),
        "::log_lines_have_the_time_of_their_machine_and_are_in_the_report"
    );
    let simulation = Simulation::new(name).nodes(0).seeds(1).faults([]);
    let found = simulation.shrink_seconds(0).search(|sim| {
        sim.machine("idle", std::future::pending);
        sim.client("test", async {
            faults::step_clock("test", 86_400_000);
            let mut timestamp = String::new();
            SystemTime
                .format_time(&mut Writer::new(&mut timestamp))
                .unwrap();
            tracing::info!("logged at {timestamp}");
            panic!("the report is due");
        });
    });

    let page = found.unwrap().expect("a failure").page();
    assert!(page.contains("logged at 2026-01-02T00:00:00"));
}

#[holdfast_testing::test(nodes = 0, seeds = 1, faults = [], shrink_seconds = 0)]
#[should_panic(expected = "clients that had not returned: `sleeper`")]
fn a_client_that_hangs_is_named(sim: &mut Sim) {
    sim.machine("idle", std::future::pending);
    sim.client("quick", async {});
    sim.client("sleeper", std::future::pending());
}

#[holdfast_testing::test(nodes = 0, seeds = 5, faults = [])]
fn destructors_run_at_an_exit_but_not_at_a_crash(sim: &mut Sim) {
    static STARTS: AtomicUsize = AtomicUsize::new(0);
    static DROPS: AtomicUsize = AtomicUsize::new(0);
    struct Guard;
    impl Drop for Guard {
        fn drop(&mut self) {
            DROPS.fetch_add(1, SeqCst);
        }
    }
    async fn hold(_guard: Guard) {
        std::future::pending().await
    }

    sim.machine("server", || async {
        let _guard = Guard;
        tokio::spawn(hold(Guard));
        if STARTS.fetch_add(1, SeqCst) < 2 {
            drop(host().spawn("hold", hold(Guard)));
            hold(Guard).await;
        }
    });
    sim.client("test", async {
        for crash in [faults::kill, faults::power_cut] {
            sleep(10 * MS).await;
            crash("server");
            sleep(10 * MS).await;
            assert_eq!(DROPS.load(SeqCst), 0);
            faults::restart("server");
        }
        sleep(10 * MS).await;
        assert_eq!(DROPS.load(SeqCst), 2);
    });
}

fn expect_no_order(sim: &mut Sim, forbidden: [u8; 3]) {
    sim.machine("idle", std::future::pending);
    sim.client("test", async move {
        let order = Arc::new(Mutex::new(Vec::new()));
        for task in 1..=3 {
            let order = order.clone();
            tokio::spawn(async move { order.lock().unwrap().push(task) });
        }
        sleep(MS).await;
        assert!(*order.lock().unwrap() != forbidden, "that order");
    });
}

#[holdfast_testing::test(nodes = 0, faults = [], shrink_seconds = 0)]
#[should_panic(expected = "that order")]
fn some_seed_runs_tasks_in_the_order_of_their_creation(sim: &mut Sim) {
    expect_no_order(sim, [1, 2, 3]);
}

#[holdfast_testing::test(nodes = 0, faults = [], shrink_seconds = 0)]
#[should_panic(expected = "that order")]
fn some_seed_runs_the_last_task_first(sim: &mut Sim) {
    expect_no_order(sim, [3, 1, 2]);
}

#[holdfast_testing::test(nodes = 0, faults = [], shrink_seconds = 0)]
#[should_panic(expected = "that order")]
fn some_seed_swaps_two_tasks(sim: &mut Sim) {
    expect_no_order(sim, [1, 3, 2]);
}

/// The notes are compared between the two runs of the first seed.
#[holdfast_testing::test(nodes = 0, seeds = 10, faults = [])]
fn threads_and_blocking_jobs_run_in_simulated_time(sim: &mut Sim) {
    sim.machine("idle", std::future::pending);
    sim.client("test", async {
        let start = Instant::now();
        let (sender, receiver) = mpsc::channel();
        let threads = [0, 1, 2, 3].map(|number| {
            let sender = sender.clone();
            thread::spawn(move || {
                thread::sleep(3_600 * MS);
                note(format!("{:?}", HashSet::<u8>::from_iter(0..9)));
                sender.send(number).unwrap();
            })
        });
        drop(sender);

        let received = spawn_blocking(move || {
            assert!(receiver.recv_timeout(100 * MS).is_err());
            Vec::from_iter(receiver)
        });
        let received: Vec<u8> = received.await.unwrap();
        note(format!("{received:?}"));
        assert_eq!(received.len(), 4);
        block_in_place(|| threads.map(|thread| thread.join().unwrap()));
        assert_eq!(start.elapsed().as_millis(), 3_600);
    });
}

#[holdfast_testing::test(nodes = 0, seeds = 5, seconds = 4, faults = [Recipe::PowerCut])]
fn a_machine_without_power_cannot_panic(sim: &mut Sim) {
    sim.machine("writer", || async {
        loop {
            let host = host();
            let write = host.blocking(|disk| {
                let file = disk.open(Path::new("file"), OpenMode::Create).unwrap();
                disk.sync(file).unwrap();
                disk.close(file);
            });
            write.await;
            sleep(5 * MS).await;
        }
    });
    sim.client("test", faults_ended());
}

#[holdfast_testing::test(nodes = 0, seeds = 1, faults = [])]
fn a_program_waits_for_a_signal_that_never_comes(sim: &mut Sim) {
    // The test's own runtime makes the socket on which tokio receives signals a real one.
    drop(tokio::runtime::Runtime::new());
    sim.machine("idle", std::future::pending);
    sim.client("test", async {
        let signal = tokio::time::timeout(60_000 * MS, tokio::signal::ctrl_c());
        assert!(signal.await.is_err());
    });
}

/// The notes are compared between the two runs of the first seed.
#[holdfast_testing::test(nodes = 0, seeds = 1, faults = [])]
fn identity_and_entropy_come_from_the_simulation(sim: &mut Sim) {
    sim.machine("idle", std::future::pending);
    sim.client("test", async {
        let mut name = [0_u8; 16];
        // SAFETY: the buffer has this length.
        #[allow(unsafe_code, reason = "the standard library has no such function")]
        unsafe {
            libc::gethostname(name.as_mut_ptr().cast(), name.len())
        };
        assert!(name.starts_with(b"test\0"));

        let mut random = [0; 16];
        std::io::Read::read_exact(&mut File::open("/dev/urandom").unwrap(), &mut random).unwrap();
        assert_ne!(random, [0; 16]);
        note(format!("{} {random:?}", std::process::id()));
    });
}

#[holdfast_testing::test(nodes = 0, seeds = 1, faults = [])]
fn an_allocator_gets_fixed_entropy(sim: &mut Sim) {
    #[allow(unsafe_code, reason = "allocators make this system call")]
    fn draw(flags: u32) -> [u8; 16] {
        let mut bytes = [0; 16];
        // SAFETY: the buffer has this length.
        let length =
            unsafe { libc::syscall(libc::SYS_getrandom, bytes.as_mut_ptr(), bytes.len(), flags) };
        assert_eq!(length, 16);
        bytes
    }

    assert_ne!(draw(libc::GRND_NONBLOCK), draw(libc::GRND_NONBLOCK));
    sim.machine("idle", std::future::pending);
    sim.client("test", async {
        assert_eq!(draw(libc::GRND_NONBLOCK), draw(libc::GRND_NONBLOCK));
        assert_ne!(draw(0), draw(0));
    });
}

#[holdfast_testing::test(nodes = 0, seeds = 1, faults = [], shrink_seconds = 0)]
#[should_panic(expected = "the descriptor belongs to another process, of `owner`")]
fn a_file_in_a_static_cannot_be_used_by_another_machine(sim: &mut Sim) {
    static SHARED: std::sync::OnceLock<File> = std::sync::OnceLock::new();
    sim.machine("owner", || async {
        SHARED.get_or_init(|| File::create("/shared").unwrap());
        std::future::pending().await
    });
    sim.client("test", async {
        sleep(MS).await;
        SHARED.wait().sync_all().ok();
    });
}

#[holdfast_testing::test(nodes = 0, seeds = 1, faults = [], shrink_seconds = 0)]
#[should_panic(expected = "`fsync`: the descriptor is real")]
fn a_file_that_the_test_function_has_opened_is_rejected(sim: &mut Sim) {
    let file = tempfile::tempfile().unwrap();
    sim.machine("idle", std::future::pending);
    sim.client("test", async move { _ = file.sync_all() });
}

#[allow(unsafe_code, reason = "the standard library has no such function")]
fn map(file: &File) {
    // SAFETY: the mapping is never used.
    unsafe {
        libc::mmap(
            std::ptr::null_mut(),
            1,
            libc::PROT_READ,
            libc::MAP_SHARED,
            file.as_raw_fd(),
            0,
        )
    };
}

fn recurse(depth: u64) -> u64 {
    let frame = std::hint::black_box([depth; 1000]);
    if depth == u64::MAX {
        0
    } else {
        recurse(depth + 1) + frame[0]
    }
}

/// Threads take turns on one kernel thread, and exit on their own.
#[holdfast_testing::test(nodes = 0, seeds = 5, faults = [])]
fn each_thread_has_its_own_storage_and_identity(sim: &mut Sim) {
    static DROPS: AtomicUsize = AtomicUsize::new(0);
    struct Local(std::cell::Cell<usize>);
    impl Drop for Local {
        fn drop(&mut self) {
            thread::sleep(MS);
            DROPS.fetch_add(self.0.get(), SeqCst);
        }
    }
    thread_local!(static LOCAL: Local = const { Local(std::cell::Cell::new(0)) });

    sim.machine("idle", std::future::pending);
    sim.client("test", async {
        let count = || {
            let id = thread::current().id();
            for expected in 0..10 {
                assert_eq!(LOCAL.with(|local| local.0.replace(expected + 1)), expected);
                thread::yield_now();
                assert_eq!(thread::current().id(), id);
            }
        };
        for _ in 0..20 {
            let threads = [(); 10].map(|()| thread::spawn(count));
            threads
                .into_iter()
                .for_each(|thread| thread.join().unwrap());
        }
        assert_eq!(DROPS.load(SeqCst), 2_000);
    });
}

/// Declares tests whose client must fail with a message.
macro_rules! rejected {
    ($($name:ident: $body:expr => $message:literal;)*) => {$(
        #[holdfast_testing::test(nodes = 0, seeds = 1, faults = [], shrink_seconds = 0)]
        #[should_panic(expected = $message)]
        fn $name(sim: &mut Sim) {
            sim.machine("idle", std::future::pending);
            sim.client("test", async { _ = $body });
        }
    )*};
}

rejected! {
    changing_a_real_file_is_rejected: OpenOptions::new().append(true).open("Cargo.toml") => "Cargo.toml` exists in the real file system";
    a_child_process_is_rejected: Command::new("true").status() => "`posix_spawnp`: child processes are not simulated";
    a_fork_is_rejected: Command::new("true").uid(0).status() => "child processes are not simulated";
    mapping_a_file_is_rejected: map(&File::create_new("/mapped").unwrap()) => "`mmap`: a simulated file cannot be mapped";
    a_unix_socket_is_rejected: UnixListener::bind("/socket") => "`socket`: Unix sockets with a path";
    multicast_is_rejected: UdpSocket::bind("0.0.0.0:0").unwrap().send_to(b"", "224.0.0.1:9") => "`sendto`: multicast";
    a_symbolic_link_is_rejected: std::os::unix::fs::symlink("/a", "/b") => "`symlinkat`: this system call is not simulated";
    a_raw_system_call_is_rejected: rustix::fs::sync() => "`sync`: this system call is not simulated";
    std_fs_within_a_disk_job_is_rejected: host().blocking(|_| std::fs::write("/file", "")).await => "must use its `Disk`";
    an_exit_is_rejected: Some(3).map(|status| -> u8 { std::process::exit(status) }) => "`exit(3)` on test is not simulated";
    a_stack_overflow_is_reported: recurse(0) => "has overflowed its stack";
    a_busy_loop_is_reported: while Instant::now() + MS > Instant::now() {} => "busy loop on test";
}
