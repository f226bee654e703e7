// Package authn checks bearer tokens and decides whether a node's state is new enough to judge any
// credential. Every listener and the simulator share its two rules:
//
//   - A credential is accepted only from state at least as new as any this node has applied before,
//     so a crash never undoes a revocation.
//   - A credential is rejected only from state that includes every acknowledged write, so a node
//     that lags never calls a valid token invalid.
//
// A node that can do neither returns [ErrUnavailable].
package authn
