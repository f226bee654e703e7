package manifest

import (
	"context"
	"fmt"
	"time"

	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/ops/backupwait"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Submitter signs and submits one event. [creto.Agent] implements it.
type Submitter interface {
	Do(ctx context.Context, kind string, body []byte, opts ...creto.EventOption) (*creto.Result, error)
}

// ApplyConfig holds the dependencies of Apply. All fields are required.
type ApplyConfig struct {
	Submitter Submitter
	// SaveIDs persists the account IDs. It runs before each account is created, so that a retry
	// after a lost response uses the same ID.
	SaveIDs func(map[string]nhi.ID) error
	// StoreBook uploads a price book after it is proposed. The proposal stands if that fails.
	StoreBook func(context.Context, *price.Book)
	// StepTimeout limits each submission.
	StepTimeout time.Duration
}

// Steps returns the changes that Apply submits. It fails if one of them would drop personal data
// that the caller cannot read, or lacks a secret.
func (p *Plan) Steps() ([]Change, error) {
	var steps []Change
	for _, c := range p.Changes {
		if c.kind == "" && c.send == nil {
			continue
		}
		if c.refusal != nil {
			return nil, c.refusal
		}
		steps = append(steps, c)
	}
	return steps, nil
}

// Apply submits the steps in order and adds new accounts to the manifest's IDs. It is not atomic:
// it stops at the first error, and a new plan contains the remaining steps.
func (p *Plan) Apply(ctx context.Context, cfg ApplyConfig) error {
	steps, err := p.Steps()
	if err != nil {
		return err
	}
	for i, c := range steps {
		if err := p.submit(backupwait.Step(ctx, i == len(steps)-1), cfg, c); err != nil {
			return fmt.Errorf("%s %s: %w", c.Resource, c.Name, err)
		}
		if c.book != nil {
			cfg.StoreBook(ctx, c.book)
		}
	}
	return nil
}

func (p *Plan) submit(ctx context.Context, cfg ApplyConfig, c Change) error {
	ctx, cancel := context.WithTimeout(ctx, cfg.StepTimeout)
	defer cancel()
	if c.send != nil {
		return c.send(ctx, cfg.Submitter)
	}
	body, err := c.body()
	if err != nil {
		return err
	}
	if c.assignID != nil {
		c.assignID()
		if err := cfg.SaveIDs(p.ids); err != nil {
			return fmt.Errorf("save account IDs: %w", err)
		}
	}
	opts := append([]creto.EventOption{creto.WithAccount(nhi.ID{})}, c.options...)
	_, err = cfg.Submitter.Do(ctx, c.kind, body, opts...)
	return err
}
