package pdf

import (
	"cmp"
	"slices"
	"strings"
	"unicode"

	"github.com/go-text/typesetting/di"
	"github.com/go-text/typesetting/font"
	"github.com/go-text/typesetting/harfbuzz"
	"github.com/go-text/typesetting/language"
	"github.com/go-text/typesetting/segmenter"
	"github.com/go-text/typesetting/shaping"
	"golang.org/x/image/math/fixed"
	"golang.org/x/text/unicode/norm"
)

// em is the font size in glyph units, as in PDF.
const em = 1000

// A glyph is an outline and its position, in glyph units.
type glyph struct {
	*outline
	advance, dx, dy int
}

// A cluster is the smallest piece of text with glyphs of its own, such as a letter or a ligature.
type cluster struct {
	text   string
	start  int     // index of its first character in the paragraph
	level  uint8   // bidirectional embedding level
	glyphs []glyph // from left to right
	width  int
}

// A textLine is a sequence of clusters from left to right.
type textLine []cluster

func (l textLine) width() (w int) {
	for i := range l {
		w += l[i].width
	}
	return w
}

// A face is one goroutine's view of a font.
type face struct {
	*font.Face
	outlines map[font.GID]*outline
}

// A typesetter turns text into lines of glyphs. It is not safe for concurrent use.
type typesetter struct {
	fonts     *fontSet
	strict    bool
	faces     map[*fontSource]*face
	shaper    shaping.HarfbuzzShaper
	segmenter segmenter.Segmenter

	currency string
	warnings []Warning
	warned   map[string]bool
}

func newTypesetter(fonts *fontSet, strict bool) *typesetter {
	return &typesetter{fonts: fonts, strict: strict, faces: map[*fontSource]*face{}, warned: map[string]bool{}}
}

// reset starts a new invoice.
func (t *typesetter) reset(currency string) {
	t.currency, t.warnings = currency, nil
	clear(t.warned)
}

// textStyle says how to set a text.
type textStyle struct {
	bold bool
	// autoDirection takes each paragraph's direction from its first letter. It is for text that
	// users wrote; the invoice's own sentences and numbers run from left to right.
	autoDirection bool
}

// lines sets text in lines of at most width glyph units.
func (t *typesetter) lines(text string, style textStyle, width int) []textLine {
	var lines []textLine
	for paragraph := range strings.SplitSeq(strings.TrimRight(t.clean(text), "\n"), "\n") {
		runes := []rune(paragraph)
		lines = append(lines, t.wrap(runes, t.shape(runes, style), width)...)
	}
	for _, l := range lines {
		reorder(l)
	}
	return lines
}

// line sets text on one line.
func (t *typesetter) line(text string, style textStyle) textLine {
	l := t.shape([]rune(strings.ReplaceAll(t.clean(text), "\n", " ")), style)
	reorder(l)
	return l
}

// clean composes accents and unifies line ends. It removes directional embeddings and overrides,
// which could make a name or a number read backwards.
func (t *typesetter) clean(text string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\r', r == '\u0085', r == '\u2028', r == '\u2029':
			return '\n'
		case r == '\t' && !t.strict:
			return ' '
		case '\u202a' <= r && r <= '\u202e', '\u2066' <= r && r <= '\u2069':
			return -1
		}
		return r
	}, norm.NFC.String(strings.ReplaceAll(text, "\r\n", "\n")))
}

// invisible reports whether r needs no glyph: the shaper hides it or makes it a space.
func invisible(r rune) bool {
	return r >= 0x80 && (harfbuzz.IsDefaultIgnorable(r) || unicode.Is(unicode.Zs, r))
}

// shape returns the clusters of a paragraph in logical order. It replaces the characters of text
// that no font has.
func (t *typesetter) shape(text []rune, style textStyle) []cluster {
	primary := regularFont
	if style.bold {
		primary = boldFont
	}
	levels := bidiLevels(text, style.autoDirection && startsRightToLeft(text))
	t.replaceMissing(text, primary)
	scripts := scriptsOf(text)
	fonts := t.chooseFonts(text, scripts, primary)
	han := t.hanLanguage(scripts)

	clusters := make([]cluster, 0, len(text))
	for start, end := 0, 0; start < len(text); start = end {
		for end < len(text) && fonts[end] == fonts[start] && levels[end] == levels[start] && scripts[end] == scripts[start] {
			end++
		}
		f := t.face(fonts[start])
		in := shaping.Input{
			Text: text, RunStart: start, RunEnd: end, Direction: di.DirectionLTR,
			Face: f.Face, Size: fixed.I(em), Script: scripts[start], Language: "en",
		}
		if levels[start]%2 == 1 {
			in.Direction = di.DirectionRTL
		}
		if fonts[start].system && scriptGroup(in.Script) == language.Han {
			in.Language = han
		}
		first := len(clusters)
		clusters = appendClusters(clusters, text, levels[start], f, t.shaper.ShapeNoExtents(in).Glyphs)
		if in.Direction == di.DirectionRTL {
			slices.Reverse(clusters[first:])
		}
	}
	return clusters
}

