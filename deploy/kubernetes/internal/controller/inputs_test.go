package controller

import "github.com/creto-systems/creto/test/lane"

var _ = lane.PackageReads("docs/guides/sandbox*.md", "deploy/kubernetes")
