# shellcheck shell=bash
# Sets processor seconds beside their budget, for `steps.sh` and `time-tests`.

budgets=$(dirname "$(realpath "${BASH_SOURCE[0]}")")/budgets

# beside_budget KIND NAME SECONDS: prints two columns, and a mark if the first is larger. KIND is
# `step` or `program`.
beside_budget() {
  local budget kind name found=0 mark=' '
  while read -r kind budget name; do
    # The line for all others, `*`, is the last one of its kind.
    if [[ $kind == "$1" && ($name == "$2" || $name == '*') ]]; then
      found=$budget
      break
    fi
  done <"$budgets"
  (($3 <= found)) || mark='!'
  printf '%6d %6d%s' "$3" "$found" "$mark"
}
