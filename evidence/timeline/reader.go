package timeline

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
)

// Limits of one read.
const (
	DefaultLimit = 50  // rows of a page
	bulkLimit    = 500 // rows of a page of Each and Totals
	maxListCalls = 20  // of one search; each covers a bounded part of an index
	maxListed    = 1000
	// MaxTotaled is the most actions that Totals counts.
	MaxTotaled = 10_000
	// MaxSession is the length of the longest session ID, in bytes.
	MaxSession = 256
)

// Query selects actions by when they started. It needs Identity, Session or both.
type Query struct {
	// Identity is an agent, which includes its sub-agents, or a person.
	Identity nhi.ID
	Session  string
	From, To time.Time // half-open; zero is unbounded
	// Start is the first index of the page. Before, if not 0, selects the last page below an index.
	Start, Before uint64
	Limit         int // 0 means DefaultLimit
}

// Page is a part of a timeline, oldest first. It can be short or empty even if more follow.
type Page struct {
	Rows []Row
	// Earlier is the Before of the previous page, and Later the Start of the next. 0 means none.
	Earlier, Later uint64
}

// Reader reads the timelines of a tenant. It is not safe for concurrent use.
type Reader struct {
	Conn   grpc.ClientConnInterface
	Tenant nhi.ID
	// OmitLarge shows only the size of a page's large arguments beyond display.ListBudget.
	OmitLarge bool

	// BodiesHidden and NamesHidden are set once the caller's roles have withheld something.
	BodiesHidden, NamesHidden bool
}

// ErrSessionHidden reports that a search by session needs the events' bodies.
var ErrSessionHidden = errors.New("finding a session requires a role that can read event bodies, such as developer or auditor")

// Page returns one page of a timeline. It skips pages without rows, such as the unused spares that
// follow a burst of model calls.
func (r *Reader) Page(ctx context.Context, q Query) (*Page, error) {
	for skipped := 0; ; skipped++ {
		switch p, err := r.page(ctx, q, true); {
		case err != nil || len(p.Rows) > 0 || skipped == maxListCalls:
			return p, err
		case q.Before != 0 && p.Earlier != 0:
			q.Before = p.Earlier
		case q.Before == 0 && p.Later != 0:
			q.Start = p.Later
		default:
			return p, nil
		}
	}
}

// Each calls visit with every page from q.Start on, until it returns false.
func (r *Reader) Each(ctx context.Context, q Query, visit func(*Page) bool) error {
	return r.each(ctx, q, true, visit)
}

// Totals sums up to MaxTotaled actions.
func (r *Reader) Totals(ctx context.Context, q Query) (*Totals, error) {
	t := new(Totals)
	err := r.each(ctx, q, false, func(p *Page) bool {
		t.Add(p.Rows)
		t.Partial = p.Later != 0
		return t.Actions < MaxTotaled
	})
	return t, err
}

func (r *Reader) each(ctx context.Context, q Query, words bool, visit func(*Page) bool) error {
	for q.Before, q.Limit = 0, cmp.Or(q.Limit, bulkLimit); ; {
		p, err := r.page(ctx, q, words)
		if err != nil || !visit(p) || p.Later == 0 {
			return err
		}
		q.Start = p.Later
	}
}

// Latest returns when the last action of a timeline started, or zero if there is none.
func (r *Reader) Latest(ctx context.Context, q Query) (latest time.Time, err error) {
	_, err = r.scan(ctx, q.filter(), true, 16, func(e *event) bool {
		if !e.continues() {
			latest = e.time()
		}
		return latest.IsZero()
	})
	return latest, err
}

// LatestSandboxes returns the creations of a person's last ten sandboxes, newest first.
func (r *Reader) LatestSandboxes(ctx context.Context, person nhi.ID) ([]Row, error) {
	filter := &cretov1.EventFilter{Kind: sandbox.Create, Human: person[:], Outcome: "accepted"}
	res, err := r.List(ctx, &cretov1.ListEventsRequest{Tenant: r.Tenant[:], Filter: filter, NewestFirst: true, PageSize: 10})
	if err != nil {
		return nil, unlessWithheld(err)
	}
	return r.Describe(ctx, res.GetEvents()...)
}

func (q *Query) filter() *cretov1.EventFilter {
	f := &cretov1.EventFilter{Session: q.Session, FromIndex: q.Start, ToIndex: q.Before}
	if !q.Identity.IsZero() {
		f.Agent, f.WithRelated = q.Identity[:], true
	}
	if !q.From.IsZero() {
		f.FromTimeNs = q.From.UnixNano()
	}
	if !q.To.IsZero() {
		f.ToTimeNs = q.To.UnixNano()
	}
	return f
}

