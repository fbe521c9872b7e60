# shellcheck shell=bash
# Decides which heavy steps of `run` are due.
#
# A subject is a set of files. The folder `$records` has a file for each step that has passed on
# this machine, with the hashes that its subjects had then. Hashes need no history, so a shallow
# clone will do.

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
    { rustc --version && echo "${special[*]}" && sha256sum -- /dev/null "${plain[@]}"; } | sha256sum
  )
}

# changed STEP SUBJECT…: prints the subjects that differ from when the step last passed.
changed() {
  local subject
  for subject in "${@:2}"; do
    grep -qsFx "$subject ${hashes[$subject]}" "${records:?}/$1" || printf ' %s' "$subject"
  done
}

# record STEP SUBJECT…: call it only when the step has run and passed.
record() {
  local subject
  mkdir -p "$records"
  for subject in "${@:2}"; do
    echo "$subject ${hashes[$subject]}"
  done >"$records/$1"
}
