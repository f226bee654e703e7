package sandbox

import (
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/eventbody"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/sandbox/kind"
)

// Session is the state of a long-lived sandbox beyond that of its claim. The claim's deadline is
// the end of the wait for a binding, and afterwards the end of the lease. Times are nanoseconds.
type Session struct {
	Template  Template       `cbor:"1,keyasint"` // as it was at the creation
	Resources kind.Resources `cbor:"2,keyasint"`
	Network   kind.Network   `cbor:"3,keyasint"`
	Secrets   []string       `cbor:"4,keyasint,omitempty"`
	Idle      int64          `cbor:"5,keyasint,omitempty"`
	Timeout   int64          `cbor:"6,keyasint"`
	Token     nhi.Digest     `cbor:"7,keyasint,omitzero"` // that created it; zero if a key did
	Created   int64          `cbor:"8,keyasint"`

	Receipt uint64 `cbor:"9,keyasint,omitempty"` // index of the binding; 0 until then
	Warm    bool   `cbor:"10,keyasint,omitempty"`
	Started int64  `cbor:"11,keyasint,omitempty"`
	Expires int64  `cbor:"12,keyasint,omitempty"`
	Lease   int64  `cbor:"13,keyasint,omitempty"`

	Samples uint64        `cbor:"14,keyasint,omitempty"`
	Sampled int64         `cbor:"15,keyasint,omitempty"` // time of the last sample, or of the binding
	Used    kind.Counters `cbor:"16,keyasint,omitzero"`
	Denials uint64        `cbor:"17,keyasint,omitempty"`

	End        kind.End `cbor:"18,keyasint,omitempty"` // set as soon as the session must end
	Ended      int64    `cbor:"19,keyasint,omitempty"`
	Unmeasured int64    `cbor:"20,keyasint,omitempty"` // the most that it ran after its last sample

	Run bool `cbor:"21,keyasint,omitempty"` // the ledger counts its calls and actions
	// StoppedBy is the person of the sandbox.stop that ended the run, or zero.
	StoppedBy nhi.ID `cbor:"22,keyasint,omitzero"`
	// Saving is the time of a run's first sample after End was set, from level.FinalSaves on.
	Saving int64 `cbor:"23,keyasint,omitempty"`
}

// SessionConfig is what sessions need from other domains. Its functions are called in Apply and
// follow the rules of a ledger.Handler.
type SessionConfig struct {
	// Spend charges usage if every quota has room for it, and otherwise refuses.
	Spend func(v ledger.View, at ledger.Stamp, c Charge) ledger.Decision
	// Stopped reports whether a kill switch covers the tenant or one of the identities.
	Stopped func(v ledger.View, members []nhi.ID) bool
	// Shortfall describes the detail of a refusal by Spend. The text is stored as the reason for the end.
	Shortfall func(detail []byte) string
}

// WithSessions returns s with the quotas and kill switches of sessions connected.
func (s *Sandbox) WithSessions(cfg SessionConfig) *Sandbox {
	s.sessions = cfg
	return s
}

func (s *Sandbox) sessionKinds() []ledger.Kind {
	kinds := []ledger.Kind{
		{Name: kind.SetTemplate, Class: ledger.Ask, Tokens: true, Open: templateInUse, Check: eventbody.Check(kind.DecodeTemplateBody), Hold: holdTemplate},
		{Name: kind.RemoveTemplate, Class: ledger.Ask, Tokens: true, Check: eventbody.Check(kind.DecodeRemoveTemplateBody)},
		{Name: kind.Offer, Class: ledger.Ask, Nodes: true, Check: eventbody.Check(kind.DecodeOfferBody)},
		{Name: kind.Create, Right: ledger.WorkRight(), Class: ledger.Ask, Tokens: true, Cedar: true, Open: open, Check: eventbody.Check(kind.DecodeCreateBody)},
		{Name: kind.Extend, Right: ledger.WorkRight(), Class: ledger.Ask, Tokens: true, Cedar: true, Check: eventbody.Check(kind.DecodeExtendBody)},
		{Name: kind.Kill, Class: ledger.Ask, Tokens: true, Check: eventbody.Check(kind.DecodeKillBody)},
		{Name: kind.Bind, Class: ledger.Ask, Nodes: true, Object: registry.ClassAttest, Open: receiptInUse, Check: eventbody.Check(kind.DecodeBindBody), Hold: holdBind},
		{Name: kind.Sample, Class: ledger.Ask, Nodes: true, Check: eventbody.Check(kind.DecodeSampleBody), Hold: holdSample},
	}
	for i := range kinds {
		kinds[i].Since, kinds[i].Handler = level.Sessions, s
	}
	return kinds
}

