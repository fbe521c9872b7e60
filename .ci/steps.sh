# shellcheck shell=bash
# Runs the steps of `run`: under time limits, side by side, and with a table of them at the end.
# `heavy` needs `record.sh`.

scratch=$(mktemp -d)
export SKIPS_LOG=$scratch/skips
touch "$scratch/table" "$SKIPS_LOG"

# step NAME SECONDS COMMAND…: runs the command under a time limit. A failure ends the run.
# It gets a session of its own: Linux shares processors by session, so another step cannot starve
# its tasks of idle priority. Waiting for it in the background lets a signal reach us, and us end
# all its processes.
step() {
  local began=$SECONDS status=0 outcome=passed
  printf '\n== %s: %s\n' "$1" "${*:3}"
  setsid timeout --kill-after=20 "${@:2}" </dev/null &
  wait $! || status=$?
  ((status == 0)) || outcome="FAILED with exit code $status"
  ((status != 124)) || outcome='FAILED at its time limit'
  add_row "$1" "$began" "$outcome"
  return "$status"
}

# add_row STEP BEGAN OUTCOME
add_row() {
  printf '== %-18s %6d %6d  %s\n' "$1" "$2" "$((SECONDS - $2))" "$3" | tee -a "$scratch/table"
}

# Lets the run go on, and fail at its end, so that one run shows every failure.
fail_later() {
  touch "$scratch/failed"
}

# heavy 'SUBJECT…' NAME SECONDS COMMAND…: a step that runs only if one of its subjects has changed
# since it last passed.
heavy() {
  local subjects changes
  read -ra subjects <<<"$1"
  changes=$(changed "$2" "${subjects[@]}")
  if [[ -z $changes ]]; then
    add_row "$2" "$SECONDS" 'unchanged since it passed'
    return
  fi
  printf '\n== %s is due, because of:%s\n' "$2" "$changes"
  if step "${@:2}"; then record "$2" "${subjects[@]}"; else fail_later; fi
}

# side_by_side FIRST SECOND: runs two functions at once. The second one's output follows at its end.
side_by_side() {
  (
    trap end_children EXIT
    trap 'exit 143' TERM
    "$2"
  ) &>"$scratch/beside" &
  local second=$!
  "$1"
  wait "$second"
  show_beside
}

show_beside() {
  [[ -e $scratch/beside ]] || return 0
  cat "$scratch/beside"
  rm "$scratch/beside"
}

end_children() {
  local child
  for child in $(jobs -pr); do
    kill "$child" 2>/dev/null || true
  done
  wait
}

finish() {
  local status=$? outcome='all passed' reason
  end_children
  show_beside
  printf '\n== the allowed reasons to skip, and how often each was given\n'
  while read -r reason; do
    [[ $reason == '#'* ]] || printf '%6d  %s\n' "$(grep -cFx "$reason" "$SKIPS_LOG")" "$reason"
  done <"$(dirname "${BASH_SOURCE[0]}")/skips"
  printf '\n== %-18s %6s %6s  (seconds)\n' step began took
  cat "$scratch/table"
  [[ ! -e $scratch/failed ]] || status=1
  ((status == 0)) || outcome=FAILED
  add_row 'in all' 0 "$outcome"
  rm -rf -- "$scratch"
  exit "$status"
}
trap finish EXIT
trap 'exit 130' INT TERM
