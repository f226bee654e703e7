package usageimport

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/table"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/meter/ingest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// MaxEvents is how many events one file can have. A Plan holds them in memory.
const MaxEvents = 1_000_000

// ErrUnknownSubject is wrapped by the error for an event that names no account or customer.
var ErrUnknownSubject = errors.New("is not an account ID, an account path or a team's name, and no customer has it")

// Options configure Prepare.
type Options struct {
	Format table.Format
	// Now is the caller's time. Events after both it and the cluster's time are refused.
	Now time.Time
	// Before, if not 0, skips the events at or after this Unix time in nanoseconds.
	Before int64
	// SkipUnknown skips the events of unknown subjects instead of refusing the file.
	SkipUnknown bool
	// AllowMissing accepts a file in which no event has a dimension or the amount of a meter.
	AllowMissing bool
}

// Plan is a checked file.
type Plan struct {
	Events     int // in the file
	Duplicates int // imported before, received live, or repeated in the file
	Skipped    int // by Options.Before and Options.SkipUnknown
	// Uncounted is how many events no meter counts. They are not imported, so that their IDs stay
	// free for a corrected file or meter.
	Uncounted int
	// Changed lists the lines of events that were imported before with another account, time,
	// amount or dimensions. They are not imported again.
	Changed     []int
	First, Last int64 // event times of the new events; 0 if there are none
	Warnings    []string

	name    string
	records []*record // the new events, in file order
	live    *liveMatcher
}

// New returns how many events are still to be imported.
func (p *Plan) New() int { return len(p.records) }

type subject struct {
	sort kind.Sort
	id   string
}

type record struct {
	line    int
	time    int64
	subject subject
	account nhi.ID
	body    []byte
	stored  []byte // the addendum, if the body omits properties
	done    bool   // not to be sent
	counted bool   // by at least one meter

	sourceless bool // a row without a source, which a live CloudEvent always has
}

// Prepare reads and checks a file of Lago events, CloudEvents or CSV rows. Errors call it name.
func Prepare(ctx context.Context, c *Cluster, name string, r io.Reader, o Options) (*Plan, error) {
	cfg, now, err := c.mapping(ctx)
	if err != nil {
		return nil, err
	}
	b := newBuilder(name, cfg, o, max(now, o.Now.UnixNano()))
	if err := b.read(r); err != nil {
		return nil, err
	}
	if err := b.resolve(ctx, c); err != nil {
		return nil, err
	}
	if err := c.eachImport(ctx, b.compare); err != nil {
		return nil, err
	}
	b.live = b.newLiveMatcher(c)
	if err := b.skipLive(ctx); err != nil {
		return nil, err
	}
	plan := b.finish()
	if err := b.coverage.check(name); err != nil && plan.New() > 0 && !o.AllowMissing {
		return nil, err
	}
	return plan, nil
}

type builder struct {
	Plan
	options  Options
	now      int64
	sources  map[string][]catalog.Definition
	mapper   *ingest.Mapper
	coverage *coverage
	byKey    map[nhi.Digest]*record
	warnings map[string][]int // lines by text

	quantities map[string]bool // that any event has
}

func newBuilder(name string, cfg ingest.Config, o Options, now int64) *builder {
	mapper := ingest.NewMapper(cfg)
	return &builder{
		Plan: Plan{name: name}, options: o, now: now, sources: cfg.Sources, mapper: mapper, coverage: newCoverage(mapper),
		byKey: make(map[nhi.Digest]*record), warnings: make(map[string][]int), quantities: make(map[string]bool),
	}
}

func (b *builder) read(r io.Reader) error {
	f := &file{name: b.name, format: b.options.Format, mapper: b.mapper, emit: b.add}
	if err := f.read(r); err != nil {
		return err
	}
	if b.Events == 0 {
		return f.errorf(0, "the file has no events")
	}
	b.Warnings = f.notes
	return nil
}

