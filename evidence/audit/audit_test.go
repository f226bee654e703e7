package audit

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

const hostileText = "<script>alert(1)</script>;=1+1\u202e"

// busyFixture has every type of exception except missing payloads.
func busyFixture(t testing.TB) *fixture {
	f := newFixture(t)
	check(t, f.ledger.AppendSystem(f.other, "system.other_tenant"))
	f.add("policy.publish", body{1: "permit (\n  principal, action, resource);"}, by(f.owner))
	request := f.request(hostileText)
	f.add("approval.vote", body{1: request, 2: 2}, by(f.approver))
	f.add("system.approval.denied", body{1: request}, system)
	request = f.request("invoice:2")
	f.add("approval.vote", body{1: request, 2: 1}, by(f.owner), refused(verify.OutcomeSelfApproval))
	votes := []uint64{f.add("approval.vote", body{1: request, 2: 1}, by(f.approver)), f.add("approval.vote", body{1: request, 2: 1}, by(nhi.ID{7}))}
	f.add("system.approval.granted", body{1: request, 12: votes}, system)
	f.add("approval.claim", body{1: request})
	f.add("system.approval.unknown", body{1: request}, system)
	request, _ = f.breakGlass()
	f.add("approval.review", body{1: request}, by(f.owner))
	f.breakGlass()

	for _, n := range []uint64{1, 3, 2, 6} {
		f.add("usage", body{}, amount("tokens", 10), seq(1, n))
	}
	f.add("usage.reverse", body{1: 2, 2: "typo"}, amount("tokens", 10), func(l *verify.Leaf) { l.Reverses = new(uint64(2)) })
	f.add("usage", body{}, amount("tokens", 1000), refused(verify.OutcomeQuotaExhausted))
	f.add("usage", body{}, amount("=cmd", 1), refused(verify.OutcomeAcceptedFlagged))
	f.add("usage", body{}, refused(verify.OutcomeUnauthorized), func(l *verify.Leaf) { l.Agent = nhi.ID{8} })

	reserve := func() uint64 { return f.add("inference.reserve", body{4: "large", 9: "USD", 10: 1_500_000_000}) }
	f.add("inference.settle", body{1: reserve(), 4: 7}, amount("cost_usd", 7))
	f.add("inference.settle", body{1: reserve(), 8: true})
	call := reserve()
	f.add("inference.settle", body{1: call, 8: true})
	f.add("system.inference.resolved", body{1: call}, system)
	reserve()

	sandbox := f.add("sandbox.create", body{1: "python", 7: "policy"})
	f.add("sandbox.bind", body{1: sandbox})
	f.add("sandbox.sample", body{1: sandbox, 5: []body{{1: "egress.connect", 2: "a.test", 3: 443, 6: "allowed"}}})
	f.add("sandbox.sample", body{1: sandbox, 5: []body{{1: "egress.connect", 2: "b.test", 3: 443, 6: "denied"}}})
	f.add("system.sandbox.gap", body{1: sandbox, 3: 2}, system)

	f.add("admin.erase.subject", body{1: f.approver}, by(f.owner))
	f.add("admin.erase.subject", body{1: f.bot}, by(f.owner), refused(verify.OutcomeFrozen))
	f.add("system.pruned", body{1: 1, 4: 3}, system)
	f.add("system.void", body{1: 4}, system)
	f.add("system.conflict", body{}, system, func(l *verify.Leaf) { l.Quality.Code = verify.QualityStale })
	return f
}

