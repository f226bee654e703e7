// Package report reads the data of the console's report pages from the public API. Each call uses
// the credentials in its context, so a page shows only what its viewer's roles permit.
package report

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/names"
	"github.com/creto-systems/creto/meter/invoice"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxNames limits the identities or accounts among which a name is looked up.
const maxNames = 5000

// InputError is a problem with a filter that the viewer can correct.
type InputError string

func (e InputError) Error() string { return string(e) }

func inputErrorf(format string, args ...any) error { return InputError(fmt.Sprintf(format, args...)) }

// Reader serves one page view. It caches names, so an erased name is gone from the next view. It
// is not safe for concurrent use.
type Reader struct {
	conn   grpc.ClientConnInterface
	tenant nhi.ID

	names        map[nhi.ID]string
	accounts     map[nhi.ID]*cretov1.Account
	unregistered map[nhi.ID]bool // signers that are not identities of the tenant
	// NamesHidden is set once the viewer's roles have prevented reading a name.
	NamesHidden bool
}

// NewReader returns a reader of one tenant.
func NewReader(conn grpc.ClientConnInterface, tenant nhi.ID) *Reader {
	return &Reader{conn: conn, tenant: tenant, names: make(map[nhi.ID]string), unregistered: make(map[nhi.ID]bool)}
}

// name returns the name of id, or else the ID. index finds the event that holds the name.
func (r *Reader) name(ctx context.Context, id nhi.ID, index func() (uint64, error)) string {
	if id.IsZero() {
		return ""
	}
	name, cached := r.names[id]
	if !cached && !r.NamesHidden {
		at, err := index()
		if err == nil {
			name, err = names.FetchName(ctx, r.conn, r.tenant, at, id)
		}
		r.names[id], r.NamesHidden = name, status.Code(err) == codes.PermissionDenied
	}
	if name == "" {
		return id.String()
	}
	return name
}

func (r *Reader) identityName(ctx context.Context, id nhi.ID) string {
	var identity *cretov1.Identity
	name := r.name(ctx, id, func() (uint64, error) {
		req := &cretov1.GetIdentityRequest{Tenant: r.tenant[:], Id: id[:], Consistency: local}
		res, err := cretov1.NewIdentityServiceClient(r.conn).GetIdentity(ctx, req)
		identity, r.unregistered[id] = res.GetIdentity(), status.Code(err) == codes.NotFound
		return identity.GetRegisteredIndex(), err
	})
	if identity.GetType() == "authority" && name == id.String() {
		r.names[id] = "Tenant authority"
		return r.names[id]
	}
	return name
}

// chainName names a delegation chain from its root, as in "ada › planner › coder".
func (r *Reader) chainName(ctx context.Context, links []*cretov1.Link) string {
	var path []string
	for i, l := range links {
		if i == 0 {
			path = append(path, r.identityName(ctx, toID(l.GetIssuer())))
		}
		path = append(path, r.identityName(ctx, toID(l.GetSubject())))
	}
	return strings.Join(path, " › ")
}

func (r *Reader) customerName(ctx context.Context, id nhi.ID) string {
	return r.name(ctx, id, func() (uint64, error) {
		req := &cretov1.GetCustomerRequest{Tenant: r.tenant[:], Id: id[:]}
		res, err := cretov1.NewCustomerServiceClient(r.conn).GetCustomer(ctx, req)
		return res.GetCustomer().GetSinceIndex(), err
	})
}

func (r *Reader) accountName(ctx context.Context, id nhi.ID) string {
	if id == r.tenant {
		return "Root account"
	}
	return r.name(ctx, id, func() (uint64, error) {
		if r.accounts == nil { // the API cannot get a single account
			r.accounts = make(map[nhi.ID]*cretov1.Account)
			for cursor, more := "", true; more; more = cursor != "" && len(r.accounts) < maxNames {
				var err error
				if _, cursor, err = r.listAccounts(ctx, cursor, 1000); err != nil {
					break // approvers cannot list accounts, but this does not hide other names
				}
			}
		}
		if a := r.accounts[id]; a != nil {
			return a.GetCreatedIndex(), nil
		}
		return 0, errors.New("account is not listed")
	})
}

