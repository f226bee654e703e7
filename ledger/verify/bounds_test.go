package verify

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/test/lane"
)

// TestBoundsOfTrustFiles shows each count of a trust file at its bound and one above.
func TestBoundsOfTrustFiles(t *testing.T) {
	lane.Volume(t)
	lane.Reads(t, ".")
	base := []string{"ledger_id " + testLedger, "log " + logSigner(t, testOrigin).VKey().String()}
	ed := func(i int) string {
		return VKey{Name: fmt.Sprintf("w%d", i), Type: KeyCosignature, Key: string(edKey(t, i))}.String()
	}
	for _, c := range []struct {
		what string
		most int
		line func(i int) string
		tail string
	}{
		{"logs", MaxTrustLogs - 1, func(i int) string {
			return "log " + VKey{Name: testOrigin, Type: KeyEd25519, Key: string(edKey(t, i))}.String()
		}, "quorum none"},
		{"witnesses", MaxTrustWitnesses, func(i int) string { return fmt.Sprintf("witness w%d %s", i, ed(i)) }, "quorum none"},
		{"groups", MaxTrustGroups, func(i int) string { return fmt.Sprintf("witness w%d %s\ngroup g%d any w%d", i, ed(i), i, i) }, "quorum none"},
		{"receipt keys", MaxTrustReceipts, func(i int) string { return fmt.Sprintf("receipt_key %s %064x", nhi.ID{9}, i) }, "quorum none"},
	} {
		lines := append([]string(nil), base...)
		for i := range c.most {
			lines = append(lines, c.line(i))
		}
		if _, err := ParseTrust([]byte(strings.Join(append(lines, c.tail), "\n") + "\n")); err != nil {
			t.Errorf("as many %s as there may be: %v", c.what, err)
		}
		lines = append(lines, c.line(c.most), c.tail)
		if _, err := ParseTrust([]byte(strings.Join(lines, "\n") + "\n")); err == nil {
			t.Errorf("one of the %s too many was taken", c.what)
		}
	}
	for n, ok := range map[int]bool{MaxOriginSize: true, MaxOriginSize + 1: false} {
		text := strings.Join(append(base, "witness "+strings.Repeat("a", n)+" "+ed(1), "quorum none"), "\n") + "\n"
		if _, err := ParseTrust([]byte(text)); (err == nil) != ok {
			t.Errorf("a name of %d bytes: got %v", n, err)
		}
	}
}

// edKey is the public key of number i.
func edKey(t *testing.T, i int) []byte {
	t.Helper()
	b := seed(byte(i))
	b[1] = byte(i >> 8)
	key, err := nhi.NewPrivateKey(append(append([]byte(nil), seed(1)...), b...))
	if err != nil {
		t.Fatal(err)
	}
	pk := key.Public().Bytes()
	return pk[len(pk)-32:]
}

// TestBoundsOfAudits shows that a statement names at most 256 leaves, and counts no more than there is.
func TestBoundsOfAudits(t *testing.T) {
	lane.Volume(t)
	key, err := nhi.NewPrivateKey(bytes.Repeat([]byte{3}, 64))
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		edit func(*AuditStatement)
		ok   bool
	}{
		"256 leaves":              {func(s *AuditStatement) { s.Bad = make([]AuditedBad, MaxAuditBad) }, true},
		"257 leaves":              {func(s *AuditStatement) { s.Bad = make([]AuditedBad, MaxAuditBad+1) }, false},
		"more void than leaves":   {func(s *AuditStatement) { s.Void = s.Leaves + 1 }, false},
		"more bad than leaves":    {func(s *AuditStatement) { s.Leaves, s.Bad = 1, make([]AuditedBad, 2) }, false},
		"epoch 0":                 {func(s *AuditStatement) { s.From = 0 }, false},
		"an end before the start": {func(s *AuditStatement) { s.From = s.To + 1 }, false},
		"the last epoch there is": {func(s *AuditStatement) { s.To = MaxTreeSize }, true},
		"an epoch after it":       {func(s *AuditStatement) { s.To = MaxTreeSize + 1 }, false},
		"more leaves than a tree": {func(s *AuditStatement) { s.Leaves = MaxTreeSize + 1 }, false},
		"another version":         {func(s *AuditStatement) { s.V = 2 }, false},
	} {
		s := &AuditStatement{V: 1, From: 1, To: 5, Leaves: 1000, Time: 1}
		c.edit(s)
		if _, err := SignAudit(key, s); (err == nil) != c.ok {
			t.Errorf("%s: signing: got %v", name, err)
		}
		body, err := canon.Marshal(s)
		if err != nil {
			t.Fatal(err)
		}
		file, err := (&AuditFile{Statement: body, Key: KeyRecord{1, key.Public().Bytes()}, Signature: []byte{1}}).Encode()
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := DecodeAuditFile(file); (err == nil) != c.ok {
			t.Errorf("%s: decoding: got %v", name, err)
		}
	}
	r := newRun(KindCompleteness, &Trust{}, Options{Audits: make([][]byte, MaxAudits+1)})
	if err := r.checkAudits(0, 1, Checkpoint{}); err == nil || !strings.Contains(err.Error(), "maximum 64") {
		t.Errorf("65 audit statements: got %v", err)
	}
}

