//! Passes the turn from one thread to another without the kernel's scheduler, whose switches would take half of a run.
//!
//! libc creates each thread as usual, with a stack and thread-local storage. The new thread *lends* both to the simulator's
//! kernel thread, and parks on a small stack of its own. To pass the turn is then to swap the registers and the pointer to
//! thread-local storage. An exiting thread takes them back, so that libc can free them as usual.
#![allow(unsafe_code, reason = "switches stacks and thread-local storage")]

use crate::overrides::original_syscall;
use libc::{FUTEX_WAIT, FUTEX_WAKE, c_int, ucontext_t};
use std::{
    arch::asm,
    cell::{Cell, UnsafeCell},
    mem::MaybeUninit,
    ptr,
    sync::atomic::{
        AtomicPtr, AtomicU32, AtomicUsize,
        Ordering::{Acquire, Relaxed, Release},
    },
};

const STARTING: u32 = 0;
const LENT: u32 = 1;
const RETURNED: u32 = 2;

const PARKING_STACK_BYTES: usize = 32 << 10;

/// The thread that has just passed the turn for the last time. Its registers are saved only once its successor runs, which
/// therefore releases it.
static EXITING: AtomicPtr<Turn> = AtomicPtr::new(ptr::null_mut());

thread_local! {
    /// The argument of [`park`].
    static PARKING: Cell<Option<&'static Turn>> = const { Cell::new(None) };
}

/// The state of one thread while another has the turn.
pub(crate) struct Turn {
    registers: UnsafeCell<MaybeUninit<ucontext_t>>,
    thread_pointer: AtomicUsize,
    /// The futex through which the two kernel threads hand the stack over.
    state: AtomicU32,
}

// SAFETY: the registers are used only by the kernel thread that `state` names, and only while it holds the turn.
unsafe impl Sync for Turn {}

impl Turn {
    pub const fn new() -> Turn {
        Turn {
            registers: UnsafeCell::new(MaybeUninit::zeroed()),
            thread_pointer: AtomicUsize::new(0),
            state: AtomicU32::new(STARTING),
        }
    }

    /// Lends a new thread to the simulator, and returns at its first turn. The result must be kept until the thread ends.
    ///
    /// # Safety
    /// Only the thread that this belongs to may call it, and only once.
    pub unsafe fn lend(&'static self) -> ParkingStack {
        let mut stack = Box::new_uninit_slice(PARKING_STACK_BYTES);
        self.thread_pointer.store(thread_pointer(), Relaxed);
        PARKING.set(Some(self));

        let mut parking = MaybeUninit::<ucontext_t>::zeroed();
        let parking = parking.as_mut_ptr();
        // SAFETY: `getcontext` initialises the context, whose stack the caller keeps. A signal handler must not run on the
        // parked thread, because its thread-local storage is in use.
        unsafe {
            libc::getcontext(parking);
            (*parking).uc_stack.ss_sp = stack.as_mut_ptr().cast();
            (*parking).uc_stack.ss_size = stack.len();
            libc::sigfillset(&raw mut (*parking).uc_sigmask);
            libc::makecontext(parking, park, 0);
            libc::swapcontext(self.registers(), parking);
        }
        release_exiting();
        ParkingStack { _memory: stack }
    }

    /// Waits until a new thread has been [lent](Self::lend).
    pub fn await_lending(&self) {
        self.wait_while(STARTING);
    }

    /// Lets the thread of `next` run, and returns when this one has the turn again.
    ///
    /// # Safety
    /// This must belong to the thread that has the turn, and `next` to the simulator or a lent thread that has not exited.
    pub unsafe fn pass_to(&self, next: &Turn) {
        if !ptr::eq(self, next) {
            // SAFETY: the caller guarantees it.
            unsafe { self.switch_to(next) };
            release_exiting();
        }
    }

    /// Lets the thread of `next` run, and returns on this thread's own kernel thread, concurrently with that.
    ///
    /// # Safety
    /// As for [`pass_to`](Self::pass_to). This must have been lent, and `next` must be another.
    pub unsafe fn exit_to(&'static self, next: &Turn) {
        EXITING.store(ptr::from_ref(self).cast_mut(), Relaxed);
        // SAFETY: the caller guarantees it.
        unsafe { self.switch_to(next) };
    }

    /// The compiler may keep thread-local addresses across this call: a thread always resumes with its own storage.
    unsafe fn switch_to(&self, next: &Turn) {
        self.thread_pointer.store(thread_pointer(), Relaxed);
        // SAFETY: `next` is suspended, so its registers are saved. Nothing uses thread-local storage between the two calls.
        unsafe {
            set_thread_pointer(next.thread_pointer.load(Relaxed));
            libc::swapcontext(self.registers(), next.registers());
        }
    }

    fn registers(&self) -> *mut ucontext_t {
        self.registers.get().cast()
    }

    fn set_state(&self, state: u32) {
        self.state.store(state, Release);
        self.futex(FUTEX_WAKE, 1);
    }

    /// The call fails, and so writes `errno`, only if the state has changed. A parked thread has its storage back by then.
    fn wait_while(&self, state: u32) {
        while self.state.load(Acquire) == state {
            self.futex(FUTEX_WAIT, state);
        }
    }

    /// The standard library's waits are simulated.
    fn futex(&self, operation: c_int, value: u32) {
        let operation = operation | libc::FUTEX_PRIVATE_FLAG;
        let no_timeout = ptr::null::<libc::timespec>();
        // SAFETY: the pointer is valid during the call.
        unsafe {
            original_syscall()(
                libc::SYS_futex,
                self.state.as_ptr(),
                operation,
                value,
                no_timeout,
            )
        };
    }
}

/// The stack on which a lent thread's kernel thread waits.
pub(crate) struct ParkingStack {
    _memory: Box<[MaybeUninit<u8>]>,
}

/// Runs on the parking stack until the thread has passed the turn for the last time, and then resumes it.
extern "C" fn park() {
    let turn = PARKING.get().expect("`lend` has set it");
    turn.set_state(LENT);
    turn.wait_while(LENT);
    // SAFETY: `exit_to` has saved the registers, and no other thread will load them.
    unsafe { libc::setcontext(turn.registers()) };
}

fn release_exiting() {
    // SAFETY: the pointer is null, or from a static reference.
    if let Some(turn) = unsafe { EXITING.swap(ptr::null_mut(), Relaxed).as_ref() } {
        turn.set_state(RETURNED);
    }
}

fn thread_pointer() -> usize {
    let pointer;
    // SAFETY: this only reads the pointer, where the architecture's ABI keeps it.
    unsafe {
        #[cfg(target_arch = "x86_64")]
        asm!("mov {}, fs:0", out(reg) pointer, options(nostack, readonly));
        #[cfg(target_arch = "aarch64")]
        asm!("mrs {}, tpidr_el0", out(reg) pointer, options(nostack, readonly));
    }
    pointer
}

/// Makes the kernel thread use another thread's thread-local storage.
///
/// # Safety
/// The caller must switch to that thread's stack next.
unsafe fn set_thread_pointer(pointer: usize) {
    // SAFETY: the caller guarantees it.
    unsafe {
        #[cfg(target_arch = "x86_64")]
        {
            const ARCH_SET_FS: c_int = 0x1002;
            original_syscall()(libc::SYS_arch_prctl, ARCH_SET_FS, pointer);
        }
        #[cfg(target_arch = "aarch64")]
        asm!("msr tpidr_el0, {}", in(reg) pointer, options(nostack));
    }
}
