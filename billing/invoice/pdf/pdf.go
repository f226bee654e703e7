// Package pdf renders an invoice as an A4 document.
//
// The built-in font has most Latin, Greek and Cyrillic letters. A [Renderer] takes other
// characters from configured and system fonts. The same invoice and fonts give the same bytes.
package pdf

import (
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/creto-systems/creto/billing/invoice"
)

// Options selects the fonts for characters that the built-in font lacks.
type Options struct {
	// Fonts lists TrueType or OpenType files, collections and directories. They are tried in this
	// order, before the system's fonts.
	Fonts []string
	// NoSystemFonts makes the output independent of the fonts installed on the machine.
	NoSystemFonts bool
}

// A Renderer renders invoices. It loads each font once, when an invoice first needs it, and is
// safe for concurrent use.
type Renderer struct {
	fonts   *fontSet
	strict  bool      // a warning is an error
	workers sync.Pool // of *worker
}

// worker holds the caches and buffers that one rendering uses at a time.
type worker struct {
	text *typesetter
	doc  document
}

// NewRenderer returns a renderer, or an error that names a configured font that cannot be used.
func NewRenderer(o Options) (*Renderer, error) {
	fonts, err := newFontSet(o)
	if err != nil {
		return nil, err
	}
	return &Renderer{fonts: fonts}, nil
}

// Render writes an invoice to w. A character that no font has is drawn as U+FFFD and reported in
// a warning.
func (r *Renderer) Render(w io.Writer, inv *invoice.Invoice) ([]Warning, error) {
	rows, err := inv.Rows()
	if err != nil {
		return nil, err
	}
	title := strings.TrimSpace("Invoice " + inv.Details.Number)
	return r.render(w, title, inv.Details.Issued, inv.Currency, func(l *layout) { l.invoice(inv, rows) })
}

// render writes the pages that draw lays out.
func (r *Renderer) render(w io.Writer, title, issued, currency string, draw func(*layout)) ([]Warning, error) {
	wk, ok := r.workers.Get().(*worker)
	if !ok {
		wk = &worker{text: newTypesetter(r.fonts, r.strict)}
	}
	defer r.workers.Put(wk)
	wk.text.reset(currency)
	wk.doc.reset()

	draw(&layout{text: wk.text, doc: &wk.doc, title: title})
	warnings := wk.text.warnings
	if r.strict && len(warnings) > 0 {
		return nil, &GlyphError{warnings[0].Missing[0]}
	}
	if err := wk.doc.writeTo(w, title, issued); err != nil {
		return nil, fmt.Errorf("write PDF: %w", err)
	}
	return warnings, nil
}

// A Warning reports characters that were replaced because no font has them.
type Warning struct {
	Text    string // the line of the invoice that contains them
	Missing []rune // each character once
}

// String names the first few characters and the start of their text.
func (w Warning) String() string {
	const maxNamed, maxText = 4, 60
	var names []string
	for _, r := range w.Missing[:min(len(w.Missing), maxNamed)] {
		names = append(names, fmt.Sprintf("%U", r))
	}
	list := strings.Join(names, ", ")
	if more := len(w.Missing) - maxNamed; more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	text := []rune(w.Text)
	if len(text) > maxText {
		text = append(text[:maxText], '…')
	}
	return fmt.Sprintf("no font has %s in %q; the PDF shows a replacement character", list, string(text))
}

// GlyphError is the error of [Write] for a character that the built-in font lacks.
type GlyphError struct{ Rune rune }

func (e *GlyphError) Error() string {
	return fmt.Sprintf("the PDF font supports only Latin, Greek and Cyrillic letters, not %q", e.Rune)
}

var builtinRenderer = sync.OnceValues(func() (*Renderer, error) {
	fonts, err := newFontSet(Options{NoSystemFonts: true})
	return &Renderer{fonts: fonts, strict: true}, err
})

// Write renders an invoice with the built-in font only, and returns a [GlyphError] for any other
// character. Use a [Renderer] for text in all scripts.
func Write(w io.Writer, inv *invoice.Invoice) error {
	r, err := builtinRenderer()
	if err != nil {
		return err
	}
	_, err = r.Render(w, inv)
	return err
}
