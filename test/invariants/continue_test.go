package invariants

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/test/lane"
)

// A checker that goes on reads what is new, on whichever replica, and notices a replica whose past is another one.
func TestContinueReadsWhatIsNew(t *testing.T) {
	lane.Volume(t)
	w := newWorld(t, nil)
	w.busy()
	var k Checker
	snap := func() Replica { return w.replica("first", w.Log) }
	before, err := k.Continue(snap(), w.p)
	if err != nil || before.Leaves < 20 || before.Acks < 10 {
		t.Fatalf("first: got %s, %v", before, err)
	}
	again, err := k.Continue(snap(), w.p)
	if err != nil || again.Leaves != 0 || again.Acks != 0 || again.Epochs != 0 || again.Checkpoints != 0 || again.Counters == 0 {
		t.Errorf("nothing new: got %s, %v, want only counters looked at", again, err)
	}
	w.use(7, 0, 0)
	w.Seal()
	w.checkpoint()
	second := w.Open(w.config())
	if _, err := second.Apply(w.Entries); err != nil {
		t.Fatal(err)
	}
	more, err := k.Continue(w.replica("second", second), w.p)
	if err != nil || more.Leaves == 0 || more.Leaves > 3 || more.Acks != 1 || more.Epochs != 1 || more.Checkpoints != 2 {
		t.Errorf("one event and a seal, on another replica: got %s, %v", more, err)
	}
	// What is behind is no violation.
	half := w.Open(w.config())
	if _, err := half.Apply(w.Entries[:len(w.Entries)/2]); err != nil {
		t.Fatal(err)
	}
	if _, err := k.Continue(w.replica("half", half), w.p); err != nil {
		t.Errorf("a replica that is behind: %v", err)
	}
}

func TestContinueFinds(t *testing.T) {
	lane.Volume(t)
	wrong := false
	for _, c := range []struct {
		name, want string
		change     func(v ledger.View, ev *ledger.Event, d *ledger.Decision)
		then       func(w *world)
	}{
		{name: "a counter that goes wrong later", want: "I6", change: func(_ ledger.View, _ *ledger.Event, d *ledger.Decision) {
			for i, x := range d.Writes {
				if wrong && x.Table == meter.TableCounter && x.Key[0] == 'a' {
					d.Writes[i].Value = append([]byte{1, 0}, x.Value[len(x.Value)-4:]...)
				}
			}
		}, then: func(w *world) { wrong = true; w.use(1, 0, 0) }},
		{name: "a new promise that is lost", want: "I1", then: func(w *world) {
			w.use(1, 0, 0)
			w.p.Acks[len(w.p.Acks)-1].ID[0] ^= 1
		}},
		{name: "a new checkpoint of another root", want: "I3", then: func(w *world) {
			w.Seal()
			w.checkpoint()
			w.p.Checkpoints[len(w.p.Checkpoints)-1].Root = nhi.Digest{1}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			wrong = false
			w := newWorld(t, c.change)
			w.use(100, 0, 0)
			w.Seal()
			var k Checker
			if _, err := k.Continue(w.replica("first", w.Log), w.p); err != nil {
				t.Fatal(err)
			}
			c.then(w)
			if _, err := k.Continue(w.replica("first", w.Log), w.p); err == nil || !strings.Contains(err.Error(), c.want+" at ") {
				t.Errorf("got %v, want a violation of %s", err, c.want)
			}
		})
	}
}

// A replica of which an earlier leaf was another one has another root there.
func TestContinueFindsAnotherPast(t *testing.T) {
	lane.Volume(t)
	w := newWorld(t, nil)
	w.use(100, 0, 0)
	l := w.Open(w.config())
	if _, err := l.Apply(w.Entries); err != nil {
		t.Fatal(err)
	}
	w.use(1, 0, 0)
	var k Checker
	if _, err := k.Continue(w.replica("first", w.Log), Promised{}); err != nil {
		t.Fatal(err)
	}
	w.Log, w.Entries = l, w.Entries[:len(w.Entries)-1]
	w.use(2, 0, 0)
	w.use(3, 0, 0)
	if _, err := k.Continue(w.replica("fork", l), Promised{}); err == nil || !strings.Contains(err.Error(), "I3 at ") {
		t.Errorf("got %v, want a violation of I3", err)
	}
}
