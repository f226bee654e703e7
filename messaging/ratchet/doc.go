// Package ratchet encrypts messages between two agents, with a PQXDH handshake (X25519 and ML-KEM-768)
// and the Double Ratchet. docs/reference/messaging-protocol.md specifies the format.
//
// The caller authenticates the peer's public keys and stores each [Session]. Messages must arrive in
// order: a session skips lost messages but keeps no keys for them.
package ratchet
