// Package tenant makes a cluster's tenant match the file. It compares each item in the file, in the
// cluster and in creto.state, so that changes from the console stay.
package tenant

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/creto-systems/creto/cmd/creto/internal/setup/consent"
	"github.com/creto-systems/creto/cmd/creto/internal/setup/recovery"
	"github.com/creto-systems/creto/cmd/creto/internal/setup/spec"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	reason    = "creto setup" // in the log
	stepLimit = 2 * time.Minute
)

// Config holds the inputs of NewPlan. All fields but Login are required.
type Config struct {
	File     *spec.File
	Recovery *recovery.Data
	Prices   []byte        // the content of File.Prices
	Cluster  creto.Options // with a cluster admin's certificate
	Turn     *Turn         // the same for all plans of a run

	// Print receives one line for the operator, such as an invitation link.
	Print func(line string)
	// Warn receives each doubt about the file.
	Warn func(line string)
	// Kept receives each change from the console or CLI that differs from the file, and stays.
	Kept func(line string)
	// Incomplete receives each part of the file that cannot be applied yet.
	Incomplete func(line string)
	// Ask returns the operator's answer to a question, or false if nobody can answer.
	Ask func(question string) bool
	// TrustNames accepts, with a warning, a person who signs in under a name that the file was waiting for.
	TrustNames bool
	// Login returns the token of the operator's login as an admin of the tenant, or "" if they have none. It can be nil.
	Login func(ctx context.Context, tenant nhi.ID) (string, error)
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

	session  *session
	merger   *merger
	planners *planners // nil until the tenant exists
	admin    *creto.Client
	isNew    bool
	items    []*planItem
}

// NewPlan compares the tenant with the file. It adds only a read token to the ledger.
func NewPlan(ctx context.Context, cfg Config) (_ *Plan, err error) {
	state, err := LoadState(cfg.File, cfg.Recovery.Tenant)
	if err != nil {
		return nil, err
	}
	p := &Plan{session: newSession(&cfg), merger: &merger{cfg: &cfg, state: state}}
	if p.admin, err = creto.Dial(ctx, cfg.Cluster); err != nil {
		return nil, err
	}
	if err := p.read(ctx); err != nil {
		p.Close(ctx)
		return nil, err
	}
	return p, nil
}

func (p *Plan) read(ctx context.Context) error {
	t := p.session
	_, err := t.getTenant(ctx, p.admin)
	if p.isNew = creto.NotFound(err); err != nil && !p.isNew {
		return fmt.Errorf("set up tenant %s: %w", t.id, err)
	}
	if p.Restore, err = lastRestore(ctx, p.admin); err != nil {
		return err
	}
	if !p.isNew {
		if err := p.connect(ctx); err != nil {
			return err
		}
		if p.merger.restored = p.merger.followsRestore(p.Restore); p.merger.restored {
			t.printf("The cluster was restored or recovered, and can have lost changes, so the values in %s win.", t.File.Path)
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
	return t.Turn.check(ctx, t, p.merger.state, p.Restore)
}

// planItems returns the changes of the tenant's items.
func (p *Plan) planItems(ctx context.Context) (changes []string, err error) {
	if p.planners, err = newPlanners(ctx, p.session, p.merger); err != nil {
		return nil, err
	}
	items, err := p.planners.plan(ctx)
	if err != nil {
		return nil, err
	}
	p.items, changes, err = p.merger.reconcile(items)
	return changes, err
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
	if err := p.merger.apply(ctx, p.items); err != nil {
		return err
	}
	if p.Restore != p.merger.state.Restore || p.merger.renamed {
		p.merger.state.Restore = p.Restore
		if err := p.merger.state.Write(); err != nil {
			return err
		}
	}
	return p.planners.report(ctx)
}

// Close revokes the read token. Later calls do nothing.
func (p *Plan) Close(ctx context.Context) {
	if p.session.conn != nil {
		p.session.disconnect(ctx)
	}
	p.admin.Close()
}
