package control

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/oversight/mcpgateway"
	"github.com/creto-systems/creto/server/served"
	"github.com/creto-systems/creto/test/lane"
)

// site is a company with a set-up file and one host. The ledger and the host get the file's MCP
// servers at different times, and the host runs the node's own selector.
type site struct {
	*company
	dir      string
	selector *served.Selector
	serving  map[string]hostEntry // what the gateway was last given

	file, onHost map[string]hostEntry

	// The oracle's state.
	named map[string]hostEntry // what the ledger has accepted, without keys
	keys  map[[2]string]string // the newest key that the host must still have, by name and address
	rows  []string             // the sentences that the record must have

	guarded map[string]string // the last name that needed a second person, by address without its query

	ignoresLedger bool // a fault: the host serves its file
}

type hostEntry struct {
	address, key string
	secondPerson bool
}

type siteAction struct {
	name   string
	weight int
	do     func(*site, step) (done bool)
	kinds  []string // of the events that it is the generator of
}

func asSite(do func(*company, step) bool) func(*site, step) bool {
	return func(s *site, next step) bool { return do(s.company, next) }
}

var siteActions = []siteAction{
	{"add or move a server", 6, (*site).setServer, nil},
	{"remove a server", 1, (*site).removeServer, nil},
	{"change a server's approval", 3, (*site).toggleApproval, nil},
	{"replace a key", 2, (*site).replaceKey, nil},
	{"run setup", 8, (*site).runSetup, []string{upstream.KindSet, upstream.KindRemove}},
	{"update the host", 6, (*site).updateHost, nil},
	{"restart the node", 2, (*site).restart, nil},
	{"confirm later", 3, asSite((*company).confirmLater), nil},
	{"switch the rule", 1, asSite(byAdmin((*company).switchRule)), nil},
	{startWithRule, 0, asSite((*company).startWithRule), nil},
}

var (
	serverNames     = []string{"payments", "wiki"}
	serverAddresses = []string{"https://test.example.com/mcp", "https://live.example.com/mcp", "https://live.example.com/mcp?env=eu"}
)

func (s *site) newKey(address string) string { return address + "#" + s.newID().String() }

func (s *site) setServer(next step) bool {
	name, address := pick(serverNames, next.a), pick(serverAddresses, next.b)
	s.file[name] = hostEntry{address, s.newKey(address), next.c%2 == 0}
	return s.tell("write %s at %s in the file", name, address)
}

// editServer changes an entry of the file, if it has one.
func (s *site) editServer(next step, text string, change func(name string, e hostEntry)) bool {
	name := pick(serverNames, next.a)
	e, ok := s.file[name]
	if ok {
		change(name, e)
	}
	return ok && s.tell(text, name)
}

func (s *site) removeServer(next step) bool {
	return s.editServer(next, "remove %s from the file", func(name string, _ hostEntry) { delete(s.file, name) })
}

func (s *site) toggleApproval(next step) bool {
	return s.editServer(next, "change the approval of %s", func(name string, e hostEntry) { s.file[name] = hostEntry{e.address, e.key, !e.secondPerson} })
}

func (s *site) replaceKey(next step) bool {
	return s.editServer(next, "replace the key of %s", func(name string, e hostEntry) {
		s.file[name] = hostEntry{e.address, s.newKey(e.address), e.secondPerson}
	})
}

// runSetup removes entries with the authority's key, and has an admin send the other changes.
func (s *site) runSetup(next step) bool {
	for _, name := range slices.Sorted(maps.Keys(s.named)) {
		if _, listed := s.file[name]; !listed {
			s.require(s.p.Authority, upstream.KindRemove, &upstream.RemoveBody{Type: upstream.MCPServer, Name: name})
			delete(s.named, name)
			s.rows = append(s.rows, "removed the MCP server "+name)
			s.seen["removal"]++
		}
	}
	return byAdmin(func(*company, sender, step) (_ string, edits []edit) {
		for _, name := range slices.Sorted(maps.Keys(s.file)) {
			old, e := s.named[name], s.file[name]
			if e.key = ""; e == old {
				continue
			}
			edits = append(edits, edit{
				kind: upstream.KindSet, need: oneAdminIf(e.address == old.address && e.secondPerson),
				body: &upstream.Entry{Type: upstream.MCPServer, Name: name, Address: e.address, SecondPerson: e.secondPerson},
				effect: func(ledger.EventResult) {
					s.named[name] = e
					approval := map[bool]string{true: "a second person for each call", false: "approvals left to the policy"}[e.secondPerson]
					if endpoint, _, _ := strings.Cut(e.address, "?"); e.secondPerson {
						s.guarded[endpoint] = name
					} else if s.guarded[endpoint] != "" {
						approval += ", although that address has needed a second person under the name " + s.guarded[endpoint]
					}
					s.rows = append(s.rows, fmt.Sprintf("set the MCP server %s to %s, with %s", name, e.address, approval))
				},
			})
		}
		return "apply the file's servers", edits
	})(s.company, next)
}

// updateHost writes the files as setup does: a key file keeps its name when the address changes.
func (s *site) updateHost(step) bool {
	s.onHost = maps.Clone(s.file)
	var entries []string
	for _, name := range slices.Sorted(maps.Keys(s.file)) {
		e := s.file[name]
		must(0, os.WriteFile(filepath.Join(s.dir, name+".key"), []byte(e.key), 0o600))
		entries = append(entries, fmt.Sprintf("{name: %s, url: %q, key_file: %[1]s.key}", name, e.address))
		s.keys[[2]string{name, e.address}] = e.key
	}
	must(0, os.WriteFile(filepath.Join(s.dir, "mcp.yaml"), []byte("servers: ["+strings.Join(entries, ", ")+"]"), 0o600))
	must(0, s.selector.Load(s.apply))
	return s.tell("update the host")
}

