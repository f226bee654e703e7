package creto

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Quantity is an amount of one meter as it is signed and stored: N counts 10^-scale of the meter's
// unit. gpu_seconds has the scale 3, so its N is a duration's Milliseconds. A program must declare
// such a scale in [Options.Scales].
type Quantity = verify.Quantity

// AgentConfig says who acts, for whom, and where it is charged. Client, Signer, ID and Tenant are required.
type AgentConfig struct {
	Client  *Client
	Signer  nhi.Signer
	ID      nhi.ID     // who signs: an agent, or a human, service, authority or admin that acts for itself
	Link    nhi.LinkID // the chain it acts under; zero = for itself, which agents may not
	Account nhi.ID     // where events are charged unless they say otherwise; zero = none
	Tenant  nhi.ID     // zero = the system log, for admins
	// LedgerID is asked of the cluster by Connect if it is zero; set it to be sure that an event can be used on no other.
	LedgerID nhi.Digest
	// Receipts keeps what the cluster promises; nil = nothing is kept.
	Receipts *ReceiptStore
	// Observe, if it is set, is told of each event that was sent and what became of it, before the caller is.
	Observe func(payload []byte, r *Result)
	// Submit, if it is set, sends events in place of Client.Submit. It returns one result for each.
	Submit func(context.Context, *cretov1.SubmitRequest) ([]*Result, error)
	// Unnumbered, if it is set, is asked before each event whether that gets the option [Unnumbered].
	Unnumbered func() bool
	// Random draws ids and nonces; nil = crypto/rand. Now is the clock of client times, which date usage on invoices; nil = time.Now.
	// If Client has a test ledger, whose clock can be moved, nil leaves usage undated, so that it counts at that clock's time.
	Random io.Reader
	Now    func() time.Time
}

// Agent signs events of one identity and submits them. It is safe for concurrent use.
type Agent struct {
	c        AgentConfig
	instance [8]byte
	seq      atomic.Uint64
	declared dimension.Cache
	ownClock bool // the program has set AgentConfig.Now
}

// Connect returns the agent of a configuration, asking the cluster for what it leaves out.
func Connect(ctx context.Context, c AgentConfig) (*Agent, error) {
	if c.Client == nil {
		return nil, errors.New("connect: no client")
	}
	if c.LedgerID == (nhi.Digest{}) {
		t, err := cretov1.NewIdentityServiceClient(c.Client).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: c.Tenant[:]})
		if err != nil {
			return nil, fmt.Errorf("connect: get ledger ID: %w", err)
		}
		if len(t.GetLedgerId()) != len(c.LedgerID) {
			return nil, fmt.Errorf("connect: ledger id has %d bytes", len(t.GetLedgerId()))
		}
		c.LedgerID = nhi.Digest(t.GetLedgerId())
		c.Client.ledgerKind.set(t.GetTest())
	}
	return NewAgent(c)
}

// NewAgent returns the agent of a configuration that is complete, without asking anybody. Client may be nil for an agent
// that only signs.
func NewAgent(c AgentConfig) (*Agent, error) {
	switch {
	case c.Signer == nil:
		return nil, errors.New("make agent: no signer")
	case c.ID.IsZero():
		return nil, errors.New("make agent: no id")
	case c.LedgerID == (nhi.Digest{}):
		return nil, errors.New("make agent: no ledger id")
	}
	if c.Random == nil {
		c.Random = rand.Reader
	}
	a := &Agent{c: c, ownClock: c.Now != nil}
	if !a.ownClock {
		a.c.Now = time.Now
	}
	if _, err := io.ReadFull(c.Random, a.instance[:]); err != nil {
		return nil, fmt.Errorf("make agent: draw instance: %w", err)
	}
	return a, nil
}

// ID returns who signs.
func (a *Agent) ID() nhi.ID { return a.c.ID }

// Tenant returns whose log events go to.
func (a *Agent) Tenant() nhi.ID { return a.c.Tenant }

// Link returns the delegation that the agent acts under.
func (a *Agent) Link() nhi.LinkID { return a.c.Link }

// Account returns the account that the agent's events are charged to by default.
func (a *Agent) Account() nhi.ID { return a.c.Account }

// LedgerID returns the ledger that events are for.
func (a *Agent) LedgerID() nhi.Digest { return a.c.LedgerID }

// EventOption changes an event before it is signed.
type EventOption func(*draft)

// draft is an event and what travels beside it.
type draft struct {
	unnumbered bool
	event      nhi.Event
	addenda    []nhi.Addendum
	wait       cretov1.Height
	random     io.Reader
	err        error
}

