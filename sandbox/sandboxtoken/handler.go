// Package sandboxtoken issues the short-lived tokens with which a sandbox node makes a sandbox's
// model calls and requests its actions, in the name of its agent.
//
// A token allows only one of the two. The creator consents to model calls by asking for the secret
// [kind.InferenceSecret], and to the recording of actions with [kind.RunSecret]. The node generates
// the token's text, so the sandbox never learns it. A run's token for actions can also call the MCP
// tools that its creator's token can.
package sandboxtoken

import (
	"context"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	approval "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/sandbox"
	"github.com/creto-systems/creto/sandbox/kind"
)

// Kinds returns the event kinds of this package.
func Kinds(sandboxes *sandbox.Sandbox) []ledger.Kind {
	check := func(ev *nhi.Event) error {
		_, err := kind.DecodeTokenBody(ev.Body)
		return err
	}
	hold := func(_ context.Context, v ledger.View, ev *nhi.Event, _ *nhi.PublicKey) error {
		_, err := decodeBody(v, ev)
		return err
	}
	return []ledger.Kind{{
		Name: kind.Token, Since: level.CodingAgents, Class: ledger.Ask, Nodes: true,
		Handler: handler{sandboxes}, Check: check, Hold: hold,
	}}
}

func decodeBody(v ledger.View, ev *nhi.Event) (*kind.TokenBody, error) {
	b, err := kind.DecodeTokenBody(ev.Body)
	if err != nil {
		return nil, err
	}
	if b.Actions && v.Active() < level.Runs {
		return nil, fmt.Errorf("a token for actions requires feature level %d", level.Runs)
	}
	return b, nil
}

type handler struct{ sandboxes *sandbox.Sandbox }

func (handler) Name() string { return "sandboxtoken" }

func (handler) Tables() []ledger.Table {
	return []ledger.Table{ledger.Table(registry.TableShortToken), ledger.Table(registry.TableRegistration), sandbox.TableRun, sandbox.TableRunToken}
}

// Expire has no timers: package signin deletes expired tokens.
func (handler) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

func (h handler) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := decodeBody(v, ev.Event)
	if err != nil {
		return refuse(verify.OutcomeInvalid, "the body is invalid")
	}
	s, ok := sandbox.Get(v, b.Claim)
	switch {
	case !ok || s.Session == nil || !ev.SignerSystem || s.Node != ev.Signer.ID || s.Account != ev.Account:
		return refuse(verify.OutcomeNotFound, "the sandbox does not exist, or belongs to another node")
	case s.Session.Receipt == 0 || h.sandboxes.MustEnd(v, b.Claim, at.Time) != "":
		return refuse(verify.OutcomeClosed, "the sandbox is not running")
	}
	scopeOf := modelScope
	if b.Actions {
		scopeOf = actionScope
	}
	scope, refusal := scopeOf(v, s)
	if refusal != "" {
		return refuse(verify.OutcomeUnauthorized, refusal)
	}
	d := signin.IssueToken(v, at, &registry.TokenCreateBody{
		Token: b.Token, Agent: s.Agent, Link: s.Link, Account: s.Account, Expires: at.Time + int64(kind.TokenLifetime), Actions: scope,
	})
	if b.Actions { // the causes of the creator's requests are also causes of the sandbox's
		creator := registry.TokenProvenance(ledger.RegistryView(v), s.Session.Token)
		d.Writes = append(d.Writes, ledger.RegistryWrites(registry.SetTokenProvenance(b.Token, creator)...)...)
	}
	if !s.Session.Run || !d.Outcome.Accepted() {
		return d
	}
	added := sandbox.AddRunToken(v, b.Claim, b.Token)
	if !added.Outcome.Accepted() {
		return added
	}
	d.Writes = append(d.Writes, added.Writes...)
	return d
}

// modelScope returns what a sandbox's token for model calls allows, or why it gets none.
func modelScope(v ledger.View, s *sandbox.Info) (scope []string, refusal string) {
	if !slices.Contains(s.Session.Secrets, kind.InferenceSecret) {
		return nil, "the sandbox did not ask for the secret " + kind.InferenceSecret
	}
	creator, err := registry.ResolveToken(ledger.RegistryView(v), s.Session.Token, v.NextIndex())
	if err != nil || creator.Account != s.Account || !creator.Covers(meterkind.CallReserve) || !creator.Covers(meterkind.CallSettle) {
		return nil, "create the sandbox with a token that is bound to an account and allows inference.*"
	}
	if v.Active() >= level.SandboxHooks && !s.Session.Run {
		if supervised, err := authn.Supervised(ledger.RegistryView(v), creator, v.NextIndex()); supervised || err != nil {
			return nil, authn.NoSandboxHook
		}
	}
	return []string{meterkind.TokenDataClass(creator.Actions).Action(), meterkind.CallReserve, meterkind.CallSettle}, ""
}

// actionScope returns what a sandbox's token for actions allows, or why it gets none.
func actionScope(v ledger.View, s *sandbox.Info) (scope []string, refusal string) {
	creator, err := registry.ResolveToken(ledger.RegistryView(v), s.Session.Token, v.NextIndex())
	requests := err == nil && creator.Covers(approval.Request) && creator.Covers(approval.Claim)
	if !s.Session.Run && !requests {
		return nil, "create the sandbox with a token that allows approval.*"
	}
	scope = []string{approval.Cancel, approval.Claim, approval.Report, approval.Request}
	if s.Session.Run && requests && v.Active() >= level.RunServers {
		tools := toolScope(creator)
		scope = append(scope, tools[:min(len(tools), registry.MaxTokenActions-len(scope)-1)]...)
	}
	return append(scope, kind.ActionsMark), ""
}

func refuse(code verify.OutcomeCode, hint string) ledger.Decision {
	return ledger.Decision{Outcome: code, Detail: (&kind.Refusal{Hint: hint}).Encode()}
}
