// Package admission decides whether a call gets in at all: whether a connection is left for whoever makes it, room for its request,
// and something of what its tenant may use. Who the caller is and what it may do, others have found out.
//
// The two calls you need are Room.Client, whose Call reads a request as soon as there is room for it, and Limiter.Enter, once the
// request has named its tenant.
//
// Invariants:
//   - A request is read only after the largest size that it can have was set aside, which is why Registrar registers every
//     method as a stream.
//   - What a call holds is given back when it has ended, however it ends.
//   - Whoever shows nothing, and whoever sends slowly, leaves room for others.
//   - Nothing was done for a call that is refused (Refusal): it can be sent again.
package admission
