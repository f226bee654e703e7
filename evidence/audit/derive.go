package audit

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/ledger/verify"
)

// Summary describes a directory.
type Summary = evidence.AuditSummary

// source has the inputs from which a directory's other files are derived.
type source struct {
	dir      *directory
	manifest *Manifest
	header   *verify.CompletenessHeader
	people   *people
	owners   *owners       // nil before format v3
	outside  []provedEntry // ascending
	trust    *verify.Trust
	options  evidence.Options

	release05 bool // derive the files as release 0.5 does

	// fetchEvidence is set while a sample is being built.
	fetchEvidence func(context.Context, *item) error

	// unknownKinds is set while a population is being built. Each must occur in the period.
	unknownKinds []string

	// Set by scan.
	report          *verify.Report
	entries         uint64
	missingPayloads uint64
	refusedSpares   uint64
	newerEntries    uint64 // that the format does not list
	restores        []*restore
	omitted         []evidence.AuditRow // because of release05
}

// load reads every input except the leaves.
func (s *source) load() error {
	err := s.dir.read(manifestFile, func(r io.Reader) error {
		data, err := io.ReadAll(io.LimitReader(r, maxManifestSize))
		if err == nil {
			s.manifest, err = parseManifest(data)
		}
		return err
	})
	if err != nil {
		return err
	}
	err = s.dir.read(logFile, func(r io.Reader) (err error) {
		s.header, err = verify.ReadCompletenessHeader(bufio.NewReader(r))
		return err
	})
	if err != nil {
		return err
	}
	if err := checkCoverage(s.header, s.manifest); err != nil {
		return err
	}
	s.people = newPeople()
	if s.dir.has(delegationsFile) {
		if err := s.dir.read(delegationsFile, s.people.readLinks); err != nil {
			return err
		}
	}
	if s.dir.has(namesFile) {
		return s.dir.read(namesFile, s.people.readNames)
	}
	return nil
}

// checkCoverage requires a tenant's export that contains the manifest's period.
func checkCoverage(h *verify.CompletenessHeader, m *Manifest) error {
	from, to := time.Unix(0, h.From), time.Unix(0, h.To)
	switch {
	case h.Tenant.IsZero():
		return errors.New("the export is of the system log; use a tenant's export")
	case m.From.Before(from) || m.To.After(to) || m.To.Before(m.From):
		return fmt.Errorf("the export covers %s to %s, which does not contain the period %s to %s",
			StartText(timeText(from)), timeText(to), StartText(timeText(m.From)), timeText(m.To))
	}
	return nil
}

func timeText(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

// StartText returns the start of a period, given in RFC 3339, as people should read it.
func StartText(from string) string {
	if from == timeText(time.Unix(0, 0)) {
		return "the start of the log"
	}
	return from
}

// scan verifies the log and visits the entries of the period. They are proved only if it succeeds.
func (s *source) scan(ctx context.Context, visit func(*entry)) error {
	return s.scanAll(ctx, func(e *entry) {
		if !e.outside {
			visit(e)
		}
	})
}

// scanAll is scan, but also visits the entries outside the period that the directory has.
func (s *source) scanAll(ctx context.Context, visit func(*entry)) error {
	f, err := s.dir.open(logFile)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	s.entries, s.missingPayloads, s.refusedSpares = 0, 0, 0
	s.omitted = nil
	s.newerEntries = 0
	from, to := s.manifest.From.UnixNano(), s.manifest.To.UnixNano()
	// The period is pinned to the header that load checked.
	start, end := time.Unix(0, s.header.From), time.Unix(0, s.header.To)
	o := s.options.Options
	o.Expect.From, o.Expect.To = &start, &end
	restores := s.newRestores()
	visitOutside := func(leaf *verify.Leaf, raw, payload []byte) {
		e := &entry{Leaf: leaf, raw: raw, payload: payload, people: s.people, owners: s.owners, v1: s.manifest.v1(), v4: s.manifest.Format == formatV4, release05: s.release05, outside: true}
		restores.add(e)
		visit(e)
	}
	o.VisitOutside = visitOutside
	o.Visit = func(leaf *verify.Leaf, raw, payload []byte) error {
		e := &entry{Leaf: leaf, raw: raw, payload: payload, people: s.people, owners: s.owners, v1: s.manifest.v1(), v4: s.manifest.Format == formatV4, release05: s.release05}
		if e.accepted() && e.is("delegation.register", "delegation.assign") {
			s.people.addLink(e.body().at(1).bytes())
		}
		if e.outside = leaf.Time < from || leaf.Time >= to; !e.outside {
			s.entries++
			if e.payloadMissing() {
				s.missingPayloads++
			} else if e.refusedSpare() {
				s.refusedSpares++
			}
			if !e.v4 && e.accepted() && isNewerKind(e.Kind) {
				s.newerEntries++
			}
			if e.unlisted() {
				s.noteOmitted(*e)
			}
		}
		restores.add(e)
		visit(e)
		return nil
	}
	later := s.outside
	for ; len(later) > 0 && later[0].leaf.Index < s.header.A; later = later[1:] {
		visitOutside(later[0].leaf, later[0].raw, later[0].payload)
	}
	in := &progressReader{ctx: ctx, r: f, total: uint64(info.Size()), progress: s.options.Progress}
	s.report, err = verify.VerifyCompleteness(bufio.NewReaderSize(in, 1<<16), s.trust, o)
	if ctx.Err() != nil { // an interrupted read says nothing about the file
		return ctx.Err()
	}
	for _, e := range later {
		visitOutside(e.leaf, e.raw, e.payload)
	}
	s.restores = restores.result()
	return err
}

// derive sends the derived files to out. The caller checks out.err.
func (s *source) derive(ctx context.Context, out output) (*Summary, error) {
	m := s.manifest
	summary := &Summary{Format: m.Format, Type: m.Type, Tenant: s.header.Tenant.String(), From: timeText(m.From), To: timeText(m.To)}
	err := s.readOutside(ctx)
	if err == nil && m.hasOwners() {
		s.owners, err = s.findOwners(ctx)
	}
	if err != nil {
		return nil, err
	}
	switch m.Type {
	case TypePopulation:
		err = s.derivePopulation(ctx, out, summary, func(*entry, *row) {})
	case TypeSample:
		err = s.deriveSample(ctx, out, summary)
	case TypePack:
		err = s.derivePack(ctx, out, summary)
	}
	summary.Entries, summary.MissingPayloads = s.entries, s.missingPayloads
	summary.Release05 = s.release05
	summary.NewerEntries = s.newerEntries
	summary.Omitted = s.omitted
	if m.Type == TypePack || m.Population == "refusals" {
		summary.RefusedSpares = s.refusedSpares
	}
	for _, r := range s.restores {
		summary.Restores = append(summary.Restores, r.summary())
	}
	return summary, err
}

type progressReader struct {
	ctx         context.Context
	r           io.Reader
	done, total uint64
	progress    evidence.Progress
}

func (p *progressReader) Read(b []byte) (int, error) {
	if err := p.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := p.r.Read(b)
	if p.done += uint64(n); p.progress != nil {
		p.progress(p.done, p.total)
	}
	return n, err
}
