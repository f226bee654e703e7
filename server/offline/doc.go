// Package offline is what a cluster's admins do to nodes that do not run: begin again from a backup, go on after the quorum was
// lost, and step over a command that stops every node.
//
// Each comes in two calls. Prepare… looks at the node and makes a statement; enough founding admins sign it, each on a machine of
// their own; Finish… checks the signatures and writes what the node goes by at its next start.
//
// Invariants:
//   - Nothing is changed before the admins' word is checked, but for the directories that a restore makes.
//   - A log or state that does not hold what the node itself has signed is refused, whatever the admins would sign.
package offline
