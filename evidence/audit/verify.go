package audit

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/ledger/verify"
)

// The steps that verification adds to those of the completeness file.
const (
	stepInputs   = "inputs"
	stepRestores = "restores"
	stepItems    = "items"
	stepFiles    = "files"
)

func failure(step string, class verify.FailureClass, code int, err error, advice string) *verify.Failure {
	return &verify.Failure{Step: step, Class: class, ExitCode: code, Detail: err.Error(), Advice: advice, Err: err}
}

const adviceOriginal = "do not rely on this copy; ask for the original directory in a ZIP archive, and work on copies, because saving a file in a spreadsheet changes it"

func mismatch(step string, err error) *verify.Failure {
	return failure(step, verify.ClassDamaged, verify.ExitMalformed, err, adviceOriginal)
}

// Verify verifies an audit directory without a network. If it is invalid, the error is a
// *verify.Failure and the result holds the report. Other errors come without a report.
func Verify(ctx context.Context, path string, t *verify.Trust, o evidence.Options) (evidence.Result, error) {
	dir, err := openDirectory(path)
	if err != nil {
		return evidence.Result{}, err
	}
	defer dir.root.Close()
	s := &source{dir: dir, trust: t, options: o}
	s.report = &verify.Report{AsOf: unknown, Steps: []verify.Step{}, NotProved: []string{}, Keys: []verify.KeyUse{}}
	summary, err := s.verify(ctx)
	r := s.report
	if r.Kind, r.Period = "audit-directory", nil; s.manifest != nil && s.header != nil {
		r.Kind = verify.FileKind("audit-" + s.manifest.Type)
	}
	if f, ok := errors.AsType[*verify.Failure](err); ok {
		// A newer release can derive other pages and files from what a newer cluster recorded.
		if f.Step == stepInputs && verify.IsNewerFormat(f) || f.Step == stepFiles && r.FromNewerCluster() {
			f.MarkNewer()
		}
		if r.Failure != f {
			r.Steps = append(r.Steps, verify.Step{Name: f.Step, Detail: f.Detail})
		}
		r.OK, r.Failure, r.Statement = false, f, []string{}
		return evidence.Result{Report: r}, f
	}
	if err != nil {
		return evidence.Result{}, err
	}
	conclude(r, summary)
	if c := s.manifest.Replay; c != nil {
		r.NotProved = append(r.NotProved, fmt.Sprintf("the replay's counts, which the pack's builder states (%s): repeat them with creto policy replay", c))
	}
	res := evidence.Result{Report: r, Audit: summary}
	if o.HashAll {
		res.Bytes, res.SHA256, err = dir.digest()
	}
	return res, err
}

func (s *source) verify(ctx context.Context) (*Summary, error) {
	if err := s.load(); err != nil {
		return nil, failure(stepInputs, verify.ClassMalformed, verify.ExitMalformed, err,
			"check that the directory is complete and unchanged; a newer format needs a newer release of creto")
	}
	m, want := s.manifest, s.options.Expect
	var other error
	switch {
	case want.From != nil && !want.From.Equal(m.From), want.To != nil && !want.To.Equal(m.To):
		other = fmt.Errorf("the directory is about %s to %s", StartText(timeText(m.From)), timeText(m.To))
	case s.options.Bodies != modelcall.Bodies{}:
		other = errors.New("the directory is not the evidence of a model call")
	}
	if other != nil {
		return nil, failure(verify.StepAsked, verify.ClassMismatch, verify.ExitInclusion, other, "check what you requested")
	}
	inputs := maps.Clone(s.dir.used)
	summary, err := s.compare(ctx)
	current := asMismatch(err)
	if current == nil {
		return summary, err
	}
	s.release05 = true
	s.dir.used = inputs
	summary, err = s.compare(ctx)
	old := asMismatch(err)
	if old == nil {
		return summary, err
	}
	if old.Detail != current.Detail {
		current.Detail += "; if release 0.5 wrote the directory, " + old.Detail
	}
	return nil, current
}

// asMismatch returns err if it says that a file is missing or differs from what the log yields.
func asMismatch(err error) *verify.Failure {
	if f, ok := errors.AsType[*verify.Failure](err); ok && f.Advice == adviceOriginal {
		return f
	}
	return nil
}

// compare derives the files, and compares them with those of the directory.
func (s *source) compare(ctx context.Context) (*Summary, error) {
	m := s.manifest
	files := &comparer{dir: s.dir}
	summary, err := s.derive(ctx, files)
	if err != nil {
		return nil, err
	}
	if !m.v1() {
		if err := s.checkKeyChanges(); err != nil {
			return nil, err
		}
	}
	if err := files.err(); err != nil {
		return nil, mismatch(stepFiles, err)
	}
	if err := s.dir.checkUnused(); errors.Is(err, errAdded) {
		return nil, failure(stepFiles, evidence.ClassExtraFile, verify.ExitMalformed, err, "move the file out of the directory and verify again")
	} else if err != nil {
		return nil, mismatch(stepFiles, err)
	}
	if sample := summary.Sample; sample != nil && !m.SelectOnly {
		s.report.Steps = append(s.report.Steps, verify.Step{Name: stepItems, OK: true,
			Detail: fmt.Sprintf("event proofs: %d; approval, call and sandbox files: %d", sample.Proofs, sample.Records)})
	}
	s.report.Steps = append(s.report.Steps, verify.Step{Name: stepFiles, OK: true,
		Detail: fmt.Sprintf("every page and CSV file (%d) matches the log, and no file was added", files.files)})
	return summary, nil
}

