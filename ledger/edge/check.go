package edge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/fips"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// item is a checked envelope on its way into a command.
type item struct {
	tenant   nhi.ID
	encoded  []byte // the envelope
	events   []*nhi.Event
	kinds    []*ledger.Kind
	key      nhi.KeyID
	verdicts []ledger.Verdict // by event; nil when no kind wants one
	sealed   [][]keyring.SealedAddendum
	withheld []bool // by event: Apply will not store its addenda, so they are not proposed
	size     int
	large    int // bytes of large addenda, which can exceed the limit of a command
	refused  int // events that Apply will refuse, as things stand

	noReceipt bool

	resume func() // set if the item was decided during a pause, which this ends
	queued time.Time
	answer chan answer // capacity 1
}

type answer struct {
	results []Result
	err     error
}

// evaluate runs check on a worker. If policy needs sealed data, it opens that and runs check again.
func (e *Edge) evaluate(ctx context.Context, tenant nhi.ID, sub *Submission, it *item, opened *opener) (*item, error) {
	for range maxOpenRounds {
		var err error
		if derr := e.cfg.Workers.Do(ctx, 1, func(int) {
			it, err = e.check(ctx, tenant, sub, it, opened)
		}); derr != nil {
			return nil, fmt.Errorf("submit: %w", derr)
		}
		if err != nil || !opened.pending() {
			return it, err
		}
		if err := opened.open(ctx, it.events[0].LedgerID); err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("submit: %w", Unavailable("sealed data kept changing during authorization", nil))
}

// check verifies the envelope and asks policy. before is what an earlier check of the same envelope found: then only
// policy is asked again.
func (e *Edge) check(ctx context.Context, tenant nhi.ID, sub *Submission, before *item, opened *opener) (*item, error) {
	v, release, err := e.cfg.State.View(tenant)
	if err != nil {
		return nil, err
	}
	defer release()
	// A store error panics inside the view; Guard brings it back as an error.
	var next item
	if err := ledger.Guard(func() (err error) {
		it := before
		if it == nil {
			if it, err = e.authenticate(ctx, v, tenant, sub); err != nil {
				return err
			}
		}
		next = *it
		next.answer = make(chan answer, 1)
		next.withheld = make([]bool, len(sub.Addenda))
		next.verdicts, next.refused, err = e.decide(v, &next, sub, opened)
		return err
	}); err != nil {
		return nil, err
	}
	return &next, nil
}

// asks is who answers for refusals: the signing key or, where a node signs for callers with tokens, the token of the first.
func (it *item) asks() nhi.KeyID {
	if g := it.events[0].Gateway; g != nil {
		return nhi.KeyID(g.Token)
	}
	return it.key
}

// measure says how much of a command the item takes, addenda sealed.
func (it *item) measure() error {
	it.size = len(it.encoded) + 16
	for _, verdict := range it.verdicts {
		it.size += 64 + len(verdict.Quotes) + len(verdict.Findings)
		for _, s := range verdict.Chains {
			it.size += len(s) + 2
		}
		for _, s := range verdict.Policies {
			it.size += len(s) + 2
		}
	}
	for _, s := range it.sealed {
		for i := range s {
			it.size += len(s[i].Ciphertext) + len(s[i].WrappedKey) + 48
		}
	}
	if limit := maxCommandBytes + min(it.large, nhi.MaxLargeAddendumBytes); it.size > limit {
		return &InvalidError{-1, fmt.Errorf("size with addenda is %d bytes; the limit is %d", it.size, limit)}
	}
	return nil
}

// authenticate verifies the signature under the registered key and holds every event against its kind.
func (e *Edge) authenticate(ctx context.Context, v ledger.View, tenant nhi.ID, sub *Submission) (*item, error) {
	env := sub.Envelope
	pk, err := e.cfg.State.PublicKey(v, env.KeyID)
	if errors.Is(err, ledger.ErrUnknownKey) {
		return nil, ErrUnauthenticated
	}
	if errors.Is(err, fips.ErrUnavailable) {
		return nil, &InvalidError{-1, err}
	}
	if err != nil {
		return nil, err
	}
	events, _, err := env.VerifyEvents(pk)
	if errors.Is(err, nhi.ErrBadSignature) {
		return nil, ErrUnauthenticated
	}
	if err != nil {
		return nil, &InvalidError{-1, err}
	}
	it := &item{tenant: tenant, events: events, key: env.KeyID, kinds: make([]*ledger.Kind, len(events)), noReceipt: sub.NoReceipt}
	var kind *ledger.Kind
	for i, ev := range events {
		if i == 0 || ev.Kind != events[i-1].Kind { // a Kind is large, and a batch mostly has one
			next, ok := e.cfg.State.Kind(ev.Kind)
			if !ok {
				return nil, &InvalidError{i, fmt.Errorf("kind %q is unknown", ev.Kind)}
			}
			kind = &next
		}
		if active := v.Active(); kind.Since > active {
			return nil, &InvalidError{i, fmt.Errorf("kind %q requires feature level %d, but the ledger is at level %d: %w", ev.Kind, kind.Since, active, ledger.ErrUnknownKind)}
		}
		if kind.Check != nil {
			if err := kind.Check(ev); err != nil {
				return nil, &InvalidError{i, err}
			}
		}
		if kind.Hold != nil {
			if err := kind.Hold(ctx, v, ev, pk); err != nil {
				return nil, invalidEvent(i, err)
			}
		}
		it.kinds[i] = kind
		var addenda []nhi.Addendum
		if len(sub.Addenda) > 0 {
			addenda = sub.Addenda[i]
		}
		large := kind.LargeAddendumOf(v, ev)
		if err := nhi.CheckLargeAddenda(ev, addenda, large); err != nil {
			return nil, &InvalidError{i, err}
		}
		if n := slices.Index(ev.Addenda, large); n >= 0 {
			it.large += len(addenda[n].Data)
		}
		if kind.CheckAddenda != nil {
			if err := kind.CheckAddenda(ev, addenda); err != nil {
				return nil, &InvalidError{i, err}
			}
		}
	}
	if it.encoded, err = env.Encode(); err != nil {
		return nil, &InvalidError{-1, err}
	}
	return it, nil
}

// invalidEvent blames an event for a failed check, unless the check could not read the archive for now.
func invalidEvent(i int, err error) error {
	if errors.Is(err, ledger.ErrArchive) && !errors.Is(err, ledger.ErrLost) {
		return err
	}
	return &InvalidError{i, err}
}

// decide resolves who stands behind every event and asks policy about those whose kind wants a verdict. A batch mostly
// repeats one question; the Authorizer may know that, the edge does not. refused counts the events that Apply will refuse.
func (e *Edge) decide(v ledger.View, it *item, sub *Submission, opened *opener) (verdicts []ledger.Verdict, refused int, err error) {
	var quote func(*nhi.Event, *registry.Chain) (string, error)
	if e.cfg.Pricer != nil {
		quote = e.cfg.Pricer(v, e.cfg.Now())
	}
	for i, ev := range it.events {
		authority, err := e.cfg.State.Authorize(v, ev, it.key, e.cfg.Now())
		switch {
		case errors.Is(err, ledger.ErrUnknownKey):
			return nil, 0, ErrUnauthenticated
		case errors.Is(err, ledger.ErrWrongSigner), errors.Is(err, ledger.ErrWrongLog), errors.Is(err, ledger.ErrUnknownKind), errors.Is(err, ledger.ErrNotItself),
			errors.Is(err, ledger.ErrTenantClosed), errors.Is(err, ledger.ErrUnknownToken), errors.Is(err, ledger.ErrNotConfirmed),
			errors.Is(err, ledger.ErrNotQueued):
			return nil, 0, &InvalidError{i, err}
		case err != nil:
			return nil, 0, err
		}
		if err := it.admit(v, sub, i, &authority, e.cfg.Now()); err != nil {
			return nil, 0, &InvalidError{i, err}
		}
		var quotes string
		if quote != nil {
			if quotes, err = quote(ev, authority.Chain); err != nil {
				return nil, 0, invalidEvent(i, err)
			}
		}
		if quotes != "" {
			if verdicts == nil {
				verdicts = make([]ledger.Verdict, len(it.events))
			}
			verdicts[i].Quotes = quotes
		}
		// What has no authority now is refused by Apply, on the record; policy has no say in it.
		if authority.Refused != registry.OK || authority.Signer == nil || authority.Lost != nil ||
			!ledger.NeedsVerdict(it.kinds[i], authority.Signer.Identity.Type) {
			if refusedAsk(v, it.kinds[i], ev, it.key, &authority, new(ledger.Verdict)) {
				refused++
			}
			continue
		}
		var verdict ledger.Verdict
		if a, ok := e.cfg.Authorizer.(PlaintextAuthorizer); ok {
			p := &plaintext{opener: opened, view: v, event: ev}
			if len(sub.Addenda) > 0 {
				p.addenda = sub.Addenda[i]
			}
			verdict, err = a.AuthorizeWith(v, ev, authority, p)
		} else {
			verdict, err = e.cfg.Authorizer.Authorize(v, ev, authority)
		}
		switch {
		case errors.Is(err, errSealed):
			continue // evaluate opens what all the events need, and starts again
		case errors.Is(err, ErrPushback):
			return nil, 0, fmt.Errorf("submit: %w", ErrPushback)
		case err != nil:
			return nil, 0, &InvalidError{i, err}
		}
		if verdicts == nil {
			verdicts = make([]ledger.Verdict, len(it.events))
		}
		verdict.Epochs, verdict.Quotes = v.Epochs(), quotes
		verdicts[i] = verdict
		if refusedAsk(v, it.kinds[i], ev, it.key, &authority, &verdict) {
			refused++
		}
	}
	return verdicts, refused, nil
}

// admit applies the ledger's storage rules to an event, and sets it.withheld.
func (it *item) admit(v ledger.View, sub *Submission, i int, by *ledger.Authority, now int64) error {
	size := 0
	if len(sub.Addenda) > 0 {
		for _, a := range sub.Addenda[i] {
			size += len(a.Data)
		}
	}
	keep, err := ledger.AdmitAddenda(v, it.kinds[i], it.events[i], by, len(sub.Envelope.Payloads[i]), size, now)
	if !keep && len(it.events[i].Addenda) > 0 {
		it.withheld[i] = true
	}
	return err
}

// seal encrypts the addenda: what is proposed, stored and backed up is ciphertext. The service that holds the key may be slow, so it is asked
// where it holds up nobody else: neither a worker nor a view of the ledger waits for it.
func (e *Edge) seal(it *item, sub *Submission) error {
	if len(sub.Addenda) == 0 {
		return nil
	}
	sealed := make([][]keyring.SealedAddendum, len(it.events))
	for i, ev := range it.events {
		if it.withheld[i] {
			sealed[i] = ledger.Withheld()
			continue
		}
		if it.sealed != nil && !ledger.IsWithheld(it.sealed[i]) { // by an earlier round
			sealed[i] = it.sealed[i]
			continue
		}
		for k, a := range sub.Addenda[i] {
			s, err := keyring.SealAddendum(e.cfg.KEK, e.cfg.Random, ev.LedgerID, it.tenant, a)
			if err != nil {
				return fmt.Errorf("event %d, addendum %d: %w", i, k, err)
			}
			sealed[i] = append(sealed[i], s)
		}
	}
	it.sealed = sealed
	return nil
}
