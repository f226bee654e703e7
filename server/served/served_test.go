package served

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/gateway"
)

// host is a node's directory with an inference gateway. test/control has the model for MCP servers.
type host struct {
	*testing.T
	*Selector
	dir     string
	list    upstream.List
	listErr error
	config  *gateway.Config
}

func newHost(t *testing.T) *host {
	h := &host{T: t, dir: t.TempDir()}
	h.Selector = New(Config{
		Type: upstream.Provider, File: filepath.Join(h.dir, "gateway.yaml"), Dir: filepath.Join(h.dir, "served"),
		Describe: gateway.DescribeFile, List: func() (upstream.List, error) { return h.list, h.listErr },
	})
	return h
}

func (h *host) check(err error) {
	h.Helper()
	if err != nil {
		h.Fatal(err)
	}
}

func (h *host) write(name, text string) {
	h.check(os.WriteFile(filepath.Join(h.dir, name), []byte(text), 0o600))
}

// configure writes gateway.yaml. Each entry is NAME@HOST, and has the key file NAME.key.
func (h *host) configure(entries ...string) {
	text := "deployments:\n"
	for _, entry := range entries {
		name, address, _ := strings.Cut(entry, "@")
		text += fmt.Sprintf("  - {name: %s, model: m, url: 'https://%s/v1', key_file: %[1]s.key}\n", name, address)
	}
	h.write("gateway.yaml", text)
}

func (h *host) name(entries ...string) {
	h.list = upstream.List{}
	for _, entry := range entries {
		name, address, _ := strings.Cut(entry, "@")
		h.list.Entries = append(h.list.Entries, upstream.Entry{Type: upstream.Provider, Name: name, Address: "https://" + address + "/v1"})
	}
}

// apply refuses a missing key, as a gateway does.
func (h *host) apply(path string) error {
	c, err := gateway.LoadNodeConfig(path, gateway.Node{Selected: true})
	if err != nil {
		return err
	}
	for _, d := range c.Deployments {
		if _, err := d.Key(); err != nil {
			return err
		}
	}
	h.config = c
	return nil
}

// want compares the deployments with some texts HOST=KEY. It reads the keys as a call does.
func (h *host) want(want ...string) {
	h.Helper()
	var got []string
	for _, d := range h.config.Deployments {
		key, _ := d.Key()
		got = append(got, strings.TrimSuffix(strings.TrimPrefix(d.URL, "https://"), "/v1")+"="+key)
	}
	if !slices.Equal(got, want) {
		h.Errorf("got %q, want %q", got, want)
	}
}

func (h *host) refreshTwice() {
	h.check(h.RefreshKeys())
	h.check(h.RefreshKeys())
}

func TestKeyStaysWithItsAddress(t *testing.T) {
	h := newHost(t)
	h.list.Open = true // before the upgrade
	h.configure("p@test")
	h.write("p.key", "one")
	h.check(h.Load(h.apply))
	h.want("test=one")

	h.name("p@test")
	h.write("p.key", "two") // on the host, without a reload
	h.refreshTwice()
	h.want("test=two")

	h.write("p.key", "live-key") // an update whose key arrives first
	h.check(h.RefreshKeys())
	h.configure("p@live")
	h.refreshTwice()
	h.want("test=two")
	h.check(h.Load(h.apply))
	h.refreshTwice()
	h.want("test=two")

	h.name("p@live")
	h.check(h.Follow(h.apply))
	h.want("live=live-key")
}

func TestRefusedEntryDoesNotKeepARemovedOne(t *testing.T) {
	h := newHost(t)
	h.configure("a@one", "b@two", "c@three")
	h.write("a.key", "a")
	h.write("b.key", "b")
	h.name("b@two", "a@one")
	h.check(h.Load(h.apply))
	h.want("one=a", "two=b")

	h.name("b@two", "c@three")
	if h.Follow(h.apply) == nil {
		t.Error("got no error for the missing key")
	}
	h.want("two=b")
	if got := h.Unserved(); !slices.Equal(got, []string{"c"}) {
		t.Errorf("got the unserved entries %q, want c", got)
	}
}

func TestUnreadableLedgerServesNothingAndKeepsTheCopies(t *testing.T) {
	h := newHost(t)
	h.name("p@test")
	for _, address := range []string{"test", "live"} {
		h.configure("p@" + address)
		h.write("p.key", address)
		h.check(h.Load(h.apply))
		h.listErr = errors.New("closed")
	}
	h.want()
	h.listErr = nil
	h.check(h.Follow(h.apply))
	h.want("test=test")
}

func TestFormerRelays(t *testing.T) {
	dir := t.TempDir()
	for i, start := range []struct {
		relay string
		want  map[string]int64
	}{
		{"a:25", map[string]int64{}},
		{"b:25", map[string]int64{"a:25": 2}},
		{"b:25", map[string]int64{"a:25": 2}},
		{"", map[string]int64{"a:25": 2, "b:25": 4}},
		{"a:25", map[string]int64{"b:25": 4}},
	} {
		got, err := FormerRelays(dir, start.relay, time.Unix(0, int64(i+1)))
		if diff := cmp.Diff(start.want, got); diff != "" || err != nil {
			t.Errorf("start %d: got %v (-want +got):\n%s", i+1, err, diff)
		}
	}
}

func TestOldNameIsServedUntilTheLedgerHasTheNewOne(t *testing.T) {
	h := newHost(t)
	h.name("old@one", "gone@two")
	h.configure("old@one", "gone@two")
	for _, name := range []string{"old", "gone", "new"} {
		h.write(name+".key", name)
	}
	h.check(h.Load(h.apply))
	h.configure("new@one")
	h.check(h.Load(h.apply))
	h.want("one=old")
	h.name("new@one")
	h.check(h.Follow(h.apply))
	h.want("one=new")
}

func TestNewHostCopiesTheOldEntry(t *testing.T) {
	old, joined := newHost(t), newHost(t)
	for h, address := range map[*host]string{old: "test", joined: "live"} {
		h.name("p@test")
		h.configure("p@" + address)
		h.write("p.key", address+"-key")
		h.check(h.Load(h.apply))
	}
	joined.want()
	missing := joined.Missing()
	if !slices.Equal(missing, joined.list.Entries) || len(old.Missing()) > 0 {
		t.Fatalf("got the missing entries %v and %v, want only the ledger's on the new host", missing, old.Missing())
	}
	own, _ := joined.Entries()
	if _, err := joined.Export(own[0]); err == nil {
		t.Error("a host gives away the key of an entry that it does not serve")
	}
	files, err := old.Export(missing[0])
	old.check(err)
	joined.check(joined.Import(missing[0], files))
	joined.check(joined.Follow(joined.apply))
	joined.want("test=test-key")
}