// decideCreate gives a new session to a node that has room, or queues it.
func (s *Sandbox) decideCreate(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeCreateBody(ev.Body)
	if err != nil {
		return refuseBody(err)
	}
	t, ok := GetTemplate(v, b.Template)
	if !ok {
		return refuseNoTemplate(b.Template)
	}
	resources, class := b.Resources.Or(t.Body.Resources), max(b.Class, t.Body.Class)
	if err := resources.Check(); err != nil {
		return refuseBody(err)
	}
	if most := t.Body.Resources; !resources.Within(most) {
		return refuse(verify.OutcomeInvalid, fmt.Sprintf(
			"template %q allows at most %d millicores, %d MiB of memory, %d processes and %d MiB of disk; lower the limits or change the template",
			b.Template, most.CPU, most.Memory>>20, most.Processes, most.Disk>>20))
	}
	if class == kind.Confidential && len(t.Body.VerifierKey) == 0 {
		return refuse(verify.OutcomeUnsupported, "confidential isolation needs a template with a verifier key")
	}
	accepted := func(c kind.Class) bool {
		return slices.ContainsFunc(Nodes(v), func(n NodeInfo) bool { return n.Accepts(c) })
	}
	if !accepted(class) && accepted(kind.Container) {
		return refuse(verify.OutcomeUnsupported, fmt.Sprintf("no sandbox node offers isolation %s or stronger; run creto sandbox doctor on the nodes", class))
	}
	session := &Session{Template: *t, Resources: resources, Network: b.Network, Secrets: b.Secrets, Idle: b.Idle, Timeout: b.Timeout, Created: at.Time}
	session.Run = v.Active() >= level.Runs && kind.IsRun(b.Secrets)
	if t.Budget.Max != "" && !session.Run && slices.Contains(b.Secrets, kind.InferenceSecret) {
		return refuse(verify.OutcomeInvalid, fmt.Sprintf(
			"template %q has a max_budget, so only its runs can call models; use creto run --sandbox, or another template", b.Template))
	}
	if ev.Gateway != nil {
		session.Token = ev.Gateway.Token
	}
	row := &claimRow{Template: b.Template, Class: class, Memory: resources.Memory, Deadline: at.Time + b.Wait, Session: session}
	if v.Active() >= level.Placement {
		row.Placement = &placement{Least: class}
	}
	d := s.admit(v, ev, at, row, resources.Deposit(b.Timeout, b.Network).Quantities(), kind.MaxWall)
	if !d.Outcome.Accepted() {
		return d
	}
	d.Writes = append(d.Writes, recordStarters(v, ev)...)
	if session.Run && v.Active() >= level.RunBudgets {
		d.Writes = append(d.Writes, newRunCost(t.Budget.Initial(), t).Write(v.NextIndex()))
	}
	return d
}

// openSession returns a session that has not ended, or the refusal.
func openSession(v ledger.View, claim uint64, allowed func(*claimRow) bool) (*claimRow, ledger.Decision) {
	row, ok := read[claimRow](v, TableClaim, indexKey(claim))
	switch {
	case !ok || row.Session == nil || !allowed(row):
		return nil, refuse(verify.OutcomeNotFound, fmt.Sprintf("long-lived sandbox %d does not exist, or belongs to someone else", claim))
	case row.State.Done():
		return nil, refuse(verify.OutcomeClosed, fmt.Sprintf("sandbox %d has ended: %s", claim, row.Session.End))
	}
	return row, ledger.Decision{}
}

func (s *Sandbox) decideExtend(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeExtendBody(ev.Body)
	if err != nil {
		return refuseBody(err)
	}
	row, refused := openSession(v, b.Claim, func(r *claimRow) bool { return r.Agent == ev.Agent && r.Account == ev.Account })
	if row == nil {
		return refused
	}
	if end := s.mustEnd(v, row, at.Time); end != "" {
		return refuse(verify.OutcomeClosed, fmt.Sprintf("sandbox %d is ending: %s", b.Claim, end))
	}
	if row.Session.Receipt == 0 {
		row.Session.Timeout = b.Timeout
	} else {
		row.Session.Expires = at.Time + b.Timeout
	}
	c := s.change(v, at)
	c.set(TableClaim, indexKey(b.Claim), row)
	return c.decision()
}

