package image

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/klauspost/compress/zstd"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/sandbox/kind"
)

func indexOf(images map[string]v1.Image) v1.ImageIndex {
	index := v1.ImageIndex(empty.Index)
	for platform, img := range images {
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: img, Descriptor: v1.Descriptor{Platform: must(v1.ParsePlatform(platform))}})
	}
	return index
}

func TestSources(t *testing.T) {
	_, host := startRegistry(t)
	img := hello("world")
	push(host+"/app:1", img)
	check(remote.WriteIndex(must(name.ParseReference(host+"/multi")), indexOf(map[string]v1.Image{
		"linux/mips": hello("mips"), "linux/" + runtime.GOARCH: img, "linux/" + runtime.GOARCH + "/v4": hello("v4"), "unknown/unknown": hello("none"),
	})))
	dir, two := layoutOf(t, img), layoutOf(t, hello("other"))
	check(layout.Path(two).AppendImage(img, tagged("v2")))
	var saved bytes.Buffer
	check(tarball.MultiWrite(map[name.Tag]v1.Image{must(name.NewTag("app:1")): img, must(name.NewTag("other:2")): hello("other")}, &saved))
	layer := tarOf("hello=world")
	old := oldArchive(layer, "")
	t.Chdir(filepath.Dir(dir))

	for name, ref := range map[string]string{
		"tag": host + "/app:1", "digest": host + "/app@" + must(img.Digest()).String(), "skopeo prefix": "docker://" + host + "/app:1", "index": host + "/multi",
		"layout": "oci:layout", "bare layout": "layout/", "layout tag": "oci:" + two + ":v2",
		"old archive":     "docker-archive:" + fileOf(t, "a", old),
		"gzipped archive": fileOf(t, "a b.tgz", gzipped(old)),
		"zstd layer":      fileOf(t, "a.tar", oldArchive(layer, string(must(zstd.NewWriter(nil)).EncodeAll(layer, nil)))),
		"archive tag":     fileOf(t, "a.tar", saved.Bytes()) + ":docker.io/library/app:1",
		"OCI archive":     "oci-archive:" + fileOf(t, "a.tar", tarOfDir(dir)),
	} {
		t.Run(name, func(t *testing.T) {
			p := prepare(t, openStore(t, Limits{}), templateOf(t, ref))
			if files := listing(p.Rootfs.Dir); !slices.Equal(files, []string{"hello=world"}) || !slices.Equal(p.Rootfs.Env, []string{"A=b"}) {
				t.Errorf("got %q and %q, want the image's file and environment", files, p.Rootfs.Env)
			}
		})
	}

	for ref, want := range map[string]string{
		"": "invalid reference", "Upper": "invalid reference", "https://" + host + "/app": "invalid reference", host + "/a/../b": "invalid reference",
		"oci:": "path is missing", "./none.tar": "not found", host + "/app:2": "not found",
		two: `tags ["v1" "v2"]`, two + ":v3": `the tags are ["v1" "v2"]`,
		fileOf(t, "a.tar", layer): "docker export", fileOf(t, "a.tar", old[:700]): "not a complete tar file", fileOf(t, "a.tgz", gzipped(old)[:99]): "not a complete tar file",
	} {
		if _, _, err := Resolve(t.Context(), ref); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", ref, err, want)
		}
	}
}

func TestWorkDirOfAnImageFromAnEarlierRelease(t *testing.T) {
	source := layoutOf(t, hello("world"))
	store, template := openStore(t, Limits{}), templateOf(t, source)
	saved := filepath.Join(prepare(t, store, template).Rootfs.Dir, "..", workDirFile)
	for _, step := range []struct{ remove, want string }{{saved, "/app"}, {source, "/app"}, {saved, ""}} {
		check(os.RemoveAll(step.remove))
		if got := prepare(t, store, template).Rootfs.WorkDir; got != step.want {
			t.Errorf("without %s: got %q, want %q", step.remove, got, step.want)
		}
	}
}

