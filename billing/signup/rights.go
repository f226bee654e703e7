package signup

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// allowedKinds are the kinds that a node signs for a workload that signs up customers.
var allowedKinds = []string{
	kind.CustomerSet, kind.SubscriptionSet, kind.SubscriptionResume, kind.SubscriptionCancel,
	kind.FundOpen, kind.FundTopUp, kind.FundClose,
}

// Allow changes the allowedKinds among kinds so that they accept such a workload's token.
func Allow(kinds []ledger.Kind) []ledger.Kind {
	for i := range kinds {
		k := &kinds[i]
		if !slices.Contains(allowedKinds, k.Name) {
			continue
		}
		k.Tokens, k.TokensSince = true, level.SignUps
		k.Right.TokenAction = subaccount.ActionSignUp
		k.OtherAction = func(v ledger.View, ev *nhi.Event) string {
			if v.Active() < level.SignUps || ev.Gateway == nil {
				return ""
			}
			return subaccount.ActionSignUp
		}
		k.Handler = handler{k.Handler}
	}
	return kinds
}

// handler authorizes the events of tokens, and leaves every decision to the kind's own handler.
type handler struct{ ledger.Handler }

func (h handler) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	if ev.Token == nil || ev.Lost {
		return h.Handler.Decide(v, ev, at)
	}
	if !workload.MaySignUp(v, ev.Token) {
		return meter.Refuse(verify.OutcomeUnauthorized, "only a workload with customers.sign_up in its entry can do this with a token")
	}
	version, allowed := scope{v, ev.Token.Account}.check(ev.Kind, ev.Body, at.Time)
	if ev.Gateway.Intent != intentOf(ev.Kind, ev.Body, version) {
		return meter.Refuse(verify.OutcomeConflict, "another request has changed it; try again")
	}
	if !allowed {
		return meter.Refuse(verify.OutcomeUnauthorized, "a workload changes only its own customers, and none of the terms that an admin sets")
	}
	authorized := *ev
	authorized.Signer = &registry.Identity{ID: v.Tenant().AuthorityID, Type: registry.Authority}
	return h.Handler.Decide(v, &authorized, at)
}

// Restored passes a restore on to a handler that reacts to it.
func (h handler) Restored(v ledger.View, r ledger.Restore) ledger.Decision {
	if restorer, ok := h.Handler.(ledger.Restorer); ok {
		return restorer.Restored(v, r)
	}
	return ledger.Decision{}
}

// intentOf binds an event to the version of its subject, which makes it a compare-and-swap.
func intentOf(name string, body []byte, version uint64) nhi.Digest {
	prefix := binary.BigEndian.AppendUint64([]byte("creto/signup/v1\x00"+name+"\x00"), version)
	return sha256.Sum256(append(prefix, body...))
}

// scope is the part of a tenant that is below a workload's account.
type scope struct {
	ledger.View
	account nhi.ID
}

func (s scope) hasAccount(id nhi.ID) bool {
	return meter.Tree{View: s.View}.IsDescendant(id, s.account)
}

func (s scope) hasCustomer(id nhi.ID) bool {
	c, _, ok := customer.LookupCustomer(s.View, id, versions.Latest)
	return ok && s.hasAccount(c.Account)
}

// check returns the leaf that has last changed an event's subject, or 0 if that is new, and whether
// the workload can make the change.
func (s scope) check(name string, body []byte, now int64) (version uint64, allowed bool) {
	switch name {
	case kind.CustomerSet:
		if b, err := kind.DecodeCustomerBody(body); err == nil {
			return s.checkCustomer(b)
		}
	case kind.SubscriptionSet:
		if b, err := kind.DecodeSubscriptionBody(body); err == nil {
			return s.checkSubscription(b)
		}
	case kind.SubscriptionResume, kind.SubscriptionCancel:
		if b, err := kind.DecodeStandingBody(body); err == nil {
			return s.checkStanding(name, b, now)
		}
	case kind.FundOpen:
		if b, err := kind.DecodeFundBody(body); err == nil {
			return 0, s.hasCustomer(b.Customer) && !b.Scheduled() && b.TopUpTo == 0
		}
	case kind.FundTopUp:
		if b, err := kind.DecodeTopUpBody(body); err == nil {
			return s.checkWallet(b.Fund)
		}
	case kind.FundClose:
		if b, err := kind.DecodeFundCloseBody(body); err == nil && !b.Cancel { // that would waive the price of credit
			return s.checkWallet(b.Fund)
		}
	}
	return 0, false
}

// checkCustomer names the fields that a workload can set, so that it can change no field that is added later.
func (s scope) checkCustomer(b *kind.CustomerBody) (version uint64, allowed bool) {
	want, version, known := customer.LookupCustomer(s.View, b.ID, versions.Latest)
	if !known {
		if account, _ := meter.LookupAccount(s.View, b.Account); account.Type != subaccount.AccountType {
			return 0, false
		}
		want = &kind.CustomerBody{ID: b.ID, Account: b.Account, Currency: b.Currency, Externals: b.Externals}
	}
	want.Zone = b.Zone
	return version, s.hasAccount(want.Account) && bytes.Equal(canon.MustMarshal(want), canon.MustMarshal(b))
}

func (s scope) checkSubscription(b *kind.SubscriptionBody) (version uint64, allowed bool) {
	_, version, _ = customer.InForce(s.View, b.ID, versions.Latest, billing.Forever)
	previous, taken := customer.Resolve(s.View, b.External, versions.Latest)
	// The handler refuses a body whose customer is not the subscription's.
	return version, s.hasCustomer(b.Customer) && b.TrialEnd == 0 && (!taken || s.hasCustomer(previous.Customer))
}

// checkStanding lets a workload resume only to drop a scheduled change. A pause is an admin's.
func (s scope) checkStanding(name string, b *kind.StandingBody, now int64) (version uint64, allowed bool) {
	last, version, ok := customer.InForce(s.View, b.Subscription, versions.Latest, billing.Forever)
	if !ok || !s.hasCustomer(last.Customer) {
		return version, false
	}
	current, _, begun := customer.InForce(s.View, b.Subscription, versions.Latest, now)
	return version, name == kind.SubscriptionCancel || begun && current.Standing != customer.Paused && last.Standing != customer.Paused
}

func (s scope) checkWallet(id nhi.ID) (version uint64, allowed bool) {
	f, ok := billing.LatestFund(s.View, id)
	return f.Index, ok && f.Body.Type == kind.Wallet && s.hasCustomer(f.Body.Customer)
}
