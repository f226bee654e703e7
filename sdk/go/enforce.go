package creto

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/enforce"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Enforcer returns an enforcer that decides and spends as this agent, in this program. Run it, and keep one for each agent. Of the
// configuration, Ledger, Authorities, Recalls, Meters and Owner are filled in.
func (a *Agent) Enforcer(c enforce.Config) (*enforce.Enforcer, error) {
	f := newEnforced(a, c)
	c.Ledger, c.Authorities, c.Recalls, c.Meters = f, f, f, f
	c.Owner = fmt.Sprintf("%s/%s/%s/%s", a.c.LedgerID, a.c.Tenant, a.c.ID, a.c.Link)
	return enforce.New(c)
}

// enforced is the ledger as an agent's enforcer has it.
type enforced struct {
	a            *Agent
	declarations *declarations
}

func newEnforced(a *Agent, c enforce.Config) enforced {
	return enforced{a, newDeclarations(a, c.Journal, c.Logger)}
}

var (
	_ enforce.Ledger      = enforced{}
	_ enforce.Recalls     = enforced{}
	_ enforce.Authorities = enforced{}
)

func (f enforced) Sign(events []enforce.Event) ([]byte, error) {
	b := f.a.NewBatch()
	b.splitter = f.declarations.splitter()
	for _, ev := range events {
		if err := addEnforced(b, ev); err != nil {
			return nil, err
		}
	}
	s, err := b.Sign()
	if err != nil {
		return nil, err
	}
	return proto.Marshal(f.a.request([]*Signed{s}))
}

func addEnforced(b *Batch, ev enforce.Event) error {
	if ev.Kind != meterkind.Usage {
		return b.Add(ev.Kind, ev.Body, WithAccount(ev.Account))
	}
	body, err := meterkind.DecodeUsageBody(ev.Body)
	if err != nil {
		return err
	}
	return b.addUsage(*body, WithAccount(ev.Account))
}

func (f enforced) Send(ctx context.Context, request []byte) ([]enforce.Result, error) {
	r := new(cretov1.SubmitRequest)
	if err := proto.Unmarshal(request, r); err != nil {
		return nil, fmt.Errorf("read request: %w", err)
	}
	results, err := f.a.submit(ctx, r)
	switch status.Code(err) {
	case codes.OK:
	case codes.Unavailable, codes.DeadlineExceeded:
		return nil, fmt.Errorf("%w: %w", enforce.ErrAway, err)
	default: // somebody has answered
		return nil, err
	}
	out := make([]enforce.Result, len(results))
	for i, res := range results {
		switch res.State {
		case StateStale:
			return nil, res.Err() // some of the request was not decided: it is sent again, and what was decided answers the same
		case StateInvalid, StateConflict:
			res.Outcome = verify.OutcomeInvalid
		}
		out[i] = enforce.Result{Outcome: res.Outcome, Detail: enforcerDetail(res), Time: res.Time.UnixNano()}
	}
	return out, nil
}

// enforcerDetail returns the detail of a result. The enforcer reads only the meter's refusals, so a
// refusal by a kill switch, a policy or a delegation becomes one that has the cause as its hint.
func enforcerDetail(res *Result) []byte {
	if _, refused := Outcome(res.Err()); !refused {
		return res.Detail
	}
	if _, err := meterkind.DecodeRefusal(res.Detail); err == nil {
		return res.Detail
	}
	return (&meterkind.Refusal{Hint: (&RefusedError{Result: res}).Hint()}).Encode()
}

func (f enforced) ask(ctx context.Context, known *authz.Epochs, wait time.Duration, accounts ...nhi.ID) (*cretov1.GetAuthorityResponse, error) {
	c := &f.a.c
	req := &cretov1.GetAuthorityRequest{Tenant: c.Tenant[:], Identity: c.ID[:], WaitMs: uint32(min(wait, 10*time.Second).Milliseconds()), ReadTeams: true}
	if !c.Link.IsZero() {
		req.LinkId = c.Link[:]
	}
	if known != nil {
		req.Known = &cretov1.Epochs{Policy: known.Policy, Entities: known.Entities, Revocation: known.Revocation}
	}
	for _, id := range accounts {
		req.Accounts = append(req.Accounts, id[:])
	}
	return cretov1.NewIdentityServiceClient(c.Client).GetAuthority(ctx, req)
}

