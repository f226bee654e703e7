package image

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

const (
	whiteoutPrefix = ".wh."
	opaqueMarker   = ".wh..wh..opq"
	maxLinkHops    = 40
	maxPathBytes   = 4096
)

// node is a file of the root file system.
type node struct {
	parent   *node
	name     string
	children map[string]*node // nil unless it is a directory
	symlink  bool
	layer    int // the last layer that wrote it or something below it
}

func (n *node) path() string {
	if n.parent == nil {
		return "."
	}
	return n.parent.path() + "/" + n.name
}

// unpacker applies layers to a directory. It mirrors the directory in memory to tell the current
// layer's files from lower ones, and to resolve symbolic links as they resolve in the sandbox.
// All writes also go through os.Root.
//
// Files lose their owners and are readable by everyone, because sandboxes run as one fixed
// user. Devices, pipes, extended attributes and the setuid, setgid and sticky bits are dropped.
type unpacker struct {
	root          *os.Root
	top           *node
	layer         int
	limits        Limits
	files         int
	read, written int64
}

func newUnpacker(dir string, limits Limits) (*unpacker, error) {
	if err := errors.Join(os.Mkdir(dir, 0o755), os.Chmod(dir, 0o755)); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(dir)
	return &unpacker{root: root, top: &node{children: map[string]*node{}}, limits: limits}, err
}

// applyBlob applies a layer and checks both of its digests.
func (u *unpacker) applyBlob(ctx context.Context, blob io.Reader, d v1.Descriptor, diffID v1.Hash) error {
	stored, unpacked := sha256.New(), sha256.New()
	blob = io.TeeReader(io.LimitReader(blob, d.Size+1), stored)
	plain, _, err := decompress(blob)
	if err == nil {
		defer plain.Close()
		err = u.applyTar(ctx, io.TeeReader(plain, unpacked))
	}
	if err == nil {
		_, err = io.Copy(io.Discard, blob)
	}
	if err != nil {
		return asCorrupt("damaged or truncated", err)
	}
	if err := checkHash(stored, d.Digest); err != nil {
		return err
	}
	return checkHash(unpacked, diffID)
}

// applyTar applies one layer and reads it to its end.
func (u *unpacker) applyTar(ctx context.Context, layer io.Reader) error {
	u.layer++
	bounded := &boundedReader{ctx, layer, u.read, u.limits.Bytes}
	defer func() { u.read = bounded.read }()
	r := tar.NewReader(bounded)
	for {
		h, err := r.Next()
		if err == io.EOF {
			_, err = io.Copy(io.Discard, bounded)
			return err
		} else if err != nil {
			return err
		}
		if err := u.apply(h, r); err != nil {
			return fmt.Errorf("entry %.200q: %w", h.Name, err)
		}
	}
}

func (u *unpacker) apply(h *tar.Header, content io.Reader) error {
	name := path.Clean(strings.TrimLeft(h.Name, "/"))
	switch {
	case name == "." || h.Typeflag == tar.TypeXGlobalHeader:
		return nil
	case name == ".." || strings.HasPrefix(name, "../"):
		return corrupt("the path leaves the root")
	}
	dirName, base := path.Split(name)
	hidden, whiteout := strings.CutPrefix(base, whiteoutPrefix)
	dir, err := u.directory(dirName, !whiteout || base == opaqueMarker)
	switch {
	case err != nil || dir == nil:
		return err
	case base == opaqueMarker:
		return u.hideChildren(dir)
	case whiteout:
		return u.hide(dir.children[hidden])
	}
	old := dir.children[base]
	if h.Typeflag == tar.TypeDir && old != nil && old.children != nil {
		old.layer = u.layer
		return nil
	}
	if err := u.remove(old); err != nil {
		return err
	}
	switch h.Typeflag {
	case tar.TypeDir:
		_, err = u.mkdir(dir, base)
		return err
	case tar.TypeChar, tar.TypeBlock, tar.TypeFifo:
		return nil
	}
	n, err := u.insert(dir, base)
	if err != nil {
		return err
	}
	switch h.Typeflag {
	case tar.TypeReg, tar.TypeGNUSparse:
		return u.writeFile(n.path(), h, content)
	case tar.TypeSymlink:
		n.symlink = true
		return u.root.Symlink(h.Linkname, n.path())
	case tar.TypeLink:
		return u.link(n, h.Linkname)
	}
	return corrupt("unknown entry type %q", h.Typeflag)
}

