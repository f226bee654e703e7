//go:build linux

package packages

import (
	"go/version"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/mod/module"

	"github.com/creto-systems/creto/test/lane"
)

// TestVersion compares version.sh with the go command's rules for pseudo-versions.
func TestVersion(t *testing.T) {
	lane.System(t)
	lane.Program(t, "git")
	sh := in(t, t.TempDir(), "GIT_COMMITTER_DATE=2026-03-04T05:06:07+09:00", "TZ=America/Lima")
	check := func(want string) {
		t.Helper()
		if got := sh.run(`source "$1"/deploy/packages/version.sh; echo "$VERSION"`, repoRoot(t)); got != want {
			t.Errorf("got version %s, want %s", got, want)
		}
	}
	commitAfter := func(tag string) string {
		id := sh.run(`git commit -q --allow-empty -m test && git rev-parse HEAD`)
		return module.PseudoVersion("", tag, time.Date(2026, 3, 3, 20, 6, 7, 0, time.UTC), id[:12])
	}

	check("v0.0.0-unknown")
	sh.run(`git init -q`)
	check(commitAfter(""))
	for _, tag := range []string{"v0.9.9", "v0.10.0-rc.1", "v0.10.0"} {
		sh.run(`git tag "$1" && git tag "very-$1"`, tag)
		check(tag)
		check(commitAfter(tag))
	}
	sh.run(`git tag v1.0.0-rc.1 && git tag v1.0.0 && touch new`)
	check("v1.0.0+dirty")
}

// TestReleasesUseThePinnedGo runs the Makefile with stubs that print the selected toolchain.
func TestReleasesUseThePinnedGo(t *testing.T) {
	lane.System(t)
	const oldestSafe = "go1.27.5"
	sh := in(t, t.TempDir(), "GOTOOLCHAIN=local")
	sh.run(`cp "$1"/Makefile . && mkdir -p deploy/packages tools && install /dev/null tools/pinned.sh
		echo 'echo "$GOTOOLCHAIN"' | tee deploy/packages/build.sh >tools/vuln.sh && chmod +x deploy/packages/* tools/*`, repoRoot(t))
	for _, target := range []string{"package", "release", "vuln"} {
		got := sh.run(`unset RELEASE_TOOLCHAIN; make --silent GO=true "$1"`, target)
		if version.Compare(got, oldestSafe) < 0 || got == version.Lang(got) {
			t.Errorf("make %s: got toolchain %q, want a patch release from %s on", target, got, oldestSafe)
		}
	}
}

// TestVulnFailsForEveryFix gives vuln.sh the reports of a stub.
func TestVulnFailsForEveryFix(t *testing.T) {
	lane.System(t)
	dir := t.TempDir()
	in(t, dir).run(`mkdir -p tools bin/tools && cp "$1"/tools/vuln.sh tools
		echo 'echo "$REPORT"; exit "$STATUS"' >bin/tools/govulncheck && chmod +x bin/tools/govulncheck`, repoRoot(t))
	for _, tt := range []struct {
		name, report, status string
		fails                bool
	}{
		{"none", "No vulnerabilities found.", "0", false},
		{"not called, without a fix", "    Fixed in: N/A", "0", false},
		{"not called, with a fix", "    Fixed in: golang.org/x/net@v0.62.0", "0", true},
		{"called, without a fix", "    Fixed in: N/A", "3", true},
		{"no database", "", "1", true},
	} {
		_, err := in(t, dir, "REPORT="+tt.report, "STATUS="+tt.status).try(`tools/vuln.sh file:///database .`)
		if failed := err != nil; failed != tt.fails {
			t.Errorf("%s: got %v, want failure %t", tt.name, err, tt.fails)
		}
	}
}

// TestBuildRefuses checks that bad input fails before the build and keeps the previous files.
func TestBuildRefuses(t *testing.T) {
	lane.System(t)
	lane.Program(t, "git")
	lane.Program(t, "ssh-keygen")
	dir, tools := t.TempDir(), t.TempDir()
	sh := in(t, dir)
	sh.run(`mkdir deploy dist && cp -R "$1"/deploy/packages deploy && git init -q && git add . && git commit -qm test
		ssh-keygen -q -t ed25519 -N '' -f key && touch dist/previous
		ln -s "$(type -P false)" "$2"/goreleaser && mkdir "$2"/bare && ln -s "$(type -P bash)" "$(type -P dirname)" "$2"/bare`,
		repoRoot(t), tools)

	for _, tt := range []struct{ mode, env, want string }{
		{"package", "PATH=" + tools + "/bare", "goreleaser is not installed; run `make goreleaser`"},
		{"package", "GOTOOLCHAIN=go1.27.999", "cannot download go1.27.999; pass RELEASE_TOOLCHAIN=local"},
		{"package", "VERSION=1.2", `"v1.2" is not a semantic version`},
		{"package", "COMMIT=main -X a=b", "not a hexadecimal commit ID"},
		{"release", "PLATFORMS=linux/amd64,linux/arm64", "is not supported"},
		{"release", "SIGNING_KEY=", "SIGNING_KEY is not set"},
		{"release", "SIGNING_KEY=dist/previous", "not a readable SSH key"},
		{"release", "SIGNING_KEY=key", "uncommitted changes"},
		{"release", "UPDATE_KEY=missing", "UPDATE_KEY missing is not a readable file"},
	} {
		sh := in(t, dir, "PLATFORMS=linux/amd64", "SIGNING_KEY=key", "GOPROXY=off", "PATH="+tools+":"+os.Getenv("PATH"), tt.env)
		if _, err := sh.try(`deploy/packages/build.sh "$1"`, tt.mode); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s with %s: got %v, want an error with %q", tt.mode, tt.env, err, tt.want)
		}
	}
	only(t, filepath.Join(dir, "dist"), "previous")
}
