package pdf

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/go-text/typesetting/font"
	ot "github.com/go-text/typesetting/font/opentype"
)

// This file builds a font in the Compact Font Format (Adobe Technical Notes 5176 and 5177) from
// glyph outlines, so that TrueType, OpenType and variable fonts are all embedded in the same way.

// An outline is a glyph's shape in glyph units.
type outline struct {
	charstring []byte
	width      int
	blank      bool
}

// Type 2 charstring operators.
const (
	opRLineTo   = 5
	opRRCurveTo = 8
	opEndChar   = 14
	opRMoveTo   = 21
)

// outline converts a glyph once.
func (f *face) outline(id font.GID) *outline {
	if o := f.outlines[id]; o != nil {
		return o
	}
	o := &outline{}
	scale := em / float64(f.Upem())
	var shape font.GlyphOutline
	if id != font.EmptyGlyph {
		shape, _ = f.GlyphDataOutline(id)
		o.width = int(math.Round(float64(f.HorizontalAdvance(id)) * scale))
	}
	b := appendNumber(nil, o.width)
	var pen ot.SegmentPoint
	var x, y int // the pen after rounding, so that errors do not add up
	draw := func(op byte, points ...ot.SegmentPoint) {
		for _, pen = range points {
			toX, toY := int(math.Round(float64(pen.X)*scale)), int(math.Round(float64(pen.Y)*scale))
			b = appendNumber(appendNumber(b, toX-x), toY-y)
			x, y = toX, toY
		}
		b = append(b, op)
	}
	for _, s := range shape.Segments {
		switch s.Op {
		case ot.SegmentOpMoveTo:
			draw(opRMoveTo, s.Args[0])
		case ot.SegmentOpLineTo:
			draw(opRLineTo, s.Args[0])
		case ot.SegmentOpQuadTo:
			draw(opRRCurveTo, cubicControl(pen, s.Args[0]), cubicControl(s.Args[1], s.Args[0]), s.Args[1])
		case ot.SegmentOpCubeTo:
			draw(opRRCurveTo, s.Args[:]...)
		}
	}
	o.charstring, o.blank = append(b, opEndChar), len(shape.Segments) == 0
	f.outlines[id] = o
	return o
}

// cubicControl returns the control point next to end of the cubic curve that equals a quadratic one.
func cubicControl(end, control ot.SegmentPoint) ot.SegmentPoint {
	return ot.SegmentPoint{X: (end.X + control.X + control.X) / 3, Y: (end.Y + control.Y + control.Y) / 3}
}

// appendNumber encodes a 16-bit operand of a charstring or a dictionary.
func appendNumber(b []byte, n int) []byte {
	switch {
	case -107 <= n && n <= 107:
		return append(b, byte(n+139))
	case 108 <= n && n <= 1131:
		return append(b, byte((n-108)>>8+247), byte(n-108))
	case -1131 <= n && n <= -108:
		return append(b, byte((-n-108)>>8+251), byte(-n-108))
	}
	return append(b, 28, byte(n>>8), byte(n))
}

// appendLong encodes a dictionary operand in five bytes, whatever its value.
func appendLong(b []byte, n int) []byte {
	return binary.BigEndian.AppendUint32(append(b, 29), uint32(n))
}

// cffIndex encodes an array of byte strings.
func cffIndex(items ...[]byte) []byte {
	b := binary.BigEndian.AppendUint16(nil, uint16(len(items)))
	if len(items) == 0 {
		return b
	}
	offset := uint32(1)
	b = binary.BigEndian.AppendUint32(append(b, 4), offset)
	for _, item := range items {
		offset += uint32(len(item))
		b = binary.BigEndian.AppendUint32(b, offset)
	}
	return append(b, slices.Concat(items...)...)
}

// fontBox is a generous bounding box of all glyphs: left, bottom, right, top.
var fontBox = [4]int{-600, -500, 2000, 1300}

// buildCFF returns a CID-keyed font in which charstring i has CID i. It needs at least two
// charstrings, of which the first is .notdef.
func buildCFF(name string, charstrings [][]byte) []byte {
	const firstCustomString = 391
	n := len(charstrings)
	charset := binary.BigEndian.AppendUint16([]byte{2, 0, 1}, uint16(n-2))         // one range from CID 1
	fdSelect := binary.BigEndian.AppendUint16([]byte{3, 0, 1, 0, 0, 0}, uint16(n)) // one font dictionary
	glyphs := cffIndex(charstrings...)
	private := append(appendNumber(nil, 0), 21) // nominalWidthX

	// header returns everything before the charset, which starts at offset.
	header := func(offset int) []byte {
		top := appendNumber(appendNumber(nil, firstCustomString), firstCustomString+1)
		top = append(appendNumber(top, 0), 12, 30) // ROS: Adobe-Identity-0
		for _, v := range fontBox {
			top = appendNumber(top, v)
		}
		top = append(top, 5)                     // FontBBox
		top = append(appendLong(top, n), 12, 34) // CIDCount
		top = append(appendLong(top, offset), 15)
		top = append(appendLong(top, offset+len(charset)), 12, 37)
		top = append(appendLong(top, offset+len(charset)+len(fdSelect)), 17)
		top = append(appendLong(top, offset+len(charset)+len(fdSelect)+len(glyphs)+len(private)), 12, 36)
		return slices.Concat([]byte{1, 0, 4, 4}, cffIndex([]byte(name)), cffIndex(top),
			cffIndex([]byte("Adobe"), []byte("Identity")), cffIndex())
	}
	b := slices.Concat(header(len(header(0))), charset, fdSelect, glyphs)
	fontDict := append(appendLong(appendNumber(nil, len(private)), len(b)), 18) // Private
	return slices.Concat(b, private, cffIndex(fontDict))
}
