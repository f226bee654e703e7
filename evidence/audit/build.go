package audit

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/evidence/continuity"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

// LogFile is the name of the completeness file in an audit directory.
const LogFile = logFile

// Builder creates audit directories. A directory appears complete and verified, or not at all.
type Builder struct {
	Trust *verify.Trust
	// Client is nil to work offline.
	Client *creto.Client
	// Tenant is required to export from the cluster. Otherwise, if set, the input must be its log.
	Tenant nhi.ID
	// Export is a completeness file to use instead of exporting from the cluster.
	Export  string
	NoNames bool
	// Kinds, if set, has the kinds that this release knows. A population can be narrowed to another
	// kind only if the period has an entry of it.
	Kinds []string

	Progress evidence.Progress // in bytes of the log; may be nil
	Warn     func(message string)

	// Tests set these to rebuild the directories of earlier releases.
	format    string
	release05 bool
}

// Build creates a population or pack at out. A zero From or To in m means the start or the end of
// the log, or of the export.
func (b *Builder) Build(ctx context.Context, m Manifest, out string) (*Summary, error) {
	if err := m.Check(); err != nil {
		return nil, err
	}
	return b.stage(ctx, out, func(s *source, w *writer) error {
		path := filepath.Join(s.dir.root.Name(), logFile)
		h, err := b.getLog(ctx, &m, path)
		if err != nil {
			return err
		}
		m.From, m.To = cmp.Or(m.From, time.Unix(0, h.From)).UTC(), cmp.Or(m.To, time.Unix(0, h.To)).UTC()
		if err := checkCoverage(h, &m); err != nil {
			return err
		}
		if err := b.addReplay(ctx, &m, path); err != nil {
			return err
		}
		if m.Format, m.Restores = cmp.Or(b.format, Format), keyChanges(b.Trust, h); m.v1() {
			m.Restores = nil
		}
		if b.Kinds != nil {
			s.unknownKinds = unknownKinds(m.Kinds, b.Kinds)
		}
		if err := writeJSON(w, manifestFile, m); err != nil || b.Client == nil {
			return err
		}
		if err := b.fetchPeople(ctx, b.source(s.dir), w); err != nil {
			return err
		}
		grants, err := b.findAlways(ctx, b.source(s.dir))
		if err != nil {
			return err
		}
		return b.fetchOutside(ctx, b.source(s.dir), w, grants)
	})
}

// Sample creates a sample of a population directory at out. Without a Client, it only selects.
func (b *Builder) Sample(ctx context.Context, population string, size int, seed, out string) (*Summary, error) {
	return b.stage(ctx, out, func(s *source, w *writer) error {
		dir, err := openDirectory(population)
		if err != nil {
			return err
		}
		defer dir.root.Close()
		from := b.source(dir)
		if _, err := from.verify(ctx); err != nil {
			return fmt.Errorf("%s: %w", population, err)
		}
		s.release05 = from.release05 // the sample must be drawn from the same rows
		if len(from.omitted) > 0 {
			b.Warn(fmt.Sprintf("%s is from release 0.5, which omits %d rows; export it again to sample those too", population, len(from.omitted)))
		}
		m := *from.manifest
		if m.Type == TypePack {
			return fmt.Errorf("%s is a pack, not a population", population)
		}
		m.Type, m.Size, m.Seed, m.SelectOnly = TypeSample, size, seed, b.Client == nil
		if err := m.Check(); err != nil {
			return err
		}
		inputs := []string{logFile, delegationsFile, namesFile, continuity.FileName}
		for _, e := range from.outside {
			inputs = append(inputs, outsideFile(e.leaf.Index), bodyFile(e.leaf.Index))
		}
		for _, name := range inputs {
			if !dir.has(name) {
				continue
			}
			if err := dir.read(name, func(r io.Reader) error { return writeFile(w, name, r) }); err != nil {
				return err
			}
		}
		s.fetchEvidence = func(ctx context.Context, i *item) error { return b.fetchItem(ctx, s.header.Tenant, i, w) }
		return writeJSON(w, manifestFile, m)
	})
}

func (b *Builder) source(dir *directory) *source {
	// Audit statements are downloaded for a finished export, so only verification can require them.
	trust := *b.Trust
	trust.Audited = 0
	s := &source{dir: dir, trust: &trust, options: evidence.Options{Progress: b.Progress}}
	if !b.Tenant.IsZero() {
		s.options.Expect.Tenant = &b.Tenant
	}
	return s
}

// stage has writeInputs fill a temporary directory, derives the other files and renames it to out.
func (b *Builder) stage(ctx context.Context, out string, writeInputs func(*source, *writer) error) (*Summary, error) {
	out = filepath.Clean(out)
	if _, err := os.Lstat(out); err == nil {
		return nil, &fs.PathError{Op: "create", Path: out, Err: fs.ErrExist}
	}
	temp, err := os.MkdirTemp(filepath.Dir(out), "."+filepath.Base(out)+".partial-")
	if err != nil {
		return nil, &fs.PathError{Op: "create", Path: out, Err: cmp.Or(errors.Unwrap(err), err)}
	}
	defer os.RemoveAll(temp) // nothing is left after the rename
	dir, err := openDirectory(temp)
	if err != nil {
		return nil, err
	}
	defer dir.root.Close()
	s, w := b.source(dir), &writer{root: dir.root}
	s.release05 = b.release05
	if err := writeInputs(s, w); err != nil {
		return nil, err
	}
	if err := s.load(); err != nil {
		return nil, err
	}
	summary, err := s.derive(ctx, w)
	// Windows cannot rename an open directory.
	if err := cmp.Or(w.err(), err, dir.root.Close()); err != nil {
		return nil, err
	}
	return summary, os.Rename(temp, out)
}

// getLog puts the completeness file at path.
func (b *Builder) getLog(ctx context.Context, m *Manifest, path string) (*verify.CompletenessHeader, error) {
	if b.Export == "" {
		return b.fetchLog(ctx, m, path)
	}
	h, err := evidence.ReadHeader(b.Export)
	if err != nil {
		return nil, err
	}
	f, err := os.Open(b.Export)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	_, err = evidence.Download(ctx, path, func(ctx context.Context) (io.Reader, error) { return &progressReader{ctx: ctx, r: f}, nil })
	return h, err
}

func writeFile(w *writer, name string, r io.Reader) error {
	f := w.create(name)
	_, err := io.Copy(f, r)
	return cmp.Or(err, f.Close(), w.err())
}

func writeJSON(w *writer, name string, v any) error {
	f := w.create(name)
	e := json.NewEncoder(f)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	return cmp.Or(e.Encode(v), f.Close(), w.err())
}
