package ledger

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/timecert"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// CommandVersion is the version of the command encoding. A binary that meets another one stops.
const CommandVersion = 1

// Bounds of a command. Who proposes keeps to them; a command that exceeds one stops every node, because nobody knows what it
// meant.
const (
	MaxCommandSize     = 320 << 10 // bytes, of which about 256 KiB are events
	MaxCommandEvents   = 2048
	MaxVerdictNames    = 64  // chains, and policies, named by one verdict
	MaxVerdictNameSize = 128 // bytes of one of them
	MaxQuotesSize      = 16 << 10
	MaxFindingsSize    = 16 << 10

	// MaxLargeCommandSize applies from level.ToolControl. Only sealed addenda can use the extra bytes.
	MaxLargeCommandSize = MaxCommandSize + nhi.MaxLargeAddendumBytes
)

// CommandType is the type of a command.
type CommandType uint8

// The types of commands.
const (
	CommandEvents   CommandType = 1 // events of one tenant
	CommandSeal     CommandType = 2 // commit all heads to the spine
	CommandTick     CommandType = 3 // consensus time passes
	CommandGenesis  CommandType = 4 // the ledger begins
	CommandActivate CommandType = 5 // the active feature level rises
	CommandContinue CommandType = 6 // the ledger goes on after a restore, or after its quorum was lost
	CommandCertify  CommandType = 8 // voters' clocks are read, from level 2 on

	CommandSkip CommandType = 12 // by whose word a command was stepped over, from level 2 on

	// Level 2. Each is one bounded step of something that takes as many as there is to do, and stands in a store batch of its own.
	CommandPrune  CommandType = 16 // leaves of a class of one tenant that are older than the tenant keeps them go
	CommandErase  CommandType = 17 // an erasure of a subject goes on
	CommandRewrap CommandType = 18 // record keys are wrapped under the current key-encryption key

	CommandSecret CommandType = 19 // stores a tenant's secret if it has none; from level 4 on

	CommandArchive CommandType = 20 // one step of a tenant's archive; from level 5 on

	CommandDispute CommandType = 24 // an auditor holds that the signature of a leaf does not hold; from level 2 on
)

// Command is the data of one Raft entry: canonical CBOR {1 v, 2 type, 3 proposed time, …}. Which of the other fields count
// depends on Type.
type Command struct {
	Type CommandType
	Time int64 // the leader's proposed time, Unix nanoseconds; it becomes a Stamp by the stamp rule

	Tenant    nhi.ID          // events, prune, erase, secret: 4; zero = the system log
	Envelopes [][]byte        // events: 5, each the encoded nhi.Envelope as the client signed it
	Verdicts  []Verdict       // events: 6; none, or one for every event in order (zero = not asked)
	Addenda   []SealedAddenda // events: 7; ascending by Event

	Index uint64 // dispute: 5; its tenant is 4

	Epoch   uint64 // seal: 4
	Genesis []byte // genesis: 4
	Active  uint32 // activate: 4; genesis: 5, the level that the ledger begins at, left out for 1
	// Order is the encoded nhi.Envelope with the one event, of kind admin.finalize, by which an admin raises the level: activate: 5.
	// v0.1.0 wrote none.
	Order []byte
	// Continue is an encoded SignedContinuation: continue: 4.
	Continue []byte

	Readings []timecert.Reading // certify: 4

	Skip []byte // skip: 4, an encoded SignedSkip

	Secret keyring.SealedAddendum // secret: 5

	Archive *ArchiveStep // archive: 5; its tenant is 4

	Class   RetentionClass // prune: 5
	Hold    *BillingHold   // prune: 6 and 7, from level 9 on; nil if no invoice can need any leaf
	Job     uint64         // erase: 5, rewrap: 4, the index of the act
	Next    []byte         // rewrap: 5, where the next step begins
	Rewraps []Rewrap       // rewrap: 6
	Failed  uint64         // rewrap: 7, record keys that cannot be unwrapped
	Done    bool           // rewrap: 8, nothing is left
}

// SealedAddenda are the sealed addenda of one event of a command.
type SealedAddenda struct {
	Event  int // position of the event in the command, counted over all envelopes
	Sealed []keyring.SealedAddendum
}

// ErrCommand is what every command that cannot be read matches with errors.Is.
var ErrCommand = errors.New("command cannot be read")

