package cmdenv

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/ledger/verify"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// EvidenceError adds an exit code and hints to the typed errors of package evidence. It returns
// other errors unchanged.
func EvidenceError(err error) error {
	switch {
	case errors.Is(err, evidence.ErrDirectory):
		return exit.LocalError(err, "pass the files in the directory instead")
	case errors.Is(err, evidence.ErrNeedsFile):
		return exit.LocalError(err, "write it to a file first")
	case errors.As(err, new(*evidence.TrustError)):
		return &exit.Failure{Code: exit.Untrusted, Err: err, Hints: []string{"ask the operator to send it again as an attachment, or download it with `creto ledger trust`; then confirm its fingerprint"}}
	case errors.As(err, new(*evidence.HeaderError)):
		return &exit.Failure{Code: exit.Malformed, Err: err, Hints: []string{"expected a completeness file, as written by `creto ledger export`"}}
	case errors.As(err, new(*evidence.FutureError)):
		return exit.UsageError(err, "omit --to to include everything until now, or wait for the period to end")
	}
	return err
}

// ReadLogHeader returns the header of a completeness file.
func ReadLogHeader(path string) (*verify.CompletenessHeader, error) {
	h, err := evidence.ReadHeader(path)
	return h, EvidenceError(err)
}

type exportView struct {
	File   string `json:"file"`
	Bytes  Count  `json:"bytes"`
	Leaves Count  `json:"leaves"`
	First  Count  `json:"first_leaf"`
}

func (e exportView) QuietID() string { return e.File }

// FetchExport downloads a completeness file with a progress bar.
func FetchExport(ctx context.Context, env *Env, cl *creto.Client, req *cretov1.ExportRequest, out string) (exportView, error) {
	p := env.Progress("exporting", "leaves")
	defer p.Done()
	e, err := evidence.FetchExport(ctx, cl, req, out, p.Set)
	if err != nil {
		return exportView{}, EvidenceError(err)
	}
	return exportView{File: out, Bytes: Count(e.Bytes), Leaves: Count(e.Header.B - e.Header.A), First: Count(e.Header.A)}, nil
}

// ErrNoTrust means that no trust file is configured.
var ErrNoTrust = errors.New("no trust file")

// ReadTrust returns the keys of the configured trust file.
func (env *Env) ReadTrust() (*verify.Trust, error) {
	t, err := env.ReadTrustFile()
	if err != nil {
		return nil, err
	}
	return t.Trust, nil
}

// ReadTrustFile reads the configured trust file. It never looks for one beside a proof, because a
// forger could have supplied both.
func (env *Env) ReadTrustFile() (*evidence.Trust, error) {
	if env.Settings.Trust == "" {
		return nil, exit.UsageError(ErrNoTrust, "pass --trust FILE or set CRETO_TRUST; `creto ledger trust` downloads the file",
			"first confirm its fingerprint, which `creto ledger trust --trust FILE` shows, with the operator over a separate channel")
	}
	t, err := evidence.ReadTrust(env.Settings.Trust)
	return t, EvidenceError(err)
}

// TrustOrClusters returns the keys of the configured trust file, or else the cluster's own. It is for
// commands that check what they have just downloaded; the recipient verifies with a confirmed file.
func (env *Env) TrustOrClusters(ctx context.Context, cl *creto.Client) (*verify.Trust, error) {
	if env.Settings.Trust != "" {
		return env.ReadTrust()
	}
	r, err := cretov1.NewLedgerServiceClient(cl).GetTrust(ctx, &cretov1.GetTrustRequest{})
	if err != nil {
		return nil, err
	}
	return verify.ParseTrust([]byte(r.GetTrust()))
}

// Verify verifies a file, or standard input for "-", with a progress bar.
func (env *Env) Verify(ctx context.Context, name string, t *verify.Trust, o evidence.Options) (res evidence.Result, err error) {
	p := env.Progress("verifying "+filepath.Base(name), "MB")
	defer p.Done()
	o.Progress = func(done, total uint64) { p.Set(done>>20, total>>20) }
	if name == "-" {
		res, err = evidence.VerifyStream(ctx, env.In, t, o)
	} else {
		res, err = evidence.VerifyFile(ctx, name, t, o)
	}
	return res, EvidenceError(err)
}
