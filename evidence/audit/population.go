package audit

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"slices"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/ledger/verify"
)

// derivePopulation writes population.csv and calls visit for each of its entries.
func (s *source) derivePopulation(ctx context.Context, out output, summary *Summary, visit func(*entry, *row)) error {
	m := s.manifest
	l := m.list(m.Population)
	rows := newTable(out, "population", l.columns())
	defer rows.finish()
	digest := sha256.New()
	p := &evidence.AuditPopulation{Name: m.Population, Kinds: m.Kinds}
	include := func(e *entry, r *row) {
		rows.add(r.cells())
		_, _ = io.WriteString(digest, r.LeafHash+"\n") // hashes never fail
		if r.Accountable == unknown {
			p.UnknownAccountable++
		}
		visit(e, r)
	}
	rowOf := (*entry).row
	var calls *callLog
	switch {
	case l.name == listApprovals:
		results := s.newRequests()
		if err := s.scan(ctx, results.add); err != nil {
			return err
		}
		rowOf = results.row
	case l.name == listCalls && !m.v1():
		first, err := s.followCalls(ctx, nil)
		if err != nil {
			return err
		}
		// Only its end tells whether a reservation was a call. A sample needs just its kind and index.
		calls = first.secondPass(func(r *row) { include(&entry{Leaf: &verify.Leaf{Index: r.Index, Kind: r.Kind}}, r) })
	}
	err := s.scanAll(ctx, func(e *entry) {
		if calls != nil {
			calls.add(e)
		}
		if e.outside {
			return
		}
		s.unknownKinds = slices.DeleteFunc(s.unknownKinds, func(kind string) bool { return e.is(kind) })
		if calls == nil && l.match(e) && (len(m.Kinds) == 0 || e.is(m.Kinds...)) {
			include(e, rowOf(e))
		}
	})
	if calls != nil {
		calls.flush()
		summary.Costs, summary.UnusedSpares = calls.totals(), calls.unused
	}
	if err == nil && len(s.unknownKinds) > 0 {
		return fmt.Errorf("unknown event kind %q, and no entry of the period has it; check the spelling against the kind column of the population all", s.unknownKinds[0])
	}
	p.Rows, p.Digest = rows.rows, hex.EncodeToString(digest.Sum(nil))
	summary.Population = p
	return err
}
