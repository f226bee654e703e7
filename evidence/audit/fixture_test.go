package audit

import (
	"encoding/binary"
	"encoding/csv"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/ledger/verify/verifytest"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

type body = map[uint64]any

// fixture is a synthetic log. Its events are unsigned, which a completeness file cannot show.
type fixture struct {
	testing.TB
	ledger          *verifytest.Ledger
	tenant, other   *verifytest.Tenant
	owner, approver nhi.ID
	bot             nhi.ID
	link            nhi.LinkID
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newFixture starts a log in which owner delegates to bot through another agent.
func newFixture(t testing.TB) *fixture {
	l := must(verifytest.New("audit", 1))
	f := &fixture{TB: t, ledger: l, tenant: l.AddTenant(), other: l.AddTenant(), owner: l.NewID(), approver: l.NewID(), bot: l.NewID()}
	middle := l.NewID()
	for _, hop := range [][2]nhi.ID{{f.owner, middle}, {middle, f.bot}} {
		link := canon.MustMarshal(body{linkIssuer: hop[0], linkSubject: hop[1], linkParent: f.link})
		f.add("delegation.register", body{1: link}, by(hop[0]))
		f.link = registry.LinkIDOf(link)
	}
	return f
}

type edit = func(*verify.Leaf)

func by(id nhi.ID) edit { return func(l *verify.Leaf) { l.Agent, l.Link = id, nhi.LinkID{} } }

func refused(code verify.OutcomeCode) edit { return func(l *verify.Leaf) { l.Outcome.Code = code } }

func amount(meter string, n uint64) edit {
	return func(l *verify.Leaf) { l.Quantities = []verify.Quantity{{Meter: meter, N: n}} }
}

func seq(instance, n uint64) edit {
	return func(l *verify.Leaf) {
		binary.BigEndian.PutUint64(l.Seq.Instance[:], instance)
		l.Seq.N = n
	}
}

func system(l *verify.Leaf) {
	l.Cause, l.Assurance = &verify.Cause{Kind: verify.CauseTick}, verify.AssuranceSystem
}

// add appends an entry of bot and returns its index.
func (f *fixture) add(kind string, b body, edits ...edit) uint64 {
	f.ledger.Time += 1e9
	leaf := &verify.Leaf{
		V: 1, Cell: 1, Slot: f.tenant.Slot, Index: uint64(len(f.tenant.Leaves)), Time: f.ledger.Time,
		Kind: kind, Agent: f.bot, Link: f.link, Assurance: verify.AssuranceSelf,
	}
	for _, edit := range edits {
		edit(leaf)
	}
	payload := canon.MustMarshal(b)
	if leaf.Cause == nil {
		payload = must((&nhi.Event{V: 1, LedgerID: f.ledger.ID, Tenant: f.tenant.ID, ID: [16]byte{1}, Kind: kind, Agent: leaf.Agent, Link: leaf.Link, Seq: leaf.Seq, Body: payload}).Encode())
	}
	leaf.Payload = nhi.PayloadDigest(payload)
	f.tenant.Leaves = append(f.tenant.Leaves, &verifytest.Entry{Leaf: must(leaf.Encode()), Payload: payload})
	return leaf.Index
}

func (f *fixture) now() time.Time { return time.Unix(0, f.ledger.Time) }

func (f *fixture) request(resource string) uint64 {
	return f.add("approval.request", body{1: body{1: "pay", 2: resource, 3: []byte(`{"amount":5}`)}})
}

// breakGlass adds an emergency approval that a node signs for the approver.
func (f *fixture) breakGlass() (request, decision uint64) {
	request = f.request("invoice:9")
	decision = f.add("approval.decide", body{1: []body{{1: request}}, 2: 6, bodyActor: body{1: f.approver, 2: 5}}, by(nhi.ID{9}))
	f.add("system.approval.granted", body{1: request, 12: []uint64{decision}, 13: true}, system)
	return request, decision
}

// export seals the log and writes its completeness file.
func (f *fixture) export() string {
	check(f, f.ledger.Seal())
	path := filepath.Join(f.TempDir(), logFile)
	check(f, os.WriteFile(path, must(f.ledger.Completeness(f.tenant, 0, f.ledger.Time, 0, len(f.ledger.Epochs))), 0o600))
	return path
}

func (f *fixture) trust() *verify.Trust { return must(verify.ParseTrust(f.ledger.Trust())) }

// build builds a directory offline and requires that it verifies.
func (f *fixture) build(m Manifest) (string, *Summary) {
	f.Helper()
	dir := filepath.Join(f.TempDir(), "out")
	summary, err := (&Builder{Trust: f.trust(), Export: f.export()}).Build(f.Context(), m, dir)
	check(f, err)
	check(f, f.verify(dir))
	return dir, summary
}

func (f *fixture) verify(dir string) error {
	_, err := Verify(f.Context(), dir, f.trust(), evidence.Options{})
	return err
}

func packOfAll() Manifest { return Manifest{Type: TypePack, Frameworks: Frameworks()} }

func population(name string, kinds ...string) Manifest {
	return Manifest{Type: TypePopulation, Population: name, Kinds: kinds}
}

func readText(dir, name string) string { return string(must(os.ReadFile(filepath.Join(dir, name)))) }

// column returns one column of a CSV file.
func column(dir, name, heading string) (cells []string) {
	f := must(os.Open(filepath.Join(dir, name)))
	defer f.Close()
	rows := must(csv.NewReader(f).ReadAll())
	for i, h := range rows[0] {
		for _, r := range rows[1:] {
			if strings.TrimPrefix(h, byteOrderMark) == heading {
				cells = append(cells, r[i])
			}
		}
	}
	return cells
}
