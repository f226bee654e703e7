// Package catalog says what the names of meters mean: their unit and scale, how a period's quantities come together, and by which
// dimensions they can be told apart. Some meters every tenant has; others it defines, as events of the ledger.
//
// The two calls you need are [New], whose [Catalog.Kinds] the server gives to the ledger, and [Lookup], which returns what a name
// meant at an index of the log. [Measure] adds up the quantities of a period.
//
// Invariants: a definition holds from its own leaf on and never changes what was recorded before; usage of a name that nobody has
// defined is recorded like any other; results are exact, or say that they are not.
//
// It neither counts usage nor holds it within quotas (meter does), nor prices it.
package catalog
