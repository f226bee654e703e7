// Command verifypage writes verify.html, one file that checks proofs in a browser without a network and without a server:
//
//	go run ./cmd/verifypage -o verify.html
//
// It builds cmd/verifypage/wasm, packs it and the Go runtime's wasm_exec.js into the page, and names the
// page's SHA-256, by which a copy can be told from another one. The page's own policy forbids it every connection; it asks for a trust
// file, shows its twelve words, and checks what is dropped on it in a worker, so that it stays usable meanwhile.
package main
