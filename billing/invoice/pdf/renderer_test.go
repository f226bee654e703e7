package pdf

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/image/font/gofont/goregular"

	"github.com/creto-systems/creto/billing/invoice"
)

func newRenderer(t testing.TB, o Options) *Renderer {
	t.Helper()
	r, err := NewRenderer(o)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func render(t testing.TB, r *Renderer, inv *invoice.Invoice) ([]byte, []Warning) {
	t.Helper()
	var b bytes.Buffer
	warnings, err := r.Render(&b, inv)
	if err != nil {
		t.Errorf("Render: %v", err)
	}
	return b.Bytes(), warnings
}

// visual returns the text of each line's clusters from left to right.
func visual(lines ...textLine) []string {
	var out []string
	for _, l := range lines {
		var b strings.Builder
		for _, c := range l {
			b.WriteString(c.text)
		}
		out = append(out, b.String())
	}
	return out
}

func TestMissingCharactersAreReplaced(t *testing.T) {
	r := newRenderer(t, Options{NoSystemFonts: true})
	inv := sample(1)
	inv.Details.Buyer, inv.Details.Note = "A\tB\r\nC 漢漢\x1b", "漢"
	inv.Details.Number = "Nr\U0001F600" // in the title and in the footer
	got, warnings := render(t, r, inv)
	want := []Warning{{"Invoice Nr\U0001F600", []rune{0x1F600}}, {"C 漢漢\x1b", []rune{'漢', 0x1b}}, {"漢", []rune{'漢'}}}
	if diff := cmp.Diff(want, warnings); diff != "" {
		t.Fatalf("warnings (-want +got):\n%s", diff)
	}
	if got, want := warnings[1].String(), `no font has U+6F22, U+001B in "C 漢漢\x1b"; the PDF shows a replacement character`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	inv.Details.Buyer, inv.Details.Note = "A B\nC \ufffd\ufffd\ufffd", "\ufffd"
	if replaced, _ := render(t, r, inv); !bytes.Equal(got, replaced) {
		t.Error("the PDF differs from one with replacement characters in the text")
	}
	if !regularFont.covers([]rune{0xfffd}) || !boldFont.covers([]rune{0xfffd}) {
		t.Error("a built-in font has no replacement character")
	}
}

// A renderer's output does not depend on what else it renders, before or at the same time.
func TestRendererIsReusable(t *testing.T) {
	shared := newRenderer(t, Options{NoSystemFonts: true})
	var wg sync.WaitGroup
	for n := range 8 {
		wg.Go(func() {
			inv := sample(n * 5)
			inv.Details.Buyer += strings.Repeat("漢", n%2)
			want, _ := render(t, newRenderer(t, Options{NoSystemFonts: true}), inv)
			for range 3 {
				if got, warnings := render(t, shared, inv); !bytes.Equal(got, want) || len(warnings) != n%2 {
					t.Errorf("invoice %d: got different bytes or warnings %v", n, warnings)
				}
			}
		})
	}
	wg.Wait()
}

func TestPlainInvoiceIsSmall(t *testing.T) {
	if b, _ := render(t, newRenderer(t, Options{}), sample(5)); len(b) > 16<<10 {
		t.Errorf("got %d bytes, want at most 16 KiB", len(b))
	}
}

func TestUnusableFonts(t *testing.T) {
	dir := t.TempDir()
	for name, data := range map[string][]byte{"text.ttf": []byte("no font"), "short.ttf": goregular.TTF[:2000]} {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, want := range map[string]string{
		"text.ttf": "not a valid TrueType", "short.ttf": "not a valid TrueType", "absent.ttf": "no such file", "": "no usable",
	} {
		path := filepath.Join(dir, name)
		if _, err := NewRenderer(Options{Fonts: []string{path}}); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path) {
			t.Errorf("%q: got %v, want the path and %q", name, err, want)
		}
	}
	// A damaged file in a directory is skipped.
	if err := os.WriteFile(filepath.Join(dir, "valid.ttf"), goregular.TTF, 0o600); err != nil {
		t.Fatal(err)
	}
	inv := sample(1)
	inv.Details.Buyer = "漢"
	if _, warnings := render(t, newRenderer(t, Options{Fonts: []string{dir}, NoSystemFonts: true}), inv); len(warnings) != 1 {
		t.Errorf("got warnings %v, want one", warnings)
	}
}

func TestWrap(t *testing.T) {
	ts := newTypesetter(newRenderer(t, Options{NoSystemFonts: true}).fonts, false)
	width := ts.line("000000", textStyle{}).width()
	for text, want := range map[string][]string{
		"":                 {""},
		"12 34 5678 9":     {"12 34", "5678 9"},
		"1 23456789012345": {"1", "234567", "890123", "45"},
		"1\n\n2\n":         {"1", "", "2"},
		"e\u0301\u202e12":  {"é12"},
	} {
		if diff := cmp.Diff(want, visual(ts.lines(text, textStyle{}, width)...)); diff != "" {
			t.Errorf("%q (-want +got):\n%s", text, diff)
		}
	}
}

func TestBidiOrder(t *testing.T) {
	// Capital letters stand for Hebrew letters, and # and * for Arabic digits.
	const ascii, actual = "ABCD#*", "אבגד١٢"
	translate := func(text, from, to string) string {
		return strings.Map(func(r rune) rune {
			for i, f := range []rune(from) {
				if f == r {
					return []rune(to)[i]
				}
			}
			return r
		}, text)
	}
	for logical, want := range map[string]string{
		"AB CD":            "DC BA",
		"AB 12 CD":         "DC 12 BA",
		"AB ltd. CD":       "DC .ltd BA",
		"to AB 12 CD end":  "to DC 12 BA end",
		"to AB 1,200 end":  "to 1,200 BA end",
		"to AB 12, end 34": "to 12 BA, end 34",
		"to #* AB":         "to BA #*",
		"12 AB":            "BA 12",
	} {
		text := []rune(translate(logical, ascii, actual))
		var line textLine
		for i, level := range bidiLevels(text, startsRightToLeft(text)) {
			line = append(line, cluster{text: string(text[i]), level: level})
		}
		reorder(line)
		if got := translate(visual(line)[0], actual, ascii); got != want {
			t.Errorf("%q: got %q, want %q", logical, got, want)
		}
	}
}

func FuzzRender(f *testing.F) {
	for _, seed := range []string{"", "\n", "a\u0301\u200d", "\u200d", "\xff) Tj", "שלום 12 (a)", "\u202eabc\u2066", "a\x1cב\x1db", strings.Repeat("word\n", 80), strings.Repeat("w", 3000)} {
		f.Add(seed)
	}
	r := newRenderer(f, Options{NoSystemFonts: true})
	f.Fuzz(func(t *testing.T, text string) {
		inv := sample(1)
		inv.Details = invoice.Details{Number: text, Issued: text, Buyer: text, Note: text}
		inv.Items[0].Charge, inv.Items[0].Unit, inv.Taxes[0].Name = text, text, text
		if b, _ := render(t, r, inv); !bytes.HasSuffix(b, []byte("%%EOF\n")) {
			t.Error("the PDF is incomplete")
		}
	})
}

func BenchmarkRender(b *testing.B) {
	for _, tt := range []struct{ name, buyer string }{{"latin", "Acme Ltd"}, {"japanese", "株式会社さくら"}, {"arabic", "شركة النور"}} {
		b.Run(tt.name, func(b *testing.B) {
			r, inv := newRenderer(b, Options{}), sample(5)
			inv.Details.Buyer = tt.buyer
			file, _ := render(b, r, inv)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := r.Render(io.Discard, inv); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(len(file)), "bytes/file")
		})
	}
}
