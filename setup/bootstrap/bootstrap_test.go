//go:build unix

package bootstrap

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/server/datadir"
)

const address = "creto-0.test:7400"

var nodeFiles = map[string]string{
	"./genesis.cbor": "genesis", "./keys/node.key": "key",
	"./node.yaml": "listen: {peer: 'creto-0.test:7400', grpc: 'creto-0.test:7401'}\nlog: {level: warn}\n",
}

func tarball(files map[string]string, more ...*tar.Header) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for name, text := range files {
		w.WriteHeader(&tar.Header{Name: name, Size: int64(len(text)), Mode: 0o644})
		io.WriteString(w, text)
	}
	for _, h := range more {
		w.WriteHeader(h)
	}
	w.Close()
	return b.Bytes()
}

func compress(data []byte) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Write(data)
	w.Close()
	return b.Bytes()
}

// fakeSecret is an API server with one Secret.
type fakeSecret struct {
	archive  []byte // nil once it is deleted
	deleting bool   // a finalizer holds it
	onDelete func(w http.ResponseWriter)
}

func (f *fakeSecret) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	switch {
	case f.archive == nil:
		http.Error(w, `{"reason": "NotFound"}`, http.StatusNotFound)
	case r.Method == http.MethodGet:
		s := secret{Data: map[string][]byte{archiveKey: f.archive}}
		if f.deleting {
			s.Metadata.Deleted = "2026-01-01T00:00:00Z"
		}
		json.NewEncoder(w).Encode(s)
	case f.onDelete != nil:
		f.onDelete(w)
	default:
		f.archive = nil
	}
	return w.Result(), nil
}

// seed calls Seed, and checks that the directory exists exactly if that succeeds.
func (f *fakeSecret) seed(t *testing.T, dir string) error {
	t.Helper()
	api := &Kubernetes{client: &http.Client{Transport: f}, secrets: "https://api.test/"}
	err := Seed(t.Context(), api, "seed", dir, address)
	if _, statErr := os.Stat(dir); (err == nil) != (statErr == nil) {
		t.Errorf("Seed returned %v, and stat of its directory %v", err, statErr)
	}
	return err
}

func TestSeedWorksOnce(t *testing.T) {
	f := &fakeSecret{archive: compress(tarball(nodeFiles))}
	if err := f.seed(t, t.TempDir()+"/node"); err != nil {
		t.Fatal(err)
	}
	if err := f.seed(t, t.TempDir()+"/node"); !errors.Is(err, ErrNoSeed) {
		t.Errorf("second volume: got %v, want ErrNoSeed", err)
	}
	f = &fakeSecret{archive: compress(tarball(nodeFiles)), deleting: true}
	if err := f.seed(t, t.TempDir()+"/node"); !errors.Is(err, ErrNoSeed) {
		t.Errorf("Secret with a finalizer: got %v, want ErrNoSeed", err)
	}
}

func TestSeedAfterFailedDeletion(t *testing.T) {
	for name, c := range map[string]struct {
		status  int
		reason  string
		deleted bool
		want    error
	}{
		"forbidden":     {403, "Forbidden", false, nil},
		"lost response": {504, "Timeout", true, nil},
		"used by other": {404, "NotFound", true, ErrNoSeed},
	} {
		dir, f := t.TempDir()+"/node", &fakeSecret{archive: compress(tarball(nodeFiles))}
		f.onDelete = func(w http.ResponseWriter) {
			if f.onDelete = nil; c.deleted {
				f.archive = nil
			}
			http.Error(w, `{"reason": "`+c.reason+`"}`, c.status)
		}
		if err := f.seed(t, dir); err == nil {
			t.Errorf("%s: the first attempt succeeded", name)
		}
		if err := f.seed(t, dir); !errors.Is(err, c.want) || f.archive != nil {
			t.Errorf("%s: the second attempt got %v, want %v and no Secret", name, err, c.want)
		}
	}
}

func TestInvalidSeedIsKept(t *testing.T) {
	with := func(name, text string) []byte {
		files := maps.Clone(nodeFiles)
		files[name] = text
		return compress(tarball(files))
	}
	for want, archive := range map[string][]byte{
		"not a gzip file":       tarball(nodeFiles),
		"damaged archive":       with("x", "")[:60],
		"has no genesis.cbor":   compress(tarball(map[string]string{"node1/genesis.cbor": ""})),
		`"../x" is not`:         with("../x", ""),
		`"link" is not`:         compress(tarball(nodeFiles, &tar.Header{Name: "link", Typeflag: tar.TypeSymlink, Linkname: "keys"})),
		"more than 8 MiB":       with("state", strings.Repeat("0", maxArchive)),
		"address creto-1.test:": with("./node.yaml", "listen: {peer: 'creto-1.test:7400'}"),
	} {
		f := &fakeSecret{archive: archive}
		if err := f.seed(t, t.TempDir()+"/node"); err == nil || !strings.Contains(err.Error(), want) || f.archive == nil {
			t.Errorf("got %v, want an error with %q and the Secret kept", err, want)
		}
	}
}

func TestConfigure(t *testing.T) {
	dir, settings := t.TempDir(), t.TempDir()+"/settings.yaml"
	if err := unpack(compress(tarball(nodeFiles)), dir); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		settings, level, format string
		valid                   bool
	}{
		{"log: {level: debug}", "debug", "", true},
		{"log: {level: loud}", "debug", "", false},
		{"logs: {}", "debug", "", false},
		{"log: {format: json}", "warn", "json", true}, // a removed setting returns to the original
	} {
		if err := os.WriteFile(settings, []byte("listen: {peer: ':7400', grpc: ':7401'}\n"+step.settings), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := Configure(dir, settings, address); (err == nil) != step.valid {
			t.Errorf("%s: got %v, want success: %v", step.settings, err, step.valid)
		}
		c, err := datadir.LoadConfig(filepath.Join(dir, datadir.ConfigFile))
		if err != nil || c.Log != (datadir.LogConfig{Level: step.level, Format: step.format}) || c.Listen.Peer != ":7400" || c.Advertise.Peer != address {
			t.Errorf("%s: got %+v and %v", step.settings, c, err)
		}
	}
}

func FuzzUnpack(f *testing.F) {
	f.Add(tarball(nodeFiles))
	f.Add(tarball(map[string]string{"a/../../x": "x"}))
	f.Fuzz(func(t *testing.T, archive []byte) {
		parent := t.TempDir()
		dir := filepath.Join(parent, "node")
		_ = unpack(compress(archive), dir)
		filepath.Walk(parent, func(name string, info fs.FileInfo, err error) error {
			if err == nil && name != parent && (!strings.HasPrefix(name+"/", dir+"/") || info.Mode()&^(fs.ModeDir|0o700) != 0) {
				t.Errorf("created %s with mode %v", name, info.Mode())
			}
			return nil
		})
	})
}
