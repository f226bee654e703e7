// Package image turns the image of a sandbox template into a root file system.
//
// A client calls Resolve to pin a reference to a digest. A node calls Store.Prepare, which trusts
// only that digest: every byte that it unpacks is reachable from it by SHA-256.
package image

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/creto-systems/creto/nhi"
)

// Host is the reference of the development image, which uses the host's programs.
const Host = "host"

// Reasons for which an image is refused.
var (
	ErrNotAllowed = errors.New("source is not allowed on this node")
	ErrNotFound   = errors.New("not found")
	ErrCorrupt    = errors.New("corrupt image")
	ErrTooLarge   = errors.New("image is too large")
	ErrPlatform   = errors.New("wrong platform")
)

const (
	layoutScheme  = "oci"
	archiveScheme = "docker-archive"
)

// reference is a parsed image reference. The zero value is the host image.
type reference struct {
	remote            name.Reference
	scheme, path, tag string // of a local image
}

func (r reference) String() string {
	switch {
	case r.remote != nil:
		return r.remote.Name()
	case r.path == "":
		return Host
	}
	return strings.TrimSuffix(r.scheme+":"+r.path+":"+r.tag, ":")
}

// parseReference parses a reference without looking at the file system.
func parseReference(text string) (reference, error) {
	if text == Host {
		return reference{}, nil
	}
	scheme, rest, _ := strings.Cut(text, ":")
	if scheme == "oci-archive" {
		scheme = archiveScheme // the content decides how a tar file is read
	}
	if scheme == layoutScheme || scheme == archiveScheme {
		path, tag, _ := strings.Cut(rest, ":")
		if path == "" {
			return reference{}, errors.New("the path is missing")
		}
		return reference{scheme: scheme, path: filepath.Clean(path), tag: tag}, nil
	}
	text = strings.TrimPrefix(text, "docker://")
	remote, err := name.ParseReference(text)
	if err != nil || strings.Contains(text, "://") || slices.ContainsFunc(strings.Split(remote.Context().RepositoryStr(), "/"), isDotOrEmpty) {
		return reference{}, errors.New("invalid reference; use NAME[:TAG], NAME@sha256:DIGEST, oci:DIR[:TAG], docker-archive:FILE[:TAG] or host")
	}
	return reference{remote: remote}, nil
}

func isDotOrEmpty(element string) bool { return element == "" || element == "." || element == ".." }

// addScheme recognizes a bare path. A directory that merely has an image's name is not one.
func addScheme(text string) string {
	path, _, _ := strings.Cut(text, ":")
	if slices.Contains([]string{Host, layoutScheme, archiveScheme, ""}, path) {
		return text
	}
	_, err := os.Stat(filepath.Join(path, "oci-layout"))
	tarFile := slices.ContainsFunc([]string{".tar", ".tar.gz", ".tgz", ".tar.zst"}, func(ext string) bool { return strings.HasSuffix(path, ext) })
	if err == nil || tarFile || filepath.IsAbs(path) || path[0] == '.' || path[0] == '~' {
		return layoutScheme + ":" + text
	}
	return text
}

// Resolve returns the form of a reference that nodes understand, and the digest that it names now.
// For a multi-platform image, that is the digest of the index. A reference that already has a
// digest is not looked up, so the client needs no access to its registry.
func Resolve(ctx context.Context, ref string) (canonical string, digest nhi.Digest, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("image %q: %w", ref, err)
		}
	}()
	r, err := parseReference(addScheme(strings.TrimSpace(ref)))
	if err != nil {
		return "", digest, err
	}
	var h v1.Hash
	switch {
	case r.remote != nil:
		h, err = resolveRemote(ctx, r.remote)
	case r.path != "":
		h, err = resolveLocal(ctx, &r)
	default:
		host, err := describeHost(ctx)
		if err != nil {
			return "", digest, err
		}
		return Host, host.digest(), nil
	}
	if err != nil {
		return "", digest, err
	}
	raw, err := hex.DecodeString(h.Hex)
	if err != nil || h.Algorithm != "sha256" || len(raw) != len(digest) {
		return "", digest, fmt.Errorf("digest %s is not a SHA-256 digest", h)
	}
	return r.String(), nhi.Digest(raw), nil
}

// resolveLocal makes r canonical and returns the digest of the image that it names.
func resolveLocal(ctx context.Context, r *reference) (h v1.Hash, err error) {
	if rest, ok := strings.CutPrefix(r.path, "~/"); ok { // shells do not expand it after "oci:"
		home, err := os.UserHomeDir()
		if err != nil {
			return h, err
		}
		r.path = filepath.Join(home, rest)
	}
	if r.path, err = filepath.Abs(r.path); err != nil {
		return h, err
	}
	if strings.Contains(r.path, ":") {
		return h, fmt.Errorf("path %s contains a colon; move the image", r.path)
	}
	src, err := openLocal(ctx, *r, "", "", defaultMaxBytes)
	if err != nil {
		return h, err
	}
	defer src.Close()
	r.scheme = layoutScheme
	if src.archive {
		r.scheme = archiveScheme
	}
	if h, err = src.head(); err != nil {
		return h, err
	}
	_, err = readManifest(ctx, src, h)
	return h, err
}

func hashOf(d nhi.Digest) v1.Hash { return v1.Hash{Algorithm: "sha256", Hex: hex.EncodeToString(d[:])} }
