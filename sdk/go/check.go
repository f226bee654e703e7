package creto

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	maxCheck = 4096 // receipts held against proofs at a time
	// maxEvidence bounds a completeness file that is kept as evidence, in bytes.
	maxEvidence = 16 << 20
	maxSingle   = 16 // more receipts of one tenant than this are checked by one export of their period
)

// ErrWithheld is what an EvidenceError matches with errors.Is whose leaf is not where it was promised: the published log goes on
// beyond its time without it.
var ErrWithheld = errors.New("the promised leaf is not in the published log")

// EvidenceError means that a node promised one thing and the published log says another. Keep both files: together they are
// evidence against the node that signed the receipt.
type EvidenceError struct {
	Receipt []byte // encoded verify.SignedReceipt
	File    []byte // the same as a receipt file, which `creto verify` reads
	// Proof is an event proof file of the same tenant and index or, if there is no leaf, a completeness file of the time for which it
	// was promised, if it is not longer than maxEvidence.
	Proof []byte
	Leaf  []byte // what the log holds; nil if nothing
	Err   error
}

// Save writes the receipt and the proof into a folder, each under a name that tells what it is, and returns the names.
func (e *EvidenceError) Save(dir string) ([]string, error) {
	sum := sha256.Sum256(e.Receipt)
	stem := filepath.Join(dir, "broken-promise-"+hex.EncodeToString(sum[:4]))
	var names []string
	for _, f := range []struct {
		suffix string
		data   []byte
	}{{"-receipt.creto-proof", e.File}, {"-log.creto-proof", e.Proof}} {
		if len(f.data) == 0 {
			continue
		}
		if err := durable.ReplaceAndSync(stem+f.suffix, f.data, durable.Private); err != nil {
			return names, fmt.Errorf("write evidence: %w", err)
		}
		names = append(names, stem+f.suffix)
	}
	return names, nil
}

// OverdueError means that a leaf is not published long after it was promised, and that the cluster shows nothing that would prove it
// to be missing. It may be down to a minority, or withhold the leaf: the receipt, and the newest checkpoint that it shows, say how far
// it has come.
type OverdueError struct {
	Receipt    []byte // encoded verify.SignedReceipt
	File       []byte // the same as a receipt file
	Checkpoint []byte // the newest checkpoint of the spine; nil if none is shown
	Tenant     nhi.ID
	Index      uint64
	Published  uint64        // leaves of the tenant's log under that checkpoint
	Age        time.Duration // since the leaf's commit time
	Err        error         // why there is no more to say
}

// Error says what is late, and by how much.
func (e *OverdueError) Error() string {
	return fmt.Sprintf("leaf %d of tenant %s was promised %s ago and is not published: the published log has %d leaves (%v)",
		e.Index, e.Tenant, e.Age.Round(time.Second), e.Published, e.Err)
}

// Unwrap returns why there is no more to say.
func (e *OverdueError) Unwrap() error { return e.Err }

// Hint says what to do.
func (e *OverdueError) Hint() string {
	return "try another node and check that the cluster has a quorum; keep the receipts and check them again later"
}

// Error says what differs.
func (e *EvidenceError) Error() string {
	return fmt.Sprintf("receipt contradicts the published log: %v", e.Err)
}

// Unwrap returns the difference.
func (e *EvidenceError) Unwrap() error { return e.Err }

// Hint says what to do.
func (e *EvidenceError) Hint() string {
	return "keep the receipt and the proof, stop relying on this cluster, and show both to an auditor"
}

// Checked says how far a check has come.
type Checked struct {
	Checked int `json:"checked"` // receipts found in the published log as promised
	Pending int `json:"pending"` // receipts whose leaves are not published yet
}

// CheckReceipts holds every receipt that was not checked before against the published log, under a trust file: the node's
// signature, then the leaf at the promised index. It returns a *EvidenceError at the first contradiction, a
// *verify.Failure if the cluster's proof does not hold, and otherwise remembers how far it came.
func (c *Client) CheckReceipts(ctx context.Context, s *ReceiptStore, t *verify.Trust) (Checked, error) {
	return c.CheckReceiptsBy(ctx, s, t, time.Time{}, 0)
}

