package server

import (
	"bytes"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/webauthn"
	"github.com/creto-systems/creto/ops/backupwait"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// backupDir is a directory for the backups setting.
type backupDir string

func newBackupDir(t *testing.T) backupDir {
	dir := filepath.Join(t.TempDir(), "remote")
	must(0, os.Mkdir(dir, 0o700))
	return backupDir(dir)
}

func (d backupDir) url() string {
	return "file:///" + strings.TrimPrefix(filepath.ToSlash(string(d)), "/")
}

func (d backupDir) unmount() { must(0, os.Rename(string(d), string(d)+".away")) }

// logObjects returns how many there are, and whether one has some bytes.
func (d backupDir) logObjects(t *testing.T, part []byte) (n int, found bool) {
	b := must(bucket.Open(d.url()))
	for _, o := range must(b.List(t.Context(), "")) {
		if strings.HasSuffix(o.Name, ".creto-log") {
			n, found = n+1, found || bytes.Contains(must(b.Get(t.Context(), o.Name, 1<<24)), part)
		}
	}
	return n, found
}

func TestChangeWaitsForItsBackup(t *testing.T) {
	lane.Integration(t)
	dir := newBackupDir(t)
	c := startDev(t, DevConfig{Nodes: 3, configure: func(_ int, cfg *datadir.Config) { cfg.Backups = dir.url() }})
	var warnings atomic.Int64
	viaSDK := func(addr string) func(*cretov1.SubmitRequest) bool {
		client := must(creto.Dial(t.Context(), creto.Options{
			Addrs: []string{addr}, CA: c.AdminSVID.Bundle, Token: c.ReadToken, OnBackupPending: func() { warnings.Add(1) },
		}))
		t.Cleanup(func() { client.Close() })
		return func(req *cretov1.SubmitRequest) bool {
			if got := must(cretov1.NewEventServiceClient(client).Submit(t.Context(), req)).GetResults()[0]; got.GetOutcome() != "accepted" {
				t.Fatalf("got %v, want an accepted event", got)
			}
			return warnings.Swap(0) > 0
		}
	}
	viaREST := func(url string) func(*cretov1.SubmitRequest) bool {
		return func(req *cretov1.SubmitRequest) bool {
			body := must(protojson.Marshal(&cretov1.SubmitRequest{Envelopes: req.GetEnvelopes()}))
			r := must(http.NewRequest(http.MethodPost, fmt.Sprintf("%s/v1/tenants/%s/events", url, c.Tenant), bytes.NewReader(body)))
			r.Header.Set("Authorization", "Bearer "+c.ReadToken)
			r.Header.Set("Content-Type", "application/json")
			r.Close = true
			resp := must(http.DefaultClient.Do(r))
			defer resp.Body.Close()
			if resp.StatusCode != http.StatusOK {
				t.Fatalf("got %s, want 200", resp.Status)
			}
			return resp.Header.Get(backupwait.Header) == backupwait.Pending
		}
	}
	apis := map[string]func(*cretov1.SubmitRequest) (pending bool){}
	for i, s := range c.Servers() {
		apis[fmt.Sprint("gRPC of node ", i)], apis[fmt.Sprint("gRPC-Web of node ", i)] = viaSDK(s.GRPCAddr()), viaSDK(s.APIURL())
		apis[fmt.Sprint("REST of node ", i)] = viaREST(s.APIURL())
	}
	var serial uint16
	change := func() (*cretov1.SubmitRequest, []byte) {
		serial++
		e := registers(c, nhi.ID{7, byte(serial), byte(serial >> 8)})
		return &cretov1.SubmitRequest{Tenant: c.Tenant[:], Envelopes: []*cretov1.Envelope{c.sign(c.AuthorityKey, e)}}, e.Nonce[:]
	}
	must(cretov1.NewRemoteBackupServiceClient(c.dial(c.Leader(), "", true)).WriteRemoteBackup(t.Context(), &cretov1.WriteRemoteBackupRequest{}))
	for name, submit := range apis {
		req, nonce := change()
		pending := submit(req)
		if _, found := dir.logObjects(t, nonce); pending || !found {
			t.Errorf("%s: got pending %t and uploaded %t, want the change in the bucket", name, pending, found)
		}
	}

	const steps = 200
	events := cretov1.NewEventServiceClient(c.dial((c.Leader()+1)%3, c.ReadToken, false))
	before, _ := dir.logObjects(t, nil)
	var last []byte
	for i := range steps {
		var req *cretov1.SubmitRequest
		req, last = change()
		must(events.Submit(backupwait.Step(t.Context(), i == steps-1), req))
	}
	after, found := dir.logObjects(t, last)
	t.Logf("%d steps took %d uploads", steps, after-before)
	if !found || after-before >= steps {
		t.Errorf("got %d uploads, and the last step in them: %t; want shared uploads that have it", after-before, found)
	}

	dir.unmount()
	for name, submit := range apis {
		if req, _ := change(); !submit(req) {
			t.Errorf("%s: got no warning without the bucket", name)
		}
	}
}

func TestSCIMWaitsForItsBackup(t *testing.T) {
	lane.Integration(t)
	dir := newBackupDir(t)
	s := newSCIMTestWith(t, func(cfg *datadir.Config) { cfg.Backups = dir.url() })
	must(cretov1.NewRemoteBackupServiceClient(s.dial(0, "", true)).WriteRemoteBackup(t.Context(), &cretov1.WriteRemoteBackupRequest{}))
	ada, bob := s.addUser("ada@example.org", "ada"), s.addUser("bob@example.org", "bob")
	deletes := func(id string) (pending bool) {
		r := must(http.NewRequest(http.MethodDelete, s.Servers()[0].APIURL()+"/scim/v2/Users/"+id, nil))
		r.Header.Set("Authorization", "Bearer "+scimToken)
		r.Close = true
		resp := must(http.DefaultClient.Do(r))
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusNoContent {
			t.Fatalf("got %s, want 204", resp.Status)
		}
		return resp.Header.Get(backupwait.Header) == backupwait.Pending
	}
	before, _ := dir.logObjects(t, nil)
	pending := deletes(ada)
	if after, _ := dir.logObjects(t, nil); pending || after == before {
		t.Errorf("got pending %t and %d new log objects, want an upload", pending, after-before)
	}
	dir.unmount()
	if !deletes(bob) {
		t.Error("got no warning without the bucket")
	}
}

func TestConsoleSaysThatABackupIsPending(t *testing.T) {
	lane.Integration(t)
	dir := newBackupDir(t)
	s := newSignInTest(t, 3, nil, func(cfg *datadir.Config) { cfg.Backups = dir.url() })
	must(cretov1.NewRemoteBackupServiceClient(s.dial(s.Leader(), "", true)).WriteRemoteBackup(t.Context(), &cretov1.WriteRemoteBackupRequest{}))
	_, invitation := s.invite("ada", time.Hour)
	b, passkey, add := s.browser(), newAuthenticator(webauthn.ES256), s.account+"/passkeys"
	warns := func() bool { return strings.Contains(b.want(200, s.account, nil), "has no backup yet") }
	b.want(303, "invitation", b.credential("invitation", passkey, invitation()))
	if warns() {
		t.Error("got a warning although the bucket works")
	}
	dir.unmount()
	b.want(303, add, b.signed(add, passkey, b.credential(add, newAuthenticator(webauthn.EdDSA), url.Values{})))
	if first, second := warns(), warns(); !first || second {
		t.Errorf("got the warnings %t and %t, want one on the next page only", first, second)
	}
}
