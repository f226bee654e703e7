#!/bin/sh
# Writes the fixture of a release with that release's code: test/compat/make.sh VERSION
# Run it once for each release, and never again for a committed fixture. README.md has the steps.
# Fixtures with sandboxes need Linux, root and `make tools`.
set -eu
cd "$(dirname "$0")/../.."
release=$1
here=$PWD/test/compat/testdata/$release
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/tree"
git archive "$release" | tar -xC "$work/tree"
mkdir "$work/tree/test/compat/make" "$work/out"
cp "$here"/*.go "$work/tree/test/compat/make/"
cp -R test/compat/internal "$work/tree/test/compat/"
# A generator uses the functions of the earlier ones from level 3, except for their main.
for earlier in da41318b bd4fdeac 7d108d7e 42ca1ae8; do
	for file in test/compat/testdata/"$earlier"/*.go; do
		sed 's/^func main()/func _()/' "$file" >"$work/tree/test/compat/make/base_${file##*/}"
	done
done
# The only changes to the release are dates, for which it has no options: that of a new cluster, and
# the client times of setup, a sandbox node and a node's gateway, which cannot be ahead of the ledger's.
backdate() { git show "$release:$1" | sed "$2" >"$work/tree/$1"; }
founded='time.Date(2024, 2, 28, 9, 0, 0, 0, time.UTC)'
backdate cmd/creto/internal/setup/create.go "s/^import (/&\"time\";/; s/datadir.InitConfig{/&Now: $founded, /"
backdate cmd/creto/internal/setup/tenant/tenant.go "s/creto.AgentConfig{/&Now: func() time.Time { return $founded }, /"
backdate internal/sandboxd/node.go "s/creto.AgentConfig{/&Now: func() time.Time { return $founded.AddDate(0, 0, 3) }, /"
backdate internal/inference/accounting/client.go 's/ClientTime: time.Now()/ClientTime: FixtureClock()/; $a var FixtureClock = time.Now'
(cd "$work/tree" && CGO_ENABLED=0 go build -trimpath -ldflags=-w -o "$work/" ./cmd/creto* ./test/compat/make)
PATH=$PWD/bin/tools:$PATH CRETO_BIN=$work/creto "$work/make" "$work/out"
cp -R "$work"/out/* "$here/"
# The source of the release's binary and SDKs, so that tests need no git history.
git archive --format=tar "$release" -- . ':!*_test.go' ':!**/testdata/**' ':!docs' ':!test' ':!tools' ':!*.md' \
	':!sdk/*/examples' ':!sdk/python/tests' ':!sdk/typescript/test' | gzip -9n >"$here/source.tar.gz"
git archive --format=tar "$release" cmd/creto/testdata | gzip -9n >"$here/scripts.tar.gz"
git show "$release:docs/reference/cli.md" | gzip -9n >"$here/cli.md.gz"
git archive --format=tar "$release" README.md deploy/README.md 'docs/*.md' 'sdk/*/README.md' 'sdk/*/examples/*' \
	'sdk/go/*example*_test.go' ':!sdk/python/testdata' | gzip -9n >"$here/docs.tar.gz"
ls -l "$here"
