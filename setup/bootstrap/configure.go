package bootstrap

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/server/datadir"
)

// originalConfig keeps the node.yaml that a directory was created with.
const originalConfig = datadir.OriginalConfigFile

// Configure writes a node's node.yaml: its original configuration, overridden by the settings in a
// file. The node keeps advertising its original addresses. If address is not empty, it must be the
// node's Raft address.
func Configure(dir, settings, address string) error {
	current, original := filepath.Join(dir, datadir.ConfigFile), filepath.Join(dir, originalConfig)
	if _, err := os.Stat(original); errors.Is(err, fs.ErrNotExist) {
		if err := durable.Rename(current, original); err != nil {
			return err
		}
	}
	c, err := loadOriginal(original, address)
	if err != nil {
		return err
	}
	text, err := yamlfile.Read(settings)
	if err != nil {
		return err
	}
	if err := yamlfile.DecodeConfig(text, c); err != nil {
		return fmt.Errorf("%s: %w", settings, err)
	}
	c.DataDir = ""
	if text, err = c.YAML(); err != nil {
		return err
	}
	c.DataDir = dir
	c.EnsureDefaults()
	if err := c.Validate(); err != nil {
		return fmt.Errorf("%s: %w", settings, err)
	}
	return datadir.ReplaceFile(current, text, 0o600)
}

// loadOriginal reads a configuration from "creto init" or "creto cluster join", and makes its
// advertised addresses explicit.
func loadOriginal(path, address string) (*datadir.Config, error) {
	c, err := datadir.LoadConfig(path)
	if err != nil {
		return nil, err
	}
	c.Advertise.Peer = cmp.Or(c.Advertise.Peer, c.Listen.Peer)
	c.Advertise.GRPC = cmp.Or(c.Advertise.GRPC, c.Listen.GRPC)
	if address != "" && c.Advertise.Peer != address {
		return nil, fmt.Errorf("the node was created for the address %s, but this pod has %s; create the node with that address", c.Advertise.Peer, address)
	}
	return c, nil
}
