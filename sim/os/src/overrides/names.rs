//! The names of machines.

use crate::{
    kernel::poll_once,
    scheduler::{current_process, unscheduled},
};
use libc::{addrinfo, c_char, c_int, size_t};
use std::{
    ffi::{CStr, CString},
    mem,
    net::{IpAddr, Ipv6Addr},
    task::{Poll, Waker},
};

/// Looks a name up in the simulation, and lets libc build the result for its numeric address.
#[unsafe(no_mangle)]
unsafe extern "C" fn getaddrinfo(
    name: *const c_char,
    service: *const c_char,
    hints: *const addrinfo,
    result: *mut *mut addrinfo,
) -> c_int {
    type Original = unsafe extern "C" fn(
        *const c_char,
        *const c_char,
        *const addrinfo,
        *mut *mut addrinfo,
    ) -> c_int;
    // SAFETY: libc's function has this type.
    let original = unsafe { original!(getaddrinfo as Original) };
    let Some(process) = current_process().filter(|_| !name.is_null()) else {
        // SAFETY: the arguments are forwarded unchanged.
        return unscheduled(|| unsafe { original(name, service, hints, result) });
    };

    // SAFETY: the caller passes a string, and hints or null. Zeros are valid hints.
    let (name, mut hints) = unsafe {
        let hints = hints.as_ref().copied().unwrap_or(mem::zeroed());
        (CStr::from_ptr(name).to_string_lossy(), hints)
    };
    if hints.ai_flags & libc::AI_NUMERICHOST != 0 && name.parse::<IpAddr>().is_err() {
        return libc::EAI_NONAME;
    }
    let lookup = process
        .machine
        .host
        .network
        .resolve(name.trim_end_matches('.'), 0);
    let Poll::Ready(Ok(addresses)) = poll_once(lookup, Waker::noop()) else {
        return libc::EAI_NONAME;
    };
    let address = match addresses[0].ip() {
        ip if ip.is_loopback() && hints.ai_family == libc::AF_INET6 => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };

    let address = CString::new(address.to_string()).expect("an address has no NUL");
    // The real machine's interfaces must not filter the result.
    hints.ai_flags = hints.ai_flags & !libc::AI_ADDRCONFIG | libc::AI_NUMERICHOST;
    // SAFETY: the new arguments outlive the call, and the others are the caller's.
    unscheduled(|| unsafe { original(address.as_ptr(), service, &hints, result) })
}

/// madsim's version gives all machines one name. libc's calls `uname`, which is simulated.
#[unsafe(no_mangle)]
unsafe extern "C" fn holdfast_gethostname(name: *mut c_char, size: size_t) -> c_int {
    type Original = unsafe extern "C" fn(*mut c_char, size_t) -> c_int;
    // SAFETY: the arguments are forwarded unchanged.
    unsafe { original!(gethostname as Original)(name, size) }
}
