package sandbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/sandbox/kind"
)

// Kind is the kind of file in the report of Verify.
const Kind verify.FileKind = "sandbox"

// The steps of Verify that follow verify.StepFile.
const (
	StepRequest = "request"
	StepReceipt = "receipt"
	StepSamples = "samples"
	StepEnd     = "end"
)

// Verify verifies an evidence file offline. The report is never nil. The error is a
// *verify.Failure, and the summary is then nil.
func Verify(ctx context.Context, r io.Reader, t *verify.Trust, o verify.Options) (*verify.Report, *Summary, error) {
	v := &verifier{input: r, trust: t, options: o, report: container.NewReport(Kind)}
	err := container.Run(v.report, []container.Step{
		{Name: verify.StepFile, Check: v.readFile},
		{Name: StepRequest, Check: v.checkRequest},
		{Name: StepReceipt, Check: func() (string, error) { return v.checkReceipt(ctx) }},
		{Name: StepSamples, Check: func() (string, error) { return v.checkSamples(ctx) }},
		{Name: StepEnd, Check: v.checkEnd},
	})
	if err != nil {
		return v.report, nil, err
	}
	v.totals.fill(&v.summary)
	v.conclude()
	return v.report, &v.summary, nil
}

// verifier holds what the steps have established so far.
type verifier struct {
	input   io.Reader
	trust   *verify.Trust
	options verify.Options
	report  *verify.Report
	summary Summary
	totals  totals

	file                   *Evidence
	newest                 *Entry // its checkpoint gives the age of the file
	template, create, bind *record
	last                   *record          // the last sample, or else the binding
	final                  *kind.SampleBody // nil unless the node reported the end
}

func (v *verifier) readFile() (detail string, err error) {
	if v.file, detail, err = format.Read(v.input); err != nil {
		return "", err
	}
	v.newest = &v.file.Bind
	if n := len(v.file.Samples); n > 0 {
		v.newest = &v.file.Samples[n-1]
	}
	v.newest = cmp.Or(v.file.Gap, v.newest)
	return detail, nil
}

// prove verifies an entry. The first one is the creation, and all others must be in its log.
func (v *verifier) prove(e *Entry, kindName string) (*record, error) {
	r, err := decodeEntry(e, kindName)
	if err != nil {
		return nil, container.ExplainEntry(e.Proof, v.trust, err)
	}
	o := verify.Options{Now: v.options.Now, Expect: v.options.Expect}
	if v.create != nil {
		o.Expect = verify.Expect{Tenant: &v.create.proof.Tenant}
	}
	if e == v.newest {
		o.MaxAge = v.options.MaxAge
	}
	report, err := verify.VerifyEventProof(e.Proof, v.trust, o)
	if err != nil {
		report.Failure.Detail = fmt.Sprintf("%s: %s: %s", r, report.Failure.Step, report.Failure.Detail)
		return nil, report.Failure
	}
	v.report.Subject, v.report.Test = cmp.Or(v.report.Subject, report.Subject), v.report.Test || report.Test
	v.report.FeatureLevel = max(v.report.FeatureLevel, report.FeatureLevel)
	if e == v.newest {
		v.report.AsOf, v.report.Epoch = report.AsOf, report.Epoch
	}
	for _, k := range report.Keys {
		// An event proof calls every signer an agent.
		switch k.Time = ""; {
		case k.Role != "agent":
		case r.Assurance == verify.AssuranceGateway:
			k.Role, k.Name = "node", ""
		case r.Kind == kind.Bind || r.Kind == kind.Sample:
			k.Role = "sandbox node"
		case r.Kind != kind.Create:
			k.Role = "signer"
		}
		container.AddKey(v.report, k)
	}
	return r, nil
}

