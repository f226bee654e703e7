package controlapi

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/rpcarg"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/control/counter"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/origin"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// pageBytes ends a response. Its last entry can add a megabyte of arguments.
const pageBytes = 1 << 20

// cursorFormat has the chain, the next position in it, and the selection's first and last request. The
// access list counts as one more chain.
const cursorFormat = "%d-%d-%d-%d"

// page builds one response of ReadControlRecord.
type page struct {
	state     *approvalapi.State
	req       *cretov1.ReadControlRecordRequest
	statement control.Statement
	access    control.AccessList

	chain     control.Chain
	position  uint64
	selection control.Selection

	frames  []byte
	named   map[nhi.ID]bool
	reasons map[nhi.Digest]bool // that the page has
}

func newPage(state *approvalapi.State, req *cretov1.ReadControlRecordRequest) (*page, error) {
	p := &page{state: state, req: req, named: make(map[nhi.ID]bool), reasons: make(map[nhi.Digest]bool)}
	p.selection = control.Selection{From: req.GetFromTimeNs(), To: req.GetToTimeNs()}
	leaf, ok := state.Leaf(req.GetStatementIndex())
	if !ok || leaf.Kind != control.StatementKind && leaf.Kind != control.StatementKindV2 || !leaf.Outcome.Code.Accepted() || canon.Unmarshal(leaf.Detail, &p.statement) != nil {
		return nil, status.Errorf(codes.NotFound, "event %d is not a %s", req.GetStatementIndex(), control.StatementKind)
	}
	p.selection.Version, p.selection.HoldersFrom = p.statement.Version(), p.statement.HoldersFrom()
	var err error
	if p.access, err = statedList(leaf.Event); err != nil {
		return nil, err
	}
	if req.GetCursor() == "" {
		p.begin(control.Earlier)
		return p, nil
	}
	_, err = fmt.Sscanf(req.GetCursor()+"\n", cursorFormat+"\n", &p.chain, &p.position, &p.selection.First, &p.selection.Last)
	if err != nil || int(p.chain) > len(p.statement.Heads) {
		return nil, rpcarg.ErrCursor
	}
	return p, nil
}

// begin starts a chain. One that is not whole starts one link before the period, which shows that the
// period's first link is there.
func (p *page) begin(chain control.Chain) {
	var start control.Start
	if !chain.Whole() {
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
func (p *page) fill(ctx context.Context) (string, error) {
	for len(p.frames) < pageBytes {
		switch {
		case int(p.chain) == len(p.statement.Heads):
			return p.fillAccess(ctx)
		case p.position < p.statement.Heads[p.chain].Count:
			if err := p.add(counter.Get(p.state.View, p.chain, p.position)); err != nil {
				return "", err
			}
			p.position++
		case int(p.chain)+1 < len(p.statement.Heads):
			p.begin(p.chain + 1)
		default:
			p.chain, p.position = p.chain+1, 0
		}
	}
	return p.cursor(), nil
}

func (p *page) cursor() string {
	return fmt.Sprintf(cursorFormat, p.chain, p.position, p.selection.First, p.selection.Last)
}

func (p *page) add(row *counter.Row) error {
	entry := &control.Entry{Link: row.Link}
	if p.selection.TakeFrom(p.chain, &row.Link) {
		entry.Facts = row.Facts
		facts, err := control.DecodeFacts(p.chain, row.Facts)
		if err != nil {
			return err
		}
		for _, id := range facts.IDs() {
			p.addName(id)
		}
		if p.statement.Version() >= control.V2 {
			p.addNewerNames(&row.Link, facts)
		}
		if content, ok := control.ContentOf(&row.Link, facts); ok {
			if err := p.addEvent(entry, content); err != nil {
				return err
			}
		}
		if s, ok := facts.(*control.State); ok {
			p.addReason(entry, s)
		}
		if err := p.addPolicyNames(entry); err != nil {
			return err
		}
	}
	p.frames = control.AppendFrame(p.frames, entry)
	return nil
}

// addEvent adds a policy, or a request with its arguments and origin.
func (p *page) addEvent(entry *control.Entry, content control.Content) error {
	e, err := p.state.Log().Event(p.state.Tenant().Slot, content.Index)
	switch {
	case errors.Is(err, ledger.ErrPruned) && content.Time < p.statement.PrunedBefore:
		return nil
	case errors.Is(err, ledger.ErrPruned):
		return status.Errorf(codes.Aborted, "retention removed event %d while the record was read; request the record again", content.Index)
	case err != nil:
		return err
	}
	entry.Payload = e.Payload
	if !content.Request || p.req.GetWithoutArguments() {
		return nil
	}
	ev, err := nhi.DecodeEvent(e.Payload)
	if err != nil {
		return err
	}
	body, err := control.DecodeCall(ev)
	if err != nil {
		return err
	}
	if exact, masked := p.state.ProvableArguments(content.Index, &body.Action); exact != nil {
		entry.Addenda = append(entry.Addenda, *exact)
	} else if p.req.GetWithMasked() {
		entry.Masked = masked
	}
	// Other references can be anything that the agent read, and the report does not show them.
	if a, ok := p.state.SaltedAddendum(content.Index, body.Memory); ok && origin.NamesClient(a.Data) {
		entry.Addenda = append(entry.Addenda, a)
	}
	return nil
}

// addReason adds the reason for a protected event of the period, once in a page. It can name people.
func (p *page) addReason(entry *control.Entry, s *control.State) {
	inPeriod := p.selection.From <= entry.Link.Time && entry.Link.Time < p.selection.To
	if !inPeriod || p.reasons[s.Reason] || p.req.GetWithoutArguments() || p.req.GetWithoutNames() {
		return
	}
	p.reasons[s.Reason] = true
	if a, ok := p.state.SaltedAddendum(s.ReasonAt, s.Reason); ok {
		entry.Addenda = append(entry.Addenda, a)
	}
}

// addNewerNames adds the names that only version 2 shows: of an action's account, and of a rename.
func (p *page) addNewerNames(l *control.Link, facts control.AnyFacts) {
	var resource string
	switch f := facts.(type) {
	case *control.Facts:
		resource = f.Resource
	case *control.Escape:
		resource = f.Resource
	case *control.State:
		if f.Type == control.RenameState && !p.req.GetWithoutNames() {
			p.frames = control.AppendFrame(p.frames, &control.Renamed{Old: p.state.PersonalAt(f.NamedAt).Name, New: p.state.PersonalAt(l.Index).Name})
		}
	}
	if account, ok := oversight.ResourceAccount(resource); ok {
		p.addName(account)
	}
}

// addPolicyNames adds the names of the people in a policy's chains, which version 2 shows.
func (p *page) addPolicyNames(entry *control.Entry) error {
	if entry.Link.Kind != kind.Publish || len(entry.Payload) == 0 || p.statement.Version() < control.V2 {
		return nil
	}
	policy, err := control.ParseRules(entry.Payload)
	if err != nil {
		return err
	}
	policy.Text(func(id nhi.ID) string {
		p.addName(id)
		return ""
	})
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
