#!/usr/bin/env bash
# shards.sh N PACKAGE RUN [SKIP [FLAG…]]: builds a package's tests once, with the flags, and deals those whose names match RUN and not SKIP out to N
# processes side by side. Tests of clusters wait for elections and disks more than they compute: one after the other they leave processors idle.
set -uo pipefail

n=$1 package=$2 run=$3 skip=${4:-^$}
shift $(($# < 4 ? $# : 4))
dir=$(go list -f '{{.Dir}}' "$package") || exit 1
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
binary=$scratch/$(basename "$dir").test
if ! go test -c -vet=off -ldflags=-w "$@" -o "$binary" "$package"; then
	echo "FAIL	$package [build failed]"
	exit 1
fi
cd "$dir" || exit 1
if ! names=$("$binary" -test.list . | grep -E '^(Test|Fuzz|Example)' | grep -E -- "$run" | grep -vE -- "$skip"); then
	echo "FAIL	$package [does not start, or has no such tests]"
	exit 1
fi
pids=()
for ((i = 0; i < n; i++)); do
	mine=$(awk -v n="$n" -v i="$i" 'NR % n == i' <<<"$names" | paste -sd '|')
	[[ -n $mine ]] || continue
	(
		start=$SECONDS
		if "$binary" -test.run "^($mine)\$" -test.shuffle on -test.timeout 15m -test.paniconexit0 >"$scratch/$i" 2>&1; then
			echo "ok  	$package	$((SECONDS - start))s, $(tr -cd '|' <<<"$mine|" | wc -c) of $(wc -l <<<"$names") tests"
		else
			cat "$scratch/$i"
			echo "FAIL	$package	$((SECONDS - start))s"
			exit 1
		fi
	) &
	pids+=($!)
done
status=0
for pid in "${pids[@]}"; do
	wait "$pid" || status=1
done
exit "$status"
