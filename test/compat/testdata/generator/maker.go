package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/klauspost/compress/zstd"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/test/invariants"
)

const hard = `@id("all") permit (principal, action, resource);
@id("no-jokes") forbid (principal, action == Action::"usage", resource) when { context.quantities has jokes };`

const soft = `@id("large") @oversight("finance") forbid (principal, action == Action::"pay", resource) when { context.amount > 100 };`

// about is what a test of today must know about the directory.
type about struct {
	Release   string            `json:"release"`
	StateHash string            `json:"state_hash"`
	Applied   uint64            `json:"applied"`
	Commands  int               `json:"commands"`
	Size      uint64            `json:"tree_size"`
	Claim     uint64            `json:"claim_index"`
	Refusal   uint64            `json:"refusal_index"`
	Named     uint64            `json:"named_index"`  // leaf with an addendum
	Erased    uint64            `json:"erased_index"` // leaf whose addendum was erased
	Request   uint64            `json:"request"`      // the approval that was claimed
	Name      string            `json:"name"`
	Agent     string            `json:"agent"`
	Charged   map[string]uint64 `json:"charged"`
	Limit     uint64            `json:"limit"`
	Kinds     map[string]int    `json:"kinds"` // leaves by kind
	Time      time.Time         `json:"time"`  // ledger time when the node stopped
	Vars      map[string]string `json:"vars"`  // ids that commands refer to
}

type maker struct {
	ctx     context.Context
	dev     *server.Dev
	out     string // the fixture's directory
	work    string // a temporary directory
	bin     string
	random  *rand.ChaCha8
	client  *creto.Client
	receipt *creto.ReceiptStore
	auth    *creto.Agent
	about   about
}

func (m *maker) close() error {
	var errs []error
	if m.receipt != nil {
		errs = append(errs, m.receipt.Sync(), m.receipt.Close())
	}
	if m.client != nil {
		errs = append(errs, m.client.Close())
	}
	return errors.Join(errs...)
}

func (m *maker) file(name string, b []byte) error {
	return os.WriteFile(filepath.Join(m.out, name), b, 0o644)
}

func (m *maker) agent(key *nhi.PrivateKey, id nhi.ID, link nhi.LinkID, account nhi.ID) (*creto.Agent, error) {
	return creto.NewAgent(creto.AgentConfig{
		Client: m.client, Signer: key, ID: id, Link: link, Account: account, Tenant: m.dev.Tenant, LedgerID: m.dev.LedgerID,
		Receipts: m.receipt, Random: m.random,
	})
}

type encoder interface{ Encode() ([]byte, error) }

func do(ctx context.Context, a *creto.Agent, kind string, body encoder, opts ...creto.EventOption) (*creto.Result, error) {
	raw, err := body.Encode()
	if err != nil {
		return nil, err
	}
	r, err := a.Do(ctx, kind, raw, opts...)
	if err != nil {
		return r, fmt.Errorf("%s: %w", kind, err)
	}
	return r, nil
}

// refused returns the result of what must not be accepted.
func refused(r *creto.Result, err error) (*creto.Result, error) {
	if e, ok := errors.AsType[*creto.RefusedError](err); ok {
		return e.Result, nil
	}
	return nil, fmt.Errorf("got %+v, %w, want a refusal", r, err)
}

func (m *maker) register(t registry.Type, name string) (nhi.ID, *nhi.PrivateKey, uint64, error) {
	id, err := nhi.NewID(m.random)
	if err != nil {
		return id, nil, 0, err
	}
	key, err := nhi.GenerateKey(m.random)
	if err != nil {
		return id, nil, 0, err
	}
	body, err := registry.NewRegistration(key, m.dev.LedgerID, m.dev.Tenant, id, t)
	if err != nil {
		return id, nil, 0, err
	}
	r, err := do(m.ctx, m.auth, registry.KindRegister, body, creto.WithAddendum([]byte(name)))
	if err != nil {
		return id, nil, 0, err
	}
	return id, key, r.Index, nil
}

