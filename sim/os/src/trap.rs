//! Diverts system calls to [`syscalls::serve`].
//!
//! A seccomp filter turns each call that is not known to be harmless into the signal `SIGSYS`, whose handler supplies the
//! result. Unlike replacing libc's functions, this also reaches the calls inside libc, such as those of `opendir` and
//! `fopen`, and the raw calls of crates such as rustix. The filter is no security boundary: it lets everything pass that
//! comes from libc's original `syscall` function, which is how calls are forwarded to the kernel.
#![allow(unsafe_code, reason = "installs a signal handler and a seccomp filter")]

use crate::{
    abort_run,
    kernel::FIRST_DESCRIPTOR,
    overrides,
    syscalls::{self, Call},
    watchdog,
};
use libc::{
    BPF_ABS, BPF_ALU, BPF_JEQ, BPF_JGE, BPF_JMP, BPF_JSET, BPF_LD, BPF_RET, BPF_SUB, c_int, c_long,
    c_void, seccomp_data, sock_filter,
};
use std::{io, mem};

/// The calls that concern only memory, the calling thread, or the identity of the real process. libc makes some of them
/// while it blocks all signals.
const HARMLESS: &[c_long] = &[
    libc::SYS_futex,
    libc::SYS_brk,
    libc::SYS_madvise,
    libc::SYS_membarrier,
    libc::SYS_mlock,
    libc::SYS_mprotect,
    libc::SYS_mremap,
    libc::SYS_munlock,
    libc::SYS_munmap,
    libc::SYS_exit,
    libc::SYS_exit_group,
    libc::SYS_prctl,
    libc::SYS_restart_syscall,
    libc::SYS_rseq,
    libc::SYS_rt_sigprocmask,
    libc::SYS_rt_sigreturn,
    libc::SYS_sched_getaffinity,
    libc::SYS_set_robust_list,
    libc::SYS_sigaltstack,
    libc::SYS_tgkill,
    libc::SYS_clock_getres,
    libc::SYS_getcpu,
    libc::SYS_getcwd,
    libc::SYS_getpid,
    libc::SYS_getppid,
    libc::SYS_getrusage,
    libc::SYS_gettid,
    libc::SYS_prlimit64,
    libc::SYS_sysinfo,
];

/// The calls that are harmless on a real descriptor. A crash report needs them, when the stack has no room for a handler.
const HARMLESS_IF_REAL: [c_long; 4] = [
    libc::SYS_close,
    libc::SYS_read,
    libc::SYS_write,
    libc::SYS_writev,
];

/// The `syscall` function makes its call within this many bytes of its start, and is longer than that.
const SYSCALL_FUNCTION_BYTES: u32 = 48;

const ALLOW: sock_filter = statement(BPF_RET, libc::SECCOMP_RET_ALLOW);
const TRAP: sock_filter = statement(BPF_RET, libc::SECCOMP_RET_TRAP);

/// Diverts the system calls of this thread, and of the threads that it will start. This cannot be undone.
pub fn install() {
    holdfast_sim::full::intercept_syscalls(on_syscall_function);
    watchdog::start();

    let mut instructions = filter();
    let program = libc::sock_fprog {
        len: instructions.len() as u16,
        filter: instructions.as_mut_ptr(),
    };
    // SAFETY: zeros are a valid `sigaction`, the handler has the type that `SA_SIGINFO` requires, and the kernel copies
    // the program.
    let is_installed = unsafe {
        let mut action: libc::sigaction = mem::zeroed();
        action.sa_sigaction = on_signal as *const () as usize;
        // Serving a call may take further calls.
        action.sa_flags = libc::SA_SIGINFO | libc::SA_NODEFER;
        let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
        libc::sigaction(libc::SIGSYS, &action, std::ptr::null_mut()) == 0
            && libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0
            && libc::syscall(
                libc::SYS_seccomp,
                libc::SECCOMP_SET_MODE_FILTER,
                flags,
                &program,
            ) == 0
    };
    if !is_installed {
        abort_run(&format!(
            "cannot install a seccomp filter: {}; Valgrind and emulators of other processors do not support it",
            io::Error::last_os_error()
        ));
    }
}

/// Gives the programs that this thread will start the same addresses every time, if the system permits that. Some hashers
/// take their seed from an address.
pub fn disable_address_randomization() {
    const QUERY: libc::c_ulong = 0xffff_ffff;
    // SAFETY: the calls take no pointers.
    unsafe { libc::personality((libc::personality(QUERY) | libc::ADDR_NO_RANDOMIZE) as _) };
}

