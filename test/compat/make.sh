#!/bin/sh
# Writes the fixtures of a release with that release's code: test/compat/make.sh VERSION PREVIOUS [FIXTURE...]
# Run it once for each release, and never again for a committed fixture. README.md has the steps.
# The fixture with sandboxes needs Linux, root and `make tools`.
set -eu
cd "$(dirname "$0")/../.."
release=$1
previous=$PWD/test/compat/testdata/$2
shift 2
here=$PWD/test/compat/testdata/$release
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$work/tree" "$work/out" "$here"
git archive "$release" | tar -xC "$work/tree"
cp -R test/compat/testdata/generator test/compat/internal "$work/tree/test/compat/"

# The only changes to the release are dates, for which it has no options: that of a new cluster, and
# the client times of setup, a sandbox node and a node's gateway, which cannot be ahead of the ledger's.
backdate() {
	git show "$release:$1" | sed "s/^import (/&fixture \"time\";/; $2" >"$work/tree/$1"
}
founded='fixture.Date(2024, 2, 28, 9, 0, 0, 0, fixture.UTC)'
backdate setup/create.go "s/datadir.InitConfig{/&Now: $founded, /"
backdate setup/tenant/session.go "s/creto.AgentConfig{/&Now: func() fixture.Time { return $founded }, /"
backdate sandbox/daemon/node.go "s/creto.AgentConfig{/&Now: func() fixture.Time { return $founded.AddDate(0, 0, 3) }, /"
backdate gateway/accounting/client.go 's/ClientTime: time.Now()/ClientTime: FixtureClock()/; $a var FixtureClock = fixture.Now'
(cd "$work/tree" && CGO_ENABLED=0 go build -trimpath -ldflags=-w -o "$work/" ./cmd/creto* ./test/compat/generator)
PATH=$PWD/bin/tools:$PATH CRETO_BIN=$work/creto "$work/generator" "$release" "$previous" "$work/out" "$@"
cp -R "$work"/out/* "$here/"

# The release's source, scripts and user docs, so that tests need no git history.
git archive --format=tar "$release" -- . ':!*_test.go' ':!**/testdata/**' ':!docs' ':!test' ':!tools' ':!*.md' \
	':!sdk/*/examples' ':!sdk/python/tests' ':!sdk/typescript/test' | gzip -9n >"$here/source.tar.gz"
git archive --format=tar "$release" cmd/creto/testdata | gzip -9n >"$here/scripts.tar.gz"
git archive --format=tar "$release" README.md deploy/README.md 'docs/*.md' 'sdk/*/README.md' 'sdk/*/examples/*' \
	'sdk/go/*example*_test.go' ':!sdk/python/testdata' | gzip -9n >"$here/docs.tar.gz"
ls -lR "$here"