// TestBoundsOfTallies shows that what a report counts does not grow with the names in a file, and that it says so.
func TestBoundsOfTallies(t *testing.T) {
	lane.Volume(t)
	y := newTally()
	for i := range maxTallies + 5 {
		y.add(&Leaf{Kind: fmt.Sprintf("k%d", i), Quantities: []Quantity{{Meter: fmt.Sprintf("m%d", i), N: 1}}})
	}
	if len(y.kinds) != maxTallies || len(y.totals) != maxTallies || !y.partial {
		t.Errorf("got %d kinds and %d meters, partial: %t", len(y.kinds), len(y.totals), y.partial)
	}
}

// TestBoundsOfFiles shows that a file with one link, one frame's byte or one receipt too many is refused for that.
func TestBoundsOfFiles(t *testing.T) {
	lane.Volume(t)
	trust, err := parseLines(trustLines(t))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := encodeContainer(KindReceipt, &ReceiptFile{Leaf: make([]byte, MaxProofFile)}); err == nil {
		t.Error("a proof file of more than a MiB was written")
	}
	if _, _, err := decodeContainer(make([]byte, MaxProofFile+1)); err == nil {
		t.Error("a proof file of more than a MiB was read")
	}
	for kind, most := range map[byte]int{frameHeader: maxHeaderFrame, frameLeaf: MaxLeafSize, framePayload: nhi.MaxPayloadBytes, frameEnd: endFrameSize} {
		for extra, ok := range []bool{true, false} {
			b := append(binary.BigEndian.AppendUint32([]byte{kind}, uint32(most+extra)), make([]byte, most+extra)...)
			r := &frameReader{r: bytes.NewReader(b), sum: sha256.New()}
			if _, content, err := r.next(); (err == nil) != ok || ok && len(content) != most {
				t.Errorf("frame of type %d with %d bytes: got %v", kind, most+extra, err)
			}
		}
	}
	for n, ok := range map[int]bool{1: true, MaxReceipts: true, MaxReceipts + 1: false, 0: false} {
		key, err := nhi.NewPrivateKey(bytes.Repeat([]byte{3}, 64))
		if err != nil {
			t.Fatal(err)
		}
		receipts := make([]Receipt, n)
		for i := range receipts {
			receipts[i].V = 1
		}
		if _, err := SignReceipts(key, nhi.Digest{}, nhi.ID{}, receipts); (err == nil) != ok {
			t.Errorf("%d receipts: signing: got %v", n, err)
		}
		body, err := (&Receipt{V: 1}).Encode()
		if err != nil {
			t.Fatal(err)
		}
		signed := SignedReceipt{V: 1, Body: body, Key: key.Public().ID(), N: uint64(n)}
		if _, err := signed.Verify(key.Public()); err == nil || strings.Contains(err.Error(), "out of range") == ok {
			t.Errorf("%d receipts: verifying: got %v", n, err)
		}
	}
	for n, ok := range map[int]bool{MaxChain: true, MaxChain + 1: false} {
		note := signedNote(t, Checkpoint{Origin: testOrigin, Size: 1}, 0).Marshal()
		leaf, err := (&Leaf{V: 1, Kind: "x"}).Encode()
		if err != nil {
			t.Fatal(err)
		}
		head, err := (&HeadLeaf{V: 1, Origin: "a/system", Root: EmptyRoot()}).Encode()
		if err != nil {
			t.Fatal(err)
		}
		spine, err := (&SpineLeaf{V: 1, Epoch: 1, HeadsSize: 1}).Encode()
		if err != nil {
			t.Fatal(err)
		}
		p := &EventProof{
			LedgerID: trust.LedgerID, Leaf: leaf, Head: head, Spine: spine, SpineProof: (&TLogProof{Checkpoint: note}).Marshal(), Links: make([][]byte, n),
		}
		file, err := p.Encode()
		if err != nil {
			t.Fatal(err)
		}
		_, err = VerifyEventProof(file, trust, Options{})
		if f, isFailure := errors.AsType[*Failure](err); !isFailure || (f.Step == StepFile) == ok {
			t.Errorf("%d links: got %v", n, err)
		}
	}
}

