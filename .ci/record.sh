# shellcheck shell=bash
# Decides which heavy steps of `run` are due.
#
# A subject is a set of files. When a step passes, a line records the hashes of its subjects. The
# file `$passed` has each step's last line, and is committed, so that a new machine knows it too.
# `$passed_here` has all lines of this machine. Hashes need no history, so a shallow clone will do.

declare -A hashes=()

# subject NAME PATHSPEC…: hashes the names, modes and contents of these files, committed or not, and
# the version of the compiler. Fails if a path matches nothing: after a move, a step would never run.
subject() {
  local files file plain=() special=()
  local list=(git -c core.quotePath=false ls-files --cached --others --exclude-standard)
  "${list[@]}" --error-unmatch -- "${@:2}" >/dev/null
  # If all paths begin alike, git cuts that much off the exclusions too, which then match anything.
  files=$("${list[@]}" -- no-common-prefix "${@:2}" | sort -u)
  while read -r file; do
    [[ ! -x $file ]] || special+=("executable $file")
    [[ ! -L $file ]] || special+=("link $file $(readlink -- "$file")")
    [[ ! -f $file ]] || plain+=("$file")
  done <<<"$files"
  hashes[$1]=$(
    { rustc --version && echo "${special[*]}" && sha256sum -- /dev/null "${plain[@]}"; } | short_hash
  )
}

# crate_subject NAME PACKAGE PATHSPEC…: the folders of a package and of all our crates that it or its
# tests import, the versions of their libraries, and these further files. Tests of the imported
# crates do not count.
crate_subject() {
  local packages folders folder paths=()
  packages=$(cargo tree --locked --package "$2" --prefix none --format '{p}')
  mapfile -t folders < <(sed -n "s,.* ($PWD/\([^)]*\)).*,\1,p" <<<"$packages")
  for folder in "${folders[@]}"; do
    paths+=("$folder"/{Cargo.toml,src})
  done
  subject "$1" "${paths[@]}" "${folders[0]}/tests" "${@:3}"
  hashes[$1]=$({ echo "${hashes[$1]}" && cut -d' ' -f1,2 <<<"$packages" | sort -u; } | short_hash)
}

short_hash() {
  sha256sum | cut -c1-16
}

# changed STEP SUBJECT…: prints nothing if the step has passed with these subjects. Otherwise prints
# those that differ from `$passed`.
changed() {
  local subject line
  [[ -z ${every_step:-} ]] || { echo ' --all' && return; }
  line=$(line_of "$@")
  ! grep -qsFx -- "$line" "${passed:?}" "${passed_here:?}" || return 0
  line=$(grep -s "^$1:" "$passed") || true
  for subject in "${@:2}"; do
    [[ "$line " == *" $subject=${hashes[$subject]} "* ]] || printf ' %s' "$subject"
  done | grep . || echo ' its list of subjects'
}

# record STEP SUBJECT…: call it only if the step has passed with these subjects.
record() {
  local line lines
  line=$(line_of "$@")
  # Steps end side by side.
  {
    flock 9
    grep -qsFx -- "$line" "$passed_here" || echo "$line" >>"$passed_here"
    lines=$(grep -sv "^$1:" "$passed") || true
    printf '%s\n' "$lines" "$line" | grep . | LC_ALL=C sort >"$passed"
  } 9>"$passed_here.lock"
}

line_of() {
  local subject
  printf '%s:' "$1"
  for subject in "${@:2}"; do
    printf ' %s=%s' "$subject" "${hashes[$subject]}"
  done
}
