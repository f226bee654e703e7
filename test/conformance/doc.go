// Package conformance holds the price engine against figures that other billing systems publish.
//
// The one call is [Case.Check]: it translates a case, in the words and parameters of its peer, into a price book and usage of
// ours, lets meter/price compute, and compares. [Read] reads a file of cases. The translation knows each peer's names and
// shapes and sets the compatibility rules in which peers differ; arithmetic is the engine's alone.
//
// A key that nothing reads fails its case: a parameter that is passed over would be a price that is silently wrong.
//
// Compatibility rules are set per system, never per case. Expected values with up to two decimals
// are compared with the billed amount, others with the exact amount. CRETO_PRICING_CASES selects
// another case file.
package conformance
