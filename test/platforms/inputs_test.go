package platforms

import "github.com/creto-systems/creto/test/lane"

var _ = lane.PackageReads(
	"cmd", "consensus", "internal", "ledger", "messaging", "meter", "nhi", "oversight", "proto",
	"sandbox", "sdk/go",
)
