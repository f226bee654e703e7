// Package modelcall lists and resolves open model calls, and fetches and verifies the evidence of
// one call. A call's ID is the index of its inference.reserve leaf. See docs/formats.md for the
// evidence file.
package modelcall
