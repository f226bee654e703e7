// Package replay decides a tenant's logged actions and model calls again, under a draft policy or
// under the policy of their day. It reads them from a cluster or an export, and writes nothing.
//
// A leaf has the digest of its policy decision, which covers the policy, the request, the answer and
// the deciding rules. A decision that is computed again with the same digest is the logged one.
// Otherwise the leaf's outcome shows the logged answer, or narrows it down.
package replay

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/origin"
	"github.com/creto-systems/creto/oversight/policy"
)

// Options select what to replay.
type Options struct {
	Draft    *kind.PublishBody // nil checks each decision against the policy of its day
	From, To int64             // commit times in ns; To is exclusive, and 0 means no bound
	// Sample, if not 0, is how many of the period's events FromCluster reads at most. It spreads them
	// evenly over the period.
	Sample uint64
}

// entry is a leaf with what the source has about it.
type entry struct {
	*verify.Leaf
	body              []byte       // nil if the payload is missing
	detail, arguments []byte       // nil if the source lacks them
	masked            bool         // the arguments have a credential, and the caller is no tenant admin
	salt              [16]byte     // of the arguments
	references        nhi.Addendum // says where a tool call runs; empty if the source lacks it
}

func newEntry(leaf *verify.Leaf, payload []byte) (*entry, error) {
	if leaf.Cause != nil || len(payload) == 0 {
		return &entry{Leaf: leaf, body: payload}, nil
	}
	ev, err := nhi.DecodeEvent(payload)
	if err != nil {
		return nil, fmt.Errorf("read event %d: %w", leaf.Index, err)
	}
	return &entry{Leaf: leaf, body: ev.Body}, nil
}

// argumentsDigest is zero unless the entry is a request with erasable arguments.
func (e *entry) argumentsDigest() (digest nhi.Digest) {
	if e.Kind == kind.Request && len(e.Addenda) > 0 {
		digest = decode[kind.RequestBody](e.body).Action.Arguments
	}
	return digest
}

// referencesDigest is zero unless the entry is a tool call with memory references.
func (e *entry) referencesDigest() (digest nhi.Digest) {
	if e.Kind != kind.Request || len(e.Addenda) == 0 {
		return digest
	}
	if b := decode[kind.RequestBody](e.body); strings.HasPrefix(b.Action.Operation, "tool.") {
		digest = b.Memory
	}
	return digest
}

// reportsPush reports whether the entry records a push that had already run, which no policy decides.
func (e *entry) reportsPush() bool {
	return e.Kind == kind.Request && bytes.Contains(e.body, []byte(origin.UnobservedPush)) &&
		decode[kind.RequestBody](e.body).Action.Operation == origin.UnobservedPush
}

// decider takes entries in log order.
type decider struct {
	Options
	*directory
	report *Report

	current, draft *version // current is nil if the log does not show the policy in force
	epoch          uint64   // of current
	sameParser     bool     // the log shows feature level 5, so the nodes had this release's parser

	totals, draftTotals *totals
	spares              map[uint64]func() // each adds the decision on an open spare reservation to the report
}

func newDecider(o Options, dir *directory, zone string) (d *decider, err error) {
	d = &decider{Options: o, directory: dir, report: newReport(o.Draft != nil), totals: newTotals(zone), draftTotals: newTotals(zone), spares: map[uint64]func(){}}
	if d.current, err = compile(authz.DefaultBundle()); err == nil && o.Draft != nil {
		d.draft, err = compile(policy.Bundle(o.Draft))
	}
	return d, err
}

func (d *decider) add(e *entry) error {
	if e.Outcome.Code.Accepted() {
		d.totals.noteLevel(e)
	}
	switch {
	case !e.Outcome.Code.Accepted() && e.spare():
	case e.Kind == kind.Request || e.Kind == meterkind.CallReserve:
		return d.addCall(e)
	case !e.Outcome.Code.Accepted() || e.body == nil:
	case len(d.spares) > 0 && slices.Contains(spareReports, e.Kind):
		d.followSpares(e)
	case e.Kind == kind.Publish:
		d.current, d.epoch = nil, e.Epochs.Policy+1
		if b, err := kind.DecodePublishBody(e.body); err == nil {
			d.current, _ = compile(policy.Bundle(b)) // calls under an unreadable policy are undecidable
		}
		d.sameParser = d.sameParser || d.current != nil && d.current.asksOwner
	default:
		d.follow(e)
		d.totals.follow(e)
		d.draftTotals.follow(e)
	}
	return nil
}

