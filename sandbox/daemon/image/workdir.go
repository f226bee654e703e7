package image

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

const (
	workDirFile = "workdir.json"
	// configTimeout bounds how long an unreachable source delays an image that is already unpacked.
	configTimeout = 20 * time.Second
)

func saveWorkDir(dir string, c *config) error {
	raw, _ := json.Marshal(c.Config.WorkingDir) // a string cannot fail
	return os.WriteFile(filepath.Join(dir, workDirFile), raw, 0o600)
}

// loadWorkDir returns the working directory of an unpacked image. Earlier releases did not save it,
// so it may have to be fetched. If the source is gone, the image stays usable without one.
func loadWorkDir(ctx context.Context, dir string, h v1.Hash, open func() (source, error)) (workDir string) {
	if raw, err := os.ReadFile(filepath.Join(dir, workDirFile)); err == nil && json.Unmarshal(raw, &workDir) == nil {
		return workDir
	}
	src, err := open()
	if err != nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, configTimeout)
	defer cancel()
	_, c, err := readImage(ctx, src, h)
	if err != nil {
		return ""
	}
	_ = saveWorkDir(dir, c) // otherwise it is fetched again
	return c.Config.WorkingDir
}
