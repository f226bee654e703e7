package oversight

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/eventbody"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

const (
	handlerName = "oversight"
	timerStep   = handlerName + ".step"   // Ref = request ‖ chain, 1 byte: the deadline of a chain's step
	timerEnd    = handlerName + ".end"    // Ref = request: the end of a request that nobody claimed
	timerReport = handlerName + ".report" // Ref = request: the time by which a claim must be reported

	timerRemind   = handlerName + ".remind"   // Ref = request ‖ chain ‖ step; never cancelled
	timerStanding = handlerName + ".standing" // Ref = the grant's key in TableStandingByAgent
	timerReopen   = handlerName + ".reopen"   // Ref = the key in TableByState to continue from

	timerUnclaimed = handlerName + ".unclaimed" // Ref = request; never cancelled
)

// Reservation is what a claim reserves, whole or not at all.
type Reservation struct {
	Account nhi.ID
	Meter   string
	Amount  uint64
	TTL     int64  // ns
	Quotes  string // ledger.Verdict.Quotes of the claim
	ByToken bool   // a token made the claim, and can settle the lease
}

// QuotaRefusal says why nothing could be reserved, in the words of whoever counts.
type QuotaRefusal struct {
	Outcome verify.OutcomeCode
	Detail  []byte // canonical CBOR; names the level that refused
}

// Reserver counts what claims reserve. ReserveAll is a pure function of its arguments: it grants holder all reservations,
// one lease each in the same order, or none and says why. The claim's decision carries the writes and timers.
type Reserver interface {
	// Tables are those that the writes of ReserveAll go to.
	Tables() []ledger.Table
	ReserveAll(v ledger.View, at ledger.Stamp, chain *registry.Chain, holder nhi.ID, want []Reservation) (leases []uint64, writes []ledger.Write, timers []ledger.Timer, refused *QuotaRefusal)
}

// Config is what oversight needs of other rooms.
type Config struct {
	// Reserver is optional: without it a claim that reserves anything is refused.
	Reserver Reserver
	// Performer is optional: without it every approved action is done by who claims it. Its writes go to the Reserver's tables.
	Performer Performer
	// RaiseBudget returns the writes of a person's approved budget request. They go to the Reserver's
	// tables, and must include the effect of earlier. It is a pure function, and is optional.
	RaiseBudget func(v ledger.View, earlier []ledger.Write, at int64, raise *kind.BudgetRaise, person nhi.ID, request uint64) ([]ledger.Write, *PerformRefusal)
	// Tree gives the accounts of a tenant, for chains whose scopes name accounts. Optional: accounts have no descendants. It
	// must be a pure function of the view.
	Tree func(v ledger.View) registry.Tree
	// Ancestors returns the accounts above one, for policies that name them. Optional: none.
	Ancestors func(v ledger.View, account nhi.ID) []nhi.ID
	// Notifier is optional. It is used from feature level 3.
	Notifier Notifier
	// GroupRoles is optional. It is used from level.ChainApprovers.
	GroupRoles GroupRoles
	// ParseTool is optional. It describes the input of a tool.* action to policies, as context.parsed.
	ParseTool func(req *authz.Request) (authz.Value, bool)
	// ParseToolWithout is ParseTool without some entries of context.parsed.commands. It also returns those
	// of them that the call has. It is optional: an owner's "always" then covers only whole tools.
	ParseToolWithout func(req *authz.Request, commands []string) (parsed authz.Value, removed []string)
	// NamesClient reports whether a tool call's references say that a coding client made it. It may be nil.
	NamesClient func(references []byte) bool
	// FindEscape examines an action that is allowed without a second person, from level.Escapes. chains
	// are the policy's. Its result reaches Apply through EscapeOf, and changes no decision. It may be nil.
	FindEscape func(q *Question, chains []byte) []byte
	// PeriodEnd returns the end of the calendar period that contains a time, in the tenant's time zone.
	// It must be a pure function, and is optional: periods then roll.
	PeriodEnd func(v ledger.View, period kind.Period, at int64) int64
	// InRun reports whether an event was made with the token of a sandbox's run. The right to create
	// that sandbox covers the run's actions, so the delegation need not name them. It may be nil.
	InRun func(v ledger.View, ev *nhi.Event) bool
	// Reassigned reports whether a delegation chain starts with a personal agent whose person has left its
	// team, although its account has not followed yet. It must be a pure function, and may be nil.
	Reassigned func(v ledger.View, members []nhi.ID) bool
}