// CheckReceiptsBy is CheckReceipts that does not wait for ever: a leaf that at the time now is not published although its commit time
// is more than grace ago is asked for by its time. If the published log goes on beyond it, the leaf is withheld, which the receipt and
// the log's own completeness file prove: a *EvidenceError that matches ErrWithheld. If the cluster shows no such log, it is a
// *OverdueError. Heads are published about every second while the cluster has a quorum; a minute is generous. A grace of 0 is none.
func (c *Client) CheckReceiptsBy(ctx context.Context, s *ReceiptStore, t *verify.Trust, now time.Time, grace time.Duration) (Checked, error) {
	var done Checked
	k := &checker{client: c, trust: t, keys: make(map[nhi.KeyID]*nhi.PublicKey), now: now, grace: grace}
	for {
		batch, err := k.load(s)
		if err != nil || len(batch) == 0 {
			return done, err
		}
		pending, err := k.check(ctx, batch)
		if err != nil {
			return done, err
		}
		done.Checked += len(batch) - pending
		done.Pending += pending
		if pending > 0 {
			return done, nil
		}
		if err := s.setChecked(batch[len(batch)-1].end); err != nil {
			return done, err
		}
	}
}

type kept struct {
	signed  *verify.SignedReceipt
	receipt *verify.Receipt
	raw     []byte
	end     int64
	order   int
}

type checker struct {
	client *Client
	trust  *verify.Trust
	keys   map[nhi.KeyID]*nhi.PublicKey
	now    time.Time
	grace  time.Duration // 0: nothing is overdue
}

var errEnough = errors.New("enough")

func (k *checker) load(s *ReceiptStore) ([]*kept, error) {
	var out []*kept
	err := s.unchecked(func(raw []byte, end int64) error {
		if len(out) == maxCheck {
			return errEnough
		}
		signed, err := verify.DecodeSignedReceipt(raw)
		if err != nil {
			return fmt.Errorf("read receipt: %w", err)
		}
		out = append(out, &kept{signed: signed, raw: raw, end: end, order: len(out)})
		return nil
	})
	if errors.Is(err, errEnough) {
		err = nil
	}
	return out, err
}

// check returns how many leaves are not published yet.
func (k *checker) check(ctx context.Context, batch []*kept) (pending int, err error) {
	byTenant := make(map[nhi.ID][]*kept)
	for _, r := range batch {
		if err := k.signature(ctx, r); err != nil {
			return 0, err
		}
		byTenant[r.receipt.Tenant] = append(byTenant[r.receipt.Tenant], r)
	}
	tenants := make([]nhi.ID, 0, len(byTenant))
	for t := range byTenant {
		tenants = append(tenants, t)
	}
	slices.SortFunc(tenants, func(a, b nhi.ID) int { return slices.Compare(a[:], b[:]) })
	for _, t := range tenants {
		list := byTenant[t]
		heads, err := cretov1.NewLedgerServiceClient(k.client).GetHeads(ctx, &cretov1.GetHeadsRequest{Tenant: t[:]})
		if err != nil {
			return 0, fmt.Errorf("ask for the published size: %w", err)
		}
		ready := list[:0:0]
		for _, r := range list {
			if r.receipt.Index < heads.GetPublishedTreeSize() {
				ready = append(ready, r)
			}
		}
		pending += len(list) - len(ready)
		if late := k.overdue(list, heads.GetPublishedTreeSize()); late != nil {
			if err := k.withheld(ctx, t, late, heads); err != nil {
				return 0, err
			}
		}
		if len(ready) > maxSingle {
			err = k.export(ctx, t, ready)
		}
		// Roles such as agent and developer can fetch proofs but cannot export the log.
		if len(ready) <= maxSingle || status.Code(err) == codes.PermissionDenied {
			err = k.single(ctx, t, ready)
		}
		if err != nil {
			return 0, err
		}
	}
	return pending, nil
}

// signature verifies the node's signature under a key that the trust file names, and opens the receipt.
func (k *checker) signature(ctx context.Context, r *kept) error {
	known := slices.ContainsFunc(k.trust.Receipts, func(t verify.TrustReceiptKey) bool {
		return t.Node == r.signed.Node && t.Key == r.signed.Key
	})
	if !known {
		return fmt.Errorf("check receipt: the trust file does not name key %s of node %s", r.signed.Key, r.signed.Node)
	}
	pk, ok := k.keys[r.signed.Key]
	if !ok {
		var system nhi.ID
		resp, err := cretov1.NewIdentityServiceClient(k.client).GetKey(ctx, &cretov1.GetKeyRequest{Tenant: system[:], KeyId: r.signed.Key[:]})
		if err != nil {
			return fmt.Errorf("ask for key %s of node %s: %w", r.signed.Key, r.signed.Node, err)
		}
		suite, err := nhi.ParseSuite(resp.GetSuite())
		if err != nil {
			return fmt.Errorf("read key of node %s: %w", r.signed.Node, err)
		}
		if pk, err = nhi.ParsePublicKey(suite, resp.GetPublicKey()); err != nil {
			return fmt.Errorf("read key of node %s: %w", r.signed.Node, err)
		}
		if pk.ID() != r.signed.Key { // the trust file vouches for the id, and the id for the key
			return fmt.Errorf("read key of node %s: the key does not match its ID", r.signed.Node)
		}
		k.keys[r.signed.Key] = pk
	}
	receipt, err := r.signed.Verify(pk)
	if err != nil {
		return fmt.Errorf("check receipt: %w", err)
	}
	if receipt.LedgerID != k.trust.LedgerID {
		return fmt.Errorf("check receipt: the receipt is for ledger %x, but the trust file is for %x", receipt.LedgerID, k.trust.LedgerID)
	}
	r.receipt = receipt
	return nil
}

