#!/usr/bin/env bash
# vuln.sh DATABASE MODULE_DIR...: fails if the code reaches a known vulnerability, or if a newer
# version of Go or of a module fixes one. Scanners report the latter even if nothing calls it.
# Run it through `make vuln`, which selects the release's Go and installs govulncheck.
set -euo pipefail
cd "$(dirname "$0")/.."
database=${1:?usage: vuln.sh DATABASE MODULE_DIR...}
shift

status=0
for dir; do
	report=$(bin/tools/govulncheck -db "$database" -C "$dir" -show verbose ./...) || status=1
	echo "$report"
	if grep -Eq '^ *Fixed in: .+@' <<<"$report"; then
		echo "error: $dir has vulnerabilities with fixes; update those modules, or RELEASE_TOOLCHAIN in the Makefile" >&2
		status=1
	fi
done
exit $status
