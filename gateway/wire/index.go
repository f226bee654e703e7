package wire

import (
	"bytes"
	"encoding/json/jsontext"
	"slices"
)

const (
	minIndexed = 64  // bytes; scanning a shorter value is as fast as looking it up
	blockSize  = 256 // bytes of text for each entry of index.blocks
	// These bound the memory that an index adds to a request.
	maxSpans   = 1 << 16
	maxOutline = 256 << 10
)

// An index records the end and size of a document's long values, so that a prompt is scanned once.
// Its methods scan any value that it lacks, with the same result. A nil index lacks all values.
type index struct {
	text   value
	spans  []span  // ordered by start
	blocks []int32 // the first span that starts in or after each block of text
	levels int     // how deeply the document is nested
}

// A span is the position of a string, array or object. A request has at most 1 GiB.
type span struct {
	start, end int32
	size       int32 // of a decoded string that NFKC leaves unchanged; otherwise 0
}

// newIndex returns nil unless text passes [jsontext.Value.IsValid], which is slow on strings with many
// escapes. It checks strings itself and empties the long values. jsontext then checks the remaining
// outline for grammar and duplicate keys.
func newIndex(text value) *index {
	x := &index{text: text, spans: make([]span, 0, min(len(text)/blockSize, maxSpans))}
	var open [maxDepth]int // for each level, the number of spans before its array or object
	outline, copied, depth := make([]byte, 0, min(len(text)/8, maxOutline)), 0, 0
	for i, limit := 0, min(2*len(text)/minIndexed, maxSpans); i < len(text); i++ {
		switch text[i] {
		case '"':
			n, size := scanString(text[i:])
			if n == 0 {
				return nil
			}
			if end := i + n; n >= minIndexed {
				if len(x.spans) < limit {
					x.spans = append(x.spans, span{int32(i), int32(end), int32(size)})
				}
				if isKey := bytes.IndexByte(text[end:text.next(end)], ':') >= 0; !isKey && len(outline)+i-copied <= maxOutline {
					outline, copied = append(outline, text[copied:i+1]...), end-1
				}
			}
			i += n - 1
		case '{', '[':
			if depth < maxDepth {
				if open[depth] = len(x.spans); len(x.spans) < limit {
					x.spans = append(x.spans, span{start: int32(i)})
				}
			}
			depth++
			x.levels = max(x.levels, depth)
		case '}', ']':
			if depth--; depth < 0 {
				return nil
			}
			if depth < maxDepth && open[depth] < limit {
				s := &x.spans[open[depth]]
				if s.end = int32(i + 1); s.end-s.start < minIndexed {
					x.spans = x.spans[:open[depth]]
				}
			}
		}
	}
	if copied == 0 || len(outline)+len(text)-copied > maxOutline {
		outline = text
	} else {
		outline = append(outline, text[copied:]...)
	}
	if !jsontext.Value(outline).IsValid() {
		return nil
	}
	x.blocks = slices.Grow(x.blocks, len(text)/blockSize+1)
	for i, s := range x.spans {
		for len(x.blocks) <= int(s.start)/blockSize {
			x.blocks = append(x.blocks, int32(i))
		}
	}
	return x
}

// find returns the length and span.size of the value that v starts with, or zeros if it has no span.
func (x *index) find(v value) (length, size int) {
	if x == nil || len(v) < minIndexed {
		return 0, 0
	}
	start := cap(x.text) - cap(v) // slices of one array end at the same capacity
	if start < 0 || start >= len(x.text) || &x.text[start] != &v[0] || start/blockSize >= len(x.blocks) {
		return 0, 0
	}
	for _, s := range x.spans[x.blocks[start/blockSize]:] {
		if int(s.start) == start {
			return int(s.end - s.start), int(s.size)
		} else if int(s.start) > start {
			break
		}
	}
	return 0, 0
}
