// Package bundle collects what helps to find out what is wrong with a node, running or not, into one archive that can be handed to
// others: Write does.
//
// Invariant: no key, token, name, address of a person, event or addendum comes out, not even if somebody has written one into the log.
package bundle
