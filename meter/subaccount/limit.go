package subaccount

import "github.com/creto-systems/creto/meter/kind"

// NoLimit is the limit of a quota that exists only to give each account below a default.
const NoLimit = kind.MaxAmount

// OnlyDefault reports whether a quota limits each account below its own, but not their sum.
func OnlyDefault(limit uint64, each *uint64) bool { return limit == NoLimit && each != nil }
