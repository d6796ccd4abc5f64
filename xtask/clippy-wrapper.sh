#!/bin/sh
# A RUSTC_WORKSPACE_WRAPPER that lints the workspace's crates while it compiles them. See DESIGN.md.

# Tests also build other workspaces.
if [ "$(pwd -P)/xtask" = "$(cd "$(dirname "$0")" && pwd -P)" ]; then
    exec clippy-driver "$@" -D warnings
fi
exec "$@"