func TestRefusedImagesLeaveNothing(t *testing.T) {
	img := imageFor("", tarOf("a=1", "b=2"), tarOf("big="+strings.Repeat("x", 100_000)))
	m := must(img.Manifest())
	last := m.Layers[1].Digest
	damaged := func(h v1.Hash, change func([]byte) []byte) *kind.TemplateBody {
		dir := layoutOf(t, img)
		template := templateOf(t, dir)
		data := change(must(os.ReadFile(blobPath(dir, h))))
		check(os.Remove(blobPath(dir, h)))
		if data != nil {
			check(os.WriteFile(blobPath(dir, h), data, 0o600))
		}
		return template
	}
	pad := func(b []byte) []byte { return append(b, ' ') }
	good := templateOf(t, layoutOf(t, img))
	foreign := t.TempDir()
	check(must(layout.Write(foreign, empty.Index)).AppendIndex(indexOf(map[string]v1.Image{"linux/mips": img})))
	replaced := templateOf(t, fileOf(t, "a.tar", oldArchive(tarOf("a=1"), "")))
	replaced.Digest[0]++

	for name, c := range map[string]struct {
		template *kind.TemplateBody
		limits   Limits
		want     error
	}{
		"flipped bit":        {template: damaged(last, func(b []byte) []byte { b[len(b)/2]++; return b }), want: ErrCorrupt},
		"truncated layer":    {template: damaged(last, func(b []byte) []byte { return b[:len(b)/2] }), want: ErrCorrupt},
		"replaced layer":     {template: damaged(last, func([]byte) []byte { return gzipped(tarOf("c=3")) }), want: ErrCorrupt},
		"missing layer":      {template: damaged(last, func([]byte) []byte { return nil }), want: ErrNotFound},
		"changed config":     {template: damaged(m.Config.Digest, pad), want: ErrCorrupt},
		"changed manifest":   {template: damaged(must(img.Digest()), pad), want: ErrCorrupt},
		"wrong diff ID":      {template: templateOf(t, fileOf(t, "a.tar", oldArchive(tarOf("a=1"), string(tarOf("a=2"))))), want: ErrCorrupt},
		"replaced archive":   {template: replaced, want: ErrCorrupt},
		"unknown digest":     {template: &kind.TemplateBody{Image: good.Image, Digest: nhi.Digest{1}}, want: ErrNotFound},
		"bytes":              {good, Limits{Bytes: 50_000}, ErrTooLarge},
		"files":              {good, Limits{Files: 2}, ErrTooLarge},
		"layers":             {good, Limits{Layers: 1}, ErrTooLarge},
		"compressed archive": {templateOf(t, fileOf(t, "a.tgz", gzipped(oldArchive(tarOf("a=1"), "")))), Limits{Bytes: 2000}, ErrTooLarge},
		"operating system":   {template: templateOf(t, layoutOf(t, imageFor("windows/"+runtime.GOARCH))), want: ErrPlatform},
		"architecture":       {template: templateOf(t, layoutOf(t, imageFor("linux/mips"))), want: ErrPlatform},
		"index":              {template: templateOf(t, foreign), want: ErrPlatform},
	} {
		t.Run(name, func(t *testing.T) {
			s := openStore(t, c.limits)
			_, err := s.Prepare(t.Context(), c.template)
			if t.Log(err); !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
			if left := append(listing(s.images), listing(s.temp)...); len(left) > 0 {
				t.Errorf("got %.40q, want an empty store", left)
			}
		})
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := openStore(t, Limits{}).Prepare(ctx, good); !errors.Is(err, context.Canceled) || errors.Is(err, ErrCorrupt) {
		t.Errorf("got %v, want only the cancellation", err)
	}
}

func TestStoreFetchesOnceAndPrunes(t *testing.T) {
	server, host := startRegistry(t)
	var downloads atomic.Int32
	inner := server.Config.Handler
	server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/blobs/") {
			downloads.Add(1)
		}
		inner.ServeHTTP(w, r)
	})
	push(host+"/app", hello("pinned"))
	template := templateOf(t, host+"/app")
	push(host+"/app", hello("moved"))
	config := Config{Dir: t.TempDir(), Sources: Sources{Registries: []string{host}}}
	s := must(NewStore(config))
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() { must(s.Prepare(t.Context(), template)) })
	}
	wg.Wait()
	if got := downloads.Load(); got != 2 {
		t.Errorf("got %d downloads, want the configuration and one layer", got)
	}
	other := prepare(t, s, templateOf(t, host+"/app"))
	server.Close()

	check(os.Mkdir(filepath.Join(s.temp, "interrupted"), 0o700))
	s = must(NewStore(config))
	check(s.Prune([]nhi.Digest{template.Digest}))
	if got := listing(prepare(t, s, template).Rootfs.Dir); !slices.Contains(got, "hello=pinned") {
		t.Errorf("got %q after a restart, want the pinned image", got)
	}
	if _, err := os.Stat(other.Rootfs.Dir); err == nil || len(listing(s.temp)) > 0 {
		t.Errorf("got %v and %q, want the other image and the temporary files removed", err, listing(s.temp))
	}
}

