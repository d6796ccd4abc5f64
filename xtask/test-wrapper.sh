#!/usr/bin/env bash
# A RUSTC_WRAPPER that does not optimise the test binaries of crates that do I/O. See DESIGN.md.
# It needs Bash: dash drops variables whose names contain a hyphen, such as those that Cargo sets for binaries.

case " $* " in
# These spend their time in their own model of a disk.
*" --crate-name logs "*) ;;
*" --test "*" --extern holdfast_host="*) exec "$@" -C opt-level=0 ;;
esac
exec "$@"
