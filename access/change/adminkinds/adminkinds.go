// Package adminkinds says how each administrative event kind is treated. A kind is administrative if
// it can be signed in a tenant's log and has no ledger.WorkRight.
//
// The lists that implement a column stay in their packages, because released ones are formats or run
// in Apply. A test in each package compares its list with this table.
package adminkinds

import (
	"maps"
	"slices"
)

// Since is the feature level from which a column applies to a kind. Zero means never.
type Since uint32

// At reports whether the column applies at a feature level.
func (s Since) At(level uint32) bool { return s != 0 && uint32(s) <= level }

// Row describes a kind. A column that applies to only some of the kind's events is set. From level 8,
// an event of any kind is also recorded and mailed if it takes an agent out of the rule. A protected
// event is recorded, and is mailed if the authority's key took the place of two admins.
type Row struct {
	Recorded    Since // the control record lists it as a change
	State       bool  // it replaces a setting, so a record also has it from before its period
	Mailed      Since // admins and auditors get mail about it
	Confirmable Since // a change request can contain it, perhaps only under the rule of two admins
	// Lost means that a restore's checklist lists it. Set it if the kind can take access away or
	// restrict something, unless that effect has a leaf of its own.
	Lost bool
	// Exempt says whether one admin is enough under the rule of two admins. Apply reads this column, so
	// changing it requires a new feature level.
	Exempt Exemption
}

// Exemption says when the rule of two admins leaves a kind's events alone. The zero value is never.
type Exemption uint8

// The exemptions.
const (
	ByBody Exemption = iota + 1 // package twoadmins decides
	Always                      // it only stops things, reads, sets limits or bills, or no admin decides it
)

// Of returns the row of a kind, and whether the kind is administrative.
func Of(kind string) (Row, bool) {
	row, ok := table[kind]
	return row, ok
}

// Names returns the administrative kinds, sorted.
func Names() []string { return slices.Sorted(maps.Keys(table)) }

// Where returns the kinds whose rows match, sorted.
func Where(match func(Row) bool) []string {
	return slices.DeleteFunc(Names(), func(kind string) bool { return !match(table[kind]) })
}
