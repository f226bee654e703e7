package run

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/evidence/sandbox"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	approvalkind "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/sandbox/kind"
)

// Kind is the kind of file in the report of Verify.
const Kind verify.FileKind = "run"

// Verify verifies an evidence file offline. The report is never nil. The error is a
// *verify.Failure, and the summary is then nil.
func Verify(ctx context.Context, r io.Reader, t *verify.Trust, o verify.Options) (*verify.Report, *Summary, error) {
	v := &verifier{input: r, trust: t, report: container.NewReport(Kind)}
	err := container.Run(v.report, []container.Step{
		{Name: verify.StepFile, Check: v.readFile},
		{Name: "sandbox", Check: func() (string, error) { return v.checkSandbox(ctx, o) }},
		{Name: "end", Check: v.checkEnd},
		{Name: "leaves", Check: func() (string, error) { return v.checkLeaves(ctx) }},
		{Name: "counts", Check: v.checkCounts},
		{Name: "cost", Check: func() (string, error) { return v.checkCalls(ctx) }},
		{Name: "budget", Check: v.checkBudget},
		{Name: "votes", Check: v.checkVotes},
	})
	if v.budget == "" {
		v.report.Steps = slices.DeleteFunc(v.report.Steps, func(s verify.Step) bool { return s.Name == "budget" })
	}
	if err != nil {
		return v.report, nil, err
	}
	s := &v.summary
	s.Activity, s.Restored = v.record.activity(), v.end.Restored
	s.MergeWarning = s.mergeWarning()
	s.OmittedRefusals, s.Names = v.file.OmittedRefusals, map[string]string{}
	for _, n := range v.file.Names {
		s.Names[n.ID.String()] = n.Name
	}
	v.conclude()
	v.concludeBudget()
	return v.report, s, nil
}

// verifier holds what the steps have established so far.
type verifier struct {
	input   io.Reader
	trust   *verify.Trust
	report  *verify.Report
	summary Summary

	file      *Evidence
	sandbox   *verify.Report
	inTenant  verify.Options // requires the sandbox's tenant
	end       kind.RunEndBody
	endIndex  uint64
	budget    kind.Amount // empty if the run had none
	record    *record
	withVotes []*event
}

func (v *verifier) readFile() (detail string, err error) {
	v.file, detail, err = format.Read(v.input)
	return detail, err
}

// adopt takes over the failure or the keys of a nested verification.
func (v *verifier) adopt(what string, nested *verify.Report, err error) error {
	if err != nil {
		f := nested.Failure
		f.Detail = fmt.Sprintf("%s: %s: %s", what, f.Step, f.Detail)
		return f
	}
	v.report.FeatureLevel = max(v.report.FeatureLevel, nested.FeatureLevel)
	v.report.Test = v.report.Test || nested.Test
	for _, k := range nested.Keys {
		if k.Role == "agent" && nested.Kind == verify.KindEvent { // nodes sign for a run's tokens
			k.Role, k.Name = "node", ""
		}
		container.AddKey(v.report, k)
	}
	return nil
}

func (v *verifier) checkSandbox(ctx context.Context, o verify.Options) (string, error) {
	file, err := v.file.Open(v.file.Sandbox)
	if err != nil {
		return "", format.Malformed(err)
	}
	report, s, err := sandbox.Verify(ctx, bytes.NewReader(file), v.trust, o)
	if err := v.adopt("the sandbox", report, err); err != nil {
		return "", err
	}
	if s.State != sandbox.Ended {
		return "", fmt.Errorf("the file does not show that sandbox %d has ended", s.ID)
	}
	tenant, err := nhi.ParseID(report.Subject.Tenant)
	if err != nil {
		return "", err
	}
	v.sandbox, v.inTenant = report, verify.Options{Now: o.Now, Expect: verify.Expect{Tenant: &tenant}}
	v.report.Subject, v.report.AsOf, v.report.Epoch = report.Subject, report.AsOf, report.Epoch
	v.summary.ID, v.summary.Sandbox = s.ID, s
	return "its creation, receipt, samples and end are valid", nil
}

// prove verifies an entry's proof, body and detail.
func (v *verifier) prove(entry Entry) (*event, error) {
	file, err := v.file.Open(entry.Proof)
	if err != nil {
		return nil, format.Malformed(err)
	}
	report, err := verify.VerifyEventProof(file, v.trust, v.inTenant)
	if err := v.adopt("an event proof", report, err); err != nil {
		return nil, err
	}
	proof, leaf, err := container.DecodeProof(file)
	if err != nil {
		return nil, err
	}
	signed, err := container.CheckContent(proof, leaf, entry.Body, entry.Detail)
	if err != nil {
		return nil, err
	}
	e := &event{Leaf: leaf, Entry: entry, body: entry.Body}
	if signed != nil {
		e.body = signed.Body
	}
	if entry.Arguments != nil { // readAction sets them again if they match
		e.addenda, e.Arguments = []nhi.Addendum{*entry.Arguments}, nil
	}
	return e, nil
}

func (v *verifier) checkEnd() (string, error) {
	e, err := v.prove(v.file.End)
	if err != nil {
		return "", err
	}
	if e.Kind != kind.RunEnd || e.Assurance != verify.AssuranceSystem || e.addenda != nil || e.Approval != nil || e.Masked != nil {
		return "", fmt.Errorf("%s is not the closing leaf of a run", e)
	}
	if err := canon.Unmarshal(e.body, &v.end); err != nil {
		return "", err
	}
	if v.end.Claim != v.summary.ID {
		return "", fmt.Errorf("%s closes run %d, not run %d", e, v.end.Claim, v.summary.ID)
	}
	v.endIndex, v.record = e.Index, newRecord(v.end.Tokens)
	if e.Cause != nil {
		v.budget = kind.BudgetInRef(e.Cause.Ref)
	}
	return fmt.Sprintf("the ledger closed run %d in leaf %d", v.end.Claim, e.Index), nil
}

