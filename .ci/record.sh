# shellcheck shell=bash
# Decides which heavy steps of `run` are due.
#
# A subject is a set of files. The record has the hash of each subject in the last run that passed
# on this machine. In that run every step passed, or was skipped because it had passed on the same
# files before. Hashes need no history, so a shallow clone will do.

declare -A hashes=() recorded=()

# read_record FILE: without the file, every step is due.
read_record() {
  local subject hash
  [[ -f $1 ]] || return 0
  while read -r subject hash; do
    recorded[$subject]=$hash
  done <"$1"
}

# write_record FILE: call it only when every step has passed.
write_record() {
  local subject
  for subject in "${!hashes[@]}"; do
    echo "$subject ${hashes[$subject]}"
  done >"$1.$$"
  mv -- "$1.$$" "$1"
}

# subject NAME PATHSPEC…: hashes the names, modes and contents of these files, committed or not, and
# the version of the compiler. Fails if a path matches nothing: after a move, a step would never run.
subject() {
  local file
  hashes[$1]=$(
    git ls-files -z --cached --others --exclude-standard --error-unmatch -- "${@:2}" | sort -zu |
      while read -rd '' file; do
        [[ ! -x $file ]] || echo "executable $file"
        [[ ! -L $file ]] || echo "link $file $(readlink -- "$file")"
        [[ ! -f $file ]] || echo "$file $(sha256sum <"$file")"
      done | cat - <(rustc --version) | sha256sum
  )
}

# is_due STEP SUBJECT…: whether the step must run. It says why.
is_due() {
  local subject changed=()
  if ((${#recorded[@]} == 0)); then
    printf '\n== %s is due: no record of a run that passed, or --all\n' "$1"
    return 0
  fi
  for subject in "${@:2}"; do
    [[ ${hashes[$subject]} == "${recorded[$subject]:-}" ]] || changed+=("$subject")
  done
  if ((${#changed[@]} == 0)); then
    printf '\n== %s is skipped, unchanged since the last run that passed: %s\n' "$1" "${*:2}"
    return 1
  fi
  printf '\n== %s is due, changed: %s\n' "$1" "${changed[*]}"
}