func (u *unpacker) writeFile(name string, h *tar.Header, content io.Reader) error {
	if h.Size > u.limits.Bytes-u.written { // a sparse file is larger than its entry
		return tooManyBytes(u.limits.Bytes)
	}
	u.written += h.Size
	mode := os.FileMode(0o644)
	if h.Mode&0o111 != 0 {
		mode = 0o755
	}
	f, err := u.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	// Hiding ReadFrom keeps read errors apart from disk errors.
	_, err = io.Copy(struct{ io.Writer }{f}, content)
	if err := errors.Join(err, f.Chmod(mode), f.Close()); err != nil {
		return err
	}
	return u.root.Chtimes(name, h.ModTime, h.ModTime) // Python checks its bytecode against this time
}

func (u *unpacker) link(n *node, target string) error {
	dirName, base := path.Split(path.Clean(target))
	dir, err := u.directory(dirName, false)
	if err != nil {
		return err
	}
	if dir == nil || dir.children[base] == nil || dir.children[base] == n || dir.children[base].children != nil {
		return corrupt("hard link to %.200q, which is not a file in the image", target)
	}
	n.symlink = dir.children[base].symlink
	return u.root.Link(dir.children[base].path(), n.path())
}

// directory resolves a path with the image as the root. It creates missing directories if create
// is set, and otherwise returns nil for them.
func (u *unpacker) directory(name string, create bool) (dir *node, err error) {
	dir = u.top
	for hops := 0; name != ""; {
		var element string
		element, name, _ = strings.Cut(name, "/")
		switch next := dir.children[element]; {
		case element == ".." && dir.parent != nil:
			dir = dir.parent
		case isDotOrEmpty(element):
		case next != nil && next.children != nil:
			dir = next
		case next != nil && next.symlink:
			if hops++; hops > maxLinkHops {
				return nil, corrupt("too many levels of symbolic links")
			}
			target, err := u.root.Readlink(next.path())
			if err != nil {
				return nil, err
			}
			if name = target + "/" + name; path.IsAbs(target) {
				dir = u.top
			}
		case !create:
			return nil, nil
		case next != nil:
			return nil, corrupt("%.200q is not a directory", next.path())
		default:
			if dir, err = u.mkdir(dir, element); err != nil {
				return nil, err
			}
		}
	}
	for n := dir; create && n != nil; n = n.parent {
		n.layer = u.layer
	}
	return dir, nil
}

func (u *unpacker) insert(dir *node, name string) (*node, error) {
	n := &node{parent: dir, name: strings.Clone(name), layer: u.layer}
	if u.files++; u.files > u.limits.Files {
		return nil, fmt.Errorf("%w: it has more than %d files", ErrTooLarge, u.limits.Files)
	}
	if len(n.path()) > maxPathBytes {
		return nil, corrupt("the path is longer than %d bytes", maxPathBytes)
	}
	dir.children[n.name] = n
	return n, nil
}

func (u *unpacker) mkdir(dir *node, name string) (*node, error) {
	n, err := u.insert(dir, name)
	if err != nil {
		return nil, err
	}
	n.children = map[string]*node{}
	if err := u.root.Mkdir(n.path(), 0o755); err != nil {
		return nil, err
	}
	return n, u.root.Chmod(n.path(), 0o755)
}

func (u *unpacker) remove(n *node) error {
	if n == nil {
		return nil
	}
	delete(n.parent.children, n.name)
	return u.root.RemoveAll(n.path())
}

// hide removes what lower layers put at n. A whiteout never affects its own layer.
func (u *unpacker) hide(n *node) error {
	if n == nil || n.layer < u.layer {
		return u.remove(n)
	}
	return u.hideChildren(n)
}

func (u *unpacker) hideChildren(dir *node) error {
	for _, child := range dir.children {
		if err := u.hide(child); err != nil {
			return err
		}
	}
	return nil
}

// put adds or replaces a regular file.
func (u *unpacker) put(name string, content []byte) error {
	return u.apply(&tar.Header{Typeflag: tar.TypeReg, Name: name, Size: int64(len(content))}, strings.NewReader(string(content)))
}
