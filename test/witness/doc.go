// Package witness has a real witness, litewitness of filippo.io/torchwood, cosign a real cluster's spine.
//
// The witness and witnessctl are pinned in their own module, testdata/tools, because the Go module
// proxy cannot list a test dependency of torchwood v0.9.0. That would break `go list -m all` in
// any module that depended on it.
package witness
