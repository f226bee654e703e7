// Package remote talks with Stripe for one tenant: it sends what the log says is to be sent, asks what customers are entitled to, and takes in the
// events that Stripe sends.
//
// The two calls you need are [Courier.Run], which works while its node leads, and [Hook], which answers Stripe.
//
// Invariants:
//   - Nothing is sent that is not in the log, and the next thing only when the last one has an answer.
//   - A line that Stripe is known to accept but bill wrongly is not sent: it becomes a problem.
//   - An answer that nobody got is no reason to send under another identifier: Stripe counts each once.
//   - What is older than Stripe's memory of identifiers, and has no answer, is not sent again: a person looks at it.
//
// Keys and secrets are given to it and are neither logged nor in its errors.
package remote
