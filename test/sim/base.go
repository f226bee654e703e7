package sim

import (
	"crypto/ed25519"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/ledger/verify"
	mkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	okind "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/server/domains"
	"github.com/creto-systems/creto/test/invariants"
)

// size is the number of nodes.
const size = 3

// The tenant's accounts: pools have one limit for ever and long leases, so that what clients see of each is one short history.
const (
	pools     = 3
	poolLimit = 400
	meterName = "tok"
	approvals = 2 // of the humans, for a request
)

// base is what every run begins with: keys, and the commands that make a tenant with people, agents, accounts and a policy. It
// is made once for all runs of a test process.
type base struct {
	ledger   nhi.Digest
	nodes    [size]founder
	logKey   ed25519.PrivateKey
	tenant   nhi.ID
	admin    *ledgertest.Identity
	owner    *ledgertest.Identity // the tenant's authority
	agents   []actor
	humans   []*ledgertest.Identity
	pools    [pools]nhi.ID
	leases   nhi.ID // account with leases of seconds
	funds    nhi.ID // account that claims reserve from
	commands [][]byte
	gateway  *gateway
	kek      keyring.KEK

	// publishers are members with their keys parsed, which takes longer than all else that is asked of them.
	publishers sync.Map
	spares     sync.Map // by name
}

// spare is the n-th node that is added to a cluster.
func (b *base) spare(tb testing.TB, n int) founder {
	name := fmt.Sprintf("spare %d", n)
	if f, ok := b.spares.Load(name); ok {
		return f.(founder)
	}
	f := newFounder(tb, name, b.logKey)
	b.spares.Store(name, f)
	return f
}

// node returns a node that there is or was.
func (b *base) node(id nhi.ID) (f founder, ok bool) {
	for _, n := range b.nodes {
		if n.id == id {
			return n, true
		}
	}
	b.spares.Range(func(_, x any) bool {
		f = x.(founder)
		ok = f.id == id
		return !ok
	})
	return f, ok
}

// newFounder makes a node's keys from its name.
func newFounder(tb testing.TB, name string, logKey ed25519.PrivateKey) founder {
	n := founder{key: ledgertest.NewIdentity(tb, "node "+name, registry.Node)}
	n.id = n.key.ID
	n.keys = publish.Keys{Log: logKey, Ed: ed25519.NewKeyFromSeed(ledgertest.Seed("ed " + name)[:32])}
	var err error
	if n.keys.PQ, err = nhi.NewMLDSA44(ledgertest.Seed("pq " + name)[:32]); err != nil {
		tb.Fatal(err)
	}
	return n
}

// publisher returns a member as the publisher sees it.
func (b *base) publisher(m ledger.Member) (publish.Node, error) {
	key := string(m.ID[:]) + string(m.Ed) + string(m.PQ)
	if n, ok := b.publishers.Load(key); ok {
		return n.(publish.Node), nil
	}
	n, err := publish.NewNode(ledgertest.Cluster, m.ID, m.Ed, m.PQ)
	if err == nil {
		b.publishers.Store(key, n)
	}
	return n, err
}

// founder is a node with its keys.
type founder struct {
	id   nhi.ID
	key  *ledgertest.Identity
	keys publish.Keys
}

// actor is an agent and the link it acts under.
type actor struct {
	*ledgertest.Identity
	link nhi.LinkID
}

var shared struct {
	sync.Once
	base *base
}

// newBase returns the one base of this process.
func newBase(tb testing.TB) *base {
	shared.Do(func() { shared.base = buildBase(tb) })
	if shared.base == nil {
		tb.Fatal("what every run begins with could not be made")
	}
	return shared.base
}

