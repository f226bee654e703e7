package timekeeper

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/timecert"
	"github.com/creto-systems/creto/nhi"
)

// Steps are found in readings, and forgotten after a minute.
func TestStepping(t *testing.T) {
	var d stepping
	at := func(mono time.Duration, off time.Duration) Reading {
		return Reading{Mono: int64(mono), Wall: int64(mono + off + 1000*time.Hour)}
	}
	for _, tc := range []struct {
		mono, off time.Duration
		want      bool
	}{
		{0, 0, false},
		{time.Second, 500 * time.Microsecond, false}, // 500 ppm
		{2 * time.Second, 90 * time.Millisecond, false},
		{3 * time.Second, 191 * time.Millisecond, true},
		{62 * time.Second, 191 * time.Millisecond, true},
		{63 * time.Second, 191 * time.Millisecond, false},
		{64 * time.Second, -time.Hour, true},
		{100 * time.Second, 0, true},
		{159 * time.Second, 0, true},
		{160 * time.Second, 0, false},
	} {
		if got := d.look(at(tc.mono, tc.off)); got != tc.want {
			t.Errorf("at %v, off by %v: got stepped %t, want %t", tc.mono, tc.off, got, tc.want)
		}
	}
}

// What a clock must say to exclude a stamp.
func TestExcludes(t *testing.T) {
	const now = int64(1_800_000_000_000_000_000)
	for name, tc := range map[string]struct {
		off    time.Duration // of the stamp
		bound  time.Duration
		status timecert.Status
		want   bool
	}{
		"equal":                     {0, time.Millisecond, 0, false},
		"within its bound":          {340 * time.Millisecond, 100 * time.Millisecond, 0, false},
		"ahead":                     {360 * time.Millisecond, 100 * time.Millisecond, 0, true},
		"ahead, own clock moved":    {time.Hour, 0, timecert.Stepped, false},
		"ahead, unsure":             {time.Hour, time.Second, timecert.Unsynchronised, false},
		"a little behind":           {-4 * time.Second, 0, 0, false},
		"behind":                    {-6 * time.Second, 0, 0, true},
		"operator vouches for it":   {time.Hour, time.Millisecond, timecert.Unsynchronised, true},
		"ahead by the widest there": {timecert.MaxWidth, 0, 0, false},
	} {
		if got := excludes(Reading{Wall: now, MaxError: tc.bound}, tc.status, now+int64(tc.off)); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
}

// What the machine says about its clock is believed within bounds; what its operator vouches for is stated where the kernel
// knows less.
func TestSystemClock(t *testing.T) {
	plain, vouched := SystemClock{}.Read(), SystemClock{MaxError: 20 * time.Millisecond}.Read()
	if vouched.MaxError > 20*time.Millisecond {
		t.Errorf("vouched for: got %v, want at most 20ms", vouched.MaxError)
	}
	if !plain.Unsynchronised && plain.MaxError > defaultMaxError {
		t.Errorf("synchronised: got %v, want at most %v", plain.MaxError, defaultMaxError)
	}
	if again := (SystemClock{}).Read(); again.Mono < plain.Mono {
		t.Errorf("monotonic reading went from %d to %d", plain.Mono, again.Mono)
	}
	t.Logf("this machine: off by at most %v, synchronised %t", plain.MaxError, !plain.Unsynchronised)
}

// Of two voters that differ neither knows who is right; a node without a vote is measured against the voters.
func TestLeapConflict(t *testing.T) {
	for _, tc := range []struct {
		steps         int
		smears        int
		stepper, rest bool // is in conflict
	}{
		{0, 0, false, false},
		{0, 3, true, false},
		{1, 2, true, false},
		{2, 1, false, true},
		{1, 1, true, true},
		{2, 3, true, false},
	} {
		r := &ledger.CertifyResult{LeapSteps: make([]nhi.ID, tc.steps), LeapSmears: make([]nhi.ID, tc.smears)}
		for _, steps := range []bool{true, false} {
			k := &Keeper{cfg: Config{LeapSteps: steps}}
			k.Applied(r)
			want := tc.rest
			if steps {
				want = tc.stepper
			}
			if got := k.LeapConflict(); got != want {
				t.Errorf("%d step, %d smear, own steps %t: got conflict %t, want %t", tc.steps, tc.smears, steps, got, want)
			}
		}
	}
}