func (v *verifier) checkLeaves(ctx context.Context) (string, error) {
	last := v.summary.ID
	for _, entry := range v.file.Entries {
		if err := ctx.Err(); err != nil {
			return "", err
		}
		e, err := v.prove(entry)
		if err != nil {
			return "", err
		}
		if e.Index <= last {
			return "", fmt.Errorf("%s is repeated or out of order", e)
		}
		last = e.Index
		counted := v.record.counts
		switch err := v.record.add(e); {
		case errors.Is(err, errForeign) && !errors.Is(err, errUnknownKind):
			return "", container.BrokenRule(fmt.Errorf("%s: %w", e, err))
		case err != nil:
			return "", container.Uninterpreted(fmt.Errorf("%s: %w", e, err))
		case e.Index > v.endIndex && v.record.counts != counted:
			return "", fmt.Errorf("%s follows the end of the run", e)
		case entry.Arguments != nil && e.Arguments == nil:
			return "", fmt.Errorf("the arguments of %s do not match their digest", e)
		case e.Masked != nil && e.Kind != approvalkind.Request:
			return "", fmt.Errorf("%s has a masked copy that replaces nothing", e)
		case e.Approval != nil:
			v.withVotes = append(v.withVotes, e)
		}
	}
	return fmt.Sprintf("%d distinct leaves are in the log and belong to this run", len(v.file.Entries)), nil
}

func (v *verifier) checkCounts() (string, error) {
	c := v.end.Counts
	if err := v.record.checkCounts(c); err != nil {
		return "", err
	}
	if v.end.Restored {
		return "", container.Skip(restoredText)
	}
	return fmt.Sprintf("the file has all that the ledger counted: model calls %d, requests %d, claims %d", c.Calls, c.Requests, c.Claims), nil
}

// checkCalls gives each call to the verifier of model calls, which recomputes its cost.
func (v *verifier) checkCalls(ctx context.Context) (string, error) {
	v.summary.ModelCalls = []*modelcall.Summary{}
	books, parsed, settled := map[nhi.Digest][]byte{}, modelcall.Books{}, 0
	for _, id := range slices.Sorted(maps.Keys(v.record.calls)) {
		if err := ctx.Err(); err != nil {
			return "", err
		}
		c := v.record.calls[id]
		if _, ok := books[c.held.Book]; !ok {
			if len(books) == len(v.file.Books) {
				return "", fmt.Errorf("the file lacks the price book of call %d", id)
			}
			books[c.held.Book] = v.file.Books[len(books)]
		}
		file, err := v.callFile(c, books[c.held.Book])
		if err != nil {
			return "", err
		}
		report, s, err := parsed.Verify(bytes.NewReader(file), v.trust, v.inTenant, modelcall.Bodies{})
		if err := v.adopt(fmt.Sprint("call ", id), report, err); err != nil {
			return "", err
		}
		v.summary.ModelCalls = append(v.summary.ModelCalls, s)
		if !c.open() {
			settled++
		}
	}
	switch {
	case len(books) != len(v.file.Books):
		return "", errors.New("the file has a price book that no call uses")
	case settled == 0:
		return "", container.Skip("the file has no settled model call")
	}
	return fmt.Sprintf("checked for %d of %d model calls", settled, len(v.record.calls)), nil
}

// callFile returns a call as a .creto-call file.
func (v *verifier) callFile(c *call, book []byte) ([]byte, error) {
	proof := func(e *event) []byte {
		file, _ := v.file.Open(e.Proof) // prove has opened it before
		return file
	}
	file := modelcall.Evidence{Reservation: proof(c.reserve), Book: book}
	if c.end == nil {
		return file.Encode()
	}
	file.Settlement, file.Resolution = proof(c.end), c.end.Body
	if c.end.Kind == meterkind.CallResolved {
		for _, e := range c.shrinks {
			file.Holds = append(file.Holds, proof(e))
		}
	}
	return file.Encode()
}

func (v *verifier) checkVotes() (string, error) {
	for _, e := range v.withVotes {
		a := v.record.actions[e.Index]
		if a == nil || a.Decision == Allowed {
			return "", fmt.Errorf("%s has votes, but needed no approval", e)
		}
		file, err := v.file.Open(e.Approval)
		if err != nil {
			return "", format.Malformed(err)
		}
		o := v.inTenant
		o.Expect.Index = &a.ID
		report, s, err := approval.Verify(bytes.NewReader(file), v.trust, o)
		if err := v.adopt(fmt.Sprint("request ", a.ID), report, err); err != nil {
			return "", err
		}
		a.Approval = s
	}
	asked := v.countActions(func(a *Action) bool { return a.Decision != Allowed })
	detail := fmt.Sprintf("the file has the history of %d of the %d requests that needed approval, %d with votes",
		len(v.withVotes), asked, v.countActions(hasVotes))
	switch {
	case asked == 0:
		return "", container.Skip("no request needed approval")
	case len(v.withVotes) < asked:
		return "", container.Skip(detail)
	}
	return detail, nil
}