// listAccounts reads a page of accounts and remembers where their names are.
func (r *Reader) listAccounts(ctx context.Context, cursor string, size uint32) ([]*cretov1.Account, string, error) {
	req := &cretov1.ListAccountsRequest{Tenant: r.tenant[:], PageSize: size, Cursor: cursor}
	res, err := cretov1.NewMeterServiceClient(r.conn).ListAccounts(ctx, req)
	if r.accounts == nil {
		r.accounts = make(map[nhi.ID]*cretov1.Account)
	}
	for _, a := range res.GetAccounts() {
		r.accounts[toID(a.GetId())] = a
	}
	return res.GetAccounts(), res.GetNextCursor(), err
}

// resolve returns the ID that a name or ID in a filter refers to.
func (r *Reader) resolve(ctx context.Context, kind names.Kind, text string) (nhi.ID, error) {
	if id, err := nhi.ParseID(text); err == nil {
		return id, nil
	}
	directory, err := names.Load(ctx, r.conn, r.tenant, kind, maxNames)
	switch {
	case errors.Is(err, names.ErrTooMany):
		return nhi.ID{}, inputErrorf("Search by name is limited to %d entries. Enter the %s's ID.", maxNames, kind)
	case status.Code(err) == codes.PermissionDenied:
		return nhi.ID{}, inputErrorf("Your roles do not permit reading names. Enter the %s's ID.", kind)
	case err != nil:
		return nhi.ID{}, err
	}
	switch matches := directory.Matches(text); len(matches) {
	case 0:
		return nhi.ID{}, inputErrorf("No %s has the name or ID %q.", kind, text)
	case 1:
		return matches[0].ID, nil
	}
	return nhi.ID{}, inputErrorf("More than one %s is named %q. Enter its ID.", kind, text)
}

// local skips the leader's confirmation. It is for calls that follow a linearizable one on the
// same node, and therefore cannot see an older state.
const local = cretov1.Consistency_CONSISTENCY_STALE

func toID(b []byte) (id nhi.ID) {
	copy(id[:], b)
	return id
}

// utc converts a time of the API, in which 0 means none.
func utc(ns int64) time.Time {
	if ns == 0 {
		return time.Time{}
	}
	return time.Unix(0, ns).UTC()
}

// Amount is money prepared for display. Major has the currency's usual decimal places, and Minor
// the digits after them.
type Amount struct{ Exact, Major, Minor string }

// exactAmount displays every digit of an amount.
func exactAmount(d price.Decimal, currency string) Amount {
	_, fraction, _ := strings.Cut(d.String(), ".")
	return displayAmount(d, currency, max(len(fraction), price.CurrencyPlaces(currency)))
}

// costAmount displays six decimal places, like "creto usage cost", or more if the amount would
// look like zero.
func costAmount(d price.Decimal, currency string) Amount {
	places := 6
	for places < 12 && !d.IsZero() && d.Round(places, price.HalfUp).IsZero() {
		places += 3
	}
	return displayAmount(d, currency, places)
}

func displayAmount(d price.Decimal, currency string, places int) Amount {
	text := invoice.Grouped(d.Fixed(places))
	split := len(text) - (places - price.CurrencyPlaces(currency))
	return Amount{Exact: d.String(), Major: text[:split], Minor: text[split:]}
}

// decimals parses amounts from the API and keeps the first error.
type decimals struct{ err error }

func (p *decimals) parse(text string) price.Decimal {
	d, err := price.ParseAmount(text)
	if err != nil && p.err == nil {
		p.err = fmt.Errorf("read amount: %w", err)
	}
	return d
}

// percent returns part as a percentage of whole, between 0 and 100. It is only for drawing.
func percent(part, whole price.Decimal) string {
	if whole.Sign() <= 0 || part.Sign() <= 0 {
		return "0"
	}
	return price.Min(part, whole).Mul(price.Int(100)).QuoRound(whole, 2, price.HalfUp).String()
}
