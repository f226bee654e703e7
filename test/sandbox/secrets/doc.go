// Package secrets tests secrets, attestation and offline evidence on real gVisor.
package secrets
