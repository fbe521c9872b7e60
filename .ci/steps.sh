# shellcheck shell=bash
# Runs the steps of `run`: under time limits, side by side, and with a table of them at the end.
# `heavy` needs `record.sh`.

ci=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
# shellcheck source=.ci/budget.sh
source "$ci/budget.sh"
scratch=$(mktemp -d)
export SKIPS_LOG=$scratch/skips
touch "$scratch"/{table,cpu} "$SKIPS_LOG"

# step NAME SECONDS COMMAND…: runs the command under a time limit. A failure ends the run.
# It gets a session of its own: Linux shares processors by session, so another step cannot starve
# its tasks of idle priority. Waiting for it in the background lets a signal reach us, and us end
# all its processes.
step() {
  local began=$SECONDS status=0 outcome=passed cpu
  cpu=$(mktemp -p "$scratch")
  printf '\n== %s: %s\n' "$1" "${*:3}"
  setsid timeout --kill-after=20 "$2" "$ci/measure" "$cpu" "${@:3}" </dev/null &
  wait $! || status=$?
  ((status == 0)) || outcome="FAILED with exit code $status"
  ((status != 124)) || outcome='FAILED at its time limit'
  add_row "$1" "$began" "$(<"$cpu")" "$outcome"
  return "$status"
}

# add_row STEP BEGAN PROCESSOR_SECONDS OUTCOME
add_row() {
  echo "${3:-0}" >>"$scratch/cpu"
  printf '== %-18s %6d %6d %s %s\n' "$1" "$2" "$((SECONDS - $2))" \
    "$(beside_budget step "$1" "${3:-0}")" "$4" | tee -a "$scratch/table"
}

# Lets the run go on, and fail at its end, so that one run shows every failure.
fail_later() {
  touch "$scratch/failed"
}

# heavy 'SUBJECT…' NAME SECONDS COMMAND…: a step that runs only if one of its subjects has changed
# since it last passed.
heavy() {
  local subjects
  read -ra subjects <<<"$1"
  if ! is_due "$1" "$2"; then
    add_row "$2" "$SECONDS" 0 'unchanged since it passed'
    record "$2" "${subjects[@]}"
    return
  fi
  printf '\n== %s is due, because of:%s\n' "$2" "$(changed "$2" "${subjects[@]}")"
  if step "${@:2}"; then record "$2" "${subjects[@]}"; else fail_later; fi
}

# is_due 'SUBJECT…' NAME
is_due() {
  local subjects
  read -ra subjects <<<"$1"
  [[ -n $(changed "$2" "${subjects[@]}") ]]
}

# side_by_side FIRST SECOND: runs two functions at once. The second one's output follows at its end.
# The first one may call this again.
side_by_side() {
  (
    trap end_children EXIT
    trap 'exit 143' TERM
    "$2"
  ) &>"$scratch/$2.beside" &
  local second=$!
  "$1"
  wait "$second"
  show_beside "$scratch/$2.beside"
}

show_beside() {
  local file
  for file; do
    [[ -e $file ]] || continue
    cat "$file"
    rm "$file"
  done
}

end_children() {
  local child
  for child in $(jobs -pr); do
    kill "$child" 2>/dev/null || true
  done
  wait
}

finish() {
  local status=$? outcome='all passed' reason cpu total=0
  end_children
  show_beside "$scratch"/*.beside
  printf '\n== the allowed reasons to skip, and how often each was given\n'
  while read -r reason; do
    [[ $reason == '#'* ]] || printf '%6d  %s\n' "$(grep -cFx "$reason" "$SKIPS_LOG")" "$reason"
  done <"$ci/skips"
  printf '\n== %-18s %6s %6s %6s %6s  (seconds; ! is over budget)\n' step began took cpu budget
  cat "$scratch/table"
  [[ ! -e $scratch/failed ]] || status=1
  ((status == 0)) || outcome=FAILED
  while read -r cpu; do
    total=$((total + cpu))
  done <"$scratch/cpu"
  add_row 'in all' 0 "$total" "$outcome"
  rm -rf -- "$scratch"
  exit "$status"
}
trap finish EXIT
trap 'exit 130' INT TERM