// call is a logged action or model call.
type call struct {
	*entry
	action  *kind.Action // nil for a model call
	claimed bool         // an allowed action would be recorded with its claim
	req     authz.Request
	*principal
	exactAccounts bool // req.Accounts are those of the call's day
	exactGroups   bool // so are req.Groups
}

func (c *call) lacksArguments() bool {
	return c.action != nil && c.action.Erasable() && c.arguments == nil
}

// An export has only the digests of details. These details are replicated, so they cannot change.
var (
	stoppedDetail   = ledger.DetailDigest(canon.MustMarshal(ledger.PolicyRefusal{Policies: []string{kind.KillSwitchPolicy}}))
	allowedDetail   = ledger.DetailDigest(canon.MustMarshal(kind.Opened{}))
	notNeededDetail = ledger.DetailDigest(canon.MustMarshal(kind.Refusal{
		Reason: kind.ReasonNotNeeded, Hint: "no policy wants this action approved: it is allowed as it is",
	}))
)

// decidedByPolicy is false for refusals by a kill switch, a budget or a delegation, and for duplicates.
func decidedByPolicy(l *verify.Leaf) bool {
	switch l.Outcome.Code {
	case verify.OutcomeDenied:
		return l.Outcome.Detail != stoppedDetail
	case verify.OutcomeNeedsApproval:
		return true
	}
	return l.Outcome.Code.Accepted() || l.Outcome.Detail == notNeededDetail
}

func (d *decider) addCall(e *entry) error {
	if d.To != 0 && e.Time >= d.To {
		return nil
	}
	report := d.report
	if e.Time < d.From { // only for the running totals
		report = newReport(false)
	}
	if !decidedByPolicy(e.Leaf) || e.reportsPush() {
		report.Skipped++
		return nil
	}
	c, err := d.readCall(e)
	if c != nil && err == nil {
		c.req.Groups, c.exactGroups, err = d.groups(c.principal, e.Account)
		if d.runTokens[e.Token] {
			c.req.Groups = append(c.req.Groups, authz.GroupOfRun(c.req.Action))
		}
	}
	if err != nil {
		return fmt.Errorf("read event %d: %w", e.Index, err)
	}
	report.Through = time.Unix(0, e.Time).UTC()
	current := d.current
	if e.Epochs.Policy != d.epoch {
		current = nil
	}
	if c == nil || current == nil {
		d.totals.missed = e.Time
	}
	if c == nil {
		d.draftTotals.missed = e.Time
		d.record(e, func() {
			report.Total++
			report.undecidable(MissingHistory)
		})
		return nil
	}

	then := answer{missing: MissingHistory}
	if current != nil {
		then = current.decide(c, d.totals)
	}
	for _, parser := range []uint32{level.V8, level.V7, level.V6, level.V5} { // a tenant's log does not state the feature level
		if !then.readParsed || then.Digest == e.Decision {
			break
		}
		c.req.Arguments.Level = parser
		if earlier := current.decide(c, d.totals); earlier.Digest == e.Decision {
			then = earlier
		}
		c.req.Arguments.Level = 0
	}
	possible := c.possibleAnswers(current)
	logged, deciding := unknown, []string(nil)
	if then.Digest == e.Decision && slices.Contains(possible, then.outcome) {
		logged, deciding = then.outcome, then.Policies
	} else if len(possible) == 1 {
		logged = possible[0]
	}
	asked := !slices.Contains(possible, policy.Allow) || logged == policy.Confirm || logged == policy.Approval
	if logged != policy.Deny {
		d.totals.count(c, then.shares, asked)
	}
	now := then
	if d.draft != nil {
		if now = d.draft.decide(c, d.draftTotals); now.outcome != policy.Deny {
			d.draftTotals.count(c, now.shares, asked && now.outcome != policy.Allow)
		}
	}

	doubt := then.doubt
	if then.readParsed && e.references.Data == nil && e.referencesDigest() != (nhi.Digest{}) { // as in a file of release 0.6
		doubt = MissingArguments
	} else if then.readParsed && !d.sameParser {
		doubt = OtherParser
	} else if then.plainTotals && logged == unknown { // concurrent actions change the digest, not the answer
		doubt = UnknownTotal
	}
	d.record(e, func() {
		switch report.Total++; {
		case now.missing != "":
			report.undecidable(now.missing)
		case d.draft != nil && logged == unknown:
			report.undecidable(cmp.Or(then.missing, doubt, Unexplained))
		case d.draft == nil && logged != now.outcome && then.Digest != e.Decision && doubt != "":
			report.undecidable(doubt)
		default:
			report.decided(c, logged, deciding, &now)
		}
	})
	return nil
}

