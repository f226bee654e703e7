package server

import (
	"encoding/json"
	"fmt"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/readyfile"
)

// ReadyFile says where a development cluster is and how to reach it. Its JSON form is a contract; paths are absolute.
type ReadyFile readyfile.File

// WriteReady writes the file whole or not at all, readable by its owner only: it holds a token.
func WriteReady(path string, r *ReadyFile) error {
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return fmt.Errorf("write ready file: %w", err)
	}
	return datadir.ReplaceFile(path, append(b, '\n'), 0o600)
}

// ReadReady reads a ready file.
func ReadReady(path string) (*ReadyFile, error) {
	b, err := boundedfile.Read(path, 1<<20)
	if err != nil {
		return nil, fmt.Errorf("read ready file: %w", err)
	}
	r := new(ReadyFile)
	if err := json.Unmarshal(b, r); err != nil {
		return nil, fmt.Errorf("read ready file %s: %w", path, err)
	}
	return r, nil
}
