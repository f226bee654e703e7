package audit

import (
	"context"
	_ "embed"
	"encoding/hex"
	"fmt"
	"html/template"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/creto-systems/creto/evidence"
)

// previewRows is the number of rows on a list's HTML page. Its CSV files have all rows.
const previewRows = 200

//go:embed pack.html
var packTemplate string

// A checkout with Windows line ends must produce the same pages.
var pages = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("pack").Funcs(template.FuncMap{"number": groupDigits, "base": path.Base}).
		Parse(strings.ReplaceAll(packTemplate, "\r\n", "\n")))
})

// statement is a list with its entries in this period.
type statement struct {
	list      *list
	table     *table
	Preview   []*row
	Uncertain bool // the list needs payloads, and some are missing
}

func (s *statement) Name() string        { return s.list.name }
func (s *statement) Title() string       { return s.list.title }
func (s *statement) Explanation() string { return s.list.explanation }
func (s *statement) Count() uint64       { return s.table.rows }
func (s *statement) Files() []string     { return s.table.files }
func (s *statement) Truncated() bool     { return s.table.rows > previewRows }

func (s *statement) add(r *row) {
	s.table.add(r.cells())
	if len(s.Preview) < previewRows {
		s.Preview = append(s.Preview, r)
	}
}

// pack is the data of the pages. Nothing in it may depend on the trust file or the current time.
type pack struct {
	Format, Tenant, LedgerID    string
	From, To, AsOf              string
	Test                        bool
	MissingPayloads             uint64
	DroppedSenders              uint64
	All                         *statement
	Exceptions                  []*statement
	Frameworks                  []*frameworkResult
	Activity                    *activity
	V1                          bool // the template keeps that format's text
	Restores                    []evidence.AuditRestore
	Incomplete                  bool
	Costs                       []evidence.AuditCost
	UnusedSpares, RefusedSpares uint64

	manifest   *Manifest
	out        output
	statements []*statement
	byName     map[string]*statement
}

type frameworkResult struct {
	*framework
	Results []*controlResult
}

type controlResult struct {
	control
	Evidence, Related []*statement
}

// The results of a control.
const (
	statusSupports   = "supports"
	statusNoEvidence = "none"
	statusOutside    = "outside"
)

func (c *controlResult) Status() string {
	switch {
	case len(c.Evidence) == 0:
		return statusOutside
	case slices.ContainsFunc(c.Evidence, func(s *statement) bool { return s.Count() > 0 }):
		return statusSupports
	}
	return statusNoEvidence
}

// Count returns the number of controls with a status.
func (f *frameworkResult) Count(status string) (n int) {
	for _, c := range f.Results {
		if c.Status() == status {
			n++
		}
	}
	return n
}

// use returns the statements of lists, and has the pack compute them.
func (p *pack) use(names ...string) (out []*statement) {
	for _, name := range names {
		l := p.manifest.list(name)
		if l == nil {
			continue
		}
		if p.byName[name] == nil {
			s := &statement{list: l, table: newTable(p.out, "entries/"+name, l.columns())}
			p.byName[name], p.statements = s, append(p.statements, s)
		}
		out = append(out, p.byName[name])
	}
	return out
}

func newPack(s *source, out output) *pack {
	m := s.manifest
	p := &pack{
		Format: m.Format, Tenant: s.header.Tenant.String(), LedgerID: hex.EncodeToString(s.header.LedgerID[:]),
		From: pageTime(m.From), To: pageTime(m.To), Activity: newActivity(), out: out, byName: map[string]*statement{},
		V1: m.v1(), manifest: m,
	}
	if m.From.UnixNano() == 0 {
		p.From = "the start of the log"
	}
	p.All = p.use("all")[0]
	for _, l := range lists {
		if l.explanation != "" {
			p.Exceptions = append(p.Exceptions, p.use(l.name)...)
		}
	}
	for _, f := range frameworks {
		if !slices.Contains(m.Frameworks, f.Name) {
			continue
		}
		result := &frameworkResult{framework: f}
		for _, c := range f.Controls {
			result.Results = append(result.Results, &controlResult{c, p.use(c.evidence...), p.use(c.related...)})
		}
		p.Frameworks = append(p.Frameworks, result)
	}
	return p
}

func pageTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }

