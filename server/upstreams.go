package server

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/mcpgateway"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/served"
)

const (
	// followInterval is how long a gateway can take to follow the node's copy of the ledger.
	followInterval = 100 * time.Millisecond
	refreshTicks   = int(time.Second / followInterval)
	recordInterval = 500 * time.Millisecond
	recordTimeout  = 10 * time.Second
	recordPause    = 5 * time.Second // after a failure
)

// Upstreams connects a node's gateways with the ledger's lists of providers and MCP servers. It
// outlives the node's restarts within the process.
type Upstreams struct {
	// Providers is nil without an inference gateway.
	Providers *served.Selector

	servers *served.Selector // nil without an MCP gateway
	lists   []*upstreamList
	ledger  atomic.Pointer[ledger.Log]
}

// upstreamList is one of the ledger's lists that the node records.
type upstreamList struct {
	tenant    nhi.ID
	entryType string
	selector  *served.Selector // nil if a node from setup has no such entries
	recorded  int              // the selector's number of loads at the last record; owned by upstreamHost.record
}

// NewUpstreams returns the value of Options.Upstreams. describe is served.Config.Describe for providers.
func NewUpstreams(cfg *datadir.Config, describe func(path string) ([]upstream.Entry, error)) *Upstreams {
	u, fromSetup := new(Upstreams), cfg.FromSetup()
	add := func(tenant nhi.ID, c served.Config, ownedBySetup bool) *served.Selector {
		l := &upstreamList{tenant: tenant, entryType: c.Type}
		c.List = func() (upstream.List, error) {
			list, _, err := u.read(l)
			return list, err
		}
		if ownedBySetup {
			c.Dir = cfg.Path(datadir.ServedDir)
		}
		l.selector, u.lists = served.New(c), append(u.lists, l)
		return l.selector
	}
	if c := cfg.Inference; c.Enabled() {
		u.Providers = add(c.Tenant, served.Config{Type: upstream.Provider, File: cfg.Path(c.Config), Describe: describe}, fromSetup)
	}
	inSetupTenant := fromSetup && cfg.MCP.Enabled() && cfg.MCP.Tenant == cfg.Inference.Tenant
	if c := cfg.MCP; c.Enabled() {
		file := served.Config{Type: upstream.MCPServer, File: cfg.Path(c.Config), Describe: mcpgateway.DescribeFile}
		u.servers = add(c.Tenant, file, inSetupTenant && file.File == cfg.Path(datadir.MCPConfigFile))
	}
	if fromSetup && !inSetupTenant { // or the first server that it gets would count as served before the upgrade
		u.lists = append(u.lists, &upstreamList{tenant: cfg.Inference.Tenant, entryType: upstream.MCPServer})
	}
	return u
}

// read returns a list from the node's own state, and the active feature level.
func (u *Upstreams) read(l *upstreamList) (list upstream.List, active uint32, _ error) {
	log := u.ledger.Load()
	if log == nil {
		return list, 0, ledger.ErrNoLedger
	}
	snap, err := log.Read()
	if err != nil {
		return list, 0, err
	}
	defer snap.Close()
	tenant, err := snap.Tenant(l.tenant)
	if err != nil {
		return list, 0, err
	}
	v, err := snap.View(tenant)
	if err != nil {
		return list, 0, err
	}
	err = ledger.Guard(func() error {
		list, active = upstream.Read(v, l.entryType), v.Active()
		return nil
	})
	return list, active, err
}

// upstreamHost runs a node's Upstreams, which can be nil.
type upstreamHost struct{ s *Server }

// follower is an [InferenceGateway] that can follow the ledger's list of providers.
type follower interface {
	Follow(ctx context.Context) error
}

func (h upstreamHost) open() {
	if u := h.s.opt.Upstreams; u != nil {
		u.ledger.Store(h.s.ledger)
	}
}

// loadMCP reads the MCP gateway's file.
func (h upstreamHost) loadMCP(g *mcpgateway.Gateway) error {
	u, apply := h.s.opt.Upstreams, applyToMCP(g)
	if u == nil {
		return apply(h.s.cfg.Path(h.s.cfg.MCP.Config))
	}
	applied := false
	err := u.servers.Load(func(path string) error {
		applied = true
		return apply(path)
	})
	if !applied { // the gateway logs the error, and keeps it for the node's status
		return g.Reload(func() (*mcpgateway.Config, error) { return nil, err })
	}
	return err
}

