package datadir

import (
	"crypto/sha256"
	"fmt"
)

// ConfigSumHeader is the gRPC header in which a node's status has the FileSum of its last start.
const ConfigSumHeader = "creto-config-sha256"

// FileSum returns the SHA-256 of the data directory's node.yaml, or "" if it cannot be read.
func (c *Config) FileSum() string {
	text, err := ReadFile(c.Path(ConfigFile), maxConfigSize)
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%x", sha256.Sum256(text))
}
