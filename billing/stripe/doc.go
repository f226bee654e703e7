// Package stripe keeps what a tenant and its account at Stripe have to tell one another: which usage is to be handed there, how far that has come, what
// Stripe has not counted, and what its entitlements allow here.
//
// The two calls you need are [Stripe.Kinds], for the ledger's table, and [Tally.Read], which makes of leaves what is sent next. The package
// remote does the talking.
//
// Invariants:
//   - What is sent stands in the log before it is sent, line by line, each with an identifier that depends on its place alone: whoever
//     leads next sends the same.
//   - Each leaf is in one batch. A batch begins where the last one ended, and only when that is done.
//   - A mapped meter's lines add up to its value, or its usage is withheld and reported as a problem.
//   - What Stripe has not counted stays in a list until a person has resolved it.
//   - An invoice has one PaymentIntent at a time, and the log names it before it is confirmed.
package stripe
