// Package restorelog writes the first commands of a restored cluster, which record what the restore
// has lost.
//
// It applies each command to a scratch copy of the restored state, so the caller sees every result at
// once. The nodes apply the same commands before they serve anybody. Leaf indexes and times in the
// copy equal theirs. Hashes differ, because the admins sign the statement only afterward.
package restorelog

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/nhi"
)

const (
	// continueIndex is the Raft index of a restore's continue command. The configuration precedes it.
	continueIndex = 2
	// maxCommandBytes leaves room for the signature and the encoding below ledger.MaxCommandSize.
	maxCommandBytes = 192 << 10
	// overhead is the most that a command adds for one verdict or sealed addendum.
	overhead = 256
)

// Config says on which state and with which keys a Writer works.
type Config struct {
	// Scratch is a copy of the restored state, opened with ledger.Config.Rehearsal.
	Scratch *ledger.Log
	// Statement is complete except for Recorded.
	Statement ledger.Continuation
	Node      nhi.ID // one of the statement's nodes
	Key       nhi.Signer
	KEK       keyring.KEK // seals addenda
	// Emit receives each command in order.
	Emit func(command []byte) error
}

// Event is an event that a restore records.
type Event struct {
	// Event gets its version, ledger, tenant and token from the Writer. A zero Agent stands for the
	// node, and a zero ID, time or intent for a new one.
	nhi.Event
	// Quotes is the event's price for money budgets, as in a ledger.Verdict.
	Quotes string
	// Unbilled is the detail with which the event is refused, so that it only uses up its ID.
	Unbilled []byte
	// Addenda replace Event.Addenda.
	Addenda []nhi.Addendum
	// AsAuthority gives the node's own event the rights of the tenant's authority.
	AsAuthority bool
}

// Writer records events. It is not safe for concurrent use.
type Writer struct {
	cfg      Config
	time     int64
	commands uint64
}

// Begin applies the statement to the scratch copy.
func Begin(cfg Config) (*Writer, error) {
	snap, err := cfg.Scratch.Read()
	if err != nil {
		return nil, err
	}
	w := &Writer{cfg: cfg, time: max(cfg.Statement.Created, snap.Time())}
	if err := snap.Close(); err != nil {
		return nil, err
	}
	cfg.Statement.Recorded = math.MaxUint32
	statement, err := cfg.Statement.Encode()
	if err != nil {
		return nil, err
	}
	unsigned, err := (&ledger.SignedContinuation{Statement: statement, Signatures: []ledger.AdminSignature{}}).Encode()
	if err != nil {
		return nil, err
	}
	command, err := (&ledger.Command{Type: ledger.CommandContinue, Time: w.time, Continue: unsigned}).Encode()
	if err != nil {
		return nil, err
	}
	_, err = cfg.Scratch.Apply([]ledger.Entry{{Index: continueIndex, Term: 1, Data: command}})
	return w, err
}

// Commands returns how many commands were emitted, which is the statement's Recorded.
func (w *Writer) Commands() uint64 { return w.commands }

// Read returns the state with everything that was recorded so far. The caller closes it.
func (w *Writer) Read() (*ledger.Snapshot, error) { return w.cfg.Scratch.Read() }

// Record commits events of a tenant in order, and returns a result for each.
func (w *Writer) Record(tenant nhi.ID, events ...Event) (results []ledger.EventResult, _ error) {
	restore, err := w.restoreOf(tenant)
	if err != nil {
		return nil, err
	}
	b := batch{Command: ledger.Command{Type: ledger.CommandEvents, Time: w.time, Tenant: tenant}}
	commit := func() error {
		some, err := w.commit(&b)
		results, b = append(results, some...), batch{Command: ledger.Command{Type: ledger.CommandEvents, Time: w.time, Tenant: tenant}}
		return err
	}
	for i := range events {
		e, err := w.encode(tenant, restore.Index, events[i])
		if err != nil {
			return nil, fmt.Errorf("record a lost %s event: %w", events[i].Kind, err)
		}
		if !b.hasRoomFor(e) {
			if err := commit(); err != nil {
				return nil, err
			}
		}
		b.add(e)
	}
	if err := commit(); err != nil {
		return nil, err
	}
	return results, nil
}

// Restores reports whether the restore concerns a tenant. It leaves out one that is closed or has no events.
func (w *Writer) Restores(tenant nhi.ID) bool {
	_, err := w.restoreOf(tenant)
	return err == nil
}