// WithID sets the idempotency key. A caller that may crash and try again keeps it: the same id with the same intent takes
// effect once. What an event says must then be the same too, so use WithNonce and a stored client time as well, or keep the
// signed envelope.
func WithID(id [16]byte) EventOption { return func(d *draft) { d.event.ID = id } }

// WithNonce sets the nonce.
func WithNonce(n [16]byte) EventOption { return func(d *draft) { d.event.Nonce = n } }

// WithAccount charges another account than the agent's.
func WithAccount(id nhi.ID) EventOption { return func(d *draft) { d.event.Account = id } }

// WithLink acts under another chain than the agent's.
func WithLink(id nhi.LinkID) EventOption { return func(d *draft) { d.event.Link = id } }

// WithClientTime sets the time that the client says it was. An event of a kind that can be pruned is invalid if that is more than a
// day ahead of the ledger's time, or not at least a day younger than what its tenant has pruned.
func WithClientTime(t time.Time) EventOption {
	return func(d *draft) { d.event.ClientTime = t.UnixNano() }
}

// WithAddendum adds personal or bulky data, of which only a salted digest is signed, so that it can be erased. The salt is
// drawn here.
func WithAddendum(data []byte) EventOption {
	return func(d *draft) {
		ad := nhi.Addendum{Data: data}
		if _, err := io.ReadFull(d.random, ad.Salt[:]); err != nil {
			d.err = fmt.Errorf("draw salt: %w", err)
			return
		}
		WithSaltedAddendum(ad)(d)
	}
}

// WithSaltedAddendum is WithAddendum for a body that contains the addendum's digest. The salt must be random.
func WithSaltedAddendum(ad nhi.Addendum) EventOption {
	return func(d *draft) {
		d.addenda = append(d.addenda, ad)
		d.event.Addenda = append(d.event.Addenda, nhi.AddendumDigest(ad))
	}
}

// UntilPublished waits until the leaf is under a checkpoint that the node quorum has cosigned.
func UntilPublished() EventOption { return func(d *draft) { d.wait = cretov1.Height_HEIGHT_PUBLISHED } }

// Unnumbered leaves out the sequence number. Use it for an event that the caller may never send,
// because an audit reports a gap in the numbers as a missing record.
func Unnumbered() EventOption { return func(d *draft) { d.unnumbered = true } }

func isUsage(name string) bool { return name == kind.Usage || name == kind.ExternalUsage }

func (a *Agent) draft(kind string, body []byte, opts []EventOption) (*draft, error) {
	d := &draft{random: a.c.Random, event: nhi.Event{
		V: 1, LedgerID: a.c.LedgerID, Tenant: a.c.Tenant, Kind: kind, Agent: a.c.ID, Link: a.c.Link, Account: a.c.Account,
		ClientTime: a.c.Now().UnixNano(), Body: body,
	}}
	if isUsage(kind) && !a.ownClock && a.c.Client.hasTestLedger() {
		d.event.ClientTime = 0
	}
	var drawn [32]byte
	if _, err := io.ReadFull(a.c.Random, drawn[:]); err != nil {
		return nil, fmt.Errorf("make %s event: draw id: %w", kind, err)
	}
	d.unnumbered = a.c.Unnumbered != nil && a.c.Unnumbered()
	d.event.ID = eventID(a.c.Now(), [16]byte(drawn[:16]))
	copy(d.event.Nonce[:], drawn[16:])
	for _, o := range opts {
		o(d)
	}
	if d.err != nil {
		return nil, fmt.Errorf("make %s event: %w", kind, d.err)
	}
	d.event.Seq = nhi.Seq{Instance: a.instance}
	return d, nil
}

// number gives a draft the next sequence number and encodes it. A draft that is invalid, or longer
// than room, uses no number.
func (a *Agent) number(d *draft, room int) ([]byte, error) {
	for {
		last := a.seq.Load()
		if !d.unnumbered {
			d.event.Seq.N = last + 1
		}
		switch payload, err := d.event.Encode(); {
		case err != nil:
			return nil, fmt.Errorf("make %s event: %w", d.event.Kind, err)
		case len(payload) > room:
			return nil, ErrBatchFull
		case d.unnumbered || a.seq.CompareAndSwap(last, last+1):
			return payload, nil
		}
	}
}

// eventID makes an idempotency key of the time and 74 random bits: a UUID of version 7 (RFC 9562, 5.7). Ids that ascend save
// every node a good part of the work of finding them and keeping them sorted.
func eventID(now time.Time, drawn [16]byte) [16]byte {
	var ms [8]byte
	binary.BigEndian.PutUint64(ms[:], uint64(now.UnixMilli())<<16)
	copy(drawn[:6], ms[:6])
	drawn[6] = drawn[6]&0x0f | 0x70 // version
	drawn[8] = drawn[8]&0x3f | 0x80 // variant
	return drawn
}

