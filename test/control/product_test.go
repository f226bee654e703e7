package control

import (
	"context"
	"crypto/sha256"
	"encoding/csv"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/creto-systems/creto/evidence/controls"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/control/controlapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/domains"
)

// product is one tenant of a ledger, with the services that its control record needs.
type product struct {
	*ledgertest.Fixture
	authorizer edge.PlaintextAuthorizer
	conn       *grpc.ClientConn
	kek        *keyring.FileKEK
	random     io.Reader
	addenda    plaintext
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// newProduct starts a ledger, after the edits have changed its kinds.
func newProduct(t testing.TB, active uint32, edits ...func([]ledger.Kind)) *product {
	d := domains.New()
	kinds := d.Kinds()
	for _, edit := range edits {
		edit(kinds)
	}
	p := &product{authorizer: d.Authorizer().(edge.PlaintextAuthorizer), random: ledgertest.Random("seal"), addenda: plaintext{}}
	p.Fixture = ledgertest.NewWith(t, ledgertest.Options{Level: active, Kinds: kinds, Config: func(c *ledger.Config) {
		c.Tree = domains.Tree
		c.Stopped = domains.Stopped
	}})
	p.kek = must(keyring.NewFileKEK(ledgertest.Seed("kek")[:32], ledgertest.Random("kek")))
	p.serve(d)
	return p
}

func (p *product) serve(d *domains.Domains) {
	listener := bufconn.Listen(1 << 16)
	server := grpc.NewServer()
	cretov1.RegisterLedgerServiceServer(server, proofs{p: p})
	cretov1.RegisterControlServiceServer(server, &controlapi.Service{
		Approvals: approvalapi.New(approvalapi.Config{
			Reads: p, Oversight: d.Oversight,
			OpenAddendum: func(id nhi.Digest, tenant nhi.ID, sealed keyring.SealedAddendum) (nhi.Addendum, error) {
				return keyring.OpenAddendum(p.kek, id, tenant, sealed)
			},
		}),
		Caller: func(context.Context, nhi.ID) nhi.ID { return p.Authority.ID },
		Submit: func(_ context.Context, _ nhi.ID, kind string, body []byte, addenda []nhi.Addendum) (edge.Result, error) {
			return edge.Result{EventResult: p.submit(p.Event(p.Node, kind, body), addenda...)}, nil
		},
		Now: func() int64 { return p.Now },
	})
	go server.Serve(listener)
	p.conn = must(grpc.NewClient("passthrough:///test", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) })))
	p.T.Cleanup(func() {
		server.Stop()
		if err := p.conn.Close(); err != nil {
			p.T.Error(err)
		}
	})
}

// Snapshot implements approvalapi.Reads.
func (p *product) Snapshot(_ context.Context, tenant nhi.ID, _ cretov1.Consistency, fn func(*ledger.Snapshot, ledger.Tenant, *cretov1.ReadInfo) error) error {
	s := p.Read()
	defer s.Close()
	return fn(s, must(s.Tenant(tenant)), &cretov1.ReadInfo{TreeSize: must(s.Head(p.Slot)).Size, TimeNs: s.Time()})
}

// Changed implements approvalapi.Reads. Nothing waits for a change here.
func (p *product) Changed(context.Context, nhi.ID) <-chan struct{} { return nil }

// proofs is the part of LedgerService that a download needs.
type proofs struct {
	cretov1.UnimplementedLedgerServiceServer
	p *product
}

func (l proofs) GetProof(_ context.Context, req *cretov1.GetProofRequest) (*cretov1.GetProofResponse, error) {
	l.p.Seal()
	s := l.p.Read()
	defer s.Close()
	proof, err := s.EventProof(must(s.Tenant(l.p.Tenant)), req.GetIndex(), l.p.Anchor())
	if err != nil {
		return nil, err
	}
	file, err := proof.Encode()
	return &cretov1.GetProofResponse{File: file}, err
}

// plaintext implements ledger.Plaintext with every addendum that was submitted.
type plaintext map[nhi.Digest][]byte

func (p plaintext) Addendum(digest nhi.Digest) ([]byte, error) {
	data, ok := p[digest]
	if !ok {
		return nil, fmt.Errorf("addendum %x was not submitted", digest)
	}
	return data, nil
}

