//go:build !js

package approval

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/evidence/ledgerbody"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// FetchOptions configure Fetch.
type FetchOptions struct {
	Witnessed bool // use checkpoints that the witnesses have cosigned
}

// Fetch returns the evidence file of a request as it is now. The caller needs the role auditor,
// reader, developer or tenant-admin. Fetch does not verify the evidence.
func Fetch(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, request uint64, o FetchOptions) ([]byte, error) {
	d, err := describeRequest(ctx, conn, tenant, request)
	if err != nil {
		return nil, err
	}
	leaves := container.Fetcher{Conn: conn, Tenant: tenant, Witnessed: o.Witnessed}
	f := &fetcher{Fetcher: leaves, request: request, detail: d, records: map[uint64]*record{}, registered: map[nhi.ID]bool{}}
	if err := f.addRequest(ctx, d); err != nil {
		return nil, err
	}
	a := d.GetApproval()
	e := &Evidence{Request: request, Chains: []Chain{}, Policies: a.GetPolicies(), AnyMember: a.GetAnyMember()}
	copy(e.Owner[:], a.GetOwner())
	if e.Proposal, err = modelcall.FetchProposal(ctx, conn, f.records[request].toolCall(tenant), o.Witnessed); err != nil {
		return nil, fmt.Errorf("find the model call that proposed the action: %w", err)
	}
	for _, c := range a.GetChainStatus() {
		chain := Chain{Name: c.GetChain().GetName()}
		for _, step := range c.GetChain().GetSteps() {
			eligible := make([]nhi.ID, len(step.GetEligible()))
			for i, id := range step.GetEligible() {
				copy(eligible[i][:], id)
			}
			chain.Steps = append(chain.Steps, eligible)
		}
		e.Chains = append(e.Chains, chain)
	}
	for _, index := range slices.Sorted(maps.Keys(f.records)) {
		e.Entries = append(e.Entries, f.records[index].Entry)
		e.ProviderData = e.ProviderData || f.records[index].hasProviderData()
		e.Level7 = e.Level7 || f.records[index].needsLevel7()
	}
	return e.Encode()
}

func describeRequest(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, request uint64) (*cretov1.ApprovalDetail, error) {
	r, err := cretov1.NewApprovalServiceClient(conn).DescribeApproval(ctx, &cretov1.DescribeApprovalRequest{Tenant: tenant[:], RequestId: request})
	return r.GetDetail(), err
}

type fetcher struct {
	container.Fetcher
	request    uint64
	detail     *cretov1.ApprovalDetail
	records    map[uint64]*record
	registered map[nhi.ID]bool
}

// addRequest adds all leaves about a request.
func (f *fetcher) addRequest(ctx context.Context, d *cretov1.ApprovalDetail) error {
	id := d.GetApproval().GetRequestId()
	if err := f.add(ctx, f.request); err != nil {
		return err
	}
	indexes := []uint64{d.GetPolicyIndex(), d.GetClaimIndex(), d.GetReportIndex(), d.GetReview().GetIndex()}
	for _, vote := range d.GetVotes() {
		indexes = append(indexes, vote.GetPasskeyIndex(), vote.GetIndex(), vote.GetWithdrawnIndex())
		for _, b := range d.GetBases() {
			if b.GetApprover() == vote.GetApprover() {
				indexes = append(indexes, b.GetGroupIndex(), b.GetAwayIndex())
			}
		}
	}
	for _, c := range d.GetCauses() {
		if c.GetRole() == kind.CauseStarter {
			indexes = append(indexes, c.GetIndex())
		}
	}
	if len(d.GetCauses()) > 0 {
		if _, err := f.find(ctx, d.GetApproval(), id, kind.Causes, func(any) bool { return true }); err != nil {
			return err
		}
	}
	for _, c := range d.GetComments() {
		indexes = append(indexes, c.GetIndex())
	}
	for _, r := range d.GetRestores() {
		indexes = append(indexes, r.GetIndex())
	}
	for _, index := range indexes {
		if index == 0 {
			continue
		}
		if err := f.add(ctx, index); err != nil {
			return err
		}
	}
	if d.GetPolicyIndex() == 0 && !d.GetApproval().GetAllowed() && f.records[id].Kind == kind.Request { // the request opened below feature level 3
		if _, err := f.search(ctx, &cretov1.EventFilter{Kind: kind.Publish, ToIndex: id}, func(any) bool { return true }); err != nil {
			return err
		}
	}
	if team := d.GetApproval().GetTeam(); d.GetApproval().GetAnyMember() && len(team) > 0 {
		isRecord := func(body any) bool { b, ok := body.(*kind.TeamBody); return ok && bytes.Equal(b.Account[:], team) }
		if _, err := f.search(ctx, &cretov1.EventFilter{Kind: kind.SetTeam, ToIndex: id}, isRecord); err != nil {
			return err
		}
	}
	if !d.GetApproval().GetAllowed() {
		if err := f.addJoins(ctx, d); err != nil {
			return err
		}
	}
	return f.addOutcome(ctx, d)
}

