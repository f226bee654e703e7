package enforce

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// forgetful takes no close that was signed too long ago.
type forgetful struct {
	generous
	old    string
	closed []uint64 // what each that it took says was spent
}

func (f *forgetful) Send(ctx context.Context, b []byte) ([]Result, error) {
	out, err := f.generous.Send(ctx, b)
	if err != nil {
		return nil, err
	}
	if string(b) == f.old {
		out[0].Outcome = verify.OutcomeInvalid
		return out, nil
	}
	var events []Event
	if err := canon.Unmarshal(b, &events); err != nil {
		return nil, err
	}
	for _, ev := range events {
		if c, err := kind.DecodeCloseBody(ev.Body); ev.Kind == kind.Close && err == nil {
			f.closed = append(f.closed, c.Spent)
		}
	}
	return out, nil
}

// A close that the ledger does not take any more is signed anew: else what is left of the lease stays burned.
func TestRecoverClosesWhatIsStillOpen(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal")
	j, err := openJournal(path, "me")
	if err != nil {
		t.Fatal(err)
	}
	l := leaseOf(100, 0, 30)
	if err := j.end(0, &change{opened: []opening{{lease: l}}}); err != nil {
		t.Fatal(err)
	}
	l.take(7, 0, false)
	l.settle(0, 7, 7)
	l.retire(0)
	ev, err := l.close()
	if err != nil {
		t.Fatal(err)
	}
	ev.Account = nhi.ID{1}
	f := new(forgetful)
	request, err := f.Sign([]Event{ev})
	if err != nil {
		t.Fatal(err)
	}
	f.old = string(request)
	if _, err := j.begin([]Event{ev}, request); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(j.close(), os.RemoveAll(path+spentSuffix)); err != nil { // the host has crashed
		t.Fatal(err)
	}
	e, err := New(Config{Ledger: f, Journal: path, Owner: "me"})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // what is left is finished all the same
	if err := e.Run(ctx); err != nil {
		t.Fatal(err)
	}
	if len(f.closed) != 1 || f.closed[0] != 7 {
		t.Errorf("got leases closed with %v spent, want one with the 7 of its first close", f.closed)
	}
}
