#!/bin/sh
# Makes the fixture of a release anew, with the code of that release: test/compat/make.sh v0.1.0
# The state hashes of the corpus are the release's own. Run it once for each release, and never again for one that is committed:
# what was written by a release that people run does not change.
set -eu
cd "$(dirname "$0")/../.."
release=$1
here=$PWD/test/compat/testdata/$release
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/tree"
git archive "$release" | tar -xC "$work/tree"
mkdir "$work/tree/test/compatmake" "$work/out"
cp "$here"/*.go "$work/tree/test/compatmake/"
(cd "$work/tree" && go build -ldflags=-w -o "$work/" ./cmd/creto ./test/compatmake)
CRETO_BIN=$work/creto "$work/compatmake" "$work/out"
cp "$work"/out/* "$here/"
# What the release's binary is built from, so that a checkout without tags and history can run it beside today's.
git archive --format=tar "$release" -- . ':!*_test.go' ':!**/testdata/**' ':!docs' ':!sdk/python' ':!test' ':!tools' ':!*.md' |
	gzip -9n >"$here/source.tar.gz"
ls -l "$here"
