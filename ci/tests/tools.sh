# shellcheck shell=bash
# The oldest versions of the tools that the tests work with. Scripts read this file at the repository's root.

OLDEST_RUST=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
# Debian's is older, so ci/setup.sh installs one.
OLDEST_NODE=26
# The first with `tomllib`.
OLDEST_PYTHON=3.11

# ci/setup.sh puts Node.js there if the machine's is too old.
PATH=$(realpath -m "${STORMGLASS_SERVERS:-target/servers}")/node/bin:$PATH

# has_version PROGRAM OLDEST
has_version() {
    [[ $("$1" --version 2>/dev/null) =~ [0-9]+(\.[0-9]+)+ ]] &&
        printf '%s\n' "$2" "${BASH_REMATCH[0]}" | sort --version-sort --check=quiet
}

# require PROGRAM OLDEST REMEDY
require() {
    has_version "$1" "$2" && return
    echo "${0##*/}: $1 is missing or older than $2; $3" >&2
    exit 1
}

require_rust() { require cargo "$OLDEST_RUST" "install a current Rust with rustup"; }
require_node() { require node $OLDEST_NODE "run ci/setup.sh, or install a current Node.js"; }
require_python() { require python3 $OLDEST_PYTHON "put a current Python first in PATH"; }
