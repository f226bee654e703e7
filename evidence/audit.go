package evidence

import (
	"fmt"
	"slices"
	"strings"
)

// AuditSummary describes a directory of package audit. Its JSON form is stable.
type AuditSummary struct {
	Format          string `json:"format"`
	Type            string `json:"type"`
	Tenant          string `json:"tenant"`
	From            string `json:"from"`
	To              string `json:"to"`
	Entries         uint64 `json:"entries,string"` // in the period
	MissingPayloads uint64 `json:"missing_payloads,string"`

	Population *AuditPopulation `json:"population,omitempty"` // also set for a sample
	Sample     *AuditSample     `json:"sample,omitempty"`
	Pack       *AuditPack       `json:"pack,omitempty"`

	Restores []AuditRestore `json:"restores,omitempty"`
	Costs    []AuditCost    `json:"model_call_costs,omitempty"`

	// The spare reservations that the lists of calls and refusals leave out.
	UnusedSpares  uint64 `json:"unused_spares,omitempty,string"`
	RefusedSpares uint64 `json:"refused_spares,omitempty,string"`

	// NewerEntries counts the entries whose kinds the format does not list. No file of a directory has it.
	NewerEntries uint64 `json:"-"`

	// Release05 is set if the files match only what release 0.5 derives. Omitted has the rows that
	// they lack, or show without details.
	Release05 bool       `json:"release_0_5,omitempty"`
	Omitted   []AuditRow `json:"omitted,omitempty"`
}

// AuditRow is an entry of the log, as a directory's rows describe it.
type AuditRow struct {
	Index       uint64 `json:"index,string"`
	Time        string `json:"time"`
	Kind        string `json:"kind"`
	Accountable string `json:"accountable"`
	Details     string `json:"details"`
}

// AuditRestore is a restore from a backup, or a recovery from the loss of a quorum.
type AuditRestore struct {
	Type   string `json:"type"` // restore or recovery
	Cutoff string `json:"cutoff,omitempty"`
	// CutoffExact is false if Cutoff is only the time of the tenant's last surviving entry.
	CutoffExact bool   `json:"cutoff_exact"`
	Resumed     string `json:"resumed,omitempty"`
	Incomplete  bool   `json:"incomplete"` // entries of the period may be lost
	Text        string `json:"text"`
}

// AuditCost reconciles the model calls of a period with the ledger: Calls - Later + Other = Recorded.
// The amounts are exact decimals.
type AuditCost struct {
	Currency string `json:"currency"`
	Calls    string `json:"calls"`    // of the calls that were reserved in the period
	Later    string `json:"later"`    // the part of Calls that was recorded after the period
	Other    string `json:"other"`    // recorded in the period for earlier calls, or calls with an unknown result
	Recorded string `json:"recorded"` // by the ledger in the period
	Held     string `json:"held"`     // by the period's open and unresolved calls
}

// Text states the reconciliation on one line.
func (c AuditCost) Text() string {
	return fmt.Sprintf("%s %s for the period's calls - %s recorded later + %s for other calls = %s recorded in the period; %s still held",
		c.Calls, c.Currency, c.Later, c.Other, c.Recorded, c.Held)
}

// Incomplete reports whether a restore may have lost entries of the period.
func (s *AuditSummary) Incomplete() bool {
	return slices.ContainsFunc(s.Restores, func(r AuditRestore) bool { return r.Incomplete })
}

// AuditPopulation describes a population.
type AuditPopulation struct {
	Name               string   `json:"name"`
	Kinds              []string `json:"kinds,omitempty"`
	Rows               uint64   `json:"rows,string"`
	Digest             string   `json:"digest"` // SHA-256 of the leaf_hash column, one value per line
	UnknownAccountable uint64   `json:"unknown_accountable,string"`
}

// AuditSample describes a sample.
type AuditSample struct {
	Seed           string `json:"seed"`
	Size           int    `json:"size"` // as requested
	Items          int    `json:"items"`
	Proofs         int    `json:"proofs"`
	Records        int    `json:"records"` // approval, call and sandbox evidence files
	MissingRecords int    `json:"missing_records"`
}

// AuditPack describes an evidence pack.
type AuditPack struct {
	Frameworks []string         `json:"frameworks"`
	Exceptions []AuditException `json:"exceptions"` // those with entries
}

// AuditException counts the entries of one type of exception.
type AuditException struct {
	Name    string `json:"name"`
	Entries uint64 `json:"entries,string"`
}

// ExceptionText lists the exceptions on one line.
func (p *AuditPack) ExceptionText() string {
	if len(p.Exceptions) == 0 {
		return "none"
	}
	parts := make([]string, len(p.Exceptions))
	for i, e := range p.Exceptions {
		parts[i] = fmt.Sprintf("%s (%d)", e.Name, e.Entries)
	}
	return strings.Join(parts, ", ")
}
