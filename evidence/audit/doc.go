// Package audit builds and verifies audit directories: populations, samples and evidence packs.
//
// A directory holds a manifest, a completeness file and the files derived from them. Building and
// verifying run the same derivation. One writes its output, and the other compares it byte for byte
// with the files on disk. The log is streamed, and every table in memory has a fixed limit.
//
// The derived bytes are therefore part of the format (docs/formats.md). Once a format version is
// released, changing a column, sentence, limit or template needs a new version next to the old one.
// Format v1 stays derivable: code that differs between the versions tests Manifest.v1.
// For the same reason, this package reads event bodies by key instead of using the domains' types.
package audit