// Encode returns the canonical encoding, which DecodeCommand reads.
func (c *Command) Encode() ([]byte, error) {
	n := 4096
	for _, e := range c.Envelopes {
		n += len(e) + 8
	}
	for _, a := range c.Addenda {
		for _, s := range a.Sealed {
			n += len(s.Ciphertext) + len(s.WrappedKey) + 64
		}
	}
	n += len(c.Verdicts) * 96
	for _, r := range c.Readings {
		n += len(r.Statement) + len(r.Signature) + 64
	}
	b := make([]byte, 0, n)
	pairs := 3
	switch c.Type {
	case CommandPrune, CommandErase, CommandSecret, CommandArchive:
		pairs += 2
		if c.Type == CommandPrune && c.Hold != nil {
			pairs += 2
		}
	case CommandRewrap:
		pairs += 5
	case CommandEvents:
		pairs += 2
		if len(c.Verdicts) > 0 {
			pairs++
		}
		if len(c.Addenda) > 0 {
			pairs++
		}
	case CommandDispute:
		pairs += 2
	case CommandSeal, CommandGenesis, CommandActivate, CommandCertify, CommandContinue, CommandSkip:
		pairs++
		if c.Type == CommandGenesis && c.Active > level.V1 || c.Type == CommandActivate && len(c.Order) > 0 {
			pairs++
		}
	}
	b = canon.AppendMap(b, pairs)
	b = append(b, 1)
	b = canon.AppendUint(b, CommandVersion)
	b = append(b, 2)
	b = canon.AppendUint(b, uint64(c.Type))
	b = append(b, 3)
	b = canon.AppendInt(b, c.Time)
	switch c.Type {
	case CommandEvents:
		b = c.appendEvents(b)
	case CommandSeal:
		b = append(b, 4)
		b = canon.AppendUint(b, c.Epoch)
	case CommandDispute:
		b = c.appendDispute(b)
	case CommandTick:
	case CommandGenesis:
		b = append(b, 4)
		b = canon.AppendBytes(b, c.Genesis)
		if c.Active > level.V1 {
			b = append(b, 5)
			b = canon.AppendUint(b, uint64(c.Active))
		}
	case CommandActivate:
		b = append(b, 4)
		b = canon.AppendUint(b, uint64(c.Active))
		if len(c.Order) > 0 {
			b = append(b, 5)
			b = canon.AppendBytes(b, c.Order)
		}
	case CommandCertify:
		b = append(b, 4)
		b = c.appendReadings(b)
	case CommandPrune:
		b = append(b, 4)
		b = canon.AppendBytes(b, c.Tenant[:])
		b = append(b, 5)
		b = canon.AppendUint(b, uint64(c.Class))
		if c.Hold != nil {
			b = canon.AppendInt(append(b, 6), c.Hold.Since)
			b = canon.AppendBytes(append(b, 7), []byte(c.Hold.Reason))
		}
	case CommandErase:
		b = append(b, 4)
		b = canon.AppendBytes(b, c.Tenant[:])
		b = append(b, 5)
		b = canon.AppendUint(b, c.Job)
	case CommandRewrap:
		b = c.appendRewrap(b)
	case CommandSecret:
		b = canon.AppendBytes(append(b, 4), c.Tenant[:])
		b = appendSealed(append(b, 5), &c.Secret)
	case CommandArchive:
		step, err := canon.Marshal(c.Archive)
		if err != nil {
			return nil, fmt.Errorf("encode command: %w", err)
		}
		b = canon.AppendBytes(append(b, 4), c.Tenant[:])
		b = canon.AppendBytes(append(b, 5), step)
	case CommandContinue:
		b = append(b, 4)
		b = canon.AppendBytes(b, c.Continue)
	case CommandSkip:
		b = canon.AppendBytes(append(b, 4), c.Skip)
	default:
		return nil, fmt.Errorf("encode command: type %d is unknown", c.Type)
	}
	// A command that nobody can read stops every node: it must not come into being.
	if _, err := DecodeCommand(b); err != nil {
		return nil, fmt.Errorf("encode command: %w", err)
	}
	return b, nil
}

func (c *Command) appendReadings(b []byte) []byte {
	b = canon.AppendArray(b, len(c.Readings))
	for i := range c.Readings {
		r := &c.Readings[i]
		b = canon.AppendMap(b, 4)
		b = append(b, 1)
		b = canon.AppendBytes(b, r.Statement)
		b = append(b, 2)
		b = canon.AppendBytes(b, r.Signature)
		b = append(b, 3)
		b = canon.AppendInt(b, r.Sent)
		b = append(b, 4)
		b = canon.AppendInt(b, r.Received)
	}
	return b
}

