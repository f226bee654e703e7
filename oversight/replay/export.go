package replay

import (
	"bufio"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ArgumentsFormat names the format of an arguments file: JSON lines, with a header and then one
// record for each request in log order.
const ArgumentsFormat = "creto-arguments/v1"

type argumentsHeader struct {
	Format string `json:"format"`
	Tenant string `json:"tenant"`
	Zone   string `json:"zone"` // the tenant's log does not record it
}

type argumentsRecord struct {
	Index     uint64          `json:"index"`
	Salt      string          `json:"salt"`
	Arguments json.RawMessage `json:"arguments"`

	// References are the text of a tool call's memory references. Release 0.6 ignores them.
	References     string `json:"references,omitempty"`
	ReferencesSalt string `json:"references_salt,omitempty"`
}

// ErrArguments means that an arguments file is damaged or belongs to another export.
var ErrArguments = errors.New("invalid arguments file")

// WriteArguments writes the arguments of an export's requests that have not been erased. Only a tenant
// admin gets those with credentials, and withheld counts them for anybody else.
func WriteArguments(ctx context.Context, c policy.Cluster, h *verify.CompletenessHeader, w io.Writer) (withheld int, err error) {
	l, err := openCluster(ctx, c)
	if err != nil {
		return 0, err
	}
	out := json.NewEncoder(w)
	out.SetEscapeHTML(false)
	if err := out.Encode(argumentsHeader{ArgumentsFormat, c.Tenant.String(), l.tenant.GetZone()}); err != nil || h.B == 0 {
		return 0, err
	}
	for e, err := range l.list(&cretov1.EventFilter{Kind: kind.Request, FromIndex: h.A, ToIndex: h.B}, false) {
		inPeriod := err == nil && e.Time >= h.From && e.Time < h.To
		if inPeriod && e.masked {
			withheld++
		} else if inPeriod && e.arguments != nil {
			record := argumentsRecord{Index: e.Index, Salt: hex.EncodeToString(e.salt[:]), Arguments: e.arguments}
			if e.references.Data != nil {
				record.References = string(e.references.Data)
				record.ReferencesSalt = hex.EncodeToString(e.references.Salt[:])
			}
			err = out.Encode(record)
		}
		if err != nil {
			return 0, err
		}
	}
	return withheld, nil
}

// argumentsReader reads an arguments file along with its export.
type argumentsReader struct {
	argumentsHeader
	limit io.LimitedReader // of one record
	in    *json.Decoder
	next  *argumentsRecord // nil at the end
}

func readArguments(r io.Reader, tenant nhi.ID) (*argumentsReader, error) {
	a := &argumentsReader{next: new(argumentsRecord)}
	a.limit = io.LimitedReader{R: textfile.NewReader("", r), N: 64 << 10}
	a.in = json.NewDecoder(&a.limit)
	switch err := a.in.Decode(&a.argumentsHeader); {
	case err == nil && a.Format != ArgumentsFormat && strings.HasPrefix(a.Format, "creto-arguments/v"):
		return nil, fmt.Errorf("%w: its format %w", ErrArguments, verify.ErrNewerVersion)
	case err != nil || a.Format != ArgumentsFormat:
		return nil, fmt.Errorf("%w: it does not start with the header of %s", ErrArguments, ArgumentsFormat)
	case a.Tenant != tenant.String():
		return nil, fmt.Errorf("%w: it belongs to tenant %.32q, and the export to %s", ErrArguments, a.Tenant, tenant)
	}
	return a, a.advance()
}

func (a *argumentsReader) advance() error {
	last := a.next.Index
	a.next, a.limit.N = new(argumentsRecord), 16*kind.MaxArguments
	switch err := a.in.Decode(a.next); {
	case err == io.EOF && a.limit.N > 0:
		a.next = nil
	case err != nil:
		return fmt.Errorf("%w: the record after event %d is cut off or is not an object with index, salt and arguments", ErrArguments, last)
	case a.next.Index <= last:
		return fmt.Errorf("%w: event %d follows event %d; the records must be in log order", ErrArguments, a.next.Index, last)
	}
	return nil
}

// attach gives an entry its arguments, if the file has them.
func (a *argumentsReader) attach(e *entry) (err error) {
	for err == nil && a.next != nil && a.next.Index <= e.Index {
		if a.next.Index == e.Index && e.body != nil {
			salt, _ := hex.DecodeString(a.next.Salt) // the digest reveals any error
			copy(e.salt[:], salt)
			e.arguments, _ = kind.CanonicalArguments(a.next.Arguments)
			if nhi.AddendumDigest(nhi.Addendum{Salt: e.salt, Data: e.arguments}) != e.argumentsDigest() {
				return fmt.Errorf("%w: the arguments of event %d do not match their digest in the log", ErrArguments, e.Index)
			}
			if err := a.next.attachReferences(e); err != nil {
				return err
			}
		}
		err = a.advance()
	}
	return err
}

func (r *argumentsRecord) attachReferences(e *entry) error {
	if r.References == "" {
		return nil
	}
	salt, _ := hex.DecodeString(r.ReferencesSalt) // the digest reveals any error
	copy(e.references.Salt[:], salt)
	e.references.Data = []byte(r.References)
	if nhi.AddendumDigest(e.references) != e.referencesDigest() {
		return fmt.Errorf("%w: the references of event %d do not match their digest in the log", ErrArguments, e.Index)
	}
	return nil
}

// FromExport verifies a completeness file and replays it. arguments is an arguments file, or nil.
// If the export is invalid, the error is a *verify.Failure.
func FromExport(ctx context.Context, path string, t *verify.Trust, arguments io.Reader, o Options) (*Report, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	h, err := verify.ReadCompletenessHeader(bufio.NewReader(f))
	if err != nil {
		return nil, err
	}
	if h.Tenant.IsZero() {
		return nil, errors.New("the export is of the system log; use a tenant's export")
	}
	a := new(argumentsReader)
	if arguments != nil {
		if a, err = readArguments(arguments, h.Tenant); err != nil {
			return nil, err
		}
	}
	o.From, o.To = max(o.From, h.From), min(cmp.Or(o.To, h.To), h.To)
	d, err := newDecider(o, newDirectory(h.Tenant), a.Zone)
	if err != nil {
		return nil, err
	}
	if h.A > 0 { // earlier calls can count toward totals
		d.totals.missed, d.draftTotals.missed = h.From, h.From
	}
	// Verification continues after an error, because a changed export would be its cause.
	var failed error
	visit := func(leaf *verify.Leaf, _, payload []byte) {
		var e *entry
		if failed == nil {
			e, failed = newEntry(leaf, payload)
		}
		if failed == nil {
			failed = a.attach(e)
		}
		if failed == nil {
			failed = d.add(e)
		}
	}
	options := verify.Options{Expect: verify.Expect{Tenant: &h.Tenant}, VisitOutside: visit, Visit: func(leaf *verify.Leaf, raw, payload []byte) error {
		visit(leaf, raw, payload)
		return ctx.Err()
	}}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	// Audit statements concern signatures, which "creto verify" checks.
	trust := *t
	trust.Audited = 0
	_, err = verify.VerifyCompleteness(bufio.NewReaderSize(f, 1<<16), &trust, options)
	if err := cmp.Or(ctx.Err(), err, failed); err != nil {
		return nil, err
	}
	return d.report.finish(), nil
}