fn filter() -> Vec<sock_filter> {
    // Both architectures are little-endian.
    let load = |offset: usize| statement(BPF_LD | BPF_ABS, offset as u32);
    let load_number = load(mem::offset_of!(seccomp_data, nr));
    let load_argument = |index: usize| load(mem::offset_of!(seccomp_data, args) + 8 * index);
    let caller = mem::offset_of!(seccomp_data, instruction_pointer);
    let function = overrides::original_syscall() as usize;

    let mut filter = vec![load_number];
    for number in HARMLESS {
        filter.extend([jump(BPF_JEQ, *number as u32, 0, 1), ALLOW]);
    }
    filter.extend([
        load(caller + 4),
        jump(BPF_JEQ, (function >> 32) as u32, 0, 4),
        load(caller),
        statement(BPF_ALU | BPF_SUB, function as u32),
        jump(BPF_JGE, SYSCALL_FUNCTION_BYTES, 1, 0),
        ALLOW,
        load_number,
    ]);

    let mut allow_if = |number: c_long, argument: usize, test: sock_filter| {
        let is_this_call = jump(BPF_JEQ, number as u32, 0, 4);
        filter.extend([is_this_call, load_argument(argument), test, ALLOW, TRAP]);
    };
    allow_if(
        libc::SYS_mmap,
        3,
        jump(BPF_JSET, libc::MAP_ANONYMOUS as u32, 0, 1),
    );
    allow_if(
        libc::SYS_clone,
        0,
        jump(BPF_JSET, libc::CLONE_THREAD as u32, 0, 1),
    );
    for number in HARMLESS_IF_REAL {
        allow_if(number, 0, jump(BPF_JGE, FIRST_DESCRIPTOR as u32, 1, 0));
    }

    // A filter cannot read the flags of `clone3`. libc falls back to `clone`.
    filter.extend([
        jump(BPF_JEQ, libc::SYS_clone3 as u32, 0, 1),
        statement(BPF_RET, libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32),
        TRAP,
    ]);
    filter
}

const fn statement(code: u32, k: u32) -> sock_filter {
    sock_filter {
        code: code as u16,
        jt: 0,
        jf: 0,
        k,
    }
}

/// Returns an instruction that skips `if_true` or `if_false` others.
const fn jump(test: u32, operand: u32, if_true: u8, if_false: u8) -> sock_filter {
    sock_filter {
        jt: if_true,
        jf: if_false,
        ..statement(BPF_JMP | test, operand)
    }
}

/// Serves a call that the filter has trapped. The signal is synchronous, so the handler may do what a function called in
/// place of the system call could.
unsafe extern "C" fn on_signal(_: c_int, _: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel passes the thread's saved context, which it restores when the handler returns.
    let context = unsafe { &mut (*context.cast::<libc::ucontext_t>()).uc_mcontext };

    #[cfg(target_arch = "x86_64")]
    let (registers, number, arguments, result) = {
        use libc::{REG_R8, REG_R9, REG_R10, REG_RAX, REG_RDI, REG_RDX, REG_RSI};
        let arguments = [REG_RDI, REG_RSI, REG_RDX, REG_R10, REG_R8, REG_R9];
        (&mut context.gregs, REG_RAX, arguments, REG_RAX)
    };
    #[cfg(target_arch = "aarch64")]
    let (registers, number, arguments, result) = (&mut context.regs, 8, [0, 1, 2, 3, 4, 5], 0);

    let register = |index: c_int| registers[index as usize] as c_long;
    // SAFETY: the program has made this system call.
    let call = unsafe { Call::new(register(number), arguments.map(register)) };

    // A raw system call leaves `errno` alone.
    let errno = overrides::errno();
    let value = syscalls::serve(&call).unwrap_or_else(|| call.forward());
    overrides::fail_with(errno);
    registers[result as usize] = value as _;
}

/// Serves a call of libc's `syscall` function, which the filter lets pass.
///
/// # Safety
/// The arguments must be valid for the system call.
unsafe fn on_syscall_function(number: c_long, arguments: [c_long; 6]) -> Option<c_long> {
    if number == libc::SYS_futex {
        // SAFETY: the caller guarantees it.
        return unsafe { overrides::futex(arguments) };
    }
    if HARMLESS.contains(&number) {
        return None;
    }

    // SAFETY: the caller guarantees it.
    let result = syscalls::serve(&unsafe { Call::new(number, arguments) })?;
    Some(match result {
        -4095..0 => overrides::fail_with(-result as c_int).into(),
        _ => result,
    })
}
