//go:build linux

package packages

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/hosts"
	"github.com/creto-systems/creto/test/lane"
)

// TestPackages checks the files that `make test-dist` built in $CRETO_DIST.
func TestPackages(t *testing.T) {
	lane.System(t)
	dist := os.Getenv("CRETO_DIST")
	if _, err := os.Stat(dist); err != nil {
		lane.Missing(t, "no packages: run make package and set CRETO_DIST to the dist directory")
	}
	unpacked, b := unpack(t, dist)
	name := "creto_" + strings.TrimPrefix(b.Version, "v") + "_" + runtime.GOARCH
	deb, rpm := only(t, dist, name+".deb"), only(t, dist, name+".rpm")

	t.Run("Archive", func(t *testing.T) {
		sh := in(t, unpacked)
		sh.run(`ls creto-sandbox-init verify.html LICENSE systemd/creto.service prometheus/creto.rules.yaml grafana/creto.json proto/buf/validate/LICENSE proto/creto/v1/meter.proto docs/runbooks/backup.md`)
		notices := sh.run(`cat THIRD_PARTY_NOTICES`)
		modules := sh.run(`go version -m creto creto-sandbox-init | awk '$1 == "dep" { print $2, $3 }'`)
		for module := range strings.SplitSeq(modules, "\n") {
			if !strings.Contains(notices, "\n"+module+": ") {
				t.Errorf("THIRD_PARTY_NOTICES has no notice for %q", module)
			}
		}
	})

	t.Run("Metadata", func(t *testing.T) {
		lane.Program(t, "dpkg-deb")
		lane.Program(t, "rpm")
		sh := in(t, dist)
		// Both package managers order a version with a tilde before the release itself.
		want := strings.Replace(strings.TrimPrefix(b.Version, "v"), "-", "~", 1)
		if got := sh.run(`dpkg-deb --field "$1" Version`, deb); got != want {
			t.Errorf("deb: got version %s, want %s", got, want)
		}
		want = "creto " + strings.ReplaceAll(want, "-", "_") + " Apache-2.0"
		if got := sh.run(`rpm --dbpath "$2" -qp --queryformat '%{NAME} %{VERSION} %{LICENSE}' "$1"`, rpm, t.TempDir()); got != want {
			t.Errorf("rpm: got %q, want %q", got, want)
		}
	})

	t.Run("InstallUpgradeRemove", func(t *testing.T) {
		hosts.Require(t)
		lane.Program(t, "dpkg")
		lane.Program(t, "rpm")
		share := t.TempDir()
		in(t, ".").run(`cp testdata/install.sh "$1"; cp "$2" "$1/creto.deb"; cp "$3" "$1/creto.rpm"; echo "$4" >"$1/version"`,
			share, deb, rpm, b.Version)
		transcript, err := hosts.Boot(t, hosts.Config{Share: share, Script: "install.sh"}).Wait()
		if err != nil || !strings.HasSuffix(transcript, "\nrpm: ok\n") {
			t.Fatalf("install.sh did not finish: %v\n%s", err, transcript)
		}
	})

	// One link serves two checks: a clone in another directory yields the packaged binary, and that
	// binary runs the demo after the clone is gone.
	t.Run("ReproducibleFromGit", func(t *testing.T) {
		src, bin := clone(t, origin(t)), t.TempDir()
		// The clone's commit is new, so it takes the identity of the first build.
		in(t, src, "GOBIN="+bin, "VERSION="+b.Version, "COMMIT="+b.Revision).run(`
			SOURCE_DATE_EPOCH=$(date -d "$1" +%s)
			source deploy/packages/version.sh
			CGO_ENABLED=0 go install -trimpath -buildvcs=false -ldflags="$CRETO_LDFLAGS" ./cmd/creto`, b.Time)
		if got, want := digest(t, filepath.Join(bin, "creto")), digest(t, filepath.Join(unpacked, "creto")); got != want {
			t.Errorf("got a binary with SHA-256 %s, want %s as in the archive", got, want)
		}
		if err := os.RemoveAll(src); err != nil {
			t.Fatal(err)
		}
		out := in(t, t.TempDir()).run(`"$1"/creto demo --events 64 --no-sandbox`, bin)
		if !strings.Contains(out, "creto verify passes") {
			t.Errorf("the demo verified no log:\n%s", out)
		}
	})
}

// TestReproducibleWithEmptyCache compiles everything again for the second build.
func TestReproducibleWithEmptyCache(t *testing.T) {
	lane.Long(t)
	url := origin(t)
	warm, cold := clone(t, url), clone(t, url)
	in(t, warm).run(`make goreleaser package`)
	in(t, cold, "GOCACHE="+t.TempDir(), "TZ=Asia/Tokyo").run(`umask 077; make package`)
	for _, pattern := range []string{"dist/*.tar.gz", "dist/*.deb", "dist/*.rpm"} {
		if got, want := digest(t, only(t, cold, pattern)), digest(t, only(t, warm, pattern)); got != want {
			t.Errorf("%s: got SHA-256 %s, want %s as in the first build", pattern, got, want)
		}
	}
}
