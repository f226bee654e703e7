package evidence

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/evidence/sandbox"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// The evidence and trust files in testdata were written by released code. Never replace them.
var update = flag.Bool("update", false, "rewrite testdata/*.golden")

// golden records what the verifier reports about variants of one valid evidence file.
type golden[E any] struct {
	t      *testing.T
	name   string // of the format
	file   []byte
	trust  *verify.Trust
	decode func([]byte) (*E, error)
	encode func(*E) ([]byte, error)
	out    strings.Builder
}

func readTestTrust(t *testing.T, name string) *verify.Trust {
	t.Helper()
	trust, err := ReadTrust(filepath.Join("testdata", name))
	check(t, err)
	return trust.Trust
}

// newGolden reads a format's file, and checks that encoding its content gives the same bytes.
func newGolden[E any](t *testing.T, name, trust string, decode func([]byte) (*E, error), encode func(*E) ([]byte, error)) *golden[E] {
	file, err := os.ReadFile(filepath.Join("testdata", "valid.creto-"+name))
	check(t, err)
	g := &golden[E]{t: t, name: name, file: file, trust: readTestTrust(t, trust), decode: decode, encode: encode}
	if !bytes.Equal(g.edited(func(*E) {}), file) {
		t.Error("decoding and encoding changed the file")
	}
	return g
}

func (g *golden[E]) content() *E {
	e, err := g.decode(bytes.Clone(g.file))
	check(g.t, err)
	return e
}

// edited returns the file with changed content and a correct checksum.
func (g *golden[E]) edited(edit func(*E)) []byte {
	e := g.content()
	edit(e)
	file, err := g.encode(e)
	check(g.t, err)
	return file
}

func (g *golden[E]) verify(name string, file []byte, o Options) {
	g.verifyStream(name, bytes.NewReader(file), g.trust, o)
}

func (g *golden[E]) verifyStream(name string, r io.Reader, trust *verify.Trust, o Options) {
	res, err := VerifyStream(g.t.Context(), r, trust, o)
	fmt.Fprintf(&g.out, "== %s\nkind %s, as of %s, %d keys\n", name, res.Report.Kind, res.Report.AsOf, len(res.Report.Keys))
	for _, step := range res.Report.Steps {
		fmt.Fprintf(&g.out, "step %s, ok %t, skipped %t: %s\n", step.Name, step.OK, step.Skipped, step.Detail)
	}
	if err == nil {
		return
	}
	f, ok := errors.AsType[*verify.Failure](err)
	if !ok || f != res.Report.Failure || res.Report.OK || res.Call != nil || res.Approval != nil || res.Sandbox != nil {
		g.t.Fatalf("%s: got %v and %+v, want the report's failure and no summary", name, err, res)
	}
	fmt.Fprintf(&g.out, "exit %d: %v\nhint: %s\n", f.ExitCode, f, f.Advice)
}

func (g *golden[E]) recordError(name string, err error) {
	fmt.Fprintf(&g.out, "== %s\n%v\n", name, err)
}

func withChecksum(content []byte) []byte {
	sum := sha256.Sum256(content)
	return slices.Concat(content, sum[:])
}

// commonCases records the cases that apply to every format. limit is the largest valid size.
func (g *golden[E]) commonCases(magic string, limit int) {
	res, err := VerifyStream(g.t.Context(), bytes.NewReader(g.file), g.trust, Options{})
	check(g.t, err)
	text, err := json.MarshalIndent(res, "", "  ")
	check(g.t, err)
	fmt.Fprintf(&g.out, "== valid\n%s\n", text)

	flipped := bytes.Clone(g.file)
	flipped[len(flipped)/2] ^= 1
	g.verify("changed byte", flipped, Options{})
	g.verify("truncated", g.file[:len(g.file)-1], Options{})
	g.verify("only the magic", []byte(magic), Options{})
	g.verify("not CBOR", withChecksum([]byte(magic+"\xff")), Options{})
	g.verify("data after the CBOR", withChecksum(slices.Concat(g.file[:len(g.file)-sha256.Size], []byte{0})), Options{})
	g.verify("no content", g.edited(func(e *E) { *e = *new(E) }), Options{})
	g.verify("another tenant", g.file, Options{Options: verify.Options{Expect: verify.Expect{Tenant: &nhi.ID{1}}}})
	g.verify("too old", g.file, Options{Options: verify.Options{Now: time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC), MaxAge: time.Hour}})
	otherLedger := *g.trust
	otherLedger.LedgerID[0] ^= 1
	g.verifyStream("another ledger", bytes.NewReader(g.file), &otherLedger, Options{})
	g.verifyStream("read error", io.MultiReader(bytes.NewReader(g.file), iotest.ErrReader(errors.New("disk failed"))), g.trust, Options{})

	_, err = g.decode(bytes.Replace(g.file, []byte("/v1"), []byte("/v2"), 1))
	g.recordError("decode another version", err)
	large := make([]byte, limit+1)
	copy(large, magic)
	_, err = g.decode(large)
	g.recordError("decode a file above the size limit", err)
}

