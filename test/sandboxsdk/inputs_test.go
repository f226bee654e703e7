package sandboxsdk

import "github.com/creto-systems/creto/test/lane"

var _ = lane.PackageReads("docs/guides/sandbox*.md", "sdk/python", "sdk/typescript")
