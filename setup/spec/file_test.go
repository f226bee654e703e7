package spec

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

func TestLoadReportsEveryProblem(t *testing.T) {
	lane.Reads(t, "docs/guides/kubernetes.md", "deploy/helm")
	path := filepath.Join(t.TempDir(), "creto.yaml")
	if err := os.WriteFile(path, []byte(`url: https://10.0.0.1
hosts: [a, "a:7402"]
tls: {cert_file: missing.crt}
sign_in: {issuer: login}
admins: [ada, ada]
providers: [{name: p, url: "ftp://p"}]
teams:
  - {name: t, budget: 5000, supervision: strict}
node: {data_dir: /data}
mail: {smtp: relay, from: creto@example.org}
`), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := Load(path)
	for _, want := range []string{
		"line 1: url", "line 2: hosts: list one", "line 2: hosts[1]", "line 3: tls.cert_file", "line 3: tls.key_file", "line 4: sign_in.issuer",
		"line 4: sign_in.client_id", "line 5: admins[1]", "prices is missing", "line 6: providers[0]", "line 8: teams[0].group",
		"line 8: teams[0].budget", "line 8: teams[0].supervision", "line 9: node.data_dir", "line 10: mail: smtp",
	} {
		if err == nil || !strings.Contains(err.Error(), path+": "+want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestRequireBackups(t *testing.T) {
	for _, c := range []struct {
		host, backups string
		refused       bool
	}{
		{"10.0.0.1", "", true},
		{"10.0.0.1", "none", false},
		{"10.0.0.1", "s3://b?region=r", false},
		{"127.0.0.1", "", false},
	} {
		f := &File{Hosts: []string{c.host}, Backups: c.backups}
		if err := f.validateBackups(); err != nil || f.Backups == noBackups {
			t.Fatalf("%+v: got %v and the URL %q", c, err, f.Backups)
		}
		if err := f.RequireBackups(); (err != nil) != c.refused {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestAPIAddress(t *testing.T) {
	for _, c := range []struct {
		file File
		want string
	}{
		{File{URL: "https://c.example", TLS: &TLS{}, Hosts: []string{"10.0.0.1", "10.0.0.2"}}, ":443 :443"},
		{File{URL: "https://c.example:8443", TLS: &TLS{}, Hosts: []string{"127.0.0.1", "127.0.0.1:17400"}}, "127.0.0.1:8443 127.0.0.1:17404"},
		{File{URL: "https://c.example", Hosts: []string{"10.0.0.1", "fd00::2"}}, "10.0.0.1:7404 [fd00::2]:7404"},
		{File{URL: "http://localhost:8000", Hosts: []string{"127.0.0.1", "127.0.0.1:17400"}}, "127.0.0.1:8000 127.0.0.1:17404"},
	} {
		if got := c.file.APIAddress(0) + " " + c.file.APIAddress(1); got != c.want {
			t.Errorf("%s on %v: got %q, want %q", c.file.URL, c.file.Hosts, got, c.want)
		}
	}
}

func TestLoadRolesAndRetention(t *testing.T) {
	const signIn = "\nsign_in: {issuer: 'https://id.example.org', client_id: c}"
	load := func(lines string) (*File, error) {
		return Load(writeTestFile(t.TempDir(), "creto.yaml", lines+`
url: https://creto.example.org
hosts: [10.0.0.1]
admins: [ada]
prices: https://prices.example.org/list.json
providers: [{name: p, url: "https://models.example.org/v1"}]
`))
	}
	f, err := load("roles: {auditor: [audit, fin], finance: [fin]}\nretention: {usage: 800d, arguments: forever}" + signIn)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := fmt.Sprint(f.GroupRoles().Groups), "[{audit [auditor]} {fin [auditor finance]}]"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, want := f.Periods().String(), "usage 800d, approvals forever, activity forever, arguments forever"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	for lines, want := range map[string]string{
		"roles: {auditor: [audit]}":        "add sign_in",
		"roles: {billing: [fin]}" + signIn: "only auditor, finance and investigator",
		"roles: {finance: ['']}" + signIn:  "group",
		"retention: {prompts: 30d}":        "the classes are",
		"retention: {arguments: 0d}":       "write forever, or 1 to",
		"retention: {arguments: 90}":       "write forever, or 1 to",
		"retention: {arguments: 12h}":      "write forever, or 1 to",
	} {
		if _, err := load(lines); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "creto.yaml: line 1: ") {
			t.Errorf("%q: got %v, want %q with its line", lines, err, want)
		}
	}
}

// The file is also the chart's values, whose schema refuses unknown keys.
func TestChartAcceptsEveryKey(t *testing.T) {
	var schema struct{ Properties map[string]any }
	if err := json.Unmarshal(orPanic(os.ReadFile("../../deploy/helm/creto/values.schema.json")), &schema); err != nil {
		t.Fatal(err)
	}
	for field := range reflect.TypeFor[File]().Fields() {
		if key := field.Tag.Get("yaml"); key != "" && key != "-" && schema.Properties[key] == nil {
			t.Errorf("the chart's schema lacks %s", key)
		}
	}
}

func TestHostCannotBeAnOptionOrACommand(t *testing.T) {
	for _, host := range []string{"-oProxyCommand=x", "-F:7400", "a;b", "$(a)", "`a`", "a b", "a\nb", "root@a", "[fe80::1%a;b]:7400", "[a'b]:7400"} {
		if _, err := ParseHost(host); err == nil {
			t.Errorf("%q was accepted", host)
		}
	}
}
