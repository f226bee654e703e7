package image

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/creto-systems/creto/sandbox/kind"
)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// tarOf builds a tar file from "dir/", "file=content", "link->target", "hard=>target" and headers.
func tarOf(entries ...any) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, entry := range entries {
		h, ok := entry.(tar.Header)
		var content string
		if !ok {
			text := entry.(string)
			if name, target, ok := strings.Cut(text, "->"); ok {
				h = tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: target}
			} else if name, target, ok := strings.Cut(text, "=>"); ok {
				h = tar.Header{Typeflag: tar.TypeLink, Name: name, Linkname: target}
			} else if strings.HasSuffix(text, "/") {
				h = tar.Header{Typeflag: tar.TypeDir, Name: text, Mode: 0o700}
			} else {
				h.Name, content, _ = strings.Cut(text, "=")
				h.Size, h.Mode = int64(len(content)), 0o600
			}
		}
		check(w.WriteHeader(&h))
		must(io.WriteString(w, content))
	}
	check(w.Close())
	return b.Bytes()
}

func gzipped(data []byte) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	must(w.Write(data))
	check(w.Close())
	return b.Bytes()
}

func imageFor(platform string, layers ...[]byte) v1.Image {
	goos, arch, _ := strings.Cut(cmp.Or(platform, "linux/"+runtime.GOARCH), "/")
	img := must(mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: goos, Architecture: arch, Config: v1.Config{Env: []string{"A=b"}, WorkingDir: "/app"}}))
	for _, data := range layers {
		img = must(mutate.AppendLayers(img, must(tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data)), nil }))))
	}
	return img
}

func hello(text string) v1.Image { return imageFor("", tarOf("hello="+text)) }

func tagged(tag string) layout.Option {
	return layout.WithAnnotations(map[string]string{"org.opencontainers.image.ref.name": tag})
}

func layoutOf(t *testing.T, img v1.Image) string {
	dir := filepath.Join(t.TempDir(), "layout")
	check(must(layout.Write(dir, empty.Index)).AppendImage(img, tagged("v1")))
	return dir
}

func blobPath(dir string, h v1.Hash) string { return filepath.Join(dir, "blobs", h.Algorithm, h.Hex) }

func fileOf(t *testing.T, name string, data []byte) string {
	path := filepath.Join(t.TempDir(), name)
	check(os.WriteFile(path, data, 0o600))
	return path
}

func tarOfDir(dir string) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	check(w.AddFS(os.DirFS(dir)))
	check(w.Close())
	return b.Bytes()
}

// oldArchive is what `docker save` wrote before version 25, with a repeated layer as a link.
func oldArchive(layer []byte, stored string) []byte {
	id := fmt.Sprintf("sha256:%x", sha256.Sum256(layer))
	config := must(json.Marshal(map[string]any{
		"os": "linux", "architecture": runtime.GOARCH, "config": map[string]any{"Env": []string{"A=b"}}, "rootfs": map[string]any{"diff_ids": []string{id, id}},
	}))
	return tarOf("a/layer.tar="+cmp.Or(stored, string(layer)), "b/layer.tar->../a/layer.tar", "c.json="+string(config),
		`manifest.json=[{"Config":"c.json","RepoTags":["app:1"],"Layers":["a/layer.tar","b/layer.tar"]}]`)
}

func startRegistry(t *testing.T, options ...registry.Option) (*httptest.Server, string) {
	t.Setenv("DOCKER_CONFIG", filepath.Dir(fileOf(t, "config.json", []byte("{}"))))
	server := httptest.NewServer(registry.New(append(options, registry.Logger(log.New(io.Discard, "", 0)))...))
	t.Cleanup(server.Close)
	return server, strings.TrimPrefix(server.URL, "http://")
}

func push(ref string, img v1.Image) { check(remote.Write(must(name.ParseReference(ref)), img)) }

func templateOf(t *testing.T, ref string) *kind.TemplateBody {
	t.Helper()
	canonical, digest, err := Resolve(t.Context(), ref)
	if err != nil {
		t.Fatal(err)
	}
	return &kind.TemplateBody{Image: canonical, Digest: digest}
}

func openStore(t *testing.T, limits Limits) *Store {
	return must(NewStore(Config{Dir: t.TempDir(), Sources: Sources{Any: true}, Limits: limits}))
}

func prepare(t *testing.T, s *Store, template *kind.TemplateBody) *Prepared {
	t.Helper()
	p, err := s.Prepare(t.Context(), template)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// listing describes a directory in the notation of tarOf.
func listing(dir string) (out []string) {
	check(filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		switch name := must(filepath.Rel(dir, path)); {
		case err != nil || name == ".":
		case d.IsDir():
			out = append(out, name+"/")
		case d.Type() == fs.ModeSymlink:
			out = append(out, name+"->"+must(os.Readlink(path)))
		default:
			out = append(out, name+"="+string(must(os.ReadFile(path))))
		}
		return err
	}))
	return out
}