func (p plaintext) StoredAddendum(_ uint64, digest nhi.Digest) ([]byte, error) {
	return p.Addendum(digest)
}

func (plaintext) KeyedDigest(data []byte) (nhi.Digest, error) { return sha256.Sum256(data), nil }

// submit gets an event's verdict as the edge does, and applies the event.
func (p *product) submit(e ledgertest.Signed, addenda ...nhi.Addendum) ledger.EventResult {
	command := &ledger.Command{Tenant: p.Tenant}
	var sealed []keyring.SealedAddendum
	e.Event.Addenda = nil
	for _, a := range addenda {
		digest := nhi.AddendumDigest(a)
		p.addenda[digest] = a.Data
		e.Event.Addenda = append(e.Event.Addenda, digest)
		sealed = append(sealed, must(keyring.SealAddendum(p.kek, p.random, p.LedgerID, p.Tenant, a)))
	}
	if len(sealed) > 0 {
		command.Addenda = []ledger.SealedAddenda{{Sealed: sealed}}
	}
	command.Envelopes = [][]byte{p.Sign(e)}
	command.Verdicts = []ledger.Verdict{p.verdict(e)}
	return p.SubmitCommand(command)[0]
}

func (p *product) verdict(e ledgertest.Signed) (verdict ledger.Verdict) {
	kind, _ := p.Log.Kind(e.Event.Kind)
	p.WithView(p.Tenant, func(v ledger.View) {
		verdict = ledger.Verdict{Outcome: ledger.VerdictAllow, Epochs: v.Epochs()}
		by, err := p.Log.Authorize(v, e.Event, e.By.Key.Public().ID(), p.Now)
		if err == nil && by.Refused == registry.OK && ledger.NeedsVerdict(&kind, by.Signer.Identity.Type) {
			verdict = must(p.authorizer.AuthorizeWith(v, e.Event, by, p.addenda))
		}
	})
	return verdict
}

func accepted(r ledger.EventResult) bool { return r.State == ledger.Sequenced && r.Outcome.Accepted() }

func (p *product) nextIndex() (index uint64) {
	p.WithView(p.Tenant, func(v ledger.View) { index = v.NextIndex() })
	return index
}

// finalize raises the feature level, and returns when that happened.
func (p *product) finalize(to uint32) int64 {
	order := p.Sign(p.SystemEvent(p.Admin, ledger.KindFinalize, &ledger.FinalizeBody{Level: to}))
	at := p.Now
	p.Apply(&ledger.Command{Type: ledger.CommandActivate, Active: to, Order: order})
	return at
}

// row is a line of a CSV file, by column.
type row map[string]string

// record is what an auditor gets for a period. A file that it lacks has no rows.
type record struct {
	complete bool
	escapes  []row
	outside  []row
	changes  []row

	invitations []row
}

// record downloads and verifies the record of [from, to).
func (p *product) record(from, to int64) record {
	file := must(os.Create(filepath.Join(p.T.TempDir(), controls.RecordFile)))
	defer file.Close()
	must(0, controls.Download(p.T.Context(), p.conn, controls.Request{Tenant: p.Tenant, From: from, To: to}, file))
	must(file.Seek(0, io.SeekStart))
	files := map[string]*strings.Builder{}
	_, summary, err := controls.Verify(file, p.Trust(), verify.Options{}, func(name string) io.Writer {
		files[name] = new(strings.Builder)
		return files[name]
	})
	must(0, err)
	return record{
		complete: summary.Complete,
		escapes:  parseCSV(files["escapes.csv"]), outside: parseCSV(files["outside.csv"]), changes: parseCSV(files["changes.csv"]),
		invitations: parseCSV(files[controls.InvitationsFile]),
	}
}

func parseCSV(file *strings.Builder) (rows []row) {
	if file == nil {
		return nil
	}
	lines := must(csv.NewReader(strings.NewReader(strings.TrimPrefix(file.String(), "\ufeff"))).ReadAll())
	for _, line := range lines[1:] {
		cells := row{}
		for i, column := range lines[0] {
			cells[column] = line[i]
		}
		rows = append(rows, cells)
	}
	return rows
}
