# shellcheck shell=bash
# What the scripts in this folder share. They source it at the top of the repository.

# use_tools PACKAGE…: puts these tools from PyPI on the path, in the versions that we have tried.
use_tools() {
  local tools=${XDG_CACHE_HOME:-$HOME/.cache}/pocketmesh/dist
  [[ -x $tools/bin/pip ]] || python3 -m venv "$tools"
  "$tools/bin/pip" install --quiet --disable-pip-version-check \
    --constraint bin/pocketmesh/dist/constraints.txt "$@"
  PATH=$tools/bin:$PATH
}

# manifest KEY: a value of the workspace's package.
manifest() {
  sed -n "s/^$1 = \"\(.*\)\"/\1/p" Cargo.toml
}

# short_name TARGET: what Debian and OCI call its processor.
short_name() {
  if [[ $1 == x86_64-* ]]; then echo amd64; else echo arm64; fi
}

fail() {
  echo "error: $*" >&2
  exit 1
}

# require_static BINARY: it must need no loader, and the kernel must be free to choose its address.
require_static() {
  local headers
  headers=$(LC_ALL=C readelf --file-header --program-headers --dynamic "$1")
  if [[ ! $headers =~ Type:\ +DYN || $headers =~ INTERP|NEEDED ]]; then
    fail "$1 is not a static, position-independent executable"
  fi
}
