package replay

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
)

const pageSize = 500

// FromCluster replays a cluster's log as of the call. If it fails after it has started, it also
// returns the report so far.
func FromCluster(ctx context.Context, c policy.Cluster, o Options) (*Report, error) {
	l, err := openCluster(ctx, c)
	if err != nil {
		return nil, err
	}
	dir := newDirectory(c.Tenant)
	dir.cluster = l
	d, err := newDecider(o, dir, l.tenant.GetZone())
	if err != nil {
		return nil, err
	}

	// Find the policies of the period, and how far back their totals and the draft's reach.
	var longest int64
	if d.draft != nil {
		longest = reach(d.draft.totals...)
	}
	var first uint64
	for e, err := range l.list(&cretov1.EventFilter{Kind: kind.Publish, Outcome: verify.OutcomeAccepted.String()}, true) {
		if err != nil {
			return nil, err
		}
		totals, _ := kind.DecodeTotals(decode[kind.PublishBody](e.body).Totals) // the ledger accepted them
		if longest, first = max(longest, reach(totals...)), e.Index; e.Time < o.From-longest {
			break
		}
	}
	for _, name := range level7Kinds {
		for e, err := range l.list(&cretov1.EventFilter{Kind: name, Outcome: verify.OutcomeAccepted.String()}, false) {
			if err != nil {
				return nil, err
			}
			d.totals.noteLevel(e)
			break
		}
	}
	start := max(o.From-longest, 0)
	filters := []*cretov1.EventFilter{
		{Kind: kind.Publish, FromIndex: first}, {Kind: registry.KindGuard}, {Kind: kind.SetTeam},
		// A run's calls have one more group. A run can have started before the period.
		{Kind: sandboxkind.Create, FromTimeNs: max(start-7*sandboxkind.MaxWall, 0), ToTimeNs: o.To},
		{Kind: sandboxkind.Token, FromTimeNs: max(start-int64(sandboxkind.TokenLifetime), 0), ToTimeNs: o.To},
	}
	windows, err := l.chooseSample(d)
	if err != nil {
		return nil, err
	}
	if windows != nil {
		err = l.replaySample(d, filters, windows)
		return d.report.finish(), err
	}
	filters = append(filters,
		&cretov1.EventFilter{Kind: kind.Request, FromTimeNs: start, ToTimeNs: o.To},
		&cretov1.EventFilter{Kind: meterkind.CallReserve, FromTimeNs: o.From, ToTimeNs: o.To})
	if longest > 0 {
		for _, name := range endings {
			filters = append(filters, &cretov1.EventFilter{Kind: name, FromTimeNs: start, ToTimeNs: o.To})
		}
	}
	// The gateway's reports matter only to spares, so they are read from the first spare on, and after
	// the period only while a spare is open.
	var firstSpare uint64
	visit := func(e *entry) (bool, error) {
		if o.To != 0 && e.Time >= o.To && len(d.spares) == 0 {
			return false, nil
		}
		if err := d.add(e); err != nil || firstSpare != 0 || len(d.spares) == 0 {
			return true, err
		}
		firstSpare = e.Index
		return false, nil
	}
	if err = l.merge(filters, visit); err == nil && firstSpare != 0 {
		var until int64
		if o.To != 0 {
			until = o.To + int64(meterkind.SpareLifetime+meterkind.MaxCallTimeout)
		}
		for _, name := range spareReports {
			filters = append(filters, &cretov1.EventFilter{Kind: name, ToTimeNs: until})
		}
		for _, f := range filters {
			f.FromIndex = max(f.GetFromIndex(), firstSpare+1)
		}
		err = l.merge(filters, visit)
	}
	return d.report.finish(), err
}

// clusterLookup reads from a cluster during one call of this package.
type clusterLookup struct {
	ctx        context.Context
	events     cretov1.EventServiceClient
	identities cretov1.IdentityServiceClient
	tenant     *cretov1.GetTenantResponse
	epochs     *cretov1.Epochs // of the last GetAuthority; with them, the next one omits the policy
}

func openCluster(ctx context.Context, c policy.Cluster) (l *clusterLookup, err error) {
	l = &clusterLookup{ctx: ctx, events: cretov1.NewEventServiceClient(c.Conn), identities: cretov1.NewIdentityServiceClient(c.Conn)}
	// A member's lists are narrowed to their own events without an error, but this read is refused.
	_, err = l.events.GetEvent(ctx, &cretov1.GetEventRequest{Tenant: c.Tenant[:], WithAddenda: true, WithoutSignature: true})
	if status.Code(err) == codes.PermissionDenied {
		return nil, fmt.Errorf("read the arguments of all calls: %w", err)
	}
	l.tenant, err = l.identities.GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: c.Tenant[:]})
	return l, err
}

// merge visits the entries of several lists in log order, until visit returns false.
func (l *clusterLookup) merge(filters []*cretov1.EventFilter, visit func(*entry) (bool, error)) error {
	for e, err := range merged(l.lists(filters)) {
		if err != nil {
			return err
		}
		if more, err := visit(e); !more || err != nil {
			return err
		}
	}
	return nil
}

func (l *clusterLookup) lists(filters []*cretov1.EventFilter) (lists []iter.Seq2[*entry, error]) {
	for _, f := range filters {
		lists = append(lists, l.list(f, false))
	}
	return lists
}