// addOutcome adds the leaves whose indexes the request does not store.
func (f *fetcher) addOutcome(ctx context.Context, d *cretov1.ApprovalDetail) error {
	a := d.GetApproval()
	var kinds []string
	if d.GetNotBeforeNs() != 0 && !a.GetAllowed() {
		kinds = append(kinds, kind.Granted)
	}
	state, _ := kind.ParseState(a.GetState())
	if name, ok := endings[state]; ok {
		kinds = append(kinds, name)
	}
	if closed := []kind.State{kind.StateExecuted, kind.StateFailed, kind.StateCancelled}; f.records[f.request].Kind == kind.BudgetRequest && slices.Contains(closed, state) {
		// A person with a key can also cancel it with an event.
		if _, err := f.find(ctx, a, f.request, kind.Closed, func(any) bool { return true }); err == nil {
			kinds = slices.DeleteFunc(kinds, func(name string) bool { return name == kind.Cancel })
		} else if state != kind.StateCancelled {
			return err
		}
	}
	since := a.GetRequestId()
	for _, r := range d.GetRestores() {
		since = r.GetIndex() // earlier grants are void
	}
	for _, name := range kinds {
		if _, err := f.find(ctx, a, since, name, func(any) bool { return true }); err != nil {
			return err
		}
	}
	for _, c := range a.GetChainStatus() {
		if err := f.addEscalations(ctx, d, c); err != nil {
			return err
		}
	}
	return nil
}

// find adds the first leaf after an index that has a kind, names a request and matches.
func (f *fetcher) find(ctx context.Context, a *cretov1.Approval, after uint64, kindName string, match func(body any) bool) (*record, error) {
	filter := &cretov1.EventFilter{Kind: kindName, FromIndex: after + 1}
	if kindName != kind.Cancel { // which others can sign
		filter.Agent = a.GetAgent()
	}
	return f.search(ctx, filter, func(body any) bool { return isAbout(body, a.GetRequestId()) && match(body) })
}

// addEscalations adds the escalations of a chain, and the cause of each that ended a step early.
func (f *fetcher) addEscalations(ctx context.Context, d *cretov1.ApprovalDetail, c *cretov1.ChainStatus) error {
	a, asked := d.GetApproval(), map[string]bool{}
	// Of the step before the one at hand: the leaf and time at which it began, and its timeout.
	index, began, timeout := a.GetRequestId(), a.GetCreatedNs(), int64(0)
	for i, step := range c.GetChain().GetSteps() {
		for _, id := range step.GetEligible() {
			asked[string(id)] = true
		}
		if i > int(c.GetStep()) || len(asked) < int(step.GetApprove()) {
			continue
		}
		if timeout == 0 { // the first feasible step needs no escalation
			timeout = step.GetTimeoutNs()
			continue
		}
		r, err := f.find(ctx, a, index, kind.Escalated, func(body any) bool {
			b, ok := body.(*kind.Resolution)
			return ok && b.Chain == c.GetChain().GetName() && b.Step == uint64(i+1)
		})
		if err != nil {
			return err
		}
		for _, listed := range d.GetRestores() {
			if restore, ok := f.body(listed.GetIndex()).(*ledgerbody.Restore); ok && index < restore.Index && restore.Index < r.Index {
				began = restore.Resumed
			}
		}
		ended := r.body.(*kind.Resolution).Time
		if ended < began+timeout && r.Cause != nil && r.Cause.Kind == verify.CauseEvent {
			if err := f.addDeliveryReport(ctx, r.Cause.Index); err != nil {
				return fmt.Errorf("read event %d, which ended a step early: %w", r.Cause.Index, err)
			}
		}
		index, began, timeout = r.Index, ended, step.GetTimeoutNs()
	}
	return nil
}

