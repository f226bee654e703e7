package hosts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	testhosts "github.com/creto-systems/creto/test/hosts"
	"github.com/creto-systems/creto/test/lane"
)

// The package's program is a script that prints what it gets.
func TestStatementsOnASystemdHost(t *testing.T) {
	lane.System(t)
	testhosts.Require(t)
	lane.Program(t, "dpkg-deb")
	lane.Program(t, "systemd-run")
	quote := func(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
	d := &sshDriver{Set: &Set{Config: Config{Quote: quote}}, pkg: &hostPackage{packageFormat: packageFormats[0]}}
	script := `sudo() { shift; "$@"; }
mkdir -p /var/cache/creto /etc/creto /etc/systemd/system/creto.service.d /tmp/p/DEBIAN /tmp/p/usr/bin
build() {
	printf '#!/bin/sh\necho "%s $* $(cat) $FROM_FILE $ONE $TWO"\n' "$1" >/tmp/p/usr/bin/creto
	chmod -R 755 /tmp/p
	printf 'Package: creto\nVersion: 1\nArchitecture: %s\nMaintainer: none\nDescription: none\n' "$(dpkg --print-architecture)" >/tmp/p/DEBIAN/control
	(cd /tmp/p && md5sum usr/bin/creto >DEBIAN/md5sums)
	dpkg-deb -b /tmp/p /var/cache/creto/creto.deb >/dev/null
}
installed() { ` + d.asRoot(append(append([]string{d.pkg.setPath()}, d.pkg.check...), "if "+d.pkg.installed+`; then echo "$0: yes"; else echo "$0: no"; fi`)...) + ` "$1"; }
build first
echo FROM_FILE=file >` + bucketEnvFile + `
printf '[Service]\nEnvironment=ONE=1 "TWO=2 and 3"' >/etc/systemd/system/creto.service.d/aws.conf
echo s3://bucket | ` + d.checkBucketCommand() + `
echo "left:" /var/cache/creto/* "$(command -v creto)."
dpkg -i /var/cache/creto/creto.deb
installed same
build second
installed rebuilt
`
	share := t.TempDir()
	if err := os.WriteFile(filepath.Join(share, "main.sh"), []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := testhosts.Boot(t, testhosts.Config{Share: share, Script: "main.sh"}).Wait()
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"first cluster check-bucket s3://bucket file 1 2 and 3", "left: /var/cache/creto/creto.deb .", "same: yes", "rebuilt: no"} {
		if !strings.Contains(got, want) {
			t.Errorf("got\n%s\nwant %q", got, want)
		}
	}
}
