// Package update creates, verifies and installs offline update bundles.
//
// A bundle is a ustar archive: a signed manifest, then the manifest's files in order. The manifest
// determines every byte of the archive, and the reader rejects any other byte. A bundle that
// verifies therefore has no extra entry, link or mode that another tar program could act on.
//
// Package ledger/update defines the manifest and the rules for accepting it.
package update