// body returns the decoded body of a leaf that was added, or nil.
func (f *fetcher) body(index uint64) any {
	if r := f.records[index]; r != nil {
		return r.body
	}
	return nil
}

// addDeliveryReport adds a delivery report or, since retention can drop it before the request, the
// leaf that pruned it.
func (f *fetcher) addDeliveryReport(ctx context.Context, index uint64) error {
	err := f.add(ctx, index)
	if status.Code(err) == codes.OutOfRange {
		_, err = f.search(ctx, &cretov1.EventFilter{Kind: ledgerbody.KindPruned, FromIndex: index}, func(body any) bool { return prunesReport(body, index) })
	}
	return err
}

// endings are the kinds of the leaves that bring a request into a state.
var endings = map[kind.State]string{
	kind.StateDenied: kind.Denied, kind.StateExpired: kind.Expired, kind.StateLapsed: kind.Lapsed,
	kind.StateUnknown: kind.Unknown, kind.StateCancelled: kind.Cancel,
}

var errNoLeaf = errors.New("that the log no longer has")

// search adds the first accepted leaf whose body matches, or the last one if the filter has an end.
func (f *fetcher) search(ctx context.Context, filter *cretov1.EventFilter, match func(body any) bool) (*record, error) {
	req := &cretov1.ListEventsRequest{Tenant: f.Tenant[:], Filter: filter, WithPayload: true, WithoutSignatures: true, NewestFirst: filter.GetToIndex() != 0, PageSize: 100}
	for v, err := range paging.Items(ctx, cretov1.NewEventServiceClient(f.Conn).ListEvents, req, (*cretov1.ListEventsResponse).GetEvents) {
		if err != nil {
			return nil, err
		}
		leaf, err := verify.DecodeLeaf(v.GetLeaf())
		if err != nil {
			return nil, err
		}
		raw := v.GetPayload()
		if event, err := nhi.DecodeEvent(raw); err == nil {
			raw = event.Body
		}
		if body, err := decodeBody(leaf.Kind, raw); err == nil && leaf.Outcome.Code.Accepted() && match(body) {
			err := f.add(ctx, leaf.Index)
			return f.records[leaf.Index], err
		}
	}
	return nil, fmt.Errorf("the evidence needs a leaf of kind %s %w", filter.GetKind(), errNoLeaf)
}

// add adds a leaf and the leaves that its verification needs.
func (f *fetcher) add(ctx context.Context, index uint64) error {
	if f.records[index] != nil {
		return nil
	}
	if len(f.records) == maxEntries {
		return errTooLarge
	}
	r, view, err := f.read(ctx, index)
	if err != nil {
		return err
	}
	f.records[index] = r
	if err := f.addTexts(ctx, r, view); err != nil {
		return err
	}
	for _, id := range r.identities() {
		if err := f.addRegistration(ctx, id); err != nil {
			return err
		}
	}
	return f.addEnrollment(ctx, r)
}