func (g *golden[E]) compare() {
	path := filepath.Join("testdata", g.name+".golden")
	if *update {
		check(g.t, os.WriteFile(path, []byte(g.out.String()), 0o644))
	}
	want, err := os.ReadFile(path)
	check(g.t, err)
	if diff := cmp.Diff(string(want), g.out.String()); diff != "" {
		g.t.Errorf("%s (-want +got):\n%s", path, diff)
	}
}

func TestGoldenApproval(t *testing.T) {
	type content = approval.Evidence
	g := newGolden(t, "approval", "cluster-trust.txt", approval.Decode, (*content).Encode)
	g.commonCases(approval.Magic, 64<<20)
	for i := range g.content().Entries {
		g.verify(fmt.Sprintf("without entry %d", i), g.edited(func(e *content) { e.Entries = slices.Delete(e.Entries, i, i+1) }), Options{})
	}
	g.verify("repeated entry", g.edited(func(e *content) { e.Entries[1] = e.Entries[0] }), Options{})
	g.verify("changed text", g.edited(func(e *content) {
		i := slices.IndexFunc(e.Entries, func(entry approval.Entry) bool { return len(entry.Addenda) > 0 })
		e.Entries[i].Addenda[0].Salt[0] ^= 1
	}), Options{})
	g.verify("changed rule", g.edited(func(e *content) { e.Policies[0] += "x" }), Options{})
	g.verify("with the request of a model call", g.file, Options{Bodies: modelcall.Bodies{Request: nhi.Digest{1}}})
	_, err := (&content{Entries: make([]approval.Entry, 2049)}).Encode()
	g.recordError("encode too many leaves", err)
	g.compare()
}

func TestGoldenSandbox(t *testing.T) {
	type content = sandbox.Evidence
	g := newGolden(t, "sandbox", "cluster-trust.txt", sandbox.Decode, (*content).Encode)
	g.commonCases(sandbox.Magic, 256<<20)
	g.verify("wrong template", g.edited(func(e *content) { e.Template = e.Create }), Options{})
	g.verify("wrong receipt", g.edited(func(e *content) { e.Bind = e.Create }), Options{})
	g.verify("without the first sample", g.edited(func(e *content) { e.Samples = e.Samples[1:] }), Options{})
	g.verify("without the last sample", g.edited(func(e *content) { e.Samples = e.Samples[:1] }), Options{})
	g.verify("wrong gap", g.edited(func(e *content) { e.Gap = &e.Bind }), Options{})
	g.compare()
}

func TestGoldenCall(t *testing.T) {
	type content = modelcall.Evidence
	g := newGolden(t, "call", "call-trust.txt", modelcall.Decode, (*content).Encode)
	g.commonCases(modelcall.Magic, 16<<20)
	digest := func(body string) nhi.Digest {
		d, err := modelcall.Digest([modelcall.SaltSize]byte{7}, strings.NewReader(body))
		check(t, err)
		return d
	}
	bodies := func(request, response string) Options {
		return Options{Bodies: modelcall.Bodies{Request: digest(request), Response: digest(response)}}
	}
	open := g.edited(func(e *content) { e.Settlement = nil })
	g.verify("with both bodies", g.file, bodies("question", "answer"))
	g.verify("with the response", g.file, Options{Bodies: modelcall.Bodies{Response: digest("answer")}})
	g.verify("wrong request", g.file, bodies("other", "answer"))
	g.verify("wrong response", g.file, bodies("question", "other"))
	g.verify("open", open, Options{})
	g.verify("open with bodies", open, bodies("question", "answer"))
	g.verify("truncated book", g.edited(func(e *content) { e.Book = e.Book[:20] }), Options{})
	g.verify("wrong reservation", g.edited(func(e *content) { e.Reservation = e.Settlement }), Options{})
	g.verify("wrong settlement", g.edited(func(e *content) { e.Settlement = e.Reservation }), Options{})
	g.verify("too many names", g.edited(func(e *content) { e.Names = make([]modelcall.Name, 17) }), Options{})
	g.verify("long name", g.edited(func(e *content) { e.Names[0].Name = strings.Repeat("x", 257) }), Options{})
	g.compare()
}
