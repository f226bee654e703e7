package server

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// TestRetentionOfACluster shows the whole path: an admin sets the floors, the tenant what it keeps, time passes, the leader prunes,
// and every node answers for what is gone by saying from where on the log is whole.
func TestRetentionOfACluster(t *testing.T) {
	lane.Volume(t)
	c := startDev(t, DevConfig{})
	cc, admin := c.dial(1, c.ReadToken, false), c.dial(0, "", true)
	c.submit(admin, c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindRetentionTerms, &ledger.TermsBody{
		Floors: []ledger.ClassDays{{Class: ledger.RetainUsage, Days: 2}}, LogDays: 3, BackupDays: 14,
	}))
	c.submit(cc, c.AuthorityKey, c.event(c.Tenant, c.Authority, ledger.KindRetentionSet, &ledger.RetentionBody{
		Classes: []ledger.ClassDays{{Class: ledger.RetainUsage, Days: 2}},
	}))
	for i, s := range c.Servers() {
		eventually(t, fmt.Sprintf("node %d drops its log after three days", i), func() bool { return s.logAge() == 3*24*time.Hour })
	}
	service, key := c.register(cc, registry.Service)
	var first, last uint64
	for i := range 20 {
		r := c.submit(cc, key, c.usage(service, 1))
		if last = r.GetIndex(); i == 0 {
			first = last
		}
	}
	hold := &ledger.HoldBody{ID: nhi.ID{9}, Tenant: c.Tenant, Reason: "case 17"}
	c.submit(admin, c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindHoldSet, hold))
	c.Clock.Advance(3*24*time.Hour + 2*time.Hour)
	young := c.submit(cc, key, c.usage(service, 1))

	get := func() *cretov1.GetRetentionResponse {
		r, err := cretov1.NewRetentionServiceClient(cc).GetRetention(t.Context(), &cretov1.GetRetentionRequest{Tenant: c.Tenant[:]})
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	if r := get(); len(r.GetHolds()) != 1 || r.GetHolds()[0].GetReason() != "case 17" || !r.GetHolds()[0].GetSystem() || r.GetWholeFromIndex() != 0 ||
		r.GetLogDays() != 3 || r.GetBackupDays() != 14 || r.GetClasses()[0].GetDays() != 2 || r.GetClasses()[1].GetFloorDays() != 365 {
		t.Errorf("retention under a hold: got %v", r)
	}
	// The metrics say how many holds stand and since when, and what was pruned, of all tenants.
	counted := func(s *Server) retained {
		t.Helper()
		if err := s.surveyRetention(t.Context()); err != nil {
			t.Fatal(err)
		}
		return s.surveyed.get()
	}
	if m := counted(c.Servers()[1]); m.holds != 1 || m.oldest != get().GetHolds()[0].GetTimeNs() || m.class[ledger.RetainUsage].due != 0 {
		t.Errorf("counted under a hold: got %+v", m)
	}
	c.submit(admin, c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindHoldRelease, &ledger.HoldBody{ID: hold.ID, Tenant: c.Tenant}))
	await(t, func() bool { return get().GetClasses()[0].GetPruned() == 20 })
	if r := get(); r.GetWholeFromIndex() != last+1 || len(r.GetHolds()) != 0 {
		t.Errorf("retention: got %v, want whole from %d", r, last+1)
	}
	for i, s := range c.Servers() {
		eventually(t, fmt.Sprintf("node %d counts what was pruned", i), func() bool {
			m := counted(s)
			u := m.class[ledger.RetainUsage]
			return m.holds == 0 && m.oldest == 0 && u.pruned == 20 && u.due == 0 && u.last > young.GetTimeNs()
		})
	}
	for i := range c.Servers() {
		cc := c.dial(i, c.ReadToken, false)
		_, err := cretov1.NewEventServiceClient(cc).GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: c.Tenant[:], Index: first})
		if since := prunedSince(err); since != last+1 {
			t.Errorf("node %d: got %v, want pruned since %d", i, err, last+1)
		}
		if _, err := cretov1.NewLedgerServiceClient(cc).GetProof(t.Context(), &cretov1.GetProofRequest{Tenant: c.Tenant[:], Index: first, Wait: true}); prunedSince(err) != last+1 {
			t.Errorf("node %d: proof: got %v, want pruned", i, err)
		}
	}
	list, err := cretov1.NewEventServiceClient(cc).ListEvents(t.Context(), &cretov1.ListEventsRequest{
		Tenant: c.Tenant[:], Filter: &cretov1.EventFilter{Kind: "usage"}, WithPayload: true,
	})
	if err != nil || len(list.GetEvents()) != 1 || list.GetEvents()[0].GetIndex() != young.GetIndex() {
		t.Errorf("list: got %v, %v, want leaf %d", list, err, young.GetIndex())
	}
	proof, err := cretov1.NewLedgerServiceClient(cc).GetProof(t.Context(), &cretov1.GetProofRequest{Tenant: c.Tenant[:], Index: young.GetIndex(), Wait: true})
	if err != nil {
		t.Fatal(err)
	}
	trust := c.trust(cc)
	if _, err := verify.VerifyAny(bytes.NewReader(proof.GetFile()), trust, verify.Options{}); err != nil {
		t.Errorf("proof of what stays: %v", err)
	}
	// Completeness begins where the answer says that it can.
	_, err = exported(t, cc, &cretov1.ExportRequest{Tenant: c.Tenant[:]})
	var from int64
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			from, _ = strconv.ParseInt(info.GetMetadata()["since_time_ns"], 10, 64)
		}
	}
	if prunedSince(err) != last+1 || from == 0 {
		t.Fatalf("export of everything: got %v, want pruned with a time", err)
	}
	file, err := exported(t, cc, &cretov1.ExportRequest{Tenant: c.Tenant[:], FromTimeNs: from, WithPayloads: true})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := verify.VerifyAny(bytes.NewReader(file), trust, verify.Options{}); err != nil {
		t.Errorf("export of what stays: %v", err)
	}
}

