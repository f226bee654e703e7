package pdf

import (
	"bytes"
	"compress/zlib"
	"crypto/sha256"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"time"
	"unicode/utf16"
)

// A4 in mm, and PDF points per mm.
const (
	pageWidth   = 210.0
	pageHeight  = 297.0
	pointsPerMM = 72 / 25.4
)

// maxGlyphs is the number of glyphs that one embedded font holds besides .notdef.
const maxGlyphs = math.MaxUint16 - 1

// A character is a glyph and the text that copying it yields.
type character struct {
	*outline
	text string
}

// A document collects pages of text and rules and writes them as a PDF file with one embedded
// font, which holds the glyphs that the pages use. Positions are in mm from the top left corner.
type document struct {
	pages      [][]byte
	characters []character // by character ID, from 1
	ids        map[character]int

	out        bytes.Buffer
	offsets    []int // by object number, from 1
	compressor *zlib.Writer
	compressed bytes.Buffer
}

func (d *document) reset() {
	d.pages, d.characters, d.ids = nil, d.characters[:0], make(map[character]int, 128)
	d.offsets = d.offsets[:0]
	d.out.Reset()
}

func (d *document) addPage() { d.pages = append(d.pages, make([]byte, 0, 8<<10)) }

// rule draws a horizontal line. Gray is from 0, black, to 1.
func (d *document) rule(left, right, y, gray float64) {
	page := &d.pages[len(d.pages)-1]
	y = (pageHeight - y) * pointsPerMM
	*page = appendOp(*page, "G 0.57 w", gray)
	*page = appendOp(*page, "m", left*pointsPerMM, y)
	*page = appendOp(*page, "l S", right*pointsPerMM, y)
}

// text draws a line with its baseline at y. Size is in points.
func (d *document) text(line textLine, x, y, size, gray float64) {
	if len(line) == 0 {
		return
	}
	page := &d.pages[len(d.pages)-1]
	b := appendOp(*page, "g BT /F", gray)
	b = appendOp(b, "Tf", size)
	b = appendOp(b, "Td [<", x*pointsPerMM, (pageHeight-y)*pointsPerMM)
	// Within the loop, a hexadecimal string in the array of a TJ operator is always open.
	const closeText, openText = ">] TJ\n", "[<"
	shift, rise := 0, 0
	for _, c := range line {
		// The font maps single glyphs to text. A cluster of several needs its text stated.
		if len(c.glyphs) > 1 {
			b = append(appendUTF16(append(b, closeText+"/Span <</ActualText <FEFF"...), c.text), ">>> BDC "+openText...)
		}
		for i, g := range c.glyphs {
			if g.dy != rise {
				rise = g.dy
				b = appendOp(append(b, closeText...), "Ts "+openText, float64(rise)*size/em)
			}
			if shift += g.dx; shift != 0 {
				b = append(strconv.AppendInt(append(b, '>'), int64(-shift), 10), '<')
			}
			ch := character{g.outline, "\u200b"} // for readers that ignore ActualText
			if i == 0 {
				ch.text = c.text
			}
			b = appendHex(b, uint16(d.characterID(ch)))
			shift = g.advance - g.dx - g.width
		}
		if len(c.glyphs) > 1 {
			b = append(b, closeText+"EMC "+openText...)
		}
	}
	b = append(b, closeText...)
	if rise != 0 {
		b = append(b, "0 Ts "...)
	}
	*page = append(b, "ET\n"...)
}

func (d *document) characterID(c character) int {
	id := d.ids[c]
	if id == 0 {
		d.characters = append(d.characters, c)
		id = len(d.characters)
		d.ids[c] = id
	}
	return id
}

// appendOp appends operands, rounded to two places, and their operator.
func appendOp(b []byte, op string, operands ...float64) []byte {
	for _, v := range operands {
		b = append(strconv.AppendFloat(append(b, ' '), math.Round(v*100)/100, 'f', -1, 64), ' ')
	}
	return append(b, op...)
}

func appendHex(b []byte, v uint16) []byte {
	const digits = "0123456789ABCDEF"
	return append(b, digits[v>>12], digits[v>>8&15], digits[v>>4&15], digits[v&15])
}

// appendUTF16 appends text in hexadecimal, so that no text can be read as PDF syntax.
func appendUTF16(b []byte, text string) []byte {
	for _, unit := range utf16.Encode([]rune(text)) {
		b = appendHex(b, unit)
	}
	return b
}

// object writes a dictionary and returns its object number.
func (d *document) object(format string, args ...any) int {
	d.offsets = append(d.offsets, d.out.Len())
	fmt.Fprintf(&d.out, "%d 0 obj\n<<%s>>\nendobj\n", len(d.offsets), fmt.Sprintf(format, args...))
	return len(d.offsets)
}

