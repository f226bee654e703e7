package helm

import "github.com/creto-systems/creto/test/lane"

var _ = lane.PackageReads("docs/guides/kubernetes.md", "deploy/helm")