// read returns a leaf's record without addenda, and the event that has them.
func (f *fetcher) read(ctx context.Context, index uint64) (*record, *cretov1.EventView, error) {
	proof, err := f.Proof(ctx, index)
	if err != nil {
		return nil, nil, err
	}
	view, err := f.Event(ctx, index, true)
	if err != nil {
		return nil, nil, err
	}
	entry := Entry{Proof: proof, Detail: view.GetDetail()}
	if len(view.GetSignature()) == 0 {
		entry.Body = view.GetPayload()
	}
	r, err := decodeRecord(entry)
	return r, view, err
}

// addTexts adds a leaf's texts, arguments or name to its entry, or adds the leaf that erased or lost them.
func (f *fetcher) addTexts(ctx context.Context, r *record, view *cretov1.EventView) error {
	_, _, named := r.registers()
	request := f.records[f.request]
	// A suggestion usually repeats most of the request's arguments, so it must not outlive them.
	withheld := r != request && request.lacksArguments()
	r.MaskedReason = container.MaskedCopy(view, r.reason())
	if !withheld {
		r.MaskedArguments = container.MaskedCopy(view, r.arguments())
	}
	for _, a := range view.GetAddenda() {
		addendum := nhi.Addendum{Data: a.GetData()}
		copy(addendum.Salt[:], a.GetSalt())
		if withheld && nhi.AddendumDigest(addendum) == r.arguments() {
			continue
		}
		if r.discloses(addendum) {
			r.Entry.Addenda = append(r.Entry.Addenda, addendum)
		}
	}
	if named && len(r.Entry.Addenda) > 0 { // one name is enough, if possible without other data
		i := slices.IndexFunc(r.Entry.Addenda, func(a nhi.Addendum) bool { _, alone := nameIn(a); return alone })
		r.Entry.Addenda = []nhi.Addendum{r.Entry.Addenda[max(i, 0)]}
	}
	var erasure uint64
	if _, err := fmt.Sscanf(view.GetAddendaState(), "erased at index %d", &erasure); err == nil && (named || len(r.texts()) > 0 || r.lacksArguments()) {
		return f.addErasure(ctx, r, erasure)
	}
	lacks := func(digest nhi.Digest) bool {
		_, ok := r.addendum(digest)
		return !ok && container.MaskedCopy(view, digest) == nil
	}
	if slices.ContainsFunc(r.texts(), lacks) || r.lacksArguments() && !withheld {
		return f.addLastRestore(ctx, r.Index)
	}
	return nil
}

// addErasure adds what proves that the erasure at an index took a leaf's addenda: that erasure, or
// its list of leaves if the verifier could not tell otherwise.
func (f *fetcher) addErasure(ctx context.Context, r *record, index uint64) error {
	erasure, _, err := f.read(ctx, index)
	if err != nil {
		return err
	}
	request := f.records[f.request]
	withRequest := r.erasesWithRequest() && request.lacksArguments() && (erasure.Kind == registry.KindErase || erasure.erases(request))
	if !erasure.erases(r) && !withRequest {
		_, err := f.search(ctx, &cretov1.EventFilter{Kind: ledgerbody.KindErasedLeaves, FromIndex: index}, func(body any) bool {
			return slices.Contains(body.(*ledgerbody.ErasedLeavesBody).Indices, r.Index)
		})
		if !errors.Is(err, errNoLeaf) { // erasures below level 9 have no list
			return err
		}
	}
	if err := f.add(ctx, index); err != nil || r != request || !r.lacksArguments() {
		return err
	}
	return f.addLinked(ctx, r, erasure)
}

// addLastRestore adds the tenant's last restore, if it follows an index.
func (f *fetcher) addLastRestore(ctx context.Context, after uint64) error {
	page, err := cretov1.NewEventServiceClient(f.Conn).ListEvents(ctx, &cretov1.ListEventsRequest{
		Tenant: f.Tenant[:], Filter: &cretov1.EventFilter{Kind: ledgerbody.KindTenantRestored, FromIndex: after}, NewestFirst: true, PageSize: 1,
	})
	if err != nil || len(page.GetEvents()) == 0 {
		return err
	}
	return f.add(ctx, page.GetEvents()[0].GetIndex())
}