// TestBoundsOfKeyHistory shows that a system log may have had 4,096 nodes with cosigning keys and no more.
func TestBoundsOfKeyHistory(t *testing.T) {
	lane.Volume(t)
	key, err := nhi.NewPrivateKey(bytes.Repeat([]byte{3}, 64))
	if err != nil {
		t.Fatal(err)
	}
	h := NewKeyHistory(nhi.Digest{})
	h.Cluster = "c"
	for i := range maxKeyNodes + 1 {
		err := h.register(&keyNodeAdd{
			ID: nhi.ID{byte(i), byte(i >> 8)}, Suite: key.Public().Suite(), Public: key.Public().Bytes(), Ed: make([]byte, ed25519KeySize), PQ: make([]byte, mldsa44KeySize),
		})
		if (err == nil) != (i < maxKeyNodes) {
			t.Fatalf("node %d: got %v", i, err)
		}
	}
	if err := canon.UnmarshalMax(make([]byte, maxContinuation+1), new(keySigned), maxContinuation); err == nil {
		t.Error("a continuation of more than 128 KiB was read")
	}
}

// TestDesignNamesTests: the tests and fuzz targets that DESIGN.md names are there.
func TestDesignNamesTests(t *testing.T) {
	text, err := os.ReadFile("DESIGN.md")
	if err != nil {
		t.Fatal(err)
	}
	sources := make(map[string]string)
	n := 0
	for _, m := range regexp.MustCompile("`(?:([a-z0-9/]+): )?((?:Test|Fuzz)[A-Z]\\w+)`").FindAllStringSubmatch(string(text), -1) {
		dir, name := m[1], m[2]
		if dir == "" {
			dir = "ledger/verify"
		}
		if _, ok := sources[dir]; !ok {
			files, err := filepath.Glob(filepath.Join("..", "..", filepath.FromSlash(dir), "*_test.go"))
			if err != nil {
				t.Fatal(err)
			}
			for _, f := range files {
				b, err := os.ReadFile(f)
				if err != nil {
					t.Fatal(err)
				}
				sources[dir] += string(b)
			}
		}
		if n++; !strings.Contains(sources[dir], "func "+name+"(") {
			t.Errorf("%s has no %s", dir, name)
		}
	}
	if n < 50 {
		t.Errorf("DESIGN.md names %d tests", n)
	}
}

// FuzzProofFiles: a body that decodes as one of the kinds encodes to the same bytes, and so does the file around it.
func FuzzProofFiles(f *testing.F) {
	kinds := map[FileKind]func() any{
		KindEvent: func() any { return new(EventProof) }, KindReceipt: func() any { return new(ReceiptFile) }, KindConsistency: func() any { return new(ConsistencyFile) },
		KindFork: func() any { return new(ForkFile) }, KindAudit: func() any { return new(AuditFile) },
	}
	for _, v := range []struct {
		kind FileKind
		body any
	}{
		{KindEvent, &EventProof{Leaf: []byte{1}, Links: [][]byte{{2}}, Key: &KeyRecord{1, []byte{3}}, Evidence: &Evidence{Signature: []byte{4}}, Register: &Registration{}}},
		{KindReceipt, &ReceiptFile{Key: KeyRecord{1, []byte{3}}, Leaf: []byte{1}}},
		{KindConsistency, &ConsistencyFile{From: []byte{1}, To: []byte{2}, Path: []nhi.Digest{{3}}}},
		{KindFork, &ForkFile{First: []byte{1}, Second: []byte{2}, Prefix: &nhi.Digest{3}, Path: []nhi.Digest{{4}}}},
		{KindAudit, &AuditFile{Statement: []byte{1}, Key: KeyRecord{1, []byte{2}}, Signature: []byte{3}, Path: []nhi.Digest{{4}}}},
	} {
		b, err := encodeContainer(v.kind, v.body)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		c, intact, err := decodeContainer(b)
		if err != nil {
			return
		}
		if again, err := wrapBody(FileKind(c.Type), c.Body); err == nil && bytes.Equal(again, b) != intact {
			t.Fatalf("intact: %t, and written anew it is %x", intact, again)
		}
		for kind, empty := range kinds {
			v := empty()
			if canon.UnmarshalMax(c.Body, v, MaxProofFile) != nil {
				continue
			}
			if again, err := canon.Marshal(v); err != nil || !bytes.Equal(again, c.Body) {
				t.Fatalf("%s: got %x, %v, want %x", kind, again, err, c.Body)
			}
		}
	})
}

// FuzzCompletenessHeader: what decodes as a header encodes to the same bytes.
func FuzzCompletenessHeader(f *testing.F) {
	for _, h := range []*CompletenessHeader{{V: 1}, {V: 1, A: 3, B: 5, Range: []nhi.Digest{{1}, {2}}, Start: &HeadProof{Head: []byte{1}}, End: HeadProof{Spine: []byte{2}}}} {
		b, err := canon.Marshal(h)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		h := new(CompletenessHeader)
		if canon.UnmarshalMax(b, h, maxHeaderFrame) != nil {
			return
		}
		if again, err := canon.Marshal(h); err != nil || !bytes.Equal(again, b) {
			t.Fatalf("got %x, %v, want %x", again, err, b)
		}
	})
}
