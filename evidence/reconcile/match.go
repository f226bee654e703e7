// Package reconcile compares the model calls in a tenant's log with a provider's records.
//
// A result depends only on the files' contents, which of them are parts of one export, the log and
// the fields of the event that records it. An evidence pack repeats it offline, so a change to any
// result needs a new pack format.
package reconcile

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/csv"
	"fmt"
	"io"
	"maps"
	"runtime/debug"
	"slices"
	"time"

	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/evidence/reconcile/providerfile"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// records holds the contents of a provider's files.
type records struct {
	files     []File
	zone      *time.Location // nil if none was given
	providers map[string]bool
	// The earliest and the latest time that a line covers. last is 0 without lines.
	first, last int64
	rounding    []rounding // by file
	rows        uint64
	unread      skipTable   // the rows that no period compares
	replaced    [][2]*total // see totalTable.merge
	v1          bool        // follow the rules of packFormatV1
	keys        modelKeys
	kept        tally
	gaps        []modelcall.Gap // of the log; they change nothing that is recorded
	prices      *prices         // nil: calls keep the cost that was charged

	// At most one of these has entries.
	lines  lineTable
	totals totalTable
}

func (p *records) daily() bool { return len(p.totals) > 0 }

// limitHeap makes the collector run often until restore is called. The lines are most of the heap,
// and cheap to scan. By default, garbage would double their memory.
func limitHeap() (restore func()) {
	old := debug.SetGCPercent(25)
	return func() { debug.SetGCPercent(old) }
}

// load reads all files. zone is an IANA name or empty.
func load(ctx context.Context, files []File, zone string, v1 bool) (p *records, err error) {
	// The parts of an export are read in a row, and their totals add up like those of one file.
	files = slices.SortedStableFunc(slices.Values(files), func(a, b File) int { return cmp.Compare(a.export, b.export) })
	totals := totalTable{}
	p = &records{files: files, providers: map[string]bool{}, keys: modelKeys{}, totals: totalTable{}, unread: skipTable{}, v1: v1}
	p.kept.models = map[string]bool{}
	if zone != "" {
		if p.zone, err = time.LoadLocation(zone); err != nil || zone == "Local" {
			return nil, fileError("unknown time zone %q; use a name such as UTC or Europe/Berlin", zone)
		}
	}
	for i := range files {
		p.rounding = append(p.rounding, cent)
		err := files[i].read(ctx, p.zone, v1, func(format providerfile.Format, r *providerfile.Record) error {
			p.rows++
			files[i].rows++
			r.Service = cmp.Or(r.Service, format.Name)
			if r.Skip != "" && (r.Skip != providerfile.SkipModelCharge || v1) {
				p.unread.add(r.Skip, r.Service, 1, statementOf(r))
				return nil
			}
			if r.Start.Year() < 2000 || max(r.Start.Year(), r.End.Year()) > 2200 {
				return fileError("%s line %d: the time %s is not between 2000 and 2200", files[i].Name, r.Line, r.Start.Format(time.RFC3339))
			}
			if err := p.admit(format.PerCall, r, totals); err != nil {
				return fileError("%s line %d: %w", files[i].Name, r.Line, err)
			}
			if start := r.Start.UnixNano(); p.last == 0 || start < p.first {
				p.first = start
			}
			if r.Skip == "" {
				p.providers[format.Provider] = true
				p.rounding[i].include(r.Cost)
			}
			if format.PerCall {
				p.last = max(p.last, r.Start.UnixNano())
				return p.addLine(i, r)
			}
			p.last = max(p.last, r.End.UnixNano()-1)
			totals.add(i, r)
			return nil
		})
		if err != nil {
			return nil, err
		}
		f := files[i]
		if f.rows < f.manifestRows {
			return nil, fileError("%s has %d rows, but its manifest states %d; download it again, or leave out the manifest", f.Name, f.rows, f.manifestRows)
		}
		if f.export == 0 || i+1 == len(files) || files[i+1].export != f.export {
			p.replaced = append(p.replaced, p.totals.merge(totals, p.unread)...)
			clear(totals)
		}
		if p.daily() && p.lines.size > 0 {
			return nil, fileError("%s cannot be compared together with the other files: reconcile single calls and daily totals separately", files[i].Name)
		}
	}
	return p, nil
}

// day returns the bounds of the day that contains a time, in the files' time zone.
func (p *records) day(at int64) (start, end int64) {
	t := time.Unix(0, at).UTC()
	if p.zone != nil {
		t = t.In(p.zone)
	}
	midnight := time.Date(t.Year(), t.Month(), t.Day(), 0, 0, 0, 0, t.Location())
	return midnight.UnixNano(), midnight.AddDate(0, 0, 1).UnixNano()
}

// deployment is what a match saw of one deployment's calls in the period.
type deployment struct {
	provider string
	local    bool
	listed   bool // the files have one of its calls, or one of its models
}

// match is one comparison.
type match struct {
	*records
	report
	body *kind.ReconcileBody
	// all compares the calls of every deployment, in place of those of body.
	all   bool
	seen  map[string]*deployment
	open  map[uint64]*openCall // the period's open calls
	found map[string]bool      // the keys of the models that have a call with a line

	skipped skipTable
	// Whether the files have a call of a deployment's model, and whether they lack a settled one.
	logged, lacking map[servedModel]bool
}

// compare matches the calls of b's period with the records, and writes the findings to w as CSV.
// It sets the counts and the digest in b.
func (p *records) compare(ctx context.Context, events source, b *kind.ReconcileBody, all bool, w io.Writer) (*match, error) {
	sum := sha256.New()
	m := &match{records: p, body: b, all: all, seen: map[string]*deployment{}, open: map[uint64]*openCall{}, found: map[string]bool{}}
	m.Result = Result{From: utc(b.From), To: utc(b.To), Daily: p.daily(), Files: p.files, Rows: Rows{Total: p.rows}}
	m.skipped, m.Incomplete = maps.Clone(p.unread), incompleteReports(p.files)
	m.logged, m.lacking = map[servedModel]bool{}, map[servedModel]bool{}
	m.Gaps = newGaps(p.gaps)
	m.csv = csv.NewWriter(io.MultiWriter(w, sum))
	err := m.csv.Write(findingColumns)
	if err == nil && p.daily() {
		err = m.byDay(events)
	} else if err == nil {
		err = m.byCall(ctx, events)
	}
	if err != nil {
		return nil, err
	}
	m.countSkipped()
	if err := m.finish(); err != nil {
		return nil, fmt.Errorf("write the differences: %w", err)
	}
	b.Skipped = m.Rows.Skipped
	b.Daily, b.Matched, b.Findings = m.Daily, m.Matched, nhi.Digest(sum.Sum(nil))
	b.Different, b.OnlyProvider, b.OnlyCreto = m.Counts.Different, m.Counts.OnlyProvider, m.Counts.OnlyCreto
	return m, nil
}

func (m *match) inPeriod(at int64) bool { return at >= m.body.From && at < m.body.To }

func (m *match) compares(c *call) bool {
	return m.all || slices.Contains(m.body.Deployments, c.reservation.Deployment)
}

// see notes a call of the period.
func (m *match) see(c *call, listed bool) {
	r := c.reservation
	if m.seen[r.Deployment] == nil {
		m.seen[r.Deployment] = &deployment{provider: r.Provider, local: r.Local}
	}
	m.seen[r.Deployment].listed = m.seen[r.Deployment].listed || listed
}

func utc(ns int64) time.Time { return time.Unix(0, ns).UTC() }
