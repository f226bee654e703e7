package manifest

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Action says how a difference is resolved. The values appear in machine-readable output.
type Action string

// The actions of a plan.
const (
	Create  Action = "create"
	Update  Action = "change"
	Propose Action = "propose" // a price book, which a second person must approve
	Pending Action = "pending" // a price book that is waiting for approval
	Extra   Action = "extra"   // reported, but left unchanged
)

// Diff describes one difference between a manifest and the ledger. It holds no personal data.
type Diff struct {
	Action   Action
	Resource string // for example "account", "quota" or "price book"
	Name     string
	From, To string
}

// Approval identifies a price book that a second person must approve.
type Approval struct {
	BookID string
	Source string // the book's file, or its SHA-256 if the manifest names no file
}

// Change is a difference and the event, if any, that resolves it.
type Change struct {
	Diff
	Approval *Approval // set for Propose and Pending
	// FromText and ToText, if either is set, are From and To for people, with amounts in their currency or unit.
	FromText, ToText string
	// Removes and Changes name what a new policy does to the published rules and chains.
	Removes, Changes []string

	kind     string                 // empty if there is no event to submit
	body     func() ([]byte, error) // called after earlier steps have assigned their IDs
	assignID func()                 // records the ID of a new account
	book     *price.Book            // stored after it is proposed
	options  []creto.EventOption
	send     func(context.Context, Submitter) error // replaces kind and body
	refusal  error                                  // why this caller must not apply the change
}

// Plan lists the differences between a manifest and the ledger in dependency order.
type Plan struct {
	Changes  []Change
	Warnings []string // likely mistakes
	Unread   []string // what could not be compared
	Notes    []string // what stays although the files omit it

	ids map[string]nhi.ID
}

// Config names the ledger to plan against.
type Config struct {
	Conn   grpc.ClientConnInterface
	Tenant nhi.ID
	Reason string              // recorded with each quota change; optional
	Getenv func(string) string // reads channel secrets; needed only to apply the plan
	Prune  bool                // also remove the generated rules and the teams' sign-in rules that the files omit
}

// NewPlan compares a manifest from Load or Export with the ledger. It adds the accounts that it finds
// by their paths to the manifest's IDs.
func NewPlan(ctx context.Context, cfg Config, spec *Manifest) (*Plan, error) {
	p := &Plan{ids: spec.IDs}
	current, err := listAccounts(ctx, cfg.Conn, cfg.Tenant)
	if err != nil {
		return nil, err
	}
	if err := p.findAccounts(ctx, cfg, spec, current); err != nil {
		return nil, err
	}
	accounts, err := planAccounts(cfg.Tenant, spec, spec.IDs, current)
	if err != nil {
		return nil, err
	}
	meters, err := planMeters(ctx, cfg.Conn, cfg.Tenant, spec)
	if err != nil {
		return nil, err
	}
	quotas, err := p.planQuotas(ctx, cfg, spec, current)
	if err != nil {
		return nil, err
	}
	customers, err := p.planCustomers(ctx, cfg.Conn, cfg.Tenant, spec, spec.IDs)
	if err != nil {
		return nil, err
	}
	prices, err := planPrices(ctx, cfg.Conn, cfg.Tenant, spec)
	if err != nil {
		return nil, err
	}
	channels, err := p.planChannels(ctx, cfg, spec)
	if err != nil {
		return nil, err
	}
	templates, err := planSandboxTemplates(ctx, cfg, spec)
	if err != nil {
		return nil, err
	}
	signIn, err := p.planSignIn(ctx, cfg, spec)
	if err != nil {
		return nil, err
	}
	policy, err := p.planPolicy(ctx, cfg, spec)
	if err != nil {
		return nil, err
	}
	if spec.Policy != nil {
		p.Warnings = append(p.Warnings, spec.Policy.source.Lint()...)
	}
	p.Warnings = append(p.Warnings, sandboxTemplateWarnings(spec)...)
	// The policy comes last, because it can forbid the other changes.
	p.Changes = slices.Concat(accounts, meters, quotas, customers, prices, planClosings(spec, spec.IDs, current), channels, templates, signIn, policy)
	return p, nil
}

// idString formats an ID from an API response. It returns "" for a zero or malformed ID.
func idString(b []byte) string {
	if len(b) != len(nhi.ID{}) || nhi.ID(b).IsZero() {
		return ""
	}
	return nhi.ID(b).String()
}

func mapSlice[S, T any](in []S, f func(S) T) []T {
	out := make([]T, len(in))
	for i, v := range in {
		out[i] = f(v)
	}
	return out
}
