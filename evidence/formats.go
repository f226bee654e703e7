package evidence

import (
	"bytes"
	"context"
	"io"

	"github.com/creto-systems/creto/billing/chaincost"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/evidence/controls"
	"github.com/creto-systems/creto/evidence/message"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/evidence/run"
	"github.com/creto-systems/creto/evidence/sandbox"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/oversight/control"
)

// pass holds the arguments and the result of one pass over an input.
type pass struct {
	input    io.Reader
	first    []byte   // the start of the input
	document Document // what first appears to be, if it is not a proof
	trust    *verify.Trust
	options  Options
	cost     *chaincost.Proof // keeps its state between passes
	result   Result
}

// verifyFunc verifies one format. It sets the result's report, and its summary if there is one.
type verifyFunc func(context.Context, *pass) error

// formats lists the formats that package ledger/verify does not know, by their first bytes.
var formats = []struct {
	magic  string
	verify verifyFunc
}{
	{modelcall.Magic, verifyCall},
	{approval.Magic, func(_ context.Context, p *pass) (err error) {
		p.result.Report, p.result.Approval, err = approval.Verify(p.input, p.trust, p.options.Options)
		return err
	}},
	{sandbox.Magic, func(ctx context.Context, p *pass) (err error) {
		p.result.Report, p.result.Sandbox, err = sandbox.Verify(ctx, p.input, p.trust, p.options.Options)
		return err
	}},
	{run.Magic, func(ctx context.Context, p *pass) (err error) {
		p.result.Report, p.result.Run, err = run.Verify(ctx, p.input, p.trust, p.options.Options)
		return err
	}},
	{control.Magic, verifyControls},
	{control.MagicV2, verifyControls},
	{control.MagicV3, verifyControls},
	{message.Magic, func(_ context.Context, p *pass) (err error) {
		p.result.Report, p.result.Message, err = message.Verify(p.input, p.trust, p.options.Options)
		return err
	}},
	{backupMagic, func(_ context.Context, p *pass) (err error) {
		p.result.Report, err = verifyBackup(p.input, p.trust, p.options.Options)
		return err
	}},
	{invoice.ProofMagic, func(_ context.Context, p *pass) (err error) {
		p.result.Report, err = p.cost.Verify(p.input, p.trust, p.options.Options)
		return err
	}},
}

func verifyCall(_ context.Context, p *pass) (err error) {
	p.result.Report, p.result.Call, err = modelcall.Verify(p.input, p.trust, p.options.Options, p.options.Bodies)
	return err
}

// verifier selects the verifier for the input.
func (p *pass) verifier() verifyFunc {
	if p.options.Bodies != (modelcall.Bodies{}) { // any other verifier would ignore them
		return verifyCall
	}
	for _, f := range formats {
		if bytes.HasPrefix(p.first, []byte(f.magic)) {
			return f.verify
		}
	}
	return verifyLedgerProof
}

// verifyLedgerProof verifies the formats of package ledger/verify, and rejects anything else.
func verifyLedgerProof(_ context.Context, p *pass) (err error) {
	input := p.input
	if d := p.document; d == MailedCheckpoint || d == ContinuityProof {
		input = bytes.NewReader(nil) // neither is a malformed note, nor a newer format
	} else if d == InvoiceEvidence || d == ConvertedDisclosure {
		// Pass on only the first word, or the checkpoint in the file would be verified.
		input = bytes.NewReader(p.first[:bytes.IndexByte(p.first, '/')])
	}
	p.result.Report, err = verify.VerifyAny(input, p.trust, p.options.Options)
	return err
}

func verifyControls(_ context.Context, p *pass) (err error) {
	p.result.Report, p.result.Controls, err = controls.Verify(p.input, p.trust, p.options.Options, nil)
	return err
}
