package hosts

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/setup/spec"
)

const (
	maxPackageSize = 1 << 30
	packageDir     = "/var/cache/creto"
)

// packageFormat has the shell statements for one kind of package, which is in the file $p.
type packageFormat struct {
	extension, magic string
	check            []string
	// installed succeeds if the host has this build of this version, with its own program.
	installed string
	install   string
	extract   string // into the directory $t
}

var packageFormats = []packageFormat{{
	extension: "deb", magic: "!<arch>\ndebian-binary",
	check: []string{
		`command -v dpkg >/dev/null || fail "it has no dpkg; pass the rpm"`,
		`dpkg-deb --fsys-tarfile $p >/dev/null || fail "the package is damaged"`,
		`test "$(dpkg-deb -f $p Package)" = creto || fail "the package is not Creto"`,
		`test "$(dpkg-deb -f $p Architecture)" = "$(dpkg --print-architecture)" || fail "it needs the package for $(dpkg --print-architecture)"`,
		`new=$(dpkg-deb -f $p Version) old=$(dpkg-query -W creto 2>/dev/null | cut -f 2)`,
		`dpkg --compare-versions "$new" ge "$old" || fail "the package has version $new, which is older than the installed $old"`,
	},
	installed: `test "$new" = "$old" && test "$(dpkg-deb -I $p md5sums 2>/dev/null | grep usr/bin/)" = "$(dpkg-query --control-show creto md5sums | grep usr/bin/)" && ` +
		`test -z "$(dpkg --verify creto | grep /usr/bin/)"`,
	// Unattended upgrades hold dpkg's lock for minutes.
	install: `n=0; until out=$(LC_ALL=C dpkg -i --force-confold $p 2>&1); do ` +
		`echo "$out" | grep -q "lock.* by another process" || { echo "$out" >&2; exit 1; }; ` +
		`test $n -gt 0 || echo "Waiting for another process to release the lock of dpkg." >&2; ` +
		`n=$((n + 1)); test $n -le 120 || fail "another process has held the lock of dpkg for ten minutes"; sleep 5; done`,
	extract: `dpkg-deb -x $p $t`,
}, {
	extension: "rpm", magic: "\xed\xab\xee\xdb",
	check: []string{
		`command -v rpm >/dev/null || fail "it has no rpm; pass the deb"`,
		`rpm -K --nosignature $p >/dev/null || fail "the package is damaged"`,
		`test "$(rpm -qp --qf "%{NAME}" $p)" = creto || fail "the package is not Creto"`,
		`rpm -U --test --replacepkgs $p`, // refuses another architecture and an older version
	},
	installed: `test "$(rpm -qp --qf "%{NVRA} [%{FILEDIGESTS}]" $p)" = "$(rpm -q --qf "%{NVRA} [%{FILEDIGESTS}]" creto)" && test -z "$(rpm -V creto | grep /usr/bin/)"`,
	install:   `rpm -U --replacepkgs $p >/dev/null`,
	extract:   `rpm2archive - <$p | tar -xz -C $t`,
}}

// hostPackage is the file in Config.Package.
type hostPackage struct {
	packageFormat
	name, sum string
	data      []byte
	// versions has the hosts that have checked the package: with its program's version if they have
	// installed it, and otherwise with "".
	versions map[int]string
}

func (p *hostPackage) setPath() string { return "p=" + packageDir + "/creto." + p.extension }

// runsOn reports whether host i has installed the package, and its node has restarted since.
func (p *hostPackage) runsOn(i int, node Probe) bool {
	return p.versions[i] != "" && p.versions[i] == node.Status.GetVersion()
}

