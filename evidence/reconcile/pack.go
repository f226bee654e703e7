package reconcile

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// packFormatPrices has the approvals of price books, and the books that can correct a call.
const packFormatPrices = "creto-reconciliation/v3"

// packFormatCharged compares calls at the prices that were charged. A role that cannot read price
// books gets it, because it cannot state the approvals.
const packFormatCharged = "creto-reconciliation/v2"

// packFormatV1 is verified by its own matching rules, under which a skipped row is never a finding.
const packFormatV1 = "creto-reconciliation/v1"

// The contents of a pack.
const (
	manifestFile = "reconciliation.json"
	logFile      = "log.creto-complete"
	findingsFile = "differences.csv"
	providerDir  = "provider"
	pricesDir    = "prices"
)

// ErrNotRecorded means that a pack was requested for a result that the log lacks.
var ErrNotRecorded = errors.New("the ledger has no record of this result, so a pack cannot prove it")

type manifest struct {
	Format string `json:"format"`
	Entry  uint64 `json:"entry,string"`
	// Body repeats the entry's, so that verification reads the log once.
	Body []byte `json:"body"`
	// Exports has each File.export, in the order of the digests, because a pack can rename files.
	Exports []int `json:"exports"`
	// Approvals are those of all price books, in packFormatPrices.
	Approvals []approval `json:"approvals,omitempty"`
}

// writePack creates the directory j.Pack, whole or not at all.
func (j *Job) writePack(ctx context.Context, e *Entry, files []File, findings string, p *records) error {
	if e == nil {
		return ErrNotRecorded
	}
	out := filepath.Clean(j.Pack)
	temp, err := os.MkdirTemp(filepath.Dir(out), "."+filepath.Base(out)+".partial-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp) // nothing is left after the rename
	req := &cretov1.ExportRequest{Tenant: j.Tenant[:], WithPayloads: true, FromTimeNs: max(0, min(e.Body.From-margin, e.Time)), ToTimeNs: e.Time + 1}
	if _, err := evidence.FetchExport(ctx, j.Client, req, filepath.Join(temp, logFile), nil); err != nil {
		return fmt.Errorf("export the log for the pack: %w", err)
	}
	body, err := e.Body.Encode()
	if err != nil {
		return err
	}
	m := manifest{Format: packFormatCharged, Entry: e.Index, Body: body}
	for _, f := range files {
		m.Exports = append(m.Exports, f.export)
	}
	if p.prices != nil {
		m.Format = packFormatPrices
		if m.Approvals, err = p.prices.write(temp, e.Body.LogSize); err != nil {
			return err
		}
	}
	text, err := json.MarshalIndent(m, "", "  ")
	if err := cmp.Or(err, os.WriteFile(filepath.Join(temp, manifestFile), text, 0o600), os.Mkdir(filepath.Join(temp, providerDir), 0o700)); err != nil {
		return err
	}
	copies := map[string]File{findingsFile: {Name: findings, digest: e.Body.Findings}}
	for _, f := range files {
		name := filepath.Join(providerDir, filepath.Base(f.Name))
		if _, taken := copies[name]; taken || isClutter(filepath.Base(name)) {
			name = filepath.Join(providerDir, f.SHA256[:16]+"-"+filepath.Base(f.Name))
		}
		copies[name] = f
	}
	for name, f := range copies {
		w, err := os.Create(filepath.Join(temp, name))
		if err != nil {
			return err
		}
		digest, err := copyFile(w, f.Name)
		if err := cmp.Or(err, w.Close()); err != nil {
			return err
		}
		if digest != f.digest {
			return fileError("%s changed after it was compared", f.Name)
		}
	}
	return os.Rename(temp, out)
}

// IsPack reports whether a directory is meant to be a pack.
func IsPack(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, manifestFile))
	return err == nil
}

// The steps that verification adds to those of the completeness file.
const (
	stepInputs = "inputs"
	stepRecord = "record"
	stepMatch  = "match"
)