// stream writes compressed data and returns its object number.
func (d *document) stream(entries string, data []byte) int {
	d.compressed.Reset()
	if d.compressor == nil {
		d.compressor, _ = zlib.NewWriterLevel(&d.compressed, zlib.BestSpeed)
	}
	d.compressor.Reset(&d.compressed)
	_, _ = d.compressor.Write(data) // writes to memory
	_ = d.compressor.Close()
	d.offsets = append(d.offsets, d.out.Len())
	fmt.Fprintf(&d.out, "%d 0 obj\n<<%s/Filter /FlateDecode /Length %d>>\nstream\n%s\nendstream\nendobj\n",
		len(d.offsets), entries, d.compressed.Len(), d.compressed.Bytes())
	return len(d.offsets)
}

// font writes the embedded font and returns its object number.
func (d *document) font() int {
	charstrings := [][]byte{{opEndChar}}
	var widths []byte
	hash := sha256.New()
	for _, c := range d.characters {
		charstrings = append(charstrings, c.charstring)
		widths = append(strconv.AppendInt(widths, int64(c.width), 10), ' ')
		hash.Write(c.charstring)
	}
	// Tools that merge PDF files tell subsets apart by six capital letters in the name.
	tag := hash.Sum(nil)[:6]
	for i := range tag {
		tag[i] = 'A' + tag[i]%26
	}
	name := string(tag) + "+Invoice"
	file := d.stream("/Subtype /CIDFontType0C ", buildCFF(name, charstrings))
	descriptor := d.object("/Type /FontDescriptor /FontName /%s /Flags 4 /FontBBox %v /ItalicAngle 0 "+
		"/Ascent 900 /Descent -220 /CapHeight 720 /StemV 80 /FontFile3 %d 0 R", name, fontBox, file)
	glyphs := d.object("/Type /Font /Subtype /CIDFontType0 /BaseFont /%s /FontDescriptor %d 0 R "+
		"/CIDSystemInfo <</Registry (Adobe) /Ordering (Identity) /Supplement 0>> /W [1 [%s]]", name, descriptor, widths)
	return d.object("/Type /Font /Subtype /Type0 /BaseFont /%s /Encoding /Identity-H /DescendantFonts [%d 0 R] /ToUnicode %d 0 R",
		name, glyphs, d.stream("", d.toUnicode()))
}

// toUnicode returns the map from character IDs to text that search and copy use.
func (d *document) toUnicode() []byte {
	const maxSection, maxUnits = 100, 256 // limits of the format
	b := []byte("/CIDInit /ProcSet findresource begin 12 dict begin begincmap\n" +
		"/CIDSystemInfo <</Registry (Adobe) /Ordering (UCS) /Supplement 0>> def\n" +
		"/CMapName /Adobe-Identity-UCS def /CMapType 2 def\n1 begincodespacerange <0000> <FFFF> endcodespacerange\n")
	var ids []int
	for i, c := range d.characters {
		if len(c.text) <= maxUnits {
			ids = append(ids, i+1)
		}
	}
	for section := range slices.Chunk(ids, maxSection) {
		b = fmt.Appendf(b, "%d beginbfchar\n", len(section))
		for _, id := range section {
			b = appendHex(append(b, '<'), uint16(id))
			b = append(appendUTF16(append(b, "> <"...), d.characters[id-1].text), ">\n"...)
		}
		b = append(b, "endbfchar\n"...)
	}
	return append(b, "endcmap CMapName currentdict /CMap defineresource pop end end"...)
}

// writeTo writes the file. Its creation date is the given day, if that is a date.
func (d *document) writeTo(w io.Writer, title, day string) error {
	if len(d.characters) > maxGlyphs {
		return fmt.Errorf("the invoice has %d different characters; the limit is %d", len(d.characters), maxGlyphs)
	}
	d.out.WriteString("%PDF-1.5\n%\xe2\xe3\xcf\xd3\n")
	font := d.font()
	tree := len(d.offsets) + 2*len(d.pages) + 1
	var kids []byte
	for _, content := range d.pages {
		page := d.object("/Type /Page\n/Parent %d 0 R /MediaBox [0 0 %.2f %.2f] /Resources <</Font <</F %d 0 R>>>> /Contents %d 0 R",
			tree, pageWidth*pointsPerMM, pageHeight*pointsPerMM, font, d.stream("", content))
		kids = fmt.Appendf(kids, "%d 0 R ", page)
	}
	d.object("/Type /Pages /Kids [%s] /Count %d", kids, len(d.pages))
	catalog := d.object("/Type /Catalog /Pages %d 0 R", tree)
	created := ""
	if t, err := time.Parse(time.DateOnly, day); err == nil {
		created = t.Format(" /CreationDate (D:20060102150405Z)")
	}
	info := d.object("/Producer (Creto)%s /Title <FEFF%s> ", created, appendUTF16(nil, title))

	xref := d.out.Len()
	fmt.Fprintf(&d.out, "xref\n0 %d\n0000000000 65535 f \n", len(d.offsets)+1)
	for _, offset := range d.offsets {
		fmt.Fprintf(&d.out, "%010d 00000 n \n", offset)
	}
	fmt.Fprintf(&d.out, "trailer\n<</Size %d /Root %d 0 R /Info %d 0 R>>\nstartxref\n%d\n%%%%EOF\n", len(d.offsets)+1, catalog, info, xref)
	_, err := w.Write(d.out.Bytes())
	return err
}