// overdue returns the oldest of the receipts whose leaves are not published long after their commit time.
func (k *checker) overdue(list []*kept, published uint64) *kept {
	var oldest *kept
	for _, r := range list {
		if k.grace > 0 && r.receipt.Index >= published && k.now.Sub(time.Unix(0, r.receipt.Time)) > k.grace && (oldest == nil || r.receipt.Time < oldest.receipt.Time) {
			oldest = r
		}
	}
	return oldest
}

// file is the receipt as a file, which has the key beside it.
func (k *checker) file(r *kept) []byte {
	pk := k.keys[r.signed.Key]
	b, err := (&verify.ReceiptFile{Receipt: *r.signed, Key: verify.KeyRecord{Suite: uint8(pk.Suite()), Public: pk.Bytes()}}).Encode()
	if err != nil {
		return nil // a receipt that was stored is shorter than any bound
	}
	return b
}

// withheld asks for everything that the log has at the time for which a leaf is promised: a file that proves this, and that begins and
// ends around that time without the leaf, is evidence.
func (k *checker) withheld(ctx context.Context, tenant nhi.ID, r *kept, heads *cretov1.GetHeadsResponse) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	late := func(err error) error {
		return &OverdueError{
			Receipt: r.raw, File: k.file(r), Checkpoint: heads.GetSpineCheckpoint(), Tenant: tenant, Index: r.receipt.Index,
			Published: heads.GetPublishedTreeSize(), Age: k.now.Sub(time.Unix(0, r.receipt.Time)), Err: err,
		}
	}
	stream, err := k.client.Export(ctx, &cretov1.ExportRequest{Tenant: tenant[:], FromTimeNs: r.receipt.Time, ToTimeNs: r.receipt.Time + 1}, nil)
	if err != nil {
		return late(err)
	}
	var file bytes.Buffer
	var have []byte
	visit := func(leaf *verify.Leaf, raw, _ []byte) error {
		if leaf.Index == r.receipt.Index {
			have = slices.Clone(raw)
		}
		return nil
	}
	kept := &capped{w: &file, left: maxEvidence}
	if _, err := verify.VerifyCompleteness(io.TeeReader(stream, kept), k.trust, verify.Options{Expect: verify.Expect{Tenant: &tenant}, Visit: visit}); err != nil {
		return late(fmt.Errorf("check export: %w", err))
	}
	h, err := verify.ReadCompletenessHeader(bytes.NewReader(file.Bytes()))
	switch {
	case err != nil:
		return late(fmt.Errorf("check export: %w", err))
	case h.From > r.receipt.Time || h.To <= r.receipt.Time:
		return late(errors.New("the cluster returned the log for a different time range"))
	}
	e := &EvidenceError{Receipt: r.raw, File: k.file(r), Leaf: have, Err: fmt.Errorf("%w: leaf %d is missing; the log had %d leaves at that time", ErrWithheld, r.receipt.Index, h.B)}
	if kept.left >= 0 {
		e.Proof = file.Bytes()
	}
	if have == nil {
		return e
	}
	if e.Err = r.receipt.CheckLeaf(have); e.Err != nil {
		return e
	}
	return nil // it was published while we asked
}

// capped keeps what is written up to a bound, and goes on without more.
type capped struct {
	w    *bytes.Buffer
	left int
}

func (c *capped) Write(p []byte) (int, error) {
	if n := min(len(p), max(c.left, 0)); n > 0 {
		c.w.Write(p[:n])
	}
	c.left -= len(p)
	return len(p), nil
}

func (k *checker) single(ctx context.Context, tenant nhi.ID, list []*kept) error {
	for _, r := range list {
		resp, err := cretov1.NewLedgerServiceClient(k.client).GetProof(ctx, &cretov1.GetProofRequest{Tenant: tenant[:], Index: r.receipt.Index, Wait: true})
		if err != nil {
			return fmt.Errorf("ask for proof of leaf %d: %w", r.receipt.Index, err)
		}
		index := r.receipt.Index
		if _, err := verify.VerifyEventProof(resp.GetFile(), k.trust, verify.Options{Expect: verify.Expect{Tenant: &tenant, Index: &index}}); err != nil {
			return fmt.Errorf("check proof of leaf %d: %w", index, err)
		}
		p, err := verify.DecodeEventProof(resp.GetFile())
		if err != nil {
			return fmt.Errorf("check proof of leaf %d: %w", index, err)
		}
		if err := r.receipt.CheckLeaf(p.Leaf); err != nil {
			return &EvidenceError{Receipt: r.raw, File: k.file(r), Proof: resp.GetFile(), Leaf: p.Leaf, Err: err}
		}
	}
	return nil
}

