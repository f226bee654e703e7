package main

import "github.com/creto-systems/creto/test/lane"

var _ = lane.PackageReads("cmd/verifypage/internal", "cmd/verifypage/wasm", "evidence/testdata")
