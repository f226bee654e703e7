package evidence

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/creto-systems/creto/billing/chaincost"
	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/evidence/continuity"
	"github.com/creto-systems/creto/evidence/controls"
	"github.com/creto-systems/creto/evidence/message"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/evidence/run"
	"github.com/creto-systems/creto/evidence/sandbox"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/sandbox/kind"
)

var (
	// ErrDirectory means that the path of a proof names a directory.
	ErrDirectory = errors.New("is a directory")
	// ErrNeedsFile means that a proof cannot be verified from a stream.
	ErrNeedsFile = errors.New("this proof contains usage reversals and must be read twice")
)

// Options configure a verification.
type Options struct {
	verify.Options
	// Progress, if set, receives the number of bytes read.
	Progress Progress
	// HashAll reads a proof file to its end even after a failure, so that a report can identify
	// it by hash. It has no effect on files of an unknown kind.
	HashAll bool
	// Bodies, if set, requires the evidence of a model call with this request or response.
	Bodies modelcall.Bodies
}

// Result is the outcome of verifying one input.
type Result struct {
	Report   *verify.Report
	Call     *modelcall.Summary // set for the valid evidence of a model call
	Approval *approval.Summary  // set for the valid evidence of an approval
	Sandbox  *sandbox.Summary   // set for the valid evidence of a sandbox
	Run      *run.Summary       // set for the valid evidence of a run
	Controls *controls.Summary  `json:",omitempty"` // set for a valid control record
	Message  *message.Summary   // set for a valid message disclosure
	Event    *approval.Event    // set for the valid proof of a request, vote, claim or report
	Audit    *AuditSummary      // set for a valid audit directory
	Cost     *chaincost.Table   // set for a valid cost proof by delegation chain
	Restores []Restore          // those in the period of a valid log export
	Bytes    int64              // number of bytes read
	SHA256   string             // empty unless the whole input was read
	Document Document           // what the input appears to be, if it is not a proof

	Continuity *continuity.Agreement `json:",omitempty"` // set by Compare
}

// VerifyFile verifies a proof, export or backup. If the file is invalid, the error is a
// *verify.Failure and the result holds the report. Other errors come without a report.
func VerifyFile(ctx context.Context, path string, t *verify.Trust, o Options) (Result, error) {
	f, err := os.Open(path)
	if err != nil {
		return Result{}, fmt.Errorf("open proof: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return Result{}, fmt.Errorf("open proof: %w", err)
	}
	if info.IsDir() {
		return Result{}, fmt.Errorf("open proof: %s %w", path, ErrDirectory)
	}
	return Verify(ctx, f, info.Size(), t, o)
}

// Verify is like VerifyFile for an open file of the given size.
func Verify(ctx context.Context, f io.ReadSeeker, size int64, t *verify.Trust, o Options) (Result, error) {
	var cost chaincost.Proof
	for {
		res, err := verifyPass(ctx, f, size, t, o, &cost)
		if err != nil || !cost.Again() {
			return res, err
		}
		if _, err := f.Seek(0, io.SeekStart); err != nil {
			return Result{}, fmt.Errorf("%w: %w", ErrNeedsFile, err)
		}
	}
}

// VerifyStream is like VerifyFile for input that can be read only once.
func VerifyStream(ctx context.Context, r io.Reader, t *verify.Trust, o Options) (Result, error) {
	var cost chaincost.Proof
	res, err := verifyPass(ctx, r, 0, t, o, &cost)
	if err == nil && cost.Again() {
		return Result{}, ErrNeedsFile
	}
	return res, err
}

// verifyPass reads the input once. Cost proofs keep their state between passes in cost.
func verifyPass(ctx context.Context, r io.Reader, size int64, t *verify.Trust, o Options, cost *chaincost.Proof) (Result, error) {
	var event *nhi.Event
	o.Content = func(e *nhi.Event, key *nhi.PublicKey) (string, error) {
		event = e
		checked, err := checkStatement(ctx, e, key)
		return checked, sandbox.ExplainStatement(err)
	}
	var restores []Restore
	o.Visit = collectRestores(&restores, o.Visit)
	in := &input{ctx: ctx, r: r, hash: sha256.New(), progress: o.Progress, size: size}
	b := bufio.NewReaderSize(in, 1<<16)
	first, _ := b.Peek(identifySize) // the verifier reports short or unreadable input
	p := &pass{input: b, first: first, document: identify(first), trust: t, options: o, cost: cost}
	err := p.verifier()(ctx, p)
	res, report := p.result, p.result.Report
	if o.HashAll && size > 0 && report.Kind != verify.KindUnknown {
		// A read error here leaves the hash empty.
		_, _ = io.Copy(io.Discard, io.LimitReader(in, size+1-in.read))
	}
	if ctx.Err() != nil { // an interrupted read says nothing about the file
		return Result{}, ctx.Err()
	}
	res.Bytes, res.SHA256 = in.read, in.sum()
	if report.OK && report.Kind == verify.KindEvent && event != nil {
		res.Event = approval.Describe(event, report.Subject)
	}
	if report.OK && report.Kind == verify.KindCompleteness {
		res.Restores = restores
	}
	res.Cost = cost.Table()
	if report.Kind == verify.KindUnknown {
		res.Document = p.document
	}
	return res, err
}

// checkStatement verifies the in-toto statement in a sandbox report or binding. It ignores other events.
func checkStatement(ctx context.Context, e *nhi.Event, key *nhi.PublicKey) (string, error) {
	if e.Kind == kind.Bind {
		r, err := sandbox.OpenReceipt(ctx, e, key)
		if err != nil {
			return "", err
		}
		return fmt.Sprintf("the receipt is signed with the same key and matches the event: sandbox %d of agent %.26q, image %.8q, isolation %.20q; `creto sandbox evidence` also checks it against the template",
			r.Claim, r.Agent, r.Image, r.Isolation), nil
	}
	if e.Kind != kind.Report {
		return "", nil
	}
	b, err := kind.DecodeReportBody(e.Body)
	if err != nil {
		return "", err
	}
	run, err := kind.VerifyReport(ctx, key, b)
	if err != nil {
		return "", err
	}
	if run.Node != e.Agent || run.Tenant != e.Tenant || run.Ledger != e.LedgerID {
		return "", errors.New("the statement names a different node, tenant or ledger than the report")
	}
	return fmt.Sprintf("the in-toto statement is signed with the same key and matches the event: claim %d of agent %s, file system %x…, exit code %d, output %x…",
		run.Claim, run.Agent, run.Rootfs[:4], run.ExitCode, run.Output[:4]), nil
}