func prunedSince(err error) uint64 {
	if status.Code(err) != codes.OutOfRange {
		return 0
	}
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok && info.GetReason() == string(KindPruned) {
			n, _ := strconv.ParseUint(info.GetMetadata()["since_index"], 10, 64)
			return n
		}
	}
	return 0
}

func exported(t *testing.T, cc *grpc.ClientConn, req *cretov1.ExportRequest) ([]byte, error) {
	t.Helper()
	stream, err := cretov1.NewLedgerServiceClient(cc).Export(t.Context(), req)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	for {
		chunk, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return out.Bytes(), nil
		}
		if err != nil {
			return nil, err
		}
		out.Write(chunk.GetData())
	}
}

// withAddendum submits an event with one addendum.
func (c *cluster) withAddendum(cc *grpc.ClientConn, key nhi.Signer, e *nhi.Event, text string) uint64 {
	c.t.Helper()
	a := nhi.Addendum{Salt: [16]byte{1}, Data: []byte(text)}
	e.Addenda = []nhi.Digest{nhi.AddendumDigest(a)}
	env := c.sign(key, e)
	env.Addenda = []*cretov1.Addenda{{Items: []*cretov1.Addendum{{Salt: a.Salt[:], Data: a.Data}}}}
	resp, err := cretov1.NewEventServiceClient(cc).Submit(c.t.Context(), &cretov1.SubmitRequest{Tenant: c.Tenant[:], Envelopes: []*cretov1.Envelope{env}})
	if err != nil || resp.GetResults()[0].GetOutcome() != "accepted" {
		c.t.Fatalf("submit: got %v, %v", resp, err)
	}
	return resp.GetResults()[0].GetIndex()
}

