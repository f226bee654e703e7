// Package report reads the data of the console's report pages from the public API. Each call uses
// the credentials in its context, so a page shows only what its viewer's roles permit.
package report

import (
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// InputError is a problem with a filter that the viewer can correct.
type InputError string

func (e InputError) Error() string { return string(e) }

func inputErrorf(format string, args ...any) error { return InputError(fmt.Sprintf(format, args...)) }

// Reader serves one page view. It caches names, so an erased name is gone from the next view. It
// is not safe for concurrent use.
type Reader struct {
	conn   grpc.ClientConnInterface
	tenant nhi.ID

	objects map[object]names.Entry // an entry is zero if the object does not exist
	// NamesHidden is set once the viewer's roles may have prevented reading a name.
	NamesHidden bool
}

type object struct {
	kind names.Kind
	id   nhi.ID
}

// NewReader returns a reader of one tenant.
func NewReader(conn grpc.ClientConnInterface, tenant nhi.ID) *Reader {
	return &Reader{conn: conn, tenant: tenant, objects: make(map[object]names.Entry)}
}

// describe returns an object, without its name if that cannot be read. It reports false only if the
// object certainly does not exist.
func (r *Reader) describe(ctx context.Context, kind names.Kind, id nhi.ID) (names.Entry, bool) {
	r.describeAll(ctx, kind, []nhi.ID{id})
	e := r.objects[object{kind, id}]
	return e, !e.ID.IsZero()
}

// describeAll caches objects, so that a table does not need a call for each row.
func (r *Reader) describeAll(ctx context.Context, kind names.Kind, ids []nhi.ID) {
	var missing []nhi.ID
	for _, id := range ids {
		if _, cached := r.objects[object{kind, id}]; !cached {
			r.objects[object{kind, id}] = names.Entry{}
			if !id.IsZero() {
				missing = append(missing, id)
			}
		}
	}
	if len(missing) == 0 {
		return
	}
	d, err := names.Describe(ctx, r.conn, r.tenant, kind, missing)
	for _, id := range missing {
		var e names.Entry
		if err != nil {
			e.ID, r.NamesHidden = id, r.NamesHidden || status.Code(err) == codes.PermissionDenied
		} else if found, ok := d.Get(id); ok {
			e, r.NamesHidden = found, r.NamesHidden || d.Partial && found.Name == "" && found.Type != authorityType
		}
		r.objects[object{kind, id}] = e
	}
}

const authorityType = "authority"

// name returns the name of an object, or else its ID.
func (r *Reader) name(ctx context.Context, kind names.Kind, id nhi.ID) string {
	if id.IsZero() {
		return ""
	}
	switch e, _ := r.describe(ctx, kind, id); {
	case e.Name != "":
		return e.Name
	case kind == names.Identity && e.Type == authorityType:
		return "Tenant authority"
	}
	return id.String()
}

func (r *Reader) identityName(ctx context.Context, id nhi.ID) string {
	return r.name(ctx, names.Identity, id)
}

// chain returns a delegation and its ancestors from the root, or nil if they cannot be read. A refused
// event can name a delegation that does not exist.
func (r *Reader) chain(ctx context.Context, link nhi.LinkID) []*cretov1.Link {
	if link.IsZero() {
		return nil
	}
	res, _ := cretov1.NewIdentityServiceClient(r.conn).GetChain(ctx, &cretov1.GetChainRequest{Tenant: r.tenant[:], LinkId: link[:]})
	return res.GetLinks()
}

// chainName names a delegation chain from its root, as in "ada › planner › coder".
func (r *Reader) chainName(ctx context.Context, links []*cretov1.Link) string {
	var path []string
	for i, l := range links {
		if i == 0 {
			path = append(path, r.identityName(ctx, names.ToID(l.GetIssuer())))
		}
		path = append(path, r.identityName(ctx, names.ToID(l.GetSubject())))
	}
	return strings.Join(path, " › ")
}

func (r *Reader) customerName(ctx context.Context, id nhi.ID) string {
	return r.name(ctx, names.Customer, id)
}

func (r *Reader) accountName(ctx context.Context, id nhi.ID) string {
	if id == r.tenant {
		return "Root account"
	}
	return r.name(ctx, names.Account, id)
}

// resolve returns the ID that a name or ID in a filter refers to.
func (r *Reader) resolve(ctx context.Context, kind names.Kind, text string) (nhi.ID, error) {
	if id, err := nhi.ParseID(text); err == nil {
		return id, nil
	}
	directory, err := names.Lookup(ctx, r.conn, r.tenant, kind, text)
	switch {
	case status.Code(err) == codes.PermissionDenied:
		return nhi.ID{}, inputErrorf("Your roles do not permit reading names. Enter the %s's ID.", kind)
	case err != nil:
		return nhi.ID{}, err
	}
	switch matches := directory.Matches(text); len(matches) {
	case 0:
		if directory.Partial {
			return nhi.ID{}, inputErrorf("No %s that you can see has the name or ID %q.", kind, text)
		}
		return nhi.ID{}, inputErrorf("No %s has the name or ID %q.", kind, text)
	case 1:
		return matches[0].ID, nil
	}
	return nhi.ID{}, inputErrorf("More than one %s is named %q. Enter its ID.", kind, text)
}

// local skips the leader's confirmation. It is for calls that follow a linearizable one on the
// same node, and therefore cannot see an older state.
const local = cretov1.Consistency_CONSISTENCY_STALE

// utc converts a time of the API, in which 0 means none.
func utc(ns int64) time.Time {
	if ns == 0 {
		return time.Time{}
	}
	return time.Unix(0, ns).UTC()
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
