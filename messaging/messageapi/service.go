// Package messageapi implements MessageService, which reads the key directory and the mailboxes of
// encrypted messaging.
package messageapi

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/messaging"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Reads opens a tenant's state.
type Reads interface {
	Snapshot(ctx context.Context, tenant nhi.ID, c cretov1.Consistency, fn func(*ledger.Snapshot, ledger.Tenant, *cretov1.ReadInfo) error) error
}

// Log is the node's copy of the ledger.
type Log interface {
	Read() (*ledger.Snapshot, error)
	// Applied returns a channel that is closed when the node next applies a command.
	Applied() <-chan struct{}
}

// Prover waits until an event is published and returns its proof.
type Prover interface {
	GetProof(context.Context, *cretov1.GetProofRequest) (*cretov1.GetProofResponse, error)
}

// Config names the service's dependencies. The caller of an RPC is authorized before it runs.
type Config struct {
	Messaging    *messaging.Messaging
	Reads        Reads
	Log          Log
	Prover       Prover
	OpenAddendum func(ledgerID nhi.Digest, tenant nhi.ID, sealed keyring.SealedAddendum) (nhi.Addendum, error)
	// MayProve reports whether the caller may get the proof of a message between two agents.
	MayProve func(ctx context.Context, v ledger.View, from, to nhi.ID) bool
	// CheckReceiver returns why the caller cannot receive an agent's messages at a time in ns, or nil.
	CheckReceiver func(ctx context.Context, v ledger.View, agent nhi.ID, at int64) error
	// BeginWait is called once, before a fetch starts to wait. An error refuses the call.
	BeginWait func(ctx context.Context) error
	// Waiting fetches end when either channel is closed.
	Stopping, Draining <-chan struct{}
}

// Service implements cretov1.MessageServiceServer. Waiting fetches need [Service.Run].
type Service struct {
	cretov1.UnsafeMessageServiceServer
	cfg     Config
	watcher *watcher
}

// New returns the service.
func New(cfg Config) *Service { return &Service{cfg: cfg, watcher: newWatcher(cfg.Log)} }

// Run wakes waiting fetches until ctx ends.
func (s *Service) Run(ctx context.Context) error { return s.watcher.run(ctx) }

// Waiting returns the number of fetches that are waiting for a message.
func (s *Service) Waiting() int { return s.watcher.count() }

const linearizable = cretov1.Consistency_CONSISTENCY_LINEARIZABLE

// state is a tenant's state during one read.
type state struct {
	ledger.View
	snap *ledger.Snapshot
	info *cretov1.ReadInfo
}

func (s *Service) read(ctx context.Context, tenant []byte, c cretov1.Consistency, fn func(state) error) error {
	return s.cfg.Reads.Snapshot(ctx, nhi.ID(tenant), c, func(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) error {
		v, err := snap.View(t)
		if err != nil {
			return err
		}
		return fn(state{v, snap, info})
	})
}

// GetMailboxKeys returns an agent's directory entry.
func (s *Service) GetMailboxKeys(ctx context.Context, req *cretov1.GetMailboxKeysRequest) (resp *cretov1.GetMailboxKeysResponse, err error) {
	err = s.read(ctx, req.GetTenant(), linearizable, func(st state) error {
		resp = &cretov1.GetMailboxKeysResponse{Keys: directoryEntry(st, nhi.ID(req.GetAgent())), Read: st.info}
		return nil
	})
	return resp, err
}

func directoryEntry(v ledger.View, agent nhi.ID) *cretov1.MailboxKeys {
	keys, ok := messaging.KeysOf(v, agent)
	if !ok {
		return new(cretov1.MailboxKeys)
	}
	entry := &cretov1.MailboxKeys{Index: keys.Index, Generation: keys.Generation, Digest: keys.Digest[:]}
	for _, b := range messaging.PrekeysOf(v, agent) {
		entry.Prekeys = append(entry.Prekeys, &cretov1.PrekeyBatch{Index: b.Index, Digest: b.Digest[:], Count: b.Count, Claimed: b.Claimed})
	}
	return entry
}

// GetMessage returns the delivery state of a message.
func (s *Service) GetMessage(ctx context.Context, req *cretov1.GetMessageRequest) (resp *cretov1.GetMessageResponse, err error) {
	err = s.read(ctx, req.GetTenant(), linearizable, func(st state) error {
		m, ok := s.cfg.Messaging.GetMessage(st, req.GetIndex())
		if !ok {
			return st.missing(req.GetIndex(), "an accepted message")
		}
		resp = &cretov1.GetMessageResponse{
			Sender: m.From[:], Recipient: m.To[:], State: string(m.State), EndedBy: m.EndedBy,
			TimeNs: m.Time, ExpiresNs: m.Expires, Size: m.Size, Read: st.info,
		}
		return nil
	})
	return resp, err
}

// missing returns the error for an event that is pruned, absent or not what the caller wants.
func (st state) missing(index uint64, want string) error {
	if index < st.NextIndex() {
		if _, err := st.snap.Leaf(st.Tenant().Slot, index); err != nil {
			return err
		}
	}
	return status.Errorf(codes.NotFound, "event %d is not %s", index, want)
}
