package mailbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/fips"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// KeySize is the length of Config.Key.
const KeySize = 32

// Config describes a mailbox. All fields but Now are required.
type Config struct {
	Agent  *creto.Agent
	Client grpc.ClientConnInterface // usually the agent's *creto.Client
	Trust  *verify.Trust            // verifies the keys of other agents
	Dir    string                   // of the store; created if missing
	Key    []byte                   // random secret that encrypts the store; keep it elsewhere
	Now    func() time.Time         // default: time.Now
}

// Mailbox is one agent's messaging client. It is safe for concurrent use and needs no closing.
type Mailbox struct {
	agent  *creto.Agent
	api    cretov1.MessageServiceClient
	trust  *verify.Trust
	now    func() time.Time
	store  *store
	id     nhi.ID
	tenant nhi.ID

	// Lock order: sending or receiving, then the store, then refreshing.
	refreshing semaphore
	receiving  semaphore
	sending    semaphore
	inFlight   map[nhi.Digest]*request // by payload digest; guarded by sending
	confirmed  map[uint64]bool         // sessions that have accepted a message; guarded by sending

	mu        sync.Mutex
	queue     []*request
	unsent    map[nhi.Digest]bool // idempotency keys in the outbox
	refreshed time.Time           // zero if a refresh is due
	published nhi.Digest          // directory entry at that time
	refused   bool                // the ledger refused new keys at that time
	signers   map[nhi.KeyID]signer
}

// Open returns a mailbox. It does not contact the cluster.
func Open(c Config) (*Mailbox, error) {
	if err := fips.RefuseMessaging(); err != nil {
		return nil, err
	}
	switch {
	case c.Agent == nil || c.Client == nil || c.Trust == nil || c.Dir == "":
		return nil, errors.New("open mailbox: Agent, Client, Trust and Dir are required")
	case len(c.Key) != KeySize:
		return nil, fmt.Errorf("open mailbox: the store's key has %d bytes, want %d", len(c.Key), KeySize)
	case c.Trust.LedgerID != c.Agent.LedgerID():
		return nil, fmt.Errorf("open mailbox: %w: the trust file belongs to another ledger", ErrUnproved)
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	m := &Mailbox{
		agent: c.Agent, api: cretov1.NewMessageServiceClient(c.Client), trust: c.Trust, now: c.Now, id: c.Agent.ID(), tenant: c.Agent.Tenant(),
		refreshing: newSemaphore(), receiving: newSemaphore(), sending: newSemaphore(),
		inFlight: make(map[nhi.Digest]*request), confirmed: make(map[uint64]bool), signers: make(map[nhi.KeyID]signer),
	}
	var err error
	if m.store, err = newStore(c.Dir, c.Key, slices.Concat(c.Trust.LedgerID[:], m.tenant[:], m.id[:]), c.Now); err != nil {
		return nil, fmt.Errorf("open mailbox: %w", err)
	}
	return m, nil
}

// submit signs one event and returns its refusal as an error.
func (m *Mailbox) submit(ctx context.Context, event string, body kind.Body) error {
	signed, err := m.sign(event, body)
	if err != nil {
		return err
	}
	results, err := m.agent.Send(ctx, signed)
	if err != nil {
		return err
	}
	return refusalOf(event, results[0])
}

func (m *Mailbox) sign(event string, body kind.Body) (*creto.Signed, error) {
	encoded, err := kind.Encode(body)
	if err != nil {
		return nil, err
	}
	return m.agent.Sign(event, encoded, creto.WithClientTime(m.now()))
}

// Status is the ledger's view of a message.
type Status struct {
	ID            uint64
	From, To      nhi.ID
	State         kind.State
	EndedBy       uint64 // index of the leaf that acknowledged, expired or erased it
	ChargedBytes  int    // size of the ciphertext
	Time, Expires time.Time
}

// Status returns the delivery state of a message that the agent sent or received.
func (m *Mailbox) Status(ctx context.Context, id uint64) (*Status, error) {
	r, err := m.api.GetMessage(ctx, &cretov1.GetMessageRequest{Tenant: m.tenant[:], Index: id})
	if err != nil {
		return nil, err
	}
	s := &Status{
		ID: id, State: kind.State(r.GetState()), EndedBy: r.GetEndedBy(), ChargedBytes: int(r.GetSize()),
		Time: timeOf(r.GetTimeNs()), Expires: timeOf(r.GetExpiresNs()),
	}
	copy(s.From[:], r.GetSender())
	copy(s.To[:], r.GetRecipient())
	return s, nil
}

func timeOf(ns int64) time.Time { return time.Unix(0, ns).UTC() }
