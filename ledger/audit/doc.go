// Package audit verifies again, on every node and at leisure, the signatures that the leader's edge has verified before it proposed
// events: Apply takes the leader's word for them, and this is what limits a leader that lies.
//
// The two calls most programs need are New, which reads how far this node has come, and Run, which goes on from there. Statement
// gives what the node says about it, signed.
//
// Invariants:
//   - A statement covers whole epochs, without a gap, from the first one that this node has looked at: an epoch counts once every
//     signed leaf that it sealed, in every log, was verified by this node.
//   - A leaf whose signature does not hold is disputed until a leaf voids it, and stands in every statement until then.
//   - It uses at most one processor. Unless Config.Unpaced is set, it uses a fiftieth of one while the log grows on a busy machine.
//
// It says nothing about what events mean, and decides nothing: Apply verifies a disputed signature itself.
package audit
