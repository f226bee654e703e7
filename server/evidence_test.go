package server

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/test/lane"
)

// TestEquivocationIsPackaged shows that a node which signs, with its own keys, another head than the cluster published leaves
// evidence in the directory of whoever it told, which a third party can check with the trust file, and that publishing goes on.
func TestEquivocationIsPackaged(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{})
	cc := c.dial(0, c.ReadToken, false)
	service, key := c.register(cc, registry.Service)
	servers := c.Servers()
	honest, liar := servers[0], servers[2]
	eventually(t, "something is published", func() bool { return honest.publisher.Published().Size > 0 })

	size := honest.publisher.Published().Size
	cp := verify.Checkpoint{Origin: verify.SpineOrigin("dev.creto"), Size: size, Root: nhi.Digest{0xba, 0xd}}
	lie := publish.Cosignature{Node: liar.ID(), Epoch: size, Size: size, Root: cp.Root}
	ed, err := verify.NewEd25519NoteSigner(verify.NodeKeyName("dev.creto", liar.ID(), "ed"), verify.KeyCosignature, liar.identity.Keys.Ed)
	if err != nil {
		t.Fatal(err)
	}
	pq, err := verify.NewMLDSA44NoteSigner(verify.NodeKeyName("dev.creto", liar.ID(), "pq"), liar.identity.Keys.PQ)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []verify.NoteSigner{ed, pq} {
		line, err := verify.Cosign(cp, s, 1_800_000_000)
		if err != nil {
			t.Fatal(err)
		}
		lie.Lines = append(lie.Lines, line.AppendTo(nil))
	}
	var equivocation *publish.EquivocationError
	if _, err := honest.publisher.Receive(lie); !errors.As(err, &equivocation) {
		t.Fatalf("receive: got %v, want an equivocation", err)
	}
	eventually(t, "evidence is written", func() bool {
		_, err := os.Stat(honest.EvidencePath(liar.ID()))
		return err == nil
	})
	file, err := os.ReadFile(honest.EvidencePath(liar.ID()))
	if err != nil {
		t.Fatal(err)
	}
	trust, err := honest.Trust()
	if err != nil {
		t.Fatal(err)
	}
	_, err = verify.VerifyAny(bytes.NewReader(file), trust, verify.Options{})
	var f *verify.Failure
	if !errors.As(err, &f) || f.ExitCode != verify.ExitConsistency || !strings.Contains(f.Detail, liar.ID().String()) {
		t.Errorf("evidence: got %v, want exit code %d that names node %s", err, verify.ExitConsistency, liar.ID())
	}
	eventually(t, "the metric says so", func() bool { return honest.equivocations.Load() == 1 })
	c.submit(cc, key, c.usage(service, 1))
	eventually(t, "publishing goes on", func() bool { return honest.publisher.Published().Size > size })
}
