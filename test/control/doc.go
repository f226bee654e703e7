// Package control checks two promises against independent models, on generated sequences of steps: two
// people acted or the control record says otherwise, and under the rule of two admins one human is never
// enough. It runs the real handlers, authorizer and ControlService without Raft.
package control
