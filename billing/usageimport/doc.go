// Package usageimport brings usage history from a file into the ledger.
//
// Prepare reads the whole file, maps its events with the tenant's meters, and compares them with
// earlier imports and live events. It writes nothing, so a bad line leaves no partial import. Plan.Send
// then submits the events that are new. Running both again after an interruption continues the import.
package usageimport