func (r *commandReader) reading(out *timecert.Reading) {
	if r.pairs() != 4 {
		r.fail(errors.New("a reading has four fields"))
	}
	r.key(1)
	out.Statement = r.bytes(timecert.MaxStatement)
	r.key(2)
	out.Signature = r.bytes(timecert.MaxSignature)
	r.key(3)
	out.Sent = r.int()
	r.key(4)
	out.Received = r.int()
}

func (c *Command) appendEvents(b []byte) []byte {
	b = append(b, 4)
	b = canon.AppendBytes(b, c.Tenant[:])
	b = append(b, 5)
	b = canon.AppendArray(b, len(c.Envelopes))
	for _, e := range c.Envelopes {
		b = canon.AppendBytes(b, e)
	}
	if len(c.Verdicts) > 0 {
		b = append(b, 6)
		b = canon.AppendArray(b, len(c.Verdicts))
		for i := range c.Verdicts {
			b = c.Verdicts[i].appendTo(b)
		}
	}
	if len(c.Addenda) > 0 {
		b = append(b, 7)
		b = canon.AppendArray(b, len(c.Addenda))
		for _, a := range c.Addenda {
			b = canon.AppendMap(b, 2)
			b = append(b, 1)
			b = canon.AppendUint(b, uint64(a.Event))
			b = append(b, 2)
			b = canon.AppendArray(b, len(a.Sealed))
			for i := range a.Sealed {
				b = appendSealed(b, &a.Sealed[i])
			}
		}
	}
	return b
}

func appendSealed(b []byte, s *keyring.SealedAddendum) []byte {
	b = canon.AppendMap(b, 3)
	b = canon.AppendBytes(append(b, 1), s.Digest[:])
	b = canon.AppendBytes(append(b, 2), s.WrappedKey)
	return canon.AppendBytes(append(b, 3), s.Ciphertext)
}

// sizeLimit returns how long the encoding of the command can be.
func (c *Command) sizeLimit() int {
	limit := MaxCommandSize
	for _, a := range c.Addenda {
		for i := range a.Sealed {
			limit += len(a.Sealed[i].Ciphertext)
		}
	}
	return min(limit, MaxLargeCommandSize)
}

// appendTo writes the verdict; one that was not asked for has at most its quotes.
func (v *Verdict) appendTo(b []byte) []byte {
	pairs := min(len(v.Quotes), 1)
	if v.Outcome == VerdictNone {
		return v.appendQuotes(canon.AppendMap(b, pairs))
	}
	pairs += 3 + min(len(v.Findings), 1)
	if len(v.Chains) > 0 {
		pairs++
	}
	if len(v.Policies) > 0 {
		pairs++
	}
	b = canon.AppendMap(b, pairs)
	b = append(b, 1)
	b = canon.AppendUint(b, uint64(v.Outcome))
	b = append(b, 2)
	b = canon.AppendMap(b, 3)
	b = append(b, 1)
	b = canon.AppendUint(b, v.Epochs.Policy)
	b = append(b, 2)
	b = canon.AppendUint(b, v.Epochs.Entities)
	b = append(b, 3)
	b = canon.AppendUint(b, v.Epochs.Revocation)
	b = append(b, 3)
	b = canon.AppendBytes(b, v.Digest[:])
	for i, names := range [][]string{v.Chains, v.Policies} {
		if len(names) == 0 {
			continue
		}
		b = append(b, byte(4+i))
		b = canon.AppendArray(b, len(names))
		for _, n := range names {
			b = canon.AppendText(b, n)
		}
	}
	if b = v.appendQuotes(b); v.Findings != "" {
		b = canon.AppendBytes(append(b, 7), []byte(v.Findings))
	}
	return b
}

func (v *Verdict) appendQuotes(b []byte) []byte {
	if v.Quotes == "" {
		return b
	}
	return canon.AppendBytes(append(b, 6), []byte(v.Quotes))
}

// decodeQuotes reads the quotes if they come next, and reports whether they did.
func (v *Verdict) decodeQuotes(r *commandReader) bool {
	if r.err != nil || !r.Peek(6) {
		return false
	}
	if v.Quotes = string(r.bytes(MaxQuotesSize)); v.Quotes == "" {
		r.fail(errors.New("empty quotes are not written"))
	}
	return true
}

