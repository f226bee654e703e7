package secretfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func write(t *testing.T, contents string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte(contents), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestRead(t *testing.T) {
	const utf16 = "\xff\xfek\x00e\x00y\x00\r\x00\n\x00"
	for _, c := range []struct {
		name, file    string
		options       Options
		want, problem string
	}{
		{"white space", "\ufeff key\t\r\n", Options{Limit: 16}, "key", ""},
		{"password", " key \r\n\n", Options{Limit: 16, KeepSpaces: true}, " key ", ""},
		{"several lines", "a\r\nb\r\n", Options{Limit: 16}, "a\nb", ""},
		{"at the limit", utf16, Options{Limit: 4}, "key", ""},
		{"over the limit", utf16, Options{Limit: 3}, "", "larger than 3 bytes"},
		{"at the limit before decoding", utf16, Options{Limit: 12, AnyEncoding: true}, "key", ""},
		{"over the limit before decoding", utf16, Options{Limit: 11, AnyEncoding: true}, "", "larger than 11 bytes"},
		{"Latin-1", "key\xe9\n", Options{Limit: 16}, "", "UTF-8"},
		{"Latin-1 kept", "key\xe9\n", Options{Limit: 16, AnyEncoding: true}, "key\xe9", ""},
		{"blank", " \n", Options{Limit: 16}, "", "is empty"},
	} {
		path := write(t, c.file)
		got, err := Read(path, c.options)
		if got != c.want || (err != nil) != (c.problem != "") {
			t.Errorf("%s: got %q and %v, want %q", c.name, got, err, c.want)
		}
		if err == nil {
			continue
		}
		if text, named := strings.CutPrefix(err.Error(), path); !named || !strings.Contains(text, c.problem) || strings.Contains(text, "key") {
			t.Errorf("%s: got %q, want the file and %q, without the contents", c.name, err, c.problem)
		}
	}
	if _, err := Read(filepath.Join(t.TempDir(), "missing"), Options{Access: Owner}); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v for a missing file, want fs.ErrNotExist", err)
	}
}

func TestReadPrefix(t *testing.T) {
	path := write(t, "\xff\r\nrest")
	for n, want := range map[int]string{3: "\xff\r\n", 100: "\xff\r\nrest"} {
		if got, err := ReadPrefix(path, n, Owner); err != nil || string(got) != want {
			t.Errorf("%d bytes: got %q and %v, want %q", n, got, err, want)
		}
	}
}
