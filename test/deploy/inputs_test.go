package deploy

import "github.com/creto-systems/creto/test/lane"

var _ = lane.PackageReads(
	"docs/runbooks", "docs/handbook/deploy.md", "docs/reference/setup.md", "docs/operations",
	"deploy/grafana", "deploy/packages", "deploy/prometheus", "deploy/systemd", ".goreleaser.yaml",
	"test/compat/testdata",
)
