package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// uid is the user and group that the image runs as.
const uid = 65532

// baseIndex returns one base image per architecture. The contents come from the Go toolchain and
// modules, so that the image does not inherit the build machine's trusted roots.
func baseIndex(ctx context.Context, o options) (v1.ImageIndex, error) {
	files, err := timeZones(ctx)
	if err != nil {
		return nil, err
	}
	files["etc/ssl/certs/ca-certificates.crt"] = caRoots()
	files["etc/passwd"] = fmt.Appendf(nil, "root:x:0:0::/:/sbin/nologin\ncreto:x:%d:%[1]d::/home/creto:/sbin/nologin\n", uid)
	files["etc/group"] = fmt.Appendf(nil, "root:x:0:\ncreto:x:%d:\n", uid)
	if files["usr/share/creto/LICENSE"], err = os.ReadFile(filepath.Join(o.staged, "LICENSE")); err != nil {
		return nil, err
	}
	if files["usr/share/creto/verify.html"], err = os.ReadFile(filepath.Join(o.staged, "share", "verify.html")); err != nil {
		return nil, err
	}

	var index v1.ImageIndex = empty.Index
	for _, arch := range o.archs {
		if files["usr/share/creto/THIRD_PARTY_NOTICES"], err = os.ReadFile(filepath.Join(o.staged, "notices", "linux_"+arch)); err != nil {
			return nil, err
		}
		img, err := baseImage(o, arch, files)
		if err != nil {
			return nil, err
		}
		platform := &v1.Platform{OS: "linux", Architecture: arch}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: img, Descriptor: v1.Descriptor{Platform: platform}})
	}
	return index, nil
}

func baseImage(o options, arch string, files map[string][]byte) (v1.Image, error) {
	root, err := rootFS(files)
	if err != nil {
		return nil, err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(root)), nil }
	layer, err := tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return nil, err
	}
	img, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: arch, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			User:       fmt.Sprintf("%d:%[1]d", uid),
			WorkingDir: "/home/creto",
			Env:        []string{"PATH=/usr/bin", "HOME=/home/creto"},
			Labels: map[string]string{
				"org.opencontainers.image.title":    "creto",
				"org.opencontainers.image.licenses": "Apache-2.0",
				"org.opencontainers.image.version":  o.version,
				"org.opencontainers.image.revision": o.commit,
			},
		},
	})
	if err != nil {
		return nil, err
	}
	img = mutate.ConfigMediaType(mutate.MediaType(img, types.OCIManifestSchema1), types.OCIConfigJSON)
	return mutate.AppendLayers(img, layer)
}

// rootFS returns a tar archive of files, their parents and the writable directories.
func rootFS(files map[string][]byte) ([]byte, error) {
	headers := map[string]tar.Header{
		"tmp":           {Typeflag: tar.TypeDir, Mode: 0o1777},
		"home/creto":    {Typeflag: tar.TypeDir, Mode: 0o700, Uid: uid, Gid: uid},
		"var/lib/creto": {Typeflag: tar.TypeDir, Mode: 0o700, Uid: uid, Gid: uid},
		"usr/bin/creto": {Typeflag: tar.TypeSymlink, Mode: 0o777, Linkname: "/ko-app/creto"},
	}
	for name, data := range files {
		headers[name] = tar.Header{Typeflag: tar.TypeReg, Mode: 0o644, Size: int64(len(data))}
	}
	for _, name := range slices.Collect(maps.Keys(headers)) {
		for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
			headers[dir] = tar.Header{Typeflag: tar.TypeDir, Mode: 0o755}
		}
	}

	var buf bytes.Buffer
	w := tar.NewWriter(&buf)
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		h := headers[name]
		h.Name = name
		if err := w.WriteHeader(&h); err != nil {
			return nil, err
		}
		if _, err := w.Write(files[name]); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return buf.Bytes(), err
}

// caRoots returns Mozilla's trusted roots. It omits partly distrusted roots, because a PEM file
// cannot express their constraints.
func caRoots() []byte {
	out := []byte("# Mozilla's trusted roots (MPL-2.0), from golang.org/x/crypto/x509roots/fallback.\n")
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return out
}

// timeZones returns the Go toolchain's time zone database, by path in the image.
// `creto tenant add-zone` reads these files.
func timeZones(ctx context.Context) (map[string][]byte, error) {
	goroot, err := exec.CommandContext(ctx, "go", "env", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("go env GOROOT: %w", err)
	}
	zones, err := zip.OpenReader(filepath.Join(strings.TrimSpace(string(goroot)), "lib", "time", "zoneinfo.zip"))
	if err != nil {
		return nil, err
	}
	defer zones.Close()
	files := map[string][]byte{}
	for _, f := range zones.File {
		if files["usr/share/zoneinfo/"+f.Name], err = fs.ReadFile(zones, f.Name); err != nil {
			return nil, err
		}
	}
	return files, nil
}