func (w *Writer) restoreOf(id nhi.ID) (restore ledger.Restore, _ error) {
	snap, err := w.Read()
	if err != nil {
		return restore, err
	}
	defer snap.Close()
	tenant, err := snap.Tenant(id)
	if err != nil {
		return restore, err
	}
	v, err := snap.View(tenant)
	if err != nil {
		return restore, err
	}
	err = ledger.Guard(func() error {
		var ok bool
		if restore, ok = ledger.LastRestore(v); !ok || restore.Prepared != w.cfg.Statement.Created {
			return fmt.Errorf("tenant %s is closed or has no events", id)
		}
		return nil
	})
	return restore, err
}

// encoded is an event as a command holds it.
type encoded struct {
	payload []byte
	verdict ledger.Verdict
	sealed  []keyring.SealedAddendum
	size    int
}

func (w *Writer) encode(tenant nhi.ID, restoreIndex uint64, e Event) (out encoded, err error) {
	ev := e.Event
	ev.V, ev.LedgerID, ev.Tenant, ev.Addenda = 1, w.cfg.Statement.LedgerID, tenant, nil
	if ev.Agent.IsZero() {
		ev.Agent = w.cfg.Node
	}
	for _, random := range []*[16]byte{&ev.ID, &ev.Nonce} {
		if *random == [16]byte{} {
			rand.Read(random[:])
		}
	}
	if ev.ClientTime == 0 {
		ev.ClientTime = w.time
	}
	gateway := nhi.Gateway{Token: nhi.LostUsageToken(restoreIndex, ledger.LostEvent), Intent: sha256.Sum256(ev.Nonce[:])}
	if ev.Gateway != nil {
		gateway.Intent = ev.Gateway.Intent
	}
	if out.verdict.Quotes = e.Quotes; e.Unbilled != nil {
		gateway.Token, out.verdict.Quotes = nhi.LostUsageToken(restoreIndex, ledger.LostRefusal), string(e.Unbilled)
	}
	if e.AsAuthority {
		gateway.Token = nhi.LostUsageToken(restoreIndex, ledger.LostStop)
	}
	ev.Gateway = &gateway
	for _, a := range e.Addenda {
		sealed, err := keyring.SealAddendum(w.cfg.KEK, rand.Reader, ev.LedgerID, tenant, a)
		if err != nil {
			return out, err
		}
		ev.Addenda, out.sealed, out.size = append(ev.Addenda, sealed.Digest), append(out.sealed, sealed), out.size+len(a.Data)+overhead
	}
	out.payload, err = ev.Encode()
	out.size += len(out.payload) + len(out.verdict.Quotes) + overhead
	return out, err
}

// batch is a command whose events are not signed yet.
type batch struct {
	ledger.Command
	payloads     [][]byte
	signed, size int // bytes of the payloads, and of everything
}

func (b *batch) hasRoomFor(e encoded) bool {
	return len(b.payloads) < nhi.MaxBatch && b.signed+len(e.payload) <= nhi.MaxBatchBytes && b.size+e.size <= maxCommandBytes
}

func (b *batch) add(e encoded) {
	if len(e.sealed) > 0 {
		b.Addenda = append(b.Addenda, ledger.SealedAddenda{Event: len(b.payloads), Sealed: e.sealed})
	}
	b.payloads, b.Verdicts = append(b.payloads, e.payload), append(b.Verdicts, e.verdict)
	b.signed, b.size = b.signed+len(e.payload), b.size+e.size
}

func (w *Writer) commit(b *batch) (_ []ledger.EventResult, err error) {
	var envelope *nhi.Envelope
	switch len(b.payloads) {
	case 0:
		return nil, nil
	case 1: // it can be larger than a batch
		envelope, err = nhi.SignEvent(w.cfg.Key, b.payloads[0])
	default:
		envelope, err = nhi.SignBatch(w.cfg.Key, w.cfg.Statement.LedgerID, b.Tenant, b.payloads)
	}
	if err != nil {
		return nil, err
	}
	raw, err := envelope.Encode()
	if err != nil {
		return nil, err
	}
	b.Envelopes = [][]byte{raw}
	command, err := b.Encode()
	if err != nil {
		return nil, err
	}
	w.commands++
	applied, err := w.cfg.Scratch.Apply([]ledger.Entry{{Index: continueIndex + w.commands, Term: 1, Data: command}})
	if err != nil {
		return nil, err
	}
	results, ok := applied[0].([]ledger.EventResult)
	if !ok {
		return nil, errors.New("the scratch copy has skipped a command")
	}
	return results, w.cfg.Emit(command)
}