// commandReader walks over an encoded command; the first failure sticks.
type commandReader struct {
	canon.Reader
	err error
}

func (r *commandReader) fail(err error) {
	if r.err == nil && err != nil {
		r.err = err
	}
}

func (r *commandReader) uint(limit uint64) uint64 {
	if r.err != nil {
		return 0
	}
	n, err := r.Uint()
	if err == nil && n > limit {
		err = fmt.Errorf("integer %d is above %d", n, limit)
	}
	r.fail(err)
	return n
}

func (r *commandReader) int() int64 {
	if r.err != nil {
		return 0
	}
	n, err := r.Int()
	r.fail(err)
	return n
}

func (r *commandReader) bytes(limit int) []byte {
	if r.err != nil {
		return nil
	}
	b, err := r.Bytes()
	if err == nil && len(b) > limit {
		err = fmt.Errorf("%d bytes are more than %d", len(b), limit)
	}
	r.fail(err)
	return b
}

// skipTexts reads some texts if they come next, and otherwise nothing.
func (r *commandReader) skipTexts(texts []string) bool {
	ahead := r.Reader
	for _, want := range texts {
		if got, err := ahead.Text(); err != nil || string(got) != want {
			return false
		}
	}
	r.Reader = ahead
	return true
}

func (r *commandReader) text(limit int) string {
	if r.err != nil {
		return ""
	}
	b, err := r.Text()
	if err == nil && len(b) > limit {
		err = fmt.Errorf("text of %d bytes is longer than %d", len(b), limit)
	}
	r.fail(err)
	return string(b)
}

func (r *commandReader) fixed(dst []byte) {
	if r.err == nil {
		r.fail(r.Fixed(dst))
	}
}

// array reads an array of lo to hi elements.
func (r *commandReader) array(lo, hi int) int {
	if r.err != nil {
		return 0
	}
	n, err := r.Array()
	if err == nil && (n < lo || n > hi) {
		err = fmt.Errorf("%d elements are not between %d and %d", n, lo, hi)
	}
	r.fail(err)
	if r.err != nil {
		return 0
	}
	return n
}

func (r *commandReader) pairs() int {
	if r.err != nil {
		return 0
	}
	n, err := r.Map()
	r.fail(err)
	if r.err != nil {
		return 0
	}
	return n
}

// key reads the key of the next pair.
func (r *commandReader) key(want byte) {
	if r.err == nil && !r.Peek(want) {
		r.fail(fmt.Errorf("key %d is not there", want))
	}
}

func (c *Command) appendRewrap(b []byte) []byte {
	b = canon.AppendUint(append(b, 4), c.Job)
	b = canon.AppendBytes(append(b, 5), c.Next)
	b = canon.AppendArray(append(b, 6), len(c.Rewraps))
	for i := range c.Rewraps {
		w := &c.Rewraps[i]
		b = canon.AppendMap(b, 3)
		b = canon.AppendBytes(append(b, 1), w.At[:])
		b = canon.AppendBytes(append(b, 2), w.Old[:])
		b = canon.AppendBytes(append(b, 3), w.New)
	}
	b = canon.AppendUint(append(b, 7), c.Failed)
	done := uint64(0)
	if c.Done {
		done = 1
	}
	return canon.AppendUint(append(b, 8), done)
}

func (c *Command) decodeRewrap(r *commandReader) {
	r.key(4)
	c.Job = r.uint(verify.MaxTreeSize)
	r.key(5)
	c.Next = r.bytes(len(RewrapPosition{}) + 1)
	r.key(6)
	n := r.array(0, MaxRewrap)
	for i := 0; i < n && r.err == nil; i++ {
		if r.pairs() != 3 {
			r.fail(errors.New("a re-wrapped key has three fields"))
		}
		var w Rewrap
		r.key(1)
		r.fixed(w.At[:])
		r.key(2)
		r.fixed(w.Old[:])
		r.key(3)
		w.New = r.bytes(keyring.MaxWrappedKey)
		c.Rewraps = append(c.Rewraps, w)
	}
	r.key(7)
	c.Failed = r.uint(math.MaxUint32)
	r.key(8)
	c.Done = r.uint(1) == 1
}