// merged yields the entries of several lists in log order. It ends after an error.
func merged(lists []iter.Seq2[*entry, error]) iter.Seq2[*entry, error] {
	type head struct {
		*entry
		next func() (*entry, error, bool)
	}
	return func(yield func(*entry, error) bool) {
		var err error
		heads := make([]head, len(lists))
		for i, list := range lists {
			next, stop := iter.Pull2(list)
			defer stop()
			heads[i].next = next
			if heads[i].entry, err, _ = next(); err != nil {
				break
			}
		}
		for err == nil {
			heads = slices.DeleteFunc(heads, func(h head) bool { return h.entry == nil })
			slices.SortFunc(heads, func(a, b head) int { return cmp.Compare(a.Index, b.Index) })
			if len(heads) == 0 || !yield(heads[0].entry, nil) {
				return
			}
			heads[0].entry, err, _ = heads[0].next()
		}
		yield(nil, err)
	}
}

// list yields the entries that match a filter, with the arguments of requests.
func (l *clusterLookup) list(f *cretov1.EventFilter, newestFirst bool) iter.Seq2[*entry, error] {
	f.ToIndex = cmp.Or(f.GetToIndex(), l.tenant.GetRead().GetTreeSize())
	req := &cretov1.ListEventsRequest{
		Tenant: l.tenant.GetTenant(), Filter: f, PageSize: pageSize, NewestFirst: newestFirst,
		WithPayload: true, WithoutSignatures: true, WithAddenda: f.GetKind() == kind.Request, Unmasked: true,
	}
	return func(yield func(*entry, error) bool) {
		for v, err := range paging.Items(l.ctx, l.events.ListEvents, req, (*cretov1.ListEventsResponse).GetEvents) {
			var e *entry
			if err = cmp.Or(err, l.ctx.Err()); err == nil {
				e, err = l.read(v)
			}
			if !yield(e, err) || err != nil {
				return
			}
		}
	}
}

func (l *clusterLookup) read(v *cretov1.EventView) (*entry, error) {
	leaf, err := verify.DecodeLeaf(v.GetLeaf())
	if err != nil {
		return nil, fmt.Errorf("read event %d: %w", v.GetIndex(), err)
	}
	e, err := newEntry(leaf, v.GetPayload())
	if err != nil {
		return nil, err
	}
	e.detail = v.GetDetail()
	digest := e.argumentsDigest()
	if digest == (nhi.Digest{}) || v.GetAddendaState() != "present" {
		return e, nil
	}
	e.masked = slices.ContainsFunc(v.GetMaskedAddenda(), func(m *cretov1.MaskedAddendum) bool { return bytes.Equal(m.GetDigest(), digest[:]) })
	for _, p := range v.GetAddenda() {
		a := nhi.Addendum{Data: p.GetData()}
		if copy(a.Salt[:], p.GetSalt()); nhi.AddendumDigest(a) == digest {
			e.salt, e.arguments = a.Salt, a.Data
		} else if nhi.AddendumDigest(a) == e.referencesDigest() {
			e.references = a
		}
	}
	return e, nil
}

// loadSigner adds a signer and its delegation chain to a directory, also if they have been revoked.
func (l *clusterLookup) loadSigner(d *directory, id nhi.ID, last nhi.LinkID) error {
	ids := []nhi.ID{id}
	if !last.IsZero() {
		r, err := l.identities.GetChain(l.ctx, &cretov1.GetChainRequest{Tenant: d.tenant[:], LinkId: last[:]})
		if err != nil {
			return err
		}
		for _, link := range r.GetLinks() {
			if d.addLink(link.GetBody()); link.GetDepth() == 0 {
				ids = append(ids, names.ToID(link.GetIssuer()))
			}
		}
	}
	for _, id := range ids {
		if d.types[id].Valid() {
			continue
		}
		// A type never changes, so any node that knows the identity can answer alone.
		r, err := l.identities.GetIdentity(l.ctx, &cretov1.GetIdentityRequest{Tenant: d.tenant[:], Id: id[:], Consistency: cretov1.Consistency_CONSISTENCY_STALE})
		if err != nil {
			r, err = l.identities.GetIdentity(l.ctx, &cretov1.GetIdentityRequest{Tenant: d.tenant[:], Id: id[:]})
		}
		if err != nil {
			return err
		}
		d.types[id], _ = registry.ParseType(r.GetIdentity().GetType())
	}
	return nil
}

// loadAccount adds the current ancestors of an account to a directory.
func (l *clusterLookup) loadAccount(d *directory, account nhi.ID) error {
	r, err := l.identities.GetAuthority(l.ctx, &cretov1.GetAuthorityRequest{
		Tenant: d.tenant[:], Identity: l.tenant.GetAuthorityId(), Accounts: [][]byte{account[:]}, Known: l.epochs,
	})
	l.epochs = r.GetEpochs()
	d.parents[account] = nhi.ID{} // unless it exists
	for _, path := range r.GetPaths() {
		child := names.ToID(path.GetAccount())
		for _, parent := range path.GetAbove() {
			d.parents[child], child = names.ToID(parent), names.ToID(parent)
		}
	}
	return err
}
