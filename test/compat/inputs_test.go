package compat

import "github.com/creto-systems/creto/test/lane"

var _ = lane.PackageReads("docs", "README.md", "sdk/python", "sdk/typescript")
