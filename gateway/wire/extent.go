package wire

import "math"

// An extent is part of a prompt: one message or input item, or everything outside them.
type extent struct {
	text         value
	size, images uint64
	searchSize   uint64 // estimated tokens of earlier searches and their results
	opaque       []opaque
	tools        []string // whose definitions the provider inserts here
	features     feature  // only those in extentFeatures
}

const extentFeatures = fillsWindow | remoteContent | changesContext

// An opaque value stands for tokens that an earlier response produced.
type opaque struct {
	class opaqueClass
	text  value // a JSON string
}

type opaqueClass byte

const (
	encryptedOutput opaqueClass = iota + 1 // reasoning or a compaction
	storedOutput                           // the ID of an output item
	storedResponse                         // the ID of a response, including its prompt
	promptPrefix                           // not opaque; it separates the keys of prefixes
	digestSecret                           // not opaque; its key is never stored
)

// conversationItem reads one message or input item, and records its share of the prompt.
func (p *parser) conversationItem(v value, read func(value)) {
	if len(p.items) == maxInputs {
		p.fail("has more than %d elements", maxInputs)
		return
	}
	outer, size, images, features := p.current, p.size, p.images, p.features&extentFeatures
	p.current, p.features = extent{text: v}, p.features&^extentFeatures
	read(v)
	p.current.size, p.current.images, p.current.features = p.size-size, p.images-images, p.features&extentFeatures
	p.items = append(p.items, p.current)
	p.current, p.features = outer, p.features&^extentFeatures|features
}

// finishExtents assigns the rest of the prompt to the fixed extent.
func (p *parser) finishExtents() {
	p.fixed = p.current
	p.fixed.size, p.fixed.images, p.fixed.features = p.size, p.images, p.features&extentFeatures
	for _, item := range p.items {
		p.fixed.size, p.fixed.images, p.features = p.fixed.size-item.size, p.fixed.images-item.images, p.features|item.features
	}
}

// addOpaque records a value that stands for the output of an earlier response.
func (p *parser) addOpaque(class opaqueClass, v value) {
	if v.kind() != '"' {
		p.features |= fillsWindow
		return
	}
	p.features |= hasOpaque
	p.current.opaque = append(p.current.opaque, opaque{class, v})
}

// unknownSize is the bound of content whose size is unknown. Sums saturate at it.
const unknownSize = math.MaxUint64

func (r *Request) extentBound(e *extent, l Limits) uint64 {
	if e.features&fillsWindow != 0 || e.images > 0 && l.ImageTokens == 0 || e.searchSize > 0 && !l.HostedSearch {
		return unknownSize
	}
	size := add(e.size+e.searchSize, multiply(e.images, l.ImageTokens))
	for _, name := range e.tools {
		definition, ok := r.toolSizes[name]
		if size = add(size, definition); !ok {
			return unknownSize
		}
	}
	for _, o := range e.opaque {
		if l.History == nil || o.class == storedResponse && r.has(changesContext) {
			return unknownSize
		}
		count, ok := l.History.counts[l.History.opaqueKey(o)]
		if size = add(size, count); !ok {
			return unknownSize
		}
	}
	return size
}
