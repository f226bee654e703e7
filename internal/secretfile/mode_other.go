//go:build !unix

package secretfile

import "io/fs"

// exposed is false where a file's mode does not describe its permissions.
func exposed(fs.FileInfo, Access) bool { return false }