// Oversight decides oversight's events. It holds no state, so every Oversight with the same Config decides alike. It is safe
// for concurrent use.
type Oversight struct {
	cfg    Config
	tables []ledger.Table
}

var _ ledger.Handler = (*Oversight)(nil)

// New returns an Oversight.
func New(cfg Config) *Oversight {
	o := &Oversight{cfg: cfg, tables: append(Tables(), ledger.TableRestore)}
	if cfg.Reserver != nil {
		o.tables = append(o.tables, cfg.Reserver.Tables()...)
	}
	if cfg.Notifier != nil {
		o.tables = append(o.tables, cfg.Notifier.Tables()...)
	}
	if cfg.GroupRoles != nil {
		o.tables = append(o.tables, cfg.GroupRoles.Tables()...)
	}
	return o
}

// Kinds returns the kinds that oversight handles, for the ledger's table.
func (o *Oversight) Kinds() []ledger.Kind {
	forTokens := func(k ledger.Kind) ledger.Kind {
		k.Tokens, k.TokensSince = true, level.Oversight
		return k
	}
	act := func(name string) ledger.Kind {
		return ledger.Kind{
			Name: name, Since: level.Oversight, Handler: o, InApply: true, Nodes: true, Object: registry.ClassApproval,
			Open: openAct, Check: people.CheckBody,
		}
	}
	decide := act(kind.Decide)
	decide.Hold = holdAll(checkLevel, checkEditForm)
	standing := act(kind.Standing)
	standing.Hold = checkLevel
	publish := ledger.AdminRight()
	publish.Permit = true
	return withArguments(append([]ledger.Kind{
		{Name: kind.Publish, Right: publish, Class: ledger.Ask, Handler: o, Cedar: true, InApply: true, Object: registry.ClassPolicy, Check: checkPublish, Hold: holdPublish},
		forTokens(ledger.Kind{
			Name: kind.Request, Right: ledger.WorkRight(), Class: ledger.Ask, Handler: o, Cedar: true, Oversight: true, Open: open,
			Check: checkRequest, Hold: checkLevel, Pruned: forgetPruned, Finished: forgetFinished, Forget: forgetEvicted,
		}),
		{Name: kind.Vote, Class: ledger.Ask, Handler: o, InApply: true, Object: registry.ClassApproval, Open: open, Check: eventbody.Check(kind.DecodeVoteBody)},
		{Name: kind.Withdraw, Class: ledger.Ask, Handler: o, InApply: true, Open: open, Check: eventbody.Check(kind.DecodeRefBody)},
		forTokens(ledger.Kind{Name: kind.Claim, OtherLink: true, Right: ledger.WorkRight(), Class: ledger.Ask, Handler: o, Cedar: true, Open: open, Check: eventbody.Check(kind.DecodeClaimBody), Hold: holdAll(checkLevel, checkUnrecordedRestore)}),
		forTokens(ledger.Kind{Name: kind.Report, Class: ledger.Fact, Handler: o, Cites: citesClaim, Open: open, Check: eventbody.Check(kind.DecodeReportBody)}),
		forTokens(ledger.Kind{Name: kind.Cancel, Class: ledger.Ask, Handler: o, Open: open, Check: eventbody.Check(kind.DecodeRefBody)}),
		{Name: kind.Void, Since: level.Voids, Class: ledger.Ask, Handler: o, InApply: true, Nodes: true, Open: open, Check: eventbody.Check(kind.DecodeRefBody)},
		forTokens(act(kind.Comment)), decide, act(kind.Review), standing, act(kind.RevokeStanding), act(kind.Stop),
		{
			Name: kind.BudgetRequest, Since: level.BudgetRequests, Handler: o, InApply: true, Nodes: true, DiscardRefused: true, Check: people.CheckBody,
			Open: func(v ledger.View, leaf *verify.Leaf, _ []byte) bool { return isOpen(v, leaf.Index) },
		},
		{Name: kind.SetManagers, Since: level.BudgetRequests, Handler: o, InApply: true, Check: people.CheckBody},
		{Name: kind.SetTeam, Since: level.Teams, Right: publish, Class: ledger.Ask, Handler: o, Cedar: true, InApply: true, Check: people.CheckBody},
	}, people.Kinds()...))
}