func TestRegistryCredentials(t *testing.T) {
	server, host := startRegistry(t)
	inner := server.Config.Handler
	server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "ada" || password != "secret" {
			w.Header().Set("WWW-Authenticate", "Basic")
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		inner.ServeHTTP(w, r)
	})
	if _, _, err := Resolve(t.Context(), host+"/app"); err == nil || !strings.Contains(err.Error(), "docker login") {
		t.Errorf("got %v, want advice to log in", err)
	}
	t.Setenv("DOCKER_CONFIG", filepath.Dir(fileOf(t, "config.json", []byte(`{"auths":{"`+host+`":{"username":"ada","password":"secret"}}}`))))
	check(remote.Write(must(name.ParseReference(host+"/app")), hello("private"), remote.WithAuth(&authn.Basic{Username: "ada", Password: "secret"})))
	prepare(t, openStore(t, Limits{}), templateOf(t, host+"/app"))
}

func TestAllowedSources(t *testing.T) {
	s := must(NewStore(Config{Dir: t.TempDir(), Sources: Sources{Registries: []string{"docker.io/library", "registry.test:5000/team/"}, Directories: []string{"/srv/images/"}}}))
	for ref, want := range map[string]bool{
		"python:3.12-slim": true, "someone/python": false, "host": false,
		"registry.test:5000/team/app": true, "registry.test:5000/team2/app": false, "registry.test/team/app": false,
		"oci:/srv/images/a:v1": true, "oci:/srv/images2/a": false, "docker-archive:/srv/images/../a.tar": false, "oci:srv/images/a": false,
	} {
		r := must(parseReference(ref))
		if _, err := s.sources.allow(r); (err == nil) != want {
			t.Errorf("%s: got %v, want allowed = %v", ref, err, want)
		}
		if _, err := new(Sources).allow(r); err == nil {
			t.Errorf("%s is allowed by default", ref)
		}
	}
	for _, bad := range []Sources{{Registries: []string{""}}, {Registries: []string{"https://registry.test"}}, {Registries: []string{"*"}}, {Directories: []string{"images"}}} {
		if _, err := NewStore(Config{Dir: t.TempDir(), Sources: bad}); err == nil {
			t.Errorf("%+v is accepted", bad)
		}
	}

	inside, outside := layoutOf(t, hello("inside")), layoutOf(t, hello("outside"))
	check(os.Symlink(outside, inside+"-link"))
	config := Config{Dir: t.TempDir(), Sources: Sources{Directories: []string{filepath.Dir(inside)}}}
	prepare(t, must(NewStore(config)), templateOf(t, inside))
	if _, err := must(NewStore(config)).Prepare(t.Context(), templateOf(t, inside+"-link")); err == nil {
		t.Error("a link led out of the allowed directory")
	}
	if _, err := must(NewStore(Config{Dir: config.Dir})).Prepare(t.Context(), templateOf(t, inside)); !errors.Is(err, ErrNotAllowed) {
		t.Errorf("got %v for a stored image whose source is no longer allowed, want %v", err, ErrNotAllowed)
	}
}

func FuzzReference(f *testing.F) {
	for _, seed := range []string{"host", "python:3.12-slim", "a.test:1/bb@sha256:" + strings.Repeat("0", 64), "oci:/a:b", "docker-archive:a.tar:a/b:c"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		r, err := parseReference(text)
		if err != nil {
			return
		}
		if _, err := new(Sources).allow(r); err == nil {
			t.Errorf("%q is allowed by default", text)
		}
	})
}

func FuzzArchive(f *testing.F) {
	f.Add(oldArchive(tarOf("a=1"), ""))
	f.Add(gzipped(tarOf(`index.json={"manifests":[{"digest":"sha256:` + strings.Repeat("0", 64) + `"}]}`)))
	f.Fuzz(func(t *testing.T, data []byte) {
		ref, digest, err := Resolve(t.Context(), fileOf(t, "a.tar", data))
		if err != nil {
			return
		}
		s := openStore(t, Limits{Bytes: 1 << 20, Files: 100})
		if _, err := s.Prepare(t.Context(), &kind.TemplateBody{Image: ref, Digest: digest}); len(listing(s.temp)) > 0 || err != nil && len(listing(s.images)) > 0 {
			t.Errorf("files are left after %v", err)
		}
	})
}
