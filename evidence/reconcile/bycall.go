package reconcile

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/evidence/reconcile/providerfile"
	"github.com/creto-systems/creto/meter/kind"
)

// line is a provider's record of one call. It has no pointers and no text, so that a million of
// them take little memory. The text of a line without a call is read again.
type line struct {
	cost                                            int64
	input, output, cacheRead, cacheWrite, cacheHour uint32
	second                                          uint32 // since 2000
	file, number                                    uint32
	shape                                           uint32 // index in lineTable.shapes
	conflict                                        bool   // another line has the same ID and other figures
	claimed                                         bool   // in the current match
}

// shape is the part of a line that many lines share.
type shape struct {
	columns
	model  string
	failed bool
}

type lineKey [12]byte

const (
	chunkSize = 1 << 12
	year2000  = 946684800
)

type lineTable struct {
	size    uint32
	chunks  []*[chunkSize]line
	byKey   map[lineKey]uint32
	byCall  map[uint64]uint32 // by the call ID in the request's metadata
	shapes  []shape
	byShape map[shape]uint32
}

func (t *lineTable) at(i uint32) *line { return &t.chunks[i/chunkSize][i%chunkSize] }

func hashKey(text string) lineKey {
	sum := sha256.Sum256([]byte(text))
	return lineKey(sum[:])
}

func keyOf(r *providerfile.Record) lineKey {
	if r.RequestID != "" {
		return hashKey(r.RequestID)
	}
	anywhere := *r
	anywhere.Line = 0
	return hashKey(fmt.Sprintf("\x00%v", anywhere))
}

func (p *records) addLine(file int, r *providerfile.Record) error {
	t := &p.lines
	if t.byKey == nil {
		t.byKey, t.byCall, t.byShape = map[lineKey]uint32{}, map[uint64]uint32{}, map[shape]uint32{}
	}
	if n := max(r.Input, r.Output, r.CacheRead, r.CacheWrite, r.CacheWriteHour); n > math.MaxUint32 {
		return fileError("%s line %d: %d tokens are too many for one call; is this a file of totals?", p.files[file].Name, r.Line, n)
	}
	s := shape{statementOf(r).columns, r.Model, r.Failed}
	if _, ok := t.byShape[s]; !ok {
		s.model, s.currency = strings.Clone(s.model), strings.Clone(s.currency)
		t.byShape[s], t.shapes = uint32(len(t.shapes)), append(t.shapes, s)
	}
	l := line{
		cost: r.Cost, input: uint32(r.Input), output: uint32(r.Output), cacheRead: uint32(r.CacheRead), cacheWrite: uint32(r.CacheWrite), cacheHour: uint32(r.CacheWriteHour),
		second: uint32(min(r.Start.Unix()-year2000, math.MaxUint32)), file: uint32(file), number: uint32(r.Line), shape: t.byShape[s],
	}
	key := keyOf(r)
	if i, ok := t.byKey[key]; ok {
		first := t.at(i)
		a, b := t.statement(first), t.statement(&l)
		// Compare only the figures that both lines have.
		b.tokens, b.cache, b.priced = a.tokens && b.tokens, a.cache && b.cache, a.priced && b.priced
		first.conflict = first.conflict || len(b.differences(a.usage, a.usage, a.currency, 1)) > 0
		if !a.tokens && r.HasTokens { // an earlier part of a stream has no usage
			l.conflict = first.conflict
			*first = l
		}
		p.unread.add(skipRepeated, r.Service, 1, statementOf(r))
		return nil
	}
	if t.size%chunkSize == 0 {
		t.chunks = append(t.chunks, new([chunkSize]line))
	}
	if id, err := strconv.ParseUint(r.CallID, 10, 64); err == nil && !r.Failed {
		if _, ok := t.byCall[id]; !ok {
			t.byCall[id] = t.size
		}
	}
	*t.at(t.size), t.byKey[key] = l, t.size
	t.size++
	return nil
}

func (t *lineTable) statement(l *line) statement {
	return statement{usage{int64(l.input), int64(l.output), int64(l.cacheRead), int64(l.cacheWrite) + int64(l.cacheHour), l.cost}, t.shapes[l.shape].columns}
}

func (l *line) time() int64 { return (int64(l.second) + year2000) * int64(time.Second) }

// claim returns a call's line, or nil. A line belongs to at most one call.
func (t *lineTable) claim(c *call) *line {
	i, ok := t.byKey[hashKey(c.requestID)]
	if !c.probe && (!ok || t.at(i).claimed) {
		i, ok = t.byCall[c.id]
	}
	if !ok || t.at(i).claimed {
		return nil
	}
	t.at(i).claimed = true
	return t.at(i)
}

// openCall is a call that --resolve may settle.
type openCall struct {
	*call
	line *line // nil if the files lack the call
	// doubtful means that a line without a call may be about this one.
	doubtful bool
}

// modelHour is a model's key and an hour since 1970.
type modelHour struct {
	model string
	hour  int64
}

