package signing

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// maxShownScopes is how many scopes of a link a hint spells out.
const maxShownScopes = 6

// held is an event that did not have the authority it needed, and what became of it.
type held struct {
	event   *nhi.Event
	flag    *creto.Flag // nil = refused
	rule    string      // that it broke; may be empty
	inChain bool        // a delegation broke the rule, not the signer's key
}

// namesLink reports whether a refusal of the registry is about a link of the delegation chain.
func namesLink(detail []byte) bool {
	var why registry.Refusal
	return canon.Unmarshal(detail, &why) == nil && why.Hop != nil
}

// ruleOf names the rule that a refusal of the registry says was broken; "" if it is no such refusal.
func ruleOf(detail []byte) string {
	var why registry.Refusal
	if len(detail) == 0 || canon.Unmarshal(detail, &why) != nil {
		return ""
	}
	return why.Name
}

// FlagText is the outcome that a flagged fact would have had as an ask, and the rule; "" without a flag.
func FlagText(f *creto.Flag) string {
	if f == nil {
		return ""
	}
	s := f.Outcome.String()
	if rule := ruleOf(f.Refusal); rule != "" {
		s += ": " + strings.ReplaceAll(rule, "_", " ")
	}
	return s
}

// ExplainAuthority says that a fact was flagged, and adds to a refusal what the chain would have allowed.
func ExplainAuthority(ctx context.Context, env *cmdenv.Env, w *Actor, err error) error {
	if w.last == nil {
		return err
	}
	hint := ""
	switch w.last.rule {
	case registry.CodeDenied.String():
		hint = scopeHint(ctx, w)
	case registry.CodeExpired.String(), registry.CodeLinkRevoked.String():
		if hint = replacedKeyHint(ctx, w); hint == "" {
			hint = renewalHint(ctx, env, w)
		}
	case registry.CodeKeyRevoked.String():
		hint = replacedKeyHint(ctx, w)
	case registry.CodeWeakSuite.String():
		hint = "a key or a parent delegation uses a retired signature suite; `creto suite dependents` lists them, and `creto key rotate` replaces keys"
	case registry.CodeRevoked.String(), registry.CodeSuspended.String():
		hint = "the signer, a parent agent or the owner is not active; ask an administrator, who can run `creto identity list`"
	default:
		hint = deputyHint(w)
	}
	if w.last.flag != nil {
		env.Infof("creto: the event was recorded because it reports past activity, but it is flagged: %s", FlagText(w.last.flag))
		if hint != "" {
			env.Infof("  hint: %s", hint)
		}
		return err
	}
	if _, ok := errors.AsType[*creto.RefusedError](err); !ok || hint == "" {
		return err
	}
	f := cmdenv.Explain(err)
	return &exit.Failure{Code: f.Code, Err: err, Hints: append(f.Hints, hint)}
}

// replacedKeyHint returns "" unless the signer's identity is known to have a newer key.
func replacedKeyHint(ctx context.Context, w *Actor) string {
	if w.last.inChain {
		return ""
	}
	tenant, used := w.Tenant(), w.Signer.Public().ID()
	r, _ := cretov1.NewIdentityServiceClient(w.Client).GetIdentity(ctx, &cretov1.GetIdentityRequest{Tenant: tenant[:], Id: w.Key.ID[:]})
	if current := r.GetIdentity().GetKeyId(); len(current) == 0 || bytes.Equal(current, used[:]) {
		return ""
	}
	return "this key was replaced by a rotation or a handover to a new owner; get the current files from the owner or from whoever replaced it"
}

// renewalHint names the first delegation of the event's chain that has ended, and how to replace it.
func renewalHint(ctx context.Context, env *cmdenv.Env, w *Actor) string {
	tenant, link := w.Tenant(), w.last.event.Link
	r, err := cretov1.NewIdentityServiceClient(w.Client).GetChain(ctx, &cretov1.GetChainRequest{Tenant: tenant[:], LinkId: link[:]})
	if err != nil {
		return ""
	}
	fix := "create a new one with `creto delegation create`"
	if env.Settings.Agent != nil {
		fix = "run `creto agent renew " + env.Settings.Agent.Name + "` as its owner, and update any copies of its files"
	}
	var path []string
	for _, l := range r.GetLinks() {
		if len(path) == 0 {
			path = append(path, cmdenv.IDOf(l.GetIssuer()))
		}
		path = append(path, cmdenv.IDOf(l.GetSubject()))
		expires := time.UnixMilli(l.GetExpiresMs()).UTC()
		ended := "expired at " + expires.Format(time.RFC3339)
		if l.GetRevokedIndex() != 0 {
			ended = "was revoked"
		} else if expires.UnixNano() > r.GetRead().GetTimeNs() {
			continue
		}
		return fmt.Sprintf("delegation %q %s; %s", env.Label(names.Identity, strings.Join(path, " > ")), ended, fix)
	}
	return ""
}

// scopeHint holds what an event is about against what the chain allows; "" if that cannot be found out.
func scopeHint(ctx context.Context, w *Actor) string {
	ev, tenant := w.last.event, w.Tenant()
	if ev.Link.IsZero() {
		return ""
	}
	r, err := cretov1.NewIdentityServiceClient(w.Client).GetChain(ctx, &cretov1.GetChainRequest{Tenant: tenant[:], LinkId: ev.Link[:]})
	if err != nil || len(r.GetLinks()) == 0 {
		return ""
	}
	l, err := registry.DecodeLink(r.GetLinks()[len(r.GetLinks())-1].GetBody())
	if err != nil {
		return ""
	}
	return scopeText(ev, l.Scopes)
}

func scopeText(ev *nhi.Event, scopes []registry.Scope) string {
	var allowed []string
	for i, s := range scopes {
		if i == maxShownScopes {
			allowed = append(allowed, fmt.Sprintf("%d more", len(scopes)-i))
			break
		}
		on := " on " + s.Resource
		if s.Resource == "*" {
			on = " on anything"
		}
		allowed = append(allowed, strings.Join(s.Actions, ", ")+on)
	}
	about := ev.Kind
	if ev.Kind == oversight.Request {
		if b, err := oversight.DecodeRequestBody(ev.Body); err == nil {
			about += " of " + b.Action.Operation + " on " + b.Action.Resource
		}
	}
	if ev.Account.IsZero() {
		about += " with no account (set one with --account or CRETO_ACCOUNT)"
	} else {
		about += " for account:" + ev.Account.String()
	}
	return fmt.Sprintf("delegation %s… allows %s; this event is %s", ev.Link.String()[:12], strings.Join(allowed, "; "), about)
}