func (v *verifier) checkRequest() (_ string, err error) {
	if v.create, err = v.prove(&v.file.Create, kind.Create); err != nil {
		return "", err
	}
	if v.template, err = v.prove(&v.file.Template, kind.SetTemplate); err != nil {
		return "", err
	}
	s := &v.summary
	s.ID, s.Agent, s.Chain, s.Root = v.create.Index, v.create.Agent.String(), v.report.Subject.Chain, v.report.Subject.Root
	switch {
	case v.template.Index > v.create.Index:
		return "", fmt.Errorf("%s was set after the sandbox was created", v.template)
	case v.create.Link.IsZero():
		s.Chain = []string{s.Agent}
	case len(s.Chain) == 0:
		return "", fmt.Errorf("the proof of %s lacks the delegation chain", v.create)
	}
	if s.Root != nil && s.Root.By != "" { // only a human's delegation can be stated for them
		s.RootType = registry.Human.String()
	}
	if v.file.Root != nil {
		r, err := v.prove(v.file.Root, registry.KindRegister)
		if err != nil {
			return "", err
		}
		var body registry.RegisterBody
		if err := canon.Unmarshal(r.body, &body); err != nil {
			return "", fmt.Errorf("%s: %w", r, err)
		}
		if body.ID.String() != s.Chain[0] {
			return "", fmt.Errorf("%s does not register the root of the delegation chain", r)
		}
		s.RootType = body.Type.String()
	}
	return fmt.Sprintf("the template (leaf %d), the creation (leaf %d) and its delegation chain are in the log", v.template.Index, s.ID), nil
}

func (v *verifier) checkReceipt(ctx context.Context) (_ string, err error) {
	if v.bind, err = v.prove(&v.file.Bind, kind.Bind); err != nil {
		return "", err
	}
	key, err := nhi.ParsePublicKey(nhi.Suite(v.bind.proof.Key.Suite), v.bind.proof.Key.Public)
	if err != nil {
		return "", err
	}
	s := &v.summary
	if s.Receipt, err = OpenReceipt(ctx, v.bind.event, key); err != nil {
		return "", container.BrokenRule(ExplainStatement(err))
	}
	request := Request{Template: v.template.event, Create: v.create.event, Leaf: v.create.Leaf}
	if s.Attestation, err = request.Check(s.Receipt, v.bind.Agent); err != nil {
		return "", err
	}
	v.last, s.Started = v.bind, formatTime(v.bind.Time)
	return fmt.Sprintf("leaf %d: both signatures of the node are valid, and the receipt matches the template and the creation", v.bind.Index), nil
}

func (v *verifier) checkSamples(ctx context.Context) (string, error) {
	s := &v.summary
	for i := range v.file.Samples {
		entry := &v.file.Samples[i]
		r, err := v.prove(entry, kind.Sample)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return "", err
		}
		b, err := kind.DecodeSampleBody(r.body)
		switch {
		case err != nil:
			return "", container.Uninterpreted(err)
		case b.Claim != s.ID:
			return "", fmt.Errorf("%s belongs to sandbox %d", r, b.Claim)
		case r.Agent != v.bind.Agent || r.Account != v.bind.Account:
			return "", fmt.Errorf("%s has another node or account than the receipt", r)
		case r.Index <= v.last.Index || v.final != nil:
			return "", fmt.Errorf("%s is repeated or out of order", r)
		case b.Sequence != 0 && b.Sequence != s.Samples+1:
			return "", fmt.Errorf("sample %d is missing", s.Samples+1)
		case !slices.Equal(r.Quantities, b.Used.Quantities()):
			return "", container.BrokenRule(fmt.Errorf("the ledger counted other usage than %s reports", r))
		}
		v.totals.add(b, meterkind.ReadUsageDetail(r.Kind, entry.Detail))
		v.last, s.Samples = r, max(s.Samples, b.Sequence)
		if b.End != "" {
			v.final = b
		}
	}
	return fmt.Sprintf("%d signed by the node, with no sequence number missing", len(v.file.Samples)), nil
}

