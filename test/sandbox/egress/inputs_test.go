package egress

import "github.com/creto-systems/creto/test/lane"

var _ = lane.PackageReads("docs/guides/sandbox*.md")
