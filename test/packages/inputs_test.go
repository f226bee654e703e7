package packages

import "github.com/creto-systems/creto/test/lane"

var _ = lane.PackageReads(
	"docs/guides/install.md", "deploy/grafana", "deploy/packages", "deploy/prometheus",
	"deploy/systemd", ".goreleaser.yaml",
)
