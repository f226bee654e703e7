package ops

import "github.com/creto-systems/creto/test/lane"

var _ = lane.PackageReads(
	"docs/runbooks", "deploy/grafana", "deploy/packages", "deploy/prometheus", "deploy/systemd",
	".goreleaser.yaml",
)
