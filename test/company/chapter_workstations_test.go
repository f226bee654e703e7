//go:build linux

package company

import (
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
)

// twoWorkstations: a second operator has a copy of the first one's directory. Neither can undo the other,
// or run at the same time.
func twoWorkstations(t *testing.T, c *company) {
	second := &operator{shell: c.newShell("second-operator", "CRETO_PASSPHRASE_FILE=passphrase")}
	copyFiles := func(from, to *operator, names ...string) {
		for _, name := range names {
			to.write(t, name, readFile(t, from.path(name)))
		}
	}
	entries, err := os.ReadDir(c.operator.home)
	expect.NoError(t, err)
	for _, entry := range entries {
		if entry.Type().IsRegular() {
			copyFiles(c.operator, second, entry.Name())
		}
	}
	wantRefusal := func(o *operator, parts ...string) {
		t.Helper()
		r := o.try(t, "setup", "creto.yaml", "--yes")
		if r.code != 1 {
			t.Fatalf("want exit code 1:\n%s", r)
		}
		wantText(t, r.stderr, parts...)
	}

	// The first replaces a secret. The hosts wait for their reload, so that run cannot end meanwhile.
	c.directory.token = strings.ToLower(c.directory.token)
	c.operator.write(t, "scim.token", c.directory.token)
	overlapped := false
	c.setupOverSSH(t, func() {
		for _, h := range c.hosts {
			if _, err := os.Stat(h.path("reload")); err == nil && !overlapped {
				overlapped = true
				wantRefusal(second, "setup is running", c.operator.home, "--unlock")
			}
		}
	})
	if !overlapped {
		t.Error("the second operator did not run during the first one's run")
	}

	// The second changes a budget, and still has the old secret.
	second.edit(t, "budget: 5000USD/month", "budget: 5001USD/month")
	wantRefusal(second, "sign_in.scim_token_file", "--overwrite")
	copyFiles(c.operator, second, "creto.state") // as version control would
	wantRefusal(second, "sign_in.scim_token_file")
	copyFiles(c.operator, second, "scim.token")
	wantText(t, second.creto(t, "setup", "creto.yaml", "--yes"), "5001")

	wantRefusal(c.operator, "teams."+c.teams[0], second.home)
	wantText(t, c.operator.creto(t, "setup", "creto.yaml", "--yes", "--overwrite"), "--overwrite replaces", "5000")

	// An admin from the console is in nobody's file.
	extra := c.invite(t, "second-admin", "tenant-admin")
	output := c.operator.creto(t, "setup", "creto.yaml")
	id := find(t, output, extra.name+`.* is a tenant admin, but creto.yaml does not list them. Add (\w+) `)
	held := c.admin.browser.Get(t, c.console("/people/"+id)).Field(t, "held")
	c.admin.browser.Confirm(t, c.console("/people/"+id+"/roles"), url.Values{"role": {"member"}, "held": {held}})
}