func (f *fetcher) addRegistration(ctx context.Context, id nhi.ID) error {
	if f.registered[id] {
		return nil
	}
	f.registered[id] = true
	r, err := cretov1.NewIdentityServiceClient(f.Conn).GetIdentity(ctx, &cretov1.GetIdentityRequest{Tenant: f.Tenant[:], Id: id[:]})
	if err != nil {
		return err
	}
	return f.add(ctx, r.GetIdentity().GetRegisteredIndex())
}

// addEnrollment adds what authorized an enrollment, or the enrollment of another event's passkey.
func (f *fetcher) addEnrollment(ctx context.Context, r *record) error {
	if r.Kind == kind.Enroll {
		enrolled, err := unmarshal[ledgerbody.Enrolled](r.Detail)
		if err != nil || *enrolled == (ledgerbody.Enrolled{}) {
			return err
		}
		return f.add(ctx, max(enrolled.Invitation, enrolled.Passkey))
	}
	act := r.passkeyAct()
	if act == nil {
		return nil
	}
	for _, have := range f.records {
		if have.Index < r.Index && enrolls(have.body, act.Actor()) {
			return nil
		}
	}
	_, err := f.search(ctx, &cretov1.EventFilter{Kind: kind.Enroll, ToIndex: r.Index}, func(body any) bool { return enrolls(body, act.Actor()) })
	return err
}

// addLinked adds the requests that connect an erasable request to the one that an erasure names.
// It adds nothing if the erasure covers the request itself.
func (f *fetcher) addLinked(ctx context.Context, request, erasure *record) error {
	if erasure.erases(request) {
		return nil
	}
	for _, next := range []func(*cretov1.ApprovalDetail) uint64{(*cretov1.ApprovalDetail).GetSupersedes, (*cretov1.ApprovalDetail).GetSupersededBy} {
		var path []*record
		for index := next(f.detail); index != 0; {
			r, _, err := f.read(ctx, index)
			if err != nil {
				return fmt.Errorf("read request %d, which an edit links to this one: %w", index, err)
			}
			if path = append(path, r); erasure.erases(r) {
				for _, r := range path {
					f.records[r.Index] = r
				}
				return nil
			}
			d, err := describeRequest(ctx, f.Conn, f.Tenant, index)
			if err != nil {
				return err
			}
			if index = next(d); len(path) == maxEntries {
				return errTooLarge
			}
		}
	}
	return nil
}

// addJoins adds the joins of the voters and of the delegation chain.
func (f *fetcher) addJoins(ctx context.Context, d *cretov1.ApprovalDetail) error {
	concerned := slices.Clone(f.records[f.request].chain)
	for _, vote := range d.GetVotes() {
		voter, _ := f.records[vote.GetIndex()].actor()
		concerned = append(concerned, voter)
	}
	req := &cretov1.ListEventsRequest{Tenant: f.Tenant[:], Filter: &cretov1.EventFilter{Kind: kind.Join, Outcome: "accepted"}, WithPayload: true}
	events, err := paging.All(ctx, cretov1.NewEventServiceClient(f.Conn).ListEvents, req, (*cretov1.ListEventsResponse).GetEvents)
	if err != nil {
		return err
	}
	people, joined := persons{}, make([]*kind.JoinBody, len(events))
	for i, e := range events {
		event, err := nhi.DecodeEvent(e.GetPayload())
		if err != nil {
			return fmt.Errorf("read leaf %d: %w", e.GetIndex(), err)
		}
		body, err := decodeBody(kind.Join, event.Body)
		if err != nil {
			return fmt.Errorf("read leaf %d: %w", e.GetIndex(), err)
		}
		if joined[i] = joinOf(body, e.GetDetail()); joined[i] != nil {
			people.join(joined[i])
		}
	}
	for i, b := range joined {
		if b != nil && people.among(b.Human, concerned) {
			if err := f.add(ctx, events[i].GetIndex()); err != nil {
				return err
			}
		}
	}
	return nil
}