func (m *maker) delegate(from *nhi.PrivateKey, human nhi.ID, to *nhi.PrivateKey, agent nhi.ID, action string) (nhi.LinkID, error) {
	now := m.dev.Clock.Now()
	l := &registry.Link{
		Ledger: m.dev.LedgerID, Tenant: m.dev.Tenant, Issuer: human, Subject: agent, SubjectKey: to.Public().ID(), MaxDepth: 2,
		NotBefore: now.Add(-time.Minute).UnixMilli(), Expires: now.AddDate(1, 0, 0).UnixMilli(), Redelegate: true,
		Scopes: []registry.Scope{{Actions: []string{action}, Resource: "*"}}, Purpose: registry.Purpose{Label: "compatibility"},
	}
	if _, err := io.ReadFull(m.random, l.Nonce[:]); err != nil {
		return nhi.LinkID{}, err
	}
	raw, sig, id, err := registry.SignLink(from, l)
	if err != nil {
		return id, err
	}
	counter, err := registry.Countersign(m.dev.AuthorityKey, id)
	if err != nil {
		return id, err
	}
	issuer, err := m.agent(from, human, nhi.LinkID{}, nhi.ID{})
	if err != nil {
		return id, err
	}
	_, err = do(m.ctx, issuer, registry.KindRegisterLink, &registry.RegisterLinkBody{
		Body: raw, Signature: sig, Evidence: registry.Evidence{Kind: registry.CompositeKey}, Countersignature: counter,
	})
	return id, err
}

// use reports usage alone and in batches, with and without a lease, until the quota and the policy refuse; sends one request
// twice, and once with another intent.
func (m *maker) use(agent *creto.Agent) error {
	ctx := m.ctx
	for i := range 4 {
		if _, err := agent.Usage(ctx, creto.Quantity{Meter: "tokens", N: uint64(10 + i)}); err != nil {
			return err
		}
	}
	for range 2 {
		b := agent.NewBatch()
		for i := range 12 {
			body := meter.UsageBody{Quantities: []creto.Quantity{{Meter: "tokens", N: uint64(i)}}, Dims: []meter.Dim{{Name: "model", Value: "m"}}}
			if err := b.AddUsage(body); err != nil {
				return err
			}
		}
		if _, err := b.Send(ctx); err != nil {
			return err
		}
	}
	lease, err := agent.Reserve(ctx, "tokens", 200, 100, time.Hour)
	if err != nil {
		return err
	}
	if _, err := agent.Settle(ctx, lease.ID, 50, 0, 5); err != nil {
		return err
	}
	if _, err := agent.CloseLease(ctx, lease.ID, 80); err != nil {
		return err
	}
	if _, err := agent.Reserve(ctx, "tokens", 100, 100, time.Minute); err != nil { // expires by its timer
		return err
	}
	r, err := refused(agent.Usage(ctx, creto.Quantity{Meter: "tokens", N: 5000}))
	if err != nil {
		return err
	}
	m.about.Refusal = r.Index
	if _, err := refused(agent.Usage(ctx, creto.Quantity{Meter: "jokes", N: 1})); err != nil {
		return err
	}
	same := func(value uint64) (*creto.Result, error) {
		return agent.UsageWith(ctx, meter.UsageBody{Quantities: []creto.Quantity{{Meter: "tokens", N: value}}},
			creto.WithID([16]byte{1}), creto.WithNonce([16]byte{1}), creto.WithClientTime(time.Unix(1_700_000_000, 0)))
	}
	if _, err := same(1); err != nil {
		return err
	}
	// The sequence number is another one, so the intent is too: a conflict, as with the other value.
	if _, err := same(2); err == nil {
		return errors.New("another intent under one id was accepted")
	}
	return nil
}

