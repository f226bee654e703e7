//go:build unix

package nodeupdate

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
)

// fakeNode answers on the admin socket in the current directory. Its state follows from the commands
// that a fake systemctl has logged.
type fakeNode struct {
	cretov1.UnimplementedClusterServiceServer
	cretov1.UnimplementedRetentionServiceServer
	keks                           *cretov1.GetKeyEncryptionResponse
	needsRestart, peerDown, breaks bool
	peerFailsInDrain               bool
	drained                        atomic.Bool
}

func commands() string {
	log, _ := os.ReadFile("commands")
	return strings.Join(strings.Fields(string(log)), " ")
}

func (n *fakeNode) Status(ctx context.Context, _ *cretov1.StatusRequest) (*cretov1.StatusResponse, error) {
	st := &cretov1.StatusResponse{
		NodeId: "a", LeaderId: "b", FailureTolerance: 1, Gateways: []*cretov1.GatewayStatus{{Name: "inference"}},
		Members: []*cretov1.Member{{NodeId: "a", Voter: true, Known: true, Healthy: true}, {NodeId: "b", Voter: true}},
		Reload:  &cretov1.ReloadStatus{Count: uint64(strings.Count(commands(), "reload")), NeedsRestart: n.needsRestart},
	}
	if n.peerDown || n.peerFailsInDrain && n.drained.Load() {
		st.FailureTolerance = 0
	}
	if n.breaks && strings.Count(commands(), "restart") == 1 {
		st.Gateways[0].Error = "no key"
	}
	return st, grpc.SetHeader(ctx, metadata.Pairs(datadir.ConfigSumHeader, (&datadir.Config{DataDir: "."}).FileSum()))
}

func (n *fakeNode) Drain(_ context.Context, req *cretov1.DrainRequest) (*cretov1.DrainResponse, error) {
	n.drained.Store(req.GetWaitNs() > 0 && !strings.Contains(commands(), "restart"))
	return new(cretov1.DrainResponse), nil
}

func (n *fakeNode) GetKeyEncryption(context.Context, *cretov1.GetKeyEncryptionRequest) (*cretov1.GetKeyEncryptionResponse, error) {
	return proto.CloneOf(n.keks), nil
}

func (n *fakeNode) start(t *testing.T, files Files) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("PATH", dir)
	const script = "#!/bin/sh\ncase $1 in reload | restart) echo $1 >>commands ;; esac\n"
	// A server that stops late removes its socket, so the path must not depend on the working directory.
	l, err := net.Listen("unix", filepath.Join(dir, "admin.sock"))
	for _, err := range []error{err, os.Mkdir("keys", 0o700), files.Write("."), os.WriteFile("systemctl", []byte(script), 0o700)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	server := grpc.NewServer()
	cretov1.RegisterClusterServiceServer(server, n)
	cretov1.RegisterRetentionServiceServer(server, n)
	go func() { _ = server.Serve(l) }()
	t.Cleanup(server.Stop)
}

func settingsWith(provider string) Files {
	return Files{
		"node.yaml": fmt.Appendf(nil, "# %s\nlisten: {peer: '127.0.0.1:7400', grpc: '127.0.0.1:7401', api: '127.0.0.1:7404'}\ninference: {tenant: %s}\n",
			provider, nhi.ID{1}),
		"gateway.yaml":            fmt.Appendf(nil, "deployments: [{name: one, url: 'http://127.0.0.1:1/v1', key_file: %s%s}]\n", ProviderPrefix, provider),
		ProviderPrefix + provider: []byte("key"),
		RotationsFile:             []byte("2"),
	}
}

