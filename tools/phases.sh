#!/usr/bin/env bash
# phases.sh "FIRST…" "THEN…" "MEANWHILE…": runs three lists of make targets, each in its order, and says how long each target took and how much processor
# time. The third runs beside the second at the lowest priority, on what tests leave of the processors while they wait. No target begins after one
# has failed. It closes with the package results of the test run.
set -uo pipefail
cd "$(dirname "$0")/.."

# Clusters wait for their disks more than for anything else, so what tests write lies in memory where there is room. How the product treats a
# disk is tested on file systems that the tests make. Where programs must not run from there, it is left alone.
memory=/dev/shm
if [[ -z ${TMPDIR-} && $(df --output=avail -m "$memory" 2>/dev/null | tail -n 1) -ge 8192 ]]; then
	scratch=$(mktemp -d $memory/XXX)
	trap 'rm -rf "$scratch"' EXIT
	printf '#!/bin/sh\n' >"$scratch/runs"
	chmod 755 "$scratch/runs"
	chmod 1777 "$scratch"
	if "$scratch/runs" 2>/dev/null; then export TMPDIR=$scratch; fi
fi

missing=$(tools/missing.sh)
if [[ -n $missing ]]; then
	echo "make test: some tests need programs that are not here. On Debian 12:"
	echo "  sudo apt-get install -y --no-install-recommends $missing"
fi

mkdir -p bin
rm -f bin/test*.log
summary=bin/phases.txt
: >$summary

# run TARGETS [COMMAND…]: makes the targets, through COMMAND if there is one.
run() {
	local targets=$1 target result times wall user system TIMEFORMAT='%0R %0U %0S'
	shift
	for target in $targets; do
		! grep -q FAILED $summary || return
		printf '\n== %s\n' "$target"
		result=ok
		{ times=$({ time "$@" "${MAKE:-make}" --no-print-directory "$target" >&3 2>&3 3>&-; } 2>&1) || result=FAILED; } 3>&1
		read -r wall user system <<<"$times"
		printf '%-16s %-6s %4d s, %4d s of processor time\n' "$target" $result "$wall" $((user + system)) | tee -a $summary
	done
}

run "$1"
(
	trap - INT # ctrl-C ends this one too
	run "$3" nice -n 19 >bin/meanwhile.log
) &
run "$2"
wait
cat bin/meanwhile.log

if compgen -G 'bin/test*.log' >/dev/null; then
	printf '\n== go test, by package\n'
	grep -hE '^(ok|FAIL|--- FAIL|panic:)' bin/test*.log
fi
printf '\n== phases\n'
cat $summary
if (($(grep -c ' ok ' $summary) != $(wc -w <<<"$*"))); then
	echo "make test: failed after $SECONDS s"
	exit 1
fi
echo "make test: ok in $SECONDS s"
