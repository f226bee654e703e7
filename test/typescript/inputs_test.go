package typescript

import "github.com/creto-systems/creto/test/lane"

var _ = lane.PackageReads("docs/guides/messaging-sdks.md", "sdk/python", "sdk/typescript")