// standsAlone says whether an encoded command is applied in a store batch of its own, from its first bytes: those of a map, key 1
// with the version, key 2 with the type. What cannot be read is refused when it is decoded. Raising the level can search
// the index of leaves, which shows only committed batches.
func standsAlone(data []byte) bool {
	if len(data) <= 4 || data[1] != 1 || data[3] != 2 {
		return false
	}
	t := CommandType(data[4])
	return t >= CommandPrune || t == CommandActivate || t == CommandContinue
}

// DecodeCommand decodes the data of a Raft entry. Envelopes and ciphertexts alias b. The error matches ErrCommand.
func DecodeCommand(b []byte) (*Command, error) {
	if len(b) > MaxLargeCommandSize {
		return nil, fmt.Errorf("%w: %d bytes are more than %d", ErrCommand, len(b), MaxLargeCommandSize)
	}
	r := &commandReader{Reader: canon.NewReader(b)}
	c := &Command{}
	pairs := r.pairs()
	r.key(1)
	if v := r.uint(math.MaxUint64); r.err == nil && v != CommandVersion {
		return nil, fmt.Errorf("%w: version %d is not %d", ErrCommand, v, CommandVersion)
	}
	r.key(2)
	c.Type = CommandType(r.uint(math.MaxUint8))
	r.key(3)
	c.Time = r.int()
	left := pairs - 3
	switch c.Type {
	case CommandEvents:
		left = c.decodeEvents(r, left)
	case CommandSeal:
		r.key(4)
		c.Epoch = r.uint(verify.MaxTreeSize)
		left--
	case CommandDispute:
		left = c.decodeDispute(r, left)
	case CommandTick:
	case CommandGenesis:
		r.key(4)
		c.Genesis = r.bytes(MaxGenesisSize)
		left--
		if r.err == nil && left > 0 {
			r.key(5)
			if c.Active = uint32(r.uint(math.MaxUint32)); r.err == nil && c.Active < level.V2 {
				r.fail(fmt.Errorf("level %d is not written", c.Active))
			}
			left--
		}
	case CommandActivate:
		r.key(4)
		c.Active = uint32(r.uint(math.MaxUint32))
		left--
		if r.err == nil && left > 0 {
			r.key(5)
			if c.Order = r.bytes(MaxCommandSize); r.err == nil && len(c.Order) == 0 {
				r.fail(errors.New("an order without bytes is not written"))
			}
			left--
		}
	case CommandCertify:
		r.key(4)
		n := r.array(0, timecert.MaxObservations)
		c.Readings = make([]timecert.Reading, n)
		for i := 0; i < n && r.err == nil; i++ {
			r.reading(&c.Readings[i])
		}
		left--
	case CommandPrune:
		r.key(4)
		r.fixed(c.Tenant[:])
		r.key(5)
		c.Class = RetentionClass(r.uint(uint64(RetainArguments)))
		left -= 2
		if r.err == nil && left > 0 {
			r.key(6)
			c.Hold = &BillingHold{Since: r.int()}
			r.key(7)
			if c.Hold.Reason = string(r.bytes(MaxHoldReason)); !utf8.ValidString(c.Hold.Reason) {
				r.fail(errors.New("the reason of a hold is not UTF-8"))
			}
			left -= 2
		}
	case CommandErase:
		r.key(4)
		r.fixed(c.Tenant[:])
		r.key(5)
		c.Job = r.uint(verify.MaxTreeSize)
		left -= 2
	case CommandRewrap:
		c.decodeRewrap(r)
		left -= 5
	case CommandSecret:
		r.key(4)
		r.fixed(c.Tenant[:])
		r.key(5)
		r.sealed(&c.Secret)
		left -= 2
	case CommandArchive:
		r.key(4)
		r.fixed(c.Tenant[:])
		r.key(5)
		var err error
		c.Archive, err = decodeArchiveStep(r.bytes(MaxCommandSize))
		r.fail(err)
		left -= 2
	case CommandContinue:
		r.key(4)
		c.Continue = r.bytes(maxContinuation)
		left--
	case CommandSkip:
		r.key(4)
		c.Skip = r.bytes(MaxSignedSkip)
		left--
	default:
		r.fail(fmt.Errorf("type %d is unknown", c.Type))
	}
	if r.err == nil && left != 0 {
		r.fail(errors.New("the number of fields is not that of the type"))
	}
	if limit := c.sizeLimit(); len(b) > limit {
		r.fail(fmt.Errorf("%d bytes are more than %d", len(b), limit))
	}
	if r.err == nil {
		r.fail(r.End())
	}
	if r.err != nil {
		return nil, fmt.Errorf("%w: at byte %d: %w", ErrCommand, r.Offset(), r.err)
	}
	return c, nil
}

