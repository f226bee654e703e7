package main

import (
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"runtime"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// serveImage serves an image with sh and curl from a registry on loopback. The reference has a digest,
// so setup never looks it up. The digest of the image "host" would differ between machines.
func serveImage(dir string) (reference string) {
	layer := filepath.Join(dir, "layer.tar")
	const script = `tar -chf "$0" /bin/sh /usr/bin/curl $(ldd /usr/bin/curl | grep -o '/[^ ]*')`
	check(exec.Command("sh", "-c", script, layer).Run())
	base := must(mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH}))
	image := must(mutate.AppendLayers(base, must(tarball.LayerFromFile(layer))))
	server := httptest.NewServer(registry.New())
	reference = server.Listener.Addr().String() + "/coder@" + must(image.Digest()).String()
	check(remote.Write(must(name.ParseReference(reference)), image))
	return reference
}
