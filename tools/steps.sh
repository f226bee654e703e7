#!/usr/bin/env bash
# steps.sh TARGET...: makes each target in turn, even after a failure. It then prints the skipped
# and failed tests and each target's duration, and fails if any target failed.
set -uo pipefail
shopt -s nullglob
cd "$(dirname "$0")/.." || exit
trap 'exit 130' INT

rm -f bin/test/*.txt
status=0
table=()
for target in "$@"; do
	echo "== $target"
	start=$SECONDS result=ok
	make "$target" || result=FAIL status=1
	table+=("$(printf '%-18s %-4s %5d s' "$target" "$result" $((SECONDS - start)))")
done

echo "== summary"
cat bin/test/*.txt </dev/null
printf '%s\n' "${table[@]}"
printf '%-23s %5d s\n' total "$SECONDS"
exit "$status"