func (f enforced) Authority(ctx context.Context, known *authz.Epochs, wait time.Duration) (*enforce.Authority, error) {
	r, err := f.ask(ctx, known, wait)
	if err == nil {
		f.declarations.keepCurrent(ctx)
	}
	if err != nil || r.GetUnchanged() {
		return nil, err
	}
	typ, ok := registry.ParseType(r.GetIdentityType())
	if !ok {
		return nil, fmt.Errorf("read authority: identity of type %q", r.GetIdentityType())
	}
	out := &enforce.Authority{
		Epochs: authz.Epochs{Policy: r.GetEpochs().GetPolicy(), Entities: r.GetEpochs().GetEntities(), Revocation: r.GetEpochs().GetRevocation()},
		Time:   r.GetRead().GetTimeNs(), Ledger: f.a.c.LedgerID, Tenant: f.a.c.Tenant, Agent: f.a.c.ID, Type: typ,
		Policy: authz.Bundle{Hard: []byte(r.GetHard()), Soft: []byte(r.GetSoft())}, Guards: r.GetGuards(),
	}
	out.Teams = make(map[nhi.ID]string)
	for _, team := range r.GetTeams() {
		var account nhi.ID
		if copy(account[:], team.GetAccount()); team.GetSupervision() != "" {
			out.Teams[account] = team.GetSupervision()
		}
	}
	if !r.GetLive() {
		out.Reason = cmp.Or(r.GetReason(), "not live")
		return out, nil
	}
	if f.a.c.Link.IsZero() {
		return out, nil
	}
	root, _ := registry.ParseType(r.GetRootType())
	links := make([]registry.ChainLink, len(r.GetLinks()))
	for i, l := range r.GetLinks() {
		links[i] = registry.ChainLink{Body: l.GetBody(), Within: l.GetWithin()}
	}
	if out.Chain, err = registry.ChainOf(root, links); err != nil {
		return nil, fmt.Errorf("read authority: %w", err)
	}
	if out.Chain.ID() != f.a.c.Link {
		return nil, fmt.Errorf("read authority: chain %s, want %s", out.Chain.ID(), f.a.c.Link)
	}
	return out, nil
}

func (f enforced) Above(ctx context.Context, account nhi.ID) ([]nhi.ID, error) {
	r, err := f.ask(ctx, nil, 0, account)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(r.GetPaths(), func(p *cretov1.AccountPath) bool { return string(p.GetAccount()) == string(account[:]) })
	if i < 0 {
		return nil, fmt.Errorf("read authority: no path of account %s", account)
	}
	var out []nhi.ID
	for _, id := range r.GetPaths()[i].GetAbove() {
		if len(id) != len(nhi.ID{}) {
			return nil, fmt.Errorf("read authority: account id has %d bytes", len(id))
		}
		out = append(out, nhi.ID(id))
	}
	return out, nil
}

// recallSilence is after how long without a message a stream of recalls counts as dead: a node sends one every five seconds.
const recallSilence = 12 * time.Second

func (f enforced) WatchRecalls(ctx context.Context, from uint64, hear func([]meterkind.Recall)) error {
	c := &f.a.c
	call, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(recallSilence, cancel)
	defer silence.Stop()
	key := c.Signer.Public().ID()
	client := c.Client.recalls
	node, _ := client.pick()
	stream, err := cretov1.NewWatchServiceClient(client).WatchRecalls(call, &cretov1.WatchRecallsRequest{
		Tenant: c.Tenant[:], Holder: c.ID[:], KeyId: key[:], FromLeaseId: from,
	})
	for err == nil {
		var m *cretov1.WatchRecallsResponse
		if m, err = stream.Recv(); err != nil {
			break
		}
		silence.Reset(recallSilence)
		recalls := make([]meterkind.Recall, len(m.GetRecalls()))
		for i, r := range m.GetRecalls() {
			recalls[i] = meterkind.Recall{Lease: r.GetLeaseId(), Reason: meterkind.RecallReason(r.GetReason())}
		}
		hear(recalls)
	}
	switch status.Code(err) {
	case codes.Unauthenticated, codes.PermissionDenied, codes.NotFound: // who may not read is told that there is no such tenant
		return fmt.Errorf("watch recalls: %w: %w", enforce.ErrShutOut, err)
	}
	if ctx.Err() == nil { // the node is full, cut off or silent
		client.moveOn(node)
	}
	return fmt.Errorf("watch recalls: %w", err)
}