// members returns the agent of a claim and, while its chain is valid, the identities above it.
func members(v ledger.View, r *claimRow) []nhi.ID {
	if !r.Link.IsZero() {
		if chain, err := registry.ResolveChain(ledger.RegistryView(v), r.Link, v.NextIndex()); err == nil {
			return chain.Members()
		}
	}
	return []nhi.ID{r.Agent}
}

// stoppedWhileWaiting reports whether a kill switch keeps a queued batch run from starting.
func (s *Sandbox) stoppedWhileWaiting(v ledger.View, r *claimRow) bool {
	if v.Active() < level.StopEveryKind || s.sessions.Stopped == nil || !s.sessions.Stopped(v, members(v, r)) {
		return false
	}
	who, err := registry.ResolveIdentity(ledger.RegistryView(v), r.Agent, v.NextIndex())
	return err != nil || who.Type != registry.Human
}

// MustEnd returns why an open session must end at a time, or "" if it may run.
func (s *Sandbox) MustEnd(v ledger.View, claim uint64, now int64) kind.End {
	row, ok := read[claimRow](v, TableClaim, indexKey(claim))
	if !ok || row.Session == nil {
		return kind.EndKilled
	}
	return s.mustEnd(v, row, now)
}

func (s *Sandbox) mustEnd(v ledger.View, row *claimRow, now int64) kind.End {
	switch session := row.Session; {
	case session.End != "":
		return session.End
	case s.authority(v, row, now) != nil, s.sessions.Stopped != nil && s.sessions.Stopped(v, members(v, row)):
		return kind.EndRevoked
	case session.Receipt != 0 && now >= session.Expires:
		return kind.EndTimeout
	}
	return ""
}

// finish ends an open session for the reason in Session.End, and gives its place to the next.
func (c *change) finish(claim uint64, row *claimRow) {
	waiting := row.State == Waiting
	switch row.Session.End {
	case kind.EndKilled, kind.EndTimeout, kind.EndIdle:
		row.State = Finished
	case kind.EndRevoked, kind.EndQuota, kind.EndMemory:
		row.State = Killed
	case kind.EndNodeLost, kind.EndNoCapacity:
		row.State = Expired
	default:
		row.State = Failed
	}
	row.Session.Ended = c.at
	if row.Session.Run && row.Session.Receipt != 0 {
		c.closeRun(claim, row)
	}
	c.endPlacement(claim, row)
	c.release(row)
	c.set(TableClaim, indexKey(claim), row)
	c.open(row.Agent).less()
	if row.Deadline > c.at {
		c.d.Timers = append(c.d.Timers, claimTimer(claim, row.Deadline, true))
	}
	if waiting {
		c.del(TableWaiting, waitingKey(row.queue(), row.Class, claim))
		c.waiting().less()
	} else {
		c.free(claim, row.Node)
	}
}

// recordGap states that a session ended without its last usage.
func (c *change) recordGap(claim uint64, row *claimRow) {
	session := row.Session
	gap := kind.GapBody{Claim: claim, Node: row.Node, Samples: session.Samples, From: session.Sampled, Until: min(c.at, row.Deadline)}
	session.Unmeasured = gap.Until - gap.From
	c.d.Leaves = append(c.d.Leaves, ledger.SystemLeaf{
		Kind: kind.Gap, Body: canon.MustMarshal(gap), Agent: row.Agent, Link: row.Link, Account: row.Account, Ref: indexKey(claim),
	})
}

// bindPatience is how long a node may hold a session without binding it before the node counts as lost.
const bindPatience = int64(10 * time.Second)

// expireSession ends a session whose wait or lease is over.
func (c *change) expireSession(claim uint64, row *claimRow) {
	session := row.Session
	silent := session.Receipt != 0 || row.State == Allocated && c.at-row.Allocated >= bindPatience
	if session.Receipt != 0 {
		c.recordGap(claim, row)
	} else {
		c.d.Leaves = append(c.d.Leaves, expiryLeaf(claim, row, kind.ReasonDeadline))
	}
	session.End = kind.EndNoCapacity
	if silent {
		// The node gets no more sessions until it offers itself again.
		session.End = kind.EndNodeLost
		if n, ok := read[nodeRow](c.v, TableNode, row.Node[:]); ok && !n.Lost {
			c.lose(row.Node, n)
		}
	}
	c.finish(claim, row)
}
