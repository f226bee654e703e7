package ledger

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/timecert"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// timeState is what the ledger knows of the time.
type timeState struct {
	cert    *timecert.Certificate // in force; nil before the first
	raw     []byte                // its encoding
	hash    nhi.Digest
	ref     []byte         // its number, as leaves name it
	cited   bool           // a leaf names it
	beyond  bool           // it is of the epoch before a restore, whose terms are of another log
	tainted bool           // an authority contradicts, and nobody has cleared it
	quality verify.Quality // of the last command's stamps, without certificate; as stored
}

// Keys of tableTime in slot 0.
var (
	timeCertKey    = store.RowKey(nil, store.TableTime, SystemSlot, []byte("c")) // → certificate in force
	timeCitedKey   = store.RowKey(nil, store.TableTime, SystemSlot, []byte("u")) // → present once a leaf names it
	timeBeyondKey  = store.RowKey(nil, store.TableTime, SystemSlot, []byte("b")) // → present while it is of the epoch before a restore
	timeQualityKey = store.RowKey(nil, store.TableTime, SystemSlot, []byte("q")) // → code, flags of the last command's stamps
)

// timeNodeKey is the key of the last observation of a node: → boot id, sequence.
func timeNodeKey(id nhi.ID) []byte {
	return store.RowKey(nil, store.TableTime, SystemSlot, append([]byte("n"), id[:]...))
}

func (t *timeState) install(raw []byte, c *timecert.Certificate) {
	t.cert, t.raw, t.hash, t.cited, t.beyond = c, raw, timecert.Hash(raw), false, false
	t.ref = binary.BigEndian.AppendUint64(nil, c.Number)
}

// loadTime reads what the store knows of the time.
func loadTime(s store.State) (timeState, error) {
	t := timeState{quality: verify.Quality{Code: verify.QualityCarried}}
	if raw, ok := s.Get(timeCertKey); ok {
		raw = bytes.Clone(raw)
		c, err := timecert.DecodeCertificate(raw)
		if err != nil {
			return t, store.Corrupt("%v", err)
		}
		t.install(raw, c)
		_, t.cited = s.Get(timeCitedKey)
		_, t.beyond = s.Get(timeBeyondKey)
	}
	_, t.tainted = s.Get(store.RowKey(nil, store.TableTime, SystemSlot, taintKey))
	b, ok := s.Get(timeQualityKey)
	if ok && len(b) != 2 {
		return t, store.Corrupt("time quality of %d bytes", len(b))
	}
	if ok {
		t.quality = verify.Quality{Code: verify.QualityCode(b[0]), Flags: verify.QualityFlags(b[1])}
	}
	return t, nil
}

// Faults of an observation that does not count.
var (
	ErrObservation      = errors.New("observation is malformed")
	ErrNotVoter         = errors.New("observer is no voter")
	ErrObservedTwice    = errors.New("node is observed twice")
	ErrOtherCertificate = errors.New("observation names another certificate than the one in force")
	ErrReplayed         = errors.New("observation is not newer than the node's last one")
	ErrSlowAnswer       = errors.New("answer took too long, or came before the question")
	ErrClockStepped     = errors.New("node's clock was moved within the last minute")
	ErrClockUnsure      = errors.New("node does not know the time well enough")
)

// ClockFault says why the observation of a node did not count, or does not fit to the certificate.
type ClockFault struct {
	Node nhi.ID // zero where it cannot be read
	Err  error
}

// ErrOutvoted says that the node's clock excludes what a majority certifies.
var ErrOutvoted = errors.New("clock disagrees with the majority")

// CertifyResult is the result of a command that certifies the time. If the readings do not suffice, Certified is false and the
// certificate before stays in force. Faults tell about every reading that did not help.
type CertifyResult struct {
	Certified   bool
	Certificate *timecert.Certificate // in force; nil before the first
	Width       int64                 // ns, of what a majority agrees on; 0 if nothing
	Faults      []ClockFault
	Tainted     bool // an outside authority contradicts (system.time.tainted)
	// LeapSteps and LeapSmears are the voters whose observations say so, whatever became of them. Nothing that is stored depends on it.
	LeapSteps, LeapSmears []nhi.ID
}

