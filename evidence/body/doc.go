// Package body turns the bodies of events into JSON that people can read, and back.
//
// FromCBOR shows a body, FromJSON makes one. In the log the fields of a body are numbers; here they have the names that the kind's type gives them.
//
// Invariants: what FromCBOR shows, FromJSON turns into the same bytes. A kind that this version does not know is shown with numbers.
package body
