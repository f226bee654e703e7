// Package messaging is the ledger's side of encrypted messages between agents: the key directory,
// sessions and mailboxes. It sees parties, times and sizes, but never content.
//
// The node registers [Messaging.Kinds]. DESIGN.md describes the tables and the reasons for the rules.
//
// This folder also holds the message service, the sidecar and the encryption that the SDK uses. Its
// packages may import the folders from internal to access in docs/architecture.md, and light
// packages of later ones.
package messaging