// certify makes a certificate from readings. Every observation must be signed by a voter with its own key, name the certificate
// in force, and be newer than the last one of that node.
func (a *apply) certify(c *Command) (CertifyResult, error) {
	res := CertifyResult{Certificate: a.time.cert, Tainted: a.time.tainted}
	if a.meta.Active < level.CertifiedTime {
		return res, nil
	}
	sys, err := a.tenant(SystemSlot)
	if err != nil {
		return res, err
	}
	var voters []nhi.ID
	sys.view.Scan(store.TableMembers, nil, nil, false, func(key, value []byte) bool {
		m, derr := decodeMember(key, value)
		if derr != nil {
			err = derr
			return false
		}
		if m.State == MemberVoter && m.Role == registry.RoleVoter {
			voters = append(voters, m.ID)
		}
		return true
	})
	if err != nil {
		return res, err
	}
	var base int64 // by the leader's clock, like since
	since := int64(math.MaxInt64)
	var nodes []nhi.ID
	var intervals []timecert.Interval
	for i := range c.Readings {
		r := &c.Readings[i]
		node, in, err := a.observe(sys, voters, nodes, r, &res)
		if err != nil {
			res.Faults = append(res.Faults, ClockFault{node, err})
			continue
		}
		nodes, intervals = append(nodes, node), append(intervals, in)
		base, since = max(base, r.Received), min(since, r.Sent)
	}
	span, ok := timecert.Agree(intervals, len(voters)/2+1)
	// Where nodes put the time is relative to the leader's clock, and says something about one moment of it only: had it moved between two
	// readings, what the others say about the first would be certified for the second.
	ok = ok && base-since <= int64(timecert.MaxTrip)
	if ok {
		res.Width = span.Hi - span.Lo
	}
	low, high := base+span.Lo, base+span.Hi
	if !ok || res.Width > int64(timecert.MaxWidth) || low <= 0 || high > timecert.MaxStamp-int64(timecert.CeilingAfter) {
		a.stamp(c.Time)
		a.next++
		a.used = true
		return res, nil
	}
	cert := &timecert.Certificate{
		V: 1, Number: 1, Term: a.entry.Term, Low: low, High: high, Voters: uint64(len(voters)), Previous: a.time.hash,
		Observations: c.readingsDigest(),
	}
	if a.time.cert != nil {
		cert.Number = a.time.cert.Number + 1
	}
	if len(voters) < timecert.MinVoters {
		cert.Quality = verify.QualitySingle
	}
	for i, in := range intervals {
		if in.Lo <= span.Hi && in.Hi >= span.Lo {
			cert.Members = append(cert.Members, nodes[i])
		} else {
			res.Faults = append(res.Faults, ClockFault{nodes[i], ErrOutvoted})
		}
	}
	slices.SortFunc(cert.Members, func(x, y nhi.ID) int { return bytes.Compare(x[:], y[:]) })
	res.Certified, res.Certificate = true, cert
	return res, a.replace(sys, c.Time, cert)
}

// replace puts a certificate in force, and the one before into the system log if a leaf names it.
func (a *apply) replace(sys *tenantState, proposed int64, cert *timecert.Certificate) error {
	before := a.time
	a.time.cert, a.time.beyond = cert, false
	a.time.ref = binary.BigEndian.AppendUint64(nil, cert.Number)
	a.stamp(proposed)
	cert.Taken = a.next
	raw, err := canon.Marshal(cert)
	if err != nil {
		return fmt.Errorf("encode time certificate: %w", err)
	}
	a.time.install(raw, cert)
	a.x.Set(timeCertKey, raw)
	if before.beyond {
		a.x.Del(timeBeyondKey)
	}
	if !before.cited {
		a.next++
		a.used = true
		return nil
	}
	a.x.Del(timeCitedKey)
	return a.systemLeaf(sys, &SystemLeaf{Kind: timecert.KindTime, Body: before.raw}, &verify.Cause{Kind: verify.CauseCommand}, nhi.ID{})
}

// observe holds one reading against everything that lets it count, and returns where its node puts the time.
func (a *apply) observe(sys *tenantState, voters, seen []nhi.ID, r *timecert.Reading, res *CertifyResult) (nhi.ID, timecert.Interval, error) {
	fault := func(node nhi.ID, err error) (nhi.ID, timecert.Interval, error) { return node, timecert.Interval{}, err }
	o, err := timecert.DecodeObservation(r.Statement)
	if err != nil || o.Ledger != a.id {
		return fault(nhi.ID{}, ErrObservation)
	}
	row := timeNodeKey(o.Node)
	last, known := a.x.Get(row)
	if known && len(last) != 1+16+8 {
		store.Must(store.Corrupt("last observation of %d bytes", len(last)))
	}
	switch {
	case !slices.Contains(voters, o.Node):
		return fault(o.Node, ErrNotVoter)
	case slices.Contains(seen, o.Node):
		return fault(o.Node, ErrObservedTwice)
	case o.Previous != a.time.hash:
		return fault(o.Node, ErrOtherCertificate)
	case known && bytes.Equal(last[1:17], o.Boot[:]) && o.Seq <= binary.BigEndian.Uint64(last[17:]):
		return fault(o.Node, ErrReplayed)
	case r.Sent <= 0 || r.Received > timecert.MaxStamp || r.Received < r.Sent || r.Received-r.Sent > int64(timecert.MaxTrip):
		return fault(o.Node, ErrSlowAnswer)
	}
	if err := a.verifyObservation(sys, o.Node, r); err != nil {
		return fault(o.Node, err)
	}
	if o.Status&timecert.LeapSteps != 0 {
		res.LeapSteps = append(res.LeapSteps, o.Node)
	} else {
		res.LeapSmears = append(res.LeapSmears, o.Node)
	}
	b := append(make([]byte, 0, 25), rowVersion)
	a.x.Set(row, binary.BigEndian.AppendUint64(append(b, o.Boot[:]...), o.Seq))
	switch {
	case o.Status&timecert.Stepped != 0:
		return fault(o.Node, ErrClockStepped)
	case o.MaxError > int64(timecert.MaxClockError):
		return fault(o.Node, ErrClockUnsure)
	}
	return o.Node, timecert.Interval{Lo: o.Wall - r.Received - o.MaxError, Hi: o.Wall - r.Sent + o.MaxError}, nil
}

