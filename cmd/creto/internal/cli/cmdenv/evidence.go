package cmdenv

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/invoice"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

// kindBackup is what `creto verify` calls a backup.
const kindBackup verify.FileKind = "backup"

// verifyBackup checks a backup and what it rests on: the node's key and the checkpoint, by the trust file.
func verifyBackup(in io.Reader, t *verify.Trust, o verify.Options) (*verify.Report, error) {
	r := &verify.Report{Kind: kindBackup, Steps: []verify.Step{}, Statement: []string{}, NotProved: []string{}, Keys: []verify.KeyUse{}}
	ok := func(name, format string, args ...any) {
		r.Steps = append(r.Steps, verify.Step{Name: name, OK: true, Detail: fmt.Sprintf(format, args...)})
	}
	fail := func(step string, class verify.FailureClass, code int, advice string, err error) (*verify.Report, error) {
		f := &verify.Failure{Step: step, Class: class, ExitCode: code, Detail: err.Error(), Advice: advice, Err: err}
		r.Steps = append(r.Steps, verify.Step{Name: step, Detail: f.Detail})
		r.OK, r.Statement, r.Failure = false, []string{}, f
		return r, f
	}
	const evidence = "keep the file, the trust file and this report as evidence, and take a backup from another node"
	b, err := backup.Read(in, nil)
	switch {
	case errors.Is(err, backup.ErrContradicts):
		return fail("heads", verify.ClassTampering, verify.ExitInclusion, evidence, err)
	case err != nil:
		return fail("file", verify.ClassDamaged, verify.ExitMalformed, "the file was changed after it was written, or is not whole: use another copy", err)
	}
	ok("file", "%d rows in %d frames, each as the manifest says", b.Manifest.Rows, b.Manifest.Frames)
	if b.LedgerID != t.LedgerID {
		return fail("ledger", verify.ClassTrust, verify.ExitUntrusted, "use the trust file of that ledger", fmt.Errorf("it is of ledger %x, the trust file of %x", b.LedgerID[:8], t.LedgerID[:8]))
	}
	ok("ledger", "it is of ledger %x", b.LedgerID[:8])
	if o.Expect != (verify.Expect{}) {
		return fail("asked", verify.ClassMismatch, verify.ExitInclusion, "ask for an event proof or a completeness file", errors.New("the file is a backup of a whole ledger"))
	}
	id, err := b.Key()
	if err != nil {
		return fail("signature", verify.ClassMalformed, verify.ExitMalformed, "use another copy", err)
	}
	known := false
	for _, k := range t.Receipts {
		known = known || k.Node == b.Node && k.Key == id
	}
	if !known {
		return fail("signature", verify.ClassTrust, verify.ExitUntrusted, "get the newest trust file; if the node was removed since, one of the time of the backup",
			fmt.Errorf("it is signed by node %s with key %x, which the trust file does not have", b.Node, id[:8]))
	}
	ok("signature", "signed by node %s", b.Node)
	r.Keys = append(r.Keys, verify.KeyUse{Role: "node", Name: b.Node.String(), ID: HexOf(id[:]), Time: time.Unix(0, b.Created).UTC().Format(time.RFC3339)})
	r.AsOf, r.Epoch = time.Unix(0, b.Time).UTC().Format(time.RFC3339Nano), b.Epoch
	if b.Content == backup.Keyring {
		r.OK = true
		r.Statement = []string{fmt.Sprintf("This is the keyring of the ledger as of Raft index %d, with %d record keys.", b.Index, b.Manifest.Rows)}
		r.NotProved = []string{"That the key-encryption key opens them."}
		return r, nil
	}
	r.Test = b.Genesis.Test
	ok("heads", "%d leaves of %d logs give their heads, the heads the spine of epoch %d", b.Leaves, b.Logs, b.Epoch)
	if len(b.Checkpoint) == 0 {
		r.Steps = append(r.Steps, verify.Step{Name: "checkpoint", OK: true, Skipped: true, Detail: "there is none: nothing had been published"})
	} else {
		rep, err := verify.VerifyCheckpoint(bytes.Clone(b.Checkpoint), t, verify.Options{Now: o.Now})
		if err != nil {
			f, _ := errors.AsType[*verify.Failure](err)
			if f == nil {
				f = &verify.Failure{Class: verify.ClassTrust, ExitCode: verify.ExitUntrusted}
			}
			return fail("checkpoint", f.Class, f.ExitCode, f.Advice, err)
		}
		r.Keys = append(r.Keys, rep.Keys...)
		ok("checkpoint", "the spine gives the published checkpoint of size %d, which the trusted keys have signed", b.CheckpointSize)
		r.Statement = append(r.Statement, fmt.Sprintf("Everything up to epoch %d is what the cluster published.", b.CheckpointSize))
	}
	r.OK = true
	r.Statement = append([]string{fmt.Sprintf("This is the state of the ledger as node %s had it after Raft index %d (state hash %x).", b.Node, b.Index, b.StateHash[:8])}, r.Statement...)
	if b.Pruned > 0 {
		r.NotProved = append(r.NotProved, fmt.Sprintf("The roots of %d tenants' logs of which leaves are not in the file, because they were pruned: they rest on the node's signature.", b.Pruned))
	}
	r.NotProved = append(r.NotProved, "That state other than leaves follows from them: restoring it, or another replica's state hash, shows that.",
		"That nothing was committed since.")
	return r, nil
}

