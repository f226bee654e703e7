package savedwork

import (
	"archive/tar"
	"archive/zip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"

	"github.com/creto-systems/creto/internal/tartree"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	// MaxSize limits the zip file. Half of it is for files outside commits.
	MaxSize = 256 << 20
	// PartSize is how much of it one call carries.
	PartSize = 1 << 20

	// The names in the zip file.

	ManifestFile = "work.json"
	MainBundle   = "work.bundle" // for the repository in the working directory
	FilesDir     = "files"       // changed files that no bundle has, by their path in the working directory
	LFSDir       = "lfs"

	// Refspec names all the refs of a bundle.
	Refspec = prefix + "*"
	prefix  = "refs/saved/"
)

// A Manifest describes the zip file. Its texts come from the sandbox.
type Manifest struct {
	Bundles    []Bundle `json:"bundles,omitempty"`
	LFSObjects int      `json:"lfs_objects,omitempty"`
	Files      int      `json:"files,omitempty"`
	Deleted    []string `json:"deleted,omitempty"`  // files whose deletion no bundle has
	Problems   []string `json:"problems,omitempty"` // what is left out, and why
}

// A Bundle has the work in one repository.
type Bundle struct {
	File       string   `json:"file"`
	Repository string   `json:"repository"` // the directory in the sandbox
	Refs       []string `json:"refs"`       // without their prefix
	Checkout   string   `json:"checkout"`   // the one of Refs from which to continue
}

// Parts yields the parts of a run's latest save. It ends after an error.
func Parts(tenant nhi.ID, claim uint64, read func(*cretov1.ReadRunWorkRequest) (*cretov1.ReadRunWorkResponse, error)) iter.Seq2[*cretov1.ReadRunWorkResponse, error] {
	return func(yield func(*cretov1.ReadRunWorkResponse, error) bool) {
		var sequence uint64
		for part := range uint32(MaxSize / PartSize) {
			resp, err := read(&cretov1.ReadRunWorkRequest{Tenant: tenant[:], Claim: claim, Sequence: sequence, Part: part})
			if !yield(resp, err) || err != nil || resp.GetLast() {
				return
			}
			sequence = resp.GetWork().GetSequence()
		}
		yield(nil, errors.New("the saved work has too many parts"))
	}
}

// Unpack extracts a zip file into a directory, and writes nothing outside it. Links that can lead outside
// are left out, and added to the manifest's problems.
func Unpack(r io.ReaderAt, size int64, dir string) (m Manifest, _ error) {
	z, err := zip.NewReader(r, size)
	if err != nil {
		return m, err
	}
	manifest, err := z.Open(ManifestFile)
	if err != nil {
		return m, err
	}
	defer manifest.Close()
	if err := json.NewDecoder(io.LimitReader(manifest, 2*maxOutput)).Decode(&m); err != nil {
		return m, fmt.Errorf("%s: %w", ManifestFile, err)
	}
	entries, archive := io.Pipe()
	converted := make(chan struct{})
	go func() {
		defer close(converted)
		archive.CloseWithError(toTar(z, tar.NewWriter(archive)))
	}()
	err = tartree.Extract(entries, dir, tartree.Options{MaxBytes: 4 * MaxSize})
	entries.Close()
	<-converted
	if errors.Is(err, tartree.ErrExternalLinks) {
		m.Problems = append(m.Problems, "left out: "+err.Error())
		return m, nil
	}
	return m, err
}

func toTar(z *zip.Reader, w *tar.Writer) error {
	const maxLink = 4096
	for _, f := range z.File {
		content, err := f.Open()
		if err != nil {
			return err
		}
		h := &tar.Header{Typeflag: tar.TypeReg, Name: f.Name, Mode: int64(f.Mode().Perm()), Size: int64(f.UncompressedSize64), ModTime: f.Modified}
		if f.Mode()&fs.ModeSymlink != 0 {
			target, err := io.ReadAll(io.LimitReader(content, maxLink))
			if err != nil {
				return err
			}
			h.Typeflag, h.Linkname, h.Size = tar.TypeSymlink, string(target), 0
		}
		if err := w.WriteHeader(h); err != nil {
			return err
		}
		if _, err := io.Copy(w, content); err != nil {
			return err
		}
	}
	return w.Close()
}
