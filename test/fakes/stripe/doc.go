// Package stripe is a fake Stripe API for tests. It follows the rules that Stripe documents:
//
//   - An identifier counts once for 24 hours, and an event can be canceled within a day.
//   - A request with a known Idempotency-Key gets the same answer again, for 24 hours.
//   - Concurrent meter events for one customer and meter get status 429.
//   - An event for a missing meter or customer can be accepted and reported later, with samples.
//   - A meter aggregates by sum, count or last. A pre-aggregated one keeps one event per window.
//   - An invoice omits events that arrive after its grace period, and is never below zero.
//   - A PaymentIntent succeeds at most once. Its payment method decides the result.
//   - Webhook events are signed.
//
// New starts a server, and Handler returns one for the caller to serve. Total and Invoiced return
// what it would bill. Lose, Fail and Outage inject faults. TestShapes checks its answers against
// Stripe's published API description. The command cmd/fake-stripe runs it from a shell.
//
// Stripe's own stripe-mock is stateless, so retry tests need this fake. TestShapes runs the same
// client against both. The fake assumes that a repeated identifier gets a 400 without an error
// code, and that an unknown customer is accepted and reported later.
package stripe
