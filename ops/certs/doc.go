// Package certs keeps a cluster's TLS certificates valid. It renews a member's SVID, applies the
// steps of a CA replacement, and reloads the HTTP API's certificate.
//
// See docs/operations/certificates.md.
package certs
