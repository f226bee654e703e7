package demo

import (
	"debug/buildinfo"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/creto-systems/creto/test/internal/devtest"
	"github.com/creto-systems/creto/test/lane"
)

func TestFIPSDemo(t *testing.T) {
	lane.Long(t)
	bin, dir := devtest.FIPSBinary(t), t.TempDir()
	run := func(args []string, want ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), bin, args...)
		cmd.Env = append(os.Environ(), "CRETO_DATA=", "GODEBUG=fips140=only")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("creto %s: %v\n%s%s", args[0], err, out, logs(dir))
		}
		for _, pattern := range want {
			if !regexp.MustCompile(pattern).Match(out) {
				t.Errorf("nothing matches %s in:\n%s", pattern, out)
			}
		}
	}
	run([]string{"version"}, `fips module +v1\.26\.0-cd900eea`, `fips mode +only`)
	run([]string{"demo", "--dir", dir, "--events", "900"},
		`killed the leader`, `a second claim was refused`, `10 model calls through the inference gateway`, `erased at index`,
		`SKIPPED: encrypted messaging needs X25519`, `creto verify passes`, `Demo passed`)
}

func TestFIPSBuildLinksNoReplacedLibrary(t *testing.T) {
	lane.Long(t)
	info, err := buildinfo.ReadFile(devtest.FIPSBinary(t))
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range info.Deps {
		switch m.Path {
		case "github.com/cloudflare/circl", "github.com/oasisprotocol/curve25519-voi", "filippo.io/age", "filippo.io/mldsa":
			t.Errorf("the FIPS build links %s", m.Path)
		}
	}
}
