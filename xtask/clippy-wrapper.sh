#!/usr/bin/env bash
# A RUSTC_WORKSPACE_WRAPPER that lints the workspace's crates while it compiles them. See DESIGN.md.
# It needs Bash: dash drops variables whose names contain a hyphen, such as those that Cargo sets for binaries.

# Tests also build other workspaces.
xtask=$(cd "$(dirname "$0")" && pwd -P)
case $(pwd -P) in
"${xtask%/*}" | "$xtask/proto") exec clippy-driver "$@" -D warnings ;;
esac
exec "$@"
