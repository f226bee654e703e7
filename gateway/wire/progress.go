package wire

import (
	"io"

	"github.com/creto-systems/creto/meter/genai"
)

// A ProgressWatcher is a destination of [Request.RelayStream] that learns about an unfinished call.
type ProgressWatcher interface {
	// Progress is called for the response's ID and for the first usage that more output can follow,
	// before their events are written. usage can be nil. finalInput means that its input cannot grow.
	Progress(id string, usage *genai.Call, finalInput bool)
}

// progress is what a ProgressWatcher has been told.
type progress struct{ id, usage bool }

func (o *observer) reportProgress(dst io.Writer) {
	w, ok := dst.(ProgressWatcher)
	if !ok || o.told.usage || o.ended || o.failed {
		return
	}
	var usage *genai.Call
	if o.usage != nil && len(o.finishReasons) == 0 && o.problem == "" && !allZero(o.usage) {
		early := *o
		early.output = false // the counts need not include the output yet
		usage, _ = early.call()
	}
	if usage != nil || o.id != "" && !o.told.id {
		o.told = progress{id: o.id != "", usage: usage != nil}
		w.Progress(o.id, usage, o.request.API.descriptor().earlyUsage)
	}
}
