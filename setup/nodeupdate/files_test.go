package nodeupdate

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"
)

func archiveOf(t testing.TB, files Files) []byte {
	t.Helper()
	archive, err := files.Archive()
	if err != nil {
		t.Fatal(err)
	}
	return archive.Bytes()
}

func TestReadArchiveRefuses(t *testing.T) {
	whole := archiveOf(t, Files{"gateway.yaml": []byte("a"), "node.yaml": []byte("settings")})
	for name, c := range map[string]struct {
		archive []byte
		want    string
	}{
		"empty":             {nil, "has no node.yaml"},
		"cut between files": {whole[:1024], "has no node.yaml"},
		"cut in a file":     {whole[:1540], "unexpected EOF"},
		"parent":            {archiveOf(t, Files{"keys/../../x": {1}}), "not a file in the node's directory"},
		"absolute":          {archiveOf(t, Files{"/x": {1}}), "not a file in the node's directory"},
		"whole node":        {archiveOf(t, Files{"./keys/node.key": {1}}), "a whole node"},
	} {
		if _, err := ReadArchive(bytes.NewReader(c.archive)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func FuzzReadArchive(f *testing.F) {
	f.Add(archiveOf(f, Files{"./keys/a": {1}, "node.yaml": {2}}))
	f.Fuzz(func(t *testing.T, archive []byte) {
		files, _ := ReadArchive(bytes.NewReader(archive))
		for name, data := range files {
			if !filepath.IsLocal(name) || data == nil {
				t.Errorf("got %q, which would leave the directory or delete a file", name)
			}
		}
	})
}
