package subaccount

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/eventbody"
	"github.com/creto-systems/creto/nhi/registry"
)

const (
	// KindCreate creates a customer's account below the account of the event's token. Its body is a
	// [kind.AccountBody], and its addendum has the name.
	KindCreate = "quota.account.customer"
	// ActionCreate allows KindCreate, in a token and its delegation.
	ActionCreate = "subaccount.create"
	// AccountType is the type of such an account.
	AccountType = "customer"

	// ActionSignUp lets a workload create and change the billing customers below its account.
	ActionSignUp = "subaccount.signup"
	// SubscriptionType is the type of an account that such a workload creates below a customer's.
	SubscriptionType = "subscription"

	// CapName names the cap, in the scope with ActionCreate, on the number of accounts.
	CapName = "subaccounts"
	// DefaultLimit applies to a scope without that cap.
	DefaultLimit = 10_000
	// MaxLimit bounds every cap, because accounts are never deleted.
	MaxLimit = 100_000

	tableCounts ledger.Table = 0x9e // parent account → how many accounts its tokens have created
)

// Kinds returns the event kinds of this package.
func Kinds() []ledger.Kind {
	return []ledger.Kind{{
		Name: KindCreate, Right: ledger.WorkRight(), Since: level.CustomerAccounts, Class: ledger.Ask, Handler: handler{}, Tokens: true,
		Check: eventbody.Check(kind.DecodeAccountBody), OtherAction: func(ledger.View, *nhi.Event) string { return ActionCreate },
	}}
}

type handler struct{}

func (handler) Name() string { return "subaccount" }

func (handler) Tables() []ledger.Table {
	return []ledger.Table{tableCounts, meter.TableAccount, meter.TableChild}
}

func (handler) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

func (handler) Decide(v ledger.View, ev *ledger.Event, _ ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeAccountBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	if ev.Token == nil || ev.Chain == nil || !ev.Token.HasSubaccounts() || !mayPlace(v, ev.Token, b) {
		return meter.Refuse(verify.OutcomeUnauthorized, "only a token with "+registry.ActionSubaccounts+" creates a customer's account, directly below its own")
	}
	writes, refused := meter.CreateAccount(v, b)
	if refused != nil {
		return refused.Decision()
	}
	if why := checkCreation(v, ev.Token, ev.Chain); why != "" {
		return meter.Refuse(verify.OutcomeLimit, why)
	}
	own := ev.Token.Account
	count := ledger.Write{Table: tableCounts, Key: own[:], Value: binary.BigEndian.AppendUint64(nil, created(v, own)+1)}
	// Policies see an account's ancestors, so an earlier verdict is not one about this account. Sidecars
	// also cache an unknown account's ancestors until the epoch changes. The edge decides other events again.
	return ledger.Decision{Writes: append(writes, count), Bump: ledger.BumpEntities}
}

// mayPlace reports whether a token can give a new account its parent and type.
func mayPlace(v ledger.View, token *registry.Token, b *kind.AccountBody) bool {
	if b.Type == SubscriptionType && v.Active() >= level.SignUps && slices.Contains(token.Actions, ActionSignUp) {
		return meter.Tree{View: v}.IsDescendant(b.Parent, token.Account)
	}
	return b.Parent == token.Account && b.Type == AccountType
}

// checkCreation returns why a token cannot create another account, or "". The log stores the text.
func checkCreation(v ledger.View, token *registry.Token, chain *registry.Chain) string {
	limit, capped := chain.Cap(registry.Request{Action: ActionCreate, Account: token.Account, Tree: meter.Tree{View: v}}, CapName)
	if !capped {
		limit = DefaultLimit
	}
	limit = min(limit, MaxLimit)
	switch {
	case limit == 0 || !slices.Contains(token.Actions, ActionCreate):
		return "the token lacks " + ActionCreate + "; set customers.create in the workload's entry, and name that action in a sub-agent's scope"
	case created(v, token.Account) >= limit:
		return fmt.Sprintf("the agent has created its limit of %d accounts; raise customers.create in its entry", limit)
	}
	return ""
}

func created(v ledger.View, parent nhi.ID) uint64 {
	value, ok := v.Get(tableCounts, parent[:])
	if !ok {
		return 0
	}
	return binary.BigEndian.Uint64(value)
}
