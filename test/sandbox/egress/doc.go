// Package egress tests TLS inspection and approvals with real clients in a gVisor sandbox.
package egress
