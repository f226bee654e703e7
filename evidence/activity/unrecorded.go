package activity

import (
	"cmp"
	"maps"
	"math"
	"slices"

	accesskind "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/access/signinrule"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// supervision is what a search has learned about a team's supervision in its time range.
type supervision struct {
	on, off bool  // at some time of the range
	offNow  bool  // which its sign-in rule can decide against its record
	until   int64 // when the record that was read last began; MaxInt64 before the first
}

func (t *supervision) add(off bool) { t.on, t.off = t.on || !off, t.off || off }

// noteUnrecorded lists the selected teams whose supervision was off between two times.
func (s *search) noteUnrecorded(from, to int64, fromIndex uint64) error {
	v, teams := s.state.View, s.selectTeams(fromIndex)
	changed := make(map[nhi.ID]*supervision)
	for id, t := range teams {
		if record := oversight.TeamOf(v, id); record != nil && record.Index >= fromIndex {
			changed[id] = t
		} else {
			t.add(t.offNow)
		}
	}
	if err := s.readHistory(changed, from, to); err != nil {
		return err
	}
	for id, t := range teams {
		if account, _ := meter.LookupAccount(v, id); t.off {
			name := cmp.Or(s.state.AccountName(account), id.String())
			s.res.UnrecordedTeams = append(s.res.UnrecordedTeams, &cretov1.UnrecordedTeam{AccountId: id.String(), Name: name, Partly: t.on})
		}
	}
	slices.SortFunc(s.res.UnrecordedTeams, func(a, b *cretov1.UnrecordedTeam) int { return cmp.Compare(a.Name, b.Name) })
	return nil
}

// selectTeams returns the teams that the filters cover and that were open at or after an index.
func (s *search) selectTeams(fromIndex uint64) map[nhi.ID]*supervision {
	v, teams := s.state.View, make(map[nhi.ID]*supervision)
	for _, id := range oversight.TeamAccounts(v) {
		if record := oversight.TeamOf(v, id); record != nil {
			teams[id] = &supervision{offNow: record.Supervision == callerteam.Off, until: math.MaxInt64}
		}
	}
	// The first sign-in rule of an account decides whether its people get a hook.
	for _, rule := range slices.Backward(signin.Rules(v).Rules) {
		teams[cmp.Or(rule.Account, v.Tenant().ID)] = &supervision{offNow: !signinrule.Supervised(&rule), until: math.MaxInt64}
	}
	nearest := func(path []nhi.ID) nhi.ID {
		if i := slices.IndexFunc(path, func(id nhi.ID) bool { return teams[id] != nil }); i >= 0 {
			return path[i]
		}
		return nhi.ID{}
	}
	// A reader of their own calls learns of no team but their own.
	personal := s.personalAccount()
	ownOnly := s.reader.OwnOnly || !personal.IsZero()
	var own []nhi.ID
	for at := s.query.ToIndex; !personal.IsZero(); {
		path, moved, ok := meter.PathAt(v, personal, at)
		if own = append(own, nearest(path)); !ok || moved <= fromIndex {
			break
		}
		at = moved - 1
	}
	path, _ := meter.Path(v, cmp.Or(s.team, v.Tenant().ID), nil)
	enclosing := nearest(path)
	maps.DeleteFunc(teams, func(id nhi.ID, _ *supervision) bool {
		account, exists := meter.LookupAccount(v, id)
		inFilter := s.team.IsZero() || id == enclosing || slices.Contains(meter.Ancestors(v, id), s.team)
		return !exists || account.Closed != 0 && account.Closed < fromIndex || account.Created >= s.query.ToIndex ||
			!inFilter || ownOnly && !slices.Contains(own, id)
	})
	return teams
}

// personalAccount returns the account of the one person whose calls are searched, or zero.
func (s *search) personalAccount() nhi.ID {
	if account, _ := meter.LookupAccount(s.state.View, s.reader.Account); account.Type == accesskind.AccountType {
		return account.ID
	}
	return signin.GetPerson(s.state.View, s.query.Human).Account
}

// readHistory reads the teams' records backwards, up to those that were in force at the range's start.
func (s *search) readHistory(open map[nhi.ID]*supervision, from, to int64) error {
	q := ledger.Query{Kind: kind.SetTeam, NewestFirst: true, Limit: ledger.MaxPage}
	for n := 0; n < maxBatches && len(open) > 0; n++ {
		page, err := s.state.Log().List(s.state.Tenant().Slot, q)
		if err != nil {
			return err
		}
		for _, e := range page.Events {
			var body kind.TeamBody
			signed, err := nhi.DecodeEvent(e.Payload)
			if err != nil || !e.Leaf.Outcome.Code.Accepted() || canon.Unmarshal(signed.Body, &body) != nil || open[body.Account] == nil {
				continue
			}
			t, off := open[body.Account], body.Supervision == callerteam.Off
			if t.until == math.MaxInt64 {
				off = t.offNow
			}
			if e.Leaf.Time < to && t.until > from {
				t.add(off)
			}
			if t.until = e.Leaf.Time; t.until <= from {
				delete(open, body.Account)
			}
		}
		if q.Cursor = page.Next; q.Cursor == "" {
			break
		}
	}
	return nil
}
