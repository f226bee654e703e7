package audit

import (
	"fmt"
	"slices"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/ledger/verify"
)

// Release 0.6 added kinds to two lists, and details to some rows, without a new format. A manifest
// does not say which release wrote it, so verification accepts the files of either.

// listedSince06 has the kinds that release 0.5 omits from access-changes and config-changes.
var listedSince06 = []string{"access.group_roles", "access.accept_agent", "team.set"}

// detailFields05 replaces entries of detailFields for release 0.5.
var detailFields05 = map[string][]field{
	"access.accept_agent":  nil,
	"access.group_roles":   nil,
	"access.profile":       nil,
	"access.role_token":    nil,
	"team.set":             nil,
	"access.rules":         rulesFields(roleList05),
	"admin.read_token.add": readTokenFields(roleList05),
	"admin.role.set":       roleSetFields(roleList05),
}

// roleList05 is roleList with numbers for finance and investigator.
func roleList05(v value) string {
	return joinRoles(v, func(n value) string {
		if name := role(n); name != "finance" && name != "investigator" {
			return name
		}
		return plain(n)
	})
}

// unlisted reports whether the lists being derived omit the entry, although the current ones have it.
func (e *entry) unlisted() bool { return e.release05 && e.accepted() && e.is(listedSince06...) }

// noteOmitted keeps an unlisted entry's current row, if the directory is about such entries.
func (s *source) noteOmitted(e entry) {
	e.release05 = false
	m := s.manifest
	if m.Type != TypePack && (!m.list(m.Population).match(&e) || len(m.Kinds) > 0 && !e.is(m.Kinds...)) {
		return
	}
	r := e.row()
	s.omitted = append(s.omitted, evidence.AuditRow{Index: r.Index, Time: r.Time, Kind: r.Kind, Accountable: r.Accountable, Details: r.Details})
}

// concludeRelease05 states what the files of release 0.5 do not show.
func concludeRelease05(r *verify.Report, s *Summary) {
	for _, row := range s.Omitted {
		r.Statement = append(r.Statement, fmt.Sprintf("omitted by release 0.5: entry %d at %s, %s by %s: %s", row.Index, row.Time, row.Kind, row.Accountable, row.Details))
	}
	r.NotProved = slices.Insert(r.NotProved, 0, "that the files show all changes of access and configuration: they follow release 0.5, "+
		"which omits the rows or details of level 6; ask for a directory from a current release")
}
