// Package tenant makes a cluster's tenant match the file. It compares each item in the file, in the
// cluster and in creto.state, so that changes from the console stay.
package tenant

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/setup/consent"
	"github.com/creto-systems/creto/setup/recovery"
	"github.com/creto-systems/creto/setup/spec"
)

const (
	reason    = "creto setup" // in the log
	stepLimit = 2 * time.Minute
)

// Differences receive the ways in which the tenant does not match the file after a run.
type Differences struct {
	// Kept receives each change from the console or CLI that differs from the file, and stays.
	Kept func(line string)
	// Incomplete receives each part of the file that waits for people to sign in or confirm.
	Incomplete func(line string)
	// Blocked receives each part of the file that a fault keeps from taking effect.
	Blocked func(line string)
}

// Config holds the inputs of NewPlan. The fields from Login on are optional.
type Config struct {
	File     *spec.File
	Recovery *recovery.Data
	Prices   []byte        // the content of File.Prices
	Cluster  creto.Options // with a cluster admin's certificate, or the login's token if Recovery has no keys
	Turn     *Turn         // the same for all plans of a run

	// Print receives one line for the operator, such as an invitation link.
	Print func(line string)
	// Warn receives each doubt about the file.
	Warn func(line string)
	Differences
	// Ask returns the operator's answer to a question, or false if nobody can answer.
	Ask func(question string) bool
	// Login returns the token of the operator's login as an admin of the tenant, or "" if they have none. It can be nil.
	Login func(ctx context.Context, tenant nhi.ID) (string, error)
	// Emergency is the reason why the authority's key signs the changes that need two admins.
	Emergency string
	// Invite is an entry of File.Admins who gets a new invitation, even if they have a passkey.
	Invite string
	// ClusterDir has the files that a restore has written.
	ClusterDir string
	Hosts
}

// Hosts says what the hosts mean for the tenant's plan.
type Hosts struct {
	// HostsOutdated means that a host runs with other settings than the file's.
	HostsOutdated bool
	// LevelToConfirm, unless it is 0, is a feature level that a run without the recovery file is to finalize.
	LevelToConfirm uint32
}

func (c *Config) printf(format string, args ...any) { c.Print(fmt.Sprintf(format, args...)) }

// keep reports an item that only the console or CLI has changed.
func (c *Config) keep(name string) {
	c.Kept(fmt.Sprintf("%s: changed outside %s, and left as it is", name, c.File.Path))
}

// warnAt reports the warnings that are not empty.
func (c *Config) warnAt(key string, warnings ...string) {
	for _, warning := range warnings {
		if warning != "" {
			c.Warn(c.File.ErrorAt(key, "%s", warning).Error())
		}
	}
}

// Plan has the changes that the tenant needs. Close it after use.
type Plan struct {
	Changes []consent.Change
	// Restore identifies the ledger's last restore.
	Restore string
	// RequestMade means that two admins have made changes which an earlier run requested.
	RequestMade bool
	// Review is the URL of the page on which a restore waits for an admin, or "".
	Review string

	session   *session
	merger    *merger
	planners  *planners // nil until the tenant exists
	admin     *creto.Client
	isNew     bool
	schedule  schedule
	requester *requester
}

// NewPlan compares the tenant with the file. It adds only a read token to the ledger.
func NewPlan(ctx context.Context, cfg Config) (*Plan, error) {
	p, err := openPlan(ctx, cfg)
	if err != nil {
		return nil, err
	}
	restore, err := lastRestore(ctx, p.admin)
	if err == nil {
		err = p.read(ctx, restore)
	}
	if err != nil {
		p.Close(ctx)
		return nil, err
	}
	return p, nil
}

// openPlan returns a plan that has read nothing from the cluster yet.
func openPlan(ctx context.Context, cfg Config) (*Plan, error) {
	state, err := LoadState(cfg.File, cfg.Recovery.Tenant)
	if err != nil {
		return nil, err
	}
	p := &Plan{session: newSession(&cfg), merger: &merger{cfg: &cfg, state: state}}
	p.requester = &requester{session: p.session, merger: p.merger}
	if p.admin, err = creto.Dial(ctx, cfg.Cluster); err != nil {
		return nil, err
	}
	return p, nil
}

func (p *Plan) read(ctx context.Context, restore string) error {
	t := p.session
	_, err := t.getTenant(ctx, p.admin)
	if p.isNew = creto.NotFound(err); err != nil && !p.isNew {
		return fmt.Errorf("set up tenant %s: %w", t.id, err)
	}
	if err := checkSummary(t.Config, restore); err != nil {
		return err
	}
	p.Restore = restore
	p.requester.restore = restore
	if !p.isNew {
		if err := p.connect(ctx); err != nil {
			return err
		}
		if _, err := p.requester.settle(ctx); err != nil {
			return err
		}
		p.RequestMade = p.requester.madeChanges
		if p.merger.restored = p.merger.followsRestore(p.Restore); p.merger.restored {
			t.printf("The cluster was restored or recovered, and can have lost changes, so the values in %s win.", t.File.Path)
		}
		if p.Review, err = t.pendingReview(ctx, restore); err != nil {
			return err
		}
		texts, err := p.planItems(ctx)
		p.Changes = identify(texts...)
		return err
	}
	if len(p.merger.state.Applied) > 0 {
		t.printf("The cluster lacks the tenant that an earlier run created. If you restored a backup, it is from before that run; use a newer one to keep the tenant's history.")
	}
	parts := "prices, gateway, teams and admins"
	if t.File.Prices == "" {
		parts = "teams and admins"
	}
	p.Changes = identify(fmt.Sprintf("create the tenant, with its %s, and this retention: %s", parts, t.File.Periods()))
	return nil
}