func ReadLogHeader(log string) (*verify.CompletenessHeader, error) {
	f, err := os.Open(log)
	if err != nil {
		return nil, LocalError(fmt.Errorf("open log: %w", err))
	}
	h, err := verify.ReadCompletenessHeader(bufio.NewReader(f))
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, &Failure{Code: ExitMalformed, Err: fmt.Errorf("read log %s: %w", log, err), Hints: []string{"it has to be a completeness file: `creto ledger export`"}}
	}
	return h, nil
}

type exportView struct {
	File   string `json:"file"`
	Bytes  Count  `json:"bytes"`
	Leaves Count  `json:"leaves"`
	First  Count  `json:"first_leaf"`
}

func (e exportView) QuietID() string { return e.File }

// LedgerTime returns the time of the ledger's last stamp. That of a test ledger can be far ahead of this machine's.
func LedgerTime(ctx context.Context, cl *creto.Client) (time.Time, error) {
	r, err := cretov1.NewLedgerServiceClient(cl).GetTrust(ctx, &cretov1.GetTrustRequest{}) // needs no role
	return time.Unix(0, r.GetRead().GetTimeNs()), err
}

func (env *Env) FetchExport(ctx context.Context, cl *creto.Client, req *cretov1.ExportRequest, out string) (v exportView, err error) {
	if to := time.Unix(0, req.GetToTimeNs()); to.After(time.Now()) { // no head can prove yet that nothing is missing
		now, err := LedgerTime(ctx, cl)
		if err != nil {
			return v, err
		}
		if to.After(now) {
			return v, UsageError(fmt.Errorf("--to is in the future: %s, and the ledger's time is %s", to.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339)),
				"leave it out for all until now; a whole period can be exported once it has ended")
		}
	}
	n, err := env.FetchFile(ctx, out, func(ctx context.Context, progress func(done, total uint64)) (io.Reader, error) {
		return cl.Export(ctx, req, progress)
	})
	if err != nil {
		return v, err
	}
	h, err := ReadLogHeader(out)
	if err != nil {
		return v, err
	}
	return exportView{File: out, Bytes: Count(n), Leaves: Count(h.B - h.A), First: Count(h.A)}, nil
}

// FetchFile writes what the cluster streams to a new file, and returns how much that is. Half a file is none.
func (env *Env) FetchFile(ctx context.Context, out string, open func(ctx context.Context, progress func(done, total uint64)) (io.Reader, error)) (n int64, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p := env.Progress("exporting", "leaves")
	in, err := open(ctx, p.Set)
	if err != nil {
		return 0, err
	}
	f, err := os.OpenFile(out, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return 0, LocalError(fmt.Errorf("write export: %w", err))
	}
	defer func() {
		p.Done()
		err = errors.Join(err, f.Close())
		if err != nil {
			err = errors.Join(err, os.Remove(out))
		}
	}()
	w := bufio.NewWriterSize(f, 1<<20)
	if n, err = io.Copy(w, in); err != nil {
		return 0, err
	}
	if err := errors.Join(w.Flush(), f.Sync()); err != nil {
		return 0, LocalError(fmt.Errorf("write export: %w", err))
	}
	return n, nil
}

// hashedInput reads a file and remembers what it was.
type hashedInput struct {
	r    io.Reader
	hash hash.Hash
	N    int64
	end  bool
}

func newHashedInput(r io.Reader) *hashedInput { return &hashedInput{r: r, hash: sha256.New()} }

