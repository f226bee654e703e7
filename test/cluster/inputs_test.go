package cluster

import "github.com/creto-systems/creto/test/lane"

var _ = lane.PackageReads("test/compat/testdata")