// open says whether a leaf belongs to a request that can still change: all that was asked, voted and claimed stays until then.
func open(v ledger.View, leaf *verify.Leaf, payload []byte) bool {
	return isOpen(v, requestOf(leaf, payload))
}

// requestOf returns the request that a leaf of feature level 1 is about, or 0 as refOf does.
func requestOf(leaf *verify.Leaf, payload []byte) uint64 {
	if leaf.Kind == kind.Request {
		return leaf.Index
	}
	ev, err := nhi.DecodeEvent(payload)
	if err != nil {
		return 0
	}
	switch ev.Kind {
	case kind.Vote:
		return refOf(ev.Body, kind.DecodeVoteBody, func(b *kind.VoteBody) uint64 { return b.Request })
	case kind.Claim:
		return refOf(ev.Body, kind.DecodeClaimBody, func(b *kind.ClaimBody) uint64 { return b.Request })
	case kind.Report:
		return refOf(ev.Body, kind.DecodeReportBody, func(b *kind.ReportBody) uint64 { return b.Request })
	}
	return refOf(ev.Body, kind.DecodeRefBody, func(b *kind.RefBody) uint64 { return b.Request })
}

func isOpen(v ledger.View, id uint64) bool {
	if loadCompact(v, id) != nil {
		return false
	}
	r, ok := load(v, id)
	return ok && (!r.status.State.Final() || r.status.ReviewDue)
}

// openAct is open for the kinds of feature level 3.
func openAct(v ledger.View, leaf *verify.Leaf, payload []byte) bool {
	ev, err := nhi.DecodeEvent(payload)
	if err != nil {
		return false
	}
	body, _ := kind.DecodeBody(ev.Kind, ev.Body)
	switch b := body.(type) {
	case *kind.DecideBody:
		return slices.ContainsFunc(b.Ballots, func(b kind.Ballot) bool { return isOpen(v, b.Request) })
	case *kind.CommentBody:
		return isOpen(v, b.Request)
	case *kind.StandingBody:
		_, usable := v.Get(TableStandingByAgent, agentKey(b.Agent, leaf.Index))
		return usable
	}
	return false
}

// refOf returns the request that a body names; leaf 0, which is the tenant's authority, if it cannot be read.
func refOf[T any](raw []byte, decode func([]byte) (*T, error), request func(*T) uint64) uint64 {
	b, err := decode(raw)
	if err != nil {
		return 0
	}
	return request(b)
}

type holdFunc = func(context.Context, ledger.View, *nhi.Event, *nhi.PublicKey) error

// holdAll combines checks for ledger.Kind.Hold. The first error wins.
func holdAll(checks ...holdFunc) holdFunc {
	return func(ctx context.Context, v ledger.View, ev *nhi.Event, key *nhi.PublicKey) error {
		for _, check := range checks {
			if err := check(ctx, v, ev, key); err != nil {
				return err
			}
		}
		return nil
	}
}

// Name is the part of oversight's timer names before the dot.
func (o *Oversight) Name() string { return handlerName }

// Tables are those that oversight's decisions write: its own, and the Reserver's through claims.
func (o *Oversight) Tables() []ledger.Table { return o.tables }

// Decide decides about an event of one of oversight's kinds.
func (o *Oversight) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	if badTime(ev.Kind, at.Quality.Code, v.Tenant().Strict) {
		return refuseBadTime()
	}
	if ev.Kind == kind.Request || ev.Kind == kind.Claim || ev.Kind == kind.Standing {
		if refused := checkSignedAfterRestore(v, ev); refused != nil {
			return *refused
		}
	}
	if err := cmp.Or(level3Error(v, ev.Event), level4Error(v, ev.Event)); err != nil {
		return refuseInvalid(err)
	}
	switch ev.Kind {
	case kind.Publish:
		return o.decidePublish(v, ev, at)
	case kind.Request:
		return o.countAction(v, ev, at.Time, o.decideRequest(v, ev, at))
	case kind.Vote:
		return o.decideVote(v, ev, at)
	case kind.Withdraw:
		return o.decideWithdraw(v, ev, at)
	case kind.Claim:
		return o.countAction(v, ev, at.Time, o.decideClaim(v, ev, at))
	case kind.Report:
		return o.decideReport(v, ev, at)
	case kind.Cancel:
		return o.decideCancel(v, ev, at)
	case kind.Void:
		return o.decideVoid(v, ev, at)
	case kind.BudgetRequest, kind.SetManagers, kind.SetTeam:
		return o.decideTeamEvent(v, ev, at.Time)
	}
	return o.decideAct(v, ev, at.Time)
}

