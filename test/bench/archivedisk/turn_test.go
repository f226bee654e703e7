package archivedisk

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	approval "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/origin"
)

var turnTime = flag.Duration("turns", 30*time.Minute, "time on the test clock for which BenchmarkTurn makes turns")

const (
	turnAgents     = 90
	turnsPerSecond = 9
	// gatewayBatches is how often in a second the gateways of three nodes sign, with admission: ahead.
	gatewayBatches = 3

	argumentDays = 90
)

// BenchmarkTurn follows the turns of Claude Code through the stages of eviction.
func BenchmarkTurn(b *testing.B) {
	for b.Loop() {
		w := newWorld(b, load{name: "turn"}, turnAgents)
		w.keepLocal = 30 * day
		periods := []ledger.ClassDays{{Class: ledger.RetainArguments, Days: argumentDays}}
		w.Accepted(w.Submit(w.Event(w.Authority, ledger.KindRetentionSet, &ledger.RetentionBody{Classes: periods}))...)
		w.startDay()
		empty := w.sample()
		turns := float64(w.makeTurns(*turnTime))
		b.ReportMetric(0, "ns/op")
		b.ReportMetric(float64(w.signatures)/turns, "signatures/turn")
		report := func(stage string) sample {
			s := w.sample()
			b.ReportMetric(float64(s.node-empty.node)/turns, "B/turn-"+stage)
			b.Logf("%s: %s", stage, growthByTable(empty, s, turns))
			return s
		}
		report("new")
		var state []byte
		for _, stage := range []struct {
			name string
			wait time.Duration
		}{{"day-3", 3 * day}, {"day-31", 28 * day}, {"day-92", 61 * day}} {
			w.Advance(stage.wait)
			w.maintain()
			must(w.Log.Reclaim(b.Context()))
			s := report(stage.name)
			b.ReportMetric(float64(s.archive)/turns, "B/turn-archive")
			began := time.Now()
			written := w.Backup()
			b.ReportMetric(float64(len(written))/turns, "B/turn-backup-"+stage.name)
			if state == nil { // the later ones are too small to time
				state = written
				b.ReportMetric(float64(len(state))/1e6/time.Since(began).Seconds(), "MB/s-backup")
			}
		}
		w.timeRestore(b, state)
	}
}

// timeRestore reports how fast a backup is verified and loaded into a new store.
func (w *world) timeRestore(b *testing.B, state []byte) {
	config := w.Config
	config.Dir = filepath.Join(b.TempDir(), "state")
	began := time.Now()
	must(backup.Restore(config, bytes.NewReader(state), nil))
	b.ReportMetric(float64(len(state))/1e6/time.Since(began).Seconds(), "MB/s-restore")
}

// turn is an agent's model call and the tool call that it proposes.
type turn struct {
	agent       *agent
	reservation ledger.EventResult
	toolCall    nhi.Digest
}

// makeTurns has the gateways' batches settle earlier calls and reserve the next ones. The hook's
// request and report each have a signature of their own.
func (w *world) makeTurns(duration time.Duration) (turns int) {
	const perBatch = turnsPerSecond / gatewayBatches
	gap := time.Second / turnsPerSecond
	w.nextTick = w.Now
	var ended []turn
	for start := w.Now; w.Now < start+int64(duration); {
		batch := w.settlements(ended)
		ended = make([]turn, perBatch)
		for i := range ended {
			ended[i] = turn{agent: w.agents[(turns+i)%len(w.agents)], toolCall: w.digest()}
			batch = append(batch, w.reservation(ended[i].agent))
		}
		for i, r := range w.submit(batch, nil)[len(batch)-perBatch:] {
			t := &ended[i]
			t.reservation = r
			w.wait(start + int64(turns)*int64(gap))
			request, sealed := w.hookRequest(*t)
			opened := w.submit([]ledgertest.Signed{w.byNode(t.agent, request)}, []ledger.SealedAddenda{sealed})[0]
			w.wait(w.Now + int64(gap/2))
			w.submit([]ledgertest.Signed{w.byNode(t.agent, w.report(t.agent, opened))}, nil)
			turns++
		}
		if !w.keepEntries {
			w.Entries = nil
		}
	}
	w.submit(w.settlements(ended), nil)
	w.wait(w.Now + int64(time.Second+sealInterval))
	return turns
}

func (w *world) settlements(ended []turn) (batch []ledgertest.Signed) {
	for _, t := range ended {
		body := w.settlement(t.agent, t.reservation)
		body.ToolCalls = []nhi.Digest{t.toolCall}
		batch = append(batch, w.event(t.agent, kind.CallSettle, body))
	}
	return batch
}

// hookRequest returns an allowed call with its arguments and its origin.
func (w *world) hookRequest(t turn) (ledgertest.Signed, ledger.SealedAddenda) {
	from := origin.Origin{Client: "claude-code", Version: "2.1.0", Directory: "/home/ada/src/shop", Project: "/home/ada/src/shop", Repository: "github.com/acme/shop", Branch: "main"}
	references, sealed := w.seal(must(json.Marshal(from.References())))
	return w.toolRequest(t.agent, "tool.Bash", func(b *approval.RequestBody, addenda *ledger.SealedAddenda) {
		b.Call, b.Memory = t.toolCall, references
		addenda.Sealed = append(addenda.Sealed, sealed)
	})
}

// byNode has the node sign an event for an agent's token.
func (w *world) byNode(a *agent, s ledgertest.Signed) ledgertest.Signed {
	s.By, s.Event.Gateway = w.Node, &nhi.Gateway{Token: a.token, Intent: w.digest()}
	return s
}

func growthByTable(before, after sample, calls float64) string {
	var parts []string
	for i, g := range tableGroups {
		parts = append(parts, fmt.Sprintf("%s %.0f", g.name, float64(after.tables[i]-before.tables[i])/calls))
	}
	return strings.Join(parts, ", ")
}
