// Package logkeys keeps a node's private log keys in step with the system log.
//
// A new key is created on one node and never enters the log, a backup or an admin's machine. The
// other nodes fetch it over mutual TLS once the log names it, and delete a key once it has ended.
package logkeys

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
)

const (
	syncInterval = 500 * time.Millisecond
	peerTimeout  = 2 * time.Second
)

// Config names a Ring's dependencies.
type Config struct {
	Dir      string // the node's data directory
	LedgerID nhi.Digest
	Node     nhi.ID
	// Keys returns the log keys in the node's state, oldest first, or none without state.
	Keys func() ([]verify.LogSpan, error)
	// Flush makes the node's state durable.
	Flush func() error
	// Barrier waits until the node's state includes every acknowledged write.
	Barrier func(context.Context) error
	// Voters returns the IDs of all voters.
	Voters func() ([]nhi.ID, error)
	Dial   func(nhi.ID) (grpc.ClientConnInterface, error)
	Logger *slog.Logger
}

// Ring holds the private log keys of one node. keys/log.seed always exists. Every key that came
// from a rotation also has its own file, keys/log-PUBLIC.seed.
type Ring struct {
	cretov1.UnimplementedLogKeyServiceServer
	cfg Config

	mu      sync.Mutex
	main    string                        // public key in log.seed
	held    map[string]ed25519.PrivateKey // by public key
	rotated bool
}

// Open reads the keys in the node's directory.
func Open(cfg Config) (*Ring, error) {
	r := &Ring{cfg: cfg, held: make(map[string]ed25519.PrivateKey)}
	main, err := r.load(r.mainFile())
	if err != nil {
		return nil, err
	}
	r.main = main
	dir := filepath.Join(cfg.Dir, datadir.KeysDir)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "log-") && strings.HasSuffix(e.Name(), ".seed") {
			if _, err := r.load(filepath.Join(dir, e.Name())); err != nil {
				return nil, err
			}
			r.rotated = true
		}
	}
	return r, nil
}

func publicOf(key ed25519.PrivateKey) string { return string(key.Public().(ed25519.PublicKey)) }

func (r *Ring) mainFile() string { return filepath.Join(r.cfg.Dir, datadir.LogSeedFile) }

func (r *Ring) file(public string) string {
	return filepath.Join(r.cfg.Dir, datadir.KeysDir, fmt.Sprintf("log-%x.seed", public[:8]))
}

func (r *Ring) load(path string) (public string, err error) {
	seed, err := datadir.ReadSecret(path, ed25519.SeedSize)
	if err != nil {
		return "", err
	}
	key := ed25519.NewKeyFromSeed(seed)
	r.held[publicOf(key)] = key
	return publicOf(key), nil
}

// Rotated reports whether the node has stored a key from a rotation. Its state may then be older
// than its keys.
func (r *Ring) Rotated() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.rotated
}

// Save stores a key from a rotation.
func (r *Ring) Save(key ed25519.PrivateKey) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := datadir.ReplaceFile(r.file(publicOf(key)), key.Seed(), 0o600); err != nil {
		return err
	}
	r.held[publicOf(key)], r.rotated = key, true
	return nil
}

func (r *Ring) get(public string) ed25519.PrivateKey {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.held[public]
}

// Signing returns the active keys that the node holds, newest first.
func (r *Ring) Signing() ([]ed25519.PrivateKey, error) {
	spans, err := r.cfg.Keys()
	var keys []ed25519.PrivateKey
	for _, span := range slices.Backward(spans) {
		if key := r.get(span.Key.Key); key != nil && span.To == 0 {
			keys = append(keys, key)
		}
	}
	return keys, err
}

// Secret returns the seed of the oldest active key, which all voters share during a rotation too.
// A node that has no active key gets the seed in log.seed.
func (r *Ring) Secret() []byte {
	if keys, _ := r.Signing(); len(keys) > 0 {
		return keys[len(keys)-1].Seed()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.held[r.main].Seed()
}

// Run fetches missing keys and deletes ended ones until ctx ends.
func (r *Ring) Run(ctx context.Context) error {
	tick := time.NewTicker(syncInterval)
	defer tick.Stop()
	for failures := 0; ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		if err := r.sync(ctx); err == nil {
			failures = 0
		} else if failures++; failures%120 == 20 { // after ten seconds, then every minute
			r.cfg.Logger.Warn("log keys are not up to date; run `creto cluster log-key list`", "err", err)
		}
	}
}

func (r *Ring) sync(ctx context.Context) error {
	spans, err := r.cfg.Keys()
	errs := []error{err}
	for _, span := range spans {
		switch held := r.get(span.Key.Key) != nil; {
		case span.To == 0 && !held:
			errs = append(errs, r.fetch(ctx, span.Key))
		case span.To != 0 && held:
			errs = append(errs, r.delete(span.Key))
		}
	}
	return errors.Join(errs...)
}

func (r *Ring) fetch(ctx context.Context, want verify.VKey) error {
	voters, err := r.cfg.Voters()
	if err != nil {
		return err
	}
	for _, id := range voters {
		if id == r.cfg.Node {
			continue
		}
		var resp *cretov1.FetchLogKeyResponse
		err := r.callPeer(ctx, id, func(ctx context.Context, c cretov1.LogKeyServiceClient) (err error) {
			resp, err = c.FetchLogKey(ctx, &cretov1.FetchLogKeyRequest{PublicKey: []byte(want.Key)})
			return err
		})
		if err != nil || len(resp.GetSeed()) != ed25519.SeedSize {
			continue
		}
		if key := ed25519.NewKeyFromSeed(resp.GetSeed()); publicOf(key) == want.Key {
			r.cfg.Logger.Info("log key fetched", "key", want.String(), "from", id.String())
			return r.Save(key)
		}
	}
	return fmt.Errorf("no reachable voter has log key %s", want)
}

func (r *Ring) callPeer(ctx context.Context, id nhi.ID, call func(context.Context, cretov1.LogKeyServiceClient) error) error {
	conn, err := r.cfg.Dial(id)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	return call(ctx, cretov1.NewLogKeyServiceClient(conn))
}

// delete removes an ended key, once the node has an active key to put in log.seed.
func (r *Ring) delete(ended verify.VKey) error {
	active, err := r.Signing()
	if err != nil || len(active) == 0 {
		return err
	}
	// After a crash, the node must not return to a state in which only the deleted key is active.
	if err := r.cfg.Flush(); err != nil {
		return err
	}
	if err := r.Save(active[0]); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.main == ended.Key {
		if err := datadir.ReplaceFile(r.mainFile(), active[0].Seed(), 0o600); err != nil {
			return err
		}
		r.main = publicOf(active[0])
	}
	if err := os.Remove(r.file(ended.Key)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	delete(r.held, ended.Key)
	r.cfg.Logger.Info("retired log key deleted", "key", ended.String())
	return nil
}