// identify gives the steps of one plan their IDs. Apply takes exactly those steps, with the values that
// the plan has read, so consent to them says nothing about another plan's steps.
func identify(texts ...string) (changes []consent.Change) {
	plan := rand.Text()
	for i, text := range texts {
		id := consent.ID{Verb: consent.ChangeTenant, Object: fmt.Sprintf("plan %s, step %d", plan, i)}
		changes = append(changes, consent.Change{ID: id, Text: text})
	}
	return changes
}

// connect connects to the tenant, and learns of the runs on other workstations.
func (p *Plan) connect(ctx context.Context) error {
	t := p.session
	err := t.connect(ctx, p.admin)
	if outcome, _ := creto.Outcome(err); outcome == verify.OutcomeExpired || outcome == verify.OutcomeRevoked {
		return fmt.Errorf("the tenant no longer accepts the keys in %s, as after another admin's --rotate; use their file and its new passphrase: %w",
			recovery.PathFor(t.File.Path), err)
	} else if err != nil {
		return fmt.Errorf("connect to tenant %s: %w", t.id, err)
	}
	if t.gate.twoAdmins, err = readTwoAdmins(ctx, t.conn, t.id); err != nil {
		return err
	}
	return t.Turn.check(ctx, t, p.merger.state, p.Restore)
}

// planItems returns the changes of the tenant's items.
func (p *Plan) planItems(ctx context.Context) (changes []string, err error) {
	if p.planners, err = newPlanners(ctx, p.session, p.merger, p.admin); err != nil {
		return nil, err
	}
	items, err := p.planners.plan(ctx)
	if err != nil {
		return nil, err
	}
	if items, err = p.merger.reconcile(items); err != nil {
		return nil, err
	}
	p.schedule = newSchedule(items, p.session.gate.twoAdmins, p.session.Emergency != "")
	if !p.session.Recovery.HasKeys() {
		if p.schedule, err = (loginRun{p.requester}).schedule(ctx, items); err != nil {
			return nil, err
		}
	}
	changes = p.schedule.directTexts()
	if len(p.schedule.requests) == 0 {
		return changes, nil
	}
	confirmers, err := p.planners.admins.withPasskey(ctx)
	if err != nil {
		return nil, err
	}
	p.requester.prepare(ctx, len(confirmers))
	if p.requester.obstacle != "" { // the report lists what this run cannot send
		return changes, nil
	}
	return append(changes, p.schedule.requestedTexts()...), nil
}

// Apply makes the changes, and reports what is not in effect yet. After an interruption, a new plan
// continues the work.
func (p *Plan) Apply(ctx context.Context) error {
	t := p.session
	if err := p.merger.state.checkUnchanged(); err != nil {
		return err
	}
	if p.isNew { // its items can be read only once it exists
		p.merger.state.Applied = map[string]lastApplied{}
		p.merger.state.Request = nil
		if err := t.create(ctx, p.admin); err != nil {
			return fmt.Errorf("set up tenant %s: %w", t.id, err)
		}
		if err := p.connect(ctx); err != nil {
			return err
		}
		if _, err := p.planItems(ctx); err != nil {
			return err
		}
	}
	if len(p.Changes) > 0 && !p.isNew {
		t.nameOperator(ctx)
	}
	if err := p.applyDirect(ctx); err != nil {
		return err
	}
	unmade, err := p.requester.sendAll(ctx, p.schedule.requests)
	if err != nil {
		return err
	}
	// After a restore, the file wins until its protected values are in effect too.
	keepsWinning := p.merger.restored && t.gate.twoAdmins && len(unmade) > 0
	if !keepsWinning && p.Restore != p.merger.state.Restore {
		p.merger.state.Restore = p.Restore
		p.merger.unsaved = true
	}
	if p.merger.unsaved {
		if err := p.merger.state.Write(); err != nil {
			return err
		}
	}
	if err := p.planners.report(ctx); err != nil {
		return err
	}
	p.requester.report(unmade)
	return nil
}

// applyDirect applies the items that need no second admin.
func (p *Plan) applyDirect(ctx context.Context) error {
	t := p.session
	twoAdmins, err := readTwoAdmins(ctx, t.conn, t.id)
	if err != nil {
		return err
	}
	if twoAdmins != t.gate.twoAdmins {
		return errors.New("the rule of two admins was turned on or off since this plan was made; run setup again")
	}
	if !t.Recovery.HasKeys() {
		return loginRun{p.requester}.apply(ctx, p.schedule.direct, p.schedule.alone)
	}
	if p.schedule.exception {
		if err := declareEmergency(ctx, t.authority, t.Emergency); err != nil {
			return err
		}
		t.gate.declared = true
		t.printf("The authority's key takes the place of two admins. The control record lists each such change as an exception, with your reason.")
	}
	for _, item := range p.schedule.direct {
		t.gate.exempt = item.exempt
		if err := p.merger.applyItem(ctx, item); err != nil {
			return fmt.Errorf("%s: %w", item.name, err)
		}
	}
	return nil
}

// WaitsForHosts reports whether a later plan has more changes, once the hosts have the file's settings.
func (p *Plan) WaitsForHosts() bool { return p.planners != nil && p.planners.upstreams.deferred }

// Close revokes the read token. Later calls do nothing.
func (p *Plan) Close(ctx context.Context) {
	if p.session.conn != nil {
		p.session.disconnect(ctx)
	}
	if login := p.requester.login; login != nil {
		login.Close()
	}
	p.admin.Close()
}
