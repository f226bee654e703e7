// Package signing submits a command's events: signed with a key, or as a change request that an admin
// confirms with a passkey.
package signing

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	creto "github.com/creto-systems/creto/sdk/go"
)

// observe keeps what the registry held against an event. Facts take effect nevertheless, which their result alone hides.
func (w *Actor) observe(payload []byte, r *creto.Result) {
	if r.State == creto.StateConflict { // its detail is of the event that had the id first
		return
	}
	detail := r.Detail
	if r.Flag != nil {
		detail = r.Flag.Refusal
	} else if r.Err() == nil {
		return
	}
	rule := ruleOf(detail)
	if len(detail) == 0 && r.Outcome == verify.OutcomeUnauthorized { // an administrative event has no detail
		rule = registry.CodeUnauthorized.String()
	}
	ev, err := nhi.DecodeEvent(payload)
	if err != nil || r.Flag == nil && rule == "" {
		return
	}
	w.last = &held{ev, r.Flag, rule, namesLink(detail)}
}

// Role says who signs what a command sends, unless --as or CRETO_AS names somebody.
type Role int

const (
	ByActor     Role = iota // whoever acts: nobody else is asked
	ByAuthority             // the tenant's authority, a registrar or a tenant admin: CRETO_AUTHORITY
	ByAdmin                 // an admin: CRETO_ADMIN
)

// signerFile returns the key file of the identity that signs, and the setting that names it. Who was named signs, whatever the
// command: what an agent may not do must not happen by a stronger key that lies beside its own.
func signerFile(s *cmdenv.Settings, by Role) (path, setting string) {
	switch {
	case s.As != "":
		return s.As, "as"
	case by == ByAuthority:
		return s.Authority, "authority"
	case by == ByAdmin:
		return s.Admin, "admin"
	}
	return "", "as"
}

var errNoKey = errors.New("no signing key")

// Signer reads the key file of the identity that signs.
func Signer(ctx context.Context, env *cmdenv.Env, by Role) (keyfile.Key, *nhi.PrivateKey, error) {
	path, setting := signerFile(&env.Settings, by)
	if path == "" {
		hints := []string{"pass --agent NAME or --as KEYFILE, or set CRETO_" + strings.ToUpper(setting)}
		return keyfile.Key{}, nil, exit.UsageError(errNoKey, append(hints, KeyHints(&env.Settings, by)...)...)
	}
	return env.ReadKey(ctx, path)
}

// KeyHints says how somebody who has no key runs a command on a company's cluster.
func KeyHints(s *cmdenv.Settings, by Role) []string {
	switch {
	case by != ByAdmin && s.LoginHasRole(roles.Finance) && !s.LoginHasRole(roles.Billing):
		return []string{hintFinance, hintAdminLogin}
	case by == ByActor && s.LoginHasRole(roles.TenantAdmin):
		return []string{"only the signer's own key can do this, not an admin's passkey; `creto agent create` gives an agent its delegation"}
	case by == ByActor:
		return nil
	case by == ByAdmin, s.LoginHasRole(roles.TenantAdmin): // the login has not been enough
		return []string{hintRecovery}
	}
	return []string{hintAdminLogin}
}

// HasSigner reports whether the settings name a key for a role.
func HasSigner(s *cmdenv.Settings, by Role) bool {
	path, _ := signerFile(s, by)
	return path != ""
}

// hintOfSigner says whom CRETO_AS kept from signing, where the usual signer of a command might have had the authority.
func hintOfSigner(s *cmdenv.Settings, by Role, err error) string {
	usual := map[Role]string{ByAuthority: s.Authority, ByAdmin: s.Admin}[by]
	if _, refused := errors.AsType[*creto.RefusedError](err); !refused || usual == "" || usual == s.As || s.As == "" || strings.HasPrefix(s.From["as"], "--") {
		return ""
	}
	return fmt.Sprintf("signed with %s from %s; pass --as %s to use this command's default signer", s.As, s.From["as"], shellword.Quote(usual))
}

// Actor says who acts in one command.
type Actor struct {
	*creto.Agent
	Key    keyfile.Key
	Signer *nhi.PrivateKey
	Client *creto.Client
	last   *held // the last event that its authority held back or flagged

	requester *requester // nil if Signer is a registered key
}

// Act connects as the identity that signs, in the tenant of its key file, or else of the settings.
// With an admin's login and no key, each submission becomes a change request; see [Actor.Together].
func Act(ctx context.Context, env *cmdenv.Env, by Role, fn func(ctx context.Context, w *Actor) error) error {
	if SendsRequests(&env.Settings, by) {
		return (Requests{Env: env}).Act(ctx, fn)
	}
	return act(ctx, env, by, env.Call, fn)
}

// ActUnbounded is [Act] without a time limit.
func ActUnbounded(ctx context.Context, env *cmdenv.Env, by Role, fn func(ctx context.Context, w *Actor) error) error {
	if SendsRequests(&env.Settings, by) {
		return env.CallUnbounded(ctx, func(ctx context.Context, c *creto.Client) error {
			w, err := (Requests{Env: env}).ActorOrSigner(ctx, c, by)
			if err != nil {
				return err
			}
			return ExplainAuthority(ctx, env, w, fn(ctx, w))
		})
	}
	return act(ctx, env, by, env.CallUnbounded, fn)
}