func (h *hashedInput) Read(b []byte) (int, error) {
	n, err := h.r.Read(b)
	h.hash.Write(b[:n])
	h.N += int64(n)
	h.end = h.end || errors.Is(err, io.EOF)
	return n, err
}

// Sum is the hash of the whole input, or "" if its end was not seen.
func (h *hashedInput) Sum() string {
	if !h.end {
		return ""
	}
	return hex.EncodeToString(h.hash.Sum(nil))
}

// checkContent holds what events carry against itself, for proofs: a sandbox's report carries its node's in-toto statement.
func checkContent(e *nhi.Event, key *nhi.PublicKey) (string, error) {
	if e.Kind != sandbox.Report {
		return "", nil
	}
	b, err := sandbox.DecodeReportBody(e.Body)
	if err != nil {
		return "", err
	}
	run, err := sandbox.VerifyReport(context.Background(), key, b)
	if err != nil {
		return "", err
	}
	if run.Node != e.Agent || run.Tenant != e.Tenant || run.Ledger != e.LedgerID {
		return "", errors.New("the statement is of another node, tenant or ledger than the report")
	}
	return fmt.Sprintf("the in-toto statement is signed with the same key and says the same: claim %d of agent %s, file system %x…, exit code %d, output %x…",
		run.Claim, run.Agent, run.Rootfs[:4], run.ExitCode, run.Output[:4]), nil
}

// CheckRun verifies the statement about a run under the key that the ledger has for its node, and holds it against the signed
// claim. It returns what the statement says, and under which key.
func CheckRun(ctx context.Context, cl *creto.Client, tenant []byte, s *cretov1.Sandbox) (*sandbox.Run, nhi.KeyID, error) {
	fail := func(err error) (*sandbox.Run, nhi.KeyID, error) {
		return nil, nhi.KeyID{}, fmt.Errorf("check the statement about claim %d: %w", s.GetClaim(), err)
	}
	events := cretov1.NewEventServiceClient(cl)
	report, err := events.GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant, Index: s.GetReportIndex()})
	if err != nil {
		return fail(err)
	}
	pk, owner, err := systemKey(ctx, cl, report.GetEvent().GetKeyId())
	if err != nil {
		return fail(err)
	}
	claim, err := events.GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant, Index: s.GetClaim()})
	if err != nil {
		return fail(err)
	}
	asked, err := nhi.DecodeEvent(claim.GetEvent().GetPayload())
	if err != nil {
		return fail(err)
	}
	run, err := sandbox.OpenStatement(ctx, pk, s.GetStatement())
	if err != nil {
		return fail(err)
	}
	if string(owner[:]) != string(s.GetNode()) {
		return fail(errors.New("the key that signed the report is not the node's"))
	}
	return run, pk.ID(), run.Answers(asked, s.GetClaim(), owner)
}

// systemKey fetches a key of the system log, whose id says whether it is the right one.
func systemKey(ctx context.Context, cl *creto.Client, id []byte) (pk *nhi.PublicKey, owner nhi.ID, err error) {
	var system nhi.ID
	r, err := cretov1.NewIdentityServiceClient(cl).GetKey(ctx, &cretov1.GetKeyRequest{Tenant: system[:], KeyId: id})
	if err != nil {
		return nil, owner, err
	}
	suite, err := nhi.ParseSuite(r.GetSuite())
	if err != nil {
		return nil, owner, err
	}
	if pk, err = nhi.ParsePublicKey(suite, r.GetPublicKey()); err != nil {
		return nil, owner, err
	}
	if got := pk.ID(); string(got[:]) != string(id) || len(r.GetOwner()) != len(owner) {
		return nil, owner, errors.New("another key than the one that was asked for")
	}
	return pk, nhi.ID(r.GetOwner()), nil
}

// Verdict is what a report comes to.
type Verdict string

// A file holds, or does not, under the trust file that the caller has named. With ownKeys it holds under one that lay beside it: whoever forges a
// log can put the forger's keys there.
const (
	Passes  Verdict = "pass"
	OwnKeys Verdict = "own_keys"
	fails   Verdict = "fail"
)

// Word is the verdict as it stands before a file's name.
func (v Verdict) Word() string {
	return map[Verdict]string{Passes: "PASS", OwnKeys: "OWN KEYS", fails: "FAIL"}[v]
}

// Verdict says what a report under this trust file comes to.
func (t *TrustRead) Verdict(r *verify.Report) Verdict {
	switch {
	case !r.OK:
		return fails
	case t.beside:
		return OwnKeys
	}
	return Passes
}

