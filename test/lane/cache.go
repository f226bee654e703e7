package lane

import (
	"os"
	"path/filepath"
)

// CacheDir returns the directory that checkouts share. The Makefile uses the same one.
func CacheDir() (string, error) {
	dir := os.Getenv("XDG_CACHE_HOME")
	if dir == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", err
		}
		dir = filepath.Join(home, ".cache")
	}
	return filepath.Join(dir, "creto"), nil
}