// export reads the whole period of the receipts once, in constant memory, and finds each of them in it.
func (k *checker) export(ctx context.Context, tenant nhi.ID, list []*kept) error {
	slices.SortFunc(list, func(a, b *kept) int { return cmp.Compare(a.receipt.Index, b.receipt.Index) })
	from, to := list[0].receipt.Time, list[0].receipt.Time
	for _, r := range list {
		from, to = min(from, r.receipt.Time), max(to, r.receipt.Time)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := k.client.Export(ctx, &cretov1.ExportRequest{Tenant: tenant[:], FromTimeNs: from, ToTimeNs: to + 1}, nil)
	if err != nil {
		return err
	}
	// A denial arrives with the first read. The verifier would report it as a malformed file.
	file := bufio.NewReader(stream)
	if _, err := file.Peek(1); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	next := 0
	var evidence *EvidenceError
	visit := func(leaf *verify.Leaf, raw, _ []byte) error {
		for next < len(list) && list[next].receipt.Index <= leaf.Index && evidence == nil {
			r := list[next]
			if r.receipt.Index < leaf.Index {
				evidence = &EvidenceError{Receipt: r.raw, File: k.file(r), Err: fmt.Errorf("%w: leaf %d is not in the period it was promised for", ErrWithheld, r.receipt.Index)}
			} else if err := r.receipt.CheckLeaf(raw); err != nil {
				evidence = &EvidenceError{Receipt: r.raw, File: k.file(r), Leaf: slices.Clone(raw), Err: err}
			}
			next++
		}
		return nil
	}
	// Only a file that verifies to its end is evidence of anything.
	if _, err := verify.VerifyCompleteness(file, k.trust, verify.Options{Expect: verify.Expect{Tenant: &tenant}, Visit: visit}); err != nil {
		return fmt.Errorf("check export: %w", err)
	}
	if evidence == nil && next < len(list) {
		r := list[next]
		evidence = &EvidenceError{Receipt: r.raw, File: k.file(r), Err: fmt.Errorf("%w: leaf %d is not in the period it was promised for", ErrWithheld, r.receipt.Index)}
	}
	if evidence == nil {
		return nil
	}
	if evidence.Leaf != nil {
		if rec, err := verify.DecodeSignedReceipt(evidence.Receipt); err == nil {
			if body, err := verify.DecodeReceipt(rec.Body); err == nil {
				resp, err := cretov1.NewLedgerServiceClient(k.client).GetProof(ctx, &cretov1.GetProofRequest{Tenant: tenant[:], Index: body.Index, Wait: true})
				if err == nil {
					evidence.Proof = resp.GetFile()
				}
			}
		}
	}
	return evidence
}

// Export returns a reader of a completeness file as the cluster streams it. progress, if not nil, is told of leaves written
// and altogether. Cancel the context if the file is not read to its end.
func (c *Client) Export(ctx context.Context, r *cretov1.ExportRequest, progress func(done, total uint64)) (io.Reader, error) {
	stream, err := cretov1.NewLedgerServiceClient(c).Export(ctx, r)
	return chunks("export", stream, err, progress)
}

// CostProof returns a reader of a file that proves what somebody has spent, as Export does of a log.
func (c *Client) CostProof(ctx context.Context, r *cretov1.GetCostProofRequest, progress func(done, total uint64)) (io.Reader, error) {
	stream, err := cretov1.NewCostServiceClient(c).GetCostProof(ctx, r)
	return chunks("fetch cost proof", stream, err, progress)
}

// chunks reads the file that a stream carries. err is that of opening it.
func chunks(what string, stream grpc.ServerStreamingClient[cretov1.ExportChunk], err error, progress func(done, total uint64)) (io.Reader, error) {
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	return &chunkReader{next: func() ([]byte, error) {
		chunk, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil, io.EOF
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", what, err)
		}
		if progress != nil {
			progress(chunk.GetDone(), chunk.GetTotal())
		}
		return chunk.GetData(), nil
	}}, nil
}

type chunkReader struct {
	next func() ([]byte, error)
	rest []byte
	err  error
}

func (r *chunkReader) Read(p []byte) (int, error) {
	for len(r.rest) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.rest, r.err = r.next()
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// NotFound reports whether err means that there is no such thing, or none that the caller may see.
func NotFound(err error) bool { return status.Code(err) == codes.NotFound }
