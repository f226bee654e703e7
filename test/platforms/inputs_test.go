package platforms

import "github.com/creto-systems/creto/test/lane"

var _ = lane.PackageReads(
	"access", "admin", "billing", "cli", "cmd", "consensus", "console", "evidence", "gateway", "internal",
	"ledger", "messaging", "meter", "nhi", "notify", "ops", "oversight", "proto", "sandbox", "sdk/go",
	"server", "setup",
)
