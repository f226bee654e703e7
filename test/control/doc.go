// Package control checks the control record against an independent model, on generated sequences of
// steps: two people acted, or the record says otherwise. It runs the real handlers, authorizer and
// ControlService without Raft.
package control
