package python

import "github.com/creto-systems/creto/test/lane"

var _ = lane.PackageReads("sdk/python", "ruff.toml")