// loadPackage reads the package once, so that every host gets the bytes that were checked.
func (d *sshDriver) loadPackage(ctx context.Context) error {
	if d.Package == "" {
		return nil
	}
	if info, err := os.Stat(d.Package); err == nil && (info.Mode()&os.ModeDevice != 0 || info.Size() > maxPackageSize) {
		return fmt.Errorf("--package: %s is not a file of at most 1 GiB", d.Package)
	}
	data, err := boundedfile.Read(d.Package, maxPackageSize)
	if err != nil {
		return fmt.Errorf("--package: %w", err)
	}
	for _, format := range packageFormats {
		if bytes.HasPrefix(data, []byte(format.magic)) {
			d.pkg = &hostPackage{format, filepath.Base(d.Package), fmt.Sprintf("%x", sha256.Sum256(data)), data, map[int]string{}}
			return d.verifyPackage(ctx)
		}
	}
	return fmt.Errorf("%s is not a deb or an rpm; pass creto_VERSION_ARCH.deb or .rpm", d.Package)
}

// verifyPackage checks the release's checksums, which are beside the package. If allowed_signers is
// beside the description, they must have a signature from it.
func (d *sshDriver) verifyPackage(ctx context.Context) error {
	list, signers := filepath.Join(filepath.Dir(d.Package), "SHA256SUMS"), filepath.Join(filepath.Dir(d.File.Path), "allowed_signers")
	if !Exists(list) && !Exists(signers) {
		d.Log("note: the origin of %s was not checked, because there is no SHA256SUMS beside it. Its SHA-256 is %s.", d.Package, d.pkg.sum)
		return nil
	}
	sums, err := boundedfile.Read(list, spec.MaxKeySize)
	if err != nil {
		return fmt.Errorf("%w; put the release's SHA256SUMS and SHA256SUMS.sig beside the package", err)
	}
	text, err := textfile.Decode(list, sums)
	if err != nil {
		return err
	}
	if !strings.Contains(strings.ToLower(string(text)), d.pkg.sum) {
		return fmt.Errorf("%s does not have the checksum of %s; download both again", list, d.Package)
	}
	if !Exists(signers) {
		d.Log("note: %s matches %s. The signature was not checked, because there is no %s.", d.Package, list, signers)
		return nil
	}
	verify := exec.CommandContext(ctx, "ssh-keygen", "-Y", "verify", "-f", signers, "-I", "creto", "-n", "creto-release", "-s", list+".sig")
	verify.Stdin = bytes.NewReader(sums)
	if out, err := verify.CombinedOutput(); err != nil {
		return fmt.Errorf("%s.sig is not a signature from %s: %s (%w)", list, signers, strings.Join(strings.Fields(string(out)), " "), err)
	}
	d.Log("Verified the signature of %s.", d.Package)
	return nil
}

// printVersion ends the statements that find or leave the package installed.
const printVersion = "creto version -o json"

// checkPackageOn copies the package to host i, which checks that it can install it.
func (d *sshDriver) checkPackageOn(ctx context.Context, i int) error {
	p := d.pkg
	if p == nil {
		return nil
	}
	if _, checked := p.versions[i]; checked {
		return nil
	}
	statements := append([]string{
		p.setPath(), "install -d -m 0755 " + packageDir, "cat >$p",
		`echo "` + p.sum + `  $p" | sha256sum -c --status || fail "the package was damaged on its way"`,
		`for f in /usr/local/bin/creto /etc/systemd/system/creto.service; do if test -e $f; then fail "$f would override the package; move it away"; fi; done`,
	}, p.check...)
	out, err := d.ssh(ctx, i, d.asRoot(append(statements, "if command -v creto >/dev/null && "+p.installed+"; then "+printVersion+"; fi")...), bytes.NewReader(p.data))
	if err != nil {
		return err
	}
	p.noteVersion(i, out)
	return nil
}

// installPackageOn follows checkPackageOn. It does not restart the node.
func (d *sshDriver) installPackageOn(ctx context.Context, i int) error {
	p := d.pkg
	if p == nil || p.versions[i] != "" {
		return nil
	}
	d.Log("Installing %s on %s.", p.name, d.File.Hosts[i])
	out, err := d.ssh(ctx, i, d.asRoot(p.setPath(), p.install, printVersion), nil)
	p.noteVersion(i, out)
	return err
}

func (p *hostPackage) noteVersion(i int, output string) {
	var build struct{ Version string }
	_ = json.Unmarshal([]byte(output), &build) // there is no output if the package is not installed
	p.versions[i] = build.Version
}
