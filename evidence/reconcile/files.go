package reconcile

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/evidence/reconcile/providerfile"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// FileError reports a provider's file that cannot be used.
type FileError struct{ Err error }

func (e *FileError) Error() string { return e.Err.Error() }
func (e *FileError) Unwrap() error { return e.Err }

func fileError(format string, args ...any) error { return &FileError{fmt.Errorf(format, args...)} }

// File is one of a provider's files.
type File struct {
	Name   string `json:"name"`
	SHA256 string `json:"sha256"`
	Format string `json:"format"`

	digest nhi.Digest
	inPack bool
	// export is the same for the parts of one export, and 0 for a file that is not a part.
	export       int
	manifestRows int // 0 if no manifest states the file's rows

	// read sets these.
	provider         string
	pages, lastPages int
	rows             int // counted by load
}

// companionFile matches what providers deliver with an export: manifests, permission checks, folder
// markers, and the large bodies in Bedrock's hourly folders. AWS also has bills in a folder named data.
var companionFile = regexp.MustCompile(`([/_-][Mm]anifest\.json|amazon-bedrock-logs-permission-check|` +
	`aws-logs-write-test|aws-programmatic-access-test-object|/_SUCCESS|_\$folder\$|` +
	`/(\d\d/data/[^/]+|data/[0-9a-f-]{36})_(input|output)[\w-]*\.(json|png|jpe?g|gif|webp|pdf|bin)(\.gz)?)$`)

func isCompanion(f File) bool { return companionFile.MatchString("/" + filepath.ToSlash(f.Name)) }

// listFiles hashes the files at paths and in directories below them. It orders them by digest and
// drops copies, so that a result does not depend on their order. If delivered, it also drops
// companion files and groups the parts of each export.
func listFiles(paths []string, delivered bool) (files []File, dropped int, _ error) {
	for _, path := range paths {
		info, err := os.Stat(path)
		switch {
		case err != nil:
		case !info.IsDir():
			files = append(files, File{Name: path})
		default:
			err = fs.WalkDir(os.DirFS(path), ".", func(name string, d fs.DirEntry, err error) error {
				switch hidden := err == nil && name != "." && isClutter(d.Name()); {
				case hidden && d.IsDir():
					return fs.SkipDir
				case err == nil && !hidden && !d.IsDir():
					files = append(files, File{Name: filepath.Join(path, name)})
				}
				return err
			})
		}
		if err != nil {
			return nil, 0, &FileError{err}
		}
	}
	found := len(files)
	if delivered {
		for _, f := range files {
			if isCompanion(f) && strings.HasSuffix(strings.ToLower(f.Name), "manifest.json") {
				if err := checkManifest(f.Name, files); err != nil {
					return nil, 0, err
				}
			}
		}
		files = slices.DeleteFunc(files, isCompanion)
	}
	if len(files) == 0 {
		return nil, 0, fileError("%s has no files with calls or charges", strings.Join(paths, ", "))
	}
	for i := range files {
		f := &files[i]
		var err error
		if f.digest, err = copyFile(io.Discard, f.Name); err != nil {
			return nil, 0, &FileError{err}
		}
		f.SHA256 = fmt.Sprintf("%x", f.digest[:])
	}
	slices.SortStableFunc(files, func(a, b File) int {
		// Of two copies, keep the one that a manifest describes.
		return cmp.Or(bytes.Compare(a.digest[:], b.digest[:]), cmp.Compare(b.manifestRows, a.manifestRows))
	})
	files = slices.CompactFunc(files, func(a, b File) bool { return a.digest == b.digest })
	if delivered {
		numberExports(files)
	}
	return files, found - len(files), nil
}

// isClutter reports whether a file manager or a spreadsheet adds such a file to a directory.
func isClutter(name string) bool {
	return strings.HasPrefix(name, ".") || strings.HasPrefix(name, "~$") || name == "Thumbs.db" || name == "desktop.ini"
}

// copyFile writes a regular file to w and returns its SHA-256.
func copyFile(w io.Writer, name string) (digest nhi.Digest, _ error) {
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return digest, fmt.Errorf("%s is not a regular file; save it first, because it is read more than once", name)
	}
	f, err := os.Open(name)
	if err != nil {
		return digest, err
	}
	defer f.Close()
	sum := sha256.New()
	_, err = io.Copy(io.MultiWriter(w, sum), f)
	return nhi.Digest(sum.Sum(nil)), err
}

// recordedDigests returns the Digests of a [kind.ReconcileBody].
func recordedDigests(files []File) (digests []nhi.Digest) {
	all := sha256.New()
	for _, f := range files {
		digests = append(digests, f.digest)
		all.Write(f.digest[:])
	}
	if len(files) > kind.MaxReconciledDigests {
		return []nhi.Digest{nhi.Digest(all.Sum(nil))}
	}
	return digests
}

// read passes each record to visit. It fails if the file changed after it was hashed.
func (f *File) read(ctx context.Context, zone *time.Location, v1 bool, visit func(providerfile.Format, *providerfile.Record) error) error {
	in, err := os.Open(f.Name)
	if err != nil {
		return &FileError{err}
	}
	defer in.Close()
	sum := sha256.New()
	r, err := providerfile.Open(f.Name, io.TeeReader(in, sum), providerfile.Options{Zone: zone, InPack: f.inPack, V1: v1})
	if err != nil {
		return &FileError{err}
	}
	for f.Format = r.Format().Name; ctx.Err() == nil; {
		record, err := r.Next()
		if errors.Is(err, io.EOF) {
			if _, err := io.Copy(sum, in); err != nil || nhi.Digest(sum.Sum(nil)) != f.digest {
				return fileError("%s changed while it was read; try again when it is complete", f.Name)
			}
			f.provider = r.Format().Provider
			f.pages, f.lastPages = r.Pages()
			return nil
		}
		if err != nil {
			return &FileError{err}
		}
		if err := visit(r.Format(), &record); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// incompleteReports returns the formats of which the files have pages, but no last page.
func incompleteReports(files []File) (formats []string) {
	for _, f := range files {
		// A page without entries does not show which report it belongs to.
		ends := func(g File) bool { return g.lastPages > 0 && (g.Format == f.Format || f.rows == 0 || g.rows == 0) }
		if f.pages > 0 && !slices.Contains(formats, f.Format) && !slices.ContainsFunc(files, ends) {
			formats = append(formats, f.Format)
		}
	}
	return formats
}
