#!/usr/bin/env bash
# build.sh package|release: builds the files in dist/. Run it through make, which sets the Go
# environment and PLATFORMS. CONTRIBUTING.md describes the results.
set -euo pipefail
cd "$(dirname "$0")/../.."
umask 022
export LC_ALL=C

fail() {
	echo "error: $*" >&2
	exit 1
}

need() { # command, how to get it
	command -v "$1" >/dev/null || fail "$1 is not installed; $2"
}

# quietly runs a command, and prints its output only if it fails.
quietly() {
	"$@" >$work/log 2>&1 && return
	cat $work/log >&2
	fail "this command failed: $*"
}

work=bin/package

# stage copies the files that accompany the programs, with modes that do not depend on the checkout.
stage() {
	mkdir -p $work/{share/{prometheus,grafana,systemd},units,notices}
	cp -R docs CHANGELOG.md $work/share
	cp --parents proto/creto/v1/*.proto proto/buf/validate/* $work/share
	cp deploy/prometheus/{prometheus,creto.rules}.yaml $work/share/prometheus
	cp deploy/grafana/*.json $work/share/grafana
	cp deploy/systemd/*.service $work/share/systemd
	cp -R LICENSE deploy/packages/{completions,needrestart.conf} $work
	go run ./cmd/verifypage -version "$VERSION" -o $work/share/verify.html >/dev/null
	for unit in deploy/systemd/*.service; do
		sed 's#/usr/local/bin/#/usr/bin/#' "$unit" >"$work/units/${unit##*/}"
	done
	for platform in $PLATFORMS; do
		deploy/packages/notices.sh "$platform" >"$work/notices/${platform/\//_}"
	done
	chmod -R a=rX,u+w $work
	find $work -exec touch -d "$SOURCE_DATE" {} +
}

# packages builds the archives, debs and rpms. Snapshot mode needs no tag or remote and cannot publish.
# Parallel builds would enter an archive in the order in which they finish.
packages() {
	local skip=()
	[[ $PLATFORMS == *linux/* ]] || skip=(--skip=nfpm)
	quietly goreleaser release --snapshot --parallelism 1 --timeout 3h ${skip[@]+"${skip[@]}"}
	find $work/goreleaser -maxdepth 1 -type f -name 'creto_*' -exec mv {} $work/dist \;
}

mode=${1:-}
[[ $mode == package || $mode == release ]] || fail "usage: build.sh package|release"
need goreleaser "run \`make goreleaser\` (needs micromamba), or install GoReleaser 2.11 or later from https://goreleaser.com"
need go "install it from https://go.dev/dl"
toolchain=$(go env GOVERSION) ||
	fail "cannot download ${GOTOOLCHAIN:-Go}; pass RELEASE_TOOLCHAIN=local to use the installed Go, which may have known vulnerabilities"
[[ -n ${PLATFORMS:-} ]] || fail "PLATFORMS is empty; name one such as linux/amd64"
for platform in $PLATFORMS; do
	[[ $platform =~ ^(linux|darwin|windows)/(amd64|arm64)$ ]] ||
		fail "platform \"$platform\" is not supported; use linux, darwin or windows with amd64 or arm64, such as linux/amd64"
done
source deploy/packages/version.sh
source deploy/packages/release.sh
[[ $mode == package ]] || check_release

echo "building creto $VERSION for $PLATFORMS with $toolchain"
rm -rf $work
stage
mkdir $work/dist
if [[ $mode == package ]]; then packages; else release; fi

# A failed build leaves the previous files in place.
rm -rf dist
mv $work/dist dist
ls -1 dist/*