func equal(t *testing.T, what string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func wantFailure(t *testing.T, err error, code int, detail string) {
	t.Helper()
	if f, ok := errors.AsType[*verify.Failure](err); !ok || f.ExitCode != code || !strings.Contains(f.Detail, detail) {
		t.Errorf("got %v, want exit code %d and %q", err, code, detail)
	}
}

func TestPopulations(t *testing.T) {
	f := busyFixture(t)
	for name, rows := range map[string]uint64{
		"all": uint64(len(f.tenant.Leaves)), "approvals": 4, "decisions": 5, "usage": 7, "refusals": 4,
		"access-changes": 2, "config-changes": 1, "model-calls": 4, "sandboxes": 1,
	} {
		dir, s := f.build(population(name))
		hashes := column(dir, "population.csv", "leaf_hash")
		digest := fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(hashes, "\n")+"\n")))
		if p := s.Population; p.Rows != rows || len(hashes) != int(rows) || p.Digest != digest {
			t.Errorf("%s: got %+v and %d lines, want %d rows and digest %s", name, p, len(hashes), rows, digest)
		}
	}

	dir, _ := f.build(population("usage", "usage*"))
	equal(t, "amounts", column(dir, "population.csv", "amounts")[3:], "tokens=10", "tokens=-10", "'=cmd=1")
	dir, _ = f.build(population("approvals"))
	equal(t, "details", column(dir, "population.csv", "details")[:1], `action: pay <script>alert(1)</script>;'=1+1\u202e {"amount":5}`)
	equal(t, "root of the chain", column(dir, "population.csv", "accountable")[:1], f.owner.String())
	dir, _ = f.build(population("all", "approval.decide"))
	equal(t, "person behind a node", column(dir, "population.csv", "accountable"), f.approver.String(), f.approver.String())
	dir, _ = f.build(population("refusals", "usage"))
	equal(t, "another agent's delegation", column(dir, "population.csv", "accountable"), f.owner.String(), unknown)
}

func TestPeriodInsideAnExport(t *testing.T) {
	f := newFixture(t)
	var times []time.Time
	for range 4 {
		f.request("invoice")
		times = append(times, time.Unix(0, f.ledger.Time))
	}
	m := population("all")
	m.From, m.To = times[1], times[3]
	dir, _ := f.build(m)
	equal(t, "indexes", column(dir, "population.csv", "index"), "3", "4")
	equal(t, "delegation from before the period", column(dir, "population.csv", "accountable"), f.owner.String(), f.owner.String())

	_, err := Verify(t.Context(), dir, f.trust(), evidence.Options{Options: verify.Options{Expect: verify.Expect{From: &times[0]}}})
	wantFailure(t, err, verify.ExitInclusion, "the directory is about")
	_, err = Verify(t.Context(), dir, f.trust(), evidence.Options{Options: verify.Options{Expect: verify.Expect{Tenant: &f.other.ID}}})
	wantFailure(t, err, verify.ExitInclusion, "the file is about")

	m.From, m.To = times[0].Add(1), times[1]
	if dir, s := f.build(m); s.Population.Rows != 0 || readText(dir, "population.csv") != "\xef\xbb\xbf"+strings.Join(columns, ",")+"\n" {
		t.Errorf("an empty period has %d rows", s.Population.Rows)
	}
}

