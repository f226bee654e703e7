// Package sandboxnode runs a sandbox node from the directory that "creto cluster join" creates. The
// commands "creto sandbox-node" and "creto dev" share it.
package sandboxnode

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/sandbox/daemon"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server"
)

const maxFile = 1 << 20

// Errors of Open that the user can fix.
var (
	ErrNoDirectory = errors.New("read the node's directory")
	ErrNoAddresses = errors.New("read addresses")
)

// Member is a sandbox node's identity and its connection to the cluster.
type Member struct {
	Ledger   nhi.Digest
	ID       nhi.ID
	Key      nhi.Signer
	LocalDir string // for what the node writes
	Client   *creto.Client

	addrs   []string
	files   spiffe.Files
	source  *spiffe.Source
	clients []*creto.Client
}

// Open reads a node's directory. Without addrs, it uses the servers that the node learned of when it
// joined.
func Open(ctx context.Context, dir string, addrs []string) (*Member, error) {
	genesis, err := boundedfile.Read(filepath.Join(dir, "genesis.cbor"), maxFile)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoDirectory, err)
	}
	k, _, err := keyfile.Read(filepath.Join(dir, "keys", "node.key"), nil)
	if err != nil {
		return nil, fmt.Errorf("read the node's key: %w", err)
	}
	svid := filepath.Join(dir, "svid")
	m := &Member{
		Ledger: ledger.LedgerID(genesis), ID: k.ID, LocalDir: filepath.Join(dir, "local"), addrs: addrs,
		files: spiffe.Files{Cert: filepath.Join(svid, "cert.pem"), Key: filepath.Join(svid, "key.pem"), Bundle: filepath.Join(svid, "bundle.pem")},
	}
	if m.Key, err = k.Private(); err != nil {
		return nil, fmt.Errorf("read the node's key: %w", err)
	}
	if m.source, err = openSource(m.files); err != nil {
		return nil, err
	}
	if len(addrs) == 0 {
		if m.addrs, err = readAddresses(filepath.Join(m.LocalDir, "addresses.json")); err != nil {
			return nil, err
		}
	}
	if m.Client, err = m.dial(ctx, creto.Options{Addrs: m.addrs}); err != nil {
		return nil, err
	}
	return m, nil
}

func (m *Member) dial(ctx context.Context, o creto.Options) (*creto.Client, error) {
	o.Source = m.source
	c, err := creto.Dial(ctx, o)
	if err == nil {
		m.clients = append(m.clients, c)
	}
	return c, err
}

// Close closes the connections.
func (m *Member) Close() {
	for _, c := range m.clients {
		c.Close()
	}
}

// OpenNode opens the node for long-lived sandboxes. It fills in the member's part of o.
func (m *Member) OpenNode(ctx context.Context, o daemon.Options) (*daemon.Node, error) {
	// A server that hangs must not use up a lease before the node tries the next one.
	cluster, err := m.dial(ctx, creto.Options{Addrs: m.addrs, AttemptTimeout: min(o.Config.Lease/3, creto.DefaultAttemptTimeout)})
	if err != nil {
		return nil, err
	}
	o.Dir, o.Cluster, o.Ledger, o.ID, o.Key = m.LocalDir, cluster, m.Ledger, m.ID, m.Key
	o.Servers = map[string]grpc.ClientConnInterface{}
	for _, addr := range m.addrs {
		server, err := m.dial(ctx, creto.Options{Addrs: []string{addr}, Attempts: 1})
		if err != nil {
			return nil, err
		}
		o.Servers[addr] = server
	}
	return daemon.Open(ctx, o)
}

// Serve calls run, and renews the node's certificate until it returns.
func (m *Member) Serve(ctx context.Context, log *slog.Logger, run func(context.Context) error) error {
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		err := server.KeepSVID(gctx, m.source, m.files, func() []string { return m.addrs }, func(err error) {
			if expires := m.source.SVID().Certificate().NotAfter; err != nil {
				log.Warn("certificate not renewed", "err", err, "expires", expires)
			} else {
				log.Info("certificate renewed", "expires", expires)
			}
		})
		if gctx.Err() != nil {
			return nil
		}
		return err
	})
	ended := errors.New("ended")
	g.Go(func() error {
		if err := run(gctx); err != nil {
			return err
		}
		return ended
	})
	err := g.Wait()
	if errors.Is(err, ended) || errors.Is(err, context.Canceled) && ctx.Err() != nil {
		return nil
	}
	return err
}

// openSource opens an SVID and its bundle, whose certificate names the trust domain.
func openSource(files spiffe.Files) (*spiffe.Source, error) {
	bundle, err := spiffe.LoadBundle(files.Bundle)
	if err != nil {
		return nil, err
	}
	return spiffe.OpenSource(time.Now, bundle.TrustDomain(), files)
}

// readAddresses returns the gRPC addresses in a node's directory, in a stable order.
func readAddresses(path string) ([]string, error) {
	b, err := textfile.Read(path, maxFile)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoAddresses, err)
	}
	var byID map[string]string
	if err := json.Unmarshal(b, &byID); err != nil {
		return nil, fmt.Errorf("%w %s: %w", ErrNoAddresses, path, err)
	}
	var addrs []string
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		if byID[id] != "" {
			addrs = append(addrs, byID[id])
		}
	}
	if len(addrs) == 0 {
		return nil, fmt.Errorf("%w %s: the file lists no addresses", ErrNoAddresses, path)
	}
	return addrs, nil
}
