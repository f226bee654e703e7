//go:build !js

package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/evidence/sandbox"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Reasons why there is no evidence file. A run that no node started gives sandbox.ErrNotBound.
var (
	ErrNotRun     = errors.New("is not a run")
	ErrRunning    = errors.New("has not ended")
	ErrIncomplete = errors.New("some of the run's events were pruned, or you may not read them")
)

const (
	openCallWait     = 5 * time.Second
	parallelRequests = 4
)

// FetchOptions configure Download.
type FetchOptions struct {
	Witnessed bool // use checkpoints that the witnesses have cosigned
	NoWait    bool // return ErrRunning if the run has not ended, and do not wait for open calls
}

// Download returns the evidence file of a run. It waits for the run's end, and briefly for open
// calls. It needs only the credential that started the run. It does not verify the evidence.
func Download(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, id uint64, o FetchOptions) ([]byte, error) {
	d := &downloader{scanner: scanner{conn: conn, tenant: tenant}, options: o, pool: newPool()}
	if err := d.awaitEnd(ctx, id); err != nil {
		return nil, err
	}
	for _, add := range []func(context.Context) error{d.addSandbox, d.addLeaves, d.addBooks} {
		if err := add(ctx); err != nil {
			return nil, err
		}
	}
	d.addNames(ctx)
	d.file.Pool = d.pool.data
	return d.file.Encode()
}

type downloader struct {
	scanner
	options FetchOptions
	pool    *pool
	file    Evidence
}

func (d *downloader) awaitEnd(ctx context.Context, id uint64) error {
	for {
		r, err := cretov1.NewSandboxServiceClient(d.conn).GetSandbox(ctx, &cretov1.GetSandboxRequest{Tenant: d.tenant[:], Claim: id})
		if err != nil {
			return err
		}
		d.sandbox = r.GetSandbox()
		switch session := d.sandbox.GetSession(); {
		case session.GetRun() == nil:
			return fmt.Errorf("sandbox %d %w", id, ErrNotRun)
		case session.GetEndedNs() != 0:
			return nil
		case d.options.NoWait:
			return fmt.Errorf("run %d %w", id, ErrRunning)
		}
		if err := ctxtime.Sleep(ctx, pollInterval); err != nil {
			return fmt.Errorf("run %d %w: %w", id, ErrRunning, err)
		}
	}
}

func (d *downloader) addSandbox(ctx context.Context) error {
	e, err := sandbox.Fetch(ctx, d.conn, d.tenant, d.sandbox.GetClaim(), sandbox.FetchOptions{Witnessed: d.options.Witnessed})
	if err != nil {
		return err
	}
	file, err := e.Encode()
	if err != nil {
		return err
	}
	d.file.Sandbox, err = d.pool.add(file)
	return err
}

// addNames adds the names of the agent and of whom it acts for. It ignores errors, because the evidence
// is complete without them. A workload cannot look up names, but its own requests show them.
func (d *downloader) addNames(ctx context.Context) {
	req := &cretov1.GetNamesRequest{Tenant: d.tenant[:], Kind: "identity", Ids: [][]byte{d.sandbox.GetAgent()}}
	chain, _ := cretov1.NewIdentityServiceClient(d.conn).GetChain(ctx, &cretov1.GetChainRequest{Tenant: d.tenant[:], LinkId: d.sandbox.GetLinkId()})
	for _, link := range chain.GetLinks() {
		req.Ids = append(req.Ids, link.GetIssuer())
	}
	known := map[string]string{}
	if requests := slices.Collect(maps.Keys(d.record.actions)); len(requests) > 0 {
		r, _ := creto.DescribeApproval(ctx, d.conn, d.tenant, slices.Max(requests))
		maps.Copy(known, r.GetDetail().GetNames())
	}
	r, _ := cretov1.NewNameServiceClient(d.conn).GetNames(ctx, req)
	for _, o := range r.GetObjects() {
		known[names.ToID(o.GetId()).String()] = o.GetName()
	}
	for _, id := range req.GetIds() {
		if name := known[names.ToID(id).String()]; name != "" {
			d.file.Names = append(d.file.Names, modelcall.Name{ID: names.ToID(id), Name: name})
		}
	}
}

func (d *downloader) addLeaves(ctx context.Context) error {
	wait := openCallWait
	if d.options.NoWait {
		wait = 0
	}
	if err := d.scan(ctx, wait); err != nil {
		return err
	}
	slices.SortFunc(d.events, func(a, b *event) int { return cmp.Compare(a.Index, b.Index) })
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelRequests)
	group.Go(func() error { return d.addProof(ctx, d.end) })
	for _, e := range d.events {
		group.Go(func() error { return d.addProof(ctx, e) })
		if a := d.record.actions[e.Index]; a != nil && a.Decision != Allowed {
			group.Go(func() error { return d.addVotes(ctx, e) })
		}
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for _, e := range d.events {
		d.file.Entries = append(d.file.Entries, e.Entry)
	}
	d.file.End, d.file.OmittedRefusals = d.end.Entry, d.omitted
	return nil
}

func (d *downloader) addProof(ctx context.Context, e *event) error {
	file, err := container.Fetcher{Conn: d.conn, Tenant: d.tenant, Witnessed: d.options.Witnessed}.Proof(ctx, e.Index)
	if err != nil {
		return fmt.Errorf("prove %s: %w", e, err)
	}
	e.Proof, err = d.pool.add(file)
	return err
}

// addVotes adds a request's own evidence, unless the caller may not read it or it was pruned.
func (d *downloader) addVotes(ctx context.Context, e *event) error {
	file, err := approval.FetchAsPerson(ctx, d.conn, d.tenant, e.Index, approval.FetchOptions{Witnessed: d.options.Witnessed})
	if slices.Contains([]codes.Code{codes.PermissionDenied, codes.NotFound, codes.OutOfRange}, status.Code(err)) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the votes of request %d: %w", e.Index, err)
	}
	e.Approval, err = d.pool.add(file)
	return err
}

func (d *downloader) addBooks(ctx context.Context) error {
	added := map[nhi.Digest]bool{}
	for _, id := range slices.Sorted(maps.Keys(d.record.calls)) {
		hash := d.record.calls[id].held.Book
		if added[hash] {
			continue
		}
		added[hash] = true
		book, err := modelcall.FetchBook(ctx, d.conn, d.tenant, id, hash)
		if err != nil {
			return err
		}
		d.file.Books = append(d.file.Books, pricebook.PackBook(book))
	}
	return nil
}
