package datadir

import (
	"crypto/sha256"
	"fmt"
)

// ConfigSumHeader is the gRPC header in which a node's status has the FileSum of its last start.
const ConfigSumHeader = "creto-config-sha256"

// OriginalConfigFile is a pod's node.yaml without the Helm chart's settings.
const OriginalConfigFile = "node.original.yaml"

// FileSum returns the SHA-256 of the data directory's original node.yaml, or "" if it cannot be read.
func (c *Config) FileSum() string {
	text, err := ReadFile(c.Path(OriginalConfigFile), maxConfigSize)
	if err != nil {
		text, err = ReadFile(c.Path(ConfigFile), maxConfigSize)
	}
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%x", sha256.Sum256(text))
}