func act(ctx context.Context, env *cmdenv.Env, by Role, call func(context.Context, func(context.Context, *creto.Client) error) error, fn func(context.Context, *Actor) error) error {
	k, signer, err := Signer(ctx, env, by)
	if err != nil {
		return err
	}
	return call(ctx, func(ctx context.Context, c *creto.Client) error {
		actAs := ActAs
		if _, setting := signerFile(&env.Settings, by); setting == "authority" {
			actAs = ActInOwnName
		}
		w, err := actAs(ctx, env, c, k, signer)
		if err != nil {
			return err
		}
		err = ExplainAuthority(ctx, env, w, fn(ctx, w))
		if h := hintOfSigner(&env.Settings, by, err); h != "" {
			f := cmdenv.Explain(err)
			return &exit.Failure{Code: f.Code, Err: err, Hints: append(f.Hints, h)}
		}
		return err
	})
}

// ActAs connects as the owner of a key, under the delegation that the settings name.
func ActAs(ctx context.Context, env *cmdenv.Env, c *creto.Client, k keyfile.Key, signer *nhi.PrivateKey) (*Actor, error) {
	return actUnder(ctx, env, c, k, signer, env.Settings.Link)
}

// ActInOwnName is ActAs without a delegation, as registrars and tenant admins must sign. It keeps
// the delegation of an agent, and one that --link names.
func ActInOwnName(ctx context.Context, env *cmdenv.Env, c *creto.Client, k keyfile.Key, signer *nhi.PrivateKey) (*Actor, error) {
	if k.Role == "agent" || env.Settings.From["link"] == "--link" {
		return ActAs(ctx, env, c, k, signer)
	}
	return actUnder(ctx, env, c, k, signer, nhi.LinkID{})
}

func actUnder(ctx context.Context, env *cmdenv.Env, c *creto.Client, k keyfile.Key, signer *nhi.PrivateKey, link nhi.LinkID) (*Actor, error) {
	tenant := k.Tenant
	if tenant.IsZero() && k.Role != "admin" && k.Role != "node" {
		tenant = env.Settings.Tenant
	}
	// A key that --as names says which tenant is meant, unless --tenant does; one from the environment does not outweigh CRETO_TENANT.
	source := env.Settings.From["tenant"]
	if !tenant.IsZero() && !env.Settings.Tenant.IsZero() && env.Settings.Tenant != tenant && (source == "--tenant" || env.Settings.From["as"] != "--as") {
		return nil, exit.UsageError(fmt.Errorf("the key belongs to tenant %s, not to %s (from %s)", tenant, env.Settings.Tenant, source),
			"pass a key of that tenant with --as or CRETO_AUTHORITY")
	}
	if k.Role == "agent" && link.IsZero() {
		return nil, exit.UsageError(errors.New("an agent acts only under a delegation chain"), "pass --agent NAME, or --link with an id from `creto delegation create`")
	}
	if k.Role == "admin" || k.Role == "authority" {
		link = nhi.LinkID{}
	}
	w := &Actor{Key: k, Signer: signer, Client: c}
	agent, err := creto.Connect(ctx, creto.AgentConfig{
		Client: c, Signer: signer, ID: k.ID, Link: link, Account: env.Settings.Account, Tenant: tenant, Observe: w.observe,
	})
	if status.Code(err) == codes.NotFound && !k.Tenant.IsZero() && k.Tenant != env.Settings.Tenant {
		return nil, &exit.Failure{Code: exit.NotFound, Err: fmt.Errorf("this key belongs to another ledger: its tenant %s is not known here", k.Tenant),
			Hints: []string{"check that the token belongs to the key's tenant, or create a key with `creto identity create`"}}
	}
	if err != nil {
		return nil, err
	}
	w.Agent = agent
	if k.Role == "admin" {
		renewAdminIfDue(ctx, env, w)
	}
	return w, nil
}

// submitted is what became of one event. JSON names are a contract.
type submitted struct {
	State    string         `json:"state"`
	Index    cmdenv.Count   `json:"index"`
	Outcome  string         `json:"outcome"`
	Flagged  string         `json:"flagged,omitempty"` // with accepted_flagged: what an ask would have got
	Time     cmdenv.Instant `json:"time"`
	Quality  string         `json:"time_quality"`
	Height   string         `json:"height"`
	LeafHash string         `json:"leaf_hash"`
	Reason   string         `json:"reason,omitempty"`
}

func (s submitted) QuietID() string { return s.Index.String() }

func SubmittedOf(r *creto.Result) submitted {
	return submitted{
		State: string(r.State), Index: cmdenv.Count(r.Index), Outcome: r.Outcome.String(), Flagged: FlagText(r.Flag), Time: cmdenv.Instant(r.Time),
		Quality: r.Quality, Height: r.Height, LeafHash: hex.EncodeToString(r.LeafHash[:]), Reason: r.Reason,
	}
}

// Do submits one event and prints what became of it.
func Do(ctx context.Context, env *cmdenv.Env, by Role, kind string, body []byte, opts ...creto.EventOption) error {
	return Act(ctx, env, by, func(ctx context.Context, w *Actor) error {
		r, err := w.Do(ctx, kind, body, opts...)
		if err != nil {
			return err
		}
		return env.PrintObject(SubmittedOf(r))
	})
}

// DoBody submits one event and shows what became of it.
func DoBody(ctx context.Context, env *cmdenv.Env, by Role, kind string, body func(w *Actor) (interface{ Encode() ([]byte, error) }, error)) error {
	return Act(ctx, env, by, func(ctx context.Context, w *Actor) error {
		b, err := body(w)
		if err != nil {
			return err
		}
		raw, err := b.Encode()
		if err != nil {
			return exit.UsageError(err)
		}
		r, err := w.Do(ctx, kind, raw)
		if err != nil {
			return err
		}
		return env.PrintObject(SubmittedOf(r))
	})
}