// Signed is one envelope that can be sent, and sent again.
type Signed struct {
	Envelope *nhi.Envelope
	Addenda  [][]nhi.Addendum // by payload; nil when none has any
	Wait     cretov1.Height
	Kind     string // of the first payload
}

// Message returns the envelope as the API takes it.
func (s *Signed) Message() *cretov1.Envelope {
	m := &cretov1.Envelope{
		Payloads: s.Envelope.Payloads, KeyId: s.Envelope.KeyID[:], Signature: s.Envelope.Signature, Batch: s.Envelope.Batch,
	}
	for _, list := range s.Addenda {
		items := make([]*cretov1.Addendum, len(list))
		for i, ad := range list {
			items[i] = &cretov1.Addendum{Salt: ad.Salt[:], Data: ad.Data}
		}
		m.Addenda = append(m.Addenda, &cretov1.Addenda{Items: items})
	}
	return m
}

// Sign makes and signs one event.
func (a *Agent) Sign(kind string, body []byte, opts ...EventOption) (*Signed, error) {
	d, err := a.draft(kind, body, opts)
	if err != nil {
		return nil, err
	}
	payload, err := a.number(d, math.MaxInt)
	if err != nil {
		return nil, err
	}
	env, err := nhi.SignEvent(a.c.Signer, payload)
	if err != nil {
		return nil, fmt.Errorf("sign %s event: %w", kind, err)
	}
	s := &Signed{Envelope: env, Wait: d.wait, Kind: kind}
	if len(d.addenda) > 0 {
		s.Addenda = [][]nhi.Addendum{d.addenda}
	}
	return s, nil
}

// Send submits what was signed and keeps the receipts. The results are in the order of the payloads; an event that did not
// take effect is no error here, see Result.Err.
func (a *Agent) Send(ctx context.Context, signed ...*Signed) ([]*Result, error) {
	if a.c.Client == nil {
		return nil, errors.New("send: no client")
	}
	return a.submit(ctx, a.request(signed))
}

func (a *Agent) request(signed []*Signed) *cretov1.SubmitRequest {
	r := &cretov1.SubmitRequest{Tenant: a.c.Tenant[:]}
	for _, s := range signed {
		r.Envelopes = append(r.Envelopes, s.Message())
		r.Wait = max(r.Wait, s.Wait)
	}
	return r
}

func (a *Agent) submit(ctx context.Context, r *cretov1.SubmitRequest) ([]*Result, error) {
	send := a.c.Submit
	if send == nil {
		send = a.c.Client.Submit
	}
	out, err := send(ctx, r)
	if err != nil {
		return out, err
	}
	if a.c.Observe != nil {
		next := out
		for _, e := range r.GetEnvelopes() {
			for i, payload := range e.GetPayloads() {
				a.c.Observe(payload, next[i])
			}
			next = next[len(e.GetPayloads()):]
		}
	}
	if a.c.Receipts != nil {
		for _, res := range out {
			if len(res.Receipt) == 0 {
				continue
			}
			if err := a.c.Receipts.Append(res.Receipt); err != nil {
				return out, err
			}
		}
		if err := a.c.Receipts.Sync(); err != nil {
			return out, err
		}
	}
	return out, nil
}

// Do makes, signs and submits one event. The error is a *RefusedError if it did not take effect; the result is there with it.
func (a *Agent) Do(ctx context.Context, kind string, body []byte, opts ...EventOption) (*Result, error) {
	s, err := a.Sign(kind, body, opts...)
	if err != nil {
		return nil, err
	}
	out, err := a.Send(ctx, s)
	if err != nil {
		return nil, err
	}
	return out[0], refused(kind, out[0])
}

func refused(kind string, r *Result) error {
	err := r.Err()
	if e, ok := errors.AsType[*RefusedError](err); ok {
		e.Kind = kind
	}
	return err
}

// Usage reports what was used, charged to the agent's account (or WithAccount). It is refused, naming the level, if a
// quota that blocks has no room.
func (a *Agent) Usage(ctx context.Context, quantities ...Quantity) (*Result, error) {
	return a.UsageWith(ctx, kind.UsageBody{Quantities: quantities})
}

// UsageWith is Usage with dimensions, or with the lease that pays. Only the dimensions that a meter,
// price or policy declares are logged. The others go in an addendum, which can be erased.
func (a *Agent) UsageWith(ctx context.Context, body kind.UsageBody, opts ...EventOption) (*Result, error) {
	b, opts, err := encodeUsage(a.newSplitter(ctx), body, opts)
	if err == nil {
		err = a.checkScales(ctx, body.Quantities)
	}
	if err != nil {
		return nil, err
	}
	return a.Do(ctx, kind.Usage, b, opts...)
}