func (m *match) byCall(ctx context.Context, events source) error {
	t := &m.lines
	for i := range t.size {
		t.at(i).claimed = false
	}
	if err := m.followCorrected(events, m.matchCall); err != nil {
		return err
	}
	unclaimed := map[uint32]bool{} // by file
	for i := range t.size {
		switch l := t.at(i); {
		case l.claimed:
		case !m.inPeriod(l.time()):
			m.skipLine(skipOutside, l)
		case t.shapes[l.shape].failed && !l.conflict:
			m.skipLine(skipFailed, l)
			l.claimed = true
		default:
			unclaimed[l.file] = true
		}
	}
	unknown := map[modelHour]bool{}
	for i := range m.files {
		if !unclaimed[uint32(i)] {
			continue
		}
		err := m.files[i].read(ctx, m.zone, m.v1, func(_ providerfile.Format, r *providerfile.Record) error {
			if r.Skip != "" {
				return nil
			}
			if l := t.at(t.byKey[keyOf(r)]); !l.claimed && m.inPeriod(l.time()) {
				l.claimed, unknown[modelHour{m.keys.of(r.Model), l.time() / int64(time.Hour)}] = true, true
				m.Rows.Listed++
				m.add(onlyProvider, Finding{
					RequestID: strings.Clone(r.RequestID), Time: r.Start, Model: strings.Clone(r.Model), Caller: strings.Clone(r.Caller),
					Provider: statementOf(r).figures(), Line: r.Line, Gap: m.markGap(l.span(), statementOf(r)),
				}, &m.files[i])
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	for _, c := range m.open {
		// If no call of a model is in the files, they may use other IDs for it than the log.
		if c.line == nil && (c.requestID == "" || !m.found[m.keys.of(c.model())]) {
			for hour := c.start/int64(time.Hour) - 1; hour <= c.end/int64(time.Hour)+1; hour++ {
				c.doubtful = c.doubtful || unknown[modelHour{m.keys.of(c.model()), hour}]
			}
		}
	}
	return nil
}

func (m *match) skipLine(reason string, l *line) {
	m.skipped.add(reason, m.files[l.file].Format, 1, m.lines.statement(l))
}

// maxProbeTokens keeps a gateway from explaining a real call as a probe.
const maxProbeTokens = 1000

func (m *match) matchCall(c *call) {
	l := m.lines.claim(c)
	if c.probe {
		if l != nil {
			p := m.lines.statement(l)
			if l.claimed = p.prompt()+p.output <= maxProbeTokens; l.claimed {
				m.Counts.Probes++
				m.Rows.Matched++
			}
		}
		return
	}
	if !m.inPeriod(c.start) && (l == nil || !m.inPeriod(l.time())) {
		if l != nil {
			m.skipLine(skipOutside, l)
		}
		return
	}
	m.see(c, l != nil)
	if c.settlement == nil && (l != nil || m.compares(c)) {
		m.open[c.id] = &openCall{call: c, line: l}
	}
	var class string
	var notes []string
	switch {
	case l != nil:
		m.found[m.keys.of(c.model())] = true
		m.logged[m.servedModel(c)] = true
		if class, notes = different, m.callDifferences(c, l); len(notes) == 0 {
			m.Matched++
			m.Rows.Matched++
			return
		}
		m.Rows.Listed++
	case !c.expected():
		return
	case !m.compares(c):
		m.Counts.OtherCalls++
		return
	case c.end >= m.body.To && c.end > m.last:
		m.Counts.Crossing++
		return
	default:
		class = onlyCreto
		if c.settlement != nil {
			m.lacking[m.servedModel(c)] = true
		}
	}
	if c.charged != nil {
		notes = append(notes, "charged "+amountText(int64(c.charged.Cost), c.reservation.Currency)+" before its price was corrected")
	}
	f := Finding{RequestID: c.requestID, Call: c.id, Time: utc(c.start), Model: c.model(), Deployment: c.reservation.Deployment, Note: strings.Join(notes, ", ")}
	if s := c.settlement; s != nil {
		f.Creto = ledgerStatement(usageOf(s.Quantities, s.Cost), c.reservation.Currency).figures()
	} else {
		f.Note = "not settled"
	}
	var file *File
	if l != nil {
		f.Provider, f.Line, file = m.lines.statement(l).figures(), int(l.number), &m.files[l.file]
	}
	m.add(class, f, file)
}

func (m *match) callDifferences(c *call, l *line) []string {
	if c.settlement == nil {
		return []string{"not settled"}
	}
	shape, p, u := m.lines.shapes[l.shape], m.lines.statement(l), usageOf(c.settlement.Quantities, c.settlement.Cost)
	p.tokens = p.tokens || shape.failed
	notes := p.differences(u, u, c.reservation.Currency, m.rounding[l.file].limit())
	if !m.v1 && !p.tokens && !p.priced && u.prompt()+u.output > 0 {
		notes = append(notes, "not compared: the line has neither tokens nor a cost")
	}
	// An ARN of a customer's own profile does not name the model.
	named := shape.model != "" && !strings.Contains(shape.model, ":application-inference-profile/") && !strings.Contains(shape.model, ":provisioned-model/")
	same := func(model string) bool { return m.keys.of(model) == m.keys.of(shape.model) }
	if named && !slices.ContainsFunc([]string{c.model(), c.reservation.Model, c.settlement.Dims[kind.DimRequestedModel]}, same) {
		notes = append(notes, "the provider's model is "+shape.model)
	}
	if l.conflict {
		notes = append(notes, "the files list it twice with different figures")
	}
	return notes
}