// record adds a decision to the report. That on a spare waits until a call has used it.
func (d *decider) record(e *entry, add func()) {
	if e.spare() {
		d.spares[e.Index] = add
	} else {
		add()
	}
}

// readCall builds the policy request as the server did. It returns nil if the source lacks the
// payload, the signer or its delegation.
func (d *decider) readCall(e *entry) (c *call, err error) {
	c = &call{entry: e, exactAccounts: true}
	if c.principal, err = d.principal(e.Agent, e.Link); err != nil || c.principal == nil || e.body == nil {
		return nil, err
	}
	var lookupErr error
	ancestors := func(account nhi.ID) (above []nhi.ID) {
		above, c.exactAccounts, lookupErr = d.ancestors(account)
		return above
	}
	if e.Kind == meterkind.CallReserve {
		a := &kind.Action{Operation: e.Kind, Resource: registry.AccountResource(cmp.Or(e.Account, d.tenant)), Parameters: []byte("{}"), Agent: e.Agent}
		if c.req, err = oversight.ActionRequest(c.seenAs, c.Type, a, c.Chain, ancestors); err == nil {
			c.req.Context, err = calls.PolicyContext(e.body)
		}
		return c, cmp.Or(err, lookupErr)
	}
	b, err := kind.DecodeRequestBody(e.body)
	if err != nil {
		return nil, err
	}
	c.action, c.claimed = &b.Action, b.Execution != nhi.Digest{}
	switch {
	case c.lacksArguments():
		c.req, err = oversight.ArgumentsRequest(c.seenAs, c.Type, c.action, []byte("{}"), c.Chain, ancestors)
	case c.action.Erasable():
		c.req, err = oversight.ArgumentsRequest(c.seenAs, c.Type, c.action, e.arguments, c.Chain, ancestors)
		if err == nil {
			c.req.Arguments.References = e.references.Data
		}
	default:
		c.req, err = oversight.ActionRequest(c.seenAs, c.Type, c.action, c.Chain, ancestors)
		if _, ok := err.(*kind.InvalidError); ok { // parameters that only an older release accepted
			return nil, nil
		}
	}
	return c, cmp.Or(err, lookupErr)
}

// possibleAnswers returns the answers that fit the leaf's outcome. v is nil if the policy is unknown.
func (c *call) possibleAnswers(v *version) []policy.Outcome {
	asked := []policy.Outcome{policy.Approval}
	if v == nil || v.asksOwner {
		asked = append(asked, policy.Confirm)
	}
	switch code := c.Outcome.Code; {
	case code == verify.OutcomeDenied:
		return []policy.Outcome{policy.Deny}
	case code == verify.OutcomeNeedsApproval:
		return asked[:1]
	case c.action == nil, c.Outcome.Detail == allowedDetail, c.Outcome.Detail == notNeededDetail:
		return []policy.Outcome{policy.Allow}
	case !c.claimed:
		return asked
	}
	// Only the detail tells an allowed action from an open request.
	opened, err := kind.DecodeOpened(c.detail)
	switch {
	case err == nil && opened.Claimed == nil:
		return asked
	case err == nil, v != nil && len(v.engine.Chains())+len(c.req.Chain.Oversight) == 0:
		return []policy.Outcome{policy.Allow}
	}
	return append(asked, policy.Allow)
}
