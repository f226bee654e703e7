package creto

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"sync"
	"time"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/meter/limits"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	// declarationsWait is how long signing waits for a node, and declarationsPause how long it then
	// does not ask again.
	declarationsWait  = time.Second
	declarationsPause = 5 * time.Second
	// declarationsAge is how often an idle enforcer reads the declarations, to have them in an outage.
	declarationsAge = time.Minute
	// maxDeclarations is the size limit of their file, in bytes.
	maxDeclarations = maxMessage
)

// declarations gives an enforcer the declared dimensions and units. It signs reports while the ledger is
// away, so it falls back to the last ones that it read, which a file keeps across restarts.
type declarations struct {
	agent *Agent
	file  string // empty without a journal
	log   *slog.Logger

	mu      sync.Mutex
	last    declaredByTenant // guarded by mu
	saved   []byte           // guarded by mu
	retryAt time.Time        // guarded by mu
}

func newDeclarations(a *Agent, journal string, log *slog.Logger) *declarations {
	d := &declarations{agent: a, log: log}
	if log == nil {
		d.log = slog.New(slog.DiscardHandler)
	}
	if journal != "" {
		d.file = journal + ".dimensions"
		d.saved, _ = boundedfile.Read(d.file, maxDeclarations) // the first read replaces a missing or damaged file
		_ = json.Unmarshal(d.saved, &d.last)
	}
	return d
}

func (d *declarations) splitter() *dimension.Splitter {
	return &dimension.Splitter{Cache: &d.agent.declared, Read: func() (dimension.Declared, error) { return d.read(context.Background()), nil }}
}

// meter returns a meter as it was last read. Before the first read, only the standard ones are known.
func (d *declarations) meter(name string) (m limits.Meter, isKnown bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if u, ok := d.last.Units[name]; ok {
		return limits.Meter{Name: name, Definition: &cretov1.Meter{Unit: u.Unit, Scale: u.Scale}}, true
	}
	m, _ = limits.StandardMeters(name)
	return m, m.Definition != nil || d.last.Units != nil
}

// keepCurrent reads the declarations if they are old. Call it when a node has answered.
func (d *declarations) keepCurrent(ctx context.Context) {
	d.mu.Lock()
	isKnown := d.last.Dimensions != nil
	d.retryAt = time.Time{}
	d.mu.Unlock()
	if !isKnown || d.agent.declared.Recent(declarationsAge) == nil {
		d.read(ctx)
	}
}

// read returns the current declarations or, if no node answers, the last known ones.
func (d *declarations) read(ctx context.Context) dimension.Declared {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Now().Before(d.retryAt) {
		return d.last.Dimensions
	}
	wait := declarationsWait
	if d.last.Dimensions == nil { // there is nothing to fall back to
		wait = declarationsPause
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	declared, err := d.agent.readDeclarations(ctx)
	if err != nil {
		d.log.Warn("cannot read the declared dimensions; using the last known ones", "error", err)
		d.retryAt = time.Now().Add(declarationsPause)
		return d.last.Dimensions
	}
	d.last = declared
	if text, _ := json.Marshal(declared); d.file != "" && !bytes.Equal(text, d.saved) { // strings always encode
		if err := durable.Replace(d.file, text, 0o600); err != nil {
			d.log.Warn("cannot save the declared dimensions", "error", err)
		} else {
			d.saved = text
		}
	}
	return declared.Dimensions
}
