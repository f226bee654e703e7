// Command releaseimage builds Creto's container image with ko and writes it as an OCI archive.
// `make release` runs it from the repository's root.
//
// ko reads its base image from a registry. This command generates the base and serves it on
// loopback, so the build contacts no other registry.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

type options struct {
	out, staged, version, commit string
	archs                        []string
}

func main() {
	var o options
	flag.StringVar(&o.out, "o", "", "archive to write")
	flag.StringVar(&o.staged, "staged", "bin/package", "directory with LICENSE, share/verify.html and notices/linux_ARCH")
	flag.StringVar(&o.version, "version", "", "version, which is also the image's tag")
	flag.StringVar(&o.commit, "commit", "", "commit ID")
	flag.Parse()
	o.archs = flag.Args()
	if err := run(context.Background(), o); err != nil {
		fmt.Fprintln(os.Stderr, "releaseimage:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	if o.out == "" || o.version == "" || len(o.archs) == 0 {
		return errors.New("usage: releaseimage -o FILE -version VERSION [-commit ID] ARCH [ARCH...]")
	}
	tmp, err := os.MkdirTemp("", "creto-image-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)

	base, err := baseIndex(ctx, o)
	if err != nil {
		return fmt.Errorf("generate the base image: %w", err)
	}
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	defer server.Close()
	ref, err := name.NewTag(server.Listener.Addr().String() + "/base:latest")
	if err != nil {
		return err
	}
	if err := remote.WriteIndex(ref, base, remote.WithContext(ctx)); err != nil {
		return fmt.Errorf("serve the base image: %w", err)
	}

	built := filepath.Join(tmp, "built")
	ko := exec.CommandContext(ctx, "ko", "build", "./cmd/creto", "--platform=all", "--jobs=1",
		"--push=false", "--sbom=none", "--oci-layout-path="+built)
	// Inherited settings could select another base image or a Docker daemon.
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, "KO_") {
			ko.Env = append(ko.Env, v)
		}
	}
	ko.Env = append(ko.Env, "KO_CONFIG_PATH=deploy/packages/ko.yaml",
		"KO_DEFAULTBASEIMAGE="+ref.String(), "KO_DOCKER_REPO="+ref.RegistryStr())
	if out, err := ko.CombinedOutput(); err != nil {
		return fmt.Errorf("ko build: %w\n%s", err, out)
	}
	return writeArchive(o.out, built, filepath.Join(tmp, "tagged"), o.version)
}
