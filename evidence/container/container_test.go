package container

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger/verify"
)

type content struct {
	Proof []byte   `cbor:"1,keyasint"`
	Names []string `cbor:"2,keyasint,omitempty"`
}

var testFormat = Format[content]{
	Kind: "test", Magic: "creto-test/v1\n", Subject: "a test", Command: "creto test",
	MaxSize: 128, TooLarge: errors.New("too large"),
	Validate: func(c *content) error {
		if len(c.Names) > 2 {
			return errors.New("too many names")
		}
		return nil
	},
}

func encode(t testing.TB, c content) []byte {
	t.Helper()
	file, err := testFormat.Encode(&c)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func frame(body []byte) []byte {
	file := slices.Concat([]byte(testFormat.Magic), body)
	sum := sha256.Sum256(file)
	return append(file, sum[:]...)
}

func TestSizeLimit(t *testing.T) {
	file := encode(t, content{Proof: make([]byte, 78)})
	if _, _, err := testFormat.Read(bytes.NewReader(file)); err != nil || len(file) != testFormat.MaxSize {
		t.Errorf("got %v for %d bytes, want a valid file at the limit", err, len(file))
	}
	if _, err := testFormat.Encode(&content{Proof: make([]byte, 79)}); !errors.Is(err, testFormat.TooLarge) {
		t.Errorf("encode above the limit: got %v, want too large", err)
	}
	r := bytes.NewReader(append(file, make([]byte, 100)...))
	if _, _, err := testFormat.Read(r); !errors.Is(err, testFormat.TooLarge) || r.Len() != 99 {
		t.Errorf("read above the limit: got %v with %d bytes unread, want too large with 99", err, r.Len())
	}
}

func TestReadClassifiesEveryDamagedByte(t *testing.T) {
	file := encode(t, content{Proof: []byte("proof")})
	for i := range file {
		want := verify.ClassDamaged
		if i < len(testFormat.Magic) {
			want = verify.ClassMalformed
		}
		flipped := bytes.Clone(file)
		flipped[i] ^= 1
		for _, damaged := range [][]byte{flipped, file[:i]} {
			c, _, err := testFormat.Read(bytes.NewReader(damaged))
			if f, ok := errors.AsType[*verify.Failure](err); !ok || f.Class != want || c != nil {
				t.Errorf("%q: got %v, %v, want class %s", damaged, c, err, want)
			}
		}
	}
}

func TestRun(t *testing.T) {
	step := func(name string, err error) Step {
		return Step{Name: name, Check: func() (string, error) { return "checked", err }}
	}
	steps := []Step{step("first", nil), step("second", Skip("absent"))}
	passed := []verify.Step{{Name: "first", OK: true, Detail: "checked"}, {Name: "second", OK: true, Skipped: true, Detail: "absent"}}
	report := NewReport("test")
	if err := Run(report, steps); err != nil || !report.OK || !cmp.Equal(report.Steps, passed) {
		t.Errorf("got %v and %+v, want a valid report with steps %+v", err, report, passed)
	}

	untrusted := &verify.Failure{Step: "inner", Class: verify.ClassTrust, ExitCode: verify.ExitUntrusted, Detail: "wrong"}
	for _, c := range []struct {
		err   error
		class verify.FailureClass
		code  int
	}{
		{errors.New("wrong"), verify.ClassTampering, verify.ExitMalformed},
		{testFormat.Malformed(errors.New("wrong")), verify.ClassMalformed, verify.ExitMalformed},
		{fmt.Errorf("wrapped: %w", untrusted), verify.ClassTrust, verify.ExitUntrusted},
	} {
		report := NewReport("test")
		err := Run(report, slices.Concat(steps, []Step{step("third", c.err), step("fourth", nil)}))
		f, ok := errors.AsType[*verify.Failure](err)
		if !ok || f != report.Failure || report.OK || f.Step != "third" || f.Class != c.class || f.ExitCode != c.code {
			t.Errorf("%v: got %#v, want step third, class %s and exit code %d", c.err, err, c.class, c.code)
		}
		if diff := cmp.Diff(slices.Concat(passed, []verify.Step{{Name: "third", Detail: "wrong"}}), report.Steps); diff != "" {
			t.Errorf("%v: steps (-want +got):\n%s", c.err, diff)
		}
	}
}

// FuzzRead tries each input as a whole file, and as the body of a file with a correct checksum.
func FuzzRead(f *testing.F) {
	for _, c := range []content{{}, {Proof: []byte("proof"), Names: []string{"ada"}}, {Names: []string{"a", "b", "c"}}} {
		file := encode(f, c)
		f.Add(file)
		f.Add(file[len(testFormat.Magic) : len(file)-sha256.Size])
	}
	f.Add([]byte(testFormat.Magic))
	f.Add([]byte("\xa1\x18\x01\x40")) // a key that is not in its shortest form
	f.Add(make([]byte, testFormat.MaxSize))
	f.Fuzz(func(t *testing.T, input []byte) {
		for _, file := range [][]byte{input, frame(input)} {
			c, _, err := testFormat.Read(bytes.NewReader(file))
			if err != nil {
				if c != nil || !errors.As(err, new(*verify.Failure)) {
					t.Errorf("got %v, %v, want only a *verify.Failure", c, err)
				}
			} else if again := encode(t, *c); !bytes.Equal(again, file) || len(c.Names) > 2 {
				t.Errorf("accepted %x, which has %d names and encodes as %x", file, len(c.Names), again)
			}
		}
	})
}