func applyToMCP(g *mcpgateway.Gateway) served.Apply {
	return func(path string) error {
		return g.Reload(func() (*mcpgateway.Config, error) { return mcpgateway.LoadNodeConfig(path) })
	}
}

// follow gives the gateways the entries that the ledger names, and the keys that were replaced on the host.
func (h upstreamHost) follow(ctx context.Context) error {
	s, u := h.s, h.s.opt.Upstreams
	if u == nil {
		return nil
	}
	var logged string
	var applied uint64
	for tick := 0; ctxtime.Sleep(ctx, followInterval) == nil; tick++ {
		refresh, last := tick%refreshTicks == 0, applied
		if applied = s.ledger.AppliedIndex(); applied == last && !refresh {
			continue
		}
		var err error
		if g, ok := s.opt.Inference.(follower); ok {
			err = g.Follow(ctx)
		}
		if g := (mcpHost{s}).gateway(); g != nil {
			err = errors.Join(err, u.servers.Follow(applyToMCP(g)))
		}
		for _, l := range u.lists {
			if refresh && l.selector != nil {
				err = errors.Join(err, l.selector.RefreshKeys())
			}
		}
		if err != nil && err.Error() != logged {
			logged = err.Error()
			s.log.Error("cannot serve the ledger's providers and MCP servers; run `creto setup`", "err", err)
		}
	}
	return ctx.Err()
}

// record writes to the ledger what the node serves: once after the upgrade for a node from setup, and
// for any other node after each load of its files that differs from the ledger.
func (h upstreamHost) record(ctx context.Context) error {
	u := h.s.opt.Upstreams
	if u == nil {
		return nil
	}
	for pause := recordInterval; ctxtime.Sleep(ctx, pause) == nil; {
		pause = recordInterval
		for _, l := range u.lists {
			if err := h.recordList(ctx, l); err != nil && ctx.Err() == nil {
				pause = recordPause
				h.s.log.Warn("cannot record what the node serves; retrying", "type", l.entryType, "err", err)
			}
		}
	}
	return ctx.Err()
}

func (h upstreamHost) recordList(ctx context.Context, l *upstreamList) error {
	body, loads := &upstream.RecordBody{Type: l.entryType, Upgrade: true}, 1
	if l.selector != nil {
		body.Entries, loads = l.selector.Entries()
		body.Upgrade = l.selector.Selects()
	}
	if loads == l.recorded || h.s.raft.State().Leader.ID == "" {
		return nil
	}
	list, active, err := h.s.opt.Upstreams.read(l)
	if err != nil || active < level.Upstreams { // the tenant or the level can come later
		return nil
	}
	if list.Open || !body.Upgrade && !list.Matches(body.Entries) {
		raw, err := body.Encode()
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, recordTimeout)
		defer cancel()
		r, err := h.s.submitAsNode(ctx, l.tenant, upstream.KindRecord, raw, nil)
		if err != nil {
			return err
		}
		if err := approvalapi.ResultError(r); err != nil && r.Outcome != verify.OutcomeConflict { // another node was first
			return err
		}
	}
	l.recorded = loads
	return nil
}

// addStatus reports the entries that the ledger names, but that this node cannot serve.
func (h upstreamHost) addStatus(st *cretov1.GatewayStatus, entryType string) {
	u := h.s.opt.Upstreams
	if u == nil {
		return
	}
	for _, l := range u.lists {
		if l.entryType != entryType || l.selector == nil {
			continue
		}
		for _, name := range l.selector.Unserved() {
			if st.FailingDeployments == nil {
				st.FailingDeployments = map[string]string{}
			}
			st.FailingDeployments[name] = "a node lacks the settings or the key for the address that the ledger has for this " +
				upstream.Noun(entryType) + "; run `creto setup`"
		}
	}
}

// formerRelays returns notify.Dialer.FormerRelays.
func (h upstreamHost) formerRelays() map[string]int64 {
	s := h.s
	if s.opt.Upstreams == nil || !s.cfg.FromSetup() {
		return nil
	}
	former, err := served.FormerRelays(s.cfg.Path(datadir.ServedDir), s.cfg.Channels.SMTPRelay, s.clock.Now())
	if err != nil {
		s.log.Warn("cannot keep the previous mail relay", "err", err)
	}
	return former
}