func TestFailedBuildLeavesNothing(t *testing.T) {
	f := newFixture(t)
	b := &Builder{Trust: f.trust(), Export: f.export()}
	parent := t.TempDir()
	late := population("all")
	late.To = time.Unix(0, f.ledger.Time+1)
	if _, err := b.Build(t.Context(), late, filepath.Join(parent, "out")); err == nil || !strings.Contains(err.Error(), "does not contain the period") {
		t.Errorf("a period beyond the export: got %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := b.Build(ctx, packOfAll(), filepath.Join(parent, "out")); !errors.Is(err, context.Canceled) {
		t.Errorf("canceled: got %v", err)
	}
	b.Trust.LedgerID[0] ^= 1
	_, err := b.Build(t.Context(), packOfAll(), filepath.Join(parent, "out"))
	wantFailure(t, err, verify.ExitUntrusted, "")
	if left := must(os.ReadDir(parent)); len(left) > 0 {
		t.Errorf("left %v", left)
	}
}

func TestChangesFailVerification(t *testing.T) {
	f := busyFixture(t)
	rows, _ := f.build(population("approvals"))
	pack, _ := f.build(packOfAll())
	replace := func(old, new string) func(string) string {
		return func(s string) string { return strings.Replace(s, old, new, 1) }
	}
	lines := func(change func([]string) []string) func(string) string {
		return func(s string) string { return strings.Join(change(strings.SplitAfter(s, "\n")), "") }
	}
	for _, c := range []struct {
		name, dir, file string
		change          func(string) string // nil removes the file
		code            int
		detail          string
	}{
		{"dropped row", rows, "population.csv", lines(func(l []string) []string { return slices.Delete(l, 2, 3) }), 14, "population.csv, line 3"},
		{"dropped last row", rows, "population.csv", lines(func(l []string) []string { return l[:4] }), 14, "line 5"},
		{"added row", rows, "population.csv", lines(func(l []string) []string { return append(l, l[1]) }), 14, "line 6"},
		{"edited row", rows, "population.csv", replace("invoice:2", "invoice:3"), 14, "line 3"},
		{"added page", rows, "population-2.csv", func(string) string { return "x" }, 14, "population-2.csv was added"},
		{"added name", rows, namesFile, func(string) string { return fmt.Sprintf(`{"%s": "x"}`, f.bot) }, 14, "line 2"},
		{"other population", rows, manifestFile, replace("approvals", "usage"), 14, "line 1"},
		{"longer period", rows, manifestFile, replace(`"to": "2026`, `"to": "2027`), 14, "does not contain"},
		{"later format", rows, manifestFile, replace("/v4", "/v5"), 14, "this release reads creto-audit/v1 to creto-audit/v4"},
		{"edited log", rows, logFile, replace("invoice:2", "invoice:3"), 10, "does not match the digest"},
		{"edited page", pack, "index.html", replace("No evidence in this period", "Log supports this"), 14, "index.html, line"},
		{"edited list", pack, "entries/erasures.html", replace("accepted", "denied"), 14, "entries/erasures.html"},
		{"removed list", pack, "entries/break-glass-unreviewed.csv", nil, 14, "is missing"},
		{"removed log", pack, logFile, nil, 14, "is missing"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			check(t, os.CopyFS(dir, os.DirFS(c.dir)))
			check(t, os.WriteFile(filepath.Join(dir, ".DS_Store"), nil, 0o600))
			check(t, f.verify(dir))
			path := filepath.Join(dir, c.file)
			if old, _ := os.ReadFile(path); c.change == nil {
				check(t, os.Remove(path))
			} else {
				check(t, os.WriteFile(path, []byte(c.change(string(old))), 0o600))
			}
			wantFailure(t, f.verify(dir), c.code, c.detail)
		})
	}
}

func TestPack(t *testing.T) {
	f := busyFixture(t)
	dir, s := f.build(packOfAll())
	want := "break-glass-unreviewed (1), break-glass-reviewed (1), reviews (1), unknown-results (1), erasures (1), sequence-gaps (1), sandbox-gaps (1), " +
		"unresolved-calls (2), pruned (1), unknown-accountable (1), degraded-time (1), voided (1), reused-keys (1), flagged (1)"
	if got := s.Pack.ExceptionText(); got != want {
		t.Errorf("got exceptions %s, want %s", got, want)
	}
	equal(t, "who broke the glass", column(dir, "entries/break-glass-unreviewed.csv", "accountable"), f.approver.String())
	equal(t, "review", column(dir, "entries/break-glass-reviewed.csv", "details"),
		fmt.Sprintf("reviewed by %s in entry 16 | finding: not in the log and may be adverse, see `creto approval evidence 13` | "+
			`action: pay invoice:9 {"amount":5}`+" | granted in entry 15 | choice: break-glass | request: 13", f.owner))
	equal(t, "gap", column(dir, "entries/sequence-gaps.csv", "details"), "this sender's numbers 4 to 5 are missing")
	equal(t, "unresolved", column(dir, "entries/unresolved-calls.csv", "kind"), "inference.settle", "inference.reserve")
	equal(t, "blocked", column(dir, "entries/egress-blocked.csv", "details"), "sandbox: 36 | egress: egress.connect b.test 443 denied")
	equal(t, "two approvers", column(dir, "entries/multiple-approvals.csv", "index"), "10")
	equal(t, "overrides", column(dir, "entries/overrides.csv", "index"), "4")

	index := readText(dir, "index.html")
	for _, text := range []string{
		`Overriding the system</h3> <span class="status supports">`, `Stopping the system</h3> <span class="status none">No evidence`,
		`Examining activity</h3> <span class="status outside">`,
		`Daily review</h3> <span class="status outside">`, `<code>tokens</code></th><td class="number">30<`,
	} {
		if !strings.Contains(index, text) {
			t.Errorf("index.html lacks %s", text)
		}
	}
	if got := strings.Count(index, "What the log cannot show"); got != len(frameworks) {
		t.Errorf("%d frameworks state their limits, want %d", got, len(frameworks))
	}
	counts := regexp.MustCompile(`href="(entries/[a-z-]+)\.html"[^>]*>(\d+)<`).FindAllStringSubmatch(index, -1)
	for _, m := range counts {
		if got := fmt.Sprint(len(column(dir, m[1]+".csv", "index"))); got != m[2] {
			t.Errorf("%s: the page says %s, and the CSV has %s rows", m[1], m[2], got)
		}
	}
	if len(counts) < 50 {
		t.Errorf("only %d counts link to entries", len(counts))
	}

	forbidden := regexp.MustCompile(`(?i)complian|complies|<script|\bsrc=|https?:|\x{202e}|other_tenant|` + f.other.ID.String())
	check(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(name) != ".html" {
			return err
		}
		page := readText(dir, name)
		if found := forbidden.FindString(page); found != "" {
			t.Errorf("%s contains %q", name, found)
		}
		for _, m := range regexp.MustCompile(`href="([^"]*)"`).FindAllStringSubmatch(page, -1) {
			if id, local := strings.CutPrefix(m[1], "#"); local && strings.Contains(page, `id="`+id+`"`) {
				continue
			}
			if _, err := os.Stat(filepath.Join(dir, filepath.Dir(name), m[1])); err != nil {
				t.Errorf("%s: broken link %s", name, m[1])
			}
		}
		return nil
	}))
	if strings.Contains(strings.ToLower(packTemplate), "complian") {
		t.Error("a branch of the template claims compliance")
	}

	dir, _ = f.build(Manifest{Type: TypePack, Frameworks: []string{"hipaa"}})
	if index := readText(dir, "index.html"); strings.Contains(index, "SOX") || !strings.Contains(index, "164.312(b)") {
		t.Error("a pack for one framework has another")
	}
}