// TestErasuresThatAreNotComplete shows what is said of an erasure while it is not: of one leaf it is counted, and overdue after its day,
// as one of a subject is; one that a legal hold keeps back says so; and one of a subject whose leaf was erased before is in the Raft log as
// long as that is.
func TestErasuresThatAreNotComplete(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1})
	cc := c.dial(0, c.ReadToken, false)
	s := c.Servers()[0]
	survey := func() retained {
		if err := s.surveyRetention(t.Context()); err != nil {
			t.Error(err)
		}
		return s.surveyed.get()
	}
	rc := cretov1.NewRetentionServiceClient(cc)
	get := func(index uint64) *cretov1.Erasure {
		r, err := rc.GetErasure(t.Context(), &cretov1.GetErasureRequest{Tenant: c.Tenant[:], Index: index})
		if err != nil {
			t.Fatal(err)
		}
		return r.GetErasure()
	}
	index := c.withAddendum(cc, c.AuthorityKey, registers(c, nhi.ID{0xad, 0xa}), "what Ada Lovelace is called: 5c1d77e0")
	act := c.submit(cc, c.AuthorityKey, c.event(c.Tenant, c.Authority, registry.KindErase, &registry.EraseBody{Index: index}))
	await(t, func() bool { return get(index).GetPurged() })
	if m := survey(); m.pending != 1 || m.overdue != 0 || m.since != get(act.GetIndex()).GetTimeNs() {
		t.Errorf("the erasure of a leaf: got %+v, want one pending", m)
	}
	subject := c.submit(cc, c.AuthorityKey, c.event(c.Tenant, c.Authority, ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: nhi.ID{0xad, 0xa}}))
	await(t, func() bool { return get(subject.GetIndex()).GetDone() })
	if e := get(subject.GetIndex()); e.GetLeaves() != 0 || !e.GetPurged() || e.GetLogClear() || e.GetHeld() {
		t.Errorf("of a subject whose leaf was erased before: got %v, want it out of the files and in the Raft log", e)
	}
	if m := survey(); m.pending != 2 {
		t.Errorf("got %+v, want two pending", m)
	}
	c.submit(cc, c.AuthorityKey, c.event(c.Tenant, c.Authority, ledger.KindHoldSet, &ledger.HoldBody{ID: nhi.ID{9}}))
	snap, err := s.ledger.Read()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Close()
	tn, err := snap.Tenant(c.Tenant)
	if err != nil {
		t.Fatal(err)
	}
	for _, done := range []bool{false, true} {
		if e, err := (&retentionService{s: s}).job(snap, tn, &ledger.ErasureJob{Act: 1, Done: done}); err != nil || e.GetHeld() == done {
			t.Errorf("under a hold: got %v, %v, want held if not done", e, err)
		}
	}
	// The clock passes what was promised.
	c.Clock.Advance(36 * 24 * time.Hour)
	if m := survey(); m.overdue != 2 {
		t.Errorf("after 36 days: got %+v, want both overdue", m)
	}
}