// conclude adds what the directory proves to the report of its completeness file.
func conclude(r *verify.Report, s *Summary) {
	proves := func(format string, args ...any) { r.Statement = append(r.Statement, fmt.Sprintf(format, args...)) }
	doesNotProve := func(format string, args ...any) { r.NotProved = append(r.NotProved, fmt.Sprintf(format, args...)) }
	// A period without a start has the time zero.
	zero := timeText(time.Unix(0, 0))
	for i := range r.Statement {
		r.Statement[i] = strings.ReplaceAll(r.Statement[i], zero, StartText(zero))
	}
	for i := range r.Steps {
		r.Steps[i].Detail = strings.ReplaceAll(r.Steps[i].Detail, zero, StartText(zero))
	}
	complete := "is complete"
	if s.Incomplete() {
		complete = "has every entry that survived the restore"
		for i, line := range r.Statement {
			if rest, ok := strings.CutPrefix(line, "complete: "); ok {
				r.Statement[i] = "not complete, because of a restore: " + strings.Replace(rest, " recorded from ", " still holds from ", 1)
			}
		}
		r.NotProved = slices.Insert(r.NotProved, 0, "that the period is complete: a restore may have lost entries")
	}
	if s.Release05 {
		complete += " by the lists of release 0.5"
		concludeRelease05(r, s)
	}
	concludeNewerKinds(r, s)
	for i, restore := range s.Restores {
		r.Statement = slices.Insert(r.Statement, i, restore.Type+": "+restore.Text)
	}
	if p := s.Population; p != nil {
		name := p.Name
		if len(p.Kinds) > 0 {
			name += " (only " + strings.Join(p.Kinds, ", ") + ")"
		}
		proves("population %s %s from %s to %s; rows: %d", name, complete, StartText(s.From), s.To, p.Rows)
		proves("population digest: %s", p.Digest)
		if p.Name == "decisions" {
			doesNotProve("refused votes: they are in the population refusals")
		}
		if p.UnknownAccountable > 0 {
			doesNotProve("who is accountable for %d of the rows: their delegation or payload is missing", p.UnknownAccountable)
		}
	}
	if sample := s.Sample; sample != nil {
		proves("sample: the seed %q and size %d select exactly these items: %d", sample.Seed, sample.Size, sample.Items)
		doesNotProve("who chose the seed, or when: check that the seed, size and population digest are the ones you recorded")
		if sample.Proofs < sample.Items {
			doesNotProve("the items' signatures: the sample has no evidence files")
		} else {
			r.NotProved = slices.DeleteFunc(r.NotProved, func(line string) bool { return strings.HasPrefix(line, "the signatures of the events") })
			doesNotProve("the signatures of the entries outside the sample")
		}
		if sample.MissingRecords > 0 {
			doesNotProve("the whole approval, call or sandbox of %d of the items: they have only an event proof", sample.MissingRecords)
		}
	}
	if p := s.Pack; p != nil {
		proves("pack: every figure for %s follows from the log from %s to %s", strings.Join(p.Frameworks, ", "), StartText(s.From), s.To)
		if s.Format == formatV1 && len(s.Restores) > 0 {
			proves("exceptions: %s; the pages omit the restore, so ask for a pack from a newer release", p.ExceptionText())
		} else {
			proves("exceptions: %s", p.ExceptionText())
		}
		doesNotProve("that any requirement is met: the pack only supports an assessment")
	}
	for _, cost := range s.Costs {
		proves("model calls: %s", cost.Text())
	}
	if s.UnusedSpares > 0 {
		proves("spare reservations that were returned unused and without a charge, and are not listed as calls: %d", s.UnusedSpares)
		doesNotProve("that no call used those spares: this is the gateway's statement")
	}
	if s.RefusedSpares > 0 {
		proves("spare reservations that were refused, and are not listed as refusals: %d", s.RefusedSpares)
	}
	if len(s.Costs) > 0 {
		doesNotProve("that a call shown as open or unresolved did not end after the period")
	}
	if s.MissingPayloads > 0 {
		doesNotProve("the details of %d of the entries: the export lacks their payloads", s.MissingPayloads)
	}
	doesNotProve("names, which are erasable and stored outside the log")
}

// digest returns the size of the verified files and the SHA-256 of their sorted sha256sum lines.
func (d *directory) digest() (size int64, sum string, err error) {
	all := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(d.used)) {
		err := d.read(name, func(r io.Reader) error {
			one := sha256.New()
			n, err := io.Copy(one, r)
			size += n
			fmt.Fprintf(all, "%x  %s\n", one.Sum(nil), name)
			return err
		})
		if err != nil {
			return 0, "", err
		}
	}
	return size, hex.EncodeToString(all.Sum(nil)), nil
}