func TestEmptyPackSupportsNothing(t *testing.T) {
	m := packOfAll()
	m.To = time.Unix(1, 0)
	dir, s := newFixture(t).build(m)
	if index := readText(dir, "index.html"); s.Entries != 0 || strings.Contains(index, "Log supports this") || !strings.Contains(index, "recorded nothing") {
		t.Errorf("got %d entries and the page:\n%s", s.Entries, index)
	}
}

// Whoever builds a pack can remove payloads from the log. That must not hide an exception silently.
func TestMissingPayloadsAreReported(t *testing.T) {
	f := newFixture(t)
	_, decision := f.breakGlass()
	f.tenant.Leaves[decision].Payload, f.tenant.Leaves[decision+1].Payload = nil, nil
	dir, s := f.build(packOfAll())
	if got, want := s.Pack.ExceptionText(), "missing-payloads (2), unknown-accountable (1)"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if !strings.Contains(readText(dir, "index.html"), `without a review</b></th><td class="number">0 (uncertain)`) {
		t.Error("the break-glass count is not marked uncertain")
	}
	if _, s := f.build(population("decisions")); s.Population.Rows != 1 {
		t.Errorf("got %d decisions, want 1", s.Population.Rows)
	}
}

func TestSampleFollowsTheHashRule(t *testing.T) {
	f := busyFixture(t)
	from, _ := f.build(population("all"))
	for _, size := range []int{1, 7, 1000} {
		seed := fmt.Sprint("séed ", size)
		dir := filepath.Join(t.TempDir(), "sample")
		_, err := (&Builder{Trust: f.trust()}).Sample(t.Context(), from, size, seed, dir)
		check(t, cmp.Or(err, f.verify(dir)))
		want := column(from, "population.csv", "leaf_hash")
		key := func(hash string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(seed+":"+hash))) }
		slices.SortFunc(want, func(a, b string) int { return strings.Compare(key(a), key(b)) })
		equal(t, seed, column(dir, "sample.csv", "leaf_hash"), want[:min(size, len(want))]...)

		check(t, os.WriteFile(filepath.Join(dir, manifestFile), []byte(strings.Replace(readText(dir, manifestFile), "séed", "seed", 1)), 0o600))
		wantFailure(t, f.verify(dir), verify.ExitMalformed, "sample.csv")
	}
}

