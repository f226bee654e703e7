package main

import "github.com/creto-systems/creto/test/lane"

var _ = lane.PackageReads("cmd/creto/testdata/*.txt", "test/compat/testdata/*/scripts.tar.gz")
