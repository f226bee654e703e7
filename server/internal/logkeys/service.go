package logkeys

import (
	"context"
	"crypto/ed25519"
	"slices"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger/verify"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// PrepareLogKey creates a key and signs it with the active one.
func (r *Ring) PrepareLogKey(ctx context.Context, _ *cretov1.PrepareLogKeyRequest) (*cretov1.PrepareLogKeyResponse, error) {
	if err := r.cfg.Barrier(ctx); err != nil {
		return nil, err
	}
	spans, err := r.cfg.Keys()
	if err != nil {
		return nil, err
	}
	if active := slices.DeleteFunc(spans, func(s verify.LogSpan) bool { return s.To != 0 }); len(active) >= verify.MaxActiveLogKeys {
		return nil, status.Error(codes.FailedPrecondition, "a log key rotation is in progress; finish it with `creto cluster log-key retire`")
	}
	signing, err := r.Signing()
	if err != nil {
		return nil, err
	}
	if len(signing) == 0 {
		return nil, status.Error(codes.Unavailable, "this node does not have the current log key yet")
	}
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	handover, err := verify.NewLogHandover(r.cfg.LedgerID, signing[0], public)
	if err != nil {
		return nil, err
	}
	if err := r.Save(key); err != nil {
		return nil, err
	}
	body, err := handover.Encode()
	return &cretov1.PrepareLogKeyResponse{Body: body}, err
}

// FetchLogKey returns the seed of a key that is active in this node's state.
func (r *Ring) FetchLogKey(_ context.Context, req *cretov1.FetchLogKeyRequest) (*cretov1.FetchLogKeyResponse, error) {
	signing, err := r.Signing()
	if err != nil {
		return nil, err
	}
	for _, key := range signing {
		if publicOf(key) == string(req.GetPublicKey()) {
			return &cretov1.FetchLogKeyResponse{Seed: key.Seed()}, nil
		}
	}
	return nil, status.Error(codes.NotFound, "this node has no such active log key")
}

// ListLogKeys returns the keys and asks the other voters which ones they hold.
func (r *Ring) ListLogKeys(ctx context.Context, req *cretov1.ListLogKeysRequest) (*cretov1.ListLogKeysResponse, error) {
	if !req.GetLocal() {
		if err := r.cfg.Barrier(ctx); err != nil {
			return nil, err
		}
	}
	spans, err := r.cfg.Keys()
	if err != nil {
		return nil, err
	}
	resp := new(cretov1.ListLogKeysResponse)
	byName := make(map[string]*cretov1.LogKey)
	for _, span := range spans {
		key := &cretov1.LogKey{Vkey: span.Key.String(), AddedNs: span.From, EndedNs: span.To}
		if req.GetLocal() && r.get(span.Key.Key) != nil {
			key.Holders = []string{r.cfg.Node.String()}
		}
		resp.Keys, byName[key.Vkey] = append(resp.Keys, key), key
	}
	if req.GetLocal() {
		return resp, nil
	}
	voters, err := r.cfg.Voters()
	if err != nil {
		return nil, err
	}
	// A voter that does not respond holds nothing.
	local := &cretov1.ListLogKeysRequest{Local: true}
	answers := make([]*cretov1.ListLogKeysResponse, len(voters))
	var calls sync.WaitGroup
	for i, id := range voters {
		calls.Go(func() {
			if id == r.cfg.Node {
				answers[i], _ = r.ListLogKeys(ctx, local)
				return
			}
			_ = r.callPeer(ctx, id, func(ctx context.Context, c cretov1.LogKeyServiceClient) (err error) {
				answers[i], err = c.ListLogKeys(ctx, local)
				return err
			})
		})
	}
	calls.Wait()
	for i, id := range voters {
		resp.Voters = append(resp.Voters, id.String())
		for _, theirs := range answers[i].GetKeys() {
			if key := byName[theirs.GetVkey()]; key != nil && len(theirs.GetHolders()) > 0 {
				key.Holders = append(key.Holders, id.String())
			}
		}
	}
	return resp, nil
}