func TestSampleItemsAreVerified(t *testing.T) {
	f := newFixture(t)
	agent := must(f.ledger.NewAgent())
	for _, tenant := range []int{1, 1, 2, 2, 2} {
		log := f.ledger.Tenants[tenant]
		event := must(f.ledger.Event(log, agent, "approval.request", canon.MustMarshal(body{})))
		check(t, f.ledger.Append(log, agent, must(nhi.SignEvent(agent.Key, event)), nil, nil))
	}
	from, _ := f.build(population("approvals"))
	dir := filepath.Join(t.TempDir(), "sample")
	_, err := (&Builder{Trust: f.trust()}).Sample(t.Context(), from, 2, "seed", dir)
	check(t, err)
	write := func(name string, data []byte) { check(t, os.WriteFile(filepath.Join(dir, name), data, 0o600)) }
	write(manifestFile, []byte(strings.Replace(readText(dir, manifestFile), `"select_only": true`, `"select_only": false`, 1)))
	write("sample.csv", regexp.MustCompile(`(?m)^(\d,\w+,)(,[^,]+,(\d+),)`).ReplaceAll([]byte(readText(dir, "sample.csv")), []byte("${1}items/${3}.creto-proof${2}")))
	check(t, os.Mkdir(filepath.Join(dir, "items"), 0o700))
	proof := func(index int) *verify.EventProof { return must(f.ledger.EventProof(f.tenant, index)) }
	write("items/3.creto-proof", must(proof(3).Encode()))
	wantFailure(t, f.verify(dir), 14, "items/2.creto-proof is missing")

	write("items/2.creto-proof", must(proof(3).Encode()))
	wantFailure(t, f.verify(dir), 11, "items/2.creto-proof was replaced with the evidence of another entry")
	write("items/2.creto-proof", must(must(f.ledger.EventProof(f.other, 2)).Encode()))
	wantFailure(t, f.verify(dir), 11, "items/2.creto-proof")
	unsigned := proof(2)
	unsigned.Evidence, unsigned.Key = nil, nil
	write("items/2.creto-proof", must(unsigned.Encode()))
	wantFailure(t, f.verify(dir), 14, "lacks the event or its signature")

	write("items/2.creto-proof", must(proof(2).Encode()))
	res, err := Verify(t.Context(), dir, f.trust(), evidence.Options{})
	check(t, err)
	if s := res.Audit.Sample; s.Proofs != 2 || s.MissingRecords != 2 {
		t.Errorf("got %+v, want two proofs without approval files", s)
	}
	write("items/2.creto-approval", must(proof(2).Encode()))
	wantFailure(t, f.verify(dir), 14, "not of the type")
}

func TestSequenceGapsMatchAModel(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var got, want []uint64
		s := &sequences{emit: func(_ string, r *row) {
			var first, last uint64
			must(fmt.Sscanf(r.Details, "this sender's numbers %d to %d", &first, &last))
			for n := first; n <= last; n++ {
				got = append(got, n)
			}
		}}
		var sent []uint64
		for range 1 + random.IntN(40) {
			sent = append(sent, 1+random.Uint64N(30))
			s.add(&entry{Leaf: &verify.Leaf{Seq: nhi.Seq{N: sent[len(sent)-1]}}, built: new(row)})
		}
		s.finish()
		for n := slices.Min(sent); n < slices.Max(sent); n++ {
			if !slices.Contains(sent, n) {
				want = append(want, n)
			}
		}
		if !slices.Equal(got, want) || s.gaps != 0 {
			t.Fatalf("sent %v: got missing %v, want %v", sent, got, want)
		}
	}
}

func TestTrackersAreBoundedAndLoseNoException(t *testing.T) {
	reported := map[string]int{}
	count := func(list string, _ *row) { reported[list]++ }
	open, senders := &openItems{list: listUnresolved, emit: count}, &sequences{emit: count}
	r := new(row)
	send := func(instance, n uint64) {
		leaf := new(verify.Leaf)
		seq(instance, n)(leaf)
		senders.add(&entry{Leaf: leaf, built: r})
	}
	const n = maxOpen + 50
	for i := range uint64(n) {
		open.open(i, r)
		send(i, 1)
		send(i, 3)
	}
	if open.len() > maxOpen || senders.gaps > maxOpen {
		t.Errorf("holding %d items and %d gaps", open.len(), senders.gaps)
	}
	for i := range uint64(maxSenders) {
		send(n+i, 1)
	}
	open.finish()
	senders.finish()
	if reported[listUnresolved] != n || reported[listGaps] != n || senders.senders.len() != maxSenders || senders.dropped != n {
		t.Errorf("reported %v with %d senders and %d dropped, want %d of each", reported, senders.senders.len(), senders.dropped, n)
	}
}

