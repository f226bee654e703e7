// Package adminkinds says how the ledger treats each administrative event kind. A kind is administrative
// if it can be signed in a tenant's log and has no ledger.WorkRight. Apply reads the columns Confirmable,
// Confirmed and Exempt, so changing them requires a new feature level. Clients read them too, which is
// why they are not beside the handlers.
//
// The control record and its mail keep their own lists, which are released formats. Tests compare
// those with the columns Recorded, State and Mailed.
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
	Confirmable Since // a passkey can confirm it
	Confirmed   Route
	Exempt      Exemption // whether one admin is enough under the rule of two admins
	Signers     Signers   // for the advice after a refusal; the handler decides
}

// Route says what a confirmation needs to cover a confirmable kind.
type Route uint8

// The routes.
const (
	OnRequest      Route = iota // it must have accepted a change request
	Directly                    // nothing
	UnderTwoAdmins              // as OnRequest, and the rule of two admins must be on
)

// Signers says whose key can sign a kind that no delegation grants. Each includes those before it.
type Signers uint8

// The signers.
const (
	Authority Signers = iota + 1
	Admins
	DelegatedAdmins // tenant admins, if the tenant has delegated administration
	Registrars
)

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