// page skips names and arguments unless words is set.
func (r *Reader) page(ctx context.Context, q Query, words bool) (*Page, error) {
	if q.Identity.IsZero() && q.Session == "" {
		return nil, errors.New("a timeline needs an agent, a person or a session")
	}
	limit, backward := cmp.Or(q.Limit, DefaultLimit), q.Before != 0
	var events []*event
	rows := 0
	resume, err := r.scan(ctx, q.filter(), backward, 3*limit+1, func(e *event) bool {
		if !e.continues() && e.countedOperation() == "" {
			rows++
		}
		if rows > limit || len(events) >= 8*limit {
			return false
		}
		events = append(events, e)
		return true
	})
	if q.Session != "" && r.BodiesHidden {
		return nil, ErrSessionHidden
	}
	if err != nil {
		return nil, err
	}
	p := &Page{Earlier: q.Start, Later: resume}
	if backward {
		p.Earlier, p.Later = resume, q.Before
	}
	actions, err := r.complete(ctx, events)
	if err != nil {
		return nil, err
	}
	p.Rows, err = r.rows(ctx, actions, words)
	return p, err
}

// scan visits events until visit returns false. Unless it reached the end, it returns the index
// bound of the events that visit did not take: the first index, or one past it if backward.
func (r *Reader) scan(ctx context.Context, f *cretov1.EventFilter, backward bool, pageSize int, visit func(*event) bool) (resume uint64, err error) {
	req := &cretov1.ListEventsRequest{Tenant: r.Tenant[:], Filter: f, NewestFirst: backward, PageSize: uint32(min(pageSize, maxListed))}
	// A search that finds nothing has no index to resume at, so only its context ends it.
	for calls := 0; calls < maxListCalls || resume == 0; calls++ {
		res, err := r.List(ctx, req)
		if err != nil {
			return 0, err
		}
		for _, view := range res.GetEvents() {
			e, err := parseEvent(view)
			if err != nil {
				return 0, err
			}
			taken := visit(e)
			if resume = e.Index; taken != backward {
				resume++
			}
			if !taken {
				return resume, nil
			}
		}
		if req.Cursor = res.GetNextCursor(); req.Cursor == "" {
			return 0, nil
		}
	}
	return resume, nil
}

// List lists events, with their bodies if the caller may read them.
func (r *Reader) List(ctx context.Context, req *cretov1.ListEventsRequest) (*cretov1.ListEventsResponse, error) {
	req.WithPayload = !r.BodiesHidden
	req.WithoutSignatures = true // no row shows them, and older ones are only in the archive
	res, err := cretov1.NewEventServiceClient(r.Conn).ListEvents(ctx, req)
	if status.Code(err) == codes.PermissionDenied && !r.BodiesHidden {
		r.BodiesHidden = true
		return r.List(ctx, req)
	}
	return res, err
}

// Describe returns a row for each event. It merges nothing.
func (r *Reader) Describe(ctx context.Context, views ...*cretov1.EventView) ([]Row, error) {
	actions := make([]*action, len(views))
	for i, view := range views {
		e, err := parseEvent(view)
		if err != nil {
			return nil, err
		}
		actions[i] = &action{event: e}
	}
	if err := r.summarizeAll(ctx, actions); err != nil {
		return nil, err
	}
	rows := make([]Row, len(actions))
	meters := limits.TenantMeters(ctx, r.Conn, r.Tenant).Cached()
	for i, a := range actions {
		a.meters = meters
		rows[i] = a.describe()
	}
	return rows, r.name(ctx, rows)
}

func (r *Reader) rows(ctx context.Context, actions []*action, words bool) ([]Row, error) {
	err := parallel(ctx, actions, r.loadState)
	if err == nil && words {
		err = r.summarizeAll(ctx, actions)
	}
	if err != nil {
		return nil, err
	}
	actions = slices.DeleteFunc(actions, (*action).toldBySettlement)
	rows := make([]Row, len(actions))
	var meters limits.Catalog
	if words {
		meters = limits.TenantMeters(ctx, r.Conn, r.Tenant).Cached()
	}
	for i, a := range actions {
		a.meters = meters
		rows[i] = a.row()
	}
	// A spare is reserved with the previous call's settlement, long before its own call.
	slices.SortStableFunc(rows, func(a, b Row) int { return a.Time.Compare(b.Time) })
	if !words {
		return rows, nil
	}
	return rows, r.name(ctx, rows)
}