func (b *builder) add(line int, e *ingest.Event) error {
	switch b.Events++; {
	case b.Events > MaxEvents:
		return fmt.Errorf("the file has more than %d events; split it", MaxEvents)
	case e.Time == 0:
		return errors.New("the event has no time, so its period is unknown")
	case b.options.Before != 0 && e.Time >= b.options.Before:
		b.Skipped++
		return nil
	case e.Time > b.now:
		return fmt.Errorf("the event's time, %s, is in the future", time.Unix(0, e.Time).UTC().Format(time.RFC3339))
	case e.Subject == "":
		return errors.New("the event has no subject")
	case len(b.sources[e.Type]) == 0 && e.Type != "gen_ai": // a wrong guess could not be undone
		return fmt.Errorf("no meter reads event type %s; define the meter first", textfile.Quote(e.Type))
	}
	usage, err := b.mapper.Map(e)
	if err != nil {
		return err
	}
	counting := b.mapper.Counting(e, usage)
	if err := checkOperation(counting, usage.Dims["operation_type"]); err != nil {
		return err
	}
	body := kind.ImportBody{Time: e.Time, Quantities: make(map[string]uint64), Dims: usage.Dims}
	if _, err := hex.Decode(body.Key[:], []byte(e.Key())); err != nil {
		return err
	}
	for _, q := range usage.Quantities {
		body.Quantities[q.Meter], b.quantities[q.Meter] = q.N, true
	}
	r := &record{line: line, time: e.Time, subject: subject{e.SubjectSort(), e.Subject}, counted: len(counting) > 0 || len(b.sources[e.Type]) == 0}
	r.sourceless = e.Format == ingest.CloudEvents && e.Source == ""
	if r.body, err = body.Encode(); err != nil {
		return err
	}
	if usage.Dims[kind.DimOmitted] != "" {
		stored := ingest.Stored{Event: e}
		r.stored = stored.Encode()
		usage.Warnings = append(usage.Warnings, stored.Warnings...)
	}
	if first := b.byKey[body.Key]; first != nil {
		if first.subject != r.subject || !bytes.Equal(first.body, r.body) {
			return fmt.Errorf("ID %s belongs to a different event in line %d", textfile.Quote(e.ID), first.line)
		}
		b.Duplicates++
		return nil
	}
	b.coverage.add(e, usage, counting)
	if !r.counted {
		usage.Warnings = append(usage.Warnings, uncountedWarning(e.Type, b.sources[e.Type]))
	}
	for _, text := range usage.Warnings {
		b.warnings[text] = append(b.warnings[text], line)
	}
	b.byKey[body.Key], b.records = r, append(b.records, r)
	return nil
}

// checkOperation refuses an operation that a meter would take for "add", such as "Remove".
func checkOperation(counting []*catalog.Definition, operation string) error {
	if operation == "" || operation == "add" || operation == "remove" {
		return nil
	}
	for _, d := range counting {
		if d.Aggregation == kind.UniqueCount || d.Aggregation == kind.WeightedSum {
			return fmt.Errorf(`property "operation_type" is %s: meter %s needs "add" or "remove"`, textfile.Quote(operation), d.Name)
		}
	}
	return nil
}

// uncountedWarning says what the meters of an event type require.
func uncountedWarning(eventType string, meters []catalog.Definition) string {
	text := fmt.Sprintf("not imported: no meter counts this %s event", textfile.Quote(eventType))
	for _, d := range meters {
		var needs []string
		for _, f := range d.Filters {
			needs = append(needs, f.Dimension+"="+strings.Join(f.Values, "|"))
		}
		if d.Aggregation == kind.Count && d.Property != "" {
			needs = append(needs, "property "+d.Property)
		}
		if len(needs) > 0 {
			text += fmt.Sprintf("; meter %s needs %s", d.Name, strings.Join(needs, " and "))
		}
	}
	return text
}

// resolve finds the account of each event.
func (b *builder) resolve(ctx context.Context, c *Cluster) error {
	accounts := make(map[subject]nhi.ID)
	for _, r := range b.records {
		if _, known := accounts[r.subject]; !known {
			// A file with subjects to skip can have a former customer whose ID is a team's name.
			id, err := c.account(ctx, r.subject, !b.options.SkipUnknown)
			if err != nil {
				return fmt.Errorf("%s: line %d: look up %s: %w", b.name, r.line, textfile.Quote(r.subject.id), err)
			}
			accounts[r.subject] = id
		}
		if r.account = accounts[r.subject]; !r.account.IsZero() {
			continue
		}
		if !b.options.SkipUnknown {
			as := "customer"
			if r.subject.sort == kind.ExternalSubscription {
				as = "subscription"
			}
			return fmt.Errorf("%s: line %d: %s %w as an external %s ID", b.name, r.line, textfile.Quote(r.subject.id), ErrUnknownSubject, as)
		}
		r.done = true
		b.Skipped++
	}
	return nil
}

// compare marks the record that an earlier import already holds.
func (b *builder) compare(key nhi.Digest, imported *nhi.Event) {
	r := b.byKey[key]
	if r == nil || r.done {
		return
	}
	if r.done = true; imported.Account == r.account && sameImport(imported.Body, r.body) {
		b.Duplicates++
	} else {
		b.Changed = append(b.Changed, r.line)
	}
}

// sameImport reports whether two bodies can be of one event, whichever dimensions were declared.
func sameImport(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	x, errX := kind.DecodeImportBody(a)
	y, errY := kind.DecodeImportBody(b)
	return errX == nil && errY == nil && x.Time == y.Time && maps.Equal(x.Quantities, y.Quantities) && dimension.Agree(x.Dims, y.Dims)
}

func (b *builder) finish() *Plan {
	p := b.Plan
	for _, r := range p.records {
		if !r.done && !r.counted {
			r.done = true
			p.Uncounted++
		}
	}
	p.records = slices.DeleteFunc(p.records, func(r *record) bool { return r.done })
	for _, r := range p.records {
		if p.Last = max(p.Last, r.time); p.First == 0 || r.time < p.First {
			p.First = r.time
		}
	}
	slices.Sort(p.Changed)
	for _, text := range slices.Sorted(maps.Keys(b.warnings)) {
		lines := b.warnings[text]
		p.Warnings = append(p.Warnings, fmt.Sprintf("%s: line %d: %s (%d of the file's events)", p.name, lines[0], text, len(lines)))
	}
	return &p
}