func (c *Command) decodeEvents(r *commandReader, left int) int {
	r.key(4)
	r.fixed(c.Tenant[:])
	r.key(5)
	n := r.array(1, MaxCommandEvents)
	c.Envelopes = make([][]byte, 0, n)
	for i := 0; i < n && r.err == nil; i++ {
		c.Envelopes = append(c.Envelopes, r.bytes(MaxCommandSize))
	}
	left -= 2
	if r.err == nil && r.Peek(6) {
		n := r.array(1, MaxCommandEvents)
		c.Verdicts = make([]Verdict, n)
		for i := 0; i < n && r.err == nil; i++ {
			c.Verdicts[i].decode(r, &c.Verdicts[max(i-1, 0)])
		}
		left--
	}
	if r.err == nil && r.Peek(7) {
		n := r.array(1, MaxCommandEvents)
		c.Addenda = make([]SealedAddenda, n)
		for i := 0; i < n && r.err == nil; i++ {
			c.Addenda[i].decode(r)
			if i > 0 && r.err == nil && c.Addenda[i].Event <= c.Addenda[i-1].Event {
				r.fail(errors.New("addenda are not in the order of their events"))
			}
		}
		left--
	}
	return left
}

func (a *SealedAddenda) decode(r *commandReader) {
	if r.pairs() != 2 {
		r.fail(errors.New("sealed addenda have two fields"))
	}
	r.key(1)
	a.Event = int(r.uint(MaxCommandEvents - 1))
	r.key(2)
	n := r.array(1, verify.MaxAddenda)
	a.Sealed = make([]keyring.SealedAddendum, n)
	for i := 0; i < n && r.err == nil; i++ {
		r.sealed(&a.Sealed[i])
	}
}

func (r *commandReader) sealed(s *keyring.SealedAddendum) {
	if r.pairs() != 3 {
		r.fail(errors.New("a sealed addendum has three fields"))
	}
	r.key(1)
	r.fixed(s.Digest[:])
	r.key(2)
	s.WrappedKey = r.bytes(keyring.MaxWrappedKey)
	r.key(3)
	s.Ciphertext = r.bytes(MaxLargeCommandSize)
}

// decode shares the names of the verdict before if they are equal, as they are in most of a batch.
func (v *Verdict) decode(r *commandReader, before *Verdict) {
	pairs := r.pairs()
	if pairs == 0 || r.err != nil || pairs == 1 && v.decodeQuotes(r) {
		return
	}
	r.key(1)
	v.Outcome = VerdictOutcome(r.uint(uint64(VerdictNeedsOversight)))
	if v.Outcome == VerdictNone {
		r.fail(errors.New("a verdict that was not asked for is the empty map"))
	}
	r.key(2)
	if r.pairs() != 3 {
		r.fail(errors.New("epochs have three fields"))
	}
	r.key(1)
	v.Epochs.Policy = r.uint(math.MaxUint64)
	r.key(2)
	v.Epochs.Entities = r.uint(math.MaxUint64)
	r.key(3)
	v.Epochs.Revocation = r.uint(math.MaxUint64)
	r.key(3)
	r.fixed(v.Digest[:])
	left := pairs - 3
	for k, names := range []*[]string{&v.Chains, &v.Policies} {
		if r.err != nil || left == 0 || !r.Peek(byte(4+k)) {
			continue
		}
		left--
		n := r.array(1, MaxVerdictNames)
		if earlier := [...][]string{before.Chains, before.Policies}[k]; n == len(earlier) && r.skipTexts(earlier) {
			*names = slices.Clip(earlier)
			continue
		}
		for i := 0; i < n && r.err == nil; i++ {
			*names = append(*names, r.text(MaxVerdictNameSize))
			if i > 0 && (*names)[i] <= (*names)[i-1] {
				r.fail(errors.New("names are not sorted"))
			}
		}
	}
	if left > 0 && v.decodeQuotes(r) {
		left--
	}
	if left > 0 && r.err == nil && r.Peek(7) {
		left--
		if v.Findings = string(r.bytes(MaxFindingsSize)); v.Findings == "" {
			r.fail(errors.New("empty findings must be omitted"))
		}
	}
	if r.err == nil && left != 0 {
		r.fail(errors.New("a verdict has an unknown field"))
	}
}
