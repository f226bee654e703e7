//go:build !unix

package backups

import (
	"path/filepath"
	"strings"
)

// SameFileSystem reports whether two directories are on one volume.
func SameFileSystem(a, b string) bool {
	a, errA := filepath.Abs(a)
	b, errB := filepath.Abs(b)
	return errA == nil && errB == nil && strings.EqualFold(filepath.VolumeName(a), filepath.VolumeName(b))
}
