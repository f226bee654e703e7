//go:build !js

package sandbox

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
)

// Reasons why a sandbox has no evidence file.
var (
	ErrBatchRun = errors.New("is a batch run")
	ErrNotBound = errors.New("has no receipt because it has not started")
)

// FetchOptions configure Fetch.
type FetchOptions struct {
	Witnessed bool // use checkpoints that the witnesses have cosigned
}

// Fetch downloads the evidence of a sandbox as it is now. It needs only the read access that the
// agent role has to its own sandboxes. It does not verify the evidence.
func Fetch(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, id uint64, o FetchOptions) (*Evidence, error) {
	r, err := cretov1.NewSandboxServiceClient(conn).GetSandbox(ctx, &cretov1.GetSandboxRequest{Tenant: tenant[:], Claim: id})
	if err != nil {
		return nil, err
	}
	s := r.GetSandbox()
	switch {
	case s.GetSession() == nil:
		return nil, fmt.Errorf("sandbox %d %w", id, ErrBatchRun)
	case s.GetSession().GetReceiptIndex() == 0:
		return nil, fmt.Errorf("sandbox %d %w", id, ErrNotBound)
	}
	f, e := &fetcher{Fetcher: container.Fetcher{Conn: conn, Tenant: tenant, Witnessed: o.Witnessed}, sandbox: s}, new(Evidence)
	if _, err = f.fetch(ctx, &e.Template, s.GetSession().GetTemplateIndex(), kind.SetTemplate); err != nil {
		return nil, err
	}
	create, err := f.fetch(ctx, &e.Create, id, kind.Create)
	if err != nil {
		return nil, err
	}
	if _, err = f.fetch(ctx, &e.Bind, s.GetSession().GetReceiptIndex(), kind.Bind); err != nil {
		return nil, err
	}
	if err := f.addRoot(ctx, e, create); err != nil {
		return nil, err
	}
	last, err := f.addSamples(ctx, e)
	if err != nil {
		return nil, err
	}
	// The sandbox may have ended since GetSandbox, so the last sample decides if it is final.
	if last.End != "" && last.Sequence == 0 || last.End == "" && s.GetSession().GetEndedNs() != 0 {
		return e, f.addGap(ctx, e)
	}
	return e, nil
}

type fetcher struct {
	container.Fetcher
	sandbox *cretov1.Sandbox
	size    int
}

// fetch stores a leaf in e.
func (f *fetcher) fetch(ctx context.Context, e *Entry, index uint64, kindName string) (_ *record, err error) {
	if e.Proof, err = f.Proof(ctx, index); err != nil {
		return nil, err
	}
	if f.size += len(e.Proof); f.size > maxFile {
		return nil, errTooLarge
	}
	_, leaf, err := container.DecodeProof(e.Proof)
	if err != nil {
		return nil, err
	}
	if system := leaf.Assurance == verify.AssuranceSystem; system || leaf.Outcome.Detail != (nhi.Digest{}) {
		view, err := f.Event(ctx, index, false)
		if err != nil {
			return nil, err
		}
		if e.Detail = view.GetDetail(); system {
			e.Body = view.GetPayload()
		}
	}
	return decodeEntry(e, kindName)
}

// addRoot adds the registration of the chain's first identity, if the caller may read it.
func (f *fetcher) addRoot(ctx context.Context, e *Evidence, create *record) error {
	root := create.Agent
	if links := create.proof.Links; len(links) > 0 {
		link, err := registry.DecodeLink(links[len(links)-1])
		if err != nil || link.Origin != nil { // an origin shows that the root is a human
			return err
		}
		root = link.Issuer
	}
	r, err := cretov1.NewIdentityServiceClient(f.Conn).GetIdentity(ctx, &cretov1.GetIdentityRequest{Tenant: f.Tenant[:], Id: root[:]})
	if index := r.GetIdentity().GetRegisteredIndex(); err == nil && index != 0 {
		entry := new(Entry)
		if _, err = f.fetch(ctx, entry, index, registry.KindRegister); err == nil {
			e.Root = entry
		}
	}
	if status.Code(err) == codes.PermissionDenied {
		return nil
	}
	return err
}

// addSamples returns the last sample, which is empty if there is none.
func (f *fetcher) addSamples(ctx context.Context, e *Evidence) (*kind.SampleBody, error) {
	last, sequence := new(kind.SampleBody), uint64(0)
	pruned := fmt.Errorf("samples of sandbox %d were pruned from the log", f.sandbox.GetClaim())
	req := &cretov1.ListSandboxSamplesRequest{Tenant: f.Tenant[:], Claim: f.sandbox.GetClaim()}
	list := cretov1.NewSandboxSessionServiceClient(f.Conn).ListSandboxSamples
	for sample, err := range paging.Items(ctx, list, req, (*cretov1.ListSandboxSamplesResponse).GetSamples) {
		if err != nil {
			return nil, err
		}
		var entry Entry
		r, err := f.fetch(ctx, &entry, sample.GetIndex(), kind.Sample)
		if err != nil {
			return nil, err
		}
		if last, err = kind.DecodeSampleBody(r.body); err != nil {
			return nil, err
		}
		if last.Sequence > sequence+1 {
			return nil, pruned
		}
		e.Samples, sequence = append(e.Samples, entry), max(sequence, last.Sequence)
	}
	if sequence < f.sandbox.GetSession().GetSamples() {
		return nil, pruned
	}
	return last, nil
}

func (f *fetcher) addGap(ctx context.Context, e *Evidence) error {
	filter := &cretov1.EventFilter{Kind: kind.Gap, Agent: f.sandbox.GetAgent(), FromIndex: f.sandbox.GetSession().GetReceiptIndex()}
	req := &cretov1.ListEventsRequest{Tenant: f.Tenant[:], Filter: filter, WithPayload: true, PageSize: 100}
	for view, err := range paging.Items(ctx, cretov1.NewEventServiceClient(f.Conn).ListEvents, req, (*cretov1.ListEventsResponse).GetEvents) {
		if err != nil {
			return err
		}
		var gap kind.GapBody
		if canon.Unmarshal(view.GetPayload(), &gap) == nil && gap.Claim == f.sandbox.GetClaim() {
			e.Gap = new(Entry)
			_, err := f.fetch(ctx, e.Gap, view.GetIndex(), kind.Gap)
			return err
		}
	}
	return fmt.Errorf("the leaf that ended sandbox %d was pruned from the log", f.sandbox.GetClaim())
}
