// Package erasure decides which addenda an erasure takes.
//
// An addendum belongs to the subjects that it is about, whoever signed its event. The table in
// kinds.go says that for each kind of event. [Select] runs in Apply, and uses only signed bodies and
// state, so it also holds for the addenda of earlier releases. [Describe] is the plan that an admin
// reads before confirming.
package erasure
