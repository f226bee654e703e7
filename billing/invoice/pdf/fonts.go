package pdf

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"sync"

	"github.com/go-text/typesetting/font"
	ot "github.com/go-text/typesetting/font/opentype"
	"github.com/go-text/typesetting/font/opentype/tables"
	"golang.org/x/image/font/gofont/gobold"
	"golang.org/x/image/font/gofont/goregular"
)

// A fontSource is a font that is loaded in two steps, each at most once: its character map to
// search it, and all of it to draw with it.
type fontSource struct {
	cmap   func() (font.Cmap, error)
	font   func() (*font.Font, error)
	system bool
}

// covers reports whether the font can draw all of text. A font that fails to load covers nothing.
func (s *fontSource) covers(text []rune) bool {
	cmap, err := s.cmap()
	if err != nil {
		return false
	}
	for _, r := range text {
		if id, ok := cmap.Lookup(r); (!ok || id == 0) && !invisible(r) {
			return false
		}
	}
	_, err = s.font()
	return err == nil
}

func builtinFont(data []byte) *fontSource {
	s := &fontSource{font: sync.OnceValues(func() (*font.Font, error) {
		face, err := font.ParseTTF(bytes.NewReader(data))
		if err != nil {
			return nil, err
		}
		return face.Font, nil
	})}
	s.cmap = sync.OnceValues(func() (font.Cmap, error) {
		f, err := s.font()
		if err != nil {
			return nil, err
		}
		return f.Cmap, nil
	})
	return s
}

var regularFont, boldFont = builtinFont(goregular.TTF), builtinFont(gobold.TTF)

func fileFont(path string, system bool) *fontSource {
	return &fontSource{
		cmap:   sync.OnceValues(func() (font.Cmap, error) { return readFont(path, readCmap) }),
		font:   sync.OnceValues(func() (*font.Font, error) { return readFont(path, readOutlines) }),
		system: system,
	}
}

var errNotAFont = errors.New("not a valid TrueType or OpenType font")

// readFont applies read to the font in a file, or to the most regular font of a collection.
func readFont[T any](path string, read func(*ot.Loader) (T, error)) (result T, err error) {
	f, err := os.Open(path)
	if err != nil {
		return result, err
	}
	defer f.Close()
	defer func() {
		if recover() != nil { // one damaged file among the system's fonts must not stop an invoice
			err = errNotAFont
		}
	}()
	loaders, err := ot.NewLoaders(f)
	if err != nil || len(loaders) == 0 {
		return result, errNotAFont
	}
	best, bestDistance := loaders[0], math.Inf(1)
	for _, ld := range loaders {
		d, _ := font.Describe(ld, nil)
		distance := math.Abs(float64(d.Aspect.Weight - font.WeightNormal))
		if d.Aspect.Style == font.StyleItalic {
			distance += 1000
		}
		if distance < bestDistance {
			best, bestDistance = ld, distance
		}
	}
	return read(best)
}

// readOutlines loads a font. The library accepts one with damaged outlines, which would draw nothing.
func readOutlines(ld *ot.Loader) (*font.Font, error) {
	f, err := font.NewFont(ld)
	if err != nil {
		return nil, errNotAFont
	}
	if _, ok := font.NewFace(f).GlyphDataOutline(0); !ok {
		return nil, errNotAFont
	}
	return f, nil
}

// readCmap returns the character map of a font that can be embedded.
func readCmap(ld *ot.Loader) (font.Cmap, error) {
	has := func(tags ...string) bool {
		return slices.ContainsFunc(tags, func(tag string) bool { return ld.HasTable(ot.MustNewTag(tag)) })
	}
	if !has("glyf", "CFF ", "CFF2") || has("COLR", "sbix", "CBDT") {
		return nil, errors.New("color and bitmap fonts are not supported")
	}
	// fsType in the OS/2 table holds the embedding permissions.
	const restricted, noSubsetting, bitmapOnly = 0x2, 0x100, 0x200
	if os2, _ := ld.RawTable(ot.MustNewTag("OS/2")); len(os2) >= 10 {
		if t := binary.BigEndian.Uint16(os2[8:]); t&0xf == restricted || t&(noSubsetting|bitmapOnly) != 0 {
			return nil, errors.New("its license does not allow embedding a subset")
		}
	}
	raw, err := ld.RawTable(ot.MustNewTag("cmap"))
	if err != nil {
		return nil, errNotAFont
	}
	table, _, err := tables.ParseCmap(raw)
	if err != nil {
		return nil, errNotAFont
	}
	cmap, _, err := font.ProcessCmap(table, tables.FPNone)
	return cmap, err
}

// A fontSet lists the fallback fonts in order of preference.
type fontSet struct {
	fallbacks func() []*fontSource
}

func newFontSet(o Options) (*fontSet, error) {
	for _, s := range []*fontSource{regularFont, boldFont} {
		if _, err := s.font(); err != nil {
			return nil, fmt.Errorf("read built-in font: %w", err)
		}
	}
	var configured []*fontSource
	for _, path := range o.Fonts {
		sources, err := configuredFonts(path)
		if err != nil {
			return nil, fmt.Errorf("font %s: %w", path, err)
		}
		configured = append(configured, sources...)
	}
	return &fontSet{sync.OnceValue(func() []*fontSource {
		if !o.NoSystemFonts {
			for _, path := range findFonts(systemFontDirs()) {
				configured = append(configured, fileFont(path, true))
			}
		}
		return configured
	})}, nil
}

// configuredFonts returns the font in a file, or the usable fonts below a directory.
func configuredFonts(path string) ([]*fontSource, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, errors.Unwrap(err) // the caller names the path
	}
	if !info.IsDir() {
		s := fileFont(path, false)
		if _, err := s.cmap(); err != nil {
			return nil, err
		}
		_, err := s.font()
		return []*fontSource{s}, err
	}
	var sources []*fontSource
	for _, file := range findFonts([]string{path}) {
		sources = append(sources, fileFont(file, false))
	}
	if !slices.ContainsFunc(sources, func(s *fontSource) bool { return s.covers(nil) }) {
		return nil, errors.New("the directory has no usable .ttf, .otf, .ttc or .otc file")
	}
	return sources, nil
}

// find returns the first font that covers text, starting with primary, or nil.
func (fs *fontSet) find(primary *fontSource, text []rune) *fontSource {
	if primary.covers(text) {
		return primary
	}
	for _, s := range fs.fallbacks() {
		if s.covers(text) {
			return s
		}
	}
	return nil
}
