#!/usr/bin/env bash
# fuzz.sh: fuzzes every Fuzz target of every package for FUZZTIME (3s), twice as many packages at a time as there are processors, each on one.
# Each package's test binary is linked once and runs its targets in turn. GUIDED=1 builds our own packages anew so that coverage chooses
# the inputs: `go test -fuzz` would do that to Raft and Pebble too, which takes minutes and guides nothing.
set -euo pipefail
cd "$(dirname "$0")/.."
: "${FUZZTIME:=3s}" "${GUIDED:=}"

if [[ ${1-} == package ]]; then
	pkg=$2 dir=$3
	targets=$(cat "$dir"/*_test.go | sed -n 's/^func \(Fuzz[A-Za-z0-9_]*\)(.*\*testing\.F).*/\1/p' | sort -u)
	guide=()
	[[ -z $GUIDED ]] || guide=(-gcflags='github.com/creto-systems/creto/...=-d=libfuzzer')
	bin=$(mktemp -d)
	trap 'rm -rf "$bin"' EXIT
	if ! go test -c -vet=off -ldflags=-w "${guide[@]}" -o "$bin/fuzz.test" "$pkg"; then
		echo "fuzz: FAIL $pkg does not build"
		exit 1
	fi
	corpus=$(go env GOCACHE)/fuzz/$pkg
	failed=0
	for target in $targets; do
		start=$SECONDS
		if out=$(cd "$dir" && "$bin/fuzz.test" -test.timeout 0 -test.parallel 1 -test.run '^$' -test.fuzz "^$target\$" -test.fuzztime "$FUZZTIME" \
			-test.fuzzminimizetime 10x -test.fuzzcachedir "$corpus" 2>&1); then
			last=$(grep -E '^fuzz: elapsed' <<<"$out" | tail -n 1 || true)
			echo "fuzz: ok   $target ($((SECONDS - start)) s) ${pkg#*/creto/}${last:+, ${last#fuzz: }}"
		else
			printf 'fuzz: FAIL %s %s\n%s\n' "$target" "$pkg" "$out"
			failed=1
		fi
	done
	exit "$failed"
fi

packages=$(go list -f '{{.ImportPath}} {{.Dir}}' ./... | while read -r pkg dir; do
	! grep -qsE '^func Fuzz.*\*testing\.F\)' "$dir"/*_test.go || echo "$pkg $dir"
done)
if [[ -z $packages ]]; then
	echo "fuzz: no target found" >&2
	exit 1
fi
export FUZZTIME GUIDED
status=0
xargs -P "$((2 * $(nproc)))" -L 1 test/fuzz.sh package <<<"$packages" || status=1
echo "fuzz: $(wc -l <<<"$packages") packages, $([[ $status == 0 ]] && echo all held || echo NOT all held)"
exit "$status"