func (s *site) newSelector() {
	s.selector = served.New(served.Config{
		Type: upstream.MCPServer, File: filepath.Join(s.dir, "mcp.yaml"), Dir: filepath.Join(s.dir, "served"), Describe: mcpgateway.DescribeFile,
		List: func() (list upstream.List, _ error) {
			s.p.WithView(s.p.Tenant, func(v ledger.View) { list = upstream.Read(v, upstream.MCPServer) })
			list.Open = list.Open || s.ignoresLedger
			return list, nil
		},
	})
}

func (s *site) restart(step) bool {
	s.newSelector()
	must(0, s.selector.Load(s.apply))
	return s.tell("restart the node")
}

// apply takes the gateway's place.
func (s *site) apply(path string) error {
	s.serving = map[string]hostEntry{}
	for _, server := range must(mcpgateway.LoadNodeConfig(path)).Servers {
		s.serving[server.Name] = hostEntry{address: server.URL, key: string(must(os.ReadFile(filepath.Join(filepath.Dir(path), server.KeyFile))))}
	}
	return nil
}

// isRenamed reports whether the host has a name that the ledger lacks for the address of one that it has.
func (s *site) isRenamed(old string) bool {
	for name, e := range s.onHost {
		if _, named := s.named[name]; !named && e.address == s.named[old].address {
			return true
		}
	}
	return false
}

// compareServed requires each server that both the host and the ledger have, at the ledger's address and
// with that address's own key, and no other. The host must have forgotten the keys that neither names.
func (s *site) compareServed() {
	must(0, s.selector.Follow(s.apply))
	maps.DeleteFunc(s.keys, func(at [2]string, _ string) bool {
		own, listed := s.onHost[at[0]]
		return !listed && !s.isRenamed(at[0]) || at[1] != own.address && at[1] != s.named[at[0]].address
	})
	for _, name := range serverNames {
		var want hostEntry
		if key, ok := s.keys[[2]string{name, s.named[name].address}]; ok {
			want = hostEntry{address: s.named[name].address, key: key}
		}
		switch got, own := s.serving[name], s.onHost[name]; {
		case got.address != "" && got.address != s.named[name].address:
			s.report(differ("served without the ledger", "%s is served at %s", name, got.address))
		case got != want:
			s.report(differ("wrong entry", "%s: got %v, want %v", name, got, want))
		case want.address != "" && want.address != own.address:
			s.seen["old entry served"]++
		case want.address == "" && own.address != "":
			s.seen["entry not served"]++
		}
	}
	if copies := must(filepath.Glob(filepath.Join(s.dir, "served", "*", "key_file"))); len(copies) != len(s.keys) {
		s.report(differ("wrong copies", "the host has %d keys, want %d", len(copies), len(s.keys)))
	}
}

func playSite(t *testing.T, steps []step, ignoresLedger bool) (played result) {
	played.steps = steps
	cleanups := &cleaner{TB: t}
	defer cleanups.run()
	s := &site{
		company: newCompany(newProduct(cleanups, level.Supported), fault{}), dir: t.TempDir(), ignoresLedger: ignoresLedger,
		file: map[string]hostEntry{}, named: map[string]hostEntry{}, keys: map[[2]string]string{}, guarded: map[string]string{},
	}
	defer func() { played.end(s.run, recover()) }()
	s.newSelector()
	s.updateHost(step{})
	for _, next := range steps {
		s.p.Advance(time.Second)
		if siteActions[slices.IndexFunc(siteActions, func(a siteAction) bool { return a.name == next.action })].do(s, next) {
			s.seen[next.action]++
		}
		s.compareServed()
	}
	s.p.Advance(time.Second)
	var rows []string
	for _, r := range s.p.record(0, s.p.Now).changes {
		if slices.Contains(upstream.KindNames, r["kind"]) {
			rows = append(rows, r["change"])
		}
	}
	if !slices.Equal(rows, s.rows) {
		s.report(differ("wrong changes", "got %q, want %q", rows, s.rows))
	}
	return played
}

// generateSite returns a seed's steps. Three sequences in four start with the rule on.
func generateSite(seed uint64) (steps []step) {
	var names []string
	for _, a := range siteActions {
		names = append(names, slices.Repeat([]string{a.name}, a.weight)...)
	}
	steps = draw(rand.New(rand.NewPCG(seed, 101)), names)
	if seed%4 != 0 {
		steps[0] = step{action: startWithRule}
	}
	return steps
}

const siteSeeds = 12

// TestHostServesOnlyWhatTheLedgerHas changes the file, the ledger and the host in any order.
func TestHostServesOnlyWhatTheLedgerHas(t *testing.T) {
	lane.Volume(t)
	wanted := []string{
		"removal", "old entry served", "entry not served", "accepted " + withDeferred,
		outcomeOf(upstream.KindSet, 0), outcomeOf(upstream.KindSet, 1), outcomeOf(upstream.KindSet, 2),
	}
	for _, a := range siteActions {
		wanted = append(wanted, a.name)
	}
	explore(t, siteSeeds, generateSite, wanted, func(steps []step) result { return playSite(t, steps, false) })
}

func TestSiteModelFindsAHostThatServesItsFile(t *testing.T) {
	lane.Volume(t)
	find(t, siteSeeds, generateSite, "served without the ledger", func(steps []step) result { return playSite(t, steps, true) })
}
