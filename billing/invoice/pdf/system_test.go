package pdf

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/test/lane"
)

// installedFont returns the path of a system font.
func installedFont(t *testing.T, name, debianPackage string) string {
	t.Helper()
	files := findFonts(systemFontDirs())
	i := slices.IndexFunc(files, func(path string) bool { return filepath.Base(path) == name })
	if i < 0 {
		lane.Missing(t, "font %s is not installed (package %s)", name, debianPackage)
	}
	return files[i]
}

// Poppler reads the file without complaint and finds the text of every script in it.
func TestScripts(t *testing.T) {
	lane.System(t)
	pdftotext, pdftoppm := lane.Program(t, "pdftotext"), lane.Program(t, "pdftoppm")
	fonts := []string{installedFont(t, "DejaVuSans.ttf", "fonts-dejavu-core"), installedFont(t, "wqy-microhei.ttc", "fonts-wqy-microhei")}
	words := []string{"Nguyễn Thị Hương", "株式会社さくら", "通义千问", "한국상사", "شركة النور", "חברת שלום"}
	inv := sample(1)
	inv.Details.Buyer = strings.Join(words, "\n")
	inv.Details.Note = strings.Repeat("يرجى سداد مبلغ 1,465.34 يورو (EUR) خلال 30 يومًا من تاريخ الفاتورة. ", 3)
	inv.Items[0].Charge, inv.Taxes[0].Name = "model 通义 (שלום 12 עולם) v2", "ضريبة"
	inv.Balances = []invoice.Balance{{Name: "محفظة"}}

	for name, o := range map[string]Options{"system": {}, "configured": {Fonts: fonts, NoSystemFonts: true}} {
		file, warnings := render(t, newRenderer(t, o), inv)
		if len(warnings) > 0 {
			t.Errorf("%s: got warnings %v, want none", name, warnings)
		}
		if prefix := os.Getenv("CRETO_PDF"); prefix != "" {
			if err := os.WriteFile(prefix+name+".pdf", file, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		run := func(program string, args ...string) string {
			var stderr bytes.Buffer
			cmd := exec.CommandContext(t.Context(), program, args...)
			cmd.Stdin, cmd.Stderr = bytes.NewReader(file), &stderr
			out, err := cmd.Output()
			if err != nil || stderr.Len() > 0 {
				t.Fatalf("%s: %s: %v\n%s", name, program, err, &stderr)
			}
			return string(out)
		}
		run(pdftoppm, "-r", "30", "-") // loads the embedded font
		text := run(pdftotext, "-", "-")
		for _, want := range append(words, "Invoice INV-000007", "1,465.34 EUR") {
			if !strings.Contains(text, want) {
				t.Errorf("%s: %q is not in the text:\n%s", name, want, text)
			}
		}
	}
}

// Arabic letters take their joined forms, which DejaVu Sans also has as presentation forms.
func TestArabicIsShaped(t *testing.T) {
	lane.System(t)
	r := newRenderer(t, Options{Fonts: []string{installedFont(t, "DejaVuSans.ttf", "fonts-dejavu-core")}, NoSystemFonts: true})
	ts := newTypesetter(r.fonts, false)
	f := ts.face(r.fonts.fallbacks()[0])
	line := ts.line("سلام", textStyle{autoDirection: true})
	want := []rune{0xFEE1, 0xFEFC, 0xFEB3} // from the left: isolated meem, final lam-alef, initial seen
	if len(line) != len(want) {
		t.Fatalf("got %d clusters, want %d", len(line), len(want))
	}
	for i, form := range want {
		id, _ := f.NominalGlyph(form)
		if !bytes.Equal(line[i].glyphs[0].charstring, f.outline(id).charstring) {
			t.Errorf("glyph %d is not %U", i, form)
		}
	}
}