// badTime reports whether the commit time of an event is not good enough for what it asks. At the ceiling of the last
// certificate nobody votes or claims, because whether a deadline has passed cannot be said; strict tenants ask for nothing then,
// and claim nothing, for which they may be billed, before the term has its certificate. Facts are always recorded.
func badTime(kindName string, q verify.QualityCode, strict bool) bool {
	switch q {
	case verify.QualityStale, verify.QualityTainted:
		decides := kindName == kind.Vote || kindName == kind.Decide || kindName == kind.Standing
		return decides || kindName == kind.Claim || strict && kindName != kind.Report && kindName != kind.Stop
	case verify.QualityCarried:
		return strict && kindName == kind.Claim
	}
	return false
}

func refuseBadTime() ledger.Decision {
	return refuse(verify.OutcomeTimeQuality, kind.Refusal{
		Reason: kind.ReasonTimeQuality, Hint: "consensus time is not certified at the moment: try again with a new id",
	})
}

// Expire applies the deadlines of a request that have passed. It does nothing that the next event about the request would
// not find out by itself; it only puts it on record in time.
func (o *Oversight) Expire(v ledger.View, t ledger.Timer, at ledger.Stamp) ledger.Decision {
	if len(t.Ref) < 8 {
		return ledger.Decision{}
	}
	if t.Name == timerStanding {
		return ledger.Decision{Writes: []ledger.Write{{Table: TableStandingByAgent, Key: t.Ref, Delete: true}}}
	}
	if t.Name == timerTotal {
		return expireTotal(v, t.Ref, at.Time)
	}
	if t.Name == timerReopen {
		return o.reopenFrom(v, t.Ref, at.Time)
	}
	r, ok := load(v, binary.BigEndian.Uint64(t.Ref))
	if !ok {
		return ledger.Decision{}
	}
	r.settle(v, at.Time)
	// A restore notifies the approvers itself, which replaces the reminders that were due by then.
	if t.Name == timerRemind && t.Due > r.status.lastRestore().Resumed && len(t.Ref) == 10 && r.waitsAt(v, int(t.Ref[8]), int(t.Ref[9])) {
		r.ask(v, TopicReminded, int(t.Ref[8]), at.Time, nil)
	}
	if t.Name == timerUnclaimed && r.status.State == kind.StateApproved && !o.agentLeftTeam(v, r) && o.checkOwnersTeam(v, r.Members) == nil {
		r.tellOwner(v)
	}
	return o.accept(v, r, at.Time, nil)
}

// refuse answers with a refusal. A hint is cut so that the detail stays within its bound.
func refuse(code verify.OutcomeCode, r kind.Refusal) ledger.Decision {
	const maxHint = 512
	if len(r.Hint) > maxHint {
		cut := maxHint
		for cut > 0 && r.Hint[cut]&0xc0 == 0x80 {
			cut--
		}
		r.Hint = r.Hint[:cut]
	}
	return ledger.Decision{Outcome: code, Detail: canon.MustMarshal(r)}
}

// refuseInvalid refuses a body. The hint enters the leaf, so it is made of this project's own words: the text of a library's error
// may be another one in its next version, and replicas would differ.
func refuseInvalid(err error) ledger.Decision {
	hint := "the body is not what its kind requires"
	if bad, ok := errors.AsType[*kind.InvalidError](err); ok {
		hint = bad.Error()
	} else if e, ok := errors.AsType[*canon.Error](err); ok {
		hint = "the body is not canonical: " + e.Code.String()
	}
	return refuse(verify.OutcomeInvalid, kind.Refusal{Reason: kind.ReasonInvalid, Hint: hint})
}
