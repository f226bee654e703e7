package datadir

import (
	"bytes"
	"crypto/sha256"
	"fmt"
)

// ConfigSumHeader is the gRPC header in which a node's status has the FileSum that is in effect.
const ConfigSumHeader = "creto-config-sha256"

// SetupMark begins a node.yaml that `creto setup` wrote.
const SetupMark = "# Written by creto setup"

// OriginalConfigFile is a pod's node.yaml without the Helm chart's settings.
const OriginalConfigFile = "node.original.yaml"

// FileSum returns the SHA-256 of the data directory's original node.yaml, or "" if it cannot be read.
func (c *Config) FileSum() string {
	text, err := c.originalFile()
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%x", sha256.Sum256(text))
}

// StartSum returns a hash of the files that a node reads only when it starts. It leaves out setup's
// first line of node.yaml, which also changes with the files that a node can reload.
func (c *Config) StartSum() string {
	text, _ := c.originalFile() // a missing file counts as an empty one
	if bytes.HasPrefix(text, []byte(SetupMark)) {
		_, text, _ = bytes.Cut(text, []byte("\n"))
	}
	sum := sha256.New()
	sum.Write(text)
	for _, name := range []string{KEKFile, GatewayKeyFile} {
		key, _ := ReadFile(c.Path(name), maxConfigSize)
		fmt.Fprintf(sum, "\n%x", key)
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// FromSetup reports whether `creto setup` wrote the data directory's original node.yaml.
func (c *Config) FromSetup() bool {
	text, err := c.originalFile()
	return err == nil && bytes.HasPrefix(text, []byte(SetupMark))
}

func (c *Config) originalFile() ([]byte, error) {
	if text, err := ReadFile(c.Path(OriginalConfigFile), maxConfigSize); err == nil {
		return text, nil
	}
	return ReadFile(c.Path(ConfigFile), maxConfigSize)
}