func (v *verifier) checkEnd() (string, error) {
	s := &v.summary
	s.State, s.LastIndex = Running, v.last.Index
	if v.final != nil {
		s.State, s.End, s.Message, s.Ended = Ended, v.final.End, v.final.Message, formatTime(v.last.Time)
	}
	switch unnumbered := v.final != nil && v.final.Sequence == 0; {
	case v.file.Gap == nil && unnumbered:
		return "", errors.New("the file lacks the gap that follows an end without usage")
	case v.file.Gap != nil:
		if err := v.checkGap(); err != nil {
			return "", err
		}
	}
	return s.stateText(), nil
}

// checkGap verifies the ledger's statement that a sandbox ended without its last usage. Its count
// shows that no sample is missing at the end.
func (v *verifier) checkGap() error {
	r, err := v.prove(v.file.Gap, kind.Gap)
	if err != nil {
		return err
	}
	var gap kind.GapBody
	s := &v.summary
	switch err := canon.Unmarshal(r.body, &gap); {
	case err != nil:
		return err
	case gap.Claim != s.ID || gap.Node != v.bind.Agent:
		return fmt.Errorf("%s is the gap of sandbox %d", r, gap.Claim)
	case gap.Samples != s.Samples:
		return fmt.Errorf("the ledger counted %d samples, but the file has %d", gap.Samples, s.Samples)
	}
	s.State, s.End, s.LastIndex, s.Ended = Ended, cmp.Or(s.End, EndUnreported), r.Index, formatTime(r.Time)
	s.Gap = &Gap{From: formatTime(gap.From), Until: formatTime(gap.Until)}
	return nil
}

// conclude states what the evidence does and does not prove.
func (v *verifier) conclude() {
	r, s := v.report, &v.summary
	proves := func(text string) { r.Statement = append(r.Statement, text) }
	doesNotProve := func(text string) { r.NotProved = append(r.NotProved, text) }
	proves(fmt.Sprintf("the node signed this receipt, usage and egress record, and they are in the log of tenant %s", r.Subject.Tenant))
	proves("the signers of the checkpoints vouch for the times, that the key belongs to a sandbox node, and that the template and the delegation chain were in force")
	if len(s.Cost) > 0 {
		proves("the ledger drew this cost from the budgets")
		doesNotProve("the price book behind the cost, or the invoiced amount, which tiers and free units can lower (use `creto usage prove`)")
	} else {
		doesNotProve("a price: no money budget counted this usage (use `creto usage prove`)")
	}
	if a := s.Attestation; a != nil {
		proves("the template's verifier affirmed " + a.TEE + " evidence that covers this receipt")
	}
	if a := s.Attestation; a == nil || !a.Confidential {
		doesNotProve("that the node told the truth: whoever controls its machine could sign another image, isolation, usage or egress record")
	} else {
		doesNotProve("what software the node ran, beyond what the verifier's policy checks")
	}
	if s.Receipt.Provenance != "" {
		doesNotProve("the image's provenance: the node verified it, and the receipt has only its digest")
	}
	if v.create.Assurance == verify.AssuranceGateway {
		doesNotProve("that the agent itself signed: it presented a token, and only the server that signed for it vouches for that")
	}
	if open := s.Root.NotProved(); open != "" {
		doesNotProve(open)
	}
	if s.RootType == "" {
		doesNotProve("whether the chain starts with a human or a service: an auditor's download includes that registration")
	}
	switch {
	case s.State == Running:
		doesNotProve(fmt.Sprintf("anything after leaf %d: the sandbox may have used more or ended since", s.LastIndex))
	case s.Gap != nil:
		doesNotProve("usage, commands and egress during the gap, which were not recorded or charged")
	}
	doesNotProve("the content of commands, files or traffic, or that no later leaf reverses usage")
	if r.Test {
		doesNotProve("real time: this is a test ledger whose clock can be moved")
	}
}
