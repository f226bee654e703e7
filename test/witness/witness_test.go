package witness

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/ledger/witness"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/ports"
)

// party is a development cluster with witnesses.
type party struct {
	*server.Dev
	t     *testing.T
	agent *creto.Agent
}

// newParty starts three nodes that know the witnesses, two of which they want.
func newParty(t *testing.T, ws ...*litewitness) *party {
	t.Helper()
	var policy strings.Builder
	group := "group outside 2"
	for i, w := range ws {
		fmt.Fprintf(&policy, "witness outside-%d %s %s\n", i, w.vkey, w.url())
		group += fmt.Sprintf(" outside-%d", i)
	}
	fmt.Fprintf(&policy, "%s\nquorum outside\n", group)
	path := filepath.Join(t.TempDir(), "witnesses.txt")
	if err := os.WriteFile(path, []byte(policy.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	d, err := server.StartDev(context.WithoutCancel(ctx), server.DevConfig{
		Dir: t.TempDir(), Port: ports.Block(t), Witness: datadir.WitnessConfig{Policy: path, Interval: 200 * time.Millisecond, Refresh: time.Hour},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Errorf("close cluster: %v", err)
		}
	})
	p := &party{Dev: d, t: t}
	var addrs []string
	for _, s := range d.Servers() {
		addrs = append(addrs, s.GRPCAddr())
	}
	c, err := creto.Dial(ctx, creto.Options{Addrs: addrs, CA: d.AdminSVID.Bundle, Token: d.ReadToken})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	p.agent, err = creto.Connect(ctx, creto.AgentConfig{Client: c, Signer: d.AuthorityKey, ID: d.Authority, Tenant: d.Tenant})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// write commits one event.
func (p *party) write() {
	p.t.Helper()
	id, err := nhi.NewID(rand.Reader)
	if err != nil {
		p.t.Fatal(err)
	}
	body, err := kind.AccountBody{ID: id, Parent: p.Tenant, Type: "team"}.Encode()
	if err != nil {
		p.t.Fatal(err)
	}
	_, err = p.agent.Do(p.t.Context(), kind.Account, body)
	if err != nil {
		p.t.Fatal(err)
	}
}

// strict is the trust file that asks for the witnesses, too.
func (p *party) strict() *verify.Trust {
	p.t.Helper()
	trust, err := p.Servers()[0].Trust()
	if err != nil {
		p.t.Fatal(err)
	}
	trust.Quorum = witness.Strict
	if trust, err = verify.ParseTrust(trust.Format()); err != nil {
		p.t.Fatal(err)
	}
	return trust
}

func (p *party) log() verify.VKey { return p.strict().Logs[0].Key }

// get reads from the read listener of a node; nil is 404.
func (p *party) get(i int, path string) []byte {
	p.t.Helper()
	resp, err := http.Get(p.Servers()[i].ReadURL() + path)
	if err != nil {
		p.t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		p.t.Fatal(err)
	}
	if resp.StatusCode != http.StatusOK {
		return nil
	}
	return b
}

// size is the tree size of a checkpoint note.
func size(t *testing.T, note []byte) uint64 {
	t.Helper()
	n, err := verify.ParseNote(note)
	if err != nil {
		t.Fatal(err)
	}
	cp, err := verify.ParseCheckpoint(n.Text)
	if err != nil {
		t.Fatal(err)
	}
	return cp.Size
}

// witnessedFrom waits until every node serves a checkpoint of at least a size that nodes and witnesses have signed.
func (p *party) witnessedFrom(least uint64) uint64 {
	p.t.Helper()
	trust := p.strict()
	var got uint64
	for i := range p.Servers() {
		eventually(p.t, fmt.Sprintf("node %d serves a witnessed checkpoint of size %d", i, least), func() bool {
			note := p.get(i, "/spine/witnessed")
			if note == nil || size(p.t, note) < least {
				return false
			}
			if _, err := verify.VerifyCheckpoint(note, trust, verify.Options{}); err != nil {
				p.t.Fatalf("witnessed checkpoint of node %d: %v", i, err)
			}
			got = size(p.t, note)
			return true
		})
	}
	return got
}

// TestLitewitness shows that real witnesses cosign a real cluster's spine, that what they signed is in the published checkpoint and
// in proofs, that a trust file which asks for them refuses a checkpoint without them, that nothing waits for witnesses that are
// not there, and that they go on where they were.
func TestLitewitness(t *testing.T) {
	lane.E2E(t)
	a, b, c := newLitewitness(t, "witness.example/a"), newLitewitness(t, "witness.example/b"), newLitewitness(t, "witness.example/c")
	p := newParty(t, a, b, c)
	p.write() // no witness is there yet
	for _, w := range []*litewitness{a, b, c} {
		w.register(p.log())
		w.start()
	}
	first := p.witnessedFrom(1)

	// The idle cluster's published checkpoint is the witnessed one.
	strict := p.strict()
	for i := range p.Servers() {
		eventually(t, "the published checkpoint has the witnesses' lines", func() bool {
			_, err := verify.VerifyCheckpoint(p.get(i, "/spine/checkpoint"), strict, verify.Options{})
			return err == nil
		})
	}
	published := p.get(0, "/spine/checkpoint")
	bare, err := verify.ParseNote(published)
	if err != nil {
		t.Fatal(err)
	}
	// Two of three are enough, so the lines of two go.
	bare.Signatures = slices.DeleteFunc(bare.Signatures, func(s verify.NoteSignature) bool { return s.Name == a.name || s.Name == b.name })
	var f *verify.Failure
	if _, err := verify.VerifyCheckpoint(bare.Marshal(), strict, verify.Options{}); !errors.As(err, &f) || f.ExitCode != verify.ExitUntrusted {
		t.Errorf("checkpoint without witnesses' lines under a trust file that asks for them: got %v, want untrusted", err)
	}

	// One witness of three is enough too few; two are enough.
	a.stop()
	p.write()
	second := p.witnessedFrom(first + 1)
	b.stop()
	for range 3 {
		p.write() // is committed
	}
	before := size(t, p.get(0, "/spine/checkpoint"))
	p.write()
	eventually(t, "heads are published without witnesses", func() bool { return size(t, p.get(0, "/spine/checkpoint")) > before })
	if got := size(t, p.get(0, "/spine/witnessed")); got > second+1 {
		t.Errorf("witnessed size with one witness of the two that are wanted: got %d, want no more than before, %d", got, second)
	}
	a.start()
	b.start()
	p.witnessedFrom(before)

	// Another leader goes on with them.
	leader := p.Leader()
	if err := p.StopNode(leader); err != nil {
		t.Fatal(err)
	}
	p.write()
	if err := p.StartNode(t.Context(), leader); err != nil {
		t.Fatal(err)
	}
	p.write()
	p.witnessedFrom(before + 1)
	for _, w := range []*litewitness{a, b, c} {
		if strings.Contains(w.log.String(), "panic") {
			t.Errorf("%s: %s", w.name, w.log.String())
		}
	}
}

// TestTlog08ForkedLogIsNotCosigned shows that of two heads of one size which the log has signed, a witness cosigns one, that a trust
// file which wants two of three witnesses accepts at most one of the two, whatever three witnesses of which one lies do, and that
// both together are evidence.
func TestTlog08ForkedLogIsNotCosigned(t *testing.T) {
	lane.E2E(t)
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	const cluster = "forked.example/c"
	signer, err := verify.NewEd25519NoteSigner(verify.SpineOrigin(cluster), verify.KeyEd25519, key)
	if err != nil {
		t.Fatal(err)
	}
	sign := func(size uint64, root nhi.Digest) *verify.Note {
		n, err := verify.SignCheckpoint(verify.Checkpoint{Origin: verify.SpineOrigin(cluster), Size: size, Root: root}, signer)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	ours, theirs := sign(5, nhi.Digest{1}), sign(5, nhi.Digest{2})
	trust := &verify.Trust{Logs: []verify.TrustLog{{Key: signer.VKey()}}, Quorum: "two"}
	group := verify.TrustGroup{Name: "two", K: 2}
	for i := range 3 {
		w := newLitewitness(t, fmt.Sprintf("witness.example/%d", i))
		w.register(signer.VKey())
		w.start()
		trust.Witnesses = append(trust.Witnesses, verify.TrustWitness{Name: fmt.Sprint(i), Key: w.vkey})
		group.Members = append(group.Members, fmt.Sprint(i))
		first, second := ours, theirs
		if i == 2 {
			first, second = theirs, ours // this one was shown the other view first
		}
		status, line := w.post(0, nil, first.Marshal())
		if status != http.StatusOK {
			t.Fatalf("witness %d, first view: got %d %s", i, status, line)
		}
		lines, err := verify.ParseSignatureLines([]byte(line))
		if err != nil {
			t.Fatal(err)
		}
		first.Signatures = append(first.Signatures, lines...)
		bare := &verify.Note{Text: second.Text, Signatures: second.Signatures[:1]}
		for _, old := range []uint64{0, 5} {
			status, body := w.post(old, nil, bare.Marshal())
			switch {
			case old == 0 && (status != http.StatusConflict || body != "5\n"):
				t.Errorf("witness %d, second view from 0: got %d %q, want 409 with size 5", i, status, body)
			case old == 5 && status != http.StatusUnprocessableEntity && status != http.StatusConflict:
				t.Errorf("witness %d, second view from 5: got %d %q, want 422", i, status, body)
			}
		}
	}
	trust.Groups = append(trust.Groups, group)
	trust, err = verify.ParseTrust(trust.Format())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := trust.Endorse(ours); err != nil {
		t.Errorf("the view that two witnesses have cosigned: %v", err)
	}
	if _, err := trust.Endorse(theirs); !errors.Is(err, verify.ErrNoQuorum) {
		t.Errorf("the other view: got %v, want ErrNoQuorum", err)
	}
}
