package controlapi

import (
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/lib/rpcarg"
	"github.com/creto-systems/creto/internal/oversight/approvalapi"
	"github.com/creto-systems/creto/internal/oversight/control"
	"github.com/creto-systems/creto/internal/oversight/control/counter"
	"github.com/creto-systems/creto/internal/oversight/origin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// pageBytes ends a response. Its last entry can add a megabyte of arguments.
const pageBytes = 1 << 20

// cursorFormat has the chain, the next position in it, and the selection's first and last request.
const cursorFormat = "%d-%d-%d-%d"

// page builds one response of ReadControlRecord.
type page struct {
	state     *approvalapi.State
	req       *cretov1.ReadControlRecordRequest
	statement control.Statement

	chain     control.Chain
	position  uint64
	selection control.Selection

	frames []byte
	named  map[nhi.ID]bool
}

func newPage(state *approvalapi.State, req *cretov1.ReadControlRecordRequest) (*page, error) {
	p := &page{state: state, req: req, named: make(map[nhi.ID]bool)}
	p.selection = control.Selection{From: req.GetFromTimeNs(), To: req.GetToTimeNs()}
	leaf, ok := state.Leaf(req.GetStatementIndex())
	if !ok || leaf.Kind != control.StatementKind || !leaf.Outcome.Code.Accepted() || canon.Unmarshal(leaf.Detail, &p.statement) != nil {
		return nil, status.Errorf(codes.NotFound, "event %d is not a %s", req.GetStatementIndex(), control.StatementKind)
	}
	if req.GetCursor() == "" {
		p.begin(control.Earlier)
		return p, nil
	}
	_, err := fmt.Sscanf(req.GetCursor()+"\n", cursorFormat+"\n", &p.chain, &p.position, &p.selection.First, &p.selection.Last)
	if err != nil || p.chain >= control.Chains {
		return nil, rpcarg.ErrCursor
	}
	return p, nil
}

// begin starts a chain. That of requests starts one link before the period, which shows that the
// period's first link is there.
func (p *page) begin(chain control.Chain) {
	var start control.Start
	if chain == control.Requests {
		first := counter.PositionAt(p.state.View, chain, p.statement.Heads[chain].Count, p.selection.From)
		start.Count = max(first, 1) - 1
	}
	if start.Count > 0 {
		start.Hash = counter.Get(p.state.View, chain, start.Count-1).Hash
	}
	p.chain, p.position = chain, start.Count
	p.frames = control.AppendFrame(p.frames, &start)
}

// fill adds frames, and returns the next cursor.
func (p *page) fill() (string, error) {
	for len(p.frames) < pageBytes {
		switch {
		case p.position < p.statement.Heads[p.chain].Count:
			if err := p.add(counter.Get(p.state.View, p.chain, p.position)); err != nil {
				return "", err
			}
			p.position++
		case p.chain+1 < control.Chains:
			p.begin(p.chain + 1)
		default:
			return "", nil
		}
	}
	return fmt.Sprintf(cursorFormat, p.chain, p.position, p.selection.First, p.selection.Last), nil
}

func (p *page) add(row *counter.Row) error {
	entry := &control.Entry{Link: row.Link}
	if p.selection.Take(&row.Link) {
		entry.Facts = row.Facts
		var facts control.Facts
		if err := canon.UnmarshalMax(row.Facts, &facts, len(row.Facts)); err != nil {
			return err
		}
		for _, id := range facts.IDs() {
			p.addName(id)
		}
		if err := p.addEvent(entry); err != nil {
			return err
		}
	}
	p.frames = control.AppendFrame(p.frames, entry)
	return nil
}

// addEvent adds a policy, or a request with its arguments and origin.
func (p *page) addEvent(entry *control.Entry) error {
	link := &entry.Link
	if !link.HasPayload() {
		return nil
	}
	e, err := p.state.Log().Event(p.state.Tenant().Slot, link.Index)
	switch {
	case errors.Is(err, ledger.ErrPruned) && link.Time < p.statement.PrunedBefore:
		return nil
	case errors.Is(err, ledger.ErrPruned):
		return status.Errorf(codes.Aborted, "retention removed event %d while the record was read; request the record again", link.Index)
	case err != nil:
		return err
	}
	entry.Payload = e.Payload
	if link.Kind != kind.Request || p.req.GetWithoutArguments() {
		return nil
	}
	ev, err := nhi.DecodeEvent(e.Payload)
	if err != nil {
		return err
	}
	body, err := kind.DecodeRequestBody(ev.Body)
	if err != nil {
		return err
	}
	if a, ok := p.state.SaltedAddendum(link.Index, body.Action.Arguments); ok {
		entry.Addenda = append(entry.Addenda, a)
	}
	// Other references can be anything that the agent read, and the report does not show them.
	if a, ok := p.state.SaltedAddendum(link.Index, body.Memory); ok && origin.NamesClient(a.Data) {
		entry.Addenda = append(entry.Addenda, a)
	}
	return nil
}

func (p *page) addName(id nhi.ID) {
	if id.IsZero() || p.named[id] || p.req.GetWithoutNames() {
		return
	}
	p.named[id] = true
	if name := p.nameOf(id); name != "" {
		p.frames = control.AppendFrame(p.frames, &control.Name{ID: id, Name: name})
	}
}

func (p *page) nameOf(id nhi.ID) string {
	if id == p.state.Tenant().AuthorityID {
		return "the authority's key"
	}
	if name := p.state.Personal(id).Name; name != "" {
		return name
	}
	if account, ok := meter.LookupAccount(p.state.View, id); ok {
		return p.state.AccountName(account)
	}
	system := p.state.System()
	if _, err := registry.ResolveIdentity(ledger.RegistryView(system), id, system.NextIndex()); err == nil {
		return "a node of the cluster"
	}
	return ""
}
