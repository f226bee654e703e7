package signup

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// maxEvents bounds the events of one request, including those that lose against concurrent requests.
const maxEvents = 40

// Service serves the requests of workloads. Errors other than [*FieldError] and [NotFoundError] are
// gRPC statuses, or failures of the node.
type Service struct {
	Meter *meter.Meter
	// Read calls fn with a snapshot's view that has all committed events, and the ledger's time.
	Read func(ctx context.Context, tenant nhi.ID, fn func(v ledger.View, now int64) error) error
	// OpenAddendum decrypts an addendum.
	OpenAddendum func(ledgerID nhi.Digest, tenant nhi.ID, sealed keyring.SealedAddendum) (nhi.Addendum, error)
	// Submit signs an event for a token's holder and commits it.
	Submit func(ctx context.Context, tenant nhi.ID, token *registry.Token, e edge.TokenEvent) (ledger.EventResult, error)
	// Preview returns a customer's invoice for a month such as 2027-01, or nil if that has been issued.
	// It returns a *FieldError if the month cannot be billed.
	Preview func(ctx context.Context, tenant, customer nhi.ID, month string) (*invoice.Invoice, error)
}

// Caller is the holder of a valid token.
type Caller struct {
	Tenant nhi.ID
	Token  *registry.Token
}

// FieldError says why a request cannot be carried out.
type FieldError struct {
	Field string // as the sign-up API names it, or "base"
	Code  string // for programs
	Text  string // for people
}

func (e *FieldError) Error() string { return e.Field + ": " + e.Text }

// Codes of a FieldError.
const (
	Mandatory   = "value_is_mandatory"
	Invalid     = "value_is_invalid"
	Exists      = "value_already_exist"
	Unsupported = "not_supported"

	currencyMismatch = "currencies_does_not_match"
)

func refuse(field, code, format string, args ...any) error {
	return &FieldError{field, code, fmt.Sprintf(format, args...)}
}

// NotFoundError names the type of a resource that the workload does not have.
type NotFoundError string

func (e NotFoundError) Error() string { return string(e) + " not found" }

var errNoRight = status.Error(codes.PermissionDenied, "this route needs the token of a workload with `customers: {sign_up: true}` in the set-up file")

// state is what a workload sees at one moment.
type state struct {
	scope
	service *Service
	now     int64
}

// read calls fn with the caller's part of the tenant.
func read[T any](ctx context.Context, s *Service, c Caller, fn func(*state) (T, error)) (result T, _ error) {
	err := s.Read(ctx, c.Tenant, func(v ledger.View, now int64) (err error) {
		if !workload.MaySignUp(v, c.Token) {
			return errNoRight
		}
		result, err = fn(&state{scope{v, c.Token.Account}, s, now})
		return err
	})
	return result, err
}

// step is the next event of a request.
type step struct {
	kind     string
	body     interface{ Encode() ([]byte, error) }
	addendum any  // as JSON; can be nil
	isLast   bool // the request is complete once it is accepted, whatever others change afterward
}

// change commits the steps that plan returns, until that is nil. Each is planned on the latest state,
// so a crash between two of them leaves a state from which a retry continues.
func (s *Service) change(ctx context.Context, c Caller, plan func(*state) (*step, error)) error {
	var refused nhi.Digest // the intent of the last refused event
	var reason string
	for range maxEvents {
		var isLast bool
		ev, err := read(ctx, s, c, func(st *state) (*edge.TokenEvent, error) {
			next, err := plan(st)
			if next == nil || err != nil {
				return nil, err
			}
			isLast = next.isLast
			return st.eventOf(next)
		})
		if ev == nil || err != nil {
			return err
		}
		if ev.Intent == refused { // no concurrent request was the cause
			return refuse("base", Invalid, "%s", reason)
		}
		r, err := s.Submit(ctx, c.Tenant, c.Token, *ev)
		switch {
		case err != nil:
			return err
		case r.State == ledger.Stale: // policy must decide again
		case r.State != ledger.Sequenced && r.State != ledger.Duplicate:
			return status.Errorf(codes.Unavailable, "the %s event was not recorded; try again", ev.Kind)
		case r.Outcome.Accepted() && isLast:
			return nil
		case !r.Outcome.Accepted():
			refused, reason = ev.Intent, refusal.Decode(ev.Kind, r.Outcome, r.Detail).Text()
			if code, final := finalOutcomes[r.Outcome]; final {
				return status.Error(code, reason)
			}
		}
	}
	return status.Error(codes.Unavailable, "too many requests change this customer at once; try again")
}