// TestErasureAndRotationOfACluster shows that nodes that are given a second key re-wrap everything under it once an admin says so, and
// then open it without the first; that an erasure of a subject goes through the log and out of the files of every node; and that an
// erased tenant is closed.
func TestErasureAndRotationOfACluster(t *testing.T) {
	lane.Integration(t)
	dir := t.TempDir()
	const text = "what Ada Lovelace is called: 5c1d77e0"
	c := startDev(t, DevConfig{Dir: dir})
	cc := c.dial(0, c.ReadToken, false)
	index := c.withAddendum(cc, c.AuthorityKey, registers(c, nhi.ID{0xad, 0xa}), text)
	get := func(cc *grpc.ClientConn) (*cretov1.EventView, error) {
		r, err := cretov1.NewEventServiceClient(cc).GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: c.Tenant[:], Index: index, WithAddenda: true})
		return r.GetEvent(), err
	}
	if e, err := get(cc); err != nil || string(e.GetAddenda()[0].GetData()) != text {
		t.Fatalf("addendum: got %v, %v", e, err)
	}
	dirs := c.dirs
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	// Every node is given the new key beside the old one.
	secret := make([]byte, 32)
	if _, err := rand.Read(secret); err != nil {
		t.Fatal(err)
	}
	kek, err := keyring.NewFileKEK(secret, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	setKEKs := func(files ...string) {
		for _, d := range dirs {
			path := filepath.Join(d, datadir.ConfigFile)
			cfg, err := datadir.LoadConfig(path)
			if err != nil {
				t.Fatal(err)
			}
			cfg.KEKs = nil
			for _, f := range files {
				cfg.KEKs = append(cfg.KEKs, datadir.KEKConfig{File: f})
			}
			b, err := cfg.YAML()
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, b, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, d := range dirs {
		if err := os.WriteFile(filepath.Join(d, "keys/next"), secret, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	setKEKs(datadir.KEKFile, "keys/next")
	c = startDev(t, DevConfig{Dir: dir})
	c.submit(c.dial(1, "", true), c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindKEKRotate, &ledger.KEKBody{KEK: kek.ID()}))
	key := func(i int) *cretov1.GetKeyEncryptionResponse {
		r, err := cretov1.NewRetentionServiceClient(c.dial(i, "", true)).GetKeyEncryption(t.Context(), &cretov1.GetKeyEncryptionRequest{})
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	for i := range c.Servers() {
		await(t, func() bool { return key(i).GetDone() })
		if k := key(i); k.GetCurrent() != kek.ID().String() || len(k.GetHeld()) != 2 || k.GetRewrapped() == 0 || k.GetFailed() != 0 {
			t.Errorf("node %d: got %v", i, k)
		}
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	// The old one is retired.
	setKEKs("keys/next")
	c = startDev(t, DevConfig{Dir: dir})
	cc = c.dial(0, c.ReadToken, false)
	if e, err := get(cc); err != nil || string(e.GetAddenda()[0].GetData()) != text {
		t.Fatalf("addendum under the new key alone: got %v, %v", e, err)
	}

	// The subject is erased.
	r := c.submit(cc, c.AuthorityKey, c.event(c.Tenant, c.Authority, ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: nhi.ID{0xad, 0xa}}))
	for i := range c.Servers() {
		rc := cretov1.NewRetentionServiceClient(c.dial(i, c.ReadToken, false))
		for _, at := range []uint64{r.GetIndex(), index} {
			var e *cretov1.Erasure
			await(t, func() bool {
				got, err := rc.GetErasure(t.Context(), &cretov1.GetErasureRequest{Tenant: c.Tenant[:], Index: at})
				if e = got.GetErasure(); err == nil {
					asOfWhen(t, "an erasure", got.GetRead(), true)
				}
				return err == nil && e.GetDone() && e.GetPurged()
			})
			if e.GetIndex() != r.GetIndex() || e.GetKind() != "subject" || e.GetLeaves() != 1 || e.GetCompleteByNs() <= e.GetTimeNs() || e.GetLogClear() {
				t.Errorf("node %d: got %v", i, e)
			}
		}
	}
	if e, err := get(cc); err != nil || len(e.GetAddenda()) != 0 || e.GetAddendaState() != "erased at index "+strconv.FormatUint(r.GetIndex(), 10) {
		t.Errorf("addendum after the erasure: got %v, %v", e, err)
	}
	// The tenant is erased.
	c.submit(cc, c.AuthorityKey, c.event(c.Tenant, c.Authority, ledger.KindEraseTenant, &ledger.EraseTenantBody{Tenant: c.Tenant}))
	resp, err := cretov1.NewEventServiceClient(cc).Submit(t.Context(), &cretov1.SubmitRequest{
		Tenant: c.Tenant[:], Envelopes: []*cretov1.Envelope{c.sign(c.AuthorityKey, registers(c, nhi.ID{0xad, 0xa}))},
	})
	if err != nil || resp.GetResults()[0].GetState() != cretov1.Result_STATE_INVALID || !strings.Contains(resp.GetResults()[0].GetReason(), "closed") {
		t.Errorf("submit to an erased tenant: got %v, %v, want invalid", resp, err)
	}
	list, err := cretov1.NewRetentionServiceClient(cc).ListErasures(t.Context(), &cretov1.ListErasuresRequest{Tenant: c.Tenant[:]})
	if err != nil || len(list.GetErasures()) != 2 || list.GetErasures()[1].GetKind() != "tenant" {
		t.Errorf("erasures: got %v, %v, want two", list, err)
	}
	// Raft logs hold both still: they are pending, and after the day by which that must have ended, overdue.
	s := c.Servers()[2]
	survey := func() retained {
		if err := s.surveyRetention(t.Context()); err != nil {
			t.Error(err)
		}
		return s.surveyed.get()
	}
	eventually(t, "both erasures are counted", func() bool { return survey().pending == 2 })
	if m := survey(); m.overdue != 0 || m.since != list.GetErasures()[0].GetTimeNs() {
		t.Errorf("pending: got %+v", m)
	}
	c.Clock.Advance(36 * 24 * time.Hour)
	if m := survey(); m.pending != 2 || m.overdue != 2 {
		t.Errorf("after the promised day: got %+v, want both overdue", m)
	}
}
