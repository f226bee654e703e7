package backups

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/creto-systems/creto/internal/durable"
)

// KeepContinuous returns whether a node's backups are continuous, and remembers that in a directory.
// Without a setting, the last one holds, because the setup of release 0.7 writes settings that lack it.
func KeepContinuous(dir string, setting *bool) (continuous bool, err error) {
	marker := filepath.Join(dir, "continuous-backups")
	if _, err = os.Stat(marker); errors.Is(err, fs.ErrNotExist) {
		if err = nil; setting != nil && *setting {
			continuous, err = true, durable.Replace(marker, nil, durable.Private)
		}
	} else if continuous = setting == nil || *setting; err == nil && !continuous {
		err = os.Remove(marker)
	}
	if err != nil {
		return false, fmt.Errorf("remember continuous_backups: %w", err)
	}
	return continuous, nil
}