func (m *maker) approve(agent, alice, bob *creto.Agent) error {
	ctx := m.ctx
	ask := func(amount int) (*creto.Opened, error) {
		return agent.RequestApproval(ctx, creto.Request{
			Operation: "pay", Resource: "invoice:7", Parameters: map[string]any{"amount": amount}, Reasoning: "It is due.",
			Reserve: []oversight.Reservation{{Meter: "eur", Amount: uint64(amount), Account: m.dev.Tenant}},
		}, creto.WithAccount(m.dev.Tenant))
	}
	o, err := ask(400)
	if err != nil {
		return err
	}
	vote := oversight.VoteBody{Request: o.Request, Choice: oversight.Approve, ActionDigest: o.Action.Digest(), RequestDigest: o.RequestDigest}
	if _, err := alice.Vote(ctx, vote, ""); err == nil {
		return errors.New("self-approval was accepted")
	}
	if _, err := bob.Vote(ctx, vote, "checked"); err != nil {
		return err
	}
	r, err := do(ctx, agent, oversight.Claim, &oversight.ClaimBody{Request: o.Request, ActionDigest: o.Action.Digest()}, creto.WithAccount(m.dev.Tenant))
	if err != nil {
		return err
	}
	claimed, err := oversight.DecodeClaimed(r.Detail)
	if err != nil {
		return err
	}
	m.about.Claim, m.about.Request = r.Index, o.Request
	if _, err := agent.Report(ctx, o.Request, claimed.Token, true, []byte("paid"), creto.WithAccount(m.dev.Tenant)); err != nil {
		return err
	}
	for _, lease := range claimed.Leases {
		if _, err := agent.CloseLease(ctx, lease, 399, creto.WithAccount(m.dev.Tenant)); err != nil {
			return err
		}
	}
	denied, err := ask(101)
	if err != nil {
		return err
	}
	vote = oversight.VoteBody{Request: denied.Request, Choice: oversight.Deny, ActionDigest: denied.Action.Digest(), RequestDigest: denied.RequestDigest}
	if _, err := bob.Vote(ctx, vote, ""); err != nil {
		return err
	}
	expires, err := ask(102)
	if err != nil {
		return err
	}
	// Two hours pass: the request and the lease that was left open expire.
	m.dev.Clock.Advance(2 * time.Hour)
	for {
		a, err := agent.GetApproval(ctx, expires.Request)
		if err != nil {
			return err
		}
		if a.GetState() == oversight.StateExpired.String() {
			return nil
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// files fetches what a verifier is given, once everything is published.
func (m *maker) files() error {
	ctx, tenant := m.ctx, m.dev.Tenant
	rpc := cretov1.NewLedgerServiceClient(m.client)
	for {
		h, err := rpc.GetHeads(ctx, &cretov1.GetHeadsRequest{Tenant: tenant[:]})
		if err != nil {
			return err
		}
		if m.about.Size = h.GetTreeSize(); m.about.Size > 0 && h.GetPublishedTreeSize() == m.about.Size {
			break
		}
		time.Sleep(50 * time.Millisecond)
	}
	trust, err := rpc.GetTrust(ctx, &cretov1.GetTrustRequest{})
	if err != nil {
		return err
	}
	if err := m.file("trust.txt", []byte(trust.GetTrust())); err != nil {
		return err
	}
	for name, index := range map[string]uint64{
		"claim.creto-proof": m.about.Claim, "refusal.creto-proof": m.about.Refusal, "named.creto-proof": m.about.Named, "erased.creto-proof": m.about.Erased,
	} {
		r, err := rpc.GetProof(ctx, &cretov1.GetProofRequest{Tenant: tenant[:], Index: index, Wait: true})
		if err != nil {
			return err
		}
		if err := m.file(name, r.GetFile()); err != nil {
			return err
		}
	}
	stream, err := rpc.Export(ctx, &cretov1.ExportRequest{Tenant: tenant[:], WithPayloads: true})
	if err != nil {
		return err
	}
	var export bytes.Buffer
	for {
		chunk, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		export.Write(chunk.GetData())
	}
	if err := m.file("log.creto-complete", export.Bytes()); err != nil {
		return err
	}
	q, err := cretov1.NewMeterServiceClient(m.client).QueryUsage(ctx, &cretov1.QueryUsageRequest{
		Tenant: tenant[:], GroupBy: []string{"meter"}, ToTimeNs: m.dev.Clock.Now().Add(time.Hour).UnixNano(),
	})
	if err != nil {
		return err
	}
	m.about.Charged = make(map[string]uint64)
	for _, r := range q.GetRows() {
		m.about.Charged[r.GetMeter()] += r.GetSum()
	}
	m.about.Kinds = make(map[string]int)
	req := &cretov1.ListEventsRequest{Tenant: tenant[:], PageSize: 1000}
	for {
		r, err := cretov1.NewEventServiceClient(m.client).ListEvents(ctx, req)
		if err != nil {
			return err
		}
		for _, e := range r.GetEvents() {
			leaf, err := verify.DecodeLeaf(e.GetLeaf())
			if err != nil {
				return err
			}
			m.about.Kinds[leaf.Kind]++
		}
		if req.Cursor = r.GetNextCursor(); req.Cursor == "" {
			return nil
		}
	}
}

// corpus writes the commands of the stopped node's Raft log, each with the state hash after it, in order: Raft index, term
// (u64 each), length (u32) and bytes of the command, state hash (32 bytes); big-endian.
func (m *maker) corpus(nodeDir string) (hash nhi.Digest, applied uint64, err error) {
	r, err := invariants.OpenRaftLog(nodeDir)
	if err != nil {
		return hash, 0, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	cfg := invariants.LedgerConfig("state")
	cfg.FS = vfs.NewMem()
	l, err := ledger.Open(cfg)
	if err != nil {
		return hash, 0, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	var raw bytes.Buffer
	z, err := gzip.NewWriterLevel(&raw, gzip.BestCompression)
	if err != nil {
		return hash, 0, err
	}
	for i := r.First; i <= r.Last; i++ {
		e, command, _, err := r.Entry(i)
		if err != nil {
			return hash, 0, err
		}
		if !command {
			continue
		}
		if _, err := l.Apply([]ledger.Entry{e}); err != nil {
			return hash, 0, err
		}
		s, err := l.Read()
		if err != nil {
			return hash, 0, err
		}
		hash, applied = s.StateHash(), s.Index()
		if err := s.Close(); err != nil {
			return hash, 0, err
		}
		b := binary.BigEndian.AppendUint64(nil, e.Index)
		b = binary.BigEndian.AppendUint64(b, e.Term)
		b = binary.BigEndian.AppendUint32(b, uint32(len(e.Data)))
		b = append(append(b, e.Data...), hash[:]...)
		if _, err := z.Write(b); err != nil {
			return hash, 0, err
		}
		m.about.Commands++
	}
	if err := z.Close(); err != nil {
		return hash, 0, err
	}
	return hash, applied, m.file("corpus.gz", raw.Bytes())
}

// pack writes the directory as a compressed archive. The Raft log, the store, the backup and the
// evidence repeat the same keys and signatures, which a large window stores once.
func (m *maker) pack(dir string) (err error) {
	var raw bytes.Buffer
	z, err := zstd.NewWriter(&raw, zstd.WithEncoderLevel(zstd.SpeedBestCompression), zstd.WithWindowSize(16<<20))
	if err != nil {
		return err
	}
	w := tar.NewWriter(z)
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		if !info.IsDir() && !info.Mode().IsRegular() || strings.HasSuffix(path, "/LOCK") {
			return nil // sockets and locks
		}
		h, err := tar.FileInfoHeader(info, "")
		if err != nil {
			return err
		}
		if h.Name, err = filepath.Rel(dir, path); err != nil {
			return err
		}
		h.Uid, h.Gid, h.Uname, h.Gname = 0, 0, "", ""
		if err := w.WriteHeader(h); err != nil || info.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		_, err = w.Write(b)
		return err
	})
	if err := errors.Join(err, w.Close(), z.Close()); err != nil {
		return err
	}
	return m.file("data.tar.zst", raw.Bytes())
}

func decompress(path string) []byte {
	z := must(zstd.NewReader(nil))
	defer z.Close()
	return must(z.DecodeAll(must(os.ReadFile(path)), nil))
}
