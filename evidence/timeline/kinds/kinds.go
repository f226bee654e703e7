// Package kinds describes each event kind for its readers: the types of its body and result, and its
// phrases in timelines, OCSF messages, change requests and the review of a restore.
package kinds

import (
	"maps"
	"slices"
)

// Kind describes an event kind. [Render] defines the syntax of phrases.
type Kind struct {
	Body   any // a value of the type that the body decodes into
	Result any // the same for the detail of an accepted event, or nil

	// Timeline is the phrase for people. Without one, a timeline shows only the kind's name.
	Timeline string
	// Fallback follows the verb instead of the rest of Timeline if a required field is missing, such
	// as for a reader who may not read bodies.
	Fallback string
	// OCSF is the phrase of a kind that matters for security. {detail.a} is a field of the result.
	// Programs read these messages, so a released one must not change.
	OCSF string

	// Action says to the admin who confirms an event what it does, as an infinitive. Exactly the kinds
	// that a passkey can confirm have one.
	Action string
	// Two events change the same thing if their Family and the values of their fields in Key are the
	// same. An event without a Family only adds something, so a request for it is never stale.
	Family string
	Key    []string
	Flags  Flags

	Backup Backup // see [AwaitsBackup]

	// Lost and Repeat tell the admin who reviews a restore what an event did, and how to do that again. Set
	// them if the kind can take access away or restrict something, unless that effect has a leaf of its
	// own or package lost records it. Phrases that depend on the event are in package lostevents.
	Lost, Repeat string
	OnlyKnown    bool // omit an event about something that is newer than the backup
}

// Flags say how a change request treats a kind.
type Flags uint8

// The flags.
const (
	Replaces    Flags = 1 << iota // its body replaces that of the last event about the same thing
	Named                         // the name in its addendum is part of its key
	Proposable                    // `creto apply` produces it
	ConsoleOnly                   // no request can have it
)

// Of returns the description of a kind, which is empty if the kind is unknown.
func Of(name string) Kind { return table()[name] }

// Names returns the known kinds, sorted.
func Names() []string { return slices.Sorted(maps.Keys(table())) }
