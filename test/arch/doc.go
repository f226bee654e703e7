// Package arch checks the repository against the import rules of docs/architecture.md.
//
// [Check] returns every [Violation] of a source tree: an import against the order of layers, a library
// outside its folders, a background context in a library, an init function, a package without a comment,
// an unknown top-level folder, or a type above its size limit. It reads only syntax, so it covers every
// platform and build tag.
//
// TestLinks asks the go command what the SDK and the verifier link. TestApplyIsDeterministic follows
// the code that the ledger's Apply can run, and denies it clocks, randomness, floats, map order and I/O.
package arch
