package approvalapi

import (
	"cmp"
	"context"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/display"
)

// reads bounds the addenda that a State decrypts. The zero value bounds nothing.
type reads struct {
	wait    func() (release func(), err error) // nil once it has been called
	release func()
	total   int

	list    bool
	listed  int // bytes that count against display.ListBudget
	omitted int // bytes, since the last call of Omitted
}

func (r *reads) endTurn() {
	if r.release != nil {
		r.release()
	}
}

// TakeTurns makes the state wait for the reader's turn before it decrypts more than a small amount.
// The turn lasts until Service.Read returns, so the caller must not start another read before then.
func (s *State) TakeTurns(ctx context.Context, reader nhi.ID) {
	if s.cfg.WaitTurn != nil {
		s.reads.wait = func() (func(), error) { return s.cfg.WaitTurn(ctx, cmp.Or(reader, s.Tenant().ID)) }
	}
}

// BeginList is TakeTurns for a page of many requests. From now on, large addenda beyond
// display.ListBudget read as missing, and Omitted tells them from erased ones.
func (s *State) BeginList(ctx context.Context, reader nhi.ID) {
	s.TakeTurns(ctx, reader)
	s.reads.list = true
}

// Omitted returns how many bytes of addenda the list has left out since the last call.
func (s *State) Omitted() (size int) {
	size, s.reads.omitted = s.reads.omitted, 0
	return size
}

// admit reports whether to read an addendum.
func (s *State) admit(a ledger.AddendumSize) bool {
	r := &s.reads
	if r.list && a.Size > display.AlwaysListed {
		if r.listed+a.Size > display.ListBudget {
			r.omitted += a.Size
			return false
		}
		r.listed += a.Size
	}
	if r.total += a.Size; r.total > nhi.MaxAddendumBytes && r.wait != nil {
		var err error
		r.release, err = r.wait()
		r.wait, s.err = nil, cmp.Or(s.err, err)
	}
	return s.err == nil
}
