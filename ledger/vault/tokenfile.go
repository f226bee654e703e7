package vault

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/creto-systems/creto/internal/lib/textfile"
)

const maxToken = 4 << 10 // bytes

// readToken reads the token, which others must not be able to read.
func readToken(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", fmt.Errorf("read vault token: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return "", fmt.Errorf("read vault token: %w", err)
	}
	if exposed(info) {
		return "", fmt.Errorf("read vault token %s: mode %#o lets others read it; run chmod 600 on it", path, info.Mode().Perm())
	}
	b, err := io.ReadAll(io.LimitReader(f, maxToken+1))
	if err != nil {
		return "", fmt.Errorf("read vault token: %w", err)
	}
	t := strings.TrimSpace(string(textfile.DecodeOrKeep(b)))
	if t == "" || len(b) > maxToken || strings.ContainsAny(t, "\r\n\x00") {
		return "", fmt.Errorf("vault token in %s is empty or too long", path)
	}
	return t, nil
}
