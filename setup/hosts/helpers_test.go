package hosts

import (
	"os"
	"path/filepath"
)

func orPanic[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func writeTestFile(dir, name, text string) string {
	path := filepath.Join(dir, name)
	return orPanic(path, os.WriteFile(path, []byte(text), 0o600))
}