// derivePack writes index.html, and a page and CSV files for each list that has entries.
func (s *source) derivePack(ctx context.Context, out output, summary *Summary) error {
	p := newPack(s, out)
	if err := p.collect(ctx, s); err != nil {
		return err
	}
	asOf, err := time.Parse(time.RFC3339Nano, s.report.AsOf)
	if err != nil {
		return err
	}
	p.AsOf, p.Test, p.MissingPayloads = pageTime(asOf), s.report.Test, s.missingPayloads
	summary.Costs, summary.UnusedSpares = p.Costs, p.UnusedSpares
	summary.Pack = &evidence.AuditPack{Exceptions: []evidence.AuditException{}}
	for _, f := range p.Frameworks {
		summary.Pack.Frameworks = append(summary.Pack.Frameworks, f.Name)
	}
	for _, st := range p.Exceptions {
		if st.Count() > 0 {
			summary.Pack.Exceptions = append(summary.Pack.Exceptions, evidence.AuditException{Name: st.Name(), Entries: st.Count()})
		}
	}
	for _, st := range p.statements {
		if st.Uncertain = st.list.needsBody && s.missingPayloads > 0; st.Count() == 0 {
			continue
		}
		page := struct {
			*pack
			List *statement
		}{p, st}
		if err := writePage(out, "entries/"+st.Name()+".html", "list", page); err != nil {
			return err
		}
	}
	return writePage(out, "index.html", "index", p)
}

// collect fills the statements from the log.
func (p *pack) collect(ctx context.Context, s *source) (err error) {
	defer func() {
		for _, st := range p.statements {
			st.table.close()
		}
	}()
	add := func(list string, r *row) {
		if st := p.byName[list]; st != nil {
			st.add(r)
		}
	}
	results := s.newRequests()
	first, err := s.followCalls(ctx, results.add)
	if err != nil {
		return err
	}
	emergencies := &breakGlass{openItems: openItems{list: listUnreviewed, emit: add}, v1: p.V1}
	unresolved := &calls{openItems{list: listUnresolved, emit: add}}
	senders := &sequences{emit: add, v1: p.V1}
	reapproved := &reapprovals{requests: results, emit: add}
	var steps earlySteps
	modelCalls := first.secondPass(func(*row) {})
	if !p.V1 {
		modelCalls.emit = func(r *row) { add(listCalls, r) }
	}
	err = s.scanAll(ctx, func(e *entry) {
		if !e.outside && e.accepted() && e.is("inference.resolve") {
			add(listResolved, modelCalls.resolution(e))
		}
		modelCalls.add(e)
		reapproved.add(e)
		if early := steps.match(e); e.outside {
			if !p.V1 {
				unresolved.addLater(e, modelCalls.to)
			}
			return
		} else if early {
			add(listEarlySteps, e.row().noted("chain %s moved to step %d after the failed delivery in entry %d",
				truncate(visible(e.body().at(4).text()), maxNameBytes), e.body().at(5).uint(), e.Cause.Index))
		}
		for _, st := range p.statements {
			switch {
			case st.list.match == nil || !st.list.match(e), st.list.name == listCalls && !p.V1:
			case st.list.approvedOnly && results.isAllowedResult(e), e.ofOwner() && slices.Contains(secondPersonLists, st.list.name):
			case st.list.name == listApprovals:
				st.add(results.row(e))
			default:
				st.add(e.row())
			}
		}
		emergencies.add(e)
		unresolved.add(e)
		senders.add(e)
		p.Activity.add(e)
	})
	emergencies.finish()
	unresolved.finish()
	senders.finish()
	modelCalls.flush()
	p.DroppedSenders, p.UnusedSpares, p.RefusedSpares = senders.dropped, modelCalls.unused, s.refusedSpares
	if !p.V1 {
		p.Costs = modelCalls.totals()
		for _, r := range s.restores {
			add(listRestores, r.exception())
			p.Restores, p.Incomplete = append(p.Restores, r.summary()), p.Incomplete || r.overlaps
		}
	}
	return err
}

func writePage(out output, name, page string, data any) error {
	f := out.create(name)
	defer f.Close()
	if err := pages().ExecuteTemplate(f, page, data); err != nil {
		return fmt.Errorf("render %s: %w", name, err)
	}
	return nil
}

func groupDigits(n uint64) string {
	s := strconv.FormatUint(n, 10)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
