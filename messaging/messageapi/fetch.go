package messageapi

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/messaging"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// responseBytes is the size after which a response takes no further message.
const responseBytes = 1 << 20

var errStopping = status.Error(codes.Unavailable, "this node is stopping; continue on another node")

// FetchMessages returns the oldest messages of a mailbox, and can wait for one.
func (s *Service) FetchMessages(ctx context.Context, req *cretov1.FetchMessagesRequest) (*cretov1.FetchMessagesResponse, error) {
	resp, slot, err := s.fetch(ctx, req, linearizable)
	if err != nil || len(resp.GetMessages()) > 0 || req.GetLimit() == 0 || req.GetWaitMs() == 0 {
		return resp, err
	}
	if err := s.cfg.BeginWait(ctx); err != nil {
		return nil, err
	}
	wake, cancel := s.watcher.subscribe(slot, nhi.ID(req.GetAgent()), resp.GetRead().GetTreeSize())
	defer cancel()
	timeout := time.NewTimer(time.Duration(req.GetWaitMs()) * time.Millisecond)
	defer timeout.Stop()
	for last := false; ; {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-s.cfg.Stopping:
			return nil, errStopping
		case <-s.cfg.Draining:
			return nil, errStopping
		case <-timeout.C:
			last = true
		case <-wake:
		}
		// The local state is at least as new as the first read, so this read needs no barrier.
		if resp, _, err = s.fetch(ctx, req, cretov1.Consistency_CONSISTENCY_STALE); err != nil {
			return nil, err
		}
		if last || len(resp.GetMessages()) > 0 {
			resp.Read.Linearizable = true
			return resp, nil
		}
	}
}

// fetch reads a mailbox once. It also returns the tenant's slot.
func (s *Service) fetch(ctx context.Context, req *cretov1.FetchMessagesRequest, c cretov1.Consistency) (resp *cretov1.FetchMessagesResponse, slot uint32, err error) {
	owner, limit := nhi.ID(req.GetAgent()), int(req.GetLimit())
	var skip kind.Skip
	if values := metadata.ValueFromIncomingContext(ctx, kind.SkipHeader); len(values) > 0 {
		if skip, err = kind.ParseSkip(values[0]); err != nil {
			return nil, 0, status.Error(codes.InvalidArgument, err.Error())
		}
	}
	err = s.read(ctx, req.GetTenant(), c, func(st state) error {
		slot = st.Tenant().Slot
		if req.GetLimit() > 0 {
			if err := s.cfg.CheckReceiver(ctx, st, owner, st.snap.Time()); err != nil {
				return err
			}
		}
		// Clients delete keys by the drained time, so it must not be later than the snapshot.
		indices, drained := s.cfg.Messaging.Deliverable(st, owner, st.snap.Time(), skip.Count+limit, skip.Count*kind.MaxCiphertext+responseBytes)
		indices = skip.Apply(indices)
		messages, err := s.readMessages(st, indices[:min(len(indices), limit)])
		if err != nil {
			return err
		}
		box := messaging.MailboxOf(st, owner)
		resp = &cretov1.FetchMessagesResponse{
			Messages: messages, Pending: box.Count, PendingBytes: box.Bytes, DrainedNs: drained,
			Keys: directoryEntry(st, owner), Read: st.info,
		}
		return nil
	})
	return resp, slot, err
}

// readMessages returns as many of the messages as fit in a response.
func (s *Service) readMessages(st state, indices []uint64) ([]*cretov1.EncryptedMessage, error) {
	var messages []*cretov1.EncryptedMessage
	var previous []byte
	event, size := st.snap.Events(st.Tenant().Slot), 0
	for _, index := range indices {
		e, err := event(index)
		if err != nil {
			return nil, err
		}
		if err := st.snap.LoadSignature(e); err != nil {
			return nil, err
		}
		m, err := s.encryptedMessage(st, e)
		if err != nil {
			return nil, fmt.Errorf("read message %d: %w", index, err)
		}
		if bytes.Equal(m.Signature, previous) {
			m.Signature = nil
		}
		previous = e.Signature.Signature
		messages = append(messages, m)
		if size += proto.Size(m); size >= responseBytes {
			break
		}
	}
	return messages, nil
}

func (s *Service) encryptedMessage(st state, e *ledger.StoredEvent) (*cretov1.EncryptedMessage, error) {
	m := &cretov1.EncryptedMessage{
		Index: e.Index, TimeNs: e.Leaf.Time, Payload: e.Payload, KeyId: e.Signature.Key[:], Signature: e.Signature.Signature,
	}
	if e.Signature.Batch {
		proof, err := st.snap.BatchProof(st.Tenant(), e.Signature, e.Position)
		if err != nil {
			return nil, err
		}
		if m.BatchProof, err = canon.Marshal(proof); err != nil {
			return nil, err
		}
	}
	sealed, err := st.snap.Addenda(e.Slot, e.Index)
	if err != nil || len(sealed) == 0 { // a restore without the keyring loses addenda
		return m, err
	}
	addendum, err := s.cfg.OpenAddendum(st.LedgerID(), st.Tenant().ID, sealed[0])
	m.Salt, m.Ciphertext = addendum.Salt[:], addendum.Data
	return m, err
}