func TestTableContinuesInMoreFiles(t *testing.T) {
	dir := t.TempDir()
	root := must(os.OpenRoot(dir))
	defer root.Close()
	rows := newTable(&writer{root: root}, "t", []string{"n"})
	rows.perFile = 2
	for _, cell := range []string{"=1", " @a", "a;-1", "a-1"} {
		rows.add([]string{cell})
	}
	rows.finish()
	equal(t, "files", rows.files, "t.csv", "t-2.csv")
	equal(t, "cells", append(column(dir, "t.csv", "n"), column(dir, "t-2.csv", "n")...), "'=1", "' @a", "a;'-1", "a-1")
}

var update = flag.Bool("update", false, "rewrite testdata/v4; never after the format is released")

// Released directories must keep verifying, so the derived bytes of a format never change.
func TestFormatsAreFrozen(t *testing.T) {
	if *update {
		f := busyFixture(t)
		historyFixture(f)
		addCalls(f)
		addKindsOfLevel8(f)
		f.tenant.Leaves[f.request("invoice:3")].Payload = nil
		check(t, os.WriteFile(filepath.Join("testdata/v4", logFile), must(os.ReadFile(f.export())), 0o644))
		check(t, os.WriteFile("testdata/v4/trust.txt", f.ledger.Trust(), 0o644))
	}
	checkFrozen(t, "testdata/v1", &Builder{format: formatV1}, "all")
	checkFrozen(t, "testdata/v2", &Builder{format: formatV2}, listCalls)
	checkFrozen(t, "testdata/v4", new(Builder), "config-changes")
}

func checkFrozen(t *testing.T, fixtures string, b *Builder, list string) {
	b.Trust = must(evidence.ReadTrust(filepath.Join(fixtures, "trust.txt"))).Trust
	b.Export = filepath.Join(fixtures, logFile)
	out := func(name string) string { return filepath.Join(t.TempDir(), name) }
	dirs := []string{out("pack"), out("population"), out("sample")}
	must(b.Build(t.Context(), packOfAll(), dirs[0]))
	must(b.Build(t.Context(), population(list), dirs[1]))
	must(b.Sample(t.Context(), dirs[1], 5, "seed", dirs[2]))
	var got string
	for _, dir := range dirs {
		got += fmt.Sprintln(must(Verify(t.Context(), dir, b.Trust, evidence.Options{HashAll: true})).SHA256, filepath.Base(dir))
	}
	if *update && fixtures == "testdata/v4" {
		check(t, os.WriteFile(filepath.Join(fixtures, "digests.txt"), []byte(got), 0o644))
	}
	if want := readText(fixtures, "digests.txt"); got != want {
		t.Errorf("the output of %s changed; add a new format version instead\ngot:\n%swant:\n%s", fixtures, got, want)
	}
}

func FuzzInputs(f *testing.F) {
	f.Add([]byte(`{"format":"creto-audit/v1","type":"sample","population":"all","size":1,"seed":"s"}`))
	f.Add([]byte(`{"format":"creto-audit/v2","type":"pack","frameworks":["sox"],"restores":[{"epoch":3,"time":9}]}`))
	f.Add([]byte("oQUB\n"))
	f.Add(canon.MustMarshal(body{1: body{1: hostileText, 3: []byte{0xff}}, 5: []body{{1: "\n"}}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		if m, err := parseManifest(data); err == nil && m.Type != TypePack {
			findList(m.Population)
		}
		p := newPeople()
		_, _ = p.readLinks(strings.NewReader(string(data))), p.readNames(strings.NewReader(string(data)))
		for kind := range detailFields {
			e := &entry{Leaf: &verify.Leaf{Kind: kind, Cause: new(verify.Cause)}, payload: data, people: p}
			subjectOf(e)
			calls := &callLog{to: 1, people: p, open: map[uint64]*call{0: {}}, costs: map[string]*costs{}, emit: func(*row) {}}
			calls.resolution(e)
			calls.add(e)
			calls.flush()
			new(restores).read(e).summary()
			if d := e.row().Details; visible(d) != d || len(d) > maxPolicyBytes+len("…") {
				t.Fatalf("%s: details %q", kind, d)
			}
		}
	})
}
