package audit

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/evidence/sandbox"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// fetchLog exports the manifest's period to path.
func (b *Builder) fetchLog(ctx context.Context, m *Manifest, path string) (*verify.CompletenessHeader, error) {
	req := &cretov1.ExportRequest{Tenant: b.Tenant[:], WithPayloads: true}
	if !m.From.IsZero() {
		req.FromTimeNs = m.From.UnixNano()
	}
	export := func(to int64) (*verify.CompletenessHeader, error) {
		req.ToTimeNs = to
		e, err := evidence.FetchExport(ctx, b.Client, req, path, nil)
		return e.Header, err
	}
	if !m.To.IsZero() {
		return export(m.To.UnixNano())
	}
	// An export without an end stops at the last seal, which is old on an idle ledger. Asking for the
	// current time makes the cluster seal again.
	now := time.Now()
	last, err := evidence.LedgerTime(ctx, b.Client)
	switch {
	case err != nil:
		return nil, err
	case m.From.After(now) && m.From.After(last):
		return nil, fmt.Errorf("the period starts in the future, at %s", timeText(m.From))
	case last.Before(now):
		// The cluster refuses if this machine's clock is ahead of its own.
		if h, err := export(now.UnixNano()); status.Code(err) != codes.Unavailable {
			return h, err
		}
	}
	return export(0)
}

// fetchPeople writes the delegations that were registered before the period, and the names of the
// identities and accounts that appear in it.
func (b *Builder) fetchPeople(ctx context.Context, s *source, w *writer) error {
	if err := s.load(); err != nil {
		return err
	}
	all, err := b.fetchNames(ctx)
	if err != nil {
		return err
	}
	missing, found := map[nhi.LinkID]bool{}, map[nhi.ID]string{}
	mention := func(ids ...nhi.ID) {
		for _, id := range ids {
			if name, ok := all[id]; ok && len(found) < maxNames {
				found[id] = name
			}
		}
	}
	err = s.scan(ctx, func(e *entry) {
		if _, ok := s.people.links[e.Link]; !ok && !e.Link.IsZero() && len(missing) < maxLinks {
			missing[e.Link] = true
		}
		if len(found) < len(all) {
			id, _ := e.accountable()
			mention(id, e.Agent, e.Account)
			mention(idsIn(e.details())...)
		}
	})
	if err != nil {
		return err
	}
	links := w.create(delegationsFile)
	for _, id := range slices.SortedFunc(maps.Keys(missing), func(a, b nhi.LinkID) int { return bytes.Compare(a[:], b[:]) }) {
		r, err := cretov1.NewIdentityServiceClient(b.Client).GetChain(ctx, &cretov1.GetChainRequest{Tenant: b.Tenant[:], LinkId: id[:]})
		if err != nil && status.Code(err) != codes.NotFound { // a refused event can name any delegation
			return errors.Join(fmt.Errorf("read delegation %s: %w", id, err), links.Close())
		}
		chain := r.GetLinks()
		slices.SortFunc(chain, func(a, b *cretov1.Link) int { return cmp.Compare(a.GetDepth(), b.GetDepth()) })
		for _, l := range chain {
			fmt.Fprintln(links, base64.StdEncoding.EncodeToString(l.GetBody()))
		}
		if len(chain) > 0 {
			mention(value{chain[0].GetIssuer()}.id())
		}
	}
	if err := cmp.Or(links.Close(), w.err()); err != nil || b.NoNames {
		return err
	}
	return writeJSON(w, namesFile, found)
}

// fetchNames returns the names of the tenant's identities and the paths of its accounts.
func (b *Builder) fetchNames(ctx context.Context) (map[nhi.ID]string, error) {
	all := map[nhi.ID]string{}
	if b.NoNames {
		return all, nil
	}
	for _, kind := range []names.Kind{names.Account, names.Identity} {
		directory, err := names.Load(ctx, b.Client, b.Tenant, kind, maxNames)
		if errors.Is(err, names.ErrTooMany) || status.Code(err) == codes.PermissionDenied {
			b.Warn(fmt.Sprintf("%s names are left out: %s", kind, status.Convert(err).Message()))
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read names: %w", err)
		}
		if directory.Partial {
			b.Warn(fmt.Sprintf("some %s names are left out: %v", kind, names.ErrPartial))
		}
		for _, e := range directory.Entries() {
			name := cmp.Or(e.Path, e.Name)
			if name == "" && e.Type == registry.Authority.String() {
				name = "(tenant authority)"
			}
			if name != "" {
				all[e.ID] = truncate(visible(name), maxNameBytes)
			}
		}
	}
	return all, nil
}

// fetchItem writes an item's event proof, and the evidence of its request, call or sandbox.
func (b *Builder) fetchItem(ctx context.Context, tenant nhi.ID, i *item, w *writer) error {
	r, err := cretov1.NewLedgerServiceClient(b.Client).GetProof(ctx, &cretov1.GetProofRequest{Tenant: tenant[:], Index: i.row.Index, Wait: true})
	if err != nil {
		return fmt.Errorf("fetch the proof of entry %d: %w", i.row.Index, err)
	}
	if err := writeFile(w, i.file(extProof), bytes.NewReader(r.GetFile())); err != nil || i.ext == "" {
		return err
	}
	record, err := b.fetchRecord(ctx, tenant, i)
	switch code := status.Code(err); {
	case err == nil:
		return writeFile(w, i.file(i.ext), bytes.NewReader(record))
	case ctx.Err() == nil && slices.Contains([]codes.Code{codes.NotFound, codes.OutOfRange, codes.FailedPrecondition, codes.Unknown}, code):
		// For example, the sandbox never started, or a part of the record was pruned.
		b.Warn(fmt.Sprintf("entry %d has only an event proof: %s", i.row.Index, status.Convert(err).Message()))
		return nil
	}
	return fmt.Errorf("fetch the evidence of entry %d: %w", i.row.Index, err)
}

func (b *Builder) fetchRecord(ctx context.Context, tenant nhi.ID, i *item) ([]byte, error) {
	switch i.ext {
	case extApproval:
		return approval.Fetch(ctx, b.Client, tenant, i.subject, approval.FetchOptions{})
	case extCall:
		e, _, err := modelcall.Fetch(ctx, b.Client, tenant, i.subject, modelcall.FetchOptions{})
		if err != nil {
			return nil, err
		}
		return e.Encode()
	}
	e, err := sandbox.Fetch(ctx, b.Client, tenant, i.subject, sandbox.FetchOptions{})
	if err != nil {
		return nil, err
	}
	return e.Encode()
}