func appendClusters(clusters []cluster, text []rune, level uint8, f *face, shaped []shaping.Glyph) []cluster {
	glyphs := make([]glyph, 0, len(shaped))
	for len(shaped) > 0 {
		start, n, first := shaped[0].TextIndex(), shaped[0].GlyphsCount(), len(glyphs)
		c := cluster{text: string(text[start : start+shaped[0].RunesCount()]), start: start, level: level}
		for _, g := range shaped[:n] {
			o := f.outline(g.GlyphID)
			if o.blank && g.Advance == 0 {
				continue
			}
			glyphs = append(glyphs, glyph{o, g.Advance.Round(), g.XOffset.Round(), g.YOffset.Round()})
			c.width += g.Advance.Round()
		}
		c.glyphs = glyphs[first:]
		clusters, shaped = append(clusters, c), shaped[n:]
	}
	return clusters
}

// replaceMissing replaces control characters and those that no font has, and records a warning.
func (t *typesetter) replaceMissing(text []rune, primary *fontSource) {
	var w Warning
	seen := map[rune]bool{}
	for i, r := range text {
		if ' ' <= r && r <= '~' || !unicode.IsControl(r) && t.fonts.find(primary, text[i:i+1]) != nil {
			continue
		}
		if w.Missing == nil {
			w.Text = string(text)
		}
		if !seen[r] {
			seen[r], w.Missing = true, append(w.Missing, r)
		}
		text[i] = unicode.ReplacementChar
	}
	if w.Missing != nil && !t.warned[w.Text] {
		t.warned[w.Text], t.warnings = true, append(t.warnings, w)
	}
}

// scriptsOf returns the script of each character. Digits, punctuation and marks take the script of
// the preceding letter, or of the first one.
func scriptsOf(text []rune) []language.Script {
	scripts := make([]language.Script, len(text))
	current := language.Latin
	if i := slices.IndexFunc(text, func(r rune) bool { return language.LookupScript(r).Strong() }); i >= 0 {
		current = language.LookupScript(text[i])
	}
	for i, r := range text {
		if s := language.LookupScript(r); s.Strong() {
			current = s
		}
		scripts[i] = current
	}
	return scripts
}

// scriptGroup joins the scripts that Japanese and Korean mix within a word.
func scriptGroup(s language.Script) language.Script {
	if s == language.Hiragana || s == language.Katakana || s == language.Hangul {
		return language.Han
	}
	return s
}

var hanLanguages = map[string]language.Language{"JPY": "ja", "KRW": "ko", "TWD": "zh-tw", "HKD": "zh-hk"}

// hanLanguage guesses which regional forms of Han characters a paragraph should have.
func (t *typesetter) hanLanguage(scripts []language.Script) language.Language {
	for _, s := range scripts {
		switch s {
		case language.Hiragana, language.Katakana:
			return "ja"
		case language.Hangul:
			return "ko"
		}
	}
	return cmp.Or(hanLanguages[t.currency], "zh-cn")
}

// chooseFonts returns the font of each character. If possible, all letters of a script share one
// font, so that words look even and Arabic letters join.
func (t *typesetter) chooseFonts(text []rune, scripts []language.Script, primary *fontSource) []*fontSource {
	if primary.covers(text) {
		return slices.Repeat([]*fontSource{primary}, len(text))
	}
	letters := map[language.Script][]rune{}
	for i, r := range text {
		if unicode.IsLetter(r) || unicode.IsMark(r) {
			group := scriptGroup(scripts[i])
			letters[group] = append(letters[group], r)
		}
	}
	preferred := map[language.Script]*fontSource{}
	for group, runes := range letters {
		preferred[group] = t.fonts.find(primary, runes)
	}
	fonts := make([]*fontSource, len(text))
	for i, r := range text {
		f := preferred[scriptGroup(scripts[i])]
		if i > 0 && (unicode.IsMark(r) || invisible(r)) {
			f = fonts[i-1]
		}
		if f == nil || !f.covers(text[i:i+1]) {
			f = t.fonts.find(primary, text[i:i+1])
		}
		fonts[i] = cmp.Or(f, primary)
	}
	return fonts
}

// face returns the face of a font that has been loaded.
func (t *typesetter) face(s *fontSource) *face {
	f := t.faces[s]
	if f == nil {
		loaded, _ := s.font()
		f = &face{font.NewFace(loaded), map[font.GID]*outline{}}
		t.faces[s] = f
	}
	return f
}

// wrap breaks a paragraph where the Unicode line breaking algorithm allows, and inside words that
// are longer than a line.
func (t *typesetter) wrap(text []rune, clusters []cluster, width int) []textLine {
	if textLine(clusters).width() <= width {
		return []textLine{clusters}
	}
	canBreak := make([]bool, len(text))
	t.segmenter.Init(text)
	for it := t.segmenter.LineIterator(); it.Next(); {
		canBreak[it.Line().Offset] = true
	}
	var lines []textLine
	for len(clusters) > 0 {
		end, lastBreak, used := 0, 0, 0
		for ; end < len(clusters); end++ {
			c := &clusters[end]
			if canBreak[c.start] {
				lastBreak = end
			}
			if used += c.width; used > width && end > 0 && c.text != " " {
				end = cmp.Or(lastBreak, end)
				break
			}
		}
		l := clusters[:end]
		for len(l) > 0 && l[len(l)-1].text == " " {
			l = l[:len(l)-1]
		}
		lines, clusters = append(lines, l), clusters[end:]
	}
	return lines
}