// verifyObservation verifies the signature with the node's current key.
func (a *apply) verifyObservation(sys *tenantState, node nhi.ID, r *timecert.Reading) error {
	id, err := registry.ResolveIdentity(registryView{sys.view}, node, sys.tree.Size())
	if err != nil || id.Type != registry.Node {
		return ErrNotVoter
	}
	s, _, err := a.auth.signer(sys.view, id.Key)
	if err != nil {
		return ErrNotVoter
	}
	if err := s.Live(a.meta.Last + 1); err != nil {
		return ErrNotVoter
	}
	if s.Key.Suite < a.auth.suites.Least(registryView{sys.view}, position(sys.view), registry.ClassNode) {
		return ErrBadSignature
	}
	pk, err := a.auth.keys.Parse(s.Key.Suite, s.Key.Public)
	if err != nil {
		return ErrBadSignature
	}
	if timecert.VerifyObservation(pk, r.Statement, r.Signature) != nil {
		return ErrBadSignature
	}
	return nil
}

// readingsDigest is SHA-256 over the readings as the command encodes them.
func (c *Command) readingsDigest() nhi.Digest { return sha256.Sum256(c.appendReadings(nil)) }

// certifiedStamp begins the command's stamps under a certificate: not below its lower end, not beyond its ceiling. Where the
// last stamp is at the ceiling already (its clock was wrong, or the majority's has gone back), stamps go on by a nanosecond
// each and are as STALE as those that the ceiling holds down.
func (a *apply) certifiedStamp(proposed int64) {
	c := a.time.cert
	a.quality = verify.Quality{Code: c.Quality, Cert: a.time.ref}
	// Terms of a restored ledger begin anew: the same number is not the same leader. Its first command is the one behind no other.
	if c.Term != a.entry.Term || a.time.beyond || a.meta.Applied == 0 {
		a.quality.Code = verify.QualityCarried
	}
	if a.genesis.Test {
		// Its clock is moved by hand: there is no ceiling.
		a.freeStamp(max(proposed, c.Low))
		return
	}
	ceiling := c.Ceiling()
	a.next = max(proposed, c.Low)
	if a.next > ceiling {
		a.next = ceiling
		a.quality.Code = verify.QualityStale
		a.quality.Flags |= verify.FlagCeil
	}
	if a.next <= a.meta.Last {
		a.next = a.meta.Last + 1
		a.quality.Flags |= verify.FlagMono
	}
	if a.next > ceiling {
		a.quality.Code = verify.QualityStale
		a.quality.Flags |= verify.FlagCeil
	}
}

// outlive marks the certificate in force as one of the epoch before a restore.
func (a *apply) outlive() {
	if a.time.cert == nil || a.time.beyond {
		return
	}
	a.time.beyond = true
	a.x.Set(timeBeyondKey, []byte{rowVersion})
}

// cite notes that a leaf names the certificate in force.
func (a *apply) cite(leaf *verify.Leaf) {
	if a.time.cited || len(leaf.Quality.Cert) == 0 || leaf.Kind == timecert.KindTime {
		return
	}
	a.time.cited = true
	a.x.Set(timeCitedKey, []byte{rowVersion})
}

// keepQuality stores the quality of the last stamps where it has changed. It follows from the commands, so the state hash
// leaves it out.
func (a *apply) keepQuality() {
	q := verify.Quality{Code: a.quality.Code, Flags: a.quality.Flags}
	if a.meta.Active < level.CertifiedTime || q.Code == a.time.quality.Code && q.Flags == a.time.quality.Flags {
		return
	}
	a.time.quality = q
	a.x.Blind(timeQualityKey, []byte{byte(q.Code), byte(q.Flags)})
}

// Certificate returns the time certificate in force, nil before the first.
func (s *Snapshot) Certificate() (c *timecert.Certificate, err error) {
	defer store.Recover(&err)
	t, err := loadTime(s.rows)
	return t.cert, err
}

// Quality is the quality of the last stamp in the snapshot, without certificate.
func (s *Snapshot) Quality() (q verify.Quality, err error) {
	defer store.Recover(&err)
	t, err := loadTime(s.rows)
	if s.ident.genesis.Test {
		t.quality.Flags |= verify.FlagTest
	}
	return t.quality, err
}