// finalOutcomes are the refusals that are not about the request's fields.
var finalOutcomes = map[verify.OutcomeCode]codes.Code{
	verify.OutcomeUnauthorized: codes.PermissionDenied, verify.OutcomeDenied: codes.PermissionDenied,
	verify.OutcomeNeedsApproval: codes.PermissionDenied, verify.OutcomeFrozen: codes.PermissionDenied,
	verify.OutcomeRevoked: codes.Unauthenticated, verify.OutcomeExpired: codes.Unauthenticated,
	verify.OutcomeTimeQuality: codes.Unavailable,
}

// eventOf gives each event a random key, so that a refusal is never replayed. Its intent prevents duplicates.
func (s *state) eventOf(next *step) (*edge.TokenEvent, error) {
	body, err := next.body.Encode()
	if err != nil {
		return nil, refuse("base", Invalid, "%v", err)
	}
	version, _ := s.check(next.kind, body, s.now)
	ev := &edge.TokenEvent{Key: rand.Text(), Kind: next.kind, Account: s.account, Body: body, Intent: intentOf(next.kind, body, version)}
	if next.addendum != nil {
		var a nhi.Addendum
		rand.Read(a.Salt[:]) // never fails
		if a.Data, err = json.Marshal(next.addendum); err != nil {
			return nil, err
		}
		if len(a.Data) > nhi.MaxAddendumBytes {
			return nil, refuse("base", Invalid, "the customer's details are larger than %d bytes", nhi.MaxAddendumBytes)
		}
		ev.Addenda = []nhi.Addendum{a}
	}
	return ev, nil
}

// accountStep returns the step that creates an account, or nil if that exists.
func (s *state) accountStep(b kind.AccountBody, addendum any) (*step, error) {
	if _, exists := meter.LookupAccount(s.View, b.ID); !exists {
		return &step{kind: subaccount.KindCreate, body: b, addendum: addendum}, nil
	}
	if !s.hasAccount(b.ID) {
		return nil, refuse("external_id", Invalid, "its account is no longer below the workload's; ask an admin to move it back")
	}
	return nil, nil
}

// readAddendum decodes a leaf's addendum into out. It returns false if the addendum was erased, and
// leaves out as it is if the leaf never had one.
func (s *state) readAddendum(index uint64, out any) (kept bool, _ error) {
	leaf, ok := s.Leaf(index)
	if !ok {
		return false, nil
	}
	for _, digest := range leaf.Addenda {
		sealed, err := ledger.SealedAddendumOf(s.View, index, digest)
		if errors.Is(err, ledger.ErrErased) {
			return false, nil
		} else if err != nil {
			return false, err
		}
		a, err := s.service.OpenAddendum(s.LedgerID(), s.Tenant().ID, *sealed)
		if err != nil {
			return false, fmt.Errorf("open the addendum of leaf %d: %w", index, err)
		}
		if json.Unmarshal(a.Data, out) == nil {
			break
		}
	}
	return true, nil
}

// timeOf returns when a leaf first took effect.
func (s *state) timeOf(index uint64) time.Time {
	leaf, ok := s.Leaf(index)
	if !ok {
		return time.Time{}
	}
	if _, again := nhi.LostUsageIndex(leaf.Token); again {
		if ev, err := nhi.DecodeEvent(leaf.Event); err == nil {
			return timeAt(min(leaf.Time, ev.ClientTime))
		}
	}
	return timeAt(leaf.Time)
}

// timeAt returns the zero time for 0.
func timeAt(ns int64) time.Time {
	if ns == 0 {
		return time.Time{}
	}
	return time.Unix(0, ns).UTC()
}

// deriveID returns the same ID on every node, so that concurrent requests compete for one object.
func deriveID(what string, parent nhi.ID, name string) nhi.ID {
	sum := sha256.Sum256(slices.Concat([]byte("creto/signup/"+what+"\x00"), parent[:], []byte(name)))
	return nhi.ID(sum[:])
}

// Page selects a part of a list. Number starts at 1.
type Page struct{ Number, Size int }

// List is one page of results, the newest first.
type List[T any] struct {
	Items []T
	Total int
}

// listOf describes only the items of one page, because that decrypts addenda.
func listOf[K, T any](all []K, p Page, describe func(K) (T, error)) (List[T], error) {
	list := List[T]{Total: len(all)}
	first := min((p.Number-1)*p.Size, len(all))
	for _, key := range all[first:min(first+p.Size, len(all))] {
		item, err := describe(key)
		if err != nil {
			return list, err
		}
		list.Items = append(list.Items, item)
	}
	return list, nil
}