// Caution says what a verdict under a trust file that came with the proofs is worth, and how to get a better one; empty for others.
func (t *TrustRead) Caution() string {
	if !t.beside {
		return ""
	}
	return fmt.Sprintf("the keys came with the file, in %s: they are nobody's word but its own. Compare their twelve words with the operator's over another channel: %s. "+
		"If they are the same, keep that trust file where only you write, and name it from then on: --trust FILE, or CRETO_TRUST=FILE", t.Path, t.Fingerprint())
}

// TrustRead is a trust file as it was read.
type TrustRead struct {
	*verify.Trust
	Path, Sha256 string
	beside       bool // nobody has named it: it lay beside the first file
}

// ReadTrust reads the trust file.
func (env *Env) ReadTrust(files []string) (*verify.Trust, error) {
	t, err := env.ReadTrustFile(files)
	if err != nil {
		return nil, err
	}
	return t.Trust, nil
}

// ReadTrustFile reads the trust file: the one that was named, or trust.txt beside the first file.
func (env *Env) ReadTrustFile(files []string) (*TrustRead, error) {
	path := env.Settings.Trust
	beside := path == ""
	if beside {
		path = filepath.Join(filepath.Dir(files[0]), "trust.txt")
		if _, err := os.Stat(path); err != nil {
			return nil, UsageError(errors.New("no trust file"), "name it with --trust FILE; `creto ledger trust` fetches it, its twelve words tell whether it is the right one")
		}
		env.Infof("using %s", path)
	}
	b, err := ReadBounded(path, verify.MaxTrustSize)
	if err != nil {
		return nil, LocalError(fmt.Errorf("read trust file: %w", err))
	}
	t, err := verify.ParseTrust(b)
	if err != nil {
		return nil, &Failure{Code: ExitUntrusted, Err: fmt.Errorf("read trust file %s: %w", path, err),
			Hints: []string{"fetch it again with `creto ledger trust`, and compare its twelve words"}}
	}
	sum := sha256.Sum256(b)
	return &TrustRead{t, path, hex.EncodeToString(sum[:]), beside}, nil
}

// VerifyFile verifies one file, and says what was read of it.
func (env *Env) VerifyFile(name string, t *verify.Trust, o verify.Options) (*verify.Report, *hashedInput, error) {
	var cost invoice.Proof
	for {
		r, h, err := env.verifyOnce(name, t, o, &cost)
		if err != nil || !cost.Again() {
			return r, h, err
		}
		if name == "-" {
			return nil, nil, LocalError(errors.New("this proof has to be read twice, because its log takes back usage"), "write it to a file first")
		}
	}
}

func (env *Env) verifyOnce(name string, t *verify.Trust, o verify.Options, cost *invoice.Proof) (*verify.Report, *hashedInput, error) {
	var in io.Reader = env.In
	var size int64
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return nil, nil, fmt.Errorf("open proof: %w", err)
		}
		defer f.Close()
		if info, err := f.Stat(); err == nil {
			if info.IsDir() {
				return nil, nil, LocalError(fmt.Errorf("open proof: %s is a directory", name), "name the files in it")
			}
			size = info.Size()
		}
		in = f
	}
	p := env.Progress("verifying "+filepath.Base(name), "MB")
	defer p.Done()
	o.Content = checkContent
	h := newHashedInput(&CountingReader{R: in, total: size, P: p})
	b := bufio.NewReaderSize(h, 1<<16)
	read := verify.VerifyAny
	if first, err := b.Peek(len(backup.Magic)); err == nil && string(first) == backup.Magic {
		read = verifyBackup
	}
	if first, err := b.Peek(len(invoice.ProofMagic)); err == nil && string(first) == invoice.ProofMagic {
		read = cost.Verify
	}
	r, err := read(b, t, o)
	if size > 0 {
		// What stands behind the place where it failed belongs to the file. An error shows as a hash that is missing.
		_, _ = io.Copy(io.Discard, io.LimitReader(h, size+1-h.N))
	}
	return r, h, err
}

// CountingReader tells a progress bar how far it is, in megabytes.
type CountingReader struct {
	R                io.Reader
	BytesRead, total int64
	P                *Progress
}

func (c *CountingReader) Read(b []byte) (int, error) {
	n, err := c.R.Read(b)
	c.BytesRead += int64(n)
	c.P.Set(uint64(c.BytesRead>>20), uint64(c.total>>20))
	return n, err
}