func TestRun(t *testing.T) {
	defer func(d time.Duration) { healthTimeout = d }(healthTimeout)
	healthTimeout = 0 // the fake changes its state at once
	for name, c := range map[string]struct {
		node           *fakeNode
		file, from, to string // an edit of the new settings
		commands, err  string
	}{
		"reload":                  {node: &fakeNode{}, commands: "reload"},
		"reload without a peer":   {node: &fakeNode{peerDown: true}, commands: "reload"},
		"restart":                 {node: &fakeNode{needsRestart: true}, commands: "reload restart"},
		"no node to spare":        {node: &fakeNode{needsRestart: true, peerDown: true}, commands: "reload reload", err: "would stop the cluster"},
		"peer fails in the drain": {node: &fakeNode{needsRestart: true, peerFailsInDrain: true}, commands: "reload reload", err: "would stop the cluster"},
		"unhealthy":               {node: &fakeNode{needsRestart: true, breaks: true}, commands: "reload restart restart", err: "no key; the node runs again"},
		"invalid gateway":         {node: &fakeNode{}, file: "gateway.yaml", from: "url", to: "uri", commands: "reload", err: "keeps its previous"},
		"another host":            {node: &fakeNode{}, file: "node.yaml", from: "7400", to: "7500", err: "the settings are for 127.0.0.1:7500"},
		"another cluster":         {node: &fakeNode{}, file: "node.yaml", from: nhi.ID{1}.String(), to: nhi.ID{2}.String(), err: "another cluster"},
		"old recovery file":       {node: &fakeNode{}, file: RotationsFile, from: "2", to: "1", err: "a rotation has replaced"},
	} {
		t.Run(name, func(t *testing.T) {
			c.node.start(t, settingsWith("old"))
			files := settingsWith("new")
			if c.file != "" {
				files[c.file] = []byte(strings.Replace(string(files[c.file]), c.from, c.to, 1))
			}
			err := Run(t.Context(), Config{Dir: ".", Files: files, Wait: time.Minute, Log: t.Logf, AsOwner: func(_ string, do func() error) error { return do() }})
			if (err == nil) != (c.err == "") || !strings.Contains(fmt.Sprint(err), c.err) {
				t.Fatalf("got %v, want %q", err, c.err)
			}
			if got, drained := commands(), c.node.drained.Load(); got != c.commands || drained != (strings.Contains(got, "restart") || c.node.peerFailsInDrain) {
				t.Errorf("got %q and drained=%v, want %q with a drain before any restart", got, drained, c.commands)
			}
			want, gone := settingsWith("new"), "old"
			if err != nil {
				want, gone = settingsWith("old"), "new"
			}
			want[ProviderPrefix+gone] = nil
			got, err := want.current(".")
			if diff := cmp.Diff(want, got); diff != "" || err != nil {
				t.Errorf("files (-want +got, error %v):\n%s", err, diff)
			}
		})
	}
}

func TestNeededKeyStays(t *testing.T) {
	defer func(d time.Duration) { healthTimeout = d }(healthTimeout)
	healthTimeout = 0
	secret := []byte(strings.Repeat("k", 32))
	kek, err := keyring.NewFileKEK(secret, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	const removed = "old"
	kept := kek.ID().String()
	for name, c := range map[string]struct {
		current       string
		rotated, done bool
		err           string
	}{
		"the current key":   {current: removed, err: "which the ledger needs"},
		"during a rotation": {current: kept, rotated: true, err: "the rotation has not finished"},
		"after a rotation":  {current: kept, rotated: true, done: true},
		"an unused key":     {current: kept},
	} {
		t.Run(name, func(t *testing.T) {
			node := &fakeNode{needsRestart: true, keks: &cretov1.GetKeyEncryptionResponse{
				Held: []string{removed, kept}, Current: c.current, Rotated: c.rotated, Done: c.done,
			}}
			node.start(t, settingsWith("old"))
			files := settingsWith("new")
			files[datadir.KEKFile] = secret
			err := Run(t.Context(), Config{Dir: ".", Files: files, Wait: time.Minute, Log: t.Logf, AsOwner: func(_ string, do func() error) error { return do() }})
			if (err == nil) != (c.err == "") || !strings.Contains(fmt.Sprint(err), c.err) {
				t.Fatalf("got %v, want %q", err, c.err)
			}
			if restarted := strings.Contains(commands(), "restart"); restarted != (err == nil) {
				t.Errorf("got restarted=%t with the error %v", restarted, err)
			}
		})
	}
}