// VerifyPack repeats a pack's match without a network. If the pack is invalid, the error is a
// *verify.Failure and the result holds the report.
func VerifyPack(ctx context.Context, dir string, t *verify.Trust, o evidence.Options) (evidence.Result, error) {
	defer limitHeap()()
	v := &packVerifier{dir: dir, trust: t, options: o.Options}
	v.report = &verify.Report{Steps: []verify.Step{}, NotProved: []string{}, Keys: []verify.KeyUse{}}
	step, err := v.verify(ctx)
	if ctx.Err() != nil {
		return evidence.Result{}, ctx.Err()
	}
	r := v.report
	if r.Kind, r.Period = "reconciliation", nil; err == nil {
		return evidence.Result{Report: r}, nil
	}
	f, ok := errors.AsType[*verify.Failure](err)
	if !ok {
		f = &verify.Failure{
			Step: step, Class: verify.ClassDamaged, ExitCode: verify.ExitMalformed, Detail: err.Error(), Err: err,
			Advice: "do not rely on this copy; ask for the original directory in a ZIP archive, because saving a file in a spreadsheet changes it",
		}
		if verify.IsNewerFormat(f) {
			f.MarkNewer()
		}
		r.Steps = append(r.Steps, verify.Step{Name: step, Detail: f.Detail})
	}
	r.OK, r.Failure, r.Statement = false, f, []string{}
	return evidence.Result{Report: r}, f
}

type packVerifier struct {
	dir     string
	trust   *verify.Trust
	options verify.Options
	report  *verify.Report
}

// verify returns the step that failed.
func (v *packVerifier) verify(ctx context.Context) (step string, _ error) {
	index, stated, p, err := v.readInputs(ctx)
	if err != nil {
		return stepInputs, err
	}
	// The caller's period is that of the reconciliation, which is shorter than that of the log.
	o := v.options
	if from, to := o.Expect.From, o.Expect.To; from != nil && !from.Equal(utc(stated.From)) || to != nil && !to.Equal(utc(stated.To)) {
		return verify.StepAsked, fmt.Errorf("the pack is about %s", span{stated.From, stated.To})
	}
	o.Expect.From, o.Expect.To = nil, nil
	log, err := os.Open(filepath.Join(v.dir, logFile))
	if err != nil {
		return stepInputs, err
	}
	defer log.Close()
	header, err := verify.ReadCompletenessHeader(bufio.NewReader(io.NewSectionReader(log, 0, 1<<20)))
	if err != nil {
		return stepInputs, fmt.Errorf("%s: %w", logFile, err)
	}
	var entry *Entry
	var approvals approvalCheck
	events := func(visit func(*verify.Leaf, []byte) (bool, error)) (err error) {
		o.Visit = func(leaf *verify.Leaf, _, payload []byte) (err error) {
			if err := approvals.add(leaf, payload); err != nil {
				return err
			}
			if leaf.Index == index && leaf.Kind == kind.CallReconcile && leaf.Outcome.Code.Accepted() {
				entry, err = decodeEntry(leaf, payload)
				return err
			}
			_, err = visit(leaf, payload)
			return cmp.Or(err, ctx.Err())
		}
		r, err := verify.VerifyCompleteness(bufio.NewReaderSize(log, 1<<16), v.trust, o)
		v.report = cmp.Or(r, v.report)
		return err
	}
	repeated := *stated
	m, err := p.compare(ctx, events, &repeated, false, io.Discard)
	if stated.Skipped == 0 { // not recorded below feature level 6; conclude states the rows anyway
		repeated.Skipped = 0
	}
	switch {
	case err != nil:
		return stepMatch, err
	case entry == nil || !reflect.DeepEqual(entry.Body, stated):
		return stepRecord, fmt.Errorf("entry %d of the log is not the reconciliation that %s states", index, manifestFile)
	case header.From > max(0, stated.From-margin):
		return stepRecord, fmt.Errorf("%s starts too late to have every call of the period", logFile)
	case p.prices != nil && !approvals.agrees(p.prices, stated.LogSize):
		return stepRecord, fmt.Errorf("%s states other approvals of price books than the log has", manifestFile)
	case !reflect.DeepEqual(&repeated, stated):
		return stepMatch, fmt.Errorf("the ledger records %s, but the files and the log give other findings: %s", Summary(stated), Summary(&repeated))
	}
	v.conclude(entry, m)
	return "", nil
}