// buildBase runs the commands on a ledger of its own, which it throws away.
func buildBase(tb testing.TB) *base {
	cfg := invariants.LedgerConfig("")
	f := ledgertest.NewWith(tb, ledgertest.Options{
		Empty: true, Kinds: domains.New().Kinds(), Config: func(c *ledger.Config) { c.Tree = cfg.Tree },
	})
	b := &base{logKey: ed25519.NewKeyFromSeed(ledgertest.Seed("log key")[:32])}
	f.Admin = ledgertest.NewIdentity(tb, "admin", registry.Admin)
	b.admin = f.Admin
	must := func(err error) {
		if err != nil {
			tb.Fatal(err)
		}
	}
	vkey, err := verify.NewVKey(verify.SpineOrigin(ledgertest.Cluster), verify.KeyEd25519, b.logKey.Public().(ed25519.PublicKey))
	must(err)
	g := &ledger.Genesis{
		V: 1, Cluster: ledgertest.Cluster, Cell: 1, TrustDomain: "creto.test", Threshold: 1, LogKey: vkey.String(), Created: f.Now,
		Admins: []ledger.GenesisAdmin{{ID: f.Admin.ID, Suite: f.Admin.Key.Public().Suite(), Public: f.Admin.Key.Public().Bytes()}},
	}
	for i := range b.nodes {
		b.nodes[i] = newFounder(tb, string(rune('a'+i)), b.logKey)
	}
	slices.SortFunc(b.nodes[:], func(x, y founder) int { return slices.Compare(x.id[:], y.id[:]) })
	for i, n := range b.nodes {
		pk := n.key.Key.Public()
		g.Nodes = append(g.Nodes, ledger.GenesisNode{
			ID: n.id, Suite: pk.Suite(), Public: pk.Bytes(), Ed: n.keys.Ed.Public().(ed25519.PublicKey), PQ: n.keys.PQ.Public(),
			Address: "127.0.0.1:" + string(rune('1'+i)) + "000",
		})
	}
	raw, err := g.Encode()
	must(err)
	f.Genesis, f.LedgerID, b.ledger = g, ledger.LedgerID(raw), ledger.LedgerID(raw)
	f.Apply(&ledger.Command{Type: ledger.CommandGenesis, Genesis: raw, Active: ledger.SupportedLevel})
	f.Tenant, f.Slot = ledgertest.ID("tenant"), 1
	b.tenant = f.Tenant
	f.Authority = f.CreateTenant(f.Tenant, "authority", ledgertest.ReadToken)
	b.owner = f.Authority
	alice := f.Register("alice", registry.Human)
	for _, name := range []string{"bob", "carol", "dave"} {
		b.humans = append(b.humans, f.Register(name, registry.Human))
	}
	for _, name := range []string{"agent 1", "agent 2"} {
		a := f.Register(name, registry.Agent)
		b.agents = append(b.agents, actor{a, f.Delegate(nil, alice, a, nil).ID})
	}
	account := func(name string, limit uint64) nhi.ID {
		id := ledgertest.ID(name)
		f.Accepted(f.Submit(f.Event(f.Authority, mkind.Account, mkind.AccountBody{ID: id, Type: "team"}))...)
		f.Accepted(f.Submit(f.Event(f.Authority, mkind.Set, mkind.QuotaBody{
			Account: id, Meter: meterName, Period: mkind.Total, Limit: limit, Mode: mkind.Block,
		}))...)
		return id
	}
	for i := range b.pools {
		b.pools[i] = account("pool "+string(rune('0'+i)), poolLimit)
	}
	b.leases = account("leases", 2000)
	b.funds = account("funds", 5000)
	eligible := make([]nhi.ID, len(b.humans))
	for i, h := range b.humans {
		eligible[i] = h.ID
	}
	slices.SortFunc(eligible, func(x, y nhi.ID) int { return slices.Compare(x[:], y[:]) })
	chain := func(name string, timeout time.Duration) okind.Chain {
		return okind.Chain{Name: name, Steps: []okind.Step{{Eligible: eligible, Approve: approvals, Deny: 1, Timeout: int64(timeout)}}}
	}
	chains, err := okind.EncodeChains([]okind.Chain{chain("patient", 20*24*time.Hour), chain("quick", 8*time.Second)})
	must(err)
	f.Accepted(f.Submit(f.Event(f.Authority, okind.Publish, &okind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);`,
		Soft: `@id("pay") @oversight("patient") forbid (principal, action == Action::"pay", resource);
@id("rush") @oversight("quick") forbid (principal, action == Action::"rush", resource);`,
		Chains: chains,
	}))...)
	for _, e := range f.Entries {
		b.commands = append(b.commands, e.Data)
	}
	b.gateway = buildGateway(f, b.agents[0], alice)
	b.kek, err = keyring.NewFileKEK(make([]byte, 32), ledgertest.Random("kek"))
	must(err)
	return b
}
