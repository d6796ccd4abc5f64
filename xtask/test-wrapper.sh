#!/bin/sh
# A RUSTC_WRAPPER that does not optimise the test binaries of crates that do I/O. See DESIGN.md.

case " $* " in
*" --test "*" --extern holdfast_host="*) exec "$@" -C opt-level=0 ;;
esac
exec "$@"