// readInputs checks every file but the log against the manifest.
func (v *packVerifier) readInputs(ctx context.Context) (index uint64, b *kind.ReconcileBody, _ *records, _ error) {
	var m manifest
	in, err := os.Open(filepath.Join(v.dir, manifestFile))
	if err != nil {
		return 0, nil, nil, err
	}
	defer in.Close()
	if err = json.NewDecoder(io.LimitReader(in, 16<<20)).Decode(&m); err == nil && !slices.Contains([]string{packFormatV1, packFormatCharged, packFormatPrices}, m.Format) {
		err = fmt.Errorf("%w: %q", verify.ErrNewerVersion, m.Format)
	}
	if err == nil {
		b, err = kind.DecodeReconcileBody(m.Body)
	}
	if err != nil {
		return 0, nil, nil, fmt.Errorf("%s: %w", manifestFile, err)
	}
	names, err := os.ReadDir(v.dir)
	for _, e := range names {
		if e.Name() == pricesDir && m.Format == packFormatPrices {
			continue
		}
		if !isClutter(e.Name()) && !slices.Contains([]string{manifestFile, logFile, findingsFile, providerDir}, e.Name()) {
			err = fmt.Errorf("%s is not part of a pack; move it out of the directory", e.Name())
		}
	}
	if err != nil {
		return 0, nil, nil, err
	}
	files, _, err := listFiles([]string{filepath.Join(v.dir, providerDir)}, false)
	if err != nil {
		return 0, nil, nil, err
	}
	if !slices.Equal(recordedDigests(files), b.Digests) {
		if i := slices.IndexFunc(files, func(f File) bool { return !slices.Contains(b.Digests, f.digest) }); i >= 0 && b.Files <= kind.MaxReconciledDigests {
			return 0, nil, nil, fmt.Errorf("%s was changed or added: the ledger does not have its digest", files[i].Name)
		}
		return 0, nil, nil, fmt.Errorf("the %d files in %s are not the %d that were compared", len(files), providerDir, b.Files)
	}
	if digest, err := copyFile(io.Discard, filepath.Join(v.dir, findingsFile)); err != nil || digest != b.Findings {
		return 0, nil, nil, cmp.Or(err, fmt.Errorf("%s was changed", findingsFile))
	}
	for i := range min(len(files), len(m.Exports)) {
		files[i].export = m.Exports[i]
	}
	for i := range files {
		files[i].inPack = true
	}
	p, err := load(ctx, files, b.TimeZone, m.Format == packFormatV1)
	if err == nil && m.Format == packFormatPrices {
		p.prices, err = readPrices(v.dir, m.Approvals)
	}
	return m.Entry, b, p, err
}

func (v *packVerifier) conclude(e *Entry, m *match) {
	r, b := v.report, e.Body
	r.Steps = append(r.Steps,
		verify.Step{Name: stepRecord, OK: true, Detail: fmt.Sprintf("entry %d has the digests of the provider's files (%d)", e.Index, b.Files)},
		verify.Step{Name: stepMatch, OK: true, Detail: "repeating the match gives " + findingsFile})
	r.Statement = append(r.Statement,
		fmt.Sprintf("reconciliation of %s for the deployments %q: %s", span{b.From, b.To}, b.Deployments, Summary(b)),
		fmt.Sprintf("the provider's files are unchanged since %s recorded them at %s", e.Signer, utc(e.Time).Format(time.RFC3339)))
	for _, repriced := range m.Repriced {
		r.Statement = append(r.Statement, "calls with a later price: "+repriced.String())
	}
	r.NotProved = append(r.NotProved, "that the provider wrote these files, or that they were complete and unchanged when they were recorded: providers do not sign them, so compare them with your own download")
	for _, s := range m.Skipped {
		r.NotProved = append(r.NotProved, fmt.Sprintf("anything about the skipped rows of %q (%s): %d, %s", s.Service, s.Reason, s.Rows, s.Amount()))
	}
	for _, format := range m.Incomplete {
		r.NotProved = append(r.NotProved, "anything about the missing last page of the "+format+" report")
	}
	if b.Daily {
		r.NotProved = append(r.NotProved, "anything about a single call: the files have daily totals")
	}
	if n := m.Counts.OtherCalls; n > 0 {
		r.NotProved = append(r.NotProved, fmt.Sprintf("anything about the period's calls to other deployments: %d", n))
	}
}

// Summary states a result on one line.
func Summary(b *kind.ReconcileBody) string {
	text := fmt.Sprintf("%d matched, %d different, %d only at the provider, %d only in Creto", b.Matched, b.Different, b.OnlyProvider, b.OnlyCreto)
	if b.Skipped > 0 {
		text += fmt.Sprintf("; rows skipped: %d", b.Skipped)
	}
	return text
}
